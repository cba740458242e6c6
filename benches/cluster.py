"""Three nodes on loopback, for the scripts in this folder."""

import json
import secrets
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

MQTT, HTTP, PEER = 21883, 28080, 27400
URL = f"http://127.0.0.1:{HTTP}"


def playground(programs: Path, directory: Path, offset: int = 0) -> list[object]:
    """The command that runs them; a second cluster has an `offset` to all ports."""
    ports = ["--mqtt", MQTT + offset, "--http", HTTP + offset, "--peer", PEER + offset]
    return [programs / "banyan", "playground", "--data-dir", directory, *ports]


@contextmanager
def nodes(commands: Sequence[Sequence[object]], port: int, directory: Path) -> Iterator[None]:
    """Runs commands until the block ends; enters it when three nodes from `port` on are ready."""
    with open(directory / "nodes.log", "ab") as log:
        running = [subprocess.Popen(list(map(str, command)), stdout=log, stderr=log) for command in commands]
    try:
        deadline = time.monotonic() + 120
        while not all(is_ready(port + index) for index in range(3)):
            if time.monotonic() > deadline:
                sys.exit((directory / "nodes.log").read_text()[-3000:])
            time.sleep(0.1)
        yield
    finally:
        for process in running:
            process.terminate()
        for process in running:
            process.wait(30)


def is_ready(port: int) -> bool:
    try:
        urllib.request.urlopen(f"http://127.0.0.1:{port}/health/ready", timeout=2).close()
    except OSError:
        return False
    return True


def addresses(offset: int = 0) -> str:
    return ",".join(f"127.0.0.1:{MQTT + offset + index}" for index in range(3))


def write(programs: Path, arguments: str, offset: int = 0) -> Any:
    command = [str(programs / "banyan-bench"), "write", "--json", "--addresses", addresses(offset), *arguments.split()]
    return json.loads(subprocess.check_output(command))


def call(path: str, method: str = "GET", body: object = None, url: str = URL) -> Any:
    request = urllib.request.Request(url + path, json.dumps(body).encode() if body else None, method=method)
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def size(directory: Path) -> int:
    total = 0
    for file in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += file.stat().st_blocks * 512
    return total


def memory() -> str:
    with urllib.request.urlopen(f"{URL}/v1/cluster") as response:
        members = json.load(response)["members"]
    return "memory " + ", ".join(str((member["memory_bytes"] or 0) >> 20) for member in members) + " MiB"


def value(length: int) -> str:
    """A payload that is half random."""
    return secrets.token_urlsafe(length)[: length // 2].rjust(length, ".")


def spread(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"
