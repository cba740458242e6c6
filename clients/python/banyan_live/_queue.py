"""Offline writes: the last one of each topic waits for a connection, and is sent with the time at which it was made."""

import asyncio
import contextlib
import secrets
import sqlite3
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any, Unpack

from ._connection import Answer
from ._errors import QUOTA_EXCEEDED, BanyanError, OutcomeUnknown, Refused, Superseded
from ._link import Link, Session
from ._options import Call, ValueOptions, check_options, eager
from ._process import steady
from ._records import Draft, TopicRecord, decode, draft_of, properties_of
from ._signals import Signal
from ._store import Row, Store
from ._writer import Written

TOPICS_MAX = 10_000
# The name of its rows in the store, which is no filter.
SPACE = "$queue"
# Enough to order two times.
INSTANT_S = 2e-6
# Interval of the search for writes that other users of the store have left, and the longest pause on full disks.
SWEEP_S = 2
RETRY_S_MAX = 10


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
    steady_at: float | None = None
    """This field and the later ones are not stored."""
    number: int = 0
    """Orders it among the program's calls."""
    earlier: list[asyncio.Future[float]] = field(default_factory=list)
    """The direct writes of its topic that precede it, each with its time."""

    def time_by(self, session: Session) -> float:
        """The wall clock may have been set, so it only serves for the write of another process."""
        age = time.time() - self.made_at if self.steady_at is None else steady() - self.steady_at
        return session.now() - max(0, age)

    @property
    def record(self) -> TopicRecord[Any] | None:
        draft, made_at = self.draft, datetime.fromtimestamp(self.made_at, UTC)
        if not draft.payload:
            return None
        value, properties = decode(draft.payload, draft.content_type), properties_of(draft.pairs)
        expires_at = made_at + timedelta(seconds=draft.expires_in) if draft.expires_in else None
        return TopicRecord(
            draft.topic, value, draft.payload, draft.content_type, properties, 0, made_at, expires_at, pending=True
        )

    def refused(self, error: BanyanError) -> RefusedWrite:
        return RefusedWrite(self.draft.topic, self.record and self.record.value, error)

    def row(self, session: Session | None) -> Row:
        """With its time by the last connection, which another process could only guess."""
        draft = {name: getattr(self.draft, name) for name in ("topic", "content_type", "pairs", "expires_in")}
        fields = {name: getattr(self, name) for name in ("id", "made_at", "after", "timestamp")}
        if session and not self.timestamp:
            fields["timestamp"] = max(self.time_by(session), self.after + INSTANT_S)
        return {**fields, "draft": draft}, self.draft.payload


