"""The subscription of one filter, and the records that the cluster has confirmed. See docs/internals/live-copy.md."""

import asyncio
import itertools
import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypeVar

from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.subscribeoptions import SubscribeOptions

from ._connection import Answer, Received, properties_for
from ._errors import FAILURE_MIN, IMPLEMENTATION_SPECIFIC, BanyanError, refusal_of
from ._link import Link
from ._records import TopicRecord, is_same, record_of
from ._signals import Signal

T = TypeVar("T")

MARKER = "$SYS/marker"
IDENTIFIER_MAX = 2**28 - 1
# The time for which a written value is awaited before a marker is requested.
DELIVERY_S = 0.1

_identifiers = itertools.count()


def next_identifier() -> int:
    return next(_identifiers) % IDENTIFIER_MAX + 1


@dataclass
class Position:
    cluster: str
    is_narrowed: bool
    since: int = 0
    revision: int = 0
    as_of: float = 0


@dataclass
class Load:
    is_full: bool
    is_unrequested: bool = False
    is_narrowed: bool = False
    updates: list[tuple[str, TopicRecord[Any] | None, str | None]] = field(default_factory=list)
    """Topic, record and `reset-revision`."""


class Copy:
    def __init__(self, link: Link, filter: str) -> None:
        self.filter = filter
        self.records: dict[str, TopicRecord[Any]] = {}
        self.position: Position | None = None
        """Present once `records` is complete."""
        self.is_current = False
        self.error: BanyanError | None = None
        """Present once it has ended."""
        self.users = 0
        self.has_records = False
        """False while it has served only for events."""
        self.is_paused = False
        """While it is read from the store, it does not subscribe."""
        self.steps = Signal[list[str]]()
        """Follows every change of its fields, and has the changed topics."""
        self._link = link
        # Each load has another, so that the rest of an abandoned one is ignored. 0 without a subscription.
        self._identifier = 0
        # The identifier of the last complete load. Changes have it until the node has begun the next one.
        self._loaded = 0
        self._load: Load | None = None
        self._is_refreshing = False
        # Numbers of requests for a marker: the last one that is needed, that was sent, and that was answered.
        self._needed = self._sent = self._answered = 0
        # The revision of the last request's SUBACK. Markers before it belong to resets.
        self._awaited_revision = math.inf

    def refresh(self) -> None:
        """Makes the next `sync` replace all records, even the unchanged ones."""
        if not self._is_refreshing:
            self._is_refreshing, self._identifier = True, 0

    def restart(self, error: BanyanError | None = None) -> None:
        """Abandons the subscription. Without `error`, it makes a new one as soon as possible."""
        self._identifier, self._load, self.is_current = 0, None, False
        self.error = self.error or error or self._link.error
        self.steps.emit([])
        asyncio.get_running_loop().call_soon(self._request)

    def request_marker(self) -> int:
        self._needed = self._sent + 1
        asyncio.get_running_loop().call_soon(self._request)
        return self._needed

    async def sync(self, read: Callable[[], T], timeout: float | None) -> T:
        """Calls `read` at a marker that is requested after this call."""
        needed = self.request_marker()
        results: list[T] = []

        def is_done() -> bool:
            if self._answered >= needed:
                results.append(read())
            return bool(results or self.error)

        await self._link.wait(self.steps.until(is_done), timeout)
        if self.error:
            raise self.error
        return results[0]

    async def show(self, topic: str, revision: int, is_deletion: bool) -> None:
        """Returns when the copy shows an acknowledged write or a newer one, or has ended."""
        needed = self._sent + 1

        def is_done() -> object:
            shown = self.records.get(topic) or (self.position if is_deletion else None)
            has_arrived = self.is_current and shown and shown.revision >= revision > 0
            return has_arrived or self.error or self._answered >= needed

        # The write may have changed nothing, or a topic that the user cannot read.
        timer = asyncio.get_running_loop().call_later(DELIVERY_S, self.request_marker)
        await self.steps.until(is_done)
        timer.cancel()

    def _request(self) -> None:
        session, position, is_new = self._link.session, self.position, not self._identifier
        is_marker_due = not self._load and self._answered == self._sent < self._needed
        if not session or self.error or self.is_paused or not (is_new or is_marker_due):
            return
        pairs = [("banyan-marker", "on")]
        if is_new:
            self._identifier = next_identifier()
            self._load = Load(is_full=True)
            if position and position.cluster == session.cluster and not (position.is_narrowed or self._is_refreshing):
                pairs.append(("banyan-since", str(position.since)))
                self._load.is_full = False
        self._sent += 1
        self._awaited_revision = math.inf
        options = SubscribeOptions(1, retainAsPublished=True, retainHandling=0 if is_new and self.has_records else 2)
        properties = properties_for(PacketTypes.SUBSCRIBE, SubscriptionIdentifier=self._identifier, UserProperty=pairs)
        _, packet_id = session.connection.subscribe(self.filter, options=options, properties=properties)
        session.connection.awaited[packet_id] = partial(self._subscribed, self._identifier)

    def _subscribed(self, identifier: int, answer: Answer) -> None:
        if identifier != self._identifier:
            return
        if answer.code == IMPLEMENTATION_SPECIFIC:
            # The node has no quorum.
            self._link.interrupt(answer.reason)
        elif answer.code >= FAILURE_MIN:
            self.restart(refusal_of(self.filter, answer.code, answer.reason))
        else:
            self._awaited_revision = int(answer.annotations["revision"])
            if "narrowed" in answer.annotations:
                self._narrow()

    def _narrow(self) -> None:
        if self._load and self._load.is_full:
            self._load.is_narrowed = True
        elif self.position and not self.position.is_narrowed:
            self.position.is_narrowed = True
            self.restart()

    def is_change(self, message: Received) -> bool:
        """Whether a value or deletion is of this subscription, but of no load."""
        return self._loaded in message.identifiers and "reset-revision" not in dict(message.pairs)

    def receive(self, message: Received) -> None:
        """Takes a marker, a value or a deletion, of any subscription."""
        session = self._link.session
        if not session or self._identifier not in message.identifiers:
            return
        # A node appends its annotations to the properties of the writer, so the last of each name counts.
        annotations = dict(message.pairs)
        revision, reset = int(annotations.get("revision", 0)), annotations.get("reset-revision")
        # The user's rights have changed.
        if reset and not self._load:
            self._load = Load(is_full=True, is_unrequested=True, is_narrowed=True)
        if self.has_records and revision and "timestamp" in annotations:
            self._link.seen.add(message.topic, float(annotations["timestamp"]))
        if message.topic == MARKER:
            self._mark(session.cluster, revision, reset)
        elif self.has_records and self._load:
            self._load.updates.append((message.topic, record_of(message, annotations), reset))
        # Further topics of a transaction may follow. An empty message that has deleted nothing has no revision.
        elif self.has_records and revision:
            self._apply({message.topic: record_of(message, annotations)}, revision, revision - 1)

    def _mark(self, cluster: str, revision: int, reset: str | None) -> None:
        updates: dict[str, TopicRecord[Any] | None] = {}
        if load := self._load:
            if load.is_unrequested and not reset:
                return
            if load.is_full or reset:
                updates = dict.fromkeys(self.records)
            updates.update((topic, record) for topic, record, own in load.updates if not reset or own == reset)
            if self.has_records:
                self.position = Position(cluster, load.is_narrowed)
        self._load, self._loaded, self.is_current = None, self._identifier, True
        if revision >= self._awaited_revision:
            self._answered = self._sent
        if self._is_refreshing:
            self._is_refreshing = False
            self.records |= {
                topic: new for topic, new in updates.items() if new and is_same(self.records.get(topic), new)
            }
        self._apply(updates, revision, revision)
        self._request()

    def _apply(self, updates: dict[str, TopicRecord[Any] | None], revision: int, since: int) -> None:
        changed = [topic for topic, record in updates.items() if not is_same(self.records.get(topic), record)]
        for topic in changed:
            if record := updates[topic]:
                self.records[topic] = record
            else:
                del self.records[topic]
        if position := self.position:
            position.since = max(position.since, since)
            position.revision = max(position.revision, revision)
            position.as_of = time.time()
        self.steps.emit(changed)
