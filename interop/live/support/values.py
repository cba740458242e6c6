"""Unusual values and uses of the Python library. It needs no node."""

import asyncio
import enum
import json
import unittest
from collections.abc import Iterable
from datetime import date
from typing import Any

import pydantic
from banyan_live import Database, blocking
from banyan_live._json import Original
from banyan_live._records import draft_of


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


class Tag(pydantic.BaseModel, frozen=True):
    name: str


class Holder(pydantic.BaseModel):
    tags: set[Tag] = set()
    numbers: Iterable[int] = ()


class Level(enum.IntEnum):
    HIGH = 2


class Values(unittest.TestCase):
    def test_payloads(self) -> None:
        cases: list[tuple[Any, str, bool]] = [
            (Login(password=pydantic.SecretStr("a")), '{"password":"**********"}', True),
            ([pydantic.RootModel[Any](float("inf"))], "[null]", True),
            ({1: "a", "1": "b"}, '{"1":"a","1":"b"}', True),
            ({None: 1, 1.5: 2, False: 3, Level.HIGH: 4}, '{"null":1,"1.5":2,"false":3,"2":4}', True),
            (Holder(tags={Tag(name="a")}), '{"tags":[{"name":"a"}],"numbers":[]}', False),
            (Holder(numbers=iter([1, 2])), '{"tags":[],"numbers":[1,2]}', False),
            ((Level.HIGH, date(2020, 1, 2), -0.0), '[2,"2020-01-02",-0.0]', False),
            (json.loads("[" * 800 + "]" * 800), "[" * 800 + "]" * 800, False),
        ]
        for value, text, is_lossy in cases:
            with self.subTest(text[:40]):
                draft = draft_of("put", "a", value, {})
                self.assertEqual((draft.payload.decode(), bool(draft.doubt)), (text, is_lossy))

    def test_largest_properties(self) -> None:
        draft_of("put", "a", 1, {"properties": {"a": "x" * (15_000 - len('["application/json", [["a", ""]]]'))}})

    def test_new_item_inherits_no_repeated_member(self) -> None:
        original = Original('[{"name":"eve","name":"ana"}]')
        text = original.spell([{"name": "bob"}, *original.value])
        self.assertEqual(text, '[{"name":"bob"},{"name":"eve","name":"ana"}]')

    def test_asynchronous_calls_are_marked(self) -> None:
        self.assertTrue(asyncio.iscoroutinefunction(Database.put))
        self.assertFalse(asyncio.iscoroutinefunction(blocking.Database.put))


unittest.main()
