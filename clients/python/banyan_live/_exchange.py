"""A request that a node answers itself, at a topic below `$db`."""

import asyncio
import json
import secrets
from typing import Any, Literal

from paho.mqtt.packettypes import PacketTypes

from ._connection import Answer, properties_for
from ._errors import FAILURE_MIN, BanyanError, NotAllowed, OutcomeUnknown, Refused, Unavailable, refusal_of
from ._link import Link, Session
from ._resend import Attempt
from ._topics import REPLIES

# By the status of a problem.
ERRORS = {401: NotAllowed, 403: NotAllowed, 429: Unavailable, 503: Unavailable, 504: Unavailable}
# Room in a packet for the topics and properties.
OVERHEAD_BYTES = 1400


class Exchange:
    """Sends `body`, again on each new connection. A transaction has a key, so it runs once."""

    def __init__(self, link: Link, topic: Literal["$db/history", "$db/txn"], body: bytes) -> None:
        self._link, self._topic, self._body = link, topic, body
        self._id, self._writes = secrets.token_hex(16), topic == "$db/txn"
        self._response_topic = REPLIES + self._id
        """The node answers on the same connection, without a subscription."""
        self._attempts: list[Attempt] = []
        """Those in which it may have run."""
        self._outcome: asyncio.Future[bytes | BanyanError] = asyncio.get_running_loop().create_future()

    async def answer(self, timeout: float | None) -> Any:
        link, topic = self._link, self._response_topic
        stops = [
            link.states.on(lambda _: self._send()),
            link.messages.on(lambda message: self._settle(message.payload) if message.topic == topic else None),
        ]
        try:
            self._send()
            outcome = await link.wait(self._outcome, timeout, lambda: False)
            if isinstance(outcome, BanyanError):
                raise outcome
            if "status" not in (answer := json.loads(outcome)):
                return answer
            if answer["status"] != 504:
                del self._attempts[-1:]
            raise ERRORS.get(answer["status"], Refused)(answer["detail"])
        except BanyanError as error:
            if self._writes and self._attempts:
                raise OutcomeUnknown(f"the transaction may have run: {error}") from None
            raise
        finally:
            for stop in stops:
                stop()

    def _settle(self, outcome: bytes | BanyanError) -> None:
        if not self._outcome.done():
            self._outcome.set_result(outcome)

    def _send(self) -> None:
        if self._link.error:
            self._settle(self._link.error)
        elif not (session := self._link.session):
            return
        elif self._writes and self._attempts and (obstacle := self._attempts[0].obstacle_to(session)):
            self._settle(Refused(obstacle))
        elif len(self._body) + OVERHEAD_BYTES > session.packet_max:
            self._settle(Refused(f"the request exceeds packet_bytes_max ({session.packet_max}): split it"))
        elif not self._outcome.done():
            self._publish(session)

    def _publish(self, session: Session) -> None:
        key = self._writes and [("banyan-write-id", self._id)]
        properties = properties_for(PacketTypes.PUBLISH, ResponseTopic=self._response_topic, UserProperty=key)
        self._attempts.append(Attempt(session))
        sent = session.connection.publish(self._topic, self._body, 1, properties=properties)
        self._link.upload(session, len(self._body), sent.mid, self._acknowledged)

    def _acknowledged(self, answer: Answer) -> None:
        if answer.code >= FAILURE_MIN:
            del self._attempts[-1:]
            self._settle(refusal_of(self._topic, answer.code, answer.reason))
