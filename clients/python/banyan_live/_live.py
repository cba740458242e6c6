"""A copy as its user sees it: sorted, checked by a schema, and with the queued writes."""

import asyncio
from collections.abc import Callable, ItemsView, Iterable, Iterator, Mapping, Sequence, ValuesView
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, Generic, Literal, TypeVar

from ._copy import Copy
from ._errors import Refused
from ._following import Following
from ._link import Link
from ._queue import Queue
from ._records import TopicRecord, is_same
from ._signals import Buffer, Stop, Stream, listen
from ._topics import check_topic, matches, order

T = TypeVar("T")
LiveEvent = Literal["change", "state", "invalid"]
Validator = Callable[[TopicRecord[Any]], TopicRecord[Any]]

# A reader with more unread changes gets only the latest further one of each topic.
BACKLOG_MAX = 1000


@dataclass(frozen=True, slots=True)
class Change(Generic[T]):
    topic: str
    record: TopicRecord[T] | None
    """`None` after a deletion."""


def validator_of(schema: type | None) -> Validator:
    if schema is None:
        return lambda record: record
    try:
        from pydantic import TypeAdapter
    except ImportError:
        raise Refused("schema needs pydantic, also for a dataclass: pip install pydantic") from None
    adapter: TypeAdapter[Any] = TypeAdapter(schema)

    def validate(record: TopicRecord[Any]) -> TopicRecord[Any]:
        try:
            return replace(record, value=adapter.validate_python(record.value))
        except Exception as error:  # noqa: BLE001 - the validators of a schema can raise anything
            return replace(record, issues=error.with_traceback(None))

    return validate


class Live(Following, Mapping[str, TopicRecord[T]]):
    """A copy, in the order of its topics. `async with` waits until it is complete, and closes it."""

    def __init__(self, link: Link, copy: Copy, queue: Queue, validate: Validator, release: Stop) -> None:
        super().__init__("copy", ("change", "state", "invalid"), link.wait)
        self.revision = 0
        self.as_of = datetime.fromtimestamp(0, UTC)
        """When the copy last received a change or a confirmation."""
        self._link, self._copy, self._queue, self._validate = link, copy, queue, validate
        self._records: dict[str, TopicRecord[T]] = {}
        self._stops = [release]
        # Later, so that the caller can add its listeners first.
        asyncio.get_running_loop().call_soon(self._begin)

    def _begin(self) -> None:
        def matching(topics: Iterable[str]) -> Iterable[str]:
            return (topic for topic in topics if matches(self._copy.filter, topic))

        if self.state != "closed":
            self._stops.append(self._copy.steps.on(self._refresh))
            self._stops.append(self._queue.steps.on(lambda topics: self._refresh(matching(topics))))
            self._refresh([*self._copy.records, *matching(self._queue.entries)])

    def _refresh(self, topics: Iterable[str]) -> None:
        copy, former = self._copy, self.state
        if copy.error and former != "closed":
            self.error = None if self._link.state == "closed" else copy.error
            self.close()
        if self.state == "closed":
            return
        changes: list[Change[T]] = []
        for topic in topics:
            entry = self._queue.entries.get(topic)
            record = entry.record if entry else copy.records.get(topic)
            if is_same(record, self._records.get(topic)):
                continue
            if record:
                record = self._records[topic] = self._validate(record)
            else:
                del self._records[topic]
            changes.append(Change(topic, record))
        if copy.position:
            self.revision, self.as_of = copy.position.revision, datetime.fromtimestamp(copy.position.as_of, UTC)
            self.state = "live" if copy.is_current else "stale"
        for change in changes:
            if change.record and change.record.issues:
                self._signals["invalid"].emit(change.record)
            self._signals["change"].emit(change)
        if self.state != former:
            self._signals["state"].emit(self.state)

    async def sync(self, *, timeout: float | None = None) -> None:
        """Waits until the copy contains every write that was acknowledged before the call."""
        await self._copy.sync(lambda: None, timeout)
        await self.ready

    def changes(self) -> Stream[Change[T]]:
        """The changes after this call. A reader that is 1,000 behind gets only the latest further one of each topic."""
        buffer = Buffer[Change[T]]()

        def push(change: Change[T]) -> None:
            buffer.push(change, None if len(buffer.items) < BACKLOG_MAX else change.topic)

        return self._stream(buffer, push)

    def on(self, event: LiveEvent, listener: Callable[[Any], object]) -> Stop:
        """The listener gets a `Change`, the state, or the invalid record. Returns a function that removes it."""
        return listen(self._signals, event, listener)

    def _release(self) -> None:
        for stop in reversed(self._stops):
            stop()

    def list(self, filter: str = "#") -> Sequence[TopicRecord[T]]:
        check_topic(filter, is_filter=True)
        return [self[topic] for topic in self if matches(filter, topic)]

    # Iterations have their own list, so a loop may await while the copy changes.
    def __iter__(self) -> Iterator[str]:
        return iter(sorted(self._records, key=order))

    def items(self) -> ItemsView[str, TopicRecord[T]]:
        return dict(self).items()

    def values(self) -> ValuesView[TopicRecord[T]]:
        return dict(self).values()

    def __getitem__(self, topic: str) -> TopicRecord[T]:
        return self._records[topic]

    def __len__(self) -> int:
        return len(self._records)

    def __repr__(self) -> str:
        return f"<Live {self._copy.filter!r}: {self.state}, {len(self)} topics, revision {self.revision}>"
