#!/usr/bin/env python3
"""The costs of ten alerts on one node with the devices of queries.py, and a failover of alerts on three nodes.

benches/README.md describes when each experiment fails.
"""

import math
import sys
import time

from alert_cost import cost
from alert_failover import failover, rooms
from alert_fleet import NAMES, beside_writes, commands, reports, set_alerts, total
from cluster import call, metric, until
from script import IS_SMALLEST, new_parser, report, run_experiments, sized
from users import Http
from vehicles import SIZES, compact, fleet_node, root, vehicle, wait_until_idle

from clients import import_lines, report_writes, writing

# For the first pass of the alert `silent`.
LEAD_S = sized(5, 1)
# The age of stored devices never reaches it.
DECADE_S = 10 * 365 * 86_400
# More than two intervals of the reports of alerts.
WATCH_S = sized(11, 1)
LOG_END = 'banyan_raft_log_index{position="last"}'
MEMORY = {"queries": 'banyan_memory_bytes{part="queries"}', "resident": "process_resident_memory_bytes"}
SCALING_MAX = 12
# The resident memory of a node varies by this much without a cause.
NOISE_BYTES = {"queries": 0, "resident": 1 << 20}


def silence(_: int) -> None:
    """seconds until the alerts of all devices are raised, and the slowest write meanwhile; goals: 20 and 0.5"""
    with fleet_node(SIZES.devices):
        set_alerts(DECADE_S)
        # With one timestamp, all devices reach the bound in the same microsecond.
        last = {"timestamp": call("/v1/alerts")["now"]}
        reported_at = time.monotonic()
        import_lines(
            {"topic": f"{root(device)}/state", "payload": compact(vehicle(device)["state"])} | last
            for device in range(SIZES.devices)
        )
        wait_until_idle()
        with writing(SIZES.rate, nodes=[0]) as writes:
            bound_s = math.ceil(time.monotonic() - reported_at) + LEAD_S
            set_alerts(bound_s, ["silent"])
            until(lambda: call("/v1/alerts/silent")["raised"] == SIZES.devices)
            seconds = time.monotonic() - reported_at - bound_s
        if seconds < 0:
            sys.exit(f"the alerts were raised {-seconds:.1f} s before the bound")
        if (count := call("/v1/raised-alerts?alert=silent&limit=1")["count"]) != SIZES.devices:
            sys.exit(f"{count} of {SIZES.devices} devices have the alert topic")
    report("seconds until all are raised", seconds)
    report_writes("another writer", writes)


def idle(_: int) -> None:
    """the log and the commands of alerts while no alert changes; their memory as a ratio to a tenth of the devices"""
    with fleet_node(SIZES.devices // 10):
        few = memory_of_alerts()
    with fleet_node(SIZES.devices):
        many = memory_of_alerts()
        failures = check_log()
    for name in MEMORY:
        ratio = many[name] / max(few[name], NOISE_BYTES[name], 1)
        report(f"{name} memory added: all, KiB", many[name] / 1024)
        report(f"{name} memory added: a tenth, KiB", few[name] / 1024)
        report(f"{name} memory added: all / a tenth", ratio)
        if ratio > SCALING_MAX and not IS_SMALLEST:
            failures.append(f"ten times the devices add {ratio:.1f} times the {name} memory")
    if many["queries"] <= 0:
        failures.append("banyan_memory_bytes has not counted the alerts")
    if failures:
        sys.exit("\n".join(failures))


def memory_of_alerts() -> dict[str, float]:
    """Sets the alerts, and returns the bytes that they add."""

    def memory() -> dict[str, float]:
        # The node counts its memory once a second.
        time.sleep(2)
        return {name: metric(sample) for name, sample in MEMORY.items()}

    before = memory()
    set_alerts(DECADE_S)
    wait_until_idle()
    return {name: size - before[name] for name, size in memory().items()}


def check_log() -> list[str]:
    """Returns the failures."""
    objects = {state: total(state) for state in ("raised", "pending")}
    log_end = metric(LOG_END)
    time.sleep(WATCH_S)
    entries = metric(LOG_END) - log_end
    # Batteries and their thresholds are whole tenths, so a smaller rise changes values that alerts select, but no verdict.
    writes, others = beside_writes(reports(drift=0.09), WATCH_S + 5, watch_commands)
    for state, count in objects.items():
        report(f"{state} by {len(NAMES)} alerts", count)
    report("without writes: log entries", entries)
    report("with writes: writes", writes)
    report("with writes: other commands", others)
    failures = [f"the idle log has grown by {entries:.0f} entries"] if entries else []
    if others:
        failures.append(f"the node has added {others:.0f} commands to writes that change no alert")
    if not all(count and count == total(state) for state, count in objects.items()):
        failures.append(f"the objects of the alerts are missing or have changed: {call('/v1/alerts')}")
    before = commands("session")
    Http().ask("PUT", "/v1/topics/fleet/city-00/control/state", {"battery": 0})
    until(lambda: call("/v1/alerts/empty")["raised"] == 1)
    if commands("session") == before:
        failures.append("banyan_writes_total has not counted the command of a raised alert")
    return failures


def watch_commands() -> tuple[float, float]:
    """Returns the writes of devices, and the commands of the node itself. The writers have connected before."""
    before = commands("mqtt"), commands("session")
    time.sleep(WATCH_S)
    return commands("mqtt") - before[0], commands("session") - before[1]


def main() -> None:
    parser = new_parser(__doc__, rooms)
    # vehicles.py reads these, among options that only queries.py has.
    parser.add_argument("--devices", help=f"of all but failover; default: {SIZES.devices}")
    parser.add_argument("--fleets", help="keeps the loaded devices for later runs; one folder for each program")
    parser.add_argument("--rate", help=f"writes per second in all but failover; default: {SIZES.rate}")
    run_experiments(parser, cost, silence, idle, failover, rounds=4)


if __name__ == "__main__":
    main()
