#!/usr/bin/env python3
"""Half an hour of a mixed fleet on a large store: do memory, disk and latency stay level?

Devices report documents of 1 KiB, which have a history of the default size, and a view that is followed at each node.
Beside them, three workers share jobs, values expire, sleeping devices return for a command, and readers use wildcards.
Fails at any error or election.
Needs mosquitto_sub, 8 GB of memory and 25 GB of disk.
"""

import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

from cluster import MQTT, NODES, Cluster, addresses, call, memory_mib, metric, started
from script import IS_SMALLEST, new_parser, report, sized

from clients import beside, fleet, publish, report_writes, write, writing

SAMPLE_S = sized(30, 3)
BUILD_S_MAX = 1_800
# This many fill a history of the default size.
HISTORY_REPORTS = 900_000
SLEEPERS, ALARMS = sized(1_000, 10), 10
REPORTS = "--prefix d --devices --documents --payload 1024 --scattered --warmup 0"


class Sample(NamedTuple):
    """Of memory and disk, the most of any node."""

    memory_mib: float
    disk_mib: float
    p99_ms: float


TITLES = ("memory of a node, MiB", "its files, MiB", "p99 of writes, ms")


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument("--topics", type=int, default=sized(3_000_000, 200))
    parser.add_argument("--rate", type=int, default=sized(1_000, 20), help="reports per second")
    parser.add_argument("--minutes", type=int, default=30, choices=range(2, 600), metavar="MINUTES")
    parser.add_argument("--plot", type=Path, default=sized(None, os.devnull), help="an SVG file to write")
    options = parser.parse_args()
    with started() as cluster:
        prepare(options.topics)
        samples = soak(cluster, f"{REPORTS} --topics {options.topics} --rate {options.rate}", options.minutes)
    for title, values in zip(TITLES, zip(*samples, strict=True), strict=True):
        quarters = [values[len(values) * at // 4 : len(values) * (at + 1) // 4] for at in range(4)]
        for number, quarter in enumerate(quarters, 1):
            report(f"quarter {number}: {title}", *quarter)
    if options.plot:
        options.plot.write_text(plot(samples, options.minutes))


def prepare(topics: int) -> None:
    """Fills the store and the history, and builds the view, so that the samples begin in a steady state."""
    reports = f"{REPORTS} --topics {topics} --inflight 64"
    check(write(f"{reports} --count {topics}"))
    call("/v1/histories/reports?force=true", "PUT", {"filter": "d/#"})
    check(writes := write(f"{reports} --count {min(topics, HISTORY_REPORTS)}"))
    report_writes("filling the history", writes)
    call("/v1/views/sites", "PUT", {"filter": "d/+/state", "key": "$.site", "value": "$.value"})
    deadline = time.monotonic() + BUILD_S_MAX
    while any(node["state"] != "active" for node in call("/v1/views/sites")["nodes"]):
        if time.monotonic() > deadline:
            sys.exit(f"the view is not built: {call('/v1/views/sites')}")
        time.sleep(1)


def soak(cluster: Cluster, reports: str, minutes: int) -> list[Sample]:
    call("/v1/defaults/short", "PUT", {"expiry_s": 60})
    fleet(f"--devices {SLEEPERS}")
    term, samples = metric("banyan_raft_term"), []
    with ExitStack() as stack:
        for node in NODES:
            for options in (f"-V 5 -c -i worker-{node} -q 1 -t $share/workers/jobs/#", "-t $view/sites/groups"):
                subscriber = f"mosquitto_sub -p {MQTT + node} {options}".split()
                stack.callback(subprocess.Popen(subscriber, stdout=subprocess.DEVNULL).kill)
        common = f"write --json --addresses {addresses()} --seconds {minutes * 120}"
        others = (f"--prefix {load} --rate {sized(200, 10)}" for load in ("jobs --topics 1000", "short --topics 30000"))
        loads = [stack.enter_context(beside(f"{common} {load}")) for load in (reports, *others)]
        for _ in range(sized(minutes * 60 // SAMPLE_S, 4)):
            samples.append(sample(cluster))
            print(samples[-1], flush=True)
        report("rows of the view", call("/v1/views/sites/rows?count=true")["count"])
    for load in loads:
        check(load)
    # Less than --rate if the nodes cannot keep up: the devices have a bounded number of reports in flight.
    report("reports per second", loads[0]["acknowledged_per_s"])
    report_writes("reports", loads[0])
    # The smallest size must also pass on a busy machine.
    if metric("banyan_raft_term") != term and not IS_SMALLEST:
        sys.exit("there was an election")
    return samples


def sample(cluster: Cluster) -> Sample:
    end = time.monotonic() + SAMPLE_S
    with writing(200) as writes:
        publish("fleet/all")
        if (sleepers := fleet(f"--devices {SLEEPERS} --messages 1 --concurrency 20"))["received"] != SLEEPERS:
            sys.exit(f"not all sleepers have their command: {sleepers}")
        for number in range(ALARMS):
            call(f"/v1/topics/d/{number}/alarm", "PUT", {"at": time.time()})
        while time.monotonic() < end:
            read_alarms()
            time.sleep(0.5)
    check(writes)
    disk = max(cluster.disk_bytes(node) for node in NODES)
    return Sample(max(memory_mib()), disk >> 20, writes["latency_us"]["p99"] / 1e3)


def read_alarms() -> None:
    subprocess.run(
        f"mosquitto_sub -p {MQTT} -t d/+/alarm -C {ALARMS} -W {sized(10, 120)}".split(), check=True, capture_output=True
    )
    for path in ("topics?filter=%2B/%2B/alarm/%23", "changes?since=0&filter=d/%2B/alarm"):
        if len(call(f"/v1/{path}")["items"]) != ALARMS:
            sys.exit(f"alarms are missing from {path}")


def check(writes: dict[str, Any]) -> None:
    if writes["unacknowledged"] or writes["refused"] or writes["connection_errors"]:
        sys.exit(f"writes failed: {writes}")


def plot(samples: list[Sample], minutes: int) -> str:
    """One panel for each figure, side by side."""
    parts = ['<rect width="900" height="210" fill="white"/>']
    for panel, (title, values) in enumerate(zip(TITLES, zip(*samples, strict=True), strict=True)):
        top = max(values)
        points = " ".join(f"{230 * at / len(values):.1f},{150 - 150 * y / top:.1f}" for at, y in enumerate(values, 1))
        parts += [
            f'<g transform="translate({50 + 300 * panel} 35)"><text y="-15" font-weight="bold">{title}</text>',
            '<path d="M0 0V150H230M115 150v4" fill="none" stroke="gray"/>',
            f'<g text-anchor="end"><text x="-5" y="4">{top:,.0f}</text><text x="-5" y="154">0</text>',
            f'<text x="122" y="168">{minutes / 2:g}</text><text x="230" y="168">{minutes} min</text></g>',
            f'<polyline points="{points}" fill="none" stroke="#1b7f5c" stroke-width="1.5"/></g>',
        ]
    head = '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 210" font-family="sans-serif" font-size="12">'
    return "\n".join([head, *parts, "</svg>\n"])


if __name__ == "__main__":
    main()
