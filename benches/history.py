#!/usr/bin/env python3
"""The costs of histories and of presence.

Each run starts new nodes, usually three. All experiments together take about 50 minutes on two cores. `reads` stores ten million
changes at each node.
"""

import math
import shutil
import statistics
import tempfile
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from cluster import DIVIDED_CORES, HTTP, OFFSET, URL, addresses, call, cpu_s, metric, rate, started
from script import new_parser, report, run_experiments, sized

from clients import beside, fleet, lasting, write

MIB = 1 << 20
# At the smallest size, large values fill a history with few writes.
FULL_RATE = sized("--inflight 128", "--payload 8192") + " --warmup 0"


def elsewhere(rounds: int) -> None:
    """writes/s to 10,000 topics beside a history of others, as a ratio to those without a history"""
    with started():
        write(lasting(1, 1))
        ratios = []
        for turn in range(sized(24, 1) * rounds):
            rates = {}
            for has_history in (turn % 2 == 0, turn % 2 == 1):
                with ExitStack() as stack:
                    if has_history:
                        define("elsewhere/#", MIB)
                        stack.callback(call, "/v1/histories/bench", "DELETE")
                    rates[has_history] = writes_per_s(lasting(0.5, 0.1))
            ratios.append(rates[True] / rates[False])
    report("with / without", *ratios)


def writes(rounds: int) -> None:
    """the same with a history of these topics"""
    compare(rounds, sized(10_000, 100), "")


def scattered(rounds: int) -> None:
    """the same for 1,000,000 topics in no order"""
    compare(rounds, sized(1_000_000, 100), "--scattered")


def compare(rounds: int, topics: int, order: str) -> None:
    pairs, load = [], f"--topics {topics} {order}"
    for _ in range(rounds):
        with started():
            write(f"--topics {topics} --count {topics} {FULL_RATE}")
            without = writes_per_s(f"{load} {lasting(3, 1)}")
            # More than a checkpoint, so that its rows reach the disk before they are trimmed.
            define("bench/#", sized(64, 1) * MIB)
            while not status()["limited_by"]:
                write(f"{load} --count {sized(50_000, 100)} {FULL_RATE}")
            pairs.append((writes_per_s(f"{load} {lasting(4, 0)}"), without))
    report("writes/s without a history", *(without for _, without in pairs))
    report("all in a full history / without", *(one / other for one, other in pairs))


def latency(rounds: int) -> None:
    """p99 of 5,000 writes/s while a history is trimmed, as a ratio to that before"""
    # Long enough that every measurement contains a checkpoint.
    load, pairs = f"--rate 5000 {lasting(20, 0.3)}", []
    with started():
        define("bench/#", sized(1024, 16) * MIB)
        write(f"--count {sized(300_000, 200)} {FULL_RATE}")
        for _ in range(rounds):
            define("bench/#", sized(1024, 16) * MIB)
            before = write(load)["latency_us"]["p99"]
            define("bench/#", status()["bytes"])
            pairs.append((write(load)["latency_us"]["p99"], before))
    report("p99 before, ms", *(before / 1000 for _, before in pairs))
    report("trimmed / before", *(one / other for one, other in pairs))


def bounds(_: int) -> None:
    """ten times the default keep_bytes at full rate"""
    overfill(sized(1024, 1) * MIB)


def small_bounds(_: int) -> None:
    """the same with 128 MiB"""
    overfill(sized(128, 1) * MIB)


def overfill(bound: int) -> None:
    most_bytes, most_disk = 0, 0
    with started() as cluster:
        # The log grows to its usual size first.
        write(f"--count {sized(1_500_000, 100)} {FULL_RATE}")
        before, term = cluster.disk_bytes(0), metric("banyan_raft_term")
        define("bench/#", bound)
        with beside(f"write --json --addresses {addresses()} --documents --seconds 3600 {FULL_RATE}"):
            while (now := status())["horizon"]["revision"] - now["revision"] <= sized(9, 1) * now["changes"]:
                most_bytes, most_disk = max(most_bytes, now["bytes"]), max(most_disk, cluster.disk_bytes(0))
                time.sleep(0.2)
        report("most bytes / bound", most_bytes / bound)
        report("growth of the disk / bound", (most_disk - before) / bound)
        report("elections", metric("banyan_raft_term") - term)


def reads(rounds: int) -> None:
    """times of reads"""
    with started():
        define("bench/#", sized(8192, 64) * MIB)
        load, count = f"--documents {FULL_RATE}", sized(100_000, 20)
        write(f"--prefix bench/one --topics 1 --connections 1 --count {count} {load}")
        write(f"--prefix bench/many --topics {count} --count {count} {load}")
        revision = call("/v1/histories")["revision"]
        write(f"--prefix bench/many --topics {count} --count {2 * count} {load}")
        listed = "/v1/topics?filter=bench/many/%23"
        for name, path in (
            (f"a chart of {count:,} values", "/v1/history?filter=bench/one/%23&step_s=1&path=$.value"),
            ("the list as of a revision", f"{listed}&as_of={revision}"),
        ):
            report(f"{name} / a list of {count:,} topics", *(seconds(path) / seconds(listed) for _ in range(rounds)))
        write(f"--prefix bench/few --topics 64 --count {sized(10_000_000, 600) - status()['changes']} {load}")
        # The nodes finish their compactions.
        while rate(cpu_s, 2) > sized(0.5, math.inf):
            pass
        compare_last_values()


