"""Loads `plants/#` once: load.py bare|live PORT TOPICS. The bare client only parses the payloads into a dict."""

import asyncio
import json
import re
import sys
import time
from pathlib import Path

import banyan_live
from banyan_live._connection import properties_for
from paho.mqtt.client import Client, MQTTMessage, MQTTv5
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes

kind, port, topics = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])


def bare() -> int:
    values = {}

    def receive(client: Client, _: object, message: MQTTMessage) -> None:
        if message.topic == "$SYS/marker":
            client.disconnect()
        else:
            values[message.topic] = json.loads(message.payload)

    client = Client(CallbackAPIVersion.VERSION2, protocol=MQTTv5)
    client.on_message = receive
    client.connect(
        "127.0.0.1", port, properties=properties_for(PacketTypes.CONNECT, UserProperty=("banyan-annotate", "on"))
    )
    client.subscribe(
        "plants/#", 1, properties=properties_for(PacketTypes.SUBSCRIBE, UserProperty=("banyan-marker", "on"))
    )
    client.loop_forever()
    return len(values)


async def live() -> int:
    async with banyan_live.connect(f"127.0.0.1:{port}") as db, db.live("plants/#") as plants:
        return len(plants)


def peak_bytes() -> int:
    return int(re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[0]) * 1024


before, start = peak_bytes(), time.monotonic()
assert (bare() if kind == "bare" else asyncio.run(live())) == topics
print(json.dumps({"seconds": time.monotonic() - start, "bytes": peak_bytes() - before}))
