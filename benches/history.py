#!/usr/bin/env python3
"""The costs of histories and of presence.

    cargo build --release -p banyan-node -p banyan-cli -p banyan-bench && benches/history.py

Each run starts three new nodes. All experiments together take about 50 minutes on two cores. `reads` stores ten million
changes at each node.
"""

import argparse
import statistics
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from cluster import HTTP, URL, addresses, call, nodes, playground, size, spread, write
from scale import cpu_s, metric, rate, say, started

MIB = 1 << 20
FULL_RATE = "--inflight 128 --warmup 0"


def main() -> None:
    functions = (elsewhere, writes, scattered, latency, bounds, small_bounds, reads, presence)
    experiments = {each.__name__: each for each in functions}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="where the programs are")
    parser.add_argument("--only", choices=experiments, nargs="+", default=list(experiments))
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    for name in options.only:
        print(f"{name}: {experiments[name].__doc__}", flush=True)
        experiments[name](options.bin, options.rounds)


def elsewhere(programs: Path, rounds: int) -> None:
    """writes/s to 10,000 topics beside a history of others, as a ratio to those without a history"""
    with started(programs):
        write(programs, "--seconds 1")
        ratios = []
        for turn in range(24 * rounds):
            rates = {}
            for has_history in (turn % 2 == 0, turn % 2 == 1):
                with ExitStack() as stack:
                    if has_history:
                        define("elsewhere/#", MIB)
                        stack.callback(call, "/v1/histories/bench", "DELETE")
                    rates[has_history] = writes_per_s(programs, "--seconds 0.5 --warmup 0.1")
            ratios.append(rates[True] / rates[False])
    say(spread(ratios))


def writes(programs: Path, rounds: int) -> None:
    """the same with a history of these topics"""
    compare(programs, rounds, 10_000, "")


def scattered(programs: Path, rounds: int) -> None:
    """the same for 1,000,000 topics in no order"""
    compare(programs, rounds, 1_000_000, "--scattered")


def compare(programs: Path, rounds: int, topics: int, order: str) -> None:
    pairs, load = [], f"--topics {topics} {order}"
    for _ in range(rounds):
        with started(programs):
            write(programs, f"--topics {topics} --count {topics} {FULL_RATE}")
            without = writes_per_s(programs, f"{load} --seconds 3")
            # More than a checkpoint, so that its rows reach the disk before they are trimmed.
            define("bench/#", 64 * MIB)
            while not status()["limited_by"]:
                write(programs, f"{load} --count 50000 {FULL_RATE}")
            pairs.append((writes_per_s(programs, f"{load} --seconds 4 --warmup 0"), without))
    say(f"all in a full history: {spread([one / other for one, other in pairs])} of {pairs[-1][1]:,.0f}")


def latency(programs: Path, rounds: int) -> None:
    """p99 of 5,000 writes/s while a history is trimmed, as a ratio to that before"""
    # Long enough that every measurement contains a checkpoint.
    load, pairs = "--rate 5000 --seconds 20 --warmup 0.3", []
    with started(programs):
        define("bench/#", 1024 * MIB)
        write(programs, f"--count 300000 {FULL_RATE}")
        for _ in range(rounds):
            define("bench/#", 1024 * MIB)
            before = write(programs, load)["latency_us"]["p99"]
            define("bench/#", status()["bytes"])
            pairs.append((write(programs, load)["latency_us"]["p99"], before))
    say(f"{spread([one / other for one, other in pairs])} times {pairs[-1][1] / 1000:.1f} ms")


def bounds(programs: Path, _: int) -> None:
    """ten times the default keep_bytes at full rate"""
    overfill(programs, 1024 * MIB)


def small_bounds(programs: Path, _: int) -> None:
    """the same with 128 MiB"""
    overfill(programs, 128 * MIB)