def compare_last_values() -> None:
    """Alternates between the running cluster and one with few changes."""
    last = "/v1/history?topic=bench/few/0000050&order=desc&limit=100"
    small = f"http://127.0.0.1:{HTTP + OFFSET}"
    with started(DIVIDED_CORES, OFFSET):
        call("/v1/histories/bench", "PUT", {"filter": "bench/#"}, small)
        write(f"--prefix bench/few --topics 64 --count {sized(10_000, 500)} --documents {FULL_RATE}", OFFSET)
        pairs = [(seconds(last), seconds(last, small)) for _ in range(sized(500, 2))]
    many, few = map(statistics.median, zip(*pairs, strict=True))
    report("the last 100 values among few changes, ms", few * 1000)
    report(f"the same among {status()['changes']:,} / among few", many / few)


def many(_: int) -> None:
    """one node with 10 and with 1,000 full histories that all get writes; syncs are counted if strace is installed"""
    for count in 10, 1_000:
        with tempfile.NamedTemporaryFile() as trace:
            strace = f"strace -D -f -y --seccomp-bpf -e trace=fsync,fdatasync -o {trace.name}".split()
            count_costs(count, strace if shutil.which("strace") else [], Path(trace.name))


def count_costs(count: int, strace: list[str], trace: Path) -> None:
    kept, measured = sized(100_000, 2_000), sized(500_000, 6_000)
    load = f"--topics {count} --rate {sized(10_000, 1_000)} --warmup 0"
    with started(sized({}, {"BANYAN_CHECKPOINT_BYTES": "1 MiB"}), size=1, wrapper=strace) as cluster:
        process = Path(f"/proc/{cluster.nodes[0].pid}")

        def counts() -> dict[str, float]:
            syncs = trace.read_text()
            return {
                "rows read": metric("banyan_state_rows_read_total"),
                "bytes written": int((process / "io").read_text().split("\nwrite_bytes:")[1].split()[0]),
                "checkpoints": metric("banyan_checkpoint_seconds_count"),
            } | ({"syncs": syncs.count("sync("), "syncs of the state": syncs.count("/state")} if strace else {})

        for number in range(count):
            definition = {"filter": f"bench/{number:07}/#", "keep_changes": kept // count}
            call(f"/v1/histories/h{number}?force=true", "PUT", definition)
        write(f"{load} --count {2 * kept}", nodes=[0])
        before = counts()
        write(f"{load} --count {measured}", nodes=[0])
        grown = {name: value - before[name] for name, value in counts().items()}
        if not all(history["changes"] >= kept // count for history in call("/v1/histories")["items"]):
            raise SystemExit("a history is not full")
        for name, value in grown.items():
            report(f"{count:,} histories: {name} / 1,000 writes", 1_000 * value / measured)
        report(f"{count:,} histories: files", sum(file.is_file() for file in (cluster.directory / "0").rglob("*")))
        report(f"{count:,} histories: resident MiB", metric("process_resident_memory_bytes") / MIB)


def presence(rounds: int) -> None:
    """devices per second that connect, subscribe and leave, as a ratio to those without presence"""

    def duration(is_on: bool) -> float:
        call("/v1/presence", *(("PUT", {"topic": "presence/%c"}) if is_on else ("DELETE", None)))
        # The change is applied to the sessions.
        time.sleep(0.5)
        return float(fleet(f"--devices {sized(5_000, 20)}")["seconds"])

    with started():
        duration(False)
        turns = [
            {is_on: duration(is_on) for is_on in (turn % 2 == 0, turn % 2 == 1)}
            for turn in range(sized(12, 1) * rounds)
        ]
        report("with / without", *(turn[False] / turn[True] for turn in turns))


def define(topics: str, keep_bytes: int) -> None:
    call("/v1/histories/bench?force=true", "PUT", {"filter": topics, "keep_bytes": keep_bytes})


def status() -> Any:
    # A linearizable read can time out while writes outrun compaction.
    return call("/v1/histories/bench?consistency=local")


def writes_per_s(arguments: str) -> float:
    return float(write(arguments)["acknowledged_per_s"])


def seconds(path: str, url: str = URL) -> float:
    began = time.perf_counter()
    with urllib.request.urlopen(
        urllib.request.Request(url + path, headers={"Accept": "application/x-ndjson"})
    ) as response:
        if response.read().count(b"\n", 0, 100_000) < 2:
            raise SystemExit(f"{path} has no rows")
    return time.perf_counter() - began


if __name__ == "__main__":
    run_experiments(
        new_parser(__doc__), elsewhere, writes, scattered, latency, bounds, small_bounds, reads, many, presence
    )
