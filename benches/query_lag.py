"""The experiment `live` of queries.py: the lag of live queries, and their effect on writers.

banyan-bench cannot write the topics and values of this fleet. So a process of its own sends packets that are encoded
beforehand, each with a new random battery for a random device.
"""

import itertools
import random
import re
import select
import selectors
import socket
import statistics
import sys
import time
from collections import defaultdict, deque
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

from cluster import MQTT, metric, until
from packets import packet, text
from script import report, sized
from vehicles import CITIES, FLEET, SIZES, LiveQuery, QueryError, compact, fleet_node, low_batteries, root, state

# The filter of each query, by its number.
VARIANTS: dict[str, Callable[[int], str] | None] = {
    "alone": None,
    "one city each": lambda number: f"fleet/{CITIES[number % len(CITIES)]}/+",
    "whole fleet": lambda _: FLEET,
}
CONNECTIONS = 8
# The writes of this time leave together.
TICK_S = 0.001
WARMUP_S = sized(1, 0)
PROBES_PER_S = 10
# Fewer than the limit of the queries, so that probes never push each other out of a result.
OPEN_PROBES_MAX = 40
# The time after the last write in which queries may still deliver their probes.
PATIENCE_S = 10
PROBE = re.compile(rb'"probe":(\d+)')
PUBACK_BYTES = 4

probe_numbers = itertools.count()


@dataclass
class Round:
    writes_ms: list[float]
    cores: float
    own_cores: float
    scans: float
    rows_per_write: float
    lags_ms: list[float]
    unseen: int
    errors: list[str]


def live(rounds: int) -> None:
    """lag of live queries beside writers, and the writers' p99 as a ratio to that alone; goals: 250 ms and 2"""
    results, chance = defaultdict(list), random.Random(0)
    names = [name for name in VARIANTS if name == "alone" or (SIZES.over or "") in name]
    with fleet_node(SIZES.devices):
        for turn in range(rounds):
            for name in reversed(names) if turn % 2 else names:
                roots = VARIANTS[name]
                results[name].append(measure([roots(n) for n in range(SIZES.followers)] if roots else [], chance))
    alone = [p99(each.writes_ms) for each in results["alone"]]
    for name, measured in results.items():
        report(f"{name}: p99 of writes, ms", *(p99(each.writes_ms) for each in measured))
        report(f"{name}: CPU time of the node, s/s", *(each.cores for each in measured))
        if name != "alone":
            report_followers(name, measured, alone)


def report_followers(name: str, measured: list[Round], alone: list[float]) -> None:
    report(f"{name}: p99 of writes / alone", *(p99(r.writes_ms) / ms for r, ms in zip(measured, alone, strict=True)))
    report(f"{name}: CPU time of the readers, s/s", *(each.own_cores for each in measured))
    report(f"{name}: rescans in a round", *(each.scans for each in measured))
    report(f"{name}: rows read for a write", *(each.rows_per_write for each in measured))
    # One round has too few probes for a p99.
    if lags_ms := [ms for each in measured for ms in each.lags_ms]:
        report(f"{name}: lags measured", len(lags_ms))
        for label, pick in ("p50", statistics.median), ("p99", p99), ("max", max):
            report(f"{name}: lag {label}, ms", pick(lags_ms))
    report(f"{name}: probes not seen", sum(each.unseen for each in measured))
    errors = [error for each in measured for error in each.errors]
    report(f"{name}: queries that have ended", len(errors))
    if errors:
        print(f"  the first: {errors[0]}")


