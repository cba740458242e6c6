"""Earlier values."""

import base64
import json
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Generic, TypeVar

from ._errors import PartialResult, Refused
from ._exchange import Exchange
from ._link import Link
from ._options import HistoryOptions
from ._records import RESERVED, TopicRecord, decode, properties_of
from ._topics import check_topic

T = TypeVar("T")

# Writes on the same connection wait behind a page.
PAGE_ITEMS = 1000
REQUEST_BYTES_MAX = 65_536


@dataclass(frozen=True, slots=True)
class Horizon:
    """The moment after which all changes are kept."""

    revision: int
    time: datetime


@dataclass(frozen=True, slots=True)
class Past(Generic[T]):
    items: Sequence[T]
    revision: int
    """No item is of a later write."""
    horizon: Horizon
    partial: bool
    """Whether the filter also matches topics without a history, which are absent."""
    next: str | None
    """Present if `limit` has ended the call."""
    truncated: bool = False
    """Whether values may be missing: the range begins before `horizon`, or the history has dropped some during the call."""


@dataclass(frozen=True, slots=True)
class Version:
    topic: str
    record: TopicRecord[Any] | None
    """`None` for a deletion."""
    revision: int
    timestamp: datetime
    publisher: str | None
    replaced_by: int | None
    """The revision that has replaced or deleted this value."""
    expired: bool
    """Whether this deletion is the expiry of the value."""
    late: bool
    """Whether it has lost by its timestamp, and never was the state of the topic."""
    user: str | None = None
    """The user who has written it, if that is known. A client can choose its `publisher`, but not this name."""


@dataclass(frozen=True, slots=True)
class Step:
    """A value holds until it is replaced, deleted or expires."""

    topic: str
    """With `group_by`, the levels that the group has in common, joined by `/`."""
    at: datetime
    """Its beginning, in the local time of `zone`, or else in UTC."""
    count: int
    """The number of readings within it."""
    min: float | None
    """Of the values that have held in it; `None` if none has."""
    max: float | None
    sum: float
    last: float | None
    mean: float | None
    """Of the readings."""
    average: float | None
    """Of the values that have held, weighted by time."""
    increase: float
    """What a counter has gained."""
    resets: int
    """How often it has begun again at 0."""
    mismatched: int
    """The values that are no numbers, and the single low readings that `increase` leaves out."""
    topics: int
    """The number of topics that have figures in it."""
    ends_at: datetime


def _time_of(microseconds: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(microseconds=microseconds)


def _record_of(item: dict[str, Any]) -> TopicRecord[Any]:
    payload = item["payload"].encode() if "payload" in item else base64.b64decode(item["payload_base64"])
    return TopicRecord(
        topic=item["topic"],
        value=decode(payload, item["content_type"]),
        bytes=payload,
        content_type=item["content_type"],
        properties=properties_of([pair for pair in item.get("user_properties", []) if not RESERVED.fullmatch(pair[0])]),
        revision=item["revision"],
        timestamp=_time_of(item["timestamp"]),
        expires_at=item["expires_at"] and _time_of(item["expires_at"]),
        publisher=item.get("publisher"),
        user=item.get("user"),
    )


def versions_of(page: dict[str, Any]) -> Iterable[Version]:
    for item in page["items"]:
        yield Version(
            topic=item["topic"],
            record=None if item.get("deleted") else _record_of(item),
            revision=item["revision"],
            timestamp=_time_of(item["timestamp"]),
            publisher=item.get("publisher"),
            replaced_by=item.get("replaced_by"),
            expired=item.get("expired", False),
            late=item.get("late", False),
            user=item.get("user"),
        )


def steps_of(page: dict[str, Any], *, is_local: bool) -> Iterable[Step]:
    figures = "count", "min", "max", "sum", "last", "mean", "average", "increase", "resets", "mismatched"
    for step in page["steps"]:
        if "from" not in step:
            raise Refused("this node has no steps by the calendar: upgrade it")
        yield Step(
            topic=step.get("topic", step.get("group")),
            at=datetime.fromisoformat(step["from"]) if is_local else _time_of(step["at"]),
            ends_at=_time_of(step["ends_at"]),
            topics=step.get("topics", 1),
            **{name: step[name] for name in figures},
        )


async def read_past(
    link: Link, filter: str, query: dict[str, Any], options: HistoryOptions, items_of: Callable[[Any], Iterable[T]]
) -> Past[T]:
    check_topic(filter, is_filter=True)
    query = {**query, **options, "filter" if "+" in filter or "#" in filter else "topic": filter}
    limit, timeout = query.get("limit"), query.pop("timeout", None)
    allows_partial, truncated = query.pop("allow_partial", False), False
    if limit is not None and not (isinstance(limit, int) and limit > 0):
        raise Refused("limit must be a positive whole number")
    for name in ("from", "to"):
        time = query.pop(f"{name}_time", None)
        if not isinstance(time, datetime | None):
            raise Refused("a time must be a datetime")
        query[name] = time and time.astimezone(UTC).isoformat()
    items: list[T] = []
    while True:
        query["limit"] = min((limit or math.inf) - len(items), PAGE_ITEMS)
        if len(body := json.dumps(query, default=str).encode()) > REQUEST_BYTES_MAX:
            raise Refused("the options exceed 64 KiB: shorten them")
        page = await Exchange(link, "$db/history", body).answer(timeout)
        horizon = Horizon(page["horizon"]["revision"], _time_of(page["horizon"]["time"]))
        partial, truncated = page.get("partial", False), truncated or page.get("truncated", False)
        if (partial or truncated) and not allows_partial:
            gap = (
                f"the history is complete only from {horizon.time.isoformat()} on: begin later"
                if truncated
                else "it also matches topics without a history: narrow the filter"
            )
            raise PartialResult(f"{filter}: {gap}. To accept a part, pass allow_partial")
        items.extend(items_of(page))
        for item in page.get("items", []):
            link.seen.add(item["topic"], item["timestamp"] / 1e6)
        if not page["next"] or len(items) >= (limit or math.inf):
            return Past(items, page["revision"], horizon, partial, page["next"], truncated)
        query["cursor"] = page["next"]
