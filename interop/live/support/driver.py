"""The steps of clients/scenarios for the Python library: one line of JSON in, one line out."""

import asyncio
import dataclasses
import inspect
import json
import re
import sys
import time
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime
from operator import attrgetter
from typing import Any

import banyan_live
import pydantic
from banyan_live import _connection
from banyan_live._connection import KEEP_ALIVE_S

# The place of the options among the arguments of a step.
OPTIONS_AT = {"connect": 1, "put": 2, "publish": 2, "queue.put": 2, "delete": 1, "get": 1, "list": 1}
OPTIONS_AT |= {"history": 1, "historySteps": 2, "patch": 2, "transaction": 1, "request": 2, "serve": 2}
OPTIONS_AT |= {"returning": 3, "query": 2, "view": 2, "queryOnce": 1, "object": 1, "sync": 1}
REAL_TIME = time.time


@dataclasses.dataclass
class Plant:
    water: int
    unit: str = "l"


@dataclasses.dataclass
class Person:
    name: str


@dataclasses.dataclass
class Team:
    people: list[Person]


class Followed:
    def __init__(self, source: Any, stream: AsyncIterator[Any]) -> None:
        self.source = source
        self.items: list[Any] = []
        self.invalid: list[str] = []
        self.end: str | None = None
        self.task = asyncio.create_task(self.read(stream))

    async def read(self, stream: AsyncIterator[Any]) -> None:
        try:
            async for item in stream:
                self.items.append(item)
            self.end = "ended"
        except banyan_live.BanyanError as error:
            self.end = type(error).__name__


class FollowedResult(Followed):
    def __init__(self, live: banyan_live.LiveResult[Any]) -> None:
        super().__init__(live, live.changes())
        self.events: dict[Any, list[object]] = {"change": [], "state": []}
        self.marked: Sequence[banyan_live.Row] = []
        for event, details in self.events.items():
            live.on(event, details.append)

    def take(self, event: str) -> object:
        details = self.events[event].copy()
        self.events[event].clear()
        return details


