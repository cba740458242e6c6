"""Subscribes with a persistent session, reconnects as the library does, and prints each payload.

Usage: follow.py LIBRARY VERSION PORT CLIENT_ID FILTER
"""

import asyncio
import sys
from contextlib import suppress

import aiomqtt
import gmqtt  # type: ignore[import-untyped]
import paho.mqtt.client as paho
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

HOST, EXPIRY_S = "127.0.0.1", 600
LIBRARY, VERSION, PORT, CLIENT_ID, FILTER = sys.argv[1:]
IS_V5 = VERSION == "5"


def show(payload: bytes | bytearray) -> None:
    print(payload.decode(), flush=True)


def expiry() -> Properties:
    properties = Properties(PacketTypes.CONNECT)  # type: ignore[no-untyped-call]
    properties.SessionExpiryInterval = EXPIRY_S
    return properties


async def with_paho() -> None:
    if IS_V5:
        client = paho.Client(CallbackAPIVersion.VERSION2, CLIENT_ID, protocol=paho.MQTTv5)
        client.connect_async(HOST, int(PORT), clean_start=False, properties=expiry())
    else:
        client = paho.Client(CallbackAPIVersion.VERSION2, CLIENT_ID, clean_session=False)
        client.connect_async(HOST, int(PORT))
    client.on_connect = lambda *_: client.subscribe(FILTER, 1)  # type: ignore[assignment]
    client.on_message = lambda _client, _data, message: show(message.payload)
    client.loop_forever()


async def with_aiomqtt() -> None:
    if IS_V5:
        version = aiomqtt.ProtocolVersion.V5
        client = aiomqtt.Client(
            HOST, int(PORT), identifier=CLIENT_ID, protocol=version, clean_start=False, properties=expiry()
        )
    else:
        client = aiomqtt.Client(HOST, int(PORT), identifier=CLIENT_ID, clean_session=False)
    while True:
        with suppress(aiomqtt.MqttError):
            async with client:
                await client.subscribe(FILTER, 1)
                async for message in client.messages:
                    show(message.payload)
        await asyncio.sleep(1)


async def with_gmqtt() -> None:
    client = gmqtt.Client(CLIENT_ID, clean_session=False, **({"session_expiry_interval": EXPIRY_S} if IS_V5 else {}))
    client.set_config({"reconnect_delay": 1})
    client.on_connect = lambda *_: client.subscribe(FILTER, qos=1)
    client.on_message = lambda _client, _topic, payload, *_: show(payload)
    await client.connect(HOST, int(PORT), version=5 if IS_V5 else 4)
    await asyncio.Event().wait()


asyncio.run({"paho": with_paho, "aiomqtt": with_aiomqtt, "gmqtt": with_gmqtt}[LIBRARY]())
