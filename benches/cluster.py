"""Nodes on loopback, usually three, for the scripts in this folder."""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from script import program

MQTT, HTTP, PEER = 21883, 28080, 27400
URL = f"http://127.0.0.1:{HTTP}"
NODES = range(3)
# Added to all ports of a second cluster.
OFFSET = 10
LIMIT_BYTES = 512 << 20
# Gives each node a third of the cores, as the playground does.
DIVIDED_CORES = {"TOKIO_WORKER_THREADS": str(max(1, (os.cpu_count() or 1) // len(NODES)))}


@dataclass
class Cluster:
    directory: Path
    variables: dict[str, str]
    offset: int
    cgroups: Sequence[Path]
    size: int
    # The command that runs each node's program.
    wrapper: Sequence[str]
    nodes: dict[int, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start(self, *nodes: int) -> float:
        """Returns the seconds until they are ready."""
        members = ",".join(f"{member + 1}@127.0.0.1:{PEER + self.offset + member}" for member in range(self.size))
        for node in nodes:
            command = [
                *self.wrapper,
                program("banyan"),
                f"--data-dir={self.directory / str(node)}",
                f"--node-id={node + 1}",
            ]
            command += ["--bootstrap", f"--members={members}", "--disk-reserve-bytes=0"]
            for listener, port in ("mqtt", MQTT), ("http", HTTP), ("peer", PEER):
                command.append(f"--{listener}=127.0.0.1:{port + self.offset + node}")
            if self.cgroups:
                command = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', str(self.cgroups[node]), *command]
            with open(self.directory / "nodes.log", "ab") as log:
                self.nodes[node] = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | self.variables)
        return until(lambda: all(map(self.is_ready, nodes)))

    def stop(self, *nodes: int, by: signal.Signals = signal.SIGKILL) -> None:
        for node in nodes:
            self.nodes[node].send_signal(by)
        for node in nodes:
            self.nodes[node].wait()

    def restart(self, *nodes: int) -> float:
        """Returns the seconds from their start until they are ready."""
        self.stop(*nodes, by=signal.SIGTERM)
        return self.start(*nodes)

    @contextmanager
    def paused(self) -> Iterator[None]:
        for process in self.nodes.values():
            process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for process in self.nodes.values():
                process.send_signal(signal.SIGCONT)

    def is_ready(self, node: int) -> bool:
        if self.nodes[node].poll() is not None:
            sys.exit(f"node {node + 1} has ended with {self.nodes[node].returncode}")
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{HTTP + self.offset + node}/health/ready", timeout=10).close()
        except OSError:
            return False
        return True

    def has_latest_level(self) -> bool:
        # The log comes first: if the ports are in use, another cluster would answer.
        if "feature level changed" not in (self.directory / "nodes.log").read_text():
            return False
        members = call("/v1/cluster", url=f"http://127.0.0.1:{HTTP + self.offset}")["members"]
        return all(member["feature_level"] == member["feature_level_max"] for member in members)

    def disk_bytes(self, node: int) -> int:
        total = 0
        for file in (self.directory / str(node)).rglob("*"):
            with suppress(FileNotFoundError):
                total += file.stat().st_blocks * 512
        return total

    def peak_mib(self) -> int:
        """The most resident memory that any node has had since its start."""
        statuses = (Path(f"/proc/{node.pid}/status").read_text() for node in self.nodes.values())
        return max(int(status.split("VmHWM:")[1].split()[0]) for status in statuses) >> 10


@contextmanager
def started(
    variables: dict[str, str] | None = None,
    offset: int = 0,
    cgroups: Sequence[Path] = (),
    size: int = len(NODES),
    wrapper: Sequence[str] = (),
) -> Iterator[Cluster]:
    """A new cluster, which ends with the block."""
    with tempfile.TemporaryDirectory(prefix="banyan-bench-") as name:
        cluster = Cluster(Path(name), variables or {}, offset, cgroups, size, wrapper)
        try:
            cluster.start(*range(size))
            until(cluster.has_latest_level)
            yield cluster
        except BaseException:
            if cluster.nodes:
                print((cluster.directory / "nodes.log").read_text()[-3000:], file=sys.stderr)
            raise
        finally:
            cluster.stop(*cluster.nodes)


@contextmanager
def limited(parent: Path | None, limit_bytes: int = LIMIT_BYTES) -> Iterator[list[Path]]:
    """A control group for each node, with `limit_bytes` of memory; none without a parent."""
    groups = [parent / f"banyan-{os.getpid()}-{node}" for node in NODES] if parent else []
    try:
        for group in groups:
            group.mkdir()
            limit = "memory.max" if (group / "memory.max").exists() else "memory.limit_in_bytes"
            (group / limit).write_text(str(limit_bytes))
        yield groups
    finally:
        # The processes of functions end shortly after their node.
        until(lambda: not any((group / "cgroup.procs").read_text() for group in groups if group.exists()))
        for group in filter(Path.exists, groups):
            group.rmdir()


def until(condition: Callable[[], bool]) -> float:
    """Returns the seconds that it has waited."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() > began + 120:
            raise TimeoutError("no result within two minutes")
        time.sleep(0.05)
    return time.monotonic() - began


def addresses(nodes: Sequence[int] = NODES, offset: int = 0) -> str:
    return ",".join(f"127.0.0.1:{MQTT + offset + node}" for node in nodes)


def call(path: str, method: str = "GET", body: object = None, url: str = URL, login: str = "") -> Any:
    """`login` is the header `Authorization`."""
    headers = {"Authorization": login} if login else {}
    request = urllib.request.Request(url + path, json.dumps(body).encode() if body else None, headers, method=method)
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def metric(name: str, node: int = 0) -> float:
    with urllib.request.urlopen(f"http://127.0.0.1:{HTTP + node}/metrics") as response:
        return next(float(line.split()[1]) for line in response if line.startswith(f"{name} ".encode()))


def cpu_s() -> float:
    return sum(metric("process_cpu_seconds_total", node) for node in NODES)


def memory_mib() -> list[int]:
    return [int(metric("process_resident_memory_bytes", node)) >> 20 for node in NODES]


def rate(counter: Callable[[], float], seconds: float) -> float:
    before = counter()
    time.sleep(seconds)
    return (counter() - before) / seconds
