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
    for line in profile.splitlines():
        if line.startswith("events:"):
            names = line.split()[1:]
        elif line.startswith("summary:"):
            totals = dict(zip(names, map(int, line.split()[1:]), strict=False))
        elif line.startswith("cfn="):
            called = line.removeprefix("cfn=").partition("'")[0]
        elif line.startswith("calls="):
            calls[called] += int(line.removeprefix("calls=").split()[0])
    counts = {name: sum(totals.get(event, 0) for event in events) for name, events in EVENTS.items()}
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
            counts += read_profile(profile)
            dumped.rename(folder / dumped.name.replace("profile", work))
        else:
            dumped.unlink()
    if missing := [name for name in [*EVENTS, *CALLS] if not counts[name]]:
        sys.exit(
            f"no {missing[0]} were counted: the program needs its symbols, and the functions that callgrind.py names"
        )
    return counts
