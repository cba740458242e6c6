#!/usr/bin/env python3
"""Builds and queries of views, and their effect on writers.

    cargo build --release -p banyan-node -p banyan-bench && benches/views.py

Runs three nodes with documents of 200 bytes: first 10,000 of them (parts faults and few), then 1,000,000.
Writers are compared with a second cluster without views; the two take turns, and the other one is stopped.
"""

import argparse
import http.client
import json
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from cluster import HTTP, memory, nodes, playground, spread, write

OFFSET = 10
PARTS = ("faults", "few", "builds", "queries", "many")
VIEWS: dict[str, dict[str, Any]] = {
    "declared": {"key": ["$.site", "$.name"], "value": "$.value"},
    "function": {"map": "doc => emit([doc.site, doc.name], doc.value)"},
    "by-value": {"key": "$.value"},
    "high": {"where": "$.value > 90000", "key": "$.site", "value": "$.value"},
    "by-name": {"map": "doc => { if (doc.on) emit(doc.name.toUpperCase()) }"},
}
FAULTS = {
    "loop": "doc => { for (;;) doc.value++ }",
    "recursion": "function f(doc) { return 1 + f(doc) }",
    "memory": "doc => emit(new ArrayBuffer(2 ** 30).byteLength)",
    "regex": "doc => emit(/^(.+)+x/.test(doc.note))",
    "rows": "doc => { for (let i = 0; i < 1e7; i++) emit(i) }",
    "exception": "doc => emit(doc.missing.name)",
}
Load = Callable[[str], Any]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="where the programs are")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--pairs", type=int, default=6, help="of runs with and without views")
    parser.add_argument("--rounds", type=int, default=3, help="of builds and of queries")
    options = parser.parse_args()

    def documents(count: int, offset: int = 0) -> Load:
        def load(arguments: str) -> Any:
            return write(options.bin, f"--documents --payload 200 --topics {count} {arguments}", offset)

        loaded = load(f"--count {count} --inflight 128 --warmup 0")
        print(f"{count:,} documents written in {loaded['seconds']:.1f} s")
        return load

    @contextmanager
    def cluster(offset: int) -> Iterator[Path]:
        with (
            tempfile.TemporaryDirectory(prefix="banyan-views-") as name,
            nodes([playground(options.bin, Path(name) / "data", offset)], HTTP + offset, Path(name)),
        ):
            yield Path(name)

    def compare_writers(count: int) -> None:
        with cluster(OFFSET) as other:
            measure_writers((directory, load), (other, documents(count, OFFSET)), options.pairs)

    with cluster(0) as directory:
        load = documents(10_000)
        if "faults" in options.parts:
            measure_faults(load, options.pairs)
        if "few" in options.parts:
            compare_writers(10_000)
        if {"builds", "queries", "many"} & set(options.parts):
            load = documents(1_000_000)
        if "builds" in options.parts:
            measure_builds(options.rounds)
        if "queries" in options.parts:
            measure_queries(load, options.rounds)
        if "many" in options.parts:
            compare_writers(1_000_000)


def call(method: str, path: str, body: object = None) -> Any:
    with closing(http.client.HTTPConnection("127.0.0.1", HTTP)) as connection:
        connection.request(method, f"/v1/views{path}", json.dumps(body) if body else None)
        response = connection.getresponse()
        answer = json.load(response)
    assert response.status < 300, answer
    return answer


def indexes() -> list[Any]:
    return [node for view in call("GET", "")["items"] for node in view["nodes"]]


def settle() -> float:
    """Waits until all indexes of all nodes are built and current; returns the seconds that took."""
    started = time.monotonic()
    while any(index["state"] != "active" or index["lag_s"] for index in indexes()):
        time.sleep(0.1)
    return time.monotonic() - started


@contextmanager
def defined(views: Mapping[str, Mapping[str, Any]]) -> Iterator[None]:
    for name, definition in views.items():
        call("PUT", f"/{name}", {"filter": "bench/+", **definition})
    yield
    for name in views:
        call("DELETE", f"/{name}")


def latency_ms(path: str, seconds: float) -> tuple[float, float]:
    """p50 and p99 of one request after the other, 100 a second at most. SITE in the path varies."""
    times_ms: list[float] = []
    end = time.monotonic() + seconds
    with closing(http.client.HTTPConnection("127.0.0.1", HTTP + 1)) as connection:
        while (started := time.monotonic()) < end or len(times_ms) < 2:
            connection.request("GET", path.replace("SITE", str(len(times_ms) % 200)))
            response = connection.getresponse()
            body = response.read()
            times_ms.append((time.monotonic() - started) * 1000)
            assert response.status == 200, body
            time.sleep(max(0, started + 0.01 - time.monotonic()))
    percentiles = statistics.quantiles(times_ms, n=100, method="inclusive")
    return percentiles[49], percentiles[98]


