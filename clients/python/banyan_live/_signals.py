"""Listeners, conditions, streams and threads."""

import asyncio
import inspect
import logging
import threading
from collections import OrderedDict
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any, Generic, Self, TypeVar

from ._errors import Refused

T = TypeVar("T")
Stop = Callable[[], object]

log = logging.getLogger("banyan_live")


class Signal(Generic[T]):
    def __init__(self) -> None:
        self._listeners: dict[Callable[[T], object], None] = {}

    def on(self, listener: Callable[[T], object]) -> Stop:
        self._listeners[listener] = None
        return lambda: self._listeners.pop(listener, None)

    def emit(self, detail: T) -> bool:
        """Returns whether it has a listener."""
        listeners = list(self._listeners)
        for listener in listeners:
            try:
                listener(detail)
            except Exception:
                log.exception("a listener has failed")
        return bool(listeners)

    async def until(self, is_done: Callable[[], object]) -> None:
        """Checks now, and within each `emit`."""
        if is_done():
            return
        done = asyncio.Event()
        stop = self.on(lambda _: done.set() if not done.is_set() and is_done() else None)
        try:
            await done.wait()
        finally:
            stop()


class Stream(Generic[T]):
    """Buffers items from its creation until it is closed, or no longer referenced."""

    def __init__(self, buffer: "Buffer[T]") -> None:
        self._buffer = buffer
        self._loop = asyncio.get_running_loop()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        return await self._buffer.take()

    def close(self) -> None:
        self._buffer.items.clear()
        self._buffer.end(None)

    def __del__(self) -> None:
        # Leaving `async for` does not close an iterator.
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._buffer.end, None)


class Buffer(Generic[T]):
    """The writing end of a stream."""

    def __init__(self) -> None:
        self.items: OrderedDict[object, T] = OrderedDict()
        self.stops: list[Stop] = []
        self._end: Exception | None = None
        self._moved = asyncio.Event()

    def push(self, item: T, key: str | None = None) -> None:
        """Replaces an unread item with the same key."""
        self.items.pop(key, None)
        self.items[key or object()] = item
        self._moved.set()

    def end(self, error: Exception | None) -> None:
        """`error` is raised after the last item."""
        self._end = self._end or error or StopAsyncIteration()
        self._moved.set()
        while self.stops:
            self.stops.pop()()

    async def take(self) -> T:
        while not self.items:
            if self._end:
                raise self._end
            self._moved.clear()
            await self._moved.wait()
        return self.items.popitem(last=False)[1]


def listen(signals: Mapping[str, Signal[Any]], event: str, listener: Callable[[Any], object]) -> Stop:
    """Adds a listener of the user."""
    if event not in signals:
        raise Refused(f"{event} is not an event: use {', '.join(signals)}")
    if inspect.iscoroutinefunction(listener):
        raise Refused("a listener cannot be async: let a plain function create a task, or use changes()")
    return signals[event].on(listener)


async def in_thread(action: Callable[[], T]) -> T:
    """Unlike `asyncio.to_thread`, this also works after the main thread has returned."""
    result = Future[T]()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(action())
        except (StopIteration, SystemExit) as error:
            # asyncio cannot pass these on.
            result.set_exception(RuntimeError(f"the function has raised {error!r}"))
        except Exception as error:  # noqa: BLE001 - raised again by `await`
            result.set_exception(error)

    try:
        threading.Thread(target=run, daemon=True).start()
    except RuntimeError:
        # Python 3.12 starts no threads while it exits.
        run()
    return await asyncio.wrap_future(result)
