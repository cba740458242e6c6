"""A worker: runs the handler for the messages of its intake, and answers them.

An ordered group takes back only the message whose failure is reported. The later ones of its key stay with the worker,
which cannot wait for the failed one: from its third delivery on, the node sends it only to a worker that has no others.
So the worker starts no more handlers, lets the running ones finish, and reconnects. The group then delivers all of them
again, in order.
"""

import asyncio
import inspect
import math
import re
import time
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any, Literal, NamedTuple, Self

from ._connection import Connection, Received
from ._errors import BanyanError, HandlerFailed, Refused
from ._intake import Host, Intake
from ._link import CONNECT_TIMEOUT_S
from ._options import ServeOptions, check_options
from ._records import ATTEMPT, KEY, PROBLEM, ServedMessage, draft_of, served_of
from ._requests import Publish
from ._signals import Signal, in_thread
from ._topics import REPLIES, check_topic, matches

Handler = Callable[[ServedMessage[Any]], object]

# Ordinary topics for callers that cannot use Response Information. Access rules apply to them.
SHARED_REPLIES = "replies/"
# A node assigns this many messages to a member of a group in any case.
UNACKNOWLEDGED_MIN = 128
CONCURRENCY_MAX = 4096
# Only messages that await no acknowledgement can exceed it: nothing holds them back.
JOBS_MAX = 100_000
# For a message that no group takes back. The pauses between the attempts double.
ATTEMPTS_MAX = 5
FIRST_PAUSE_S = 1
HANDED_BACK = "a handler has failed in a group with a key: reconnecting to keep the order"


class Job(NamedTuple):
    message: Received
    connection: Connection
    expires_at: float
    retries: int = 0


def _problem_of(error: Exception) -> dict[str, str]:
    try:
        detail = str(error)
    except Exception:  # noqa: BLE001 - `__str__` is the program's
        detail = "the exception cannot be converted to a string"
    return {"title": type(error).__name__, "detail": detail}


def _is_answerable(message: Received) -> bool:
    """On any other Response Topic, a caller could publish with the rights of this worker."""
    return str(message.extras.get("ResponseTopic", "")).startswith((REPLIES, SHARED_REPLIES))


class Parts(NamedTuple):
    host: Host
    publish: Publish
    report: Callable[[Exception], object]
    closed: Callable[["Service"], object]


