"""The arguments of the calls."""

import functools
import inspect
import os
import ssl
import sys
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from datetime import datetime
from typing import Any, Literal, NoReturn, ParamSpec, TypedDict, TypeVar

from paho.mqtt.client import Client

from ._errors import Refused

T = TypeVar("T")
P = ParamSpec("P")
Call = Coroutine[Any, Any, T]

# User properties. A name that occurs several times has a list.
Properties = Mapping[str, str | Sequence[str]]


class ConnectOptions(TypedDict, total=False):
    username: str
    password: str | Callable[[], str | Awaitable[str]]
    """A password or a token. A function is called before each attempt to connect, and before a token expires."""
    store: str | os.PathLike[str]
    """An SQLite file that keeps copies and queue over restarts."""
    timeout: float
    """The default of all calls, seconds: 10."""
    client_id: str
    tls: ssl.SSLContext
    """For `mqtts://` and `wss://`. The default trusts the authorities of the system."""
    mqtt: Callable[[Client], object]
    """Called with each client of paho-mqtt before it connects, for example to set a will."""


class ValueOptions(TypedDict, total=False):
    expires_in: float
    """Seconds."""
    content_type: str | None
    properties: Properties


class EventOptions(ValueOptions, total=False):
    timeout: float


class WriteOptions(EventOptions, total=False):
    if_revision: int
    """0 stands for no value."""
    if_absent: bool
    if_present: bool
    timestamp: datetime
    """The write takes effect only if this is newer than the topic's value or deletion."""


class PatchOptions(EventOptions, total=False):
    create: bool
    """Makes the first value if the topic has none. Otherwise that fails with `ConditionFailed`."""


class ServeOptions(TypedDict, total=False):
    group: str
    """Each message goes to one service of this group. Without it, every service gets each."""
    concurrency: int
    """The most handlers at a time: 8. The messages of one topic are handled one after another."""
    session: str
    """The client identifier of a persistent session, in which messages wait while the service is away."""


class HistoryOptions(TypedDict, total=False):
    from_time: datetime
    """Each topic begins with the value that held at this time."""
    to_time: datetime
    """Only timestamps before this time."""
    since: int
    """Only writes after this revision."""
    until: int
    """Only writes up to this revision."""
    where: str
    """A condition for values, such as `$.celsius > 30`."""
    order: Literal["asc", "desc"]
    limit: int
    """The largest number of items. Without it, the call returns all."""
    cursor: str | None
    """The `next` of a call with the same selection."""
    allow_partial: bool
    """Accepts a result that is `partial` or `truncated`. Otherwise the call fails with `PartialResult`."""
    timeout: float
    """Of each page."""


class QueryOptions(TypedDict, total=False):
    where: str | None
    """A condition, such as `$.state.battery < :limit`."""
    params: dict[str, Any] | None
    """The value of each `:name`, a list for `in :name`. Pass the input of users here, where it cannot change the
    condition."""
    order_by: str | Sequence[str] | None
    """Up to four paths or functions, such as `$.state.battery`. Objects that lack one come last. Without it, rows are
    ordered by topic."""
    order: Literal["asc", "desc"] | Sequence[Literal["asc", "desc"]] | None
    """One for all of `order_by`, or one for each."""
    after: str | None
    """The `after` of a result with the same order. The rows begin behind that position."""
    limit: int | None
    """The most rows: 1,000 by default, and at most 10,000."""
    select: Sequence[str] | None
    """Rows contain only these paths, in the shape of the object. The values of functions are in `computed`."""
    count: bool
    """Only `count`, without rows."""
    group_by: str | None
    """A path. `groups` has one entry for each of its values."""
    total: str | None
    """The path of the numbers for `sum`, `min` and `max` in `groups`."""
    allow_partial: bool
    """Accepts a result without the objects that are too large to judge. Otherwise it ends with `PartialResult`."""


class ViewOptions(TypedDict, total=False):
    filter: str | None
    """Only the rows of these topics."""
    group_level: int | Literal["all"] | None
    """Groups instead of rows: one for all keys that agree in so many elements. 0 is the total, and `all` groups equal
    keys."""


def refuse_where(where: object) -> None:
    if where is not None:
        raise Refused("where is not an option of this call: use query() or query_once()")


def check_timeout(timeout: object) -> None:
    if timeout is not None and not (isinstance(timeout, int | float) and timeout > 0):
        raise Refused("timeout must be a positive number of seconds")


def check_options(options: Mapping[str, object], kind: type) -> None:
    """Refuses unknown options: a misspelt condition would make a write unconditional."""
    for name in options:
        if name not in kind.__annotations__:
            raise Refused(f"{name} is not an option: use {', '.join(kind.__annotations__)}")
    check_timeout(options.get("timeout"))
    if not isinstance(options.get("allow_partial"), bool | None):
        raise Refused("allow_partial must be True or False")
    if not isinstance(options.get("tls"), ssl.SSLContext | None):
        raise Refused("tls must be an ssl.SSLContext; for the authorities of the system, use mqtts:// alone")


def take_options(options: EventOptions, kind: type = EventOptions) -> EventOptions:
    """Checks them, and returns a copy that shares no object with the caller."""
    check_options(options, kind)
    copy = options.copy()
    if "properties" in options:
        given = dict(options["properties"] or {})
        copy["properties"] = {name: [*each] if isinstance(each, list) else each for name, each in given.items()}
    return copy


def eager(begin: Callable[P, Call[T]]) -> Callable[P, Call[T]]:
    """For a method that reads its arguments, and returns the coroutine that does the rest.

    The body of an `async def` runs only when its task starts, and by then the caller may have reused the arguments.
    Errors still arise at the `await`.
    """

    async def fail(error: Exception) -> NoReturn:
        raise error

    @functools.wraps(begin)
    def call(*given: P.args, **named: P.kwargs) -> Call[T]:
        try:
            return begin(*given, **named)
        except Exception as error:  # noqa: BLE001 - the coroutine raises it
            return fail(error)

    # Mocks and frameworks recognise an asynchronous method by this mark.
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(call)
    else:
        # In 3.11, `inspect` reads only this flag. The interpreter makes coroutines by an instruction, not by the flag.
        function: Any = call
        function.__code__ = function.__code__.replace(co_flags=function.__code__.co_flags | inspect.CO_COROUTINE)
    return call
