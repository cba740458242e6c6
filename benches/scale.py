#!/usr/bin/env python3
"""How the costs of a fleet grow with its size.

Each experiment starts three new nodes. Every device has a persistent session with two subscriptions. All experiments
together take a quarter of an hour on two cores, and need 4 GB of memory and a limit of 20,000 open files.
"""

import subprocess
import sys
import time
from contextlib import ExitStack

from cluster import MQTT, NODES, cpu_s, memory_mib, metric, rate, started, until
from script import heading, new_parser, report, sized

from clients import fleet, import_lines, publish, report_writes, staying, value, write, writing

WRITES = sized(1_000_000, 200)


def main() -> None:
    experiments = {each.__name__: each for each in (retention, resume, idle, storm, expiry, offline)}
    parser = new_parser(__doc__)
    parser.add_argument("--only", choices=experiments, nargs="+", default=list(experiments))
    options = parser.parse_args()
    for name in options.only:
        heading(experiments[name])
        experiments[name]()


def retention() -> None:
    """a command waits behind a million readings, while stored messages may take 1 MiB"""
    for is_online in (True, False):
        with started({"BANYAN_MESSAGE_KEEP_BYTES": "1 MiB"}), ExitStack() as stack:
            fleet("--devices 1")
            publish("devices/0/cmd")
            subscribe = f"mosquitto_sub -p {MQTT} -V 5 -c -x 3600 -i back-end -q 1 -t bench/# -N -F %l".split()
            subprocess.run([*subscribe, "-E"], check=True)
            if is_online:
                stack.callback(subprocess.Popen(subscribe, stdout=subprocess.DEVNULL).kill)
            write(f"--count {WRITES} --inflight 128 --warmup 0")
            device = fleet("--devices 1 --messages 1")
            for name in "received", "gaps":
                report(f"back end {'online' if is_online else 'offline'}: {name}", device[name])


def resume() -> None:
    """sessions return for one command each"""
    with started():
        fleet("--devices 1")
        publish("devices/0/cmd")
        write(f"--count {WRITES} --topics {WRITES} --inflight 128 --warmup 0")
        before = metric("banyan_state_rows_read_total")
        fleet("--devices 1 --messages 1")
        report(f"rows read for one, behind {WRITES:,} writes", metric("banyan_state_rows_read_total") - before)
    counts = sized((1_000, 16_000), (20, 40))
    pairs = [[returning_cpu_us(count) for count in counts] for _ in range(sized(3, 1))]
    for count, times in zip(counts, zip(*pairs, strict=True), strict=True):
        report(f"CPU of all nodes beside writes, for each of {count:,} at once, µs", *times)
    report("many / few", *(many / few for few, many in pairs))


def returning_cpu_us(count: int) -> float:
    with started():
        fleet(f"--devices {count}")
        import_lines({"topic": f"devices/{number}/cmd", "payload": "open"} for number in range(count))
        write(f"--count {WRITES // 10} --topics {WRITES // 10} --inflight 128 --warmup 0")
        with writing(5_000):
            before = cpu_s()
            devices = fleet(f"--devices {count} --concurrency {count} --messages 1")
            # The kernel counts in steps of 10 ms.
            used = max(cpu_s() - before, 0.01)
        if devices["resumed"] != count or devices["received"] != count:
            sys.exit(f"not all have received their command: {devices}")
        return used / count * 1e6


def idle() -> None:
    """the log of idle devices at one node, beside 10 writes a second"""
    with started(), writing(10), ExitStack() as stack:
        # With 20,000 open files, a node accepts 17,500 clients.
        for first, count in sized([(0, 6_000), (6_000, 11_000)], [(0, 10)]):
            stack.enter_context(staying(0, first, count))
            time.sleep(sized(10, 0))
            report(
                f"{first + count:,} devices, bytes/s",
                rate(lambda: metric("banyan_log_written_bytes_total"), sized(30, 1)),
            )


def storm() -> None:
    """45,000 connected devices with wills, beside 1,000 writes a second at two nodes"""
    each = sized(15_000, 10)
    with started() as cluster, ExitStack() as stack:
        report("memory without devices, MiB", *memory_mib())
        devices = [stack.enter_context(staying(node, node * each, each)) for node in NODES]
        report("memory with devices, MiB", *memory_mib())
        leader = next(node for node in NODES if metric("banyan_raft_is_leader", node))
        others = [node for node in NODES if node != leader]
        with writing(1_000, others) as writes:
            publish("fleet/all")
            seconds = until(lambda: sum(metric("banyan_deliveries_total", node) for node in NODES) >= 3 * each)
            seconds += until(lambda: metric("banyan_messages_kept") == 0)
        report("until a broadcast is acknowledged and no longer stored, s", seconds)
        report_writes("beside the broadcast", writes)
        with writing(1_000, others) as writes:
            topics = metric("banyan_topics", others[0])
            cluster.nodes[leader].kill()
            seconds = until(lambda: metric("banyan_topics", others[0]) > topics)
            wills = until(lambda: metric("banyan_topics", others[0]) >= topics + each)
        report("from the kill of the leader to the first will, s", seconds)
        report(f"its {each:,} wills, s", wills)
        report_writes("beside the wills", writes)
    report("devices that received the broadcast", sum(result["received"] for result in devices))
    report("errors of the devices at the other nodes", sum(sum(devices[node]["errors"].values()) for node in others))


def expiry() -> None:
    """500,000 values expire at the same time"""
    with started():
        count, due = sized(500_000, 100), int(time.time()) + sized(60, 15)
        import_lines({"topic": f"old/{number}", "payload": value(128), "expires_at": due} for number in range(count))
        if time.time() > due:
            sys.exit("the first values expired before the last were written")
        until(lambda: metric("banyan_topics") < count)
        report("expiries/s", count / until(lambda: metric("banyan_topics") == 0))


def offline() -> None:
    """sessions of devices that have left"""
    with started() as cluster:
        report("no session: memory, MiB", *memory_mib())
        for first, count in sized([(0, 10_000), (10_000, 90_000), (100_000, 900_000)], [(0, 20)]):
            seconds = fleet(f"--first {first} --devices {count}")["seconds"]
            name = f"{first + count:,} sessions"
            report(f"{name}: created per second", count / seconds)
            report(f"{name}: memory, MiB", *memory_mib())
            report(f"{name}: start of a node, s", cluster.restart(2))
            report(f"{name}: its memory, MiB", memory_mib()[2])


if __name__ == "__main__":
    main()
