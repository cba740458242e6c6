#!/usr/bin/env python3
"""Reads over HTTP in a large keyspace, and their effect on writers.

Fills three nodes with 1,000,000 topics in 100 branches, and measures reads, a restart, and writes beside readers. Then
grows the keyspace to --millions and measures reads and restart again. Ten million topics need 10 GB in TMPDIR.
"""

import http.client
import json
import selectors
import socket
import statistics
import subprocess
import threading
import time
import timeit
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from cluster import DIVIDED_CORES, HTTP, NODES, URL, memory_mib, started
from script import new_parser, program, report, sized

from clients import lasting, write

# Together a million topics.
BRANCHES, BRANCH_TOPICS = sized((100, 10_000), (3, 100))
FEEDS = sized(1_000, 6)

Reader = Callable[[threading.Event], object]


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument("--millions", type=int, default=sized(10, 1))
    parser.add_argument("--rounds", type=int, default=sized(5, 1), help="of writes beside readers")
    options = parser.parse_args()
    with started(DIVIDED_CORES) as cluster:
        for million in range(1, options.millions + 1):
            began = time.monotonic()
            for branch in range(BRANCHES):
                write(f"--prefix m{million:02}/{branch:02} --count {BRANCH_TOPICS} --inflight 128 --warmup 0")
            size = f"{million * BRANCHES * BRANCH_TOPICS:,} topics"
            report(f"{size}: loading the last part, s", time.monotonic() - began)
            report(f"{size}: memory, MiB", *memory_mib())
            if million in (1, options.millions):
                measure_reads(size)
                report(f"{size}: start of all nodes, s", cluster.restart(*NODES))
                report(f"{size}: memory after it, MiB", *memory_mib())
            if million == 1 and options.rounds:
                measure_writers(options.rounds)


def measure_reads(size: str) -> None:
    for name, path in [
        ("one topic", "/v1/topics/m01/00/0000000"),
        (f"{BRANCHES} children with {BRANCHES * BRANCH_TOPICS:,} descendants", "/v1/children/m01"),
        ("first page of #", "/v1/topics?filter=%23"),
    ]:
        connection = http.client.HTTPConnection("127.0.0.1", HTTP)
        times_ms = []
        for _ in range(sized(200, 2)):
            began = time.monotonic()
            connection.request("GET", path)
            response = connection.getresponse()
            body = response.read()
            times_ms.append((time.monotonic() - began) * 1000)
            assert response.status == 200, body
        assert "children" not in path or len(json.loads(body)["items"]) == BRANCHES
        percentiles = statistics.quantiles(times_ms, n=100)
        for percent in 50, 99:
            report(f"{size}: {name}, p{percent}, ms", percentiles[percent - 1])
    report(f"{size}: # as NDJSON, s", *timeit.repeat(lambda: stream_all(threading.Event()), repeat=3, number=1))
    report(f"{size}: memory after the reads, MiB", *memory_mib())


def stream_all(stop: threading.Event) -> None:
    request = urllib.request.Request(f"{URL}/v1/topics?filter=%23", headers={"Accept": "application/x-ndjson"})
    with urllib.request.urlopen(request) as response:
        while not stop.is_set() and response.read(1 << 20):
            pass


def export(stop: threading.Event) -> None:
    command = [program("banyanctl"), "--endpoint", URL, "export"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        while process.poll() is None and not stop.wait(0.05):
            pass
        assert not process.returncode
        process.kill()


def feeds(stop: threading.Event) -> None:
    """Feeds at all nodes, each of one of the written topics."""
    with ExitStack() as opened, selectors.DefaultSelector() as selector:
        for number in range(FEEDS):
            feed = opened.enter_context(socket.create_connection(("127.0.0.1", HTTP + number % 3)))
            target = f"/v1/changes?feed=continuous&since=now&filter=m01/00/{number * 10:07}"
            feed.sendall(f"GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            selector.register(feed, selectors.EVENT_READ, feed)
        for key in selector.get_map().values():
            assert key.data.recv(12) == b"HTTP/1.1 200"
        while not stop.is_set():
            for key, _ in selector.select(0.1):
                assert key.data.recv(1 << 16), "a feed has ended"


def measure_writers(rounds: int) -> None:
    cases: dict[str, list[Reader]] = {
        "no reader": [],
        "a full list": [stream_all],
        "an export": [export],
        f"{FEEDS:,} feeds": [feeds],
        "all three": [stream_all, export, feeds],
    }
    measured = [{name: write_p99_ms(readers) for name, readers in cases.items()} for _ in range(rounds)]
    for name in cases:
        report(f"p99 of 5,000 writes/s with {name}, ms", *(one[name] for one in measured))
        report(f"p99 with {name} / with no reader", *(one[name] / one["no reader"] for one in measured))


def write_p99_ms(readers: list[Reader]) -> float:
    stop = threading.Event()

    def repeat(reader: Reader) -> None:
        while not stop.is_set():
            reader(stop)

    with ThreadPoolExecutor() as threads:
        ended = threads.map(repeat, readers)
        try:
            writes = write(f"--prefix m01/00 --rate 5000 --inflight 64 {lasting(4, 2)}")
        finally:
            stop.set()
        list(ended)
    return float(writes["latency_us"]["p99"]) / 1000


if __name__ == "__main__":
    main()
