#!/usr/bin/env python3
"""Reads over HTTP in a large keyspace, and their effect on writers.

    cargo build --release -p banyan-node -p banyan-cli -p banyan-bench && benches/reads.py

Fills three nodes with 1,000,000 topics in 100 branches, and measures reads, a restart, and writes beside readers. Then
grows the keyspace to --millions and measures reads and restart again. Ten million topics need 10 GB in TMPDIR.
"""

import argparse
import http.client
import json
import selectors
import socket
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from cluster import HTTP, URL, memory, nodes, playground, write

Reader = Callable[[threading.Event], object]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="where the programs are")
    parser.add_argument("--millions", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=5, help="of writes beside readers")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="banyan-reads-") as name, ExitStack() as running:
        start = partial(nodes, [playground(options.bin, Path(name) / "data")], HTTP, Path(name))
        running.enter_context(start())
        for million in range(1, options.millions + 1):
            started = time.monotonic()
            for branch in range(100):
                write(options.bin, f"--prefix m{million:02}/{branch:02} --count 10000 --inflight 128 --warmup 0")
            print(f"million {million} loaded in {time.monotonic() - started:.1f} s; {memory()}", flush=True)
            if million in (1, options.millions):
                measure_reads()
                running.close()
                started = time.monotonic()
                running.enter_context(start())
                print(f"  all nodes ready {time.monotonic() - started:.1f} s after a restart; {memory()}", flush=True)
            if million == 1 and options.rounds:
                measure_writers(options.bin, options.rounds)


def measure_reads() -> None:
    for name, path in [
        ("one topic", "/v1/topics/m01/00/0000000"),
        ("100 children with 1,000,000 descendants", "/v1/children/m01"),
        ("first page of #", "/v1/topics?filter=%23"),
    ]:
        connection = http.client.HTTPConnection("127.0.0.1", HTTP)
        times_ms = []
        for _ in range(200):
            started = time.monotonic()
            connection.request("GET", path)
            response = connection.getresponse()
            body = response.read()
            times_ms.append((time.monotonic() - started) * 1000)
            assert response.status == 200, body
        assert "children" not in path or len(json.loads(body)["items"]) == 100
        percentiles = statistics.quantiles(times_ms, n=100)
        print(f"  {name}: p50 {percentiles[49]:.2f} ms, p99 {percentiles[98]:.2f} ms; {memory()}")
    for _ in range(3):
        started = time.monotonic()
        count = stream_all(threading.Event())
        print(f"  # as NDJSON: {count:,} topics in {time.monotonic() - started:.1f} s; {memory()}")


def stream_all(stop: threading.Event) -> int:
    request = urllib.request.Request(f"{URL}/v1/topics?filter=%23", headers={"Accept": "application/x-ndjson"})
    lines = 0
    with urllib.request.urlopen(request) as response:
        while not stop.is_set() and (chunk := response.read(1 << 20)):
            lines += chunk.count(b"\n")
    return lines - 1


def export(programs: Path, stop: threading.Event) -> None:
    command = [str(programs / "banyanctl"), "--endpoint", URL, "export"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        while process.poll() is None and not stop.wait(0.05):
            pass
        assert not process.returncode
        process.kill()


def feeds(stop: threading.Event) -> None:
    """1,000 feeds at all nodes, each of one of the written topics."""
    with ExitStack() as opened, selectors.DefaultSelector() as selector:
        for number in range(1000):
            feed = opened.enter_context(socket.create_connection(("127.0.0.1", HTTP + number % 3)))
            target = f"/v1/changes?feed=continuous&since=now&filter=m01/00/{number * 10:07}"
            feed.sendall(f"GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            selector.register(feed, selectors.EVENT_READ, feed)
        for key in selector.get_map().values():
            assert key.data.recv(12) == b"HTTP/1.1 200"
        while not stop.is_set():
            for key, _ in selector.select(0.1):
                assert key.data.recv(1 << 16), "a feed has ended"


def measure_writers(programs: Path, rounds: int) -> None:
    cases: dict[str, list[Reader]] = {
        "no reader": [],
        "a full list": [stream_all],
        "an export": [partial(export, programs)],
        "1,000 feeds": [feeds],
        "all three": [stream_all, partial(export, programs), feeds],
    }
    measured = [{name: write_p99_ms(programs, readers) for name, readers in cases.items()} for _ in range(rounds)]
    for name in cases:
        ratios = [one[name] / one["no reader"] for one in measured]
        print(
            f"  p99 of 5,000 writes/s with {name}: {statistics.median(one[name] for one in measured):.1f} ms, "
            f"{statistics.median(ratios):.2f} times that without ({min(ratios):.2f} to {max(ratios):.2f})"
        )


def write_p99_ms(programs: Path, readers: list[Reader]) -> float:
    stop = threading.Event()

    def repeat(reader: Reader) -> None:
        while not stop.is_set():
            reader(stop)

    with ThreadPoolExecutor() as threads:
        ended = threads.map(repeat, readers)
        try:
            report = write(programs, "--prefix m01/00 --rate 5000 --inflight 64 --warmup 2 --seconds 4")
        finally:
            stop.set()
        list(ended)
    return float(report["latency_us"]["p99"]) / 1000


if __name__ == "__main__":
    main()
