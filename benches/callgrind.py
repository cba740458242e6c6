"""Runs a node in Valgrind's Callgrind, which simulates a cache of 1 MiB, and reads its profiles."""

import subprocess
import sys
from collections import Counter
from pathlib import Path

CALLGRIND = "valgrind --quiet --tool=callgrind --instr-atstart=no --collect-systime=yes --compress-strings=no --separate-threads=yes"
CACHES = "--cache-sim=yes --I1=32768,8,64 --D1=32768,8,64 --LL=1048576,16,64"
EVENTS = {"instructions": ["Ir"], "cache misses": ["ILmr", "DLmr", "DLmw"], "system calls": ["sysCount"]}
# Both the allocator and the polls of a task are reached by calls that no compiler can inline.
CALLS = {
    "allocations": (
        *("mi_wmalloc_small", "mi_malloc", "mi_malloc_aligned"),
        *("mi_wzalloc_small", "mi_zalloc", "mi_zalloc_aligned"),
        *("mi_realloc", "mi_realloc_aligned"),
    ),
    "wake-ups": ("tokio::runtime::task::raw::poll",),
}
# The tasks of which a node has one each, so that no further core helps them. Each is polled through a pointer too.
SERIAL_TASKS = {
    "openraft::core::sm::worker::Worker<C,SM>::worker_loop::{{closure}}::{{closure}}": "instructions of apply",
    "openraft::core::raft_core::RaftCore<C,NF,LS,SM>::do_main::{{closure}}::{{closure}}": "instructions of Raft",
    "banyan_consensus::leader::proposal_queue::run::{{closure}}": "instructions of proposals",
    "banyan_origin::Driver::run::{{closure}}": "instructions of origin",
    "banyan_broker::Broker::dispatch::{{closure}}": "instructions of dispatcher",
}
WORKER = "tokio::runtime::scheduler::multi_thread::worker::Context::run_task"


def wrapper(folder: Path) -> list[str]:
    """The command that runs a program, and writes its profiles to `folder`."""
    return [*CALLGRIND.split(), *CACHES.split(), f"--callgrind-out-file={folder}/profile"]


def control(process_id: int, command: str) -> None:
    subprocess.run(["vgdb", f"--pid={process_id}", *command.split()], check=True, capture_output=True)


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
            if task := SERIAL_TASKS.get(called):
                # The next line has a position, and the events within these calls.
                counts[task] += int(next(lines).split()[1 + names.index("Ir")])
    counts |= {name: sum(totals.get(event, 0) for event in events) for name, events in EVENTS.items()}
    counts |= {name: sum(calls[function] for function in functions) for name, functions in CALLS.items()}
    # Outside of Valgrind, reading the clock is no system call.
    counts["system calls"] -= sum(count for function, count in calls.items() if function.startswith("clock_gettime"))
    return Counter(counts)


def take_counts(folder: Path, work: str) -> Counter[str]:
    """Of the last dump. Only worker threads count, because the others write checkpoints by the clock."""
    counts = Counter[str]()
    for dumped in sorted(folder.glob("profile.*")):
        profile = dumped.read_text(errors="replace")
        if WORKER in profile:
            counts.update(read_profile(profile))
            dumped.rename(folder / dumped.name.replace("profile", work))
        else:
            dumped.unlink()
    if missing := [name for name in [*EVENTS, *CALLS] if not counts[name]]:
        sys.exit(
            f"no {missing[0]} were counted: the program needs its symbols, and the functions that callgrind.py names"
        )
    return counts
