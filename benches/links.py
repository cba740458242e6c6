#!/usr/bin/env python3
"""The costs of keep rules and of a small site, and the speed of links beside Mosquitto's own bridge.

Each experiment takes two to six minutes on two cores. All but `kept` need Mosquitto.
"""

import json
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from cluster import MQTT, OFFSET, URL, call, cpu_s, started, until
from script import new_parser, program, report, run_experiments, sized

from clients import lasting, write

# The broker that stands in Banyan's place, and the one at the other end.
NEAR, FAR = MQTT + OFFSET, MQTT + OFFSET + 1
MESSAGES = sized(100_000, 100)
YEAR_S = 365 * 86_400


def kept(rounds: int) -> None:
    """CPU time of three nodes for a message that a rule keeps, as a ratio to a retained one without any rule"""
    ratios = []
    with started():
        write(lasting(1, 1))
        for turn in range(sized(3, 1) * rounds):
            costs = {}
            for is_kept in (turn % 2 == 0, turn % 2 == 1):
                with ExitStack() as stack:
                    if is_kept:
                        call("/v1/keeps/bench", "PUT", {"filter": "bench/#"})
                        stack.callback(call, "/v1/keeps/bench", "DELETE")
                    before = cpu_s()
                    write(f"--count {MESSAGES} --warmup 0 {'--events' if is_kept else ''}")
                    # The counter has steps of 10 ms.
                    costs[is_kept] = max(cpu_s() - before, 0.01)
                    if is_kept and call("/v1/keeps/bench")["kept"] != MESSAGES:
                        sys.exit("the rule has not kept every message")
            ratios.append(costs[True] / costs[False])
    report("kept / retained", *ratios)


def site(_: int) -> None:
    """Memory and disk writes of one node that keeps readings of 50 bytes, sends them to Mosquitto, and has a source there"""
    # A multiple of the interval of checkpoints.
    seconds = sized(90, 1)
    url, link = f"mqtt://127.0.0.1:{FAR}", {"client_id": "site-7"}
    with mosquitto(FAR), started(size=1) as cluster:
        process = Path(f"/proc/{cluster.nodes[0].pid}")
        call("/v1/keeps/readings", "PUT", {"filter": "bench/#"})
        call("/v1/sources/down", "PUT", {"filters": ["cmnd/#"], "from": url, "mqtt": link})
        call("/v1/sinks/up", "PUT", {"filters": ["bench/#"], "to": url, "mqtt": link})
        command = f"mosquitto_pub -p {MQTT} -V 5 -t bench/1/SENSOR -q 1 -l"
        with subprocess.Popen(command.split(), stdin=subprocess.PIPE, text=True) as device:
            time.sleep(sized(31, 0))
            for name, count in ("idle", 0), ("a reading every 10 s", seconds // 10), ("a reading a second", seconds):
                written, syncs, began = figure(process / "io", "write_bytes:"), log_syncs(), time.monotonic()
                for number in range(count):
                    print(f"{number:050}", file=device.stdin, flush=True)
                    time.sleep(seconds / count)
                time.sleep(max(0, began + seconds - time.monotonic()))
                per_s = (figure(process / "io", "write_bytes:") - written) / (time.monotonic() - began)
                report(f"{name}: GB written in a year", per_s * YEAR_S / 1e9)
                if count:
                    report(f"{name}: syncs of log entries / readings", (log_syncs() - syncs) / count)
        report("MiB of memory, without the program's code", figure(process / "status", "RssAnon:") / 1024)
        write(f"--count {MESSAGES} --warmup 0 --events --topics 100 --payload 50 --connections 1", nodes=[0])
        until(lambda: call("/v1/sinks/up")["waiting"] == 0)
        report(f"the same after {MESSAGES} readings", figure(process / "status", "RssAnon:") / 1024)


def figure(file: Path, label: str) -> int:
    return int(file.read_text().split(f"\n{label}")[1].split()[0])


def log_syncs() -> int:
    with urllib.request.urlopen(f"{URL}/metrics") as answer:
        return int(answer.read().split(b"\nbanyan_log_fsync_seconds_count")[1].split()[0])


def outward(rounds: int) -> None:
    """messages/s from publishers through a sink to a subscriber of Mosquitto"""
    compare(rounds, "out")


def inward(rounds: int) -> None:
    """messages/s from publishers at Mosquitto through a source to a subscriber"""
    compare(rounds, "in")


def compare(rounds: int, direction: str) -> None:
    url, pairs = f"mqtt://127.0.0.1:{FAR}", []
    bridge = f"connection far\naddress 127.0.0.1:{FAR}\nbridge_protocol_version mqttv50\ntopic bench/# {direction} 1"
    for _ in range(rounds):
        with mosquitto(FAR), started(size=1):
            if direction == "out":
                call("/v1/sinks/far", "PUT", {"filters": ["bench/#"], "to": url})
            else:
                call("/v1/sources/far", "PUT", {"filters": ["bench/#"], "from": url})
            link = carried_per_s(MQTT, direction)
        with mosquitto(FAR), mosquitto(NEAR, bridge):
            pairs.append((link, carried_per_s(NEAR, direction)))
    report("link of one node", *(link for link, _ in pairs))
    report("bridge", *(other for _, other in pairs))
    report("link / bridge", *(link / other for link, other in pairs))


def carried_per_s(near: int, direction: str) -> float:
    """From the first message to the arrival of the last. A retained probe shows that link and subscriber are ready."""
    start, end = (near, FAR) if direction == "out" else (FAR, near)
    subprocess.run(f"mosquitto_pub -p {start} -q 1 -r -t bench/probe -m 1".split(), check=True)
    command = f"stdbuf -oL mosquitto_sub -p {end} -t bench/# -F %l -C {MESSAGES + 1} -W 120"
    with tempfile.TemporaryFile() as lines, subprocess.Popen(command.split(), stdout=lines) as subscriber:
        until(lambda: lines.tell() > 0)
        began = time.monotonic()
        load = f"write --json --addresses 127.0.0.1:{start} --count {MESSAGES} --warmup 0 --events"
        result = json.loads(subprocess.check_output([program("banyan-bench"), *load.split()]))
        if subscriber.wait() != 0:
            sys.exit(f"messages are missing: {result}")
        return MESSAGES / (time.monotonic() - began)


@contextmanager
def mosquitto(port: int, more: str = "") -> Iterator[None]:
    """A broker that drops nothing, and has no narrower window than a link."""
    if not shutil.which("mosquitto"):
        sys.exit("mosquitto is missing: install it, and put its folder in PATH")
    limits = "max_queued_messages 0\nmax_inflight_messages 500\nset_tcp_nodelay true"
    with tempfile.NamedTemporaryFile("w", suffix=".conf") as file:
        print(f"listener {port} 127.0.0.1\nallow_anonymous true\n{limits}\n{more}", file=file, flush=True)
        with subprocess.Popen(["mosquitto", "-c", file.name], stderr=subprocess.DEVNULL) as process:
            try:
                until(lambda: listens(port))
                yield
            finally:
                process.kill()


def listens(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


if __name__ == "__main__":
    run_experiments(new_parser(__doc__), kept, site, outward, inward)
