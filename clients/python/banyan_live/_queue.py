"""Offline writes: the last one of each topic waits for a connection, and is sent with the time at which it was made."""

import asyncio
import secrets
import sqlite3
import time
from collections.abc import Awaitable, Callable
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any, Unpack

from ._errors import BanyanError, OutcomeUnknown, Refused
from ._link import Link
from ._options import ValueOptions, check_options
from ._records import Draft, TopicRecord, decode, draft_of, properties_of
from ._signals import Signal
from ._store import Store

TOPICS_MAX = 10_000
# The name of its rows in the store, which is no filter.
SPACE = "$queue"
# Enough to order two times.
INSTANT_S = 2e-6


@dataclass(frozen=True)
class RefusedWrite:
    topic: str
    value: Any
    error: BanyanError


@dataclass(eq=False)
class Queued:
    draft: Draft
    id: str
    made_at: float
    """A time of this device. The others are times of the cluster."""
    after: float
    timestamp: float | None = None
    """Fixed before the first attempt, so that a repetition changes nothing."""

    @property
    def record(self) -> TopicRecord[Any] | None:
        draft, made_at = self.draft, datetime.fromtimestamp(self.made_at, UTC)
        if not draft.payload:
            return None
        value, properties = decode(draft.payload, draft.content_type), properties_of(draft.pairs)
        return TopicRecord(draft.topic, value, draft.payload, draft.content_type, properties, 0, made_at, pending=True)

    def refused(self, error: BanyanError) -> RefusedWrite:
        return RefusedWrite(self.draft.topic, self.record and self.record.value, error)

    def row(self) -> tuple[dict[str, Any], bytes]:
        fields = asdict(self)
        return fields, fields["draft"].pop("payload")


class Queue:
    """Writes that need no connection. Each is sent with the time at which it was made, and the newest time wins."""

    def __init__(
        self,
        link: Link,
        store: Store | None,
        latest: Callable[[str], float],
        write: Callable[[Draft, datetime], Awaitable[object]],
        report: Callable[[str, object], None],
    ) -> None:
        self.entries: dict[str, Queued] = {}
        self.steps = Signal[list[str]]()
        self._link, self._store, self._latest, self._write, self._report = link, store, latest, write, report
        self._made_at = 0.0
        self._adding, self._passing = asyncio.Lock(), asyncio.Lock()
        self._tasks: set[asyncio.Future[None]] = set()
        self.restored = self._spawn(self._restore())
        link.states.on(lambda _: link.error and self.steps.emit([]))

    @property
    def size(self) -> int:
        """The number of topics whose write is not confirmed yet."""
        return len(self.entries)

    async def put(self, topic: str, value: object, **options: Unpack[ValueOptions]) -> None:
        """Returns when the write is kept locally."""
        check_options(options, ValueOptions)
        await asyncio.shield(self._spawn(self._add(draft_of("put", topic, value, options))))

    async def delete(self, topic: str) -> None:
        await asyncio.shield(self._spawn(self._add(draft_of("delete", topic, "", {}))))

    async def flushed(self) -> None:
        """Returns when `size` is 0, however long that takes."""
        await asyncio.wait([self.restored])
        await self.steps.until(lambda: not self.size or self._link.error)
        if self.size and self._link.error:
            raise self._link.error

    async def let_pass(self, topic: str | None, timeout: float | None) -> None:
        """Returns when `topic` has no queued write. The calls for other topics return in their order."""
        async with self._passing:
            await asyncio.shield(self.restored)
        if topic in self.entries:
            await self._link.wait(self.steps.until(lambda: topic not in self.entries or self._link.error), timeout)

    async def finish(self) -> None:
        """Follows the end of the link."""
        while self._tasks:
            await asyncio.wait(self._tasks)
        if self._link.error and not self._store:
            for queued in self.entries.values():
                self._report("refused", queued.refused(self._link.error))

    def _spawn(self, work: Awaitable[None]) -> asyncio.Future[None]:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _restore(self) -> None:
        async with self._adding:
            try:
                rows = await self._store.read(SPACE) if self._store else {}
            except sqlite3.Error as error:
                self._report("error", error)
                return
            for fields, payload in sorted(rows.values(), key=lambda row: row[0]["made_at"]):
                self._enter(Queued(Draft(payload=payload, **fields.pop("draft")), **fields))

    async def _add(self, draft: Draft) -> None:
        if self._link.error:
            raise self._link.error
        self._made_at = max(time.time(), self._made_at + INSTANT_S)
        queued = Queued(draft, secrets.token_hex(16), self._made_at, self._latest(draft.topic))
        async with self._adding:
            if former := self.entries.get(draft.topic):
                queued.after = max(queued.after, former.timestamp or former.after)
            elif self.size >= TOPICS_MAX:
                raise Refused("the queue is full: await queue.flushed()")
            if self._store:
                await self._store.write(SPACE, {queued.id: queued.row()})
            self._enter(queued)

    def _enter(self, queued: Queued) -> None:
        topic = queued.draft.topic
        former = self.entries.get(topic)
        self.entries[topic] = queued
        self.steps.emit([topic])
        self._spawn(self._save(former.id, None) if former else self._send(topic))

    async def _save(self, key: str, queued: Queued | None) -> None:
        try:
            if self._store:
                await self._store.write(SPACE, {key: queued.row() if queued else None})
        except sqlite3.Error as error:
            self._report("error", error)

    async def _send(self, topic: str) -> None:
        """Runs for as long as the topic has an entry."""
        link, last = self._link, 0.0
        while not link.error:
            if not link.session:
                await link.states.until(lambda: link.session or link.error)
                continue
            queued = self.entries[topic]
            made_at = link.session.now() - max(0, time.time() - queued.made_at)
            last = queued.timestamp = queued.timestamp or max(made_at, queued.after + INSTANT_S, last + INSTANT_S)
            await self._save(queued.id, queued)
            try:
                await self._write(queued.draft, datetime.fromtimestamp(last, UTC))
            except BanyanError as error:
                if link.error or isinstance(error, OutcomeUnknown):
                    continue
                self._report("refused", queued.refused(error))
            await self._save(queued.id, None)
            if self.entries[topic] is queued:
                del self.entries[topic]
                self.steps.emit([topic])
                return
