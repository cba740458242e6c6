#!/usr/bin/env python3
"""A user that floods a cluster under the limit of its role, and the memory of devices that log in.

Each experiment starts three new nodes whose rules apply. All together take five minutes.
"""

import json
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

from cluster import DIVIDED_CORES, MQTT, NODES, URL, addresses, metric, started, until
from packets import packet, text
from script import new_parser, program, report, run_experiments, sized
from users import PASSWORD, Admin

from clients import lasting, write

WRITES_PER_S = 100
DEVICES = sized(15_000, 30)


def flood(rounds: int) -> None:
    """p99 of 1,000 writes/s while another user writes as fast as it can, as a ratio to that without it"""
    load = f"--rate {sized(1_000, 50)} --topics 1000 {lasting(4, 1)}"
    rates = {"limited": f"{WRITES_PER_S}/s", "unlimited": "none"}
    quiet, flooded = [], {name: list[float]() for name in rates}
    with started(DIVIDED_CORES):
        (token,) = secure(1)
        for _ in range(rounds):
            quiet.append(write(load)["latency_us"]["p99"])
            for name, rate in rates.items():
                administer("role", "limit", "device", "--writes", rate)
                with flooding(token):
                    flooded[name].append(write(load)["latency_us"]["p99"])
    report("p99 without a flood, µs", *quiet)
    for name, times in flooded.items():
        report(f"{name} flood / none", *(one / other for one, other in zip(times, quiet, strict=True)))


def memory(rounds: int) -> None:
    """connected devices, each with its own user and token"""
    sizes = []
    for _ in range(min(rounds, 3)):
        with started(DIVIDED_CORES), tempfile.NamedTemporaryFile("w") as logins:
            print(*secure(DEVICES), sep="\n", file=logins, flush=True)
            before = resident_kib()
            command = f"connect --addresses {addresses()} --connections {DEVICES} --logins {logins.name} --idle 600"
            with subprocess.Popen([program("banyan-bench"), *command.split()]) as devices:
                try:
                    until(lambda: sum(metric('banyan_connections{listener="mqtt"}', node) for node in NODES) >= DEVICES)
                    sizes.append((resident_kib() - before) / DEVICES)
                finally:
                    devices.kill()
    report("memory for each, all nodes together, KiB", *sizes)


def resident_kib() -> float:
    # The allocator returns free memory after some seconds.
    time.sleep(sized(12, 0))
    return sum(metric("process_resident_memory_bytes", node) for node in NODES) / 1024


def secure(user_count: int) -> list[str]:
    """Returns a token for each new user of the role `device`. Anonymous clients may write too."""
    admin = Admin("allow write bench/#", "allow monitor")
    admin.add_role("device", "allow write devices/%u/#")

    def add_user(number: int) -> str:
        admin.call(f"/v1/security/users/device-{number}", "PUT", {"roles": ["device"]})
        token = admin.call("/v1/security/tokens", "POST", {"user": f"device-{number}", "rules": ["allow write #"]})
        return str(token["token"])

    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(add_user, range(user_count)))


def administer(*arguments: str) -> None:
    command = [program("banyanctl"), "--endpoint", URL, "--login", "admin", *arguments]
    subprocess.run(command, input=PASSWORD.encode(), capture_output=True, check=True)


@contextmanager
def flooding(token: str) -> Iterator[None]:
    """Four connections of MQTT 3.1.1 at each node send retained messages, and wait for no acknowledgement."""
    connect = packet(0x10, text("MQTT") + bytes([4, 0x82, 0, 0]) + text("") + text(token))
    messages = packet(0x31, text("devices/device-0/noise") + json.dumps("x" * 64).encode()) * 1_000

    def send(connection: socket.socket) -> None:
        with suppress(OSError):
            while True:
                connection.sendall(messages)

    connections = [socket.create_connection(("127.0.0.1", MQTT + node)) for node in NODES for _ in range(4)]
    for connection in connections:
        connection.sendall(connect)
        if connection.recv(4) != b"\x20\x02\0\0":
            raise ConnectionRefusedError("the flooding user was not admitted")
    with ThreadPoolExecutor(len(connections)) as pool:
        pool.map(send, connections)
        try:
            yield
        finally:
            for connection in connections:
                # A reset discards what the node has not read yet.
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                connection.shutdown(socket.SHUT_RDWR)
                connection.close()


if __name__ == "__main__":
    run_experiments(new_parser(__doc__), flood, memory, rounds=7)
