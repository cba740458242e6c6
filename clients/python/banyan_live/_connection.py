"""One connection of paho-mqtt. It runs in a thread of its own, and passes its packets to the event loop."""

import asyncio
import contextlib
import queue
import re
import selectors
import socket
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import SplitResult

import paho.mqtt.properties
from paho.mqtt.client import Client, MQTTMessage, MQTTv5
from paho.mqtt.enums import CallbackAPIVersion, MQTTErrorCode
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.reasoncodes import ReasonCode

from ._topics import CHARACTER, REPLIES

DEFAULT_PORTS = {"mqtt": 1883, "mqtts": 8883, "ws": 80, "wss": 443}
KEEP_ALIVE_S = 20
SILENT = "keep alive timeout"
# The socket accepts only so many bytes that it cannot send yet. A larger buffer would hide the progress of an upload.
UNSENT_BYTES_MAX = 32_768
# Less is no upload: a proxy also acknowledges the PINGREQ for a node that is gone.
UPLOAD_BYTES_MIN = 4096
FRAME_BYTES_MAX = 65_536
# The thread stops reading while the event loop is this far behind.
BACKLOG_MAX = 10_000
# Messages that follow each other this closely are collected, since a change of thread costs as much as reading one.
BURST_GAP_S = 0.001
BURST_S = 0.01
# Properties of a message that paho-mqtt has these names for.
EXTRAS = ("ResponseTopic", "CorrelationData", "PayloadFormatIndicator")
# The first byte of AUTH, which paho-mqtt neither sends nor reads, and its reason code.
AUTH = 0xF0
REAUTHENTICATE = 0x19
# The first bytes of packets that paho-mqtt cannot send as a worker needs them, and the reason code of a failure.
PUBACK = 0x40
DISCONNECT = 0xE0
UNSPECIFIED_ERROR = 0x80
# A node keeps this much of the reason of a failure.
REASON_BYTES_MAX = 512
NONCHARACTERS = "\ufdd0-\ufdef" + "".join(chr(plane << 16 | last) for plane in range(17) for last in (0xFFFE, 0xFFFF))
# `select` refuses descriptors from 1,024, except on Windows, which has no `poll`.
Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)

_paho: Any = paho.mqtt.properties
_read_strictly = _paho.readUTF


def _read_text(buffer: bytes, length_max: int) -> Any:
    """paho-mqtt refuses U+FEFF, which MQTT permits [MQTT-1.5.4-3]. One such property would stop every copy."""
    try:
        return _read_strictly(buffer, length_max)
    except _paho.MalformedPacket as error:
        if "FEFF" not in str(error):
            raise
        end = 2 + int.from_bytes(buffer[:2])
        return buffer[2:end].decode(), end


_paho.readUTF = _read_text


def _unacknowledged_of(stream: Any) -> int:
    """The bytes that Linux has accepted for a socket, and its peer has not acknowledged. Elsewhere it returns 0."""
    if sys.platform == "linux":
        import fcntl
        import termios

        with contextlib.suppress(OSError):
            return int.from_bytes(fcntl.ioctl(stream.fileno(), termios.TIOCOUTQ, bytes(4)), sys.byteorder)
    return 0


def properties_for(packet: int, **values: object) -> paho.mqtt.properties.Properties:
    properties: paho.mqtt.properties.Properties = _paho.Properties(packet)
    for name, value in values.items():
        if value:
            setattr(properties, name, value)
    return properties


def _reason_of(text: str) -> str:
    """A valid string of MQTT [MQTT-1.5.4]."""
    valid = re.sub(f"(?s)(?!{CHARACTER}).|[{NONCHARACTERS}]", " ", text[:REASON_BYTES_MAX])
    return valid.encode()[:REASON_BYTES_MAX].decode(errors="ignore")


class Answer(NamedTuple):
    code: int
    reason: str
    properties: object = None

    @property
    def annotations(self) -> dict[str, str]:
        return dict(getattr(self.properties, "UserProperty", []))

    @property
    def reply_topic(self) -> str | None:
        """Of a CONNACK: the topic below which only this client reads."""
        topic: str = getattr(self.properties, "ResponseInformation", "")
        return topic if topic.startswith(REPLIES) else None


