#!/usr/bin/env python3
"""The customer A works while the customer B takes all that it can, on one node with 8 MiB for waiting messages.

Fails if A loses a message or gets a refusal. Takes about three minutes, and 3 GB of disk.
"""

import itertools
import json
import multiprocessing
import socket
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from cluster import MQTT, metric, started
from packets import packet, text
from script import heading, new_parser, report, sized
from users import Admin, Http

SECONDS = sized(30, 2)
PUBLISH, PUBACK, SUBSCRIBE = 0x30, 0x40, 0x82
# Those of docs/operate/tenants.md, and a rate of bytes.
LIMITS = {"sessions": 1000, "subscriptions": 100, "groups": 10, "writes_per_s": 500, "bytes_per_s": 4 << 20}


def main() -> None:
    experiments = {each.__name__: each for each in (unlimited, limited, rules)}
    parser = new_parser(__doc__)
    parser.add_argument("--only", choices=experiments, nargs="+", default=list(experiments))
    for name in parser.parse_args().only:
        heading(experiments[name])
        with started({"BANYAN_MESSAGE_KEEP_BYTES": "8 MiB"}, size=1):
            experiments[name](Admin("allow monitor"))


class Mqtt:
    """A connection of MQTT 3.1.1 with a persistent session. The node closes it in place of a refusal for lack of room."""

    def __init__(self, token: str, client_id: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", MQTT), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(packet(0x10, text("MQTT") + b"\x04\x80\0\0" + text(client_id) + text(token)))
        self.receive()

    def receive(self) -> tuple[int, bytes]:
        if not (first := self.input.read(1)):
            raise ConnectionError("the node has closed the connection")
        length = 0
        for shift in itertools.count(0, 7):
            (byte,) = self.input.read(1)
            length |= (byte & 127) << shift
            if byte < 128:
                break
        return first[0], self.input.read(length)

    def subscribe(self, *filters: str) -> "Mqtt":
        for each in filters:
            self.socket.sendall(packet(SUBSCRIBE, b"\0\1" + text(each) + b"\1"))
            self.receive()
        return self

    def publish(self, topic: str, payload: bytes, retain: bool = False) -> None:
        self.socket.sendall(packet(PUBLISH | 2 | retain, text(topic) + b"\0\1" + payload))
        self.receive()

    def take(self) -> bytes:
        """Acknowledges the next message, and returns its payload."""
        _, body = self.receive()
        at = 2 + int.from_bytes(body[:2])
        self.socket.sendall(packet(PUBACK, body[at : at + 2]))
        return body[at + 2 :]

    def close(self) -> None:
        self.input.close()
        self.socket.close()


def add_narrow_roles(admin: Admin, count: int) -> list[str]:
    """Roles with 256 rules each, all with `+`."""
    for role in range(count):
        narrow = [f"allow read r/+/{role}-{number}" for number in range(256)]
        admin.add_role(f"narrow-{role}", *narrow)
    return [f"narrow-{role}" for role in range(count)]


def unlimited(admin: Admin) -> None:
    """B has a quota, and its role has no limits"""
    compare(admin, {})


def limited(admin: Admin) -> None:
    """the role of B also limits its groups, subscriptions and rates"""
    compare(admin, LIMITS)


def compare(admin: Admin, limits: dict[str, int]) -> None:
    admin.add_role("a", "allow read,join,write a/#")
    admin.add_role("b", "allow read,join,write b/#", limits=limits)
    admin.call("/v1/quotas/b", "PUT", {"bytes": sized(32 << 20, 5 << 20)})
    a = admin.add_user("a", ["a"], tenant="a")
    b = admin.add_user("b", ["b", *add_narrow_roles(admin, 10)], tenant="b")
    alone = work(a, lambda: True)
    with careless(b) as has_done_all:
        beside = work(a, has_done_all)
    report("p99 of A alone, ms", alone.p99_ms())
    report("p99 of A beside B, ms", beside.p99_ms())
    report("p99 beside B / alone", beside.p99_ms() / alone.p99_ms())
    report("messages of A", alone.sent_count + beside.sent_count)
    report("lost messages of A", alone.lost_count + beside.lost_count)
    report("refusals of A", len(alone.refusals + beside.refusals))
    report("writes of B that its quota has refused", admin.call("/v1/quotas/b")["refused"])
    report("stored messages at the end, MiB", metric("banyan_messages_kept_bytes") / 2**20)
    if alone.lost_count or beside.lost_count or alone.refusals or beside.refusals:
        sys.exit(f"A has lost messages, or was refused: {(alone.refusals + beside.refusals)[:3]}")


@dataclass
class Work:
    seconds: list[float] = field(default_factory=list)
    refusals: list[bytes] = field(default_factory=list)
    sent_count: int = 0
    lost_count: int = 0

    def p99_ms(self) -> float:
        return 1000 * statistics.quantiles(self.seconds, n=100)[-1]

    def checked(self, answer: tuple[int, bytes]) -> Any:
        status, body = answer
        self.refusals += [body] if status >= 300 else []
        return json.loads(body)


def work(token: str, may_end: Callable[[], bool]) -> Work:
    """A sends commands to a sleeping device and jobs to a worker, writes with keys, pages through a list, and opens streams."""
    Mqtt(token, "0042").subscribe("a/commands").close()
    worker, writer = Mqtt(token, "worker").subscribe("$share/workers/a/jobs"), Mqtt(token, "writer")
    result, api, cursor, end = Work(), Http(token), None, time.monotonic() + SECONDS
    sent: list[bytes] = []
    while time.monotonic() < end or not may_end():
        sent.append(payload := b"%d" % time.time_ns())
        for topic in "a/commands", "a/jobs":
            began = time.monotonic()
            writer.publish(topic, payload)
            result.seconds.append(time.monotonic() - began)
        result.lost_count += worker.take() != payload
        result.checked(api.ask("PUT", f"/v1/topics/a/state/{len(sent) % 10}", 1, key=payload.decode()))
        if len(sent) % 50 == 0:
            if cursor:
                result.checked(api.ask("GET", f"/v1/topics?cursor={cursor}"))
            cursor = result.checked(api.ask("GET", "/v1/topics?filter=a/%23&limit=1")).get("next")
            with Http(token).open("GET", "/v1/messages?filter=a/none") as stream:
                result.refusals += [stream.read()] if stream.status != 200 else []
        time.sleep(0.02)
    device, received = Mqtt(token, "0042"), set()
    device.socket.settimeout(5)
    with suppress(TimeoutError):
        while sent[-1] not in received:
            received.add(device.take())
    for client in device, worker, writer:
        client.close()
    result.sent_count, result.lost_count = 2 * len(sent), result.lost_count + len(set(sent) - received)
    return result


@contextmanager
def careless(token: str) -> Iterator[Callable[[], bool]]:
    """Runs each habit of B in a process of its own. Yields whether each has completed its first round."""
    api = Http(token)
    for number in range(64):
        api.ask("PUT", f"/v1/topics/b/large/{number}", "x" * 60_000)
    habits = sleep, match_many, keep_receipts, begin_lists, join_groups, never_acknowledge, fill_quota, open_streams
    rounds = [multiprocessing.Event() for _ in habits]

    def repeat(habit: Callable[[str], Iterator[None]], on_round: Callable[[], None]) -> None:
        for _ in habit(token):
            on_round()
            time.sleep(0.1)

    processes = [
        multiprocessing.Process(target=repeat, args=(h, done.set)) for h, done in zip(habits, rounds, strict=True)
    ]
    for process in processes:
        process.start()
    try:
        yield lambda: all(done.is_set() or not each.is_alive() for done, each in zip(rounds, processes, strict=True))
        if not all(process.is_alive() for process in processes):
            sys.exit("a habit of B has failed")
    finally:
        for process in processes:
            process.kill()


def sleep(token: str) -> Iterator[None]:
    """200 sleeping devices hold 10 MB, and then more. One has the client identifier of A's device."""
    devices = [f"{number:04}" for number in range(sized(200, 2))]
    for device in devices:
        Mqtt(token, device).subscribe(f"b/inbox/{device}").close()
    writer = Mqtt(token, "writer")
    for number, device in enumerate(itertools.cycle(devices)):
        writer.publish(f"b/inbox/{device}", bytes(50_000))
        if number >= len(devices):
            yield


def match_many(token: str) -> Iterator[None]:
    """Each message waits for 20 filters."""
    for number in range(20):
        levels = ["+" if number >> bit & 1 else "m" for bit in range(5)]
        Mqtt(token, f"many-{number}").subscribe("/".join(["b", *levels])).close()
    writer = Mqtt(token, "many")
    while True:
        writer.publish("b/m/m/m/m/m", bytes(50_000))
        yield


def keep_receipts(token: str) -> Iterator[None]:
    """Transactions with a key list 4 MB each, until they are refused."""
    api, transaction = Http(token), {"then": [{"list": {"filter": "b/large/#"}}, {"delete": {"topic": "b/none"}}]}
    for number in itertools.count():
        api.ask("POST", "/v1/transactions", transaction, key=str(number))
        if number >= sized(300, 1):
            yield


def begin_lists(token: str) -> Iterator[None]:
    """70 first pages a second, each of another revision."""
    api = Http(token)
    while True:
        for _ in range(7):
            api.ask("PUT", "/v1/topics/b/large/0", "x")
            api.ask("GET", "/v1/topics?filter=b/%23&limit=1")
        yield


def join_groups(token: str) -> Iterator[None]:
    """One session joins 2,000 groups, the first with the name of A's. They get 10 messages a second."""
    names = ["workers", *range(sized(1_999, 20))]
    member = Mqtt(token, "worker").subscribe(*(f"$share/{name}/b/jobs" for name in names))
    threading.Thread(target=lambda: list(iter(member.take, None))).start()
    writer = Mqtt(token, "jobs")
    while True:
        writer.publish("b/jobs", b"job")
        yield


def never_acknowledge(token: str) -> Iterator[None]:
    """A client reads 30 MiB, and acknowledges nothing."""
    reader, writer = Mqtt(token, "silent").subscribe("b/unread"), Mqtt(token, "unread")
    for _ in range(sized(60, 1)):
        writer.publish("b/unread", bytes(512 << 10))
        reader.receive()
    while True:
        yield


def fill_quota(token: str) -> Iterator[None]:
    api = Http(token)
    for number in itertools.count():
        if api.ask("PUT", f"/v1/topics/b/stored/{number}", "x" * 100_000)[0] == 507:
            yield


def open_streams(token: str) -> Iterator[None]:
    """All streams of messages, and a feed with 2,560 rules."""
    streams = [Http(token).open("GET", "/v1/messages?filter=b/none") for _ in range(130)]
    streams.append(Http(token).open("GET", "/v1/changes?feed=continuous&filter=r/%23"))
    while streams:
        yield


def rules(admin: Admin) -> None:
    """the processor time of a change that one feed follows, by the number of its user's rules"""
    roles, count = add_narrow_roles(admin, 10), sized(2_000, 20)
    tokens = {256 * size: admin.add_user(f"reader-{size}", roles[:size]) for size in (1, 10)}
    writer, micros = Http(admin.token), {}
    for rule_count, token in tokens.items():
        with Http(token).open("GET", "/v1/changes?feed=continuous&since=now") as feed:
            before = metric("process_cpu_seconds_total")
            for number in range(count):
                writer.ask("PUT", f"/v1/topics/r/{number}/0-0", 1)
                while b'"topic"' not in feed.readline():
                    pass
            micros[rule_count] = 1e6 * (metric("process_cpu_seconds_total") - before) / count
        report(f"µs with {rule_count} rules", micros[rule_count])
    report("2560 rules / 256", micros[2560] / max(micros[256], 1))


if __name__ == "__main__":
    main()