class Steps:
    def __init__(self) -> None:
        self.followed: dict[str, Followed] = {}
        self.asked: dict[str, FollowedResult] = {}
        self.served: object = None
        self.services: dict[str, banyan_live.Service] = {}

    def connect(self, urls: list[str], keep_alive: int = KEEP_ALIVE_S, **options: Any) -> None:
        _connection.KEEP_ALIVE_S = keep_alive
        self.db = banyan_live.connect(*urls, **options)
        self.refusals: list[object] = []
        self.db.on("refused", lambda write: self.refusals.append([write.topic, type(write.error).__name__]))
        self.reported: dict[Any, list[object]] = {"warning": [], "error": [], "disconnect": []}
        for event, details in self.reported.items():
            self.db.on(event, details.append)

    def reports(self, event: str) -> object:
        details = self.reported[event].copy()
        self.reported[event].clear()
        return details

    def listen(self, event: Any) -> object:
        try:
            return self.db.on(event, print)
        except banyan_live.Refused as error:
            return str(error)

    def set_clock(self, seconds: int) -> None:
        time.time = lambda: REAL_TIME() + seconds

    def returning(self, call: str, topic: str, value: object = None, **options: Any) -> object:
        return getattr(self.db, call)(topic, lambda _: value, **options)

    def setting(self, call: str, topic: str, members: dict[str, object] | None = None) -> object:
        def change(value: Any) -> object:
            return (value if isinstance(value, dict) else {}) | members if members else value

        return getattr(self.db, call)(topic, change)

    def arranging(self, topic: str, items: list[object]) -> object:
        def change(team: Any) -> object:
            return team | {"people": [team["people"][item] if isinstance(item, int) else item for item in items]}

        return self.db.edit(topic, change)

    def write_back(self, name: str, topic: str, members: dict[str, object]) -> object:
        value = self.followed[name].source[topic].value
        changed = value | members if isinstance(value, dict) else dataclasses.replace(value, **members)
        return self.db.put(topic, changed)

    def changing(self, *step: Any) -> object:
        result = begin(self, *step)
        overwrite(list(step))
        return result

    def together(self, *several: list[Any]) -> object:
        return asyncio.gather(*(attempt(self, step) for step in several))

    def serve(self, name: str, filter: str, **options: Any) -> object:
        async def handle(message: banyan_live.ServedMessage[Any]) -> object:
            self.handled.append(message.value)
            self.served = message
            members = message.value if isinstance(message.value, dict) else {}
            if "hold" in members:
                await released.wait()
            if self.is_broken:
                raise TypeError("outage")
            if "fail" in members and message.attempt != members.get("until"):
                raise TypeError(members["fail"] * members.get("times", 1))
            self.completed.append((message.value, message.attempt))
            return message.value

        released = asyncio.Event()
        self.handled: list[object] = []
        self.completed: list[tuple[object, int]] = []
        self.is_broken = False
        self.release = released.set
        self.services[name] = self.db.serve(filter, handle, **options)
        return self.services[name].ready

    def count_completed(self) -> int:
        return len({value for value, _ in self.completed})

    def outage(self, is_on: bool) -> None:
        self.is_broken = is_on

    async def queue_apart(self, topic: str, value: object, urls: list[str], options: Any) -> None:
        other = banyan_live.connect(*urls, **options)
        other.on("warning", lambda _: None)
        await other.queue.put(topic, value)
        await other.close()

    def wait(self, name: str) -> object:
        return self.services[name].wait()

    def stop(self, name: str) -> object:
        return self.services[name].close()

    async def increment(self, topic: str, times: int) -> None:
        for _ in range(times):
            await self.db.update(topic, lambda count: (count or 0) + 1)

    def modify(self, topic: str) -> object:
        return self.db.update(topic, list.clear)

    async def burst(self, topic: str, count: int) -> int:
        return len(set(await asyncio.gather(*(self.db.put(topic, index) for index in range(count)))))

    async def count_versions(self, filter: str) -> int:
        return len((await self.db.history(filter)).items)

    def live(self, name: str, filter: str, schema: bool | str = False) -> None:
        live = self.db.live(filter, schema=Team if schema == "team" else Plant if schema else None)
        self.followed[name] = Followed(live, live.changes())
        live.on("invalid", lambda record: self.followed[name].invalid.append(record.topic))

    def events(self, name: str, filter: str) -> None:
        events = self.db.events(filter)
        self.followed[name] = Followed(events, events)

    def query(self, name: str, filter: str, **options: Any) -> None:
        self.followed[name] = self.asked[name] = FollowedResult(self.db.query(filter, **options))

    def view(self, name: str, view: str, **options: Any) -> None:
        self.followed[name] = self.asked[name] = FollowedResult(self.db.view(view, **options))

    def result(self, name: str) -> object:
        one = self.asked[name]
        names = ("state", "rows", "groups", "count", "mismatched", "doubts", "after", "revision")
        members = {key: getattr(one.source, key) for key in names}
        return members | {"refusal": one.source.error, "streamed": (one.items or [None])[-1], "stream": one.end}

    def results(self, name: str) -> object:
        return self.asked[name].take("change")

    def states(self, name: str) -> object:
        return self.asked[name].take("state")

    def kept(self, name: str) -> object:
        one = self.asked[name]
        marked, one.marked = one.marked, one.source.rows
        return "all" if marked is one.marked else [row.topic for row in one.marked if id(row) in map(id, marked)]

    async def count_objects(self, topic: str, count: int) -> int:
        return sum(map(bool, await asyncio.gather(*(self.db.object(topic) for _ in range(count)))))

    def retype(self, name: str, filter: str, options: dict[str, Any], count: int) -> None:
        for _ in range(count):
            self.end(name)
            self.query(name, filter, **{snake(key): value for key, value in options.items()})

    async def put_and_sync(self, name: str, topic: str, value: object) -> object:
        await self.db.put(topic, value)
        await self.asked[name].source.sync()
        return self.asked[name].source.current

    def live_where(self, filter: str, where: Any) -> object:
        return self.db.live(filter, where=where)  # type: ignore[call-overload]

    def ready(self, name: str) -> object:
        return self.followed[name].source.ready

    def sync(self, name: str, **options: Any) -> object:
        return self.followed[name].source.sync(**options)

    def end(self, name: str) -> None:
        self.followed[name].source.close()

    def status(self, name: str) -> object:
        one = self.followed[name]
        of_copy = {"state": one.source.state, "size": len(one.source)} if hasattr(one.source, "state") else {}
        return {**of_copy, "invalid": one.invalid, "stream": one.end}

    def records(self, name: str, filter: str = "#") -> object:
        return self.followed[name].source.list(filter)

    def values(self, name: str) -> object:
        return [[topic, record.value] for topic, record in self.followed[name].source.items()]

    def read(self, name: str) -> object:
        items, self.followed[name].items = self.followed[name].items, []
        return [[item.topic, getattr(getattr(item, "record", item), "value", None)] for item in items]

    async def put_and_get(self, name: str, topic: str, value: object) -> object:
        await (self.db.delete(topic) if value is None else self.db.put(topic, value))
        return getattr(self.followed[name].source.get(topic), "value", None)


