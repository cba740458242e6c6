"""A fleet that sends while its node is paused, so that the node finds the same batches in each run."""

import secrets
import select
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from cluster import HTTP, MQTT, Cluster, until
from packets import packet, text
from script import sized

DEVICES = sized(1_000, 10)
WORKERS = 8
# Fewer than the backlog of a listener.
AT_ONCE = sized(100, 10)
# Within this time, a node has recorded the acknowledgements and the cursors of idle sessions.
RECORDING_SECONDS = sized(8, 0)
CONNACK, PUBLISH, PUBACK, SUBACK = 2, 3, 4, 9


class Client:
    """A client of MQTT 5."""

    def __init__(self) -> None:
        self.socket = socket.create_connection(("127.0.0.1", MQTT), timeout=120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def connect(self, name: str, is_persistent: bool) -> None:
        expiry = b"\x05\x11" + (3_600 * is_persistent).to_bytes(4)
        self.socket.sendall(packet(0x10, text("MQTT") + b"\x05\x02\0\0" + expiry + text(name)))

    def subscribe(self, topic_filter: str) -> None:
        self.socket.sendall(packet(0x82, b"\0\x01\0" + text(topic_filter) + b"\x01"))

    def publish(self, topic: str, retain: bool = False, packet_id: int = 1) -> None:
        payload = secrets.token_hex(64).encode()
        self.socket.sendall(packet(0x32 | retain, text(topic) + packet_id.to_bytes(2) + b"\0" + payload))

    def acknowledge(self, message: bytes) -> None:
        after_topic = 2 + int.from_bytes(message[:2])
        self.socket.sendall(packet(0x40, message[after_topic : after_topic + 2]))

    def receive(self, kind: int) -> bytes:
        """Returns the body of the next packet."""
        first, size = self.read(2)
        body = self.read(size if size < 128 else size - 128 + 128 * self.read(1)[0])
        reason = {CONNACK: body[1:2], PUBACK: body[2:3], SUBACK: body[-1:]}.get(kind, b"")
        if first >> 4 != kind or reason >= b"\x80":
            raise ValueError(f"expected a successful packet of type {kind}, received {first:#x} {body!r}")
        return body

    def read(self, size: int) -> bytes:
        received = b""
        while len(received) < size:
            if not (more := self.socket.recv(size - len(received))):
                raise ConnectionResetError("the node has closed a connection")
            received += more
        return received


class Fleet:
    """Each kind of work is done once for each device.

    Persistent devices connect last. Beside writes to other topics, the node would advance their cursors every few seconds, so the
    counts would depend on the speed of the machine.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.devices = self.add_devices("clean", is_persistent=False)
        self.persistent_devices: list[Client] = []
        (self.back_end,) = self.join(["back-end"], is_persistent=False)
        self.workers = self.join([f"worker-{number}" for number in range(WORKERS)], is_persistent=True)
        self.step(self.workers, lambda _, worker: worker.subscribe("$share/workers/events/#"), SUBACK)
        self.readers: list[socket.socket] = []

    def step(self, clients: list[Client], send: Callable[[int, Client], None], answer: int, first: int = 0) -> None:
        with self.cluster.paused():
            for number, client in enumerate(clients, first):
                send(number, client)
        for client in clients:
            client.receive(answer)

    def join(self, names: list[str], is_persistent: bool) -> list[Client]:
        named = {Client(): name for name in names}
        self.step(list(named), lambda _, client: client.connect(named[client], is_persistent), CONNACK)
        return list(named)

    def add_devices(self, kind: str, is_persistent: bool) -> list[Client]:
        added: list[Client] = []
        while len(added) < DEVICES:
            devices = self.join([f"{kind}-{len(added) + number}" for number in range(AT_ONCE)], is_persistent)
            self.step(devices, lambda number, device: device.subscribe(f"{kind}/{number}"), SUBACK, len(added))
            self.step(devices, lambda _, device: device.subscribe(f"{kind}/all"), SUBACK)
            added += devices
        return added

    def state(self) -> None:
        """a retained report"""
        self.step(self.devices, lambda number, device: device.publish(f"state/{number}", retain=True), PUBACK)

    def event(self) -> None:
        """an event to one of 8 workers"""
        self.step(self.devices, lambda number, device: device.publish(f"events/{number}"), PUBACK)
        workers, left = {worker.socket: worker for worker in self.workers}, DEVICES
        while left:
            if not select.select(list(workers), [], [], 120)[0]:
                raise TimeoutError(f"{left} events are missing")
            with self.cluster.paused():
                while ready := select.select(list(workers), [], [], 0)[0]:
                    workers[ready[0]].acknowledge(workers[ready[0]].receive(PUBLISH))
                    left -= 1

    def command(self) -> None:
        """a command to a clean session"""
        for first in range(0, DEVICES, AT_ONCE):
            self.send([f"clean/{first + number}" for number in range(AT_ONCE)], self.devices[first : first + AT_ONCE])

    def connect(self) -> None:
        """a persistent session with two SUBSCRIBEs"""
        self.persistent_devices = self.add_devices("persistent", is_persistent=True)

    def broadcast(self) -> None:
        """one delivery to a persistent session, and the records of its acknowledgement and cursor"""
        self.send_recorded(["persistent/all"])

    def persistent_command(self) -> None:
        """a command to a persistent session, with the same records and its removal"""
        self.send_recorded([f"persistent/{number}" for number in range(DEVICES)])

    def send_recorded(self, topics: list[str]) -> None:
        self.send(topics, self.persistent_devices)
        settle(self.cluster)
        time.sleep(RECORDING_SECONDS)

    def send(self, topics: list[str], devices: list[Client]) -> None:
        with self.cluster.paused():
            for packet_id, topic in enumerate(topics, 1):
                self.back_end.publish(topic, packet_id=packet_id)
        for _ in topics:
            self.back_end.receive(PUBACK)
        messages = [device.receive(PUBLISH) for device in devices]
        with self.cluster.paused():
            for device, message in zip(devices, messages, strict=True):
                device.acknowledge(message)

    def get(self) -> None:
        """a linearizable GET over HTTP"""
        while len(self.readers) < AT_ONCE:
            self.readers.append(socket.create_connection(("127.0.0.1", HTTP), timeout=120))
        for first in range(0, DEVICES, AT_ONCE):
            with self.cluster.paused():
                for number, reader in enumerate(self.readers, first):
                    reader.sendall(f"GET /v1/topics/state/{number} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
            for reader in self.readers:
                if not (response := reader.recv(4_096)).startswith(b"HTTP/1.1 200"):
                    raise ValueError(f"a GET has failed: {response!r}")


def settle(cluster: Cluster) -> None:
    """Waits until no thread of the node has run, or has waited for a processor, for most of a moment."""

    def busy_ns() -> int:
        total = 0
        for thread in Path(f"/proc/{cluster.nodes[0].pid}/task").iterdir():
            with suppress(OSError):
                total += sum(map(int, (thread / "schedstat").read_text().split()[:2]))
        return total

    def is_idle() -> bool:
        before = busy_ns()
        time.sleep(0.2)
        return busy_ns() - before < 100_000_000

    until(is_idle)
