"""The experiment `cost` of alerts.py: the CPU time that ten alerts add, and how late they are."""

import itertools
import random
import statistics
import subprocess
import threading
import time
from collections import defaultdict
from contextlib import closing
from dataclasses import dataclass
from functools import partial

from alert_fleet import NAMES, PROBE_DELAY_S, beside_writes, commands, reports, set_alerts, total
from cluster import MQTT, call, metric, until
from query_lag import p99
from script import report, sized
from users import Http
from vehicles import CITIES, FLEET, SIZES, fleet_node

# Each device reports once in this time.
PERIOD_S = SIZES.devices / SIZES.rate
# So the node reads all objects again once in each period, and a measurement of one period includes that work.
SILENT_S = 2 * PERIOD_S
# The most time in a round that is not measured.
SETUP_S_MAX = 120
PROBES_PER_S = 10
# By alert: its kind, the state of a probe, and the seconds after which the alert is due.
PROBES: dict[str, tuple[str, object, int]] = {
    "empty": ("a threshold", {"battery": 0}, 0),
    "speeding": ("a duration", {"speed": 30}, PROBE_DELAY_S),
    "crashed": ("an age", {"tilted": True}, PROBE_DELAY_S),
}


@dataclass
class Usage:
    cores: float
    writes_per_s: float

    @property
    def us_per_write(self) -> float:
        return self.cores / self.writes_per_s * 1e6


def cost(rounds: int) -> None:
    """CPU time for a write with ten alerts as a ratio to that without, and how late they are; goals: 1.2 and 2 s"""
    with fleet_node(SIZES.devices):
        seconds_max = PERIOD_S + rounds * (2 * PERIOD_S + SETUP_S_MAX)
        beside_writes(reports(drift=1), seconds_max, partial(alternate, rounds))


def alternate(rounds: int) -> None:
    alone, beside, objects = [], [], {}
    # The stored devices have long been silent.
    time.sleep(PERIOD_S)
    with closing(Probes()) as probes:
        for turn in range(rounds):
            # The order is: without, with, with, without. So the alerts are set or deleted once in each round.
            if turn % 2 == 0:
                alone.append(measure(None))
                set_alerts(SILENT_S)
            beside.append(measure(probes))
            objects = {state: total(state) for state in ("raised", "pending")}
            objects["silent"] = call("/v1/alerts/silent")["raised"]
            if turn % 2:
                delete_alerts()
                alone.append(measure(None))
    for name, usages in ("without", alone), ("with", beside):
        report(f"{name}: writes/s", *(each.writes_per_s for each in usages))
        report(f"{name}: CPU time of the node, s/s", *(each.cores for each in usages))
    ratios = (each.us_per_write / other.us_per_write for each, other in zip(beside, alone, strict=True))
    report("CPU time for a write: with / without", *ratios)
    for state, count in objects.items():
        report(f"{state} at the end", count)
    for kind, late_ms in sorted(probes.late_ms.items()):
        report(f"{kind}: probes", len(late_ms))
        for label, pick in ("p50", statistics.median), ("p99", p99), ("max", max):
            report(f"{kind}: late by {label}, ms", pick(late_ms))


def delete_alerts() -> None:
    for name in NAMES:
        Http().ask("DELETE", f"/v1/alerts/{name}")
    # The node clears their objects with commands of its own.
    while True:
        before = commands("session")
        time.sleep(1)
        if commands("session") == before:
            return


def measure(probes: "Probes | None") -> Usage:
    time.sleep(sized(1, 0))
    cpu_s, writes, began = metric("process_cpu_seconds_total"), commands("mqtt"), time.monotonic()
    while (left_s := began + PERIOD_S - time.monotonic()) > 0:
        if probes:
            probes.add()
        time.sleep(min(left_s, random.expovariate(PROBES_PER_S)))
    seconds = time.monotonic() - began
    usage = Usage((metric("process_cpu_seconds_total") - cpu_s) / seconds, (commands("mqtt") - writes) / seconds)
    until(lambda: not (probes and probes.due_at))
    return usage


class Probes:
    """New devices that raise one alert each. A subscriber deletes each device when it receives the alert."""

    def __init__(self) -> None:
        self.numbers = itertools.count()
        # By alert topic: the time since the epoch at which its next change is due. It counts from the start of the write.
        self.due_at: dict[str, float] = {}
        self.late_ms: dict[str, list[float]] = defaultdict(list)
        command = ["stdbuf", "-oL", "mosquitto_sub", "-p", str(MQTT), "-F", "%U %t %l"]
        command += [word for name in PROBES for word in ("-t", f"{FLEET}/alerts/{name}")]
        self.subscriber = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.receive, daemon=True).start()
        until(lambda: metric("banyan_subscriptions") == len(PROBES))

    def add(self) -> None:
        number = next(self.numbers)
        device, name = f"fleet/{random.choice(CITIES)}/probe-{number}", list(PROBES)[number % len(PROBES)]
        _, state, delay_s = PROBES[name]
        self.due_at[f"{device}/alerts/{name}"] = time.time() + delay_s
        Http().ask("PUT", f"/v1/topics/{device}/state", state)

    def receive(self) -> None:
        for line in self.subscriber.stdout or ():
            at, topic, length = line.split()
            device, _, name = topic.partition("/alerts/")
            late_ms = (float(at) - self.due_at[topic]) * 1000
            if int(length):
                self.late_ms[PROBES[name][0]].append(late_ms)
                self.due_at[topic] = time.time()
                Http().ask("DELETE", f"/v1/topics/{device}/state")
            else:
                self.late_ms["the end of an alert"].append(late_ms)
                del self.due_at[topic]

    def close(self) -> None:
        self.subscriber.kill()
        self.subscriber.wait()