class Queue:
    """Writes that need no connection. Each is sent with the time at which it was made, and the newest time wins."""

    def __init__(
        self,
        link: Link,
        store: Store | None,
        latest: Callable[[str], float],
        write: Callable[[Draft, datetime], Awaitable[Written]],
        draft_of_put: Callable[[str, object, ValueOptions], Draft],
        report: Callable[[str, object], None],
    ) -> None:
        self.entries: dict[str, Queued] = {}
        self.steps = Signal[list[str]]()
        self._link, self._store, self._latest, self._write, self._report = link, store, latest, write, report
        self._draft_of_put, self._count = draft_of_put, 0
        self._direct: dict[str, set[asyncio.Future[float]]] = {}
        """The unfinished direct writes."""
        self._refusal: BanyanError | None = None
        """Of the first write that was discarded since `flushed` last failed, unless a newer change has won."""
        self._flushing = 0
        self._adding = asyncio.Lock()
        self._tasks: set[asyncio.Future[None]] = set()
        self.restored = self._spawn(self._restore())
        self._spawn(self._watch())

    @property
    def size(self) -> int:
        """The number of topics whose write is not confirmed yet."""
        return len(self.entries)

    @eager
    def put(self, topic: str, value: object, **options: Unpack[ValueOptions]) -> Call[None]:
        """Returns when the write is kept locally."""
        check_options(options, ValueOptions)
        return self._add(self._draft_of_put(topic, value, options))

    async def delete(self, topic: str) -> None:
        await self._add(draft_of("delete", topic, "", {}))

    async def flushed(self) -> None:
        """Returns when `size` is 0, however long that takes.

        Fails if a write was refused or has expired since the last call.
        """
        self._flushing += 1
        try:
            await asyncio.wait([self.restored])
            await self.steps.until(lambda: not self.size or self._link.error)
        finally:
            self._flushing -= 1
        error = self._link.error if self.size else self._refusal
        # All calls that have waited together get it.
        if not self._flushing:
            self._refusal = None
        if error:
            raise error

    @contextlib.asynccontextmanager
    async def turn(self, topics: Sequence[str], timeout: float | None) -> AsyncIterator[None]:
        """For a direct write: after the queued writes of its topics that precede it, and before those that follow."""
        link, count, may_have_written = self._link, self._count, False
        ended: asyncio.Future[float] = asyncio.get_running_loop().create_future()

        def is_free() -> object:
            return link.error or all(self.entries[topic].number > count for topic in topics if topic in self.entries)

        if link.error:
            raise link.error
        for topic in topics:
            self._direct.setdefault(topic, set()).add(ended)
        try:
            # The additions before it have the lock first.
            await asyncio.sleep(0)
            async with self._adding:
                pass
            if not is_free():
                await link.wait(self.steps.until(is_free), timeout)
            may_have_written = True
            yield
        except BanyanError as error:
            may_have_written = isinstance(error, OutcomeUnknown)
            raise
        finally:
            session = link.last_session
            ended.set_result(session.now() + session.lag if session and may_have_written else 0)
            for topic in set(topics):
                link.seen.add(topic, ended.result())
                self._direct[topic].discard(ended)
                if not self._direct[topic]:
                    del self._direct[topic]

    async def finish(self) -> None:
        """Follows the end of the link."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    def check_closed(self) -> None:
        """Follows `finish`. Fails if writes remain that no store keeps."""
        if self._store or not self.size:
            return
        kind = OutcomeUnknown if any(queued.timestamp for queued in self.entries.values()) else Refused
        advice = "wait for queue.flushed() first, or connect with the option store"
        raise kind(f"queued writes are discarded ({self.size}), such as {next(iter(self.entries))}: {advice}")

    def _spawn(self, work: Awaitable[None]) -> asyncio.Future[None]:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _rows(self) -> list[Queued]:
        rows = await self._store.read(SPACE) if self._store else {}
        found = [Queued(Draft(payload=payload, **fields.pop("draft")), **fields) for fields, payload in rows.values()]
        return sorted(found, key=lambda queued: queued.made_at)

    async def _restore(self) -> None:
        async with self._adding:
            try:
                for queued in await self._rows():
                    if former := self.entries.get(queued.draft.topic):
                        self._spawn(self._save(former.id, None))
                    self._enter(queued)
            except sqlite3.Error as error:
                self._report("error", error)

    async def _watch(self) -> None:
        """Sweeps the store until the link or the event loop ends, and then reports the unsent writes."""
        link, swept = self._link, set[str]()
        try:
            while not link.error:
                await self._pause(SWEEP_S if self._store else None)
                async with self._adding:
                    # A failure of the store is reported with each write.
                    with contextlib.suppress(sqlite3.Error):
                        swept = await self._adopt(swept) if link.session else swept
        finally:
            self._report_unsent(link.error or Refused("the program has ended without close()"))
            self.steps.emit([])

    async def _adopt(self, swept: set[str]) -> set[str]:
        """Takes over the rows that have outlasted a sweep: their program has ended."""
        rows = [queued for queued in await self._rows() if queued.draft.topic not in self.entries]
        for queued in rows:
            if queued.id in swept and queued.draft.topic not in self.entries:
                self._enter(queued)
        return {queued.id for queued in rows}

    def _report_unsent(self, error: BanyanError) -> None:
        if not self._store:
            for queued in self.entries.values():
                self._report("refused", queued.refused(error))
        elif self.size:
            if self._link.state == "refused":
                self._report("error", error)
            self._report("warning", f"queued writes stay in the store, unsent ({self.size}): {error}")

    async def _add(self, draft: Draft) -> None:
        if self._link.error:
            raise self._link.error
        self._count += 1
        queued = Queued(draft, secrets.token_hex(16), time.time(), self._latest(draft.topic))
        queued.steady_at, queued.number, queued.earlier = steady(), self._count, [*self._direct.get(draft.topic, [])]
        await asyncio.shield(self._spawn(self._keep(queued)))

    async def _keep(self, queued: Queued) -> None:
        async with self._adding:
            if former := self.entries.get(queued.draft.topic):
                queued.after = max(queued.after, former.timestamp or former.after)
            elif self.size >= TOPICS_MAX:
                raise Refused("the queue is full: await queue.flushed()")
            if self._store:
                replaced = dict.fromkeys([former.id] if former else [])
                await self._store.write(SPACE, {queued.id: queued.row(self._link.last_session), **replaced})
            self._enter(queued)

    def _enter(self, queued: Queued) -> None:
        topic = queued.draft.topic
        if topic not in self.entries:
            self._spawn(self._send(topic))
        self.entries[topic] = queued
        self.steps.emit([topic])

    async def _save(self, key: str, queued: Queued | None) -> None:
        try:
            if self._store:
                await self._store.write(SPACE, {key: queued.row(None) if queued else None})
        except sqlite3.Error as error:
            self._report("error", error)

    async def _send(self, topic: str) -> None:
        """Runs for as long as the topic has an entry."""
        link, last, failures, is_corrected = self._link, 0.0, 0, False
        while not link.error:
            await link.states.until(lambda: link.session or link.error)
            queued = self.entries[topic]
            after = max(queued.after, last, *[await asyncio.shield(ended) for ended in queued.earlier])
            if not (session := link.session) or self.entries[topic] is not queued:
                continue
            last = queued.timestamp = queued.timestamp or max(queued.time_by(session), after + INSTANT_S)
            await self._save(queued.id, queued)
            # A write that the program has replaced meanwhile is no loss.
            if (error := await self._attempt(queued.draft, last)) and self.entries[topic] is queued:
                if link.error or isinstance(error, OutcomeUnknown):
                    continue
                if error.code == QUOTA_EXCEEDED:
                    failures += 1
                    if failures == 1:
                        self._report("warning", f"queued writes wait for room in the cluster{str(error)[len(topic) :]}")
                    await self._pause(min(failures**2 / 4, RETRY_S_MAX))
                    continue
                if str(error).startswith(f"{topic}: timestamp-ahead") and not is_corrected:
                    is_corrected = True
                    # The clocks have drifted apart since the connection began, or the cluster's was set back.
                    queued.timestamp, queued.after, queued.earlier, last = None, 0, [], 0
                    session.connection.end(Answer(0, "the time of the cluster has changed"))
                    await self._pause(RETRY_S_MAX if link.session is session else 0)
                    continue
                if not isinstance(error, Superseded):
                    self._refusal = self._refusal or error
                self._report("refused", queued.refused(error))
            if not error:
                link.seen.add(topic, last)
            await self._save(queued.id, None)
            if self.entries[topic] is queued:
                del self.entries[topic]
                self.steps.emit([topic])
                return

    async def _attempt(self, draft: Draft, timestamp: float) -> BanyanError | None:
        deadline = draft.expires_in and timestamp + draft.expires_in
        try:
            written = await self._write(replace(draft, deadline=deadline), datetime.fromtimestamp(timestamp, UTC))
        except BanyanError as error:
            return error
        return None if written.applied else Superseded(f"{draft.topic}: a newer change stays")

    async def _pause(self, seconds: float | None) -> None:
        """Also ends when the state of the link changes."""
        link, state = self._link, self._link.state
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await link.states.until(lambda: link.state != state or link.error)