class Service:
    """`async with` waits until it has subscribed, and closes it."""

    def __init__(self, filter: str, handler: Handler, options: ServeOptions, parts: Parts) -> None:
        check_options(options, ServeOptions)
        check_topic(filter, is_filter=True)
        group, session, concurrency = options.get("group"), options.get("session"), options.get("concurrency", 8)
        if not callable(handler):
            raise Refused("the handler must be a function")
        if group is not None and not (isinstance(group, str) and re.fullmatch(r"[^/+#\x00-\x1f]+", group)):
            raise Refused("group must be a name without /, + and #")
        if session is not None and not (session and isinstance(session, str)):
            raise Refused("session must be a client identifier")
        if session and session == parts.host.options.get("client_id"):
            advice = "use another identifier, and add it to the user's client_ids"
            raise Refused(f"session {session} would displace the connection of the database: {advice}")
        if not (isinstance(concurrency, int) and 0 < concurrency <= CONCURRENCY_MAX):
            raise Refused(f"concurrency must be 1 to {CONCURRENCY_MAX}")
        self._is_in_group = bool(group)
        self._filter, self._handler, self._parts, self._concurrency = filter, handler, parts, concurrency
        self._is_redelivered = bool(group or session)
        """Whether the cluster sends the messages of a lost connection again."""
        self._error: BanyanError | None = None
        self._lines: dict[str, deque[Job]] = {}
        """By key, or else by topic; the first job is running or pauses, or its line is due."""
        self._due = deque[str]()
        self._pauses: dict[str, asyncio.TimerHandle] = {}
        self._leaving: Connection | None = None
        """An open one that has reported a failure to an ordered group."""
        self._waiting = self._running = 0
        self._tasks: set[asyncio.Task[None]] = set()
        self._closed: asyncio.Task[None] | None = None
        self._steps = Signal[None]()
        self._intake = Intake(filter, group, session, max(UNACKNOWLEDGED_MIN, 2 * concurrency), parts.host)
        self._intake.messages.on(self._receive)
        self._intake.steps.on(self._follow_intake)
        self._follow_intake(None)

    @property
    def ready(self) -> Awaitable[None]:
        """Waits until it has subscribed."""
        return self._until_ready()

    async def _until_ready(self) -> None:
        await self._intake.link.wait(self._steps.until(lambda: self._intake.is_subscribed or self._closed), None)
        if self._closed:
            raise self._error or Refused("the service is closed")

    async def wait(self) -> None:
        """Returns when it is closed. Raises the error that has stopped it, if any."""
        await self._steps.until(lambda: self._closed)
        await self.close()
        if self._error:
            raise self._error

    async def close(self) -> None:
        """Lets running handlers finish, within the timeout."""
        await asyncio.shield(self._end(None))

    async def __aenter__(self) -> Self:
        try:
            await self.ready
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _follow_intake(self, _: object) -> None:
        if self._intake.error:
            self._end(self._intake.error)
            return
        if self._leaving and self._leaving.ended.done():
            self._leaving = None
        self._advance()
        self._steps.emit(None)

    def _end(self, error: BanyanError | None) -> asyncio.Task[None]:
        if not self._closed:
            self._error, self._closed = error, asyncio.create_task(self._close())
            for pause in self._pauses.values():
                pause.cancel()
            self._steps.emit(None)
            if error:
                self._parts.report(error)
        return self._closed

    async def _close(self) -> None:
        if self._tasks and (await asyncio.wait(self._tasks, timeout=self._intake.link.timeout))[1]:
            self._parts.report(Refused(f"{self._filter}: closed while handlers were running"))
            for task in self._tasks:
                task.cancel()
        await self._intake.close()
        self._parts.closed(self)

    def _receive(self, message: Received) -> None:
        if not (session := self._intake.link.session):
            return
        if problem := self._problem_with(message):
            self._parts.report(Refused(f"{self._filter}: {problem}"))
            session.connection.acknowledge(message)
            return
        key = dict(message.pairs).get(KEY, message.topic)
        if key not in self._lines:
            self._due.append(key)
        expires_at = math.inf if message.expires_in is None else time.monotonic() + message.expires_in
        self._lines.setdefault(key, deque()).append(Job(message, session.connection, expires_at))
        self._waiting += 1
        self._advance()

    def _problem_with(self, message: Received) -> str | None:
        if message.topic.startswith("$SYS/gap/"):
            return f"the cluster has dropped waiting messages of the revisions {message.payload.decode()}"
        if not matches(self._filter, message.topic):
            return f"a message of {message.topic} is discarded: give each filter its own session"
        if not message.packet_id and self._waiting >= JOBS_MAX:
            return f"too many messages wait, so one of {message.topic} is discarded"
        return None

    def _advance(self) -> None:
        while self._due and self._running < self._concurrency and not self._closed and not self._leaving:
            self._running += 1
            task = asyncio.create_task(self._work(self._due.popleft()))
            self._tasks.add(task)
            task.add_done_callback(self._finish)

    def _finish(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if self._leaving and not self._tasks and not self._closed:
            self._leaving.hand_back(HANDED_BACK, CONNECT_TIMEOUT_S)

    async def _work(self, key: str) -> None:
        message, connection, expires_at, retries = self._lines[key][0]
        is_lost = connection.ended.done() and message.packet_id and self._is_redelivered
        is_outdated = is_lost or expires_at < time.monotonic()
        outcome = None if is_outdated else await self._handle(served_of(message, retries))
        failure = None
        if isinstance(outcome, Exception) and (repeater := self._repeater_of(message, retries)):
            if repeater == "worker":
                self._parts.report(outcome)
                self._retry(key, outcome)
                return
            failure = ": ".join(_problem_of(outcome).values())
        # If the next message of a key were acknowledged first, a crash would repeat only this older one.
        is_ordered = KEY in dict(message.pairs)
        if failure and is_ordered and not connection.ended.done():
            self._leaving = connection
        if not is_ordered:
            self._release(key)
        try:
            if not is_outdated:
                await self._answer(message, outcome)
        except Exception as error:  # noqa: BLE001 - also that of a handler without a caller
            self._parts.report(error)
        connection.acknowledge(message, failure)
        if is_ordered:
            self._release(key)

    def _repeater_of(self, message: Received, retries: int) -> Literal["group", "worker"] | None:
        """The side that is responsible for a message whose handler has failed."""
        if _is_answerable(message):
            return None
        if not self._is_in_group:
            return "worker"
        if message.packet_id and ATTEMPT in dict(message.pairs):
            return "group"
        # No node keeps a message of QoS 0, so to stop would save nothing, and take one worker after another out of the
        # group.
        return "worker" if message.packet_id or retries + 1 < ATTEMPTS_MAX else None

    def _retry(self, key: str, error: Exception) -> None:
        """The job stays first in its line, and leaves its handler's place to other lines."""

        def resume() -> None:
            del self._pauses[key]
            self._due.append(key)
            self._advance()

        job = self._lines[key][0]
        self._lines[key][0] = job._replace(retries=job.retries + 1)
        if job.retries + 1 >= ATTEMPTS_MAX:
            subject = f"the service has stopped after {ATTEMPTS_MAX} attempts at {job.message.topic}"
            failure = HandlerFailed(subject, **_problem_of(error))
            failure.__cause__ = error
            self._end(failure)
        elif not self._closed:
            self._pauses[key] = asyncio.get_running_loop().call_later(FIRST_PAUSE_S * 2**job.retries, resume)
        self._running -= 1
        self._advance()

    def _release(self, key: str) -> None:
        self._running, self._waiting = self._running - 1, self._waiting - 1
        self._lines[key].popleft()
        if self._lines[key]:
            self._due.append(key)
        else:
            del self._lines[key]
        self._advance()

    async def _handle(self, message: ServedMessage[Any]) -> object:
        """Returns the result of the handler, or its exception. A plain function may block, so it gets a thread."""
        handler = self._handler
        try:
            result = await (
                handler(message) if inspect.iscoroutinefunction(handler) else in_thread(lambda: handler(message))
            )
            return await result if inspect.isawaitable(result) else result
        except asyncio.CancelledError:
            if (task := asyncio.current_task()) and task.cancelling():
                raise
            return RuntimeError("the handler was cancelled")
        except Exception as error:  # noqa: BLE001 - it goes to the caller
            return error

    async def _answer(self, request: Received, outcome: object) -> None:
        topic, extras = (
            request.extras.get("ResponseTopic", ""),
            {"CorrelationData": request.extras.get("CorrelationData")},
        )
        if topic and not _is_answerable(request):
            advice = (
                f"the caller must choose a Response Topic below its Response Information, or below {SHARED_REPLIES}"
            )
            raise Refused(f"{topic}: not answered: {advice}") from outcome if isinstance(outcome, Exception) else None

        async def send(value: object, content_type: str | None = None) -> None:
            draft = draft_of("event", SHARED_REPLIES, value, {"content_type": content_type})
            await self._parts.publish(replace(draft, topic=topic, extras=extras), math.inf)

        try:
            if isinstance(outcome, Exception):
                raise outcome
            if topic:
                await send(outcome)
        except Exception as error:
            if not topic:
                raise
            await send(_problem_of(error), PROBLEM)
