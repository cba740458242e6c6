"""Estimates the cost of heating: worker.py NAME. Each request goes to one of the running workers."""

import sys
from pathlib import Path

from banyan_live import Message
from banyan_live.blocking import connect

NODES = "127.0.0.1:1883", "127.0.0.1:1884", "127.0.0.1:1885"
UNHEATED_CELSIUS = 15
EUROS_PER_DEGREE_DAY = 0.1


def estimate(request: Message[dict[str, int]]) -> dict[str, object]:
    # The cluster has checked the caller's right to the topic. A name in the payload would prove nothing.
    _, home, _ = request.topic.split("/")
    rooms = db.list(f"homes/{home}/+/desired")
    if not rooms:
        raise LookupError("No room is heated.")  # The caller gets this as HandlerFailed.
    degrees = sum(max(0, room.value["target"] - UNHEATED_CELSIUS) for room in rooms)
    return {"euros": round(degrees * request.value["days"] * EUROS_PER_DEGREE_DAY), "worker": name}


_, name = sys.argv
token = Path("tokens/worker").read_text().strip()
with connect(*NODES, password=token) as db, db.serve("homes/+/estimate", estimate, group="estimators") as service:
    print(f"worker {name} is ready")
    service.wait()
