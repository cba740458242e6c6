"""The subscription of a service. It has a connection of its own, so that its unacknowledged messages hold up no copy.

A device may be limited to the client identifier that its program has chosen, or have its rights only under that one.
If the node refuses the service's own connection or subscription, the service therefore shares the connection of the
database.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.subscribeoptions import SubscribeOptions

from ._connection import Answer, Received, Worker, properties_for
from ._copy import Copy, next_identifier
from ._errors import FAILURE_MIN, IMPLEMENTATION_SPECIFIC, BanyanError, NotAllowed, Refused, refusal_of
from ._link import CONNECT_TIMEOUT_S, LOGIN_REFUSED, Disconnect, Link
from ._options import ConnectOptions
from ._signals import Signal, Stop
from ._topics import matches

# The node shortens it to `session_expiry_max_s`.
FOR_EVER_S = 2**32 - 1
JOINED = "a service shares this connection: reconnecting as a worker"
LEFT = "a service has left its group: reconnecting to return its messages"


@dataclass
class Host:
    """The database, as its services see it."""

    addresses: Sequence[str]
    options: ConnectOptions
    link: Link
    acquire: Callable[[str], Copy]
    release: Callable[[Copy], object]
    disconnected: Callable[[Disconnect], object]
    groups: set[str] = field(default_factory=set)
    """The shared subscriptions on `link`."""
    has_one_connection: bool = False
    """Whether the node has refused a further one."""


class Intake:
    def __init__(self, filter: str, group: str | None, session: str | None, receive_maximum: int, host: Host) -> None:
        self.is_subscribed = False
        self.error: BanyanError | None = None
        """Present once it is refused."""
        self.link = host.link
        self.messages = Signal[Received]()
        self.steps = Signal[None]()
        """Follows every change of its fields, and of the link's state."""
        self._host, self._filter = host, filter
        self._subscription = f"$share/{group}/{filter}" if group else filter
        # The connection of the database has no persistent session: it would also keep the subscriptions of copies.
        self._may_share = bool(host.options.get("client_id")) and not session
        self._own_link: Link | None = None
        self._stops: list[Stop] = []
        if self._may_share:
            # This spares `_share` its reconnect, if the database has not connected yet.
            host.link.worker = Worker(0, 0)
        if self._may_share and host.has_one_connection:
            self._share()
            return
        worker = Worker(receive_maximum, FOR_EVER_S if session else 0)
        self.link = self._own_link = link = Link(host.addresses, host.options | {"client_id": session or ""}, worker)
        self._stops = [
            link.messages.on(self.messages.emit),
            link.disconnects.on(self._disconnected),
            link.states.on(self._follow_own_link),
            link.leave,
        ]

    def _disconnected(self, cause: Disconnect) -> None:
        if not (self._may_share and cause.code in LOGIN_REFUSED):
            self._host.disconnected(cause)

    def _follow_own_link(self, _: object) -> None:
        if isinstance(self.link.error, NotAllowed) and self._may_share:
            self._host.has_one_connection = True
        if self.link.error:
            self._fail(self.link.error)
        else:
            self._subscribe()

    def _share(self) -> None:
        self.link = link = self._host.link
        subscribe = self._use_copy() if self._subscription == self._filter else self._join_group()

        def follow(_: object = None) -> None:
            if link.error:
                self._fail(link.error)
            elif link.session and not link.session.connection.worker:
                link.session.connection.hand_back(JOINED, CONNECT_TIMEOUT_S)
            else:
                subscribe()

        self._may_share = False
        self._stops.append(link.states.on(follow))
        if not self.error:
            follow()

    @property
    def _is_worker(self) -> bool:
        return bool(self.link.session and self.link.session.connection.worker)

    def _use_copy(self) -> Callable[[], object]:
        """A connection has one subscription for each filter, which a copy may need too.

        Returns the step for a new state of the link.
        """
        copy = self._host.acquire(self._filter)

        def follow(_: object = None) -> None:
            if copy.error:
                self._fail(copy.error)
            else:
                self._step(copy.is_current and self._is_worker)

        def receive(message: Received) -> None:
            if not self._is_worker or message.topic.startswith("$") or not matches(self._filter, message.topic):
                return
            # Without a group, the connection acknowledges a message at once.
            if not message.retain or copy.is_change(message):
                self.messages.emit(message._replace(packet_id=0))

        self._stops = [copy.steps.on(follow), self.link.messages.on(receive), partial(self._host.release, copy)]
        return follow

    def _join_group(self) -> Callable[[], object]:
        """Returns the step for a new state of the link."""
        link, groups, identifier = self.link, self._host.groups, next_identifier()
        if self._subscription in groups:
            advice = "raise the concurrency of that service"
            self.error = Refused(f"{self._subscription}: this connection serves it already: {advice}")
            return lambda: None

        def leave() -> None:
            groups.remove(self._subscription)
            del link.members[identifier]
            if link.session and not self.error:
                link.session.connection.hand_back(LEFT, CONNECT_TIMEOUT_S)

        groups.add(self._subscription)
        link.members[identifier] = self.messages.emit
        self._stops = [leave]
        return partial(self._subscribe, identifier)

    def _subscribe(self, identifier: int | None = None) -> None:
        self._step(False)
        if session := self.link.session:
            options = SubscribeOptions(qos=1, retainAsPublished=True, retainHandling=2)
            properties = properties_for(PacketTypes.SUBSCRIBE, SubscriptionIdentifier=identifier)
            _, packet_id = session.connection.subscribe(self._subscription, options=options, properties=properties)
            session.connection.awaited[packet_id] = self._subscribed

    def _subscribed(self, answer: Answer) -> None:
        if answer.code == IMPLEMENTATION_SPECIFIC:
            # The node has no quorum.
            self.link.interrupt(answer.reason)
        elif answer.code >= FAILURE_MIN:
            self._fail(refusal_of(self._subscription, answer.code, answer.reason))
        else:
            self._step(True)

    def _step(self, is_subscribed: bool) -> None:
        self.is_subscribed = is_subscribed
        self.steps.emit(None)

    def _fail(self, error: BanyanError) -> None:
        if isinstance(error, NotAllowed) and self._may_share:
            self._stop()
            self._share()
        else:
            self.error = self.error or error
        self.steps.emit(None)

    def _stop(self) -> None:
        stops, self._stops, self._may_share = self._stops, [], False
        for stop in stops:
            stop()

    async def close(self) -> None:
        self._stop()
        if self._own_link:
            await self._own_link.close()
