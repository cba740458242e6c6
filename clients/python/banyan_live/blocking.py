"""The same calls without `await`, for scripts and notebooks. Any thread may use them.

One background thread keeps all copies current. Listeners and the function for the password run there. They may read
copies, but make no calls that wait. A forked process must connect again.
"""

import asyncio
import atexit
import functools
import os
import threading
from collections.abc import Awaitable, Callable, ItemsView, Iterator, Mapping, Sequence, ValuesView
from datetime import datetime
from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar, Unpack, overload

import banyan_live as aio

from ._link import DatabaseState
from ._live import LiveState
from ._options import ConnectOptions, EventOptions
from ._signals import in_thread

T = TypeVar("T")
P = ParamSpec("P")

_THREAD_NAME = "banyan-live"
_starting = threading.Lock()


@functools.cache
def _loop_of(process: int) -> asyncio.AbstractEventLoop:
    """A forked process needs a thread of its own."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name=_THREAD_NAME, daemon=True).start()
    return loop


def _wait(begin: Callable[[], Awaitable[T]]) -> T:
    async def run() -> T:
        return await begin()

    if threading.current_thread().name == _THREAD_NAME:
        raise aio.Refused("a listener cannot wait for the cluster: use changes() instead")
    with _starting:
        future = asyncio.run_coroutine_threadsafe(run(), _loop_of(os.getpid()))
    try:
        return future.result()
    finally:
        # After Ctrl-C.
        future.cancel()


def _call(action: Callable[[], T]) -> T:
    async def run() -> T:
        return action()

    return action() if threading.current_thread().name == _THREAD_NAME else _wait(run)


def _waiting(method: Callable[Concatenate[Any, P], Awaitable[T]]) -> Callable[Concatenate[Any, P], T]:
    @functools.wraps(method)
    def wrapped(self: Any, /, *given: P.args, **named: P.kwargs) -> T:
        return _wait(lambda: method(self._inner, *given, **named))

    return wrapped


def _calling(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], T]:
    @functools.wraps(method)
    def wrapped(self: Any, /, *given: P.args, **named: P.kwargs) -> T:
        return _call(lambda: method(self._inner, *given, **named))

    return wrapped


def connect(*addresses: str, **options: Unpack[ConnectOptions]) -> "Database":
    """Returns at once, and connects to one of `addresses` in the background."""
    return Database(_call(lambda: aio.connect(*addresses, **options)))


class Stream(Generic[T]):
    def __init__(self, inner: aio.Stream[T]) -> None:
        self._inner = inner

    close = _calling(aio.Stream.close)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return _wait(self._inner.__anext__)
        except StopAsyncIteration:
            raise StopIteration from None


class Live(Mapping[str, aio.TopicRecord[T]]):
    """A copy that changes between calls. `items()`, `values()` and `list()` each return one state of it."""

    def __init__(self, inner: aio.Live[T]) -> None:
        self._inner = inner

    sync = _waiting(aio.Live.sync)
    on = _calling(aio.Live.on)
    close = _calling(aio.Live.close)

    @property
    def state(self) -> LiveState:
        return self._inner.state

    @property
    def error(self) -> aio.BanyanError | None:
        return self._inner.error

    @property
    def revision(self) -> int:
        return self._inner.revision

    @property
    def as_of(self) -> datetime:
        return self._inner.as_of

    def changes(self) -> Stream[aio.Change[T]]:
        return Stream(_call(self._inner.changes))

    def list(self, filter: str = "#") -> Sequence[aio.TopicRecord[T]]:
        return _call(lambda: self._inner.list(filter))

    def items(self) -> ItemsView[str, aio.TopicRecord[T]]:
        return _call(self._inner.items)

    def values(self) -> ValuesView[aio.TopicRecord[T]]:
        return _call(self._inner.values)

    def __iter__(self) -> Iterator[str]:
        return _call(self._inner.__iter__)

    def __getitem__(self, topic: str) -> aio.TopicRecord[T]:
        return _call(lambda: self._inner[topic])

    def __len__(self) -> int:
        return _call(self._inner.__len__)

    def __repr__(self) -> str:
        return repr(self._inner)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Queue:
    def __init__(self, inner: aio.Queue) -> None:
        self._inner = inner

    put = _waiting(aio.Queue.put)
    delete = _waiting(aio.Queue.delete)
    flushed = _waiting(aio.Queue.flushed)

    @property
    def size(self) -> int:
        return self._inner.size


class Database:
    def __init__(self, inner: aio.Database) -> None:
        self._inner = inner
        self.queue = Queue(inner.queue)
        self._process = os.getpid()
        # Saves the copies, and reports queued writes that are lost.
        atexit.register(self.close)

    get = _waiting(aio.Database.get)
    list = _waiting(aio.Database.list)
    history = _waiting(aio.Database.history)
    history_steps = _waiting(aio.Database.history_steps)
    put = _waiting(aio.Database.put)
    delete = _waiting(aio.Database.delete)
    publish = _waiting(aio.Database.publish)
    on = _calling(aio.Database.on)

    @property
    def state(self) -> DatabaseState:
        return self._inner.state

    @overload
    def live(self, filter: str, *, schema: None = None) -> Live[Any]: ...
    @overload
    def live(self, filter: str, *, schema: type[T]) -> Live[T]: ...
    def live(self, filter: str, *, schema: type | None = None) -> Live[Any]:
        """Returns when the copy is complete."""
        return Live(_wait(lambda: self._inner.live(filter, schema=schema).__aenter__()))

    def update(self, topic: str, change: Callable[[Any], object], **options: Unpack[EventOptions]) -> aio.Written:
        """Writes the result of `change`, and starts again if another write came first. `None` stands for no value."""
        return _wait(lambda: self._inner.update(topic, lambda value: in_thread(lambda: change(value)), **options))

    def events(self, filter: str) -> Stream[aio.Message[Any]]:
        """Returns when it has subscribed."""
        events = _call(lambda: self._inner.events(filter))
        _wait(lambda: events.ready)
        return Stream(events)

    def close(self) -> None:
        """Calls that have no answer yet fail. Queued writes remain only in a store: call `queue.flushed()` first."""
        atexit.unregister(self.close)
        if self._process == os.getpid():
            _wait(self._inner.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
