"""Requests to services, and their answers."""

import asyncio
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
from ._topics import REPLIES

Publish = Callable[[Draft, float], Awaitable[None]]


class Requests:
    def __init__(self, link: Link, subscribe: Callable[[str], Copy], publish: Publish) -> None:
        self._link, self._subscribe, self._publish = link, subscribe, publish
        self._name = secrets.token_hex(16)
        self._inbox: Copy | None = None
        self._awaited: dict[str, asyncio.Future[Message[Any]]] = {}
        """By response topic, so a service need not return the correlation data."""
        link.messages.on(self._receive)
        link.states.on(lambda _: link.error and [answer.cancel() for answer in self._awaited.values()])

    async def send(self, draft: Draft, timeout: float) -> Message[Any]:
        if not self._inbox or self._inbox.error:
            # The node narrows the wildcard to this client.
            self._inbox = self._subscribe(f"{REPLIES}+/{self._name}/+")
        inbox = self._inbox
        await self._link.wait(inbox.steps.until(lambda: inbox.is_current or inbox.error), timeout)
        if inbox.error:
            raise inbox.error
        assert self._link.last_session, "the inbox was subscribed on a connection"
        # Random, so that a worker can answer only the requests that it has received.
        key = secrets.token_hex(16)
        topic = f"{self._link.last_session.reply_topic}/{self._name}/{key}"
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
            raise NoAnswer(f"{draft.topic}: no answer within {timeout} s: check that a service runs")
        answer: Message[Any] = answered.result()
        if answer.content_type == PROBLEM:
            problem = answer.value if isinstance(answer.value, dict) else {}
            raise HandlerFailed(draft.topic, problem.get("title", "Error"), problem.get("detail", ""))
        return answer

    def _receive(self, message: Received) -> None:
        if (answered := self._awaited.get(message.topic)) and not answered.done():
            answered.set_result(event_of(message))
