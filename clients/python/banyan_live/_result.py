"""The result of a query or a view as its user sees it."""

import asyncio
from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Any, Generic, Literal, TypeVar

from ._following import Following, LiveState
from ._link import Link
from ._rows import Doubt, Group, Result
from ._signals import Buffer, Stop, Stream, listen
from ._subscription import Subscription

R = TypeVar("R")
ResultEvent = Literal["change", "state"]
_summary_of = attrgetter("count", "mismatched", "doubts", "after")


class ResultMembers(Generic[R]):
    """The members of the `current` result."""

    @property
    def current(self) -> Result[R]:
        raise NotImplementedError

    @property
    def rows(self) -> Sequence[R]:
        return self.current.rows

    @property
    def groups(self) -> Sequence[Group]:
        return self.current.groups

    @property
    def count(self) -> int:
        return self.current.count

    @property
    def mismatched(self) -> int:
        return self.current.mismatched

    @property
    def doubts(self) -> Sequence[Doubt]:
        return self.current.doubts

    @property
    def after(self) -> str | None:
        return self.current.after

    @property
    def revision(self) -> int:
        return self.current.revision


class LiveResult(Following, ResultMembers[R]):
    """`async with` waits for the first result, and closes it."""

    def __init__(self, link: Link, subscription: Subscription) -> None:
        super().__init__("result", ("change", "state"), subscription.wait)
        self._link, self._subscription = link, subscription
        self._current: Result[R] = Result()
        subscription.users += 1
        subscription.start()
        self._stop = subscription.steps.on(self._refresh)
        # Later, so that the caller can add its listeners first.
        asyncio.get_running_loop().call_soon(self._refresh, None)

    def _refresh(self, _: None) -> None:
        result, former, former_state = self._subscription.result, self._current, self.state
        if self._subscription.error and former_state != "closed":
            self.error = None if self._link.state == "closed" else self._subscription.error
            self.close()
        if self.state == "closed" or not result:
            return
        state: LiveState = "live" if self._subscription.is_current else "stale"
        self._current, self.state = result, state
        is_same = result.rows is former.rows and result.groups is former.groups
        is_same = is_same and _summary_of(result) == _summary_of(former)
        if former_state == "loading" or not is_same:
            self._signals["change"].emit(result)
        # A listener may have closed it.
        if former_state != state == self.state:
            self._signals["state"].emit(state)

    @property
    def current(self) -> Result[R]:
        return self._current

    async def sync(self, *, timeout: float | None = None) -> None:
        """Waits until the result contains every write that was acknowledged before the call."""
        await self._subscription.sync(timeout)
        await self.ready

    def changes(self) -> Stream[Result[R]]:
        """The results after this call. A slow reader skips to the latest."""
        buffer = Buffer[Result[R]]()
        return self._stream(buffer, lambda result: buffer.push(result, "latest"))

    def on(self, event: ResultEvent, listener: Callable[[Any], object]) -> Stop:
        """The listener gets each `Result` that differs from the last, or the state. Returns its removal."""
        return listen(self._signals, event, listener)

    def _release(self) -> None:
        self._stop()
        self._subscription.users -= 1
        if not self._subscription.users:
            self._subscription.end()

    def __repr__(self) -> str:
        return f"<LiveResult: {self.state}, {len(self.rows)} rows, count {self.count}, revision {self.revision}>"
