"""The connection to one node after another."""

import asyncio
import contextlib
import inspect
import itertools
import math
import random
import re
import secrets
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Literal, TypeVar
from urllib.parse import SplitResult, urlsplit

from ._connection import DEFAULT_PORTS, SILENT, Answer, Connection, Received, Worker
from ._errors import BanyanError, NotAllowed, Refused, Unavailable
from ._options import ConnectOptions
from ._process import in_child, steady
from ._seen import SeenTimes
from ._signals import Signal

T = TypeVar("T")
DatabaseState = Literal["connecting", "online", "offline", "refused", "closed"]

FIRST_PAUSE_S = 0.2
PAUSE_S_MAX = 30
# A node without a quorum holds a CONNECT for 5 s.
CONNECT_TIMEOUT_S = 6
# A shorter silence is no reason to leave a node.
SILENCE_S_MIN = 1
# Writes of this size can explain a silence.
UPLOAD_BYTES = 65_536
# The most periods of the keep alive for which they can.
PATIENCE_MAX = 16
# Reason codes: of brokers without MQTT 5, of refused logins, and of nodes that drain.
OLD_BROKER = 0x84
IDENTIFIER_REFUSED = 0x85
LOGIN_REFUSED = (0x83, IDENTIFIER_REFUSED, 0x86, 0x87, 0x8C, 0x90)
REDIRECTED = (0x9C, 0x9D)
FOREIGN = "this broker is not Banyan 0.7 or later: check the address"
FORKED = "this belongs to the process before a fork: open it again"
# A token of the cluster, or a JWT.
TOKEN = re.compile(r"bnyn_|eyJ[\w-]+\.[\w-]+\.[\w-]+$")
RENEWAL_S_MIN = 0.1


@dataclass(frozen=True)
class Disconnect:
    address: str
    code: int
    """The reason code of MQTT, such as 0x8E for a takeover; 0 if the node has sent none."""
    reason: str


def _url_of(address: str, has_tls: bool) -> SplitResult:
    with contextlib.suppress(ValueError):
        url = urlsplit(address if "://" in str(address) else f"{'mqtts' if has_tls else 'mqtt'}://{address}")
        if "@" in url.netloc:
            # A store belongs to `username`.
            raise Refused("an address cannot have credentials: use the options username and password")
        if has_tls and url.scheme in ("mqtt", "ws"):
            raise Refused(f"tls has no effect with {url.scheme}://: use {url.scheme}s://")
        if isinstance(address, str) and url.scheme in DEFAULT_PORTS and url.hostname and url.port != 0:
            return url
    shown = re.sub("[^/]*@", "", str(address))
    raise Refused(f"{shown} is not an address: use HOST:1883, mqtts://HOST:8883 or ws://HOST:8080/mqtt")


class Session:
    """An accepted connection."""

    def __init__(self, connection: Connection, connack: Answer, began_at: float) -> None:
        annotations = connack.annotations
        self.connection = connection
        self.uploading = 0
        """The size of the payloads in flight, bytes."""
        self.cluster = annotations["cluster"]
        self.reply_topic = connack.reply_topic
        window = int(annotations["sequence-window"])
        self.window = min(window, getattr(connack.properties, "ReceiveMaximum", math.inf))
        self.packet_max = getattr(connack.properties, "MaximumPacketSize", math.inf)
        self._time, self._steady = float(annotations["time"]), steady()
        self.lag = min(self._steady - began_at, 2)
        """The most by which `now` is behind, seconds."""

    @property
    def is_uploading(self) -> bool:
        return self.uploading >= UPLOAD_BYTES

    def now(self) -> float:
        """The cluster's clock."""
        return self._time + steady() - self._steady


