"""Keeps copies and queue in SQLite."""

import asyncio
import json
import os
import sqlite3
import threading
from collections.abc import Callable, Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Any, TypeVar

from ._copy import Copy, Position
from ._errors import Refused
from ._process import at_fork
from ._records import TopicRecord, decode
from ._signals import in_thread

T = TypeVar("T")
# Fields as JSON, and a payload.
Row = tuple[Any, bytes]

# The time for which changes are collected.
SAVE_S = 0.1
SCHEMA = """PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS banyan_live (user, space, key, fields, payload, PRIMARY KEY (user, space, key)) WITHOUT ROWID
"""
OF_SPACE = "FROM banyan_live WHERE user = ? AND space = ?"


# SQLite loses writes if a process inherits an open file. So all are closed before a fork, and opened at their next use.
_open: dict["Store", sqlite3.Connection] = {}
_using = threading.Lock()


def _close_all() -> None:
    _using.acquire()
    while _open:
        _open.popitem()[1].close()


at_fork(before=_close_all, after_in_parent=_using.release, after_in_child=_using.release)


class Store:
    """Rows by space and key. Calls run one after another."""

    def __init__(self, path: str | os.PathLike[str], user: str) -> None:
        self._user, self._path = user, os.path.abspath(path)
        self._turn = asyncio.Lock()
        try:
            if not os.path.exists(path):
                os.close(os.open(path, os.O_CREAT, 0o600))
            with _using:
                self._database.executescript(SCHEMA)
        except (OSError, sqlite3.Error) as error:
            raise Refused(f"cannot open the store {path}: {error}") from None

    async def read(self, space: str) -> dict[str, Row]:
        def read() -> dict[str, Row]:
            rows = self._database.execute(f"SELECT key, fields, payload {OF_SPACE}", (self._user, space))
            return {key: (json.loads(fields), payload) for key, fields, payload in rows}

        return await self._run(read)

    async def write(self, space: str, rows: Mapping[str, Row | None], version: int | None = None) -> bool:
        """Atomic; `None` removes a row. With `version`, it takes effect only if that is the version in the row `""`."""

        def write() -> bool:
            execute, place = self._database.execute, (self._user, space)
            with self._database:
                execute("BEGIN IMMEDIATE")
                found = execute(f"SELECT fields {OF_SPACE} AND key = ''", place).fetchone()
                if version not in (None, json.loads(found[0])["version"] if found else 0):
                    return False
                for key, row in rows.items():
                    if row:
                        fields = json.dumps(row[0], default=datetime.isoformat)
                        execute("REPLACE INTO banyan_live VALUES (?, ?, ?, ?, ?)", (*place, key, fields, row[1]))
                    else:
                        execute(f"DELETE {OF_SPACE} AND key = ?", (*place, key))
            return True

        return await self._run(write)

    async def close(self) -> None:
        await self._run(lambda: _open.pop(self).close() if self in _open else None)

    @property
    def _database(self) -> sqlite3.Connection:
        if self not in _open:
            _open[self] = sqlite3.connect(self._path, check_same_thread=False)
        return _open[self]

    async def _run(self, action: Callable[[], T]) -> T:
        def locked() -> T:
            with _using:
                return action()

        async with self._turn:
            return await in_thread(locked)


def _row_of(record: TopicRecord[Any] | None) -> Row | None:
    names = ("content_type", "properties", "revision", "timestamp", "expires_at", "publisher")
    return ({name: getattr(record, name) for name in names}, record.bytes) if record else None


def _record_of(topic: str, fields: Any, payload: bytes) -> TopicRecord[Any]:
    for name in ("timestamp", "expires_at"):
        fields[name] = fields[name] and datetime.fromisoformat(fields[name])
    return TopicRecord(topic, decode(payload, fields["content_type"]), payload, **fields)


async def keep(store: Store, copy: Copy, resume: Callable[[], None]) -> None:
    """Fills `copy` from the store unless it is loaded already, and saves its changes until it has ended.

    If two programs keep one filter in one store, the first to save continues to. Their mixed rows would fit neither
    position.
    """
    rows = await store.read(copy.filter)
    head, _ = rows.pop("", ({"version": 0}, b""))
    version = head["version"]
    changed = {*rows, *copy.records} if copy.position else set()
    if version and not copy.position:
        copy.records.update((topic, _record_of(topic, *row)) for topic, row in rows.items())
        copy.position = Position(**head["position"])
        copy.steps.emit(list(rows))
    rows.clear()
    resume()
    # The key of the position stands for every change of the copy.
    stop = copy.steps.on(lambda topics: changed.update(topics, [""]) if copy.is_current else None)
    try:
        while True:
            await copy.steps.until(lambda: changed or copy.error)
            if not changed or not copy.position:
                return
            await asyncio.sleep(0 if copy.error else SAVE_S)
            batch = {topic: _row_of(copy.records.get(topic)) for topic in changed}
            batch[""] = ({"version": version + 1, "position": asdict(copy.position)}, b"")
            changed.clear()
            if not await store.write(copy.filter, batch, version):
                return
            version += 1
    finally:
        stop()
