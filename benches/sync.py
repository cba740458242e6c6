#!/usr/bin/env python3
"""What databases cost writers, what a subtree costs its readers, and how fast a job copies.

    cargo build --release -p banyan-node -p banyan-bench && benches/sync.py

Runs three nodes with documents of 200 bytes, and for the part copy three more.
"""

import argparse
import http.client
import json
import statistics
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from cluster import HTTP, URL, memory, nodes, playground, spread, write

OFFSET = 10
PARTS = ("writers", "pace", "subtree", "copy")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="where the programs are")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--documents", type=int, default=1_000_000, help="for the parts subtree and copy")
    options = parser.parse_args()
    with cluster(options.bin, 0):
        if "writers" in options.parts:
            measure_writers(options.bin, options.rounds)
        if "pace" in options.parts:
            measure_pace()
        if {"subtree", "copy"} & set(options.parts):
            written_s = load(options.bin, "home/b", options.documents)
            call("PUT", "/couch/home")
            started = time.monotonic()
            call("GET", "/couch/home?digest=true")
            print(f"written in {written_s:.0f} s, revised in {time.monotonic() - started:.0f} s; {memory()}")
        if "subtree" in options.parts:
            measure_subtree(options.bin, options.rounds)
        if "copy" in options.parts:
            with cluster(options.bin, OFFSET) as directory:
                measure_copy(options.bin, directory)


@contextmanager
def cluster(programs: Path, offset: int) -> Iterator[Path]:
    with (
        tempfile.TemporaryDirectory(prefix="banyan-sync-") as name,
        nodes([playground(programs, Path(name) / "data", offset)], HTTP + offset, Path(name)),
    ):
        yield Path(name)


def call(method: str, path: str, body: object = None, port: int = HTTP) -> Any:
    """Repeats the request while the cluster is unavailable."""
    while True:
        with closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            answer = json.load(response)
        if response.status != 503:
            assert response.status < 300, answer
            return answer
        time.sleep(0.1)


def load(programs: Path, prefix: str, count: int) -> float:
    arguments = f"--documents --payload 200 --topics {count} --count {count} --inflight 128 --warmup 0"
    return float(write(programs, f"{arguments} --prefix {prefix}")["seconds"])


class Cost(NamedTuple):
    took_ms: float
    rows: int


class Reader:
    """Pulls as PouchDB does, and stores nothing."""

    def __init__(self, database: str) -> None:
        self.path, self.since, self.bytes = f"/couch/{database}", "0", 0

    def batch(self) -> int:
        page = call("GET", f"{self.path}/_changes?style=all_docs&limit=100&since={self.since}")
        docs = [{"id": row["id"], **leaf} for row in page["results"] for leaf in row["changes"]]
        if docs:
            self.bytes += len(json.dumps(call("POST", f"{self.path}/_bulk_get?revs=true&latest=true", {"docs": docs})))
        self.since = page["last_seq"]
        return len(docs)

    def cost_of(self, count: int) -> Cost:
        rows, started = rows_read(), time.monotonic()
        assert sum(iter(self.batch, 0)) == count
        return Cost((time.monotonic() - started) * 1000, rows_read() - rows)


def measure_writers(programs: Path, rounds: int) -> None:
    cases = {"no database": "", "one elsewhere": "other", "in an unread one": "bench", "in one that is read": "bench"}
    rates: dict[str, list[float]] = {case: [] for case in cases}
    for index in range(rounds):
        for case, database in list(cases.items())[:: -1 if index % 2 else 1]:
            if database:
                call("PUT", f"/v1/sync/databases/{database}")
            with ThreadPoolExecutor() as threads:
                writing = threads.submit(write, programs, "--documents --payload 200 --warmup 0.5 --seconds 2")
                reader = Reader(database)
                while case == "in one that is read" and not writing.done():
                    reader.batch()
            rates[case].append(writing.result()["acknowledged_per_s"])
            if database:
                call("DELETE", f"/v1/sync/databases/{database}")
    for case, values in rates.items():
        ratios = [one / other for one, other in zip(values, rates["no database"])]
        print(f"  {case}: {statistics.median(values):,.0f} writes/s, times {spread(ratios)}")


