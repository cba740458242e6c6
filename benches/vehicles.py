"""The fleet that queries.py measures, the sizes of its experiments, and queries of that fleet."""

import argparse
import atexit
import json
import math
import os
import random
import shutil
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from cluster import HTTP, Cluster, metric, rate, started
from script import sized
from users import Http

from clients import import_lines

sizes = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
sizes.add_argument("--devices", type=int, default=sized(100_000, 500), help="each has four topics")
sizes.add_argument("--fleets", type=Path, help="keeps the loaded devices for later runs; one folder for each program")
sizes.add_argument("--rate", type=int, default=sized(5_000, 100), help="live and dashboards: writes per second")
sizes.add_argument("--followers", type=int, default=sized(100, 4), help="live: the number of queries")
sizes.add_argument("--over", choices=("city", "fleet"), help="live: only the queries of one city each, or of all")
sizes.add_argument("--seconds", type=float, default=sized(15, 1), help="live and crowd: of each measurement")
sizes.add_argument("--crowd", type=int, default=sized(1_000, 10), help="crowd: queries at once")
sizes.add_argument("--cgroup", type=Path, help="crowd: a control group in which the node gets one with 512 MiB")
sizes.add_argument("--shaped", type=int, default=sized(10_000, 300), help="shapes: the devices of each")
sizes.add_argument("--shape", choices=("4 topics", "40 topics", "60 fields"), help="shapes and instructions: only this")
sizes.add_argument("--profiles", type=Path, help="instructions: a folder that keeps them, for callgrind_annotate")
SIZES = sizes.parse_known_args()[0]

CITIES = [f"city-{number:02}" for number in range(100)]
FLEET = "fleet/+/+"
# The bounds of the pauses of the libraries.
FIRST_PAUSE_S, PAUSE_S_MAX = 0.2, 30


def root(device: int) -> str:
    return f"fleet/{CITIES[device % len(CITIES)]}/v{device:07}"


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def state(chance: random.Random) -> dict[str, Any]:
    """The battery is at least 1, so a probe with 0 is first in every order."""
    return {
        "battery": chance.randrange(10, 1_000) / 10,
        "speed": chance.randrange(26),
        "lat": round(chance.uniform(47, 55), 5),
        "lon": round(chance.uniform(6, 15), 5),
        "locked": chance.random() < 0.7,
        "odometer": chance.randrange(9_000_000),
        "firmware": f"2.{chance.randrange(8)}.1",
    }


def vehicle(device: int) -> dict[str, Any]:
    """The same object in every run."""
    chance = random.Random(device)
    return {
        "meta": {
            "plate": f"B-{device:06}",
            "model": chance.choice(("scooter-s2", "scooter-s3", "cargo-bike")),
            "serial": chance.randbytes(8).hex(),
            "owner": f"customer-{chance.randrange(500)}",
        },
        "state": state(chance),
        "desired": {"firmware": "2.7.1", "interval": chance.choice((5, 30, 60)), "speed_max": 25, "locked": True},
        "presence": {"online": chance.random() < 0.9, "since": 1_790_000_000 + device, "client_id": f"v{device:07}"},
    }


@cache
def fleets_folder() -> Path:
    if SIZES.fleets:
        return Path(SIZES.fleets)
    folder = tempfile.mkdtemp(prefix="banyan-fleets-")
    atexit.register(shutil.rmtree, folder)
    return Path(folder)


def stored_fleet(devices: int, offset: int) -> Path:
    """The data directory of a node that has the devices. It contains the node's address, which depends on `offset`."""
    folder = fleets_folder() / f"{devices}-{offset}"
    if not folder.exists():
        with started(offset=offset, size=1) as cluster:
            lines = (
                {"topic": f"{root(device)}/{name}", "payload": compact(value)}
                for device in range(devices)
                for name, value in vehicle(device).items()
            )
            import_lines(lines, f"http://127.0.0.1:{HTTP + offset}")
            wait_until_idle(offset)
            cluster.stop(0, by=signal.SIGTERM)
            shutil.move(cluster.directory / "0", folder)
    return folder


