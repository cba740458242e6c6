#!/usr/bin/env python3
"""Counts what one message costs a single node with 1,000 devices.

The node runs in Valgrind's Callgrind, which simulates a cache of 1 MiB. It is paused while the devices send, so that it finds the
same batches in each run. Takes three minutes.
"""

import json
import platform
import resource
import secrets
import select
import shutil
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from cluster import HTTP, MQTT, Cluster, started, until
from packets import packet, text
from script import ROOT, heading, new_parser, report, sized

DEVICES = sized(1_000, 10)
WORKERS = 8
# Fewer than the backlog of a listener.
AT_ONCE = sized(100, 10)
# The least counts are taken: the first round also creates topics, and any may include periodic work.
ROUNDS = sized(4, 1)
RECORDED = ROOT / "benches/counts.json"
RISE_MAX = 1.1
# Within this time, a node has recorded the acknowledgements and the cursors of idle sessions.
RECORDING_SECONDS = sized(8, 0)

CALLGRIND = "valgrind --quiet --tool=callgrind --instr-atstart=no --collect-systime=yes --compress-strings=no --separate-threads=yes"
CACHES = "--cache-sim=yes --I1=32768,8,64 --D1=32768,8,64 --LL=1048576,16,64"
EVENTS = {"instructions": ["Ir"], "cache misses": ["ILmr", "DLmr", "DLmw"], "system calls": ["sysCount"]}
# Both the allocator and the polls of a task are reached by calls that no compiler can inline.
CALLS = {
    "allocations": ("mi_malloc_aligned", "mi_zalloc_aligned", "mi_realloc_aligned"),
    "wake-ups": ("tokio::runtime::task::raw::poll",),
}
WORKER = "tokio::runtime::scheduler::multi_thread::worker::Context::run_task"
CONNACK, PUBLISH, PUBACK, SUBACK = 2, 3, 4, 9

Counts = dict[str, float]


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
        self.send(["persistent/all"], self.persistent_devices)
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


def read_profile(profile: str) -> Counter[str]:
    names: list[str] = []
    totals: dict[str, int] = {}
    calls, called = Counter[str](), ""
    for line in profile.splitlines():
        if line.startswith("events:"):
            names = line.split()[1:]
        elif line.startswith("summary:"):
            totals = dict(zip(names, map(int, line.split()[1:]), strict=False))
        elif line.startswith("cfn="):
            called = line.removeprefix("cfn=").partition("'")[0]
        elif line.startswith("calls="):
            calls[called] += int(line.removeprefix("calls=").split()[0])
    counts = {name: sum(totals.get(event, 0) for event in events) for name, events in EVENTS.items()}
    counts |= {name: sum(calls[function] for function in functions) for name, functions in CALLS.items()}
    # Outside of Valgrind, reading the clock is no system call.
    counts["system calls"] -= sum(count for function, count in calls.items() if function.startswith("clock_gettime"))
    return Counter(counts)


def take_counts(folder: Path, work: str) -> Counts:
    """Of the last dump. Only worker threads count, because the others write checkpoints by the clock."""
    counts = Counter[str]()
    for dumped in sorted(folder.glob("profile.*")):
        profile = dumped.read_text(errors="replace")
        if WORKER in profile:
            counts += read_profile(profile)
            dumped.rename(folder / dumped.name.replace("profile", work))
        else:
            dumped.unlink()
    if missing := [name for name in [*EVENTS, *CALLS] if not counts[name]]:
        sys.exit(f"no {missing[0]} were counted: the program needs its symbols, and the functions that counts.py names")
    return {name: round(count / DEVICES, 1) for name, count in counts.items()}


def measure(folder: Path) -> dict[str, Counts]:
    wrapper = [*CALLGRIND.split(), *CACHES.split(), f"--callgrind-out-file={folder}/profile"]
    variables = {
        "TOKIO_WORKER_THREADS": "1",
        "BANYAN_WRITE_TIMEOUT_MS": "60000",
        "BANYAN_SYS_INTERVAL_S": "0",
        "BANYAN_SLOW_OPERATION_MS": "0",
    }
    measured = {}
    with started(variables, size=1, wrapper=wrapper) as cluster:
        process_id, fleet = cluster.nodes[0].pid, Fleet(cluster)

        def callgrind(command: str) -> None:
            subprocess.run(["vgdb", f"--pid={process_id}", *command.split()], check=True, capture_output=True)

        def count(work: Callable[[], None]) -> Counts:
            settle(cluster)
            callgrind("zero")
            work()
            settle(cluster)
            callgrind("dump")
            return take_counts(folder, work.__name__)

        callgrind("instrumentation on")
        for work in fleet.state, fleet.get, fleet.event, fleet.command, fleet.connect, fleet.broadcast:
            heading(work)
            rounds = [count(work) for _ in range(1 if work in (fleet.connect, fleet.broadcast) else ROUNDS)]
            measured[work.__name__] = {name: min(counts[name] for counts in rounds) for name in rounds[0]}
            for name, least in measured[work.__name__].items():
                report(name, least)
    return measured


def check(measured: dict[str, Counts], recorded: dict[str, Counts]) -> None:
    if risen := [
        f"{work}: {name} rose from {recorded[work][name]} to {count}"
        for work, counts in measured.items()
        for name, count in counts.items()
        if count > recorded[work][name] * RISE_MAX
    ]:
        sys.exit("\n".join([*risen, "Find the cause with --profiles, or accept the new counts with --record."]))


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument(
        "--check", action="store_true", help=f"fail if a count is a tenth above that in {RECORDED.name}"
    )
    parser.add_argument("--record", action="store_true", help=f"write the counts to {RECORDED.name}")
    parser.add_argument("--profiles", type=Path, metavar="FOLDER", help="keep the profiles, for callgrind_annotate")
    options, recorded = parser.parse_args(), json.loads(RECORDED.read_text())
    if not shutil.which("valgrind"):
        sys.exit("valgrind is missing: install the package of that name")
    if options.check and platform.machine() not in recorded:
        sys.exit(f"{RECORDED} has no counts for {platform.machine()}: add them with --record")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with TemporaryDirectory(prefix="banyan-counts-") as folder:
        measured = measure(Path(folder))
        if options.profiles:
            shutil.copytree(folder, options.profiles, dirs_exist_ok=True)
    if options.record:
        RECORDED.write_text(json.dumps(recorded | {platform.machine(): measured}, indent=2) + "\n")
    if options.check:
        check(measured, recorded[platform.machine()])


if __name__ == "__main__":
    main()
