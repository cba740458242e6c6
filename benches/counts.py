#!/usr/bin/env python3
"""Counts what one message costs a single node. Takes six minutes.

`messages` runs the node in Valgrind, with 1,000 devices. `writes` counts the rows read and the bytes written for a write,
with a history and a view.
"""

import json
import platform
import resource
import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from statistics import mean
from tempfile import TemporaryDirectory

import amplification
import callgrind
from cluster import started
from lockstep import DEVICES, Fleet, settle
from script import ROOT, heading, new_parser, report, sized

# The least counts are taken: the first round also creates topics, and any may include periodic work.
ROUNDS = sized(4, 1)
# The mean is taken: the node records cursors by the clock, which rewrites a session once or twice for one delivery. So
# single rounds differ by a fifth.
PERSISTENT_ROUNDS = sized(8, 1)
RECORDED = ROOT / "benches/counts.json"
RISE_MAX = 1.1
# The instructions of a serial task that has little to do are mostly periodic work. So each may also rise by this share of all.
TASK_RISE_MAX = 0.02

Counts = dict[str, float]


def measure(folder: Path) -> dict[str, Counts]:
    variables = {
        "TOKIO_WORKER_THREADS": "1",
        "BANYAN_WRITE_TIMEOUT_MS": "60000",
        "BANYAN_SYS_INTERVAL_S": "0",
        "BANYAN_SLOW_OPERATION_MS": "0",
    }
    measured: dict[str, Counts] = {}
    with started(variables, size=1, wrapper=callgrind.wrapper(folder)) as cluster:
        process_id, fleet = cluster.nodes[0].pid, Fleet(cluster)

        def count(work: Callable[[], None]) -> Counts:
            settle(cluster)
            callgrind.control(process_id, "zero")
            work()
            settle(cluster)
            callgrind.control(process_id, "dump")
            totals = callgrind.take_counts(folder, work.__name__)
            return {name: total / DEVICES for name, total in totals.items()}

        def repeat(work: Callable[[], None], round_count: int, combine: Callable[[list[float]], float]) -> None:
            heading(work)
            rounds = [count(work) for _ in range(round_count)]
            combined = {name: round(combine([counts[name] for counts in rounds]), 1) for name in rounds[0]}
            measured[work.__name__] = combined
            for name, figure in combined.items():
                report(name, figure)

        callgrind.control(process_id, "instrumentation on")
        for work in fleet.state, fleet.get, fleet.event, fleet.command:
            repeat(work, ROUNDS, min)
        repeat(fleet.connect, 1, min)
        for work in fleet.broadcast, fleet.persistent_command:
            repeat(work, PERSISTENT_ROUNDS, mean)
    for name in callgrind.SERIAL_TASKS.values():
        if not measured["state"][name]:
            sys.exit(f"no {name} were counted: the program needs the function that callgrind.py names")
    return measured


def measure_messages(profiles: Path | None) -> dict[str, Counts]:
    if not shutil.which("valgrind"):
        sys.exit("valgrind is missing: install the package of that name")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with TemporaryDirectory(prefix="banyan-counts-") as folder:
        measured = measure(Path(folder))
        if profiles:
            shutil.copytree(folder, profiles, dirs_exist_ok=True)
    return measured


def limit(name: str, recorded: Counts) -> float:
    is_of_task = name in callgrind.SERIAL_TASKS.values()
    return recorded[name] * RISE_MAX + (recorded["instructions"] * TASK_RISE_MAX if is_of_task else 0)


def check(measured: dict[str, Counts], recorded: dict[str, Counts]) -> None:
    if risen := [
        f"{work}: {name} rose from {recorded[work][name]} to {count}"
        for work, counts in measured.items()
        for name, count in counts.items()
        if count > limit(name, recorded[work])
    ]:
        sys.exit("\n".join([*risen, "Find the cause with --profiles, or accept the new counts with --record."]))


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument(
        "--check", action="store_true", help=f"fail if a count is a tenth above that in {RECORDED.name}"
    )
    parser.add_argument("--record", action="store_true", help=f"write the counts to {RECORDED.name}")
    parser.add_argument("--profiles", type=Path, metavar="FOLDER", help="keep the profiles, for callgrind_annotate")
    parser.add_argument("--only", choices=["messages", "writes"], help="leave out the other kind of counts")
    options, recorded, machine = parser.parse_args(), json.loads(RECORDED.read_text()), platform.machine()
    if options.check and machine not in recorded:
        sys.exit(f"{RECORDED} has no counts for {machine}: add them with --record")
    measured = {} if options.only == "writes" else measure_messages(options.profiles)
    if options.only != "messages":
        measured |= amplification.measure()
    if options.record:
        RECORDED.write_text(json.dumps(recorded | {machine: recorded.get(machine, {}) | measured}, indent=2) + "\n")
    if options.check:
        check(measured, recorded[machine])


if __name__ == "__main__":
    main()
