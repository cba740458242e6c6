#!/usr/bin/env python3
"""Builds and queries of views, and their effect on writers.

Runs three nodes with documents of 200 bytes: first 10,000 of them (parts faults and few), then 1,000,000.
Writers are compared with a second cluster without views; the two take turns, and the other one is stopped.
"""

import http.client
import json
import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any

from cluster import DIVIDED_CORES, HTTP, OFFSET, Cluster, memory_mib, started, until
from script import new_parser, report, sized

from clients import lasting, write

FEW, MANY = sized((10_000, 1_000_000), (20, 200))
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
    "regex": "doc => emit(/^(.+)+!/.test(doc.note))",
    "rows": "doc => { for (let i = 0; i < 1e7; i++) emit(i) }",
    "exception": "doc => emit(doc.missing.name)",
}
Load = Callable[[str], Any]


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--pairs", type=int, default=sized(6, 1), help="of runs with and without views")
    parser.add_argument("--rounds", type=int, default=sized(3, 1), help="of builds and of queries")
    options = parser.parse_args()

    def documents(count: int, offset: int = 0) -> Load:
        def load(arguments: str) -> Any:
            return write(f"--documents --payload 200 --topics {count} {arguments}", offset)

        loaded = load(f"--count {count} --inflight 128 --warmup 0")
        if not offset:
            report(f"writing {count:,} documents, s", loaded["seconds"])
        return load

    def compare_writers(count: int) -> None:
        with started(DIVIDED_CORES, OFFSET) as other:
            measure_writers(f"{count:,} documents", (cluster, load), (other, documents(count, OFFSET)), options.pairs)

    with started(DIVIDED_CORES) as cluster:
        load = documents(FEW)
        if "faults" in options.parts:
            measure_faults(load, options.pairs)
        if "few" in options.parts:
            compare_writers(FEW)
        if {"builds", "queries", "many"} & set(options.parts):
            load = documents(MANY)
        if "builds" in options.parts:
            measure_builds(options.rounds)
        if "queries" in options.parts:
            measure_queries(load, options.rounds)
        if "many" in options.parts:
            compare_writers(MANY)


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
    began = time.monotonic()
    while any(index["state"] != "active" or index["lag_s"] for index in indexes()):
        time.sleep(0.1)
    return time.monotonic() - began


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
    end = time.monotonic() + sized(seconds, 0)
    with closing(http.client.HTTPConnection("127.0.0.1", HTTP + 1)) as connection:
        while (began := time.monotonic()) < end or len(times_ms) < 2:
            connection.request("GET", path.replace("SITE", str(len(times_ms) % 200)))
            response = connection.getresponse()
            body = response.read()
            times_ms.append((time.monotonic() - began) * 1000)
            assert response.status == 200, body
            time.sleep(max(0, began + 0.01 - time.monotonic()))
    percentiles = statistics.quantiles(times_ms, n=100, method="inclusive")
    return percentiles[49], percentiles[98]


def rows_beside_writes(load: Load, seconds: int) -> tuple[float, float, float]:
    """p50 and p99 of queries, and p99 of 1,000 writes a second."""
    with ThreadPoolExecutor() as threads:
        writing = threads.submit(load, f"--rate 1000 {lasting(seconds, 0)}")
        p50, p99 = latency_ms("/v1/views/declared/rows?prefix=[SITE]&limit=20", seconds)
        return p50, p99, writing.result()["latency_us"]["p99"] / 1000


def measure_builds(count: int) -> None:
    for name in ("declared", "function"):
        times_s = []
        for _ in range(count):
            with defined({name: VIEWS[name]}):
                times_s.append(settle())
                time.sleep(1.5)  # Sizes are updated every second.
                until(lambda: indexes()[0]["rows"] > 0)
                index, used = indexes()[0], memory_mib()
        report(f"{name}: build, s", *times_s)
        report(f"{name}: bytes of a row", index["bytes"] / index["rows"])
        report(f"{name}: memory, MiB", *used)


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
        report(f"{name}: p50, ms", *(p50 for p50, _ in pairs))
        report(f"{name}: p99, ms", *(p99 for _, p99 in pairs))


def measure_writers(name: str, indexed: tuple[Cluster, Load], plain: tuple[Cluster, Load], pairs: int) -> None:
    without, within, lags_s = [], [], []
    with defined(VIEWS):
        settle()
        for _ in range(pairs):
            with plain[0].paused():
                within.append(indexed[1](lasting(5, 2)))
                lags_s.append(max(index["lag_s"] for index in indexes()))
            with indexed[0].paused():
                without.append(plain[1](lasting(5, 2)))
    rates = [one["acknowledged_per_s"] / other["acknowledged_per_s"] for one, other in zip(within, without)]
    p99s = [one["latency_us"]["p99"] / other["latency_us"]["p99"] for one, other in zip(within, without)]
    report(f"{name}: writes/s without views", *(one["acknowledged_per_s"] for one in without))
    report(f"{name}: writes/s with five views / without", *rates)
    report(f"{name}: p99 with five views / without", *p99s)
    # Later lags include the time for which the cluster was stopped.
    report(f"{name}: lag of the slowest index after the first writes, s", lags_s[0])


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
    report("p99 of writes beside faulty functions / without", *writes)
    report("p99 of another view beside faulty functions / without", *queries)


if __name__ == "__main__":
    main()
