"""Writers and devices for the nodes of cluster.py."""

import json
import secrets
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from cluster import MQTT, NODES, URL, addresses, metric, until
from script import program, report, sized


def write(arguments: str, offset: int = 0, nodes: Sequence[int] = NODES) -> Any:
    command = f"write --json --addresses {addresses(nodes, offset)} {arguments}"
    return json.loads(subprocess.check_output([program("banyan-bench"), *command.split()]))


def lasting(seconds: float, warmup: float) -> str:
    """The arguments for the duration of `write`. The smallest size is a count: in a short time, slow nodes may acknowledge nothing."""
    return sized(f"--seconds {seconds} --warmup {warmup}", "--count 100 --warmup 0")


def publish(topic: str) -> None:
    subprocess.run(f"mosquitto_pub -p {MQTT} -q 1 -t {topic} -m open".split(), check=True)


def import_lines(lines: Iterator[Mapping[str, object]], url: str = URL) -> None:
    text = "\n".join(map(json.dumps, lines)).encode()
    subprocess.run([program("banyanctl"), "--endpoint", url, "import"], input=text, capture_output=True, check=True)


def fleet(arguments: str) -> Any:
    result = json.loads(
        subprocess.check_output([program("banyan-bench"), "fleet", "--addresses", addresses(), *arguments.split()])
    )
    if result["errors"]:
        sys.exit(f"devices failed: {result}")
    return result


@contextmanager
def staying(node: int, first: int, count: int) -> Iterator[dict[str, Any]]:
    """Devices that are connected during the block."""
    expected = metric("banyan_subscriptions", node) + 2 * count
    with beside(f"fleet --stay --addresses {addresses([node])} --first {first} --devices {count}") as result:
        until(lambda: metric("banyan_subscriptions", node) >= expected)
        yield result


@contextmanager
def writing(per_s: int, nodes: Sequence[int] = NODES) -> Iterator[dict[str, Any]]:
    """Writes to 10 topics during the block."""
    load = f"--addresses {addresses(nodes)} --rate {sized(per_s, 20)} --topics 10 --warmup 0 --seconds 3600"
    with beside(f"write --json {load}") as result:
        time.sleep(1.5)
        yield result


@contextmanager
def beside(arguments: str) -> Iterator[dict[str, Any]]:
    """Runs banyan-bench during the block, and fills in its result after it."""
    result: dict[str, Any] = {}
    process = subprocess.Popen([program("banyan-bench"), *arguments.split()], stdout=subprocess.PIPE)
    try:
        yield result
    finally:
        process.send_signal(signal.SIGINT)
    result.update(json.loads(process.communicate()[0]))


def report_writes(name: str, writes: dict[str, Any]) -> None:
    failed = writes["unacknowledged"] + sum(writes["refused"].values()) + sum(writes["connection_errors"].values())
    report(f"{name}: failed writes", failed)
    report(f"{name}: slowest write, s", writes["latency_us"]["max"] / 1e6)


def value(length: int) -> str:
    """A payload that is half random."""
    return secrets.token_urlsafe(length)[: length // 2].rjust(length, ".")
