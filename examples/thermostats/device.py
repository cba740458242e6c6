"""A simulated thermostat: device.py HOME ROOM. It applies the desired setting, and reports its state."""

import sys
import time
from dataclasses import dataclass
from pathlib import Path

from banyan_live.blocking import connect

NODES = "127.0.0.1:1883", "127.0.0.1:1884", "127.0.0.1:1885"
UNHEATED_CELSIUS = 15.0
TARGET_MAX = 25


@dataclass
class Desired:
    target: float


_, home, room = sys.argv
token = Path(f"tokens/{home}-{room}").read_text().strip()
topic = f"homes/{home}/{room}"
with connect(*NODES, password=token) as db, db.live(f"{topic}/desired", schema=Desired) as settings:
    measured, reported = UNHEATED_CELSIUS, None
    while True:
        # The copy and the queue need no connection, so the thermostat also works offline.
        desired = settings.get(f"{topic}/desired")
        target = min(desired.value.target, TARGET_MAX) if desired and not desired.issues else None
        measured += (max(target or 0, UNHEATED_CELSIUS) - measured) / 5
        state = {"target": target, "measured": round(measured, 1)}
        if state != reported:
            db.queue.put(f"{topic}/reported", state)
            reported = state
        time.sleep(1)
