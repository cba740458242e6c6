#!/usr/bin/env python3
"""What databases cost writers, what a subtree costs its readers, and how fast a job copies.

Runs three nodes with documents of 200 bytes, and for the part copy three more.
"""

import http.client
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any, NamedTuple

from cluster import DIVIDED_CORES, HTTP, OFFSET, Cluster, memory_mib, metric, started
from script import new_parser, report, sized

from clients import lasting, write

# The values of a paced topic, and the documents of a subtree.
FEW = sized(1_000, 10)
PARTS = ("writers", "pace", "subtree", "copy")


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--rounds", type=int, default=sized(6, 1))
    parser.add_argument("--documents", type=int, default=sized(1_000_000, 300), help="for the parts subtree and copy")
    options = parser.parse_args()
    with started(DIVIDED_CORES):
        if "writers" in options.parts:
            measure_writers(options.rounds)
        if "pace" in options.parts:
            measure_pace()
        if {"subtree", "copy"} & set(options.parts):
            written_s = load("home/b", options.documents)
            call("PUT", "/couch/home")
            began = time.monotonic()
            call("GET", "/couch/home?digest=true")
            report("writing the documents, s", written_s)
            report("revising them, s", time.monotonic() - began)
            report("memory with them, MiB", *memory_mib())
        if "subtree" in options.parts:
            measure_subtree(options.rounds)
        if "copy" in options.parts:
            with started(DIVIDED_CORES, OFFSET) as target:
                measure_copy(target)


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


def load(prefix: str, count: int) -> float:
    arguments = f"--documents --payload 200 --topics {count} --count {count} --inflight 128 --warmup 0"
    return float(write(f"{arguments} --prefix {prefix}")["seconds"])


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
        rows, began = rows_read(), time.monotonic()
        assert sum(iter(self.batch, 0)) == count
        return Cost((time.monotonic() - began) * 1000, rows_read() - rows)


def measure_writers(rounds: int) -> None:
    cases = {"no database": "", "one elsewhere": "other", "in an unread one": "bench", "in one that is read": "bench"}
    rates: dict[str, list[float]] = {case: [] for case in cases}
    for index in range(rounds):
        for case, database in list(cases.items())[:: -1 if index % 2 else 1]:
            if database:
                call("PUT", f"/v1/sync/databases/{database}")
            with ThreadPoolExecutor() as threads:
                writing = threads.submit(write, f"--documents --payload 200 {lasting(2, 0.5)}")
                reader = Reader(database)
                while case == "in one that is read" and not writing.done():
                    reader.batch()
            rates[case].append(writing.result()["acknowledged_per_s"])
            if database:
                call("DELETE", f"/v1/sync/databases/{database}")
    for case, values in rates.items():
        ratios = [one / other for one, other in zip(values, rates["no database"])]
        report(f"{case}: writes/s", *values)
        report(f"{case} / no database", *ratios)


def measure_pace() -> None:
    for pace in (120, 0):
        call("PUT", f"/v1/sync/databases/pace{pace}", {"pace": pace})
        reader = Reader(f"pace{pace}")
        for turn in ("first", "second"):
            began, revisions, reader.bytes = time.monotonic(), 0, 0
            for value in range(FEW):
                call("PUT", f"/v1/topics/pace{pace}/sensor", value)
                revisions += reader.batch()
            for unit, figure in ("s", time.monotonic() - began), ("revisions", revisions), ("bytes", reader.bytes):
                report(f"pace {pace}, {turn} {FEW:,} values, {unit}", figure)


def rows_read() -> int:
    return int(metric("banyan_state_rows_read_total"))


def measure_subtree(rounds: int) -> None:
    def sync(root: str) -> tuple[Cost, Cost]:
        load(root, FEW)
        reader = Reader(root.replace("/", "%2F"))
        first = reader.cost_of(FEW)
        for number in range(10):
            call("PUT", f"/v1/topics/{root}/{number:07}", "changed")
        return first, reader.cost_of(10)

    pairs = []
    for index in range(rounds):
        call("PUT", f"/couch/small{index}")
        pairs.append((sync(f"home/a{index}"), sync(f"small{index}")))
    for at, name in enumerate((f"first sync of {FEW:,} documents", "10 changes")):
        for measure, unit in enumerate(("ms", "rows read")):
            report(f"{name} of a subtree, {unit}", *(large[at][measure] for large, _ in pairs))
            ratios = [large[at][measure] / small[at][measure] for large, small in pairs]
            report(f"{name} of a subtree / of a small database, {unit}", *ratios)


def p99_of_both_ms() -> list[float]:
    with ThreadPoolExecutor() as threads:
        results = threads.map(lambda offset: write(f"--rate 500 {lasting(10, 1)}", offset), (0, OFFSET))
        return [result["latency_us"]["p99"] / 1000 for result in results]


def measure_copy(target: Cluster) -> None:
    """The empty cluster pulls, and loses the node of its job halfway."""
    port, job, total = HTTP + OFFSET, "/v1/sync/jobs/copy", call("GET", "/couch/home")["doc_count"]

    def count() -> int:
        return int(call("GET", "/v1/sync/databases/home", port=port)["documents"])

    def wait_for(documents: int) -> None:
        while count() < documents:
            time.sleep(0.1)

    call("PUT", "/couch/home", port=port)
    idle, began = p99_of_both_ms(), time.monotonic()
    call("PUT", job, {"database": "home", "remote": f"http://127.0.0.1:{HTTP}/couch/home", "direction": "pull"}, port)
    for side, before, during in zip(("source", "target"), idle, p99_of_both_ms()):
        report(f"copy: p99 of 500 writes/s at the {side}, ms", during)
        report(f"copy: p99 at the {side} / without the job", during / before)
    wait_for(total // 2)
    report("copy: first half, documents/s", count() / (time.monotonic() - began))
    node = call("GET", job, port=port)["node"]
    target.nodes[node - 1].kill()
    port, killed = port + node % 3, time.monotonic()
    while call("GET", job, port=port)["node"] == node:
        time.sleep(0.05)
    report("copy: from the kill of its node to the move, s", time.monotonic() - killed)
    wait_for(min(count() + 1, total))
    report("copy: from the kill to new documents, s", time.monotonic() - killed)
    wait_for(total)
    took_s = time.monotonic() - began
    while (status := call("GET", job, port=port))["in_sync"] is None:
        time.sleep(0.5)
    assert status["in_sync"], status
    report("copy: documents/s", total / took_s)
    report("copy: JSON, MB/s", status["pull"]["bytes"] / took_s / 1e6)
    report("copy: memory of the source, MiB", *memory_mib())


if __name__ == "__main__":
    main()
