"""The memory and the CPU time of a node together with the processes of its functions."""

import os
import re
import signal
import subprocess
import threading
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path

PART = re.compile(r'^banyan_memory_bytes\{part="([^"]+)"\} (\S+)', re.MULTILINE)
# A throttled node runs for this long between two stops.
SLICE_S = 0.02
# It can use the CPU time that it has saved during this time.
SAVING_S = 0.1


@dataclass
class Sample:
    """Sizes are bytes."""

    at_s: float
    resident: int
    # Also counts what the node had between two samples.
    peak: int
    threads: int
    # Empty if the node has not reported them.
    parts: dict[str, float]

    def __str__(self) -> str:
        sizes = {"resident": self.resident, "sum": sum(self.parts.values())} | dict(sorted(self.parts.items()))
        return f"{self.at_s:4.0f} s " + " ".join(f"{name}={size / 2**20:.0f}" for name, size in sizes.items())


def read(pid: int, name: str) -> str:
    """A file of /proc; empty if the process has ended."""
    try:
        return Path(f"/proc/{pid}/{name}").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def children(pid: int) -> list[int]:
    tasks = os.listdir(f"/proc/{pid}/task")
    return [int(child) for task in tasks for child in read(pid, f"task/{task}/children").split()]


def status(pid: int, name: str) -> int:
    found = re.search(rf"^{name}:\s+(\d+)", read(pid, "status"), re.MULTILINE)
    return int(found[1]) if found else 0


def cpu_s(pid: int) -> float:
    """Includes the children that have ended."""
    return sum(map(int, read(pid, "stat").rpartition(")")[2].split()[11:15])) / os.sysconf("SC_CLK_TCK")


def sample_each_second(node: subprocess.Popen[bytes], url: str, seconds: int) -> Iterator[Sample]:
    """Ends early with the node."""
    began = time.monotonic()
    while time.monotonic() < began + seconds:
        time.sleep(1 - (time.monotonic() - began) % 1)
        parts = {}
        with suppress(OSError, HTTPException), urllib.request.urlopen(f"{url}/metrics", timeout=5) as response:
            parts = {part: float(size) for part, size in PART.findall(response.read().decode())}
        if node.poll() is not None:
            return
        functions = sum(status(child, "VmRSS") for child in children(node.pid))
        resident, peak = ((status(node.pid, name) + functions) << 10 for name in ("VmRSS", "VmHWM"))
        if resident:
            yield Sample(time.monotonic() - began, resident, peak, status(node.pid, "Threads"), parts)


@contextmanager
def throttled(node: subprocess.Popen[bytes], share: float | None) -> Iterator[None]:
    """Limits the node to `share` processors during the block. Its functions count, and wait while it is stopped."""
    is_over = threading.Event()

    def throttle(share: float) -> None:
        pids, listed_at = [node.pid, *children(node.pid)], time.monotonic()
        allowed_s, at = sum(map(cpu_s, pids)), time.monotonic()
        while not is_over.wait(SLICE_S):
            if (now := time.monotonic()) > listed_at + 1:
                with suppress(FileNotFoundError):
                    pids, listed_at = [node.pid, *children(node.pid)], now
            used_s = sum(map(cpu_s, pids))
            allowed_s, at = min(allowed_s + (now - at) * share, used_s + SAVING_S * share), now
            if used_s > allowed_s:
                node.send_signal(signal.SIGSTOP)
                is_over.wait((used_s - allowed_s) / share)
                node.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=throttle, args=[share])
    if share:
        thread.start()
    try:
        yield
    finally:
        is_over.set()
        if share:
            thread.join()
