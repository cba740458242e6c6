"""Sends writes in order, and again after a lost connection. Their keys make each take effect once."""

import asyncio
import itertools
import math
import secrets
from collections import OrderedDict
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from paho.mqtt.packettypes import PacketTypes

from ._connection import Answer, properties_for
from ._errors import FAILURE_MIN, IMPLEMENTATION_SPECIFIC, BanyanError, OutcomeUnknown, Refused, Unavailable, refusal_of
from ._link import Link, Session
from ._options import WriteOptions
from ._records import Draft
from ._resend import Attempt

# Room in a packet for its header and the control properties.
OVERHEAD_BYTES = 400


@dataclass(frozen=True)
class Written:
    revision: int
    applied: bool
    """False if the topic has a newer timestamp, or `edit` has left it as it is."""


@dataclass(eq=False)
class Write:
    draft: Draft
    retain: bool
    controls: dict[str, str]
    answer: asyncio.Future[Written]
    first: Attempt | None = None

    def failure(self, cause: BanyanError) -> BanyanError:
        return OutcomeUnknown(f"{self.draft.topic} may have been written: {cause}") if self.first else cause

    def fail(self, cause: BanyanError) -> None:
        if not self.answer.done():
            self.answer.set_exception(self.failure(cause))


def _controls_of(options: WriteOptions) -> dict[str, str]:
    controls = {name.replace("_", "-"): "on" for name in ("if_absent", "if_present") if options.get(name)}
    if "if_revision" in options:
        controls["if-revision"] = str(options["if_revision"])
    if (timestamp := options.get("timestamp")) is not None:
        if not isinstance(timestamp, datetime):
            raise Refused("timestamp must be a datetime")
        controls["timestamp"] = f"{timestamp.timestamp():.6f}"
    return controls


class Writer:
    def __init__(self, link: Link) -> None:
        self._link = link
        self._name = secrets.token_hex(16)
        self._numbers = itertools.count(1)
        self._waiting: OrderedDict[Write, None] = OrderedDict()
        self._in_flight: list[Write] = []
        """On this connection; also those that have timed out."""
        link.states.on(lambda _: self._start_again())

    async def write(self, draft: Draft, options: WriteOptions, *, retain: bool) -> Written:
        write = Write(draft, retain, _controls_of(options), asyncio.get_running_loop().create_future())
        if draft.never_expires:
            write.controls["expiry"] = "never"
        self._waiting[write] = None
        self._send()
        try:
            return await self._link.wait(write.answer, options.get("timeout"), lambda: not write.first)
        except Unavailable as error:
            raise write.failure(error) from None
        finally:
            self._waiting.pop(write, None)

    async def drained(self) -> None:
        """Returns when the present writes have ended."""
        if writes := [*self._in_flight, *self._waiting]:
            await asyncio.wait([write.answer for write in writes])

    def _start_again(self) -> None:
        unanswered = [write for write in self._in_flight if not write.answer.done()]
        self._waiting, self._in_flight = OrderedDict.fromkeys([*unanswered, *self._waiting]), []
        self._send()

    def _send(self) -> None:
        session, error = self._link.session, self._link.error
        while self._waiting and error:
            self._waiting.popitem()[0].fail(error)
        while self._waiting and session and len(self._in_flight) < session.window:
            self._publish(self._waiting.popitem(last=False)[0], session)

    def _publish(self, write: Write, session: Session) -> None:
        draft = write.draft
        if len(draft.payload) + len(draft.topic.encode()) + draft.metadata_bytes + OVERHEAD_BYTES > session.packet_max:
            write.fail(Refused(f"{draft.topic}: the value exceeds packet_bytes_max ({session.packet_max}): split it"))
            return
        expires_in = draft.expires_in if draft.deadline is None else draft.deadline - session.now()
        if expires_in is not None and expires_in <= 0:
            write.fail(Refused(f"{draft.topic}: the value has expired before it could be sent"))
            return
        if not write.first:
            write.first = Attempt(session)
            write.controls["sequence"] = f"{self._name}:{next(self._numbers)}"
        if obstacle := write.first.obstacle_to(session):
            write.fail(Refused(obstacle))
            return
        properties = properties_for(
            PacketTypes.PUBLISH,
            UserProperty=[*draft.pairs, *((f"banyan-{name}", value) for name, value in write.controls.items())],
            ContentType=draft.content_type,
            MessageExpiryInterval=math.ceil(expires_in or 0),
            **draft.extras,
        )
        self._in_flight.append(write)
        sent = session.connection.publish(draft.topic, draft.payload, 1, write.retain, properties)
        self._link.upload(session, len(draft.payload), sent.mid, partial(self._settle, write, session))

    def _settle(self, write: Write, session: Session, answer: Answer) -> None:
        if session is not self._link.session:
            return
        self._in_flight.remove(write)
        if answer.code >= FAILURE_MIN:
            # A node checks rights and room before it finds the answer to an earlier attempt.
            if (write.first and write.first.session is session) or answer.code == IMPLEMENTATION_SPECIFIC:
                write.first = None
            write.fail(refusal_of(write.draft.topic, answer.code, answer.reason))
        elif not write.answer.done():
            annotations = answer.annotations
            write.answer.set_result(Written(int(annotations.get("revision", 0)), "superseded" not in annotations))
        self._send()
