"""The same calls without `await`, for scripts and notebooks. Any thread may use them.

One background thread keeps all copies current. Listeners and the function for the password run there. They may read
copies, but make no calls that wait. In a forked process, a database, its copies and results open again at first use.
"""

import asyncio
import atexit
import copy
import functools
import os
import threading
from collections.abc import Awaitable, Callable, ItemsView, Iterator, Mapping, Sequence, ValuesView
from datetime import datetime
from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar, Unpack, overload

import banyan_live as aio

from ._database import DatabaseEvent
from ._following import Following, LiveState
from ._link import FORKED, DatabaseState
from ._live import LiveEvent
from ._options import ConnectOptions, EventOptions, QueryOptions, ServeOptions, ViewOptions, refuse_where
from ._process import at_fork
from ._result import ResultEvent, ResultMembers
from ._service import Handler
from ._signals import Stop, in_thread

T = TypeVar("T")
R = TypeVar("R")
F = TypeVar("F", bound=Following)
P = ParamSpec("P")

_THREAD_NAME = "banyan-live"
_starting = threading.Lock()
at_fork(before=_starting.acquire, after_in_parent=_starting.release, after_in_child=_starting.release)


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
    # Without the attributes of `method`, which can mark it as asynchronous.
    @functools.wraps(method, updated=())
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

    def begin() -> aio.Database:
        if process == os.getpid() or not options.get("client_id"):
            return aio.connect(*addresses, **options)
        # Processes with one identifier would keep taking over each other's connection.
        return aio.connect(*addresses, **options | {"client_id": f"{options['client_id']}-{os.getpid()}"})

    process = os.getpid()
    return Database(begin)


class _Reopening(Generic[T]):
    """An object of the background thread. A fork has no such thread, so each process gets its own object."""

    def __init__(self, begin: Callable[[], T]) -> None:
        self._begin: Callable[[], T] | None = begin
        """`None` if it does not open again."""
        # The objects of other processes stay: their finalizers would end the connections of those.
        self._by_process = {os.getpid(): _call(begin)}
        self._listeners: dict[tuple[str, Callable[[Any], object]], Stop] = {}

    @property
    def _inner(self) -> T:
        return self._by_process[os.getpid()] if os.getpid() in self._by_process else _call(self._reopen)

    def _reopen(self) -> T:
        if os.getpid() not in self._by_process:
            if not self._begin:
                raise aio.Refused(FORKED)
            self._by_process[os.getpid()] = self._begin()
            for event, listener in self._listeners:
                self._on(event, listener)
        return self._inner

    def _on(self, event: str, listener: Callable[[Any], object]) -> Stop:
        inner: Any = self._inner
        self._listeners[event, listener] = _call(lambda: inner.on(event, listener))
        return lambda: self._listeners.pop((event, listener), lambda: None)()


