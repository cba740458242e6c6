"""Unusual values and uses of the Python library. It needs no node."""

import asyncio
import enum
import inspect
import json
import unittest
from collections.abc import Iterable
from datetime import date
from typing import Any
from unittest import mock

import pydantic
from banyan_live import Database, Live, Queue, Refused, Service, blocking, connect
from banyan_live._json import Original
from banyan_live._records import draft_of


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


class OpenLogin(Login):
    @pydantic.field_serializer("password", when_used="json")
    def reveal(self, password: pydantic.SecretStr) -> str:
        return password.get_secret_value()


class Tag(pydantic.BaseModel, frozen=True):
    name: str


class Holder(pydantic.BaseModel):
    tags: set[Tag] = set()
    numbers: Iterable[int] = ()


class Level(enum.IntEnum):
    HIGH = 2


# All public methods that are coroutine functions. A released one must stay one.
ASYNCHRONOUS: dict[type, str] = {
    Database: "close delete edit get history history_steps list object patch publish put query_once request "
    "transaction update",
    Queue: "delete finish flushed put",
    Live: "sync",
    Service: "close wait",
    blocking.Database: "",
}


class Values(unittest.TestCase):
    def test_payloads(self) -> None:
        cases: list[tuple[Any, str]] = [
            (OpenLogin(password=pydantic.SecretStr("a")), '{"password":"a"}'),
            ({None: 1, 1.5: 2, False: 3, Level.HIGH: 4}, '{"null":1,"1.5":2,"false":3,"2":4}'),
            (Holder(tags={Tag(name="a")}), '{"tags":[{"name":"a"}],"numbers":[]}'),
            (Holder(numbers=iter([1, 2])), '{"tags":[],"numbers":[1,2]}'),
            ((Level.HIGH, date(2020, 1, 2), -0.0), '[2,"2020-01-02",-0.0]'),
            (json.loads("[" * 800 + "]" * 800), "[" * 800 + "]" * 800),
        ]
        for value, text in cases:
            with self.subTest(text[:40]):
                self.assertEqual(draft_of("put", "a", value, {}).payload.decode(), text)

    def test_losses_are_refused(self) -> None:
        for value in (Login(password=pydantic.SecretStr("a")), [pydantic.RootModel[Any](float("inf"))], {1: 1, "1": 2}):
            with self.subTest(value), self.assertRaises(Refused):
                draft_of("put", "a", value, {})

    def test_largest_properties(self) -> None:
        draft_of("put", "a", 1, {"properties": {"a": "x" * (15_000 - len('["application/json", [["a", ""]]]'))}})

    def test_new_item_inherits_no_repeated_member(self) -> None:
        original = Original('[{"name":"eve","name":"ana"}]')
        text = original.spell([{"name": "bob"}, *original.value])
        self.assertEqual(text, '[{"name":"bob"},{"name":"eve","name":"ana"}]')

    def test_asynchronous_calls_are_marked(self) -> None:
        for kind, expected in ASYNCHRONOUS.items():
            names = [name for name in dir(kind) if not name.startswith("_")]
            for is_marked in (inspect.iscoroutinefunction, asyncio.iscoroutinefunction):
                with self.subTest(kind.__name__, by=is_marked.__module__):
                    self.assertEqual({name for name in names if is_marked(getattr(kind, name))}, set(expected.split()))
        self.assertIsInstance(mock.create_autospec(Database, instance=True).put, mock.AsyncMock)

    def test_marked_call_reads_its_arguments_at_once(self) -> None:
        async def check() -> None:
            async with connect("127.0.0.1:1") as db:
                self.assertTrue(inspect.iscoroutinefunction(db.put))
                value: list[object] = [{1}]
                call = db.put("a", value)
                value.clear()
                with self.assertRaisesRegex(Refused, "not JSON"):
                    await asyncio.create_task(call)

        asyncio.run(check())


unittest.main()
