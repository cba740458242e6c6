"""The subscription behind the result of a query or a view. It is made again on each connection, after a failure, and
for `sync`."""

import asyncio
import math
import random
import re
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

from paho.mqtt.packettypes import PacketTypes

from ._connection import Answer, Received, properties_for
from ._copy import next_identifier
from ._errors import IMPLEMENTATION_SPECIFIC, BanyanError, Refused, Unavailable
from ._link import FIRST_PAUSE_S, PAUSE_S_MAX, Link, Session
from ._process import steady
from ._rows import Result
from ._signals import Signal, Stop

# With 0x83, a node reports either such a mistake or that it has no quorum.
MISTAKE = re.compile(r"\S+-(invalid|unsupported):")


class Parts(NamedTuple):
    link: Link
    warn: Callable[[str], object]


@dataclass
class Attempt:
    session: Session
    identifier: int
    filter: str
    is_accepted: bool = False


class Subscription(ABC):
    def __init__(self, parts: Parts, label: str, delay: str) -> None:
        """`label` begins the texts of its errors. `delay` explains why an accepted subscription has no result yet."""
        self.result: Result[Any] | None = None
        """Present once it is complete."""
        self.is_current = False
        self.error: BanyanError | None = None
        """Present once it has ended."""
        self.users = 0
        self.steps = Signal[None]()
        """Follows every change of `result`, `is_current` and `error`."""
        self._link, self._warn = parts
        self._label, self._delay = label, delay
        self._attempt: Attempt | None = None
        # The last temporary failure, until the next result.
        self._problem: str | None = None
        # Present from the start on.
        self._stops: list[Stop] = []
        self._timer: asyncio.TimerHandle | None = None
        self._pause, self._failed_at = FIRST_PAUSE_S, -math.inf
        # Numbers of attempts: the last one that `sync` needs, that has begun, and that has had a result.
        self._needed = self._begun = self._shown = 0

    @abstractmethod
    def _request(self, identifier: int) -> tuple[str, tuple[str, str]]:
        """Begins an attempt, and returns its filter and user property."""

    @abstractmethod
    def _answered(self, answer: Answer) -> None: ...

    @abstractmethod
    def _receive(self, attempt: Attempt, message: Received) -> None:
        """Takes a message of any subscription."""

    def _is_loading(self) -> bool:
        """Whether traffic on the connection may be the progress of its load."""
        return not self._problem

    def start(self) -> None:
        if not (self._stops or self.error):
            self._stops = [
                self._link.states.on(lambda _: self._restart()),
                self._link.messages.on(lambda message: self._attempt and self._receive(self._attempt, message)),
            ]
            self._restart()

    async def sync(self, timeout: float | None) -> None:
        """Waits for its end, or for the result of an attempt that begins from now on: a SUBSCRIBE is linearizable."""
        needed = self._needed = self._begun + 1
        self._renew()
        await self.wait(self.steps.until(lambda: self.error or self._shown >= needed), timeout)

    def _renew(self) -> None:
        """An attempt without a result continues, so that frequent calls of `sync` cannot starve each other."""
        if self._attempt and self._shown == self._begun < self._needed:
            self._restart(self.is_current)

    def _restart(self, is_current: bool = False) -> None:
        self._abandon()
        self.is_current = is_current
        if self._link.error:
            return self.end(self._link.error)
        if (session := self._link.session) and not self.error:
            self._begun += 1
            identifier = next_identifier()
            filter, pair = self._request(identifier)
            self._attempt = Attempt(session, identifier, filter)
            properties = properties_for(PacketTypes.SUBSCRIBE, SubscriptionIdentifier=identifier, UserProperty=[pair])
            _, packet_id = session.connection.subscribe(filter, 1, properties=properties)
            session.connection.awaited[packet_id] = partial(self._subscribed, self._attempt)
        self.steps.emit(None)

    def _subscribed(self, attempt: Attempt, answer: Answer) -> None:
        if attempt is not self._attempt:
            return
        if answer.code == IMPLEMENTATION_SPECIFIC and not MISTAKE.match(answer.reason):
            return self._link.interrupt(answer.reason)
        attempt.is_accepted = True
        self._answered(answer)

    def _abandon(self) -> None:
        if self._attempt and self._attempt.session is self._link.session:
            self._attempt.session.connection.unsubscribe(self._attempt.filter)
        if self._timer:
            self._timer.cancel()
        self._attempt, self.is_current = None, False

    def _show(self, result: Result[Any]) -> None:
        self.result, self.is_current, self._problem = result, True, None
        self._shown = self._begun
        self.steps.emit(None)
        self._renew()

    def _mark_stale(self, problem: str | None) -> None:
        self.is_current, self._problem = False, problem
        if problem:
            self._warn(f"{self._label}: {problem}")
        self.steps.emit(None)

    def _retry(self, problem: str) -> None:
        self._abandon()
        # A result alone does not shorten the pause: a query that fails after each scan would keep its node busy.
        has_recovered = steady() - self._failed_at > 2 * PAUSE_S_MAX
        self._pause, self._failed_at = FIRST_PAUSE_S if has_recovered else min(2 * self._pause, PAUSE_S_MAX), steady()
        self._timer = asyncio.get_running_loop().call_later(random.uniform(0, self._pause), self._restart)
        self._mark_stale(problem)

    def end(self, error: BanyanError | None = None) -> None:
        if self.error:
            return
        self.error = error or Refused("the result is closed")
        self._abandon()
        for stop in self._stops:
            stop()
        self.steps.emit(None)

    async def wait(self, work: Awaitable[None], timeout: float | None) -> None:
        """Waits for `work`, which needs a result. A node is silent while it scans, so that is no reason to leave it."""

        def is_quiet() -> bool:
            is_accepted = self._attempt and self._attempt.is_accepted
            return bool(self._link.session and (not self._stops or self._problem or is_accepted))

        try:
            await self._link.wait(work, timeout, self._is_loading, is_quiet)
        except Unavailable:
            if not is_quiet():
                raise
            raise Unavailable(f"{self._label}: {self._problem or self._delay}") from None
