"""Requests to services, and their answers."""

import asyncio
import itertools
import math
import secrets
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from ._connection import Received
from ._copy import Copy
from ._errors import HandlerFailed, NoAnswer
from ._link import Link
from ._records import PROBLEM, Draft, Message, event_of
from ._topics import check_topic

Publish = Callable[[Draft, float], Awaitable[None]]


class Requests:
    def __init__(self, link: Link, subscribe: Callable[[str], Copy], publish: Publish) -> None:
        self._link, self._subscribe, self._publish = link, subscribe, publish
        self._name, self._numbers = secrets.token_hex(16), itertools.count(1)
        self._inboxes: dict[str, Copy] = {}
        """The subscription below each `reply_to`."""
        self._awaited: dict[str, asyncio.Future[Message[Any]]] = {}
        """By response topic, so a service need not return the correlation data."""
        link.messages.on(self._receive)
        link.states.on(lambda _: link.error and [answer.cancel() for answer in self._awaited.values()])

    async def send(self, draft: Draft, reply_to: str, timeout: float) -> Message[Any]:
        check_topic(reply_to)
        if reply_to not in self._inboxes or self._inboxes[reply_to].error:
            self._inboxes[reply_to] = self._subscribe(f"{reply_to}/{self._name}/+")
        inbox = self._inboxes[reply_to]
        await self._link.wait(inbox.steps.until(lambda: inbox.is_current or inbox.error), timeout)
        if inbox.error:
            raise inbox.error
        key = f"{self._name}/{next(self._numbers)}"
        topic = f"{reply_to}/{key}"
        answered = self._awaited[topic] = asyncio.get_running_loop().create_future()
        try:
            await self._publish(
                replace(draft, extras={"ResponseTopic": topic, "CorrelationData": key.encode()}), timeout
            )
            await asyncio.wait([answered], timeout=None if timeout == math.inf else timeout)
        finally:
            self._awaited.pop(topic, None)
        if answered.cancelled():
            raise NoAnswer(f"{draft.topic}: no answer: {self._link.error}")
        if not answered.done():
            advice = f"check that a service runs, and may publish below {reply_to}"
            raise NoAnswer(f"{draft.topic}: no answer within {timeout} s: {advice}")
        answer: Message[Any] = answered.result()
        if answer.content_type == PROBLEM:
            problem = answer.value if isinstance(answer.value, dict) else {}
            raise HandlerFailed(draft.topic, problem.get("title", "Error"), problem.get("detail", ""))
        return answer

    def _receive(self, message: Received) -> None:
        if (answered := self._awaited.get(message.topic)) and not answered.done():
            answered.set_result(event_of(message))