def p99(values: list[float]) -> float:
    return sorted(values)[len(values) * 99 // 100]


def measure(filters: list[str], chance: random.Random) -> Round:
    """One round of writes beside a live query for each filter."""
    count = int(SIZES.rate * (WARMUP_S + SIZES.seconds))
    packets = [publish(number, root(chance.randrange(SIZES.devices)), state(chance)) for number in range(count)]
    counters = "process_cpu_seconds_total", "banyan_query_scans_total", "banyan_query_rows_total"
    with ExitStack() as stack:
        feeds = {
            stack.enter_context(closing(LiveQuery(low_batteries(roots, 10 + 20 * number / len(filters))))): roots
            for number, roots in enumerate(filters)
        }
        probes = stack.enter_context(closing(Probes(feeds, chance)))
        before, began, own_began = [metric(name) for name in counters], time.monotonic(), time.process_time()
        with ProcessPoolExecutor(1) as process:
            writes = process.submit(write_at_rate, packets)
            probes.run(began + WARMUP_S, writes.done)
            writes_ms = writes.result()[int(SIZES.rate * WARMUP_S) :]
        cpu_s, scans, rows = (metric(name) - was for name, was in zip(counters, before, strict=True))
        seconds, own_s = time.monotonic() - began, time.process_time() - own_began
        unseen = probes.finish()
    until(lambda: metric("banyan_live_queries") == 0)
    return Round(
        writes_ms, cpu_s / seconds, own_s / seconds, scans, rows / count, probes.lags_ms, unseen, probes.errors
    )


def publish(number: int, device: str, value: object) -> bytes:
    """A retained message of QoS 1. None deletes the value."""
    payload = b"" if value is None else compact(value).encode()
    return packet(0x33, text(f"{device}/state") + (number % 65_535 + 1).to_bytes(2) + payload)


class Publisher:
    """A connection of MQTT 3.1.1, where acknowledgements have one size and the order of their messages."""

    def __init__(self) -> None:
        self.socket = socket.create_connection(("127.0.0.1", MQTT), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(packet(0x10, text("MQTT") + b"\x04\x02\0\0" + text("")))
        if self.socket.recv(4) != b"\x20\x02\0\0":
            sys.exit("the node has refused a writer")
        self.pending: deque[int] = deque()
        self.partial_bytes = 0

    def fileno(self) -> int:
        return self.socket.fileno()

    def send(self, packets: bytes, *labels: int) -> None:
        self.pending.extend(labels)
        self.socket.sendall(packets)

    def acknowledged(self) -> list[int]:
        """Reads once, and returns the labels of the messages that are acknowledged now."""
        if not (data := self.socket.recv(1 << 16)):
            sys.exit("the node has disconnected a writer")
        count, self.partial_bytes = divmod(self.partial_bytes + len(data), PUBACK_BYTES)
        return [self.pending.popleft() for _ in range(count)]


def write_at_rate(packets: list[bytes], is_over: Callable[[], bool] = lambda: False) -> list[float]:
    """Returns the milliseconds of each write, from the time at which it was due. No write waits for another."""
    publishers, per_tick = [Publisher() for _ in range(CONNECTIONS)], max(1, round(SIZES.rate * TICK_S))
    times_ms, sent, began = [0.0] * len(packets), 0, time.monotonic()

    def due(number: int) -> float:
        return began + float((number - number % per_tick) / SIZES.rate)

    while sent < len(packets) or any(publisher.pending for publisher in publishers):
        if sent < len(packets) and time.monotonic() >= due(sent):
            batch = packets[sent : sent + per_tick]
            publishers[sent // per_tick % CONNECTIONS].send(b"".join(batch), *range(sent, sent + len(batch)))
            sent += len(batch)
            if is_over():
                packets = packets[:sent]
        # Unlike epoll, select has timeouts below a millisecond.
        timeout = max(0, due(sent) - time.monotonic()) if sent < len(packets) else 60
        readable = select.select(publishers, [], [], timeout)[0]
        if not readable and timeout == 60:
            sys.exit("writes are not acknowledged within a minute")
        for publisher in readable:
            now = time.monotonic()
            for number in publisher.acknowledged():
                times_ms[number] = (now - due(number)) * 1000
    return times_ms[:sent]


@dataclass
class Probe:
    device: str
    waiting: set[LiveQuery]
    acknowledged_at: float | None = None
    seen_at: list[float] = field(default_factory=list)


class Probes:
    """Adds devices with an empty battery at random times, and deletes each when all of its queries have delivered it."""

    def __init__(self, feeds: dict[LiveQuery, str], chance: random.Random) -> None:
        self.feeds, self.chance, self.publisher = feeds, chance, Publisher()
        self.open: dict[int, Probe] = {}
        self.lags_ms: list[float] = []
        self.errors: list[str] = []
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.publisher.socket, selectors.EVENT_READ)
        for feed in feeds:
            self.selector.register(feed.socket, selectors.EVENT_READ, feed)

    def run(self, due: float, is_over: Callable[[], bool]) -> None:
        while not is_over():
            if time.monotonic() >= due:
                due = time.monotonic() + self.chance.expovariate(PROBES_PER_S)
                if self.feeds and len(self.open) < OPEN_PROBES_MAX:
                    self.add()
            self.poll(min(0.1, due - time.monotonic()))

    def finish(self) -> int:
        """Returns the number of deliveries that are still missing. Their lag counts until now."""
        deadline = time.monotonic() + PATIENCE_S
        while self.open and time.monotonic() < deadline:
            self.poll(0.1)
        unseen = sum(len(probe.waiting) for probe in self.open.values())
        for probe in self.open.values():
            probe.seen_at += [time.monotonic()] * len(probe.waiting)
            probe.waiting.clear()
        while self.open or self.publisher.pending:
            self.poll(0.1)
        return unseen

    def close(self) -> None:
        self.selector.close()
        self.publisher.socket.close()

    def add(self) -> None:
        number, roots = next(probe_numbers), self.chance.choice(list(self.feeds.values()))
        city = self.chance.choice(CITIES) if roots == FLEET else roots.split("/")[1]
        probe = Probe(f"fleet/{city}/probe-{number}", {feed for feed, each in self.feeds.items() if each == roots})
        self.open[number] = probe
        self.publisher.send(publish(2 * number, probe.device, {"battery": 0, "probe": number}), number)

    def poll(self, timeout: float) -> None:
        for key, _ in self.selector.select(timeout):
            if key.data:
                self.read(key.data)
            else:
                for number in self.open.keys() & self.publisher.acknowledged():
                    self.open[number].acknowledged_at = time.monotonic()
        for number, probe in list(self.open.items()):
            if probe.acknowledged_at and not probe.waiting:
                # An update can overtake the acknowledgement.
                self.lags_ms += [max(0, seen - probe.acknowledged_at) * 1000 for seen in probe.seen_at]
                self.publisher.send(publish(2 * number + 1, probe.device, None), number)
                del self.open[number]

    def read(self, feed: LiveQuery) -> None:
        try:
            lines = feed.receive()
        except (QueryError, ConnectionError) as error:
            self.errors.append(str(error).strip())
            self.selector.unregister(feed.socket)
            del self.feeds[feed]
            for each in self.open.values():
                each.waiting.discard(feed)
            return
        for number in PROBE.findall(lines):
            if (probe := self.open.get(int(number))) and feed in probe.waiting:
                probe.waiting.remove(feed)
                probe.seen_at.append(time.monotonic())
