"""The calls of a program, and the subscriptions that they share."""

import asyncio
import contextlib
import inspect
import json
import math
import random
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal, Self, TypeVar, Unpack, get_args, overload

from ._changes import DELETE, KEEP, Former, check_hidden, patch_of
from ._connection import Received
from ._copy import MARKER, Copy
from ._errors import ConditionFailed, Refused, Unavailable
from ._exchange import Exchange
from ._history import Past, Step, Version, read_past, steps_of, versions_of
from ._intake import Host
from ._link import DatabaseState, Link
from ._live import Live, validator_of
from ._options import (
    Call,
    ConnectOptions,
    EventOptions,
    HistoryOptions,
    PatchOptions,
    QueryOptions,
    ServeOptions,
    ValueOptions,
    ViewOptions,
    WriteOptions,
    check_options,
    eager,
    refuse_where,
    take_options,
)
from ._questions import Questions
from ._queue import Queue
from ._records import Draft, Message, TopicRecord, decode, draft_of, encode, event_of
from ._requests import Requests
from ._result import LiveResult
from ._rows import Result, Row, ViewRow
from ._service import Handler, Parts, Service
from ._signals import Buffer, Signal, Stop, Stream, listen, log
from ._store import Store, keep
from ._topics import check_topic, matches, order
from ._writer import Writer, Written

T = TypeVar("T")
DatabaseEvent = Literal["state", "disconnect", "refused", "error", "warning"]

UNREAD_EVENTS_MAX = 100_000
# Keeps the position of a quiet copy within the time for which the cluster stores deletions.
SYNC_S = 3600
# So many different warnings are logged only once.
WARNINGS_MAX = 100


@dataclass(frozen=True)
class TransactionResult:
    succeeded: bool
    revision: int
    results: list[Any]
    """One for each operation that has run, as over HTTP."""


def connect(*addresses: str, **options: Unpack[ConnectOptions]) -> "Database":
    """Returns at once, and connects to one of `addresses` in the background.

    An address is `HOST:PORT`, or begins with `mqtt://`, `mqtts://`, `ws://` or `wss://`.
    """
    check_options(options, ConnectOptions)
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        raise Refused("connect() needs asyncio: call it in `async def`, or use banyan_live.blocking") from None
    return Database(addresses, options)


class Events(Stream[Message[Any]]):
    """The events from `ready` on. Those during a lost connection are missed."""

    def __init__(self, buffer: Buffer[Message[Any]], copy: Copy) -> None:
        super().__init__(buffer)
        self._copy = copy

    @property
    def ready(self) -> Awaitable[None]:
        return self._copy.sync(lambda: None, None)