def measure_pace() -> None:
    for pace in (120, 0):
        call("PUT", f"/v1/sync/databases/pace{pace}", {"pace": pace})
        reader = Reader(f"pace{pace}")
        for thousand in ("first", "second"):
            started, revisions, reader.bytes = time.monotonic(), 0, 0
            for value in range(1_000):
                call("PUT", f"/v1/topics/pace{pace}/sensor", value)
                revisions += reader.batch()
            took_s = time.monotonic() - started
            print(f"  pace {pace}, {thousand} 1,000 values: {revisions} revisions, {reader.bytes:,} B, {took_s:.1f} s")


def rows_read() -> int:
    with urllib.request.urlopen(f"{URL}/metrics") as response:
        line = next(line for line in response if line.startswith(b"banyan_state_rows_read_total "))
    return int(float(line.split()[1]))


def measure_subtree(programs: Path, rounds: int) -> None:
    def sync(root: str) -> tuple[Cost, Cost]:
        load(programs, root, 1_000)
        reader = Reader(root.replace("/", "%2F"))
        first = reader.cost_of(1_000)
        for number in range(10):
            call("PUT", f"/v1/topics/{root}/{number:07}", "changed")
        return first, reader.cost_of(10)

    pairs = []
    for index in range(rounds):
        call("PUT", f"/couch/small{index}")
        pairs.append((sync(f"home/a{index}"), sync(f"small{index}")))
    for at, name in enumerate(("first sync of 1,000 documents", "10 changes")):
        for measure, unit in enumerate(("ms", "rows read")):
            median = statistics.median(large[at][measure] for large, _ in pairs)
            ratios = [large[at][measure] / small[at][measure] for large, small in pairs]
            print(f"  {name} of a subtree: {median:,.0f} {unit}, times that of a small database {spread(ratios)}")


def p99_of_both_ms(programs: Path) -> list[float]:
    with ThreadPoolExecutor() as threads:
        results = threads.map(lambda offset: write(programs, "--rate 500 --seconds 10", offset), (0, OFFSET))
        return [result["latency_us"]["p99"] / 1000 for result in results]


def measure_copy(programs: Path, directory: Path) -> None:
    """The empty cluster pulls, and loses the node of its job halfway."""
    port, job, total = HTTP + OFFSET, "/v1/sync/jobs/copy", call("GET", "/couch/home")["doc_count"]

    def count() -> int:
        return int(call("GET", "/v1/sync/databases/home", port=port)["documents"])

    def wait_for(documents: int) -> None:
        while count() < documents:
            time.sleep(0.1)

    call("PUT", "/couch/home", port=port)
    idle, started = p99_of_both_ms(programs), time.monotonic()
    call("PUT", job, {"database": "home", "remote": f"http://127.0.0.1:{HTTP}/couch/home", "direction": "pull"}, port)
    for side, before, during in zip(("source", "target"), idle, p99_of_both_ms(programs)):
        print(f"  p99 of 500 writes/s at the {side}: {during:.0f} ms, {during / before:.1f} times that without the job")
    wait_for(total // 2)
    print(f"  first half: {count() / (time.monotonic() - started):,.0f} documents/s")
    node = call("GET", job, port=port)["node"]
    subprocess.check_call(["pkill", "-KILL", "-f", f"{directory}/data/node-{node}"])
    port, killed = port + node % 3, time.monotonic()
    while call("GET", job, port=port)["node"] == node:
        time.sleep(0.05)
    moved_s = time.monotonic() - killed
    wait_for(min(count() + 1, total))
    print(f"  its node killed: moved after {moved_s:.1f} s, new documents after {time.monotonic() - killed:.1f} s")
    wait_for(total)
    took_s = time.monotonic() - started
    while (status := call("GET", job, port=port))["in_sync"] is None:
        time.sleep(0.5)
    rate = f"{total / took_s:,.0f} documents/s, {status['pull']['bytes'] / took_s / 1e6:.1f} MB/s of JSON"
    print(f"  {total:,} in {took_s:.0f} s: {rate}; equal digests: {status['in_sync']}; source: {memory()}")


if __name__ == "__main__":
    main()
