#!/usr/bin/env python3
"""How the costs of a fleet grow with its size.

    cargo build --release -p banyan-node -p banyan-cli -p banyan-bench && benches/scale.py

Each experiment starts three new nodes. Every device has a persistent session with two subscriptions. All experiments
together take a quarter of an hour on two cores, and need 4 GB of memory and a limit of 20,000 open files.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from cluster import HTTP, MQTT, PEER, URL, addresses, is_ready, spread, value, write

NODES = range(3)


def main() -> None:
    experiments = {each.__name__: each for each in (retention, resume, idle, storm, expiry, offline)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="where the programs are")
    parser.add_argument("--only", choices=experiments, nargs="+", default=list(experiments))
    options = parser.parse_args()
    for name in options.only:
        print(f"{name}: {experiments[name].__doc__}", flush=True)
        experiments[name](options.bin)


def retention(programs: Path) -> None:
    """a command waits behind a million readings, while stored messages may take 1 MiB"""
    for is_online in (True, False):
        with started(programs, BANYAN_MESSAGE_KEEP_BYTES="1 MiB") as cluster, ExitStack() as stack:
            cluster.fleet("--devices 1")
            publish("devices/0/cmd")
            subscribe = f"mosquitto_sub -p {MQTT} -V 5 -c -x 3600 -i back-end -q 1 -t bench/# -N -F %l".split()
            subprocess.run([*subscribe, "-E"], check=True)
            if is_online:
                stack.callback(subprocess.Popen(subscribe, stdout=subprocess.DEVNULL).kill)
            write(programs, "--count 1000000 --inflight 128 --warmup 0")
            device = cluster.fleet("--devices 1 --messages 1")
            say(f"back end {'online' if is_online else 'offline'}: {device['received']} command, {device['gaps']} gaps")


def resume(programs: Path) -> None:
    """sessions return for one command each"""
    with started(programs) as cluster:
        cluster.fleet("--devices 1")
        publish("devices/0/cmd")
        write(programs, "--count 1000000 --topics 1000000 --inflight 128 --warmup 0")
        before = metric("banyan_state_rows_read_total")
        cluster.fleet("--devices 1 --messages 1")
        say(f"one, behind a million writes: {metric('banyan_state_rows_read_total') - before:.0f} rows read")
    pairs = [[returning_cpu_us(programs, count) for count in (1_000, 16_000)] for _ in range(3)]
    for few, many in pairs:
        say(f"CPU of all nodes with 5,000 writes/s, each of 1,000 at once: {few:.0f} µs; of 16,000: {many:.0f} µs")
    say(f"ratio {spread([many / few for few, many in pairs])}")


def returning_cpu_us(programs: Path, count: int) -> float:
    with started(programs) as cluster:
        cluster.fleet(f"--devices {count}")
        cluster.load({"topic": f"devices/{number}/cmd", "payload": "open"} for number in range(count))
        write(programs, "--count 100000 --topics 100000 --inflight 128 --warmup 0")
        with cluster.writing(5_000):
            before = cpu_s()
            devices = cluster.fleet(f"--devices {count} --concurrency {count} --messages 1")
            used = cpu_s() - before
        if devices["resumed"] != count or devices["received"] != count:
            sys.exit(f"not all have received their command: {devices}")
        return used / count * 1e6


def idle(programs: Path) -> None:
    """the log of idle devices at one node, beside 10 writes a second"""
    with started(programs) as cluster, cluster.writing(10), ExitStack() as stack:
        # With 20,000 open files, a node accepts 17,500 clients.
        for first, count in ((0, 6_000), (6_000, 11_000)):
            stack.enter_context(cluster.staying(0, first, count))
            time.sleep(10)
            say(f"{first + count:,}: {rate(lambda: metric('banyan_log_written_bytes_total'), 30):,.0f} bytes/s")


def storm(programs: Path) -> None:
    """45,000 connected devices with wills, beside 1,000 writes a second at two nodes"""
    each = 15_000
    with started(programs) as cluster, ExitStack() as stack:
        before = memory_mib()
        reports = [stack.enter_context(cluster.staying(node, node * each, each)) for node in NODES]
        say(f"memory of each node, MiB: {before} without devices, {memory_mib()} with them")
        leader = next(node for node in NODES if metric("banyan_raft_is_leader", node))
        others = [node for node in NODES if node != leader]
        with cluster.writing(1_000, others) as writes:
            publish("fleet/all")
            seconds = until(lambda: sum(metric("banyan_deliveries_total", node) for node in NODES) >= 3 * each)
            seconds += until(lambda: metric("banyan_messages_kept") == 0)
        say(f"a broadcast is acknowledged and no longer stored after {seconds:.1f} s; {describe(writes)}")
        with cluster.writing(1_000, others) as writes:
            topics = metric("banyan_topics", others[0])
            cluster.nodes[leader].kill()
            seconds = until(lambda: metric("banyan_topics", others[0]) > topics)
            wills = until(lambda: metric("banyan_topics", others[0]) >= topics + each)
        say(f"the leader is killed; its {each:,} wills begin after {seconds:.1f} s, and take {wills:.1f} s")
        say(describe(writes))
    say(f"devices that received the broadcast: {sum(report['received'] for report in reports):,}")
    say(f"errors of the devices at the other nodes: {[reports[node]['errors'] for node in others]}")


def expiry(programs: Path) -> None:
    """500,000 values expire at the same time"""
    count, due = 500_000, int(time.time()) + 60
    with started(programs) as cluster:
        cluster.load({"topic": f"old/{number}", "payload": value(128), "expires_at": due} for number in range(count))
        if time.time() > due:
            sys.exit("the first values expired before the last were written")
        until(lambda: metric("banyan_topics") < count)
        say(f"{count / until(lambda: metric('banyan_topics') == 0):,.0f} expiries/s")


def offline(programs: Path) -> None:
    """sessions of devices that have left"""
    with started(programs) as cluster:
        say(f"none: {memory_mib()} MiB")
        for first, count in ((0, 10_000), (10_000, 90_000), (100_000, 900_000)):
            seconds = cluster.fleet(f"--first {first} --devices {count}")["seconds"]
            say(f"{metric('banyan_sessions'):,.0f}: {memory_mib()} MiB; created at {count / seconds:,.0f}/s")
            cluster.nodes[2].terminate()
            cluster.nodes[2].wait()
            cluster.nodes[2] = cluster.start(2)
            seconds = until(lambda: is_ready(HTTP + 2))
            say(f"  a node is ready {seconds:.1f} s after its start, with {memory_mib()[2]} MiB")


class Cluster:
    """Three nodes, and their clients."""

    def __init__(self, programs: Path, directory: Path, settings: dict[str, str], cgroups: Sequence[Path]) -> None:
        self.programs, self.directory, self.settings, self.cgroups = programs, directory, settings, cgroups
        self.nodes = [self.start(node) for node in NODES]

    def start(self, node: int) -> subprocess.Popen[bytes]:
        members = ",".join(f"{member + 1}@127.0.0.1:{PEER + member}" for member in NODES)
        flags = f"--node-id {node + 1} --bootstrap --members {members} --mqtt {address(node)}"
        flags += f" --http 127.0.0.1:{HTTP + node} --peer 127.0.0.1:{PEER + node}"
        command = [str(self.programs / "banyan"), "--data-dir", str(self.directory / str(node)), *flags.split()]
        if self.cgroups:
            command = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', str(self.cgroups[node]), *command]
        with open(self.directory / "nodes.log", "ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | self.settings)

    def load(self, lines: Iterator[dict[str, object]]) -> None:
        text = "\n".join(map(json.dumps, lines)).encode()
        command = [str(self.programs / "banyanctl"), "--endpoint", URL, "import"]
        subprocess.run(command, input=text, capture_output=True, check=True)

    def fleet(self, arguments: str) -> Any:
        command = [str(self.programs / "banyan-bench"), "fleet", "--addresses", addresses(), *arguments.split()]
        report = json.loads(subprocess.check_output(command))
        if report["errors"]:
            sys.exit(f"devices failed: {report}")
        return report

    @contextmanager
    def staying(self, node: int, first: int, count: int) -> Iterator[dict[str, Any]]:
        """Devices that are connected during the block."""
        expected = metric("banyan_subscriptions", node) + 2 * count
        with self.beside(f"fleet --stay --addresses {address(node)} --first {first} --devices {count}") as report:
            until(lambda: metric("banyan_subscriptions", node) >= expected)
            yield report

    @contextmanager
    def writing(self, per_s: int, nodes: list[int] | range = NODES) -> Iterator[dict[str, Any]]:
        """Writes to 10 topics during the block."""
        load = f"--addresses {','.join(map(address, nodes))} --rate {per_s} --topics 10 --warmup 0 --seconds 3600"
        with self.beside(f"write --json {load}") as report:
            time.sleep(1.5)
            yield report

    @contextmanager
    def beside(self, arguments: str) -> Iterator[dict[str, Any]]:
        """Runs banyan-bench during the block, and fills in its report after it."""
        report: dict[str, Any] = {}
        process = subprocess.Popen([str(self.programs / "banyan-bench"), *arguments.split()], stdout=subprocess.PIPE)
        try:
            yield report
        finally:
            process.send_signal(signal.SIGINT)
        report.update(json.loads(process.communicate()[0]))


@contextmanager
def started(programs: Path, cgroups: Sequence[Path] = (), /, **settings: str) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="banyan-scale-") as name:
        cluster = Cluster(programs, Path(name), settings, cgroups)
        try:
            until(lambda: all(is_ready(HTTP + node) for node in NODES))
            until(has_latest_level)
            yield cluster
        except BaseException:
            print((Path(name) / "nodes.log").read_text()[-3000:], file=sys.stderr)
            raise
        finally:
            for process in cluster.nodes:
                process.kill()
                process.wait()


def has_latest_level() -> bool:
    with urllib.request.urlopen(f"{URL}/v1/cluster") as response:
        return all(member["feature_level"] == member["feature_level_max"] for member in json.load(response)["members"])


def address(node: int) -> str:
    return f"127.0.0.1:{MQTT + node}"


def publish(topic: str) -> None:
    subprocess.run(f"mosquitto_pub -p {MQTT} -q 1 -t {topic} -m open".split(), check=True)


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


def until(condition: Callable[[], bool]) -> float:
    """Returns the seconds that it has waited."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() > began + 120:
            sys.exit("no result within two minutes")
        time.sleep(0.05)
    return time.monotonic() - began


def describe(writes: dict[str, Any]) -> str:
    failed = writes["unacknowledged"] + sum(writes["refused"].values()) + sum(writes["connection_errors"].values())
    return f"{failed} writes failed, the slowest took {writes['latency_us']['max'] / 1e6:.2f} s"


def say(text: str) -> None:
    print(f"  {text}", flush=True)


if __name__ == "__main__":
    main()
