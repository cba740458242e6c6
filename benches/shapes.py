"""Devices with the same few values, in three shapes. The experiments `shapes` and `instructions` of queries.py use them."""

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import islice
from typing import Any

from cluster import call
from vehicles import FLEET, query, root, vehicle

# The most messages in one request.
BATCH = 256


@dataclass(frozen=True)
class Shape:
    name: str
    # The names of the paths, each joined by dots.
    battery: str
    online: str
    model: str
    # Makes an object from a vehicle.
    rearrange: Callable[[dict[str, Any]], dict[str, Any]]

    def device(self, number: int) -> dict[str, Any]:
        return self.rearrange(vehicle(number))

    def load(self, count: int) -> None:
        write(
            (f"{root(number)}/{name}", value) for number in range(count) for name, value in self.device(number).items()
        )

    def report(self, numbers: Iterable[int], chance: random.Random) -> None:
        """Each of these devices writes the topic with its battery."""
        name, _, field = self.battery.partition(".")

        def value(number: int) -> object:
            battery = chance.randrange(10, 1_000) / 10
            return self.device(number)[name] | {field: battery} if field else battery

        write((f"{root(number)}/{name}", value(number)) for number in numbers)

    def count(self) -> str:
        return query(FLEET, where=f"$.{self.battery} < 20 && $.{self.online} == false", count="true")

    def selection(self, limit: int) -> str:
        return query(FLEET, limit=limit) + f"&select=$.{self.battery}&select=$.{self.model}"


def readings(source: dict[str, Any], count: int) -> dict[str, Any]:
    """The three values that questions read, and others up to `count`."""
    chance = random.Random(source["meta"]["serial"])
    others = {f"sensor_{number:02}": round(chance.uniform(0, 100), 1) for number in range(count - 3)}
    battery, online, model = source["state"]["battery"], source["presence"]["online"], source["meta"]["model"]
    return {"battery": battery, "online": online, "model": model} | others


SHAPES = [
    Shape("4 topics", "state.battery", "presence.online", "meta.model", lambda source: source),
    Shape("40 topics", "battery", "online", "model", lambda source: readings(source, 40)),
    Shape("60 fields", "state.battery", "state.online", "state.model", lambda source: {"state": readings(source, 60)}),
]


def write(values: Iterable[tuple[str, object]]) -> None:
    rest = iter(values)
    while batch := list(islice(rest, BATCH)):
        call("/v1/publish", "POST", [{"topic": topic, "json": value, "retain": True} for topic, value in batch])
