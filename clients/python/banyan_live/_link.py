"""The connection to one node after another."""

import asyncio
import contextlib
import inspect
import itertools
import math
import random
import re
import secrets
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Literal, TypeVar
from urllib.parse import SplitResult, urlsplit

from ._connection import DEFAULT_PORTS, Answer, Connection, Received
from ._errors import BanyanError, NotAllowed, Refused, Unavailable
from ._options import ConnectOptions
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
# Reason codes: of brokers without MQTT 5, of refused logins, and of nodes that drain.
OLD_BROKER = 0x84
LOGIN_REFUSED = (0x83, 0x85, 0x86, 0x87, 0x8C, 0x90)
REDIRECTED = (0x9C, 0x9D)
FOREIGN = "this broker is not Banyan 0.2 or later: check the address"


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
        window = int(annotations.get("sequence-window", 0))
        self.connection = connection
        self.uploading = 0
        """The size of the writes in flight, bytes."""
        self.cluster = annotations["cluster"]
        self.prefix = "banyan-" if "sequence-window" in annotations else ""
        """Of control properties; empty at a node of 0.2."""
        self.has_sequences = window > 0
        self.window = min(window or 32, getattr(connack.properties, "ReceiveMaximum", math.inf))
        self.packet_max = getattr(connack.properties, "MaximumPacketSize", math.inf)
        self._time, self._wall, self._steady = float(annotations["time"]), time.time(), time.monotonic()
        self.lag = min(self._steady - began_at, 2)
        """The most by which `now` is behind, seconds."""

    def now(self) -> float:
        """The cluster's clock. The wall clock can be set back, and the steady one stops while a device sleeps."""
        return self._time + max(time.time() - self._wall, time.monotonic() - self._steady)


class Link:
    def __init__(self, addresses: Sequence[str], options: ConnectOptions) -> None:
        urls = [_url_of(address, bool(options.get("tls"))) for address in addresses or [""]]
        self.state: DatabaseState = "connecting"
        self.session: Session | None = None
        self.error: BanyanError | None = None
        """Present once it is refused or closed."""
        self.states = Signal[DatabaseState]()
        self.messages = Signal[Received]()
        self._options = options
        self._client_id = options.get("client_id") or f"live-{secrets.token_hex(12)}"
        self._problems: dict[str, str] = {}
        self._attempts = 0
        self._pause_ended = asyncio.Event()
        self._task = asyncio.create_task(self._run(urls))

    async def _run(self, urls: list[SplitResult]) -> None:
        pause, refusals = FIRST_PAUSE_S, 0
        for url in itertools.islice(itertools.cycle(urls), random.randrange(len(urls)), None):
            try:
                code, reason, _ = await self._attempt(url)
            except Exception as error:  # noqa: BLE001 - the function for the password may need a network too
                code, reason = 0, repr(error)
            self.session = None
            self._problems[url.netloc] = FOREIGN if code == OLD_BROKER else reason
            if self.state == "online":
                pause, refusals = FIRST_PAUSE_S, 0
            elif code in LOGIN_REFUSED:
                refusals += 1
                if refusals > 1 or not callable(self._options.get("password")):
                    self._enter("refused", NotAllowed(f"{url.netloc}: {reason}: check username and password"))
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

    async def _attempt(self, url: SplitResult) -> Answer:
        """Returns when the connection has ended, with the cause."""
        self._attempts += 1
        connection = await self._prepare(url)
        timer = asyncio.get_running_loop().call_later(CONNECT_TIMEOUT_S, connection.end, Answer(0, "timeout"))
        began_at = time.monotonic()

        def accept(connack: Answer) -> None:
            timer.cancel()
            if connack.code:
                connection.end(connack)
            elif not connack.annotations.keys() >= {"cluster", "time"}:
                connection.end(Answer(0, FOREIGN))
            elif not self.error:
                self.session = Session(connection, connack, began_at)
                self._problems.clear()
                self._enter("online")

        connection.awaited[0] = accept
        connection.loop_start()
        try:
            return await connection.ended
        finally:
            timer.cancel()
            connection.end(Answer(0, "closed"))

    async def _prepare(self, url: SplitResult) -> Connection:
        given = self._options.get("password")
        returned = given() if callable(given) else given
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                password = await returned if inspect.isawaitable(returned) else returned
        except TimeoutError:
            raise TimeoutError("password() has not returned") from None
        username = self._options.get("username") or ""
        connection = Connection(url, self._client_id, self.messages.emit)
        if username or password:
            connection.username_pw_set(username, password)
        if url.scheme in ("mqtts", "wss"):
            connection.tls_set_context(self._options.get("tls"))
        if prepare := self._options.get("mqtt"):
            prepare(connection)
        return connection

    @property
    def _problem(self) -> str:
        return "; ".join(map(": ".join, self._problems.items())) or "timeout"

    @property
    def _activity(self) -> tuple[int, int]:
        return self._attempts, self.session.connection.received_bytes if self.session else 0

    def interrupt(self, problem: str) -> None:
        """Ends the present connection or pause."""
        self._pause_ended.set()
        if self.session:
            self.session.connection.end(Answer(0, problem))

    async def wait(self, work: Awaitable[T], timeout: float | None, is_in_line: Callable[[], bool] = lambda: True) -> T:
        """After a silent third of the timeout it tries another node.

        The timeout does not end while the link is online and `is_in_line`: a large load, or a write behind many others,
        is no failure.
        """
        third = (timeout or self._options.get("timeout") or 10) / 3
        task = asyncio.ensure_future(work)
        try:
            for thirds in itertools.count(1):
                activity = self._activity
                await asyncio.wait([task], timeout=None if third == math.inf else third)
                if task.done():
                    break
                is_uploading = self.session and self.session.uploading >= UPLOAD_BYTES
                if activity == self._activity and third >= SILENCE_S_MIN and not is_uploading:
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

    async def close(self) -> None:
        session, self.session = self.session, None
        self._enter("closed", Refused("the database is closed"))
        if session:
            # With a DISCONNECT, so that the node publishes no will.
            session.connection.disconnect()
            await asyncio.wait([self._task], timeout=1)
        self._task.cancel()
        await asyncio.wait([self._task])
