"""What a live copy and a live result have in common: their states, listeners and end."""

from collections.abc import Awaitable, Callable
from typing import Any, Literal, Self, TypeVar

from ._errors import BanyanError, Refused
from ._link import FORKED
from ._process import in_child
from ._signals import Buffer, Signal, Stream

C = TypeVar("C")
LiveState = Literal["loading", "live", "stale", "closed"]


class Following:
    """`async with` waits until it has loaded, and closes it."""

    def __init__(self, noun: str, events: tuple[str, ...], wait: Callable[[Any, None], Awaitable[object]]) -> None:
        self.state: LiveState = "loading"
        self.error: BanyanError | None = None
        """The refusal that has closed it, if any."""
        self._noun, self._wait = noun, wait
        self._signals = {event: Signal[Any]() for event in events}
        in_child(self._orphan)

    def _orphan(self) -> None:
        if self.state != "closed":
            self.state, self.error = "closed", Refused(FORKED)

    @property
    def ready(self) -> Awaitable[None]:
        """Waits until it has loaded. After `Unavailable` it continues to load, and this can be awaited again."""
        return self._until_ready()

    async def _until_ready(self) -> None:
        await self._wait(self._signals["state"].until(lambda: self.state != "loading"), None)
        if self.state == "closed":
            raise self.error or Refused(f"the {self._noun} is closed")

    def _stream(self, buffer: Buffer[C], push: Callable[[C], object]) -> Stream[C]:
        """The stream of `buffer`, which `push` fills with changes until this is closed."""

        def follow(state: LiveState) -> None:
            if state == "closed":
                buffer.end(self.error)

        buffer.stops = [self._signals["change"].on(push), self._signals["state"].on(follow)]
        follow(self.state)
        return Stream(buffer)

    def _release(self) -> None:
        raise NotImplementedError

    def close(self) -> None:
        if self.state != "closed":
            self.state = "closed"
            self._release()
            self._signals["state"].emit(self.state)

    async def __aenter__(self) -> Self:
        try:
            await self.ready
        except BaseException:
            self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()