def snake(name: str) -> str:
    return re.sub("([A-Z])", r"_\1", name).lower()


def revive(fields: dict[str, Any]) -> object:
    for name in ("timestamp", "fromTime", "toTime"):
        if isinstance(fields.get(name), int):
            fields[name] = datetime.fromtimestamp(fields[name] / 1000, UTC)
    if "timeout" in fields:
        fields["timeout"] /= 1000
    match fields:
        case {"$bytes": numbers}:
            return bytes(numbers)
        case {"$inTurn": answers}:
            return lambda: answers.pop(0)
        case {"$integer": digits}:
            return int(digits)
        case {"$marker": name}:
            return getattr(banyan_live, name)
        case {"$lossy": _}:
            return pydantic.RootModel[Any](float("nan"))
        case {"$nested": _}:
            return json.loads("[" * 800 + "]" * 800)
        case {"$set": items}:
            return set(items)
        case {"$length": length}:
            return "x" * length
        case {"$nan": _}:
            return float("nan")
    return fields


def plain(value: Any) -> object:
    if isinstance(value, Exception):
        revision = getattr(value, "current_revision", None)
        return {"error": type(value).__name__, "message": str(value), "currentRevision": revision}
    if isinstance(value, bytes):
        return {"$bytes": list(value)}
    if isinstance(value, datetime):
        return value.isoformat()
    names = (field.name for field in dataclasses.fields(value) if field.name != "extras")
    return {re.sub("_(.)", lambda found: found[1].upper(), name): getattr(value, name) for name in names}


def with_long_integers(digits: str) -> object:
    return int(digits) if abs(int(digits)) < 2**53 else {"$integer": digits}


def overwrite(value: Any) -> None:
    """As a program that reuses its objects."""
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else []:
        overwrite(value[key])
        value[key] = "overwritten"


def begin(steps: Steps, name: str, *given: Any) -> object:
    at = OPTIONS_AT.get(name, len(given))
    options = {snake(key): value for fields in given[at:] for key, value in fields.items()}
    step = attrgetter(snake(name))(steps if hasattr(steps, snake(name)) else steps.db)
    return step(*given[:at], **options) if callable(step) else step


async def attempt(steps: Steps, step: list[Any]) -> object:
    try:
        result = begin(steps, *step)
        return await result if inspect.isawaitable(result) else result
    except banyan_live.BanyanError as error:
        return error


async def main() -> None:
    steps = Steps()
    while line := await asyncio.to_thread(sys.stdin.readline):
        result = await attempt(steps, json.loads(line, object_hook=revive))
        print(json.dumps(json.loads(json.dumps(result, default=plain), parse_int=with_long_integers)), flush=True)


asyncio.run(main())
