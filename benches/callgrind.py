"""Runs a node in Valgrind's Callgrind, which simulates a cache of 1 MiB, and reads its profiles."""

import re
import subprocess
import sys
from collections import Counter
from functools import cache
from pathlib import Path

CALLGRIND = "valgrind --quiet --tool=callgrind --instr-atstart=no --collect-systime=yes --compress-strings=no --separate-threads=yes"
CACHES = "--cache-sim=yes --I1=32768,8,64 --D1=32768,8,64 --LL=1048576,16,64"
EVENTS = {"instructions": ["Ir"], "cache misses": ["ILmr", "DLmr", "DLmw"], "system calls": ["sysCount"]}
# Functions are patterns for the beginning of their symbols, because versions of Valgrind demangle them differently.
# Both the allocator and the polls of a task are reached by calls that no compiler can inline.
CALLS = {
    "allocations": r"mi_(w[mz]alloc_small|(m|z|re)alloc(_aligned)?)$",
    "wake-ups": r"_RINvNtNtNtCs[^_]*_5tokio7runtime4task3raw4poll",
}
# The poll of a future that `Tasks::spawn` has wrapped. The name of that future follows.
SUPERVISED = r"_RNvX\w*?_12futures_util6future6futureINt\w{3}3Map"
# The tasks of which a node has one each, so that no further core helps them. Each is polled through a pointer too.
SERIAL_TASKS = {
    r"_RNCNCINvMNtNtNtCs[^_]*_8openraft4core2sm6worker.*11worker_loop": "instructions of apply",
    r"_RNCNCNvM\w*?_NtNtCs[^_]*_8openraft4core9raft_core.*7do_main": "instructions of Raft",
    SUPERVISED + r"NCNvNtNtCs[^_]*_16banyan_consensus6leader14proposal_queue3run": "instructions of proposals",
    SUPERVISED + r"NCNvM\w*?_13banyan_originNt\w{3,4}6Driver3run": "instructions of origin",
    SUPERVISED + r"NCNvM\w*?_13banyan_brokerNt\w{3,4}6Broker8dispatch": "instructions of dispatcher",
}
WORKER = r"12multi_thread6workerNt\w{3}7Context8run_task"


def wrapper(folder: Path) -> list[str]:
    """The command that runs a program, and writes its profiles to `folder`."""
    return [*CALLGRIND.split(), *CACHES.split(), "--demangle=no", f"--callgrind-out-file={folder}/profile"]


def control(process_id: int, command: str) -> None:
    subprocess.run(["vgdb", f"--pid={process_id}", *command.split()], check=True, capture_output=True)


@cache
def task_of(function: str) -> str | None:
    return next((task for pattern, task in SERIAL_TASKS.items() if re.match(pattern, function)), None)


def read_profile(profile: str) -> Counter[str]:
    names: list[str] = []
    totals: dict[str, int] = {}
    calls, called = Counter[str](), ""
    counts = dict.fromkeys(SERIAL_TASKS.values(), 0)
    lines = iter(profile.splitlines())
    for line in lines:
        if line.startswith("events:"):
            names = line.split()[1:]
        elif line.startswith("summary:"):
            totals = dict(zip(names, map(int, line.split()[1:]), strict=False))
        elif line.startswith("cfn="):
            called = line.removeprefix("cfn=").partition("'")[0]
        elif line.startswith("calls="):
            calls[called] += int(line.removeprefix("calls=").split()[0])
            if task := task_of(called):
                # The next line has a position, and the events within these calls.
                counts[task] += int(next(lines).split()[1 + names.index("Ir")])
    counts |= {name: sum(totals.get(event, 0) for event in events) for name, events in EVENTS.items()}
    for name, pattern in CALLS.items():
        counts[name] = sum(count for function, count in calls.items() if re.match(pattern, function))
    # Outside of Valgrind, reading the clock is no system call.
    counts["system calls"] -= sum(count for function, count in calls.items() if function.startswith("clock_gettime"))
    return Counter(counts)


def take_counts(folder: Path, work: str) -> Counter[str]:
    """Of the last dump. Only worker threads count, because the others write checkpoints by the clock."""
    counts = Counter[str]()
    for dumped in sorted(folder.glob("profile.*")):
        profile = dumped.read_text(errors="replace")
        if re.search(WORKER, profile):
            counts.update(read_profile(profile))
            dumped.rename(folder / dumped.name.replace("profile", work))
        else:
            dumped.unlink()
    if missing := [name for name in [*EVENTS, *CALLS] if not counts[name]]:
        sys.exit(
            f"no {missing[0]} were counted: the program needs its symbols, and the functions that callgrind.py names"
        )
    return counts