def rows_beside_writes(load: Load, seconds: int) -> tuple[float, float, float]:
    """p50 and p99 of queries, and p99 of 1,000 writes a second."""
    with ThreadPoolExecutor() as threads:
        writing = threads.submit(load, f"--rate 1000 --warmup 0 --seconds {seconds}")
        p50, p99 = latency_ms("/v1/views/declared/rows?prefix=[SITE]&limit=20", seconds)
        return p50, p99, writing.result()["latency_us"]["p99"] / 1000


def measure_builds(count: int) -> None:
    for name in ("declared", "function"):
        times_s = []
        for _ in range(count):
            with defined({name: VIEWS[name]}):
                times_s.append(settle())
                time.sleep(1.5)  # Sizes are updated every second.
                index, used = indexes()[0], memory()
        print(f"  {name}: built in {spread(times_s)} s; {index['bytes'] / index['rows']:.0f} bytes a row; {used}")


def measure_queries(load: Load, rounds: int) -> None:
    queries = ("prefix=[SITE]&limit=20", "group_level=0", "group_level=1")
    paths = ["/v1/topics/bench/0000000", *(f"/v1/views/declared/rows?{query}" for query in queries)]
    times_ms: dict[str, list[tuple[float, float]]] = defaultdict(list)
    with defined({"declared": VIEWS["declared"]}):
        for _ in range(rounds):
            settle()
            for path in paths:
                times_ms[path].append(latency_ms(path, 4))
            times_ms["20 rows beside 1,000 writes/s"].append(rows_beside_writes(load, 25)[:2])
    for name, pairs in times_ms.items():
        print(f"  {name}: p50 {spread([p50 for p50, _ in pairs])} ms, p99 {spread([p99 for _, p99 in pairs])} ms")


@contextmanager
def stopped(directory: Path) -> Iterator[None]:
    subprocess.check_call(["pkill", "-STOP", "-f", directory])
    try:
        yield
    finally:
        subprocess.check_call(["pkill", "-CONT", "-f", directory])


def measure_writers(indexed: tuple[Path, Load], plain: tuple[Path, Load], pairs: int) -> None:
    without, within, lags_s = [], [], []
    with defined(VIEWS):
        settle()
        for _ in range(pairs):
            with stopped(plain[0]):
                within.append(indexed[1]("--warmup 2 --seconds 5"))
                lags_s.append(max(index["lag_s"] for index in indexes()))
            with stopped(indexed[0]):
                without.append(plain[1]("--warmup 2 --seconds 5"))
    rates = [one["acknowledged_per_s"] / other["acknowledged_per_s"] for one, other in zip(within, without)]
    p99s = [one["latency_us"]["p99"] / other["latency_us"]["p99"] for one, other in zip(within, without)]
    print(f"  writes/s without views: {statistics.median(one['acknowledged_per_s'] for one in without):,.0f}")
    print(f"  with five views: rate times {spread(rates)}, p99 times {spread(p99s)}")
    # Later lags include the time for which the cluster was stopped.
    print(f"  after the first 7 s of writes, the slowest index is {lags_s[0]:.1f} s behind")


def measure_faults(load: Load, pairs: int) -> None:
    for name, source in FAULTS.items():
        with defined({name: {"filter": "bench/0000000", "map": source}}):
            settle()
            error = call("GET", f"/{name}/errors")["items"][0]
            print(f"  {name}: line {error['line']}, column {error['column']}: {error['message']}")
    queries, writes = [], []
    with defined({"declared": VIEWS["declared"]}):
        for _ in range(pairs):
            settle()
            without = rows_beside_writes(load, 4)
            with defined({name: {"map": source} for name, source in FAULTS.items()}):
                time.sleep(3)  # The first record of each function shows that it is faulty.
                within = rows_beside_writes(load, 4)
            queries.append(within[1] / without[1])
            writes.append(within[2] / without[2])
            time.sleep(2)  # The last calls of the functions end.
    print(f"  beside all of them: p99 of writes times {spread(writes)}, of another view times {spread(queries)}")


if __name__ == "__main__":
    main()
