"""The results of queries and views."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from ._keys import rank

R = TypeVar("R")


@dataclass(frozen=True, slots=True)
class Row:
    topic: str
    """The root of the object; in a view, the topic of the record."""
    value: Any
    computed: Mapping[str, Any] | None = field(default=None, kw_only=True)
    """Present if `select` has functions: their values, each under its text."""


@dataclass(frozen=True, slots=True)
class ViewRow(Row):
    key: Any


@dataclass(frozen=True, slots=True)
class Group:
    key: Any
    """In a query, the value at `group_by`. In a view, always a list of the first elements of the keys."""
    count: int
    sum: float | None = None
    """`None` if the group has no numbers."""
    min: float | None = None
    max: float | None = None


@dataclass(frozen=True, slots=True)
class Doubt:
    """An object that a query cannot judge."""

    topic: str
    cause: str
    """The reason, for people."""


@dataclass(frozen=True, slots=True)
class Result(Generic[R]):
    """One state of a query or a view. It never changes."""

    rows: Sequence[R] = ()
    """Sorted. After a change it is a new tuple, in which the unchanged rows are the same objects."""
    groups: Sequence[Group] = ()
    count: int = 0
    """The number of all matches, also of those beyond `limit`."""
    mismatched: int = 0
    """The objects that the query cannot judge: a value has another type, such as `"7"` for a number, or the object is
    too large."""
    revision: int = 0
    doubts: Sequence[Doubt] = ()
    """The first five of the objects in `mismatched`."""
    after: str | None = None
    """If more rows follow: the option `after` for the next page."""


def group_of(key: object, totals: dict[str, Any]) -> Group:
    return Group(key, totals["count"], totals.get("sum"), totals.get("min"), totals.get("max"))


def reuse(former: R | None, entry: R) -> R:
    """`former` if both are equal, so that unchanged rows keep their identity."""

    def ranks(one: object) -> object:
        return [rank(getattr(one, name, None)) for name in ("key", "value", "computed")]

    return former if former is not None and former == entry and ranks(former) == ranks(entry) else entry


def reuse_all(former: Sequence[R], entries: Sequence[R]) -> Sequence[R]:
    """`former` if both have the same objects."""
    is_same = len(former) == len(entries) and all(one is other for one, other in zip(former, entries))
    return former if is_same else tuple(entries)