class Link:
    def __init__(self, addresses: Sequence[str], options: ConnectOptions, worker: Worker | None = None) -> None:
        urls = [_url_of(address, bool(options.get("tls"))) for address in addresses or [""]]
        self.state: DatabaseState = "connecting"
        self.session: Session | None = None
        self.last_session: Session | None = None
        """Its clock runs on while the link is offline."""
        self.seen = SeenTimes(lambda: self.last_session.now() if self.last_session else 0)
        self.timeout = options.get("timeout") or 10
        self.error: BanyanError | None = None
        """Present once it is refused or closed."""
        self.states = Signal[DatabaseState]()
        self.messages = Signal[Received]()
        self.disconnects = Signal[Disconnect]()
        self.worker = worker
        """Applies from the next connection on."""
        self.members: dict[int, Callable[[Received], object]] = {}
        """By subscription identifier: receivers that acknowledge messages themselves."""
        self._options = options
        self._is_of_service = worker is not None
        """Whether it is the link of one service, which acknowledges all messages itself."""
        # With this ending, a connection has no presence.
        self._client_id = options.get("client_id") or f"live-{secrets.token_hex(12)}-banyan-unnamed"
        self._problems: dict[str, str] = {}
        self._attempts = 0
        self._is_leaving = False
        self._patience = 1
        """Buffers on the way can hide the progress of an upload. So if a connection fell silent during one, the
        repetition gets more periods of the keep alive. A dead link still fails at the next attempt to connect."""
        self._pause_ended = asyncio.Event()
        self._task = asyncio.create_task(self._run(urls))
        in_child(self._orphan)

    def _orphan(self) -> None:
        self.state, self.session, self.error = "closed", None, Refused(FORKED)

    async def _run(self, urls: list[SplitResult]) -> None:
        pause, refusals = FIRST_PAUSE_S, 0
        for url in itertools.islice(itertools.cycle(urls), random.randrange(len(urls)), None):
            try:
                code, reason, _ = await self._attempt(url)
            except Exception as error:  # noqa: BLE001 - the function for the password may need a network too
                code, reason = 0, repr(error)
            if reason == SILENT and self.session and self.session.is_uploading:
                self._patience = min(4 * self._patience, PATIENCE_MAX)
            self.session = None
            if self.state == "online" and not code and reason.startswith("closed without"):
                reason = "connection lost"
            self._problems[url.netloc] = FOREIGN if code == OLD_BROKER else reason
            if not self.error:
                self.disconnects.emit(Disconnect(url.netloc, code, reason))
            if self.state == "online":
                pause, refusals = FIRST_PAUSE_S, 0
            elif code in LOGIN_REFUSED:
                refusals += 1
                if refusals > 1 or not callable(self._options.get("password")):
                    self._enter("refused", NotAllowed(f"{url.netloc}: {reason}: {self._advice_for(code)}"))
            if all(self._problems.get(url.netloc) == FOREIGN for url in urls):
                self._enter("refused", Refused(self._problem))
            if self.error:
                return
            self._enter("offline")
            self._pause_ended.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(0 if code in REDIRECTED else random.uniform(0, pause)):
                    await self._pause_ended.wait()
            pause = min(2 * pause, PAUSE_S_MAX)

    def _advice_for(self, code: int) -> str:
        if code != IDENTIFIER_REFUSED:
            return "check username and password"
        option = "session" if self.worker and self.worker.session_expiry_s else "client_id"
        return f"set {option} to one of the user's client_ids, in place of {self._client_id}"

    def _member_of(self, message: Received) -> Callable[[Received], object] | None:
        """A group's copy of a message has no other identifier."""
        return self.members.get(message.identifiers[0]) if message.identifiers else None

    def _is_held(self, message: Received) -> bool:
        return self._is_of_service or self._member_of(message) is not None

    def _receive(self, message: Received) -> None:
        (self._member_of(message) or self.messages.emit)(message)

    async def _attempt(self, url: SplitResult) -> Answer:
        """Returns when the connection has ended, with the cause."""
        self._attempts += 1
        connection = await self._prepare(url)
        timer = asyncio.get_running_loop().call_later(CONNECT_TIMEOUT_S, connection.end, Answer(0, "timeout"))
        began_at, renewals = steady(), []

        def accept(connack: Answer) -> None:
            timer.cancel()
            if connack.code:
                connection.end(connack)
            elif not (connack.reply_topic and connack.annotations.keys() >= {"cluster", "time", "sequence-window"}):
                connection.end(Answer(0, FOREIGN))
            elif not self.error:
                self.session = self.last_session = Session(connection, connack, began_at)
                renewals.append(asyncio.create_task(self._renew(self.session, connack)))
                self._problems.clear()
                self._enter("online")

        connection.awaited[0] = accept
        connection.loop_start()
        try:
            return await connection.ended
        finally:
            timer.cancel()
            for renewal in renewals:
                renewal.cancel()
            connection.end(Answer(0, "closed"))

    async def _renew(self, session: Session, answer: Answer) -> None:
        """Requests a new token whenever half of the remaining time has passed: the function may fail, or have a cache."""
        connection, answers = session.connection, asyncio.Queue[Answer]()
        while (half := (float(answer.annotations.get("banyan-expires", 0)) - session.now()) / 2) >= RENEWAL_S_MIN:
            await asyncio.sleep(half)
            with contextlib.suppress(Exception):
                if (token := await self._password()) and token != connection.token:
                    connection.awaited[0] = answers.put_nowait
                    connection.renew(token)
                    answer = await answers.get()

    async def _password(self) -> str | None:
        given = self._options.get("password")
        returned = given() if callable(given) else given
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                return await returned if inspect.isawaitable(returned) else returned
        except TimeoutError:
            raise TimeoutError("password() has not returned") from None

    async def _prepare(self, url: SplitResult) -> Connection:
        password = await self._password()
        username = self._options.get("username") or ""
        connection = Connection(url, self._client_id, self._receive, self.worker, self._is_held)
        if callable(self._options.get("password")) and TOKEN.match(str(password)):
            connection.token = password
        elif username or password:
            connection.username_pw_set(username, password)
        if url.scheme in ("mqtts", "wss"):
            connection.tls_set_context(self._options.get("tls"))
        if prepare := self._options.get("mqtt"):
            prepare(connection)
        if self._is_of_service:
            connection.will_clear()
        return connection

    @property
    def _problem(self) -> str:
        return "; ".join(map(": ".join, self._problems.items())) or "timeout"

    @property
    def _activity(self) -> tuple[int, int]:
        return self._attempts, self.session.connection.signs if self.session else 0

    def upload(self, session: Session, size: int, packet_id: int, answered: Callable[[Answer], object]) -> None:
        """Counts a payload of `size` bytes as in flight, until the answer to its packet arrives."""

        def settle(answer: Answer) -> None:
            was_uploading = session.is_uploading
            session.uploading -= size
            if was_uploading and not session.is_uploading:
                self._patience = session.connection.patience = 1
            answered(answer)

        session.uploading += size
        if session.is_uploading:
            session.connection.patience = self._patience
        session.connection.awaited[packet_id] = settle

    def interrupt(self, problem: str) -> None:
        """Ends the present connection or pause."""
        self._pause_ended.set()
        if self.session:
            self.session.connection.end(Answer(0, problem))

    async def wait(
        self,
        work: Awaitable[T],
        timeout: float | None,
        is_in_line: Callable[[], bool] = lambda: True,
        is_quiet: Callable[[], bool] = lambda: False,
    ) -> T:
        """After a silent third of the timeout it tries another node, unless the node `is_quiet` for a reason.

        The timeout does not end while the link is online and `is_in_line`: a large load, or a write behind many others,
        is no failure. It starts again with each part of a large upload, but only on the first connection: a write must
        not be repeated later than the cluster remembers it.
        """
        third = (timeout or self.timeout) / 3
        task = asyncio.ensure_future(work)
        try:
            thirds, first = 0, self.session
            while True:
                activity, parts = self._activity, first.connection.parts if first else 0
                await asyncio.wait([task], timeout=None if third == math.inf else third)
                if task.done():
                    break
                first = first or self.session
                thirds = 0 if first and first.connection.parts != parts else thirds + 1
                is_uploading = self.session and self.session.is_uploading
                if activity == self._activity and third >= SILENCE_S_MIN and not (is_uploading or is_quiet()):
                    self.interrupt("timeout")
                if thirds > 2 and not (self.session and activity != self._activity and is_in_line()):
                    raise Unavailable(f"no node has answered: {self._problem}: check the addresses and the cluster")
            return task.result()
        finally:
            task.cancel()

    def _enter(self, state: DatabaseState, error: BanyanError | None = None) -> None:
        if self.state not in (state, "closed"):
            self.state, self.error = state, error
            self.states.emit(state)

    def leave(self) -> None:
        """Begins to close."""
        session, self.session = self.session, None
        self._enter("closed", Refused("the database is closed"))
        if session:
            self._is_leaving = True
            # With a DISCONNECT, so that the node publishes no will.
            if not session.connection.handed_back:
                session.connection.disconnect()

    async def close(self) -> None:
        self.leave()
        if self._is_leaving:
            await asyncio.wait([self._task], timeout=1)
        self._task.cancel()
        await asyncio.wait([self._task])
