"""The ten alerts that alerts.py sets on the fleet of vehicles.py, and the reports of its devices."""

import math
import random
import re
import sys
import urllib.request
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from typing import Any, TypeVar

from cluster import URL, call, until
from query_lag import publish, write_at_rate
from vehicles import FLEET, SIZES, root, vehicle

T = TypeVar("T")

# The duration and the bound of age that probes wait for.
PROBE_DELAY_S = 2
# The different reports of each device.
VARIANTS = 3


def definitions(silent_s: float) -> dict[str, dict[str, Any]]:
    """No stored device meets the last three conditions, and no duration of the others ends within an experiment."""
    return {
        "low-battery": {"where": "$.state.battery < 5", "until": "$.state.battery > 10", "select": ["$.state.battery"]},
        "uncharged": {"where": "$.state.battery < 20", "for_s": 3600},
        "outside": {"where": "$.state.lat > 54.9 || $.state.lon > 14.9", "select": ["$.state.lat", "$.state.lon"]},
        "service-due": {"where": "$.meta.model == 'cargo-bike' && $.state.odometer > 8000000"},
        "not-updated": {"where": "$.state.firmware != $.desired.firmware", "for_s": 3600},
        "offline": {"where": "$.presence.online == false", "for_s": 3600},
        "silent": {"where": f"age($.state) > {silent_s}"},
        "empty": {"where": "$.state.battery < 1", "select": ["$.state.battery"]},
        "speeding": {"where": "$.state.speed > 25", "for_s": PROBE_DELAY_S},
        "crashed": {"where": f"$.state.tilted == true && age($.state) > {PROBE_DELAY_S}"},
    }


NAMES = list(definitions(0))


def set_alerts(silent_s: float, names: Sequence[str] = NAMES) -> None:
    """Returns when all alerts have judged all objects."""
    bodies = definitions(silent_s)
    # Each answer waits for a pass over the fleet.
    with ThreadPoolExecutor(len(names)) as threads:
        list(threads.map(lambda name: call(f"/v1/alerts/{name}", "PUT", {"filter": FLEET} | bodies[name]), names))
    until(lambda: not any(each["starting"] or each["lag_s"] for each in call("/v1/alerts")["items"]))


def total(member: str) -> int:
    return sum(each[member] for each in call("/v1/alerts")["items"])


def commands(service: str) -> float:
    """Of all outcomes. Those of alerts belong to the service `session`, as do all that the node itself proposes."""
    with urllib.request.urlopen(f"{URL}/metrics") as response:
        samples = re.findall(rf'\nbanyan_writes_total{{.*service="{service}".*}} (\S+)', response.read().decode())
    return sum(map(float, samples))


def reports(drift: float) -> list[bytes]:
    """The devices take turns in a random order. Each has its stored state, with a battery of up to `drift` more."""
    chance = random.Random(0)
    states = [(root(device), vehicle(device)["state"]) for device in range(SIZES.devices)]
    chance.shuffle(states)
    return [
        publish(number, device, state | {"battery": round(state["battery"] + chance.uniform(0, drift), 2)})
        for number, (device, state) in enumerate(states * VARIANTS)
    ]


def beside_writes(packets: list[bytes], seconds_max: float, measure: Callable[[], T]) -> T:
    """Repeats `packets` at the rate, and calls `measure` in another process once the first have arrived."""
    repeated = packets * math.ceil(seconds_max * SIZES.rate / len(packets))
    with ProcessPoolExecutor(1) as process:
        result = process.submit(after_writes, commands("mqtt") + SIZES.rate / 2, measure)
        write_at_rate(repeated, result.done)
        if not result.done():
            sys.exit(f"the measurement has taken over {seconds_max:.0f} s, and the devices have no reports left")
    return result.result()


def after_writes(count: float, measure: Callable[[], T]) -> T:
    until(lambda: commands("mqtt") >= count)
    return measure()
