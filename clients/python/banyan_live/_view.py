"""The rows or groups of a view, in the order of their keys."""

import bisect
import itertools
import json
import math
import re
from typing import Any
from urllib.parse import unquote

from ._connection import Answer, Received
from ._copy import MARKER
from ._errors import FAILURE_MIN, Refused, refusal_of
from ._keys import rank
from ._options import ViewOptions
from ._records import decode
from ._rows import Group, Result, ViewRow, group_of, reuse, reuse_all
from ._subscription import Attempt, Parts, Subscription
from ._topics import check_topic, order

RESET = "$SYS/reset"
# With the first three, the levels that a filter may have.
GROUP_LEVEL_MAX = 29


def filter_of_view(name: str, options: ViewOptions) -> str:
    filter, level = options.get("filter"), options.get("group_level")
    if not (isinstance(name, str) and re.fullmatch("[a-z0-9_-]{1,64}", name)):
        raise Refused(f"{name} is not the name of a view: use 1 to 64 of a-z0-9_-")
    if level is None:
        check_topic(filter := "#" if filter is None else filter, is_filter=True)
        return f"$view/{name}/rows/{filter}"
    if filter is not None:
        raise Refused("groups cover the whole view: omit filter, or use query()")
    if level == "all":
        return f"$view/{name}/groups/#"
    if not (isinstance(level, int) and 0 <= level <= GROUP_LEVEL_MAX):
        raise Refused(f'the level of groups must be a whole number up to {GROUP_LEVEL_MAX}, or "all"')
    return f"$view/{name}/groups{'/+' * level}"


def _element_of(level: str) -> object:
    """A level has a string as it is, unless that looks like JSON."""
    value = decode((text := unquote(level)).encode(), None)
    return text if value in (math.inf, -math.inf) else value


def _entries_of(message: Received) -> list[Any]:
    """The rows of one record, or one group."""
    if not message.payload:
        return []
    (_, _, kind, *levels), content = message.topic.split("/"), json.loads(message.payload)
    if kind == "rows":
        return [ViewRow("/".join(levels), row["value"], row["key"]) for row in content]
    return [group_of([*map(_element_of, levels)], content)]


def _place(entry: ViewRow | Group) -> tuple[object, str]:
    return rank(entry.key), order(getattr(entry, "topic", ""))


class View(Subscription):
    def __init__(self, parts: Parts, filter: str) -> None:
        _, name, kind, *_ = filter.split("/")
        super().__init__(parts, f"view {name}", "it is not defined, or not built yet: check with banyanctl view list")
        self._filter, self._has_rows = filter, kind == "rows"
        # By the topic of their message.
        self._entries: dict[str, list[Any]] = {}
        # Replaces `_entries` at the next marker.
        self._load: dict[str, list[Any]] | None = None

    def _is_loading(self) -> bool:
        return not (self._attempt and self._attempt.is_accepted) or bool(self._load)

    def _request(self, identifier: int) -> tuple[str, tuple[str, str]]:
        self._load = {}
        return self._filter, ("banyan-marker", "on")

    def _answered(self, answer: Answer) -> None:
        if answer.code >= FAILURE_MIN:
            self.end(refusal_of(self._label, answer.code, answer.reason))

    def _receive(self, attempt: Attempt, message: Received) -> None:
        if attempt.identifier not in message.identifiers:
            return
        if message.topic == RESET:
            return self._reset(json.loads(message.payload)["error"])
        revision = int(dict(message.pairs)["revision"])
        if message.topic == MARKER:
            return self._mark(revision)
        pairs = itertools.zip_longest(self._entries.get(message.topic, []), _entries_of(message))
        entries = [reuse(former, entry) for former, entry in pairs if entry]
        if self._load is None:
            self._change(message.topic, entries, revision)
        else:
            self._load[message.topic] = entries

    def _reset(self, error: str | None) -> None:
        """With `error`, no rows follow for now."""
        self._load = {}
        if error:
            self._entries = {}
            self.result = self.result and Result(revision=self.result.revision)
        self._mark_stale(error)

    def _mark(self, revision: int) -> None:
        if self._load is not None:
            self._entries, self._load = self._load, None
        self._show_sorted(sorted(itertools.chain.from_iterable(self._entries.values()), key=_place), revision)

    def _change(self, topic: str, entries: list[Any], revision: int) -> None:
        result = self.result or Result()
        ordered = [*result.rows, *result.groups]
        for entry in self._entries.pop(topic, []):
            del ordered[bisect.bisect_left(ordered, _place(entry), key=_place)]
        for entry in entries:
            bisect.insort(ordered, entry, key=_place)
        if entries:
            self._entries[topic] = entries
        self._show_sorted(ordered, max(revision, result.revision))

    def _show_sorted(self, ordered: list[Any], revision: int) -> None:
        former = self.result or Result()
        if self._has_rows:
            self._show(Result(reuse_all(former.rows, ordered), count=len(ordered), revision=revision))
        else:
            count = sum(group.count for group in ordered)
            self._show(Result(groups=reuse_all(former.groups, ordered), count=count, revision=revision))