def overfill(programs: Path, bound: int) -> None:
    most_bytes, most_disk = 0, 0
    with started(programs) as cluster:
        # The log grows to its usual size first.
        write(programs, f"--count 1500000 {FULL_RATE}")
        before, term = size(cluster.directory / "0"), metric("banyan_raft_term")
        define("bench/#", bound)
        with cluster.beside(f"write --json --addresses {addresses()} --documents --seconds 3600 {FULL_RATE}"):
            while (now := status())["horizon"]["revision"] - now["revision"] <= 9 * now["changes"]:
                most_bytes, most_disk = max(most_bytes, now["bytes"]), max(most_disk, size(cluster.directory / "0"))
                time.sleep(0.2)
        say(f"at most {most_bytes / bound:.2f} times the bound; the disk grows by {(most_disk - before) / bound:.2f} times")
        say(f"{metric('banyan_raft_term') - term:.0f} elections")


def reads(programs: Path, rounds: int) -> None:
    """times of reads"""
    with started(programs):
        define("bench/#", 8192 * MIB)
        load = f"--documents {FULL_RATE}"
        write(programs, f"--prefix bench/one --topics 1 --connections 1 --count 100000 {load}")
        write(programs, f"--prefix bench/many --topics 100000 --count 100000 {load}")
        revision = call("/v1/histories")["revision"]
        write(programs, f"--prefix bench/many --topics 100000 --count 200000 {load}")
        listed = "/v1/topics?filter=bench/many/%23"
        for name, path in (
            ("a chart of 100,000 values", "/v1/history?filter=bench/one/%23&step_s=1&path=$.value"),
            ("the list as of a revision", f"{listed}&as_of={revision}"),
        ):
            say(f"{name}: {spread([seconds(path) / seconds(listed) for _ in range(rounds)])} times a list of 100,000 topics")
        write(programs, f"--prefix bench/few --topics 64 --count {10_000_000 - status()['changes']} {load}")
        # The nodes finish their compactions.
        while rate(cpu_s, 2) > 0.5:
            pass
        compare_last_values(programs)


def compare_last_values(programs: Path) -> None:
    """Alternates between the running cluster and one with few changes."""
    last, offset = "/v1/history?topic=bench/few/0000050&order=desc&limit=100", 10
    small = f"http://127.0.0.1:{HTTP + offset}"
    with TemporaryDirectory() as folder, nodes([playground(programs, Path(folder), offset)], HTTP + offset, Path(folder)):
        call("/v1/histories/bench", "PUT", {"filter": "bench/#"}, small)
        write(programs, f"--prefix bench/few --topics 64 --count 10000 --documents {FULL_RATE}", offset)
        pairs = [(seconds(last), seconds(last, small)) for _ in range(500)]
    many, few = map(statistics.median, zip(*pairs, strict=True))
    say(f"the last 100 values among {status()['changes']:,} changes: {many / few:.2f} times {few * 1000:.1f} ms among 10,000")


def presence(programs: Path, rounds: int) -> None:
    """devices per second that connect, subscribe and leave, as a ratio to those without presence"""

    def duration(is_on: bool) -> float:
        call("/v1/presence", *(("PUT", {"topic": "presence/%c"}) if is_on else ("DELETE", None)))
        # The change is applied to the sessions.
        time.sleep(0.5)
        return float(cluster.fleet("--devices 5000")["seconds"])

    with started(programs) as cluster:
        duration(False)
        turns = [{is_on: duration(is_on) for is_on in (turn % 2 == 0, turn % 2 == 1)} for turn in range(12 * rounds)]
        say(spread([turn[False] / turn[True] for turn in turns]))


def define(topics: str, keep_bytes: int) -> None:
    call("/v1/histories/bench?force=true", "PUT", {"filter": topics, "keep_bytes": keep_bytes})


def status() -> Any:
    # A linearizable read can time out while writes outrun compaction.
    return call("/v1/histories/bench?consistency=local")


def writes_per_s(programs: Path, arguments: str) -> float:
    return float(write(programs, arguments)["acknowledged_per_s"])


def seconds(path: str, url: str = URL) -> float:
    began = time.perf_counter()
    with urllib.request.urlopen(urllib.request.Request(url + path, headers={"Accept": "application/x-ndjson"})) as response:
        if response.read().count(b"\n", 0, 10_000) < 2:
            raise SystemExit(f"{path} has no rows")
    return time.perf_counter() - began


if __name__ == "__main__":
    main()