class Service(_Reopening[aio.Service]):
    def __init__(self, begin: Callable[[], aio.Service]) -> None:
        super().__init__(begin)
        self._begin = None
        _wait(self._inner.__aenter__)

    wait = _waiting(aio.Service.wait)
    close = _waiting(aio.Service.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Stream(_Reopening[aio.Stream[T]]):
    def __init__(self, inner: aio.Stream[T]) -> None:
        super().__init__(lambda: inner)
        self._begin = None

    close = _calling(aio.Stream.close)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return _wait(self._inner.__anext__)
        except StopAsyncIteration:
            raise StopIteration from None


class _Following(_Reopening[F]):
    def __init__(self, begin: Callable[[], F]) -> None:
        super().__init__(begin)
        _wait(self._inner.__aenter__)

    def close(self) -> None:
        self._begin = None
        if os.getpid() in self._by_process:
            _call(self._inner.close)

    @property
    def state(self) -> LiveState:
        return self._inner.state

    @property
    def error(self) -> aio.BanyanError | None:
        return self._inner.error

    def _loaded(self, revision: int) -> F:
        inner = self._inner
        # Only after a fork.
        if inner.state == "loading" or (inner.error and not revision):
            _wait(lambda: inner.ready)
        return inner

    def __repr__(self) -> str:
        return repr(self._inner)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Live(_Following[aio.Live[T]], Mapping[str, aio.TopicRecord[T]]):
    """A copy that changes between calls. `items()`, `values()` and `list()` each return one state of it."""

    sync = _waiting(aio.Live.sync)

    def on(self, event: LiveEvent, listener: Callable[[Any], object]) -> Stop:
        return self._on(event, listener)

    def _read(self, read: Callable[[aio.Live[T]], R]) -> R:
        inner = self._loaded(self._inner.revision)
        return _call(lambda: read(inner))

    @property
    def revision(self) -> int:
        return self._inner.revision

    @property
    def as_of(self) -> datetime:
        return self._inner.as_of

    def changes(self) -> Stream[aio.Change[T]]:
        return Stream(self._read(aio.Live.changes))

    def list(self, filter: str = "#") -> Sequence[aio.TopicRecord[T]]:
        return self._read(lambda inner: inner.list(filter))

    def items(self) -> ItemsView[str, aio.TopicRecord[T]]:
        return self._read(aio.Live.items)

    def values(self) -> ValuesView[aio.TopicRecord[T]]:
        return self._read(aio.Live.values)

    def __iter__(self) -> Iterator[str]:
        return self._read(aio.Live.__iter__)

    def __getitem__(self, topic: str) -> aio.TopicRecord[T]:
        return self._read(lambda inner: inner[topic])

    def __len__(self) -> int:
        return self._read(aio.Live.__len__)


class LiveResult(_Following[aio.LiveResult[T]], ResultMembers[T]):
    """A result that changes between calls. `current` is one state of it."""

    sync = _waiting(aio.LiveResult.sync)

    def on(self, event: ResultEvent, listener: Callable[[Any], object]) -> Stop:
        return self._on(event, listener)

    @property
    def current(self) -> aio.Result[T]:
        return self._loaded(self._inner.revision).current

    def changes(self) -> Stream[aio.Result[T]]:
        return Stream(_call(self._inner.changes))


class Queue:
    def __init__(self, current: Callable[[], aio.Queue]) -> None:
        self._current = current

    @property
    def _inner(self) -> aio.Queue:
        return self._current()

    put = _waiting(aio.Queue.put)
    delete = _waiting(aio.Queue.delete)
    flushed = _waiting(aio.Queue.flushed)

    @property
    def size(self) -> int:
        return self._inner.size


class Database(_Reopening[aio.Database]):
    def __init__(self, begin: Callable[[], aio.Database]) -> None:
        super().__init__(begin)
        self.queue = Queue(lambda: self._inner.queue)
        # Saves the copies, and reports queued writes that are lost.
        atexit.register(self.close)

    get = _waiting(aio.Database.get)
    list = _waiting(aio.Database.list)
    query_once = _waiting(aio.Database.query_once)
    history = _waiting(aio.Database.history)
    history_steps = _waiting(aio.Database.history_steps)
    put = _waiting(aio.Database.put)
    delete = _waiting(aio.Database.delete)
    publish = _waiting(aio.Database.publish)
    patch = _waiting(aio.Database.patch)
    transaction = _waiting(aio.Database.transaction)
    request = _waiting(aio.Database.request)

    def on(self, event: DatabaseEvent, listener: Callable[[Any], object]) -> Stop:
        return self._on(event, listener)

    @property
    def state(self) -> DatabaseState:
        return self._inner.state

    @overload
    def live(self, filter: str, *, schema: None = None) -> Live[Any]: ...
    @overload
    def live(self, filter: str, *, schema: type[T]) -> Live[T]: ...
    def live(self, filter: str, *, schema: type | None = None, where: None = None) -> Live[Any]:
        """Returns when the copy is complete."""
        refuse_where(where)
        return Live(lambda: self._inner.live(filter, schema=schema))

    def query(self, filter: str, **options: Unpack[QueryOptions]) -> LiveResult[aio.Row]:
        """Returns with the first result."""
        # After a fork it opens again, and by then the caller may have reused `params`.
        options = copy.deepcopy(options)
        return LiveResult(lambda: self._inner.query(filter, **options))

    def view(self, name: str, **options: Unpack[ViewOptions]) -> LiveResult[aio.ViewRow]:
        """Returns with the first result."""
        return LiveResult(lambda: self._inner.view(name, **options))

    def serve(self, filter: str, handler: Handler, **options: Unpack[ServeOptions]) -> Service:
        """Returns when it has subscribed. The handlers run in threads, and may make any call."""
        return Service(lambda: self._inner.serve(filter, handler, **options))

    def edit(self, topic: str, change: Callable[[Any], object], **options: Unpack[EventOptions]) -> aio.Written:
        """Writes the result of `change`: a value, `KEEP` or `DELETE`. Starts again if another write came first."""
        return _wait(lambda: self._inner.edit(topic, lambda value: in_thread(lambda: change(value)), **options))

    update = edit
    """Another name for `edit`."""

    def events(self, filter: str) -> Stream[aio.Message[Any]]:
        """Returns when it has subscribed."""
        events = _call(lambda: self._inner.events(filter))
        _wait(lambda: events.ready)
        return Stream(events)

    def close(self) -> None:
        """Calls that have no answer yet fail. So does this one if it discards queued writes, which only a store keeps."""
        atexit.unregister(self.close)
        self._begin = None
        if os.getpid() in self._by_process:
            _wait(self._inner.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # From here on, `object` in an annotation would mean this method.
    object = _waiting(aio.Database.object)