class Database:
    def __init__(self, addresses: Sequence[str], options: ConnectOptions) -> None:
        path = options.get("store")
        self._store = Store(path, options.get("username") or "") if path else None
        self._link = link = Link(addresses, options)
        self._writer = Writer(link)
        # A connection has one subscription for each filter.
        self._copies: dict[str, Copy] = {}
        self._kept: dict[Copy, asyncio.Task[None]] = {}
        self._closed: asyncio.Task[None] | None = None
        self._signals = {event: Signal[Any]() for event in get_args(DatabaseEvent)}
        self._warnings: set[object] = set()
        self._checked: dict[int, Live[Any]] = {}
        """The open copies with a schema, by their identity."""
        subscribe = partial(self._hold, needs_records=False)
        self._requests = Requests(link, subscribe, self._publish)
        self._questions = Questions(link, partial(self._report, "warning"))
        self._services: set[Service] = set()
        disconnected, report = self._signals["disconnect"].emit, partial(self._report, "error")
        host = Host(addresses, options, link, subscribe, self._release, disconnected)
        self._service_parts = Parts(host, self._publish, report, self._services.discard)
        link.disconnects.on(disconnected)
        self.queue = Queue(
            link,
            self._store,
            self._latest,
            lambda draft, timestamp: self._write(draft, {"timestamp": timestamp, "timeout": math.inf}),
            self._draft_of_put,
            self._report,
        )
        link.messages.on(self._receive)
        link.states.on(self._follow)
        self._renew_positions()

    @property
    def state(self) -> DatabaseState:
        return self._link.state

    def on(self, event: DatabaseEvent, listener: Callable[[Any], object]) -> Stop:
        """The listener gets the state, a `Disconnect`, a `RefusedWrite`, an error or a text. Returns its removal."""
        return listen(self._signals, event, listener)

    @overload
    def live(self, filter: str, *, schema: None = None) -> Live[Any]: ...
    @overload
    def live(self, filter: str, *, schema: type[T]) -> Live[T]: ...
    def live(self, filter: str, *, schema: type | None = None, where: None = None) -> Live[Any]:
        """Keeps a copy of the topics that match `filter`. `schema` is a dataclass or any other type for pydantic."""
        refuse_where(where)
        validate = validator_of(schema)
        copy = self._acquire(filter)
        if self._store and copy not in self._kept and not copy.error:
            copy.is_paused = True
            copy.restart()
            earlier = [saved for other, saved in self._kept.items() if other.error]
            self._kept[copy] = asyncio.create_task(self._keep(self._store, copy, earlier))
        live = Live[Any](self._link, copy, self.queue, validate, partial(self._release, copy))
        if schema:
            self._checked[id(live)] = live
            live.on("state", lambda state: state == "closed" and self._checked.pop(id(live), None))
        return live

    async def get(self, topic: str, *, timeout: float | None = None) -> TopicRecord[Any] | None:
        """Contains every write that was acknowledged before the call."""
        check_topic(topic)
        return next(iter(await self.list(topic, timeout=timeout)), None)

    async def list(
        self, filter: str, *, timeout: float | None = None, where: None = None
    ) -> Sequence[TopicRecord[Any]]:
        """Like `get`. All records are of one revision, in the order of their topics."""
        refuse_where(where)
        copy = self._acquire(filter)
        try:
            return await copy.sync(lambda: [copy.records[topic] for topic in sorted(copy.records, key=order)], timeout)
        finally:
            self._release(copy)

    def query(self, filter: str, **options: Unpack[QueryOptions]) -> LiveResult[Row]:
        """Follows the objects whose roots match `filter`. An object is a subtree, read as one JSON document."""
        return self._questions.query(filter, options)

    @eager
    def query_once(
        self, filter: str, *, timeout: float | None = None, **options: Unpack[QueryOptions]
    ) -> Call[Result[Row]]:
        """One result of a query. It contains every write that was acknowledged before the call."""
        return self._questions.query_once(filter, options, timeout)

    def view(self, name: str, **options: Unpack[ViewOptions]) -> LiveResult[ViewRow]:
        """Follows the rows or groups of a view."""
        return self._questions.view(name, options)

    async def history(self, filter: str, **options: Unpack[HistoryOptions]) -> Past[Version]:
        """Values and deletions, by topic and then by timestamp, the current ones included."""
        check_options(options, HistoryOptions)
        return await read_past(self._link, filter, {"details": True, "json": False}, options, versions_of)

    async def history_steps(
        self,
        filter: str,
        seconds: int | str,
        *,
        path: str = "$",
        zone: str | None = None,
        group_by: str | None = None,
        offset: int = 0,
        **options: Unpack[HistoryOptions],
    ) -> Past[Step]:
        """The numbers at `path`, summed up in steps for each topic or group.

        `seconds` may also be a length such as `15m`, `1d`, `1w`, `1mo` or `1y`, or `all` for one step from `from_time`
        to `to_time`. Steps follow the calendar of the IANA time `zone`, or else of UTC. `group_by` joins the topics that
        agree in levels such as `topic[1]`. Instead of a zone, `offset` shifts the steps by seconds.
        """
        check_options(options, HistoryOptions)
        if not (isinstance(seconds, str) or (isinstance(seconds, int) and seconds > 0)):
            raise Refused("a step must be a positive whole number of seconds, or a length such as '1d'")
        query = {"step_s": seconds, "path": path, "zone": zone, "group_by": group_by, "step_offset_s": offset or None}
        return await read_past(self._link, filter, query, options, partial(steps_of, is_local=zone is not None))

    @eager
    def put(self, topic: str, value: object, **options: Unpack[WriteOptions]) -> Call[Written]:
        """Returns when a majority of the nodes has the value on disk, and the connected copies show it.

        Strings are written as text, bytes as they are, and all else as JSON. Fails if it would delete a member that
        the schema of an open copy hides.
        """
        return self._write_in_turn(self._draft_of_put(topic, value, options), options)

    @eager
    def delete(self, topic: str, **options: Unpack[WriteOptions]) -> Call[Written]:
        return self._write_in_turn(draft_of("delete", topic, "", options), options)

    @eager
    def edit(self, topic: str, change: Callable[[Any], object], **options: Unpack[EventOptions]) -> Call[Written]:
        """Writes the result of `change`, and starts again if another write came first.

        `change` gets `None` if there is no value, and returns the new one, `KEEP` or `DELETE`. Unchanged bytes, content
        type, properties and expiry stay.
        """
        options = take_options(options)

        def draft(record: TopicRecord[Any] | None, former: Former, value: object) -> Draft | None:
            if value is None and not (record and record.value is None):
                raise Refused(f"{topic}: the function must return the new value, KEEP or DELETE")
            if value is KEEP or (value is DELETE and not record):
                return None
            return draft_of("delete", topic, "", {}) if value is DELETE else former.edited_to(topic, value, options)

        return self._replace(topic, change, draft, options)

    @eager
    def patch(self, topic: str, changes: dict[str, Any], **given: Unpack[PatchOptions]) -> Call[Written]:
        """Like `edit`: sets these members of a JSON object, and removes those that are `None` (RFC 7396)."""
        options = take_options(given, PatchOptions)

        def draft(record: TopicRecord[Any] | None, former: Former, value: object) -> Draft:
            if not (record or given.get("create")):
                raise ConditionFailed(f"{topic} has no value to patch, see the option create: current revision 0")
            if record and not isinstance(former.value, dict):
                raise Refused(f"{topic} is not a JSON object: replace it with put()")
            return former.edited_to(topic, value, options)

        if not isinstance(changes, dict):
            raise Refused("a patch must be an object, in which None removes a member")
        return self._replace(topic, patch_of(changes), draft, options)

    update = edit
    """Another name for `edit`."""

    @eager
    def transaction(self, request: Mapping[str, Any], *, timeout: float | None = None) -> Call[TransactionResult]:
        """Runs `then` if all conditions in `if` hold, otherwise `else`: at one revision, all or nothing."""
        try:
            operations = [each for name in ("then", "else") for one in request.get(name, []) for each in one.values()]
            topics = [str(part["topic"]) for part in [*request.get("if", []), *operations] if "topic" in part]
        except (AttributeError, TypeError):
            raise Refused("a transaction must be an object with lists in if, then and else") from None
        body, _ = encode(dict(request))
        sent = json.loads(body) if self._checked else {}
        for put in (operation.get("put") for name in ("then", "else") for operation in sent.get(name, [])):
            if isinstance(put, dict):
                self._check_hidden(str(put.get("topic")), partial(put.get, "json"))
        return self._transact(topics, body, timeout)

    async def _transact(self, topics: Sequence[str], body: bytes, timeout: float | None) -> TransactionResult:
        exchange = Exchange(self._link, "$db/txn", body)
        async with self.queue.turn(topics, timeout):
            await self._link.wait(self._writer.drained(), timeout)
            answer = await exchange.answer(timeout)
        shown = (copy.sync(lambda: None, timeout) for copy in self._copies.values() if copy.has_records)
        await asyncio.gather(*shown, return_exceptions=True)
        return TransactionResult(answer["succeeded"], answer["revision"], answer["results"])

    @eager
    def publish(self, topic: str, value: object, **options: Unpack[EventOptions]) -> Call[None]:
        """Sends an event: it is delivered, but not stored as a value."""
        check_options(options, EventOptions)
        return self._publish(draft_of("event", topic, value, options), options.get("timeout") or self._link.timeout)

    @eager
    def request(self, topic: str, value: object = None, **options: Unpack[EventOptions]) -> Call[Message[Any]]:
        """Sends an event, and returns the first answer. Raises `HandlerFailed`, or `NoAnswer` after the timeout."""
        check_options(options, EventOptions)
        timeout = options.get("timeout") or self._link.timeout
        return self._requests.send(draft_of("event", topic, value, options), timeout)

    def serve(self, filter: str, handler: Handler, **options: Unpack[ServeOptions]) -> Service:
        """Calls `handler` for each new message, sends its result or error to the caller, and then acknowledges it.

        If there is no caller, an error repeats the message. Without a group, the fifth error stops the service.
        """
        if self._link.error:
            raise self._link.error
        service = Service(filter, handler, options, self._service_parts)
        self._services.add(service)
        return service

    def events(self, filter: str) -> Events:
        copy, buffer = self._acquire(filter, needs_records=False), Buffer[Message[Any]]()

        def receive(message: Received) -> None:
            if message.retain or message.topic.startswith("$") or not matches(filter, message.topic):
                return
            if len(buffer.items) < UNREAD_EVENTS_MAX:
                buffer.push(event_of(message))
            else:
                buffer.end(Refused(f"{filter}: too many events are unread: read faster"))

        def follow(_: object = None) -> None:
            if copy.error:
                buffer.end(None if self.state == "closed" else copy.error)

        buffer.stops = [partial(self._release, copy), self._link.messages.on(receive), copy.steps.on(follow)]
        follow()
        return Events(buffer, copy)

    async def close(self) -> None:
        """Calls that have no answer yet fail. So does this one if it discards queued writes, which only a store keeps."""
        self._closed = self._closed or asyncio.create_task(self._close())
        await asyncio.shield(self._closed)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _close(self) -> None:
        self._renewal.cancel()
        # Running handlers still need the link.
        await asyncio.gather(*(service.close() for service in self._services))
        await self._link.close()
        await asyncio.gather(self.queue.finish(), *self._kept.values())
        if self._store:
            await self._store.close()
        self.queue.check_closed()

    def _draft_of_put(self, topic: str, value: object, options: ValueOptions) -> Draft:
        draft = draft_of("put", topic, value, options)
        self._check_hidden(topic, lambda: decode(draft.payload, draft.content_type))
        return draft

    def _check_hidden(self, topic: str, written: Callable[[], object]) -> None:
        for live in self._checked.values():
            if record := live.get(topic):
                check_hidden(record, written())

    async def _write_in_turn(self, draft: Draft, options: WriteOptions) -> Written:
        check_options(options, WriteOptions)
        async with self.queue.turn([draft.topic], options.get("timeout")):
            return await self._write(draft, options)

    async def _publish(self, draft: Draft, timeout: float) -> None:
        # Keeps its place among the writes.
        async with self.queue.turn([], timeout):
            await self._writer.write(draft, {"timeout": timeout}, retain=False)

    async def _replace(
        self,
        topic: str,
        change: Callable[[Any], object],
        draft_for: Callable[[TopicRecord[Any] | None, Former, object], Draft | None],
        options: EventOptions,
    ) -> Written:
        """Writes the draft for the result of `change`, and starts again if another write came first."""
        check_topic(topic)
        pause, timeout = 0.002, options.get("timeout") or self._link.timeout
        async with self.queue.turn([topic], timeout):
            while True:
                # A store omits some properties, and the clock may have been set since an expiry was computed.
                copy = self._copies.get(topic)
                if copy and (self._store or any(known.expires_at for known in copy.records.values())):
                    copy.refresh()
                record = await self.get(topic, timeout=timeout)
                former, revision = Former(record), record.revision if record else 0
                value = change(former.value)
                if not (draft := draft_for(record, former, await value if inspect.isawaitable(value) else value)):
                    return Written(revision, applied=False)
                with contextlib.suppress(ConditionFailed):
                    return await self._write(draft, {"if_revision": revision, "timeout": timeout})
                await asyncio.sleep(random.uniform(0, pause))
                pause = min(2 * pause, 0.25)

    async def _write(self, draft: Draft, options: WriteOptions) -> Written:
        written = await self._writer.write(draft, options, retain=True)
        is_deletion = written.applied and not draft.payload
        # The write has succeeded even if the connection is lost now. The copies are stale then.
        with contextlib.suppress(Unavailable):
            for copy in self._copies_of(draft.topic):
                await self._link.wait(copy.show(draft.topic, written.revision, is_deletion), options.get("timeout"))
        return written

    def _copies_of(self, topic: str) -> Sequence[Copy]:
        return [copy for copy in self._copies.values() if copy.has_records and matches(copy.filter, topic)]

    def _latest(self, topic: str) -> float:
        """The newest time that the program may have seen for a topic."""
        records = (copy.records.get(topic) for copy in self._copies.values())
        return max([self._link.seen.latest(topic), *(record.timestamp.timestamp() for record in records if record)])

    def _acquire(self, filter: str, *, needs_records: bool = True) -> Copy:
        check_topic(filter, is_filter=True)
        return self._hold(filter, needs_records=needs_records)

    def _hold(self, filter: str, *, needs_records: bool) -> Copy:
        copy = self._copies.get(filter)
        if not copy or copy.error:
            copy = self._copies[filter] = Copy(self._link, filter)
        if not copy.users or (needs_records and not copy.has_records):
            copy.restart()
        copy.users += 1
        copy.has_records |= needs_records
        return copy

    def _release(self, copy: Copy) -> None:
        copy.users -= 1
        if copy.users:
            return
        copy.restart(Refused("the copy is closed"))
        if self._copies.get(copy.filter) is copy:
            del self._copies[copy.filter]
            if self._link.session:
                self._link.session.connection.unsubscribe(copy.filter)

    async def _keep(self, store: Store, copy: Copy, earlier: Sequence[asyncio.Future[None]]) -> None:
        def resume() -> None:
            if copy.is_paused:
                copy.is_paused = False
                copy.restart()

        try:
            await asyncio.wait([self.queue.restored, *earlier])
            await keep(store, copy, resume)
        except Exception as error:  # noqa: BLE001 - the copy continues in memory
            self._report("error", error)
        resume()
        del self._kept[copy]

    def _receive(self, message: Received) -> None:
        if message.retain or message.topic == MARKER:
            for copy in [*self._copies.values()]:
                copy.receive(message)

    def _follow(self, state: DatabaseState) -> None:
        for copy in [*self._copies.values()]:
            copy.restart()
        self._signals["state"].emit(state)

    def _renew_positions(self) -> None:
        self._renewal: asyncio.TimerHandle = asyncio.get_running_loop().call_later(SYNC_S, self._renew_positions)
        for copy in self._copies.values():
            copy.request_marker()

    def _report(self, event: str, detail: object) -> None:
        if self._signals[event].emit(detail):
            return
        if event != "warning":
            log.error("%r", detail, exc_info=detail if isinstance(detail, Exception) else None)
        elif detail not in self._warnings:
            log.warning("%s", detail)
            if len(self._warnings) < WARNINGS_MAX:
                self._warnings.add(detail)

    # From here on, `object` in an annotation would mean this method.
    @eager
    def object(
        self, topic: str, *, select: Sequence[str] | None = None, timeout: float | None = None
    ) -> Call[Row | None]:
        """Like `query_once`, for the subtree of one topic. `None` if it has no readable value."""
        return self._questions.object(topic, select, timeout)