@contextmanager
def fleet_node(
    devices: int, offset: int = 0, cgroups: Sequence[Path] = (), variables: dict[str, str] | None = None
) -> Iterator[Cluster]:
    """One node that has started with a copy of the stored devices, and has finished its compactions."""
    stored = stored_fleet(devices, offset)
    with started(variables, offset, cgroups, size=1) as cluster:
        cluster.stop(0)
        shutil.rmtree(cluster.directory / "0")
        shutil.copytree(stored, cluster.directory / "0")
        # Otherwise the kernel would write the copy during the measurement.
        os.sync()
        cluster.start(0)
        wait_until_idle(offset)
        yield cluster


def wait_until_idle(offset: int = 0) -> None:
    while rate(lambda: metric("process_cpu_seconds_total", offset), sized(1, 0.01)) > sized(0.2, math.inf):
        pass


def column_bytes() -> float | None:
    """None if the program has no columns."""
    try:
        return metric('banyan_memory_bytes{part="columns"}')
    except StopIteration:
        return None


def query(roots: str, **parameters: object) -> str:
    return "/v1/objects?" + urlencode({"filter": roots, **parameters}, quote_via=quote)


FIRST_50 = query(FLEET, order_by="$.state.battery", limit=50)


def by_serial(serial: str) -> str:
    return query(FLEET, where="$.meta.serial == :serial", params=compact({"serial": serial}))


def low_batteries(roots: str, below: float = 20, **parameters: object) -> str:
    condition = {"where": "$.state.battery < :limit", "params": compact({"limit": below})}
    return query(roots, **condition, order_by="$.state.battery", limit=50, **parameters)


def get(api: Http, path: str) -> bytes:
    status, body = api.ask("GET", path)
    if status != 200:
        sys.exit(f"GET {path} has returned {status}: {body.decode()}")
    return body


def is_temporary(status: int) -> bool:
    """Whether the libraries repeat a query. 0 stands for a lost connection."""
    return status in (0, 429) or status >= 500


def pauses() -> Iterator[float]:
    """The seconds that the libraries wait after each temporary failure."""
    longest = FIRST_PAUSE_S
    while True:
        yield random.uniform(0, longest)
        longest = min(2 * longest, PAUSE_S_MAX)


def request(path: str, token: str = "") -> bytes:
    """With HTTP/1.0 the body has no chunks, so its bytes can be searched as they arrive."""
    login = f"Authorization: Bearer {token}\r\n" if token else ""
    return f"GET {path} HTTP/1.0\r\nHost: 127.0.0.1\r\n{login}\r\n".encode()


class QueryError(Exception):
    """The node has refused a query, or ended a live one."""


class LiveQuery:
    """A connection that has received its first result."""

    def __init__(self, path: str, token: str = "", offset: int = 0, timeout_s: float = 60) -> None:
        self.socket = socket.create_connection(("127.0.0.1", HTTP + offset), timeout_s)
        self.socket.sendall(request(f"{path}&feed=continuous", token))
        self.rest = b""
        answer = b""
        try:
            while b'"reset":true' not in answer:
                answer += self.receive()
        except QueryError as error:
            self.close()
            raise QueryError(f"{answer.decode()}{error}") from None
        self.first = json.loads(answer.partition(b"\r\n\r\n")[2].splitlines()[0])

    def receive(self) -> bytes:
        """Reads once, and returns the lines that are complete now."""
        data = self.socket.recv(1 << 16)
        if not data:
            raise QueryError(self.rest.decode() or "the node has closed the connection")
        lines, newline, self.rest = (self.rest + data).rpartition(b"\n")
        if (error := lines.find(b'{"error":')) >= 0:
            raise QueryError(lines[error:].decode())
        return lines + newline

    def wait_for(self, text: str) -> None:
        # Heartbeats keep the timeout of the socket from ending this.
        deadline = time.monotonic() + 60
        while text.encode() not in self.receive():
            if time.monotonic() > deadline:
                raise QueryError(f"no update with {text} within a minute")

    def close(self) -> None:
        self.socket.close()
