#!/usr/bin/env python3
"""The CPU time that one node needs to change a user or to delete a token, with few and with many connections of other users."""

import itertools
import json
import resource
import socket
import statistics
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from cluster import MQTT, started
from script import new_parser, report, run_experiments, sized
from users import Admin, Http

CONNECTIONS = sized((500, 5_000), (5, 50))
# Changes are spread over a period, so that the time includes the work that they cause later.
PERIOD_S = sized(3.0, 0.2)
CHANGES = sized((60, 600), (2,))


def cpu_ms(pid: int) -> float:
    return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e6


def packet(first: int, *parts: bytes | str) -> bytes:
    body = b"".join(len(part).to_bytes(2) + part.encode() if isinstance(part, str) else part for part in parts)
    assert len(body) < 128
    return bytes([first, len(body)]) + body


def ask(admin: Http, method: str, path: str, body: object = None) -> dict[str, str]:
    status, answer = admin.ask(method, f"/v1/security/{path}", body)
    assert status < 300, answer
    return dict(json.loads(answer or "{}"))


def add_token(admin: Http, user: str) -> dict[str, str]:
    return ask(admin, "POST", "tokens", {"user": user, "rules": ["allow read,write #"]})


def connect(admin: Http, name: str) -> socket.socket:
    """A new user, whose client has subscribed to its topics."""
    ask(admin, "PUT", f"users/{name}", {"roles": ["device"]})
    client = socket.create_connection(("127.0.0.1", MQTT), timeout=60)
    client.sendall(packet(0x10, "MQTT", b"\x04\x82\x00\x00", name, add_token(admin, name)["token"]))
    assert client.recv(4) == b"\x20\x02\x00\x00"
    client.sendall(packet(0x82, b"\x00\x01", f"devices/{name}/#", b"\x01"))
    assert client.recv(5) == b"\x90\x03\x00\x01\x01"
    return client


def period_ms(pid: int, change: Callable[[], object], count: int) -> float:
    """The CPU time of a period with `count` calls of `change`, and of the second and a half after it."""
    before, began = cpu_ms(pid), time.monotonic()
    for number in range(1, count + 1):
        change()
        time.sleep(max(0, began + PERIOD_S * number / count - time.monotonic()))
    time.sleep(PERIOD_S / 2)
    return cpu_ms(pid) - before


def changes(rounds: int) -> None:
    """CPU time of each change beyond that of the idle node, in milliseconds."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with started(size=1) as cluster, ExitStack() as clients:
        pid, admin, numbers = cluster.nodes[0].pid, Http(Admin().token), itertools.count()
        ask(admin, "PUT", "roles/device", {"rules": ["allow read,write devices/%u/#"]})
        kinds: dict[str, Callable[[], object]] = {
            "user": lambda: ask(
                admin, "PUT", "users/d0", {"roles": ["device"], "attributes": {"n": str(next(numbers))}}
            ),
            "token": lambda: ask(admin, "DELETE", f"tokens/{add_token(admin, 'd0')['id']}"),
        }
        medians: dict[str, list[float]] = {}
        for first, count in itertools.pairwise((0, *CONNECTIONS)):
            for number in range(first, count):
                clients.enter_context(connect(admin, f"d{number}"))
            for calls, (kind, change) in itertools.product(CHANGES, kinds.items()):
                name = f"{kind}_at_{calls / PERIOD_S:.0f}_per_s"
                extra = [period_ms(pid, change, calls) - period_ms(pid, lambda: None, calls) for _ in range(rounds)]
                report(f"{name}_with_{count}_ms", *(each / calls for each in extra))
                medians.setdefault(name, []).append(statistics.median(extra))
        for name, (few, many) in medians.items():
            report(f"{name}_many_to_few", many / few)


if __name__ == "__main__":
    run_experiments(new_parser(__doc__), changes, rounds=3)