class Received(NamedTuple):
    topic: str
    payload: bytes
    retain: bool
    identifiers: list[int]
    content_type: str | None
    expires_in: int | None
    pairs: list[tuple[str, str]]
    extras: dict[str, Any]
    packet_id: int
    """0 with QoS 0."""


class Worker(NamedTuple):
    """A connection that gets cursors, and reports failures. 0 stands for the default of MQTT."""

    receive_maximum: int
    session_expiry_s: int


class Connection(Client):
    """`loop_start` connects. The functions that it is given run in the event loop, in the order of the packets."""

    def __init__(
        self,
        url: SplitResult,
        client_id: str,
        received: Callable[[Received], object],
        worker: Worker | None,
        is_held: Callable[[Received], bool],
    ) -> None:
        super().__init__(
            CallbackAPIVersion.VERSION2,
            client_id,
            protocol=MQTTv5,
            reconnect_on_failure=False,
            transport="websockets" if url.scheme.startswith("ws") else "tcp",
        )
        self.url = url
        self.token: str | None = None
        """For the authentication method `token`."""
        self.worker = worker
        self._is_held = is_held
        """Whether a worker's message awaits a call of `acknowledge`. It runs in the thread."""
        self.signs = 0
        """Counts the signs of life."""
        self.parts = 0
        """Counts those that show the progress of an upload."""
        self.patience = 1
        """The wait for a sign of life after a PINGREQ, in periods of the keep alive."""
        self._is_full = False
        """Whether the socket accepts no more bytes."""
        self._unacknowledged = 0
        """The unacknowledged bytes of the socket in the last idle round, or 0 if a byte was received since."""
        self._pinged_at = time.monotonic()
        self._awaited_since: float | None = None
        """The time of the first PINGREQ after the last sign of life."""
        self.awaited: dict[int | None, Callable[[Answer], object]] = {}
        """By packet identifier; 0 for CONNACK and AUTH."""
        self.ended: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()
        self.handed_back: Answer | None = None
        """Present once `hand_back` has sent its DISCONNECT."""
        self._received = received
        self._inbox: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        self._has_room = threading.Event()
        self._scheduled: set[float] = set()
        """The delays with which `_drain` is about to be called."""
        self._received_at = 0.0
        self.max_inflight_messages = 0
        self.ws_set_options((url.path if len(url.path) > 1 else "/mqtt") + (url.query and f"?{url.query}"))
        self.on_connect = lambda _, __, flags, code, properties: self._answer(0, code, properties)
        self.on_publish = lambda _, __, packet_id, code, properties: self._answer(packet_id, code, properties)
        self.on_subscribe = lambda _, __, packet_id, codes, properties: self._answer(packet_id, codes[0], properties)
        self.on_disconnect = self._disconnected
        self.on_message = lambda _, __, message: self._receive(message)

    def loop_forever(self, timeout: float = 1.0, retry_first_connection: bool = False) -> MQTTErrorCode:
        """The thread. It also connects, because paho-mqtt does not report why its own attempt has failed."""
        problem = "closed without an answer (wrong port, or no quorum)"
        of_worker = [("banyan-cursors", "on"), ("banyan-failures", "on")] if self.worker else []
        worker = self.worker or Worker(0, 0)
        try:
            asked = properties_for(
                PacketTypes.CONNECT,
                UserProperty=[("banyan-annotate", "on"), ("banyan-own-properties", "on"), *of_worker],
                RequestResponseInformation=1,
                ReceiveMaximum=worker.receive_maximum,
                SessionExpiryInterval=worker.session_expiry_s,
                **self._method,
            )
            port = self.url.port or DEFAULT_PORTS[self.url.scheme]
            self.connect(
                self.url.hostname or "",
                port,
                KEEP_ALIVE_S,
                clean_start=not worker.session_expiry_s,
                properties=asked,
            )
            self._with_socket(lambda raw: raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1))
            if option := getattr(socket, "TCP_NOTSENT_LOWAT", None):
                self._with_socket(lambda raw: raw.setsockopt(socket.IPPROTO_TCP, option, UNSENT_BYTES_MAX))
            if not self.ended.done():
                while self.socket() and not self._turn(min(timeout, self.keepalive / 4 or timeout)):
                    pass
        except Exception as error:  # noqa: BLE001 - every failure leads to the next address
            problem = str(error) or repr(error)
        self._with_socket(lambda raw: raw.close())
        self._pass(partial(self.end, Answer(0, problem)))
        return MQTTErrorCode.MQTT_ERR_SUCCESS

    def _turn(self, timeout: float) -> MQTTErrorCode:
        """One round of paho-mqtt's own loop, without its `select`."""
        stream: Any = self.socket()
        waker: Any = self._sockpairR
        # TLS may have decrypted more than was read.
        is_pending = hasattr(stream, "pending") and stream.pending()
        wants_write = self.want_write()
        with Selector() as selector:
            selector.register(stream, selectors.EVENT_READ | (selectors.EVENT_WRITE if wants_write else 0))
            selector.register(waker, selectors.EVENT_READ)
            ready = {
                key.fileobj: events
                for key, events in selector.select(0 if is_pending or (wants_write and not self._is_full) else timeout)
            }
        if waker in ready:
            waker.recv(65_536)
        has_room = bool(ready.get(stream, 0) & selectors.EVENT_WRITE)
        former, self._unacknowledged = (
            self._unacknowledged,
            self._unacknowledged if ready else _unacknowledged_of(stream),
        )
        # The socket of a dead link accepts bytes too, until it is full. Only new room proves that the peer reads.
        if (self._is_full and has_room) or (former >= UPLOAD_BYTES_MIN and self._unacknowledged < former):
            self.parts += 1
            self._note_life()
        self._is_full = wants_write and not has_room
        if is_pending or ready.get(stream, 0) & selectors.EVENT_READ:
            failure = self.loop_read()
            self._unacknowledged = 0
            self._note_life()
            if failure:
                return failure
        if self.want_write() and not self._is_full and (failure := self.loop_write()):
            return failure
        return self._keep_alive()

    def _note_life(self) -> None:
        self.signs += 1
        self._awaited_since = None

    def _keep_alive(self) -> MQTTErrorCode:
        """Replaces `loop_misc`, which demands a PINGRESP even while that waits behind a large packet."""
        now, period = time.monotonic(), self.keepalive
        if self._awaited_since is not None and now - self._awaited_since >= self.patience * period:
            raise TimeoutError(SILENT)
        if not period or now - self._pinged_at < period or not self.is_connected():
            return MQTTErrorCode.MQTT_ERR_SUCCESS
        self._pinged_at, self._awaited_since = now, self._awaited_since or now
        return self._send_pingreq()

    @property
    def _method(self) -> dict[str, object]:
        return {"AuthenticationMethod": "token", "AuthenticationData": self.token.encode()} if self.token else {}

    def renew(self, token: str) -> None:
        self.token = token
        properties: Any = properties_for(PacketTypes.AUTH, **self._method)
        self._send_raw(AUTH, bytes([REAUTHENTICATE]) + properties.pack())

    def _send_raw(self, first_byte: int, body: bytes) -> None:
        """paho-mqtt gets no type of the packet, so it does not act on it."""
        if not self.handed_back:
            self._packet_queue(0, bytes([first_byte]) + _paho.VariableByteIntegers.encode(len(body)) + body, 0, 0)

    def _packet_handle(self) -> MQTTErrorCode:
        if self._in_packet["command"] != AUTH:
            return super()._packet_handle()
        properties, _ = _paho.Properties(PacketTypes.AUTH).unpack(self._in_packet["packet"][1:])
        self._answer(0, ReasonCode(PacketTypes.AUTH), properties)
        return MQTTErrorCode.MQTT_ERR_SUCCESS

    def acknowledge(self, message: Received, failure: str | None = None) -> None:
        """With `failure`, it reports a failed delivery."""
        if not message.packet_id or self.ended.done():
            return
        body = message.packet_id.to_bytes(2)
        if failure:
            properties: Any = properties_for(PacketTypes.PUBACK, ReasonString=_reason_of(failure))
            body += bytes([UNSPECIFIED_ERROR]) + properties.pack()
        self._send_raw(PUBACK, body)

    def hand_back(self, reason: str, timeout: float) -> None:
        """Ends the connection with a DISCONNECT, so that groups take its messages back without counting a failure.

        The node closes the socket: a reset from this side could discard the last packets.
        """
        if self.ended.done() or self.handed_back:
            return
        self._send_raw(DISCONNECT, b"")
        self.handed_back = Answer(0, reason)
        timer = self.ended.get_loop().call_later(timeout, self.end, self.handed_back)
        self.ended.add_done_callback(lambda _: timer.cancel())

    def end(self, cause: Answer) -> None:
        """Drops the connection, and all packets that have not been handled."""
        if not self.ended.done():
            self.ended.set_result(cause if cause.code else self.handed_back or cause)
        self._has_room.set()
        # Beneath TLS, whose state belongs to the thread.
        self._with_socket(lambda raw: socket.socket.shutdown(raw, socket.SHUT_RDWR))

    def _sock_send(self, buf: bytes | bytearray) -> int:
        # paho-mqtt masks a WebSocket frame slowly, and as a whole before it sends a byte.
        if sent := super()._sock_send(buf[:FRAME_BYTES_MAX] if self.transport == "websockets" else buf):
            return sent
        # The socket has taken only a part of a frame. For the result 0, paho-mqtt would discard the packet.
        raise BlockingIOError

    def _with_socket(self, action: Callable[[socket.socket], object]) -> None:
        outer = self.socket()
        if isinstance(raw := getattr(outer, "_socket", outer), socket.socket):
            with contextlib.suppress(OSError):
                action(raw)

    def _answer(self, packet_id: int, code: ReasonCode, properties: object) -> None:
        answer = Answer(code.value, getattr(properties, "ReasonString", str(code)), properties)
        self._pass(lambda: self.awaited.pop(packet_id, lambda _: None)(answer))

    def _disconnected(self, _: Client, __: object, flags: Any, code: ReasonCode, properties: object) -> None:
        if flags.is_disconnect_packet_from_server:
            self._pass(partial(self.end, Answer(code.value, getattr(properties, "ReasonString", str(code)))))

    def _receive(self, message: MQTTMessage) -> None:
        found = vars(message.properties).get
        received = Received(
            message.topic,
            bytes(message.payload),
            message.retain,
            found("SubscriptionIdentifier", []),
            found("ContentType"),
            found("MessageExpiryInterval"),
            found("UserProperty", []),
            {name: found(name) for name in EXTRAS if found(name)},
            message.qos and message.mid,
        )
        if self.worker:
            # paho-mqtt reads this when the call has returned.
            self.manual_ack_set(self._is_held(received))
        former, self._received_at = self._received_at, time.monotonic()
        is_in_burst = message.retain and self._received_at - former < BURST_GAP_S
        self._pass(partial(self._received, received), BURST_S if is_in_burst else 0)
        while self._inbox.qsize() >= BACKLOG_MAX and not self.ended.done():
            self._has_room.wait()
            self._has_room.clear()

    def _pass(self, action: Callable[[], object], delay: float = 0) -> None:
        self._inbox.put(action)
        if delay not in self._scheduled:
            self._scheduled.add(delay)
            loop = self.ended.get_loop()
            # The event loop may be closed.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(loop.call_later, delay, self._drain, delay)

    def _drain(self, delay: float) -> None:
        self._scheduled.discard(delay)
        for _ in range(self._inbox.qsize()):
            action = self._inbox.get()
            if not self.ended.done():
                action()
        self._has_room.set()
