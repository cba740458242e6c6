"""Values as payloads, and messages as records."""

import json
import re
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Generic, Literal, NoReturn, TypeVar

from ._connection import Received
from ._errors import Refused
from ._json import Original
from ._options import Properties, ValueOptions
from ._topics import CHARACTER, check_topic

T = TypeVar("T")

# The user properties of a value that a node adds or acts on.
RESERVED = re.compile("banyan-.*|revision|timestamp|publisher|reset(-revision)?|if-(revision|absent|present)")
# A node puts this before a writer's property that has such a name.
OWN = "banyan-own-"
# The key of a message in an ordered group.
KEY = "banyan-key"
# The number of this delivery, if a group would take the message back; and the group's limit, if it has one.
ATTEMPT = "banyan-attempt"
ATTEMPTS_MAX = "banyan-max-attempts"
USER = "banyan-user"
OF_WORKERS = ("banyan-cursor", "banyan-time", "banyan-publisher", USER, KEY, ATTEMPT, ATTEMPTS_MAX)
# The limits of a node, less the properties that the library adds. A node disconnects a client that exceeds them.
PROPERTIES_MAX = 27
METADATA_BYTES_MAX = 15_000
# The content type of an answer that is an error (RFC 9457).
PROBLEM = "application/problem+json"


@dataclass(frozen=True, slots=True)
class Message(Generic[T]):
    topic: str
    value: T
    """JSON, text or bytes, by the content type. Without a content type, the first of these that fits."""
    bytes: bytes = field(repr=False)
    content_type: str | None
    properties: Properties

    @property
    def text(self) -> str:
        return self.bytes.decode(errors="replace")


@dataclass(frozen=True, slots=True)
class ServedMessage(Message[T]):
    """For an event of QoS 0, `cursor`, `timestamp` and `publisher` are `None`."""

    cursor: str | None
    """Its position in the cluster's log, such as `0.412.0`. A repeated delivery has the same."""
    timestamp: datetime | None
    """The timestamp of a value, or the time at which the cluster has accepted an event."""
    publisher: str | None
    kind: Literal["value", "deletion", "event"] = "event"
    """A deletion has an empty payload, and an event can have one."""
    attempt: int = 1
    """1 at first, and one more after each failure. Only a group counts failures across workers and connections."""
    user: str | None = None
    """The user who has written it, if that is known. A client can choose its `publisher`, but not this name."""


@dataclass(frozen=True, slots=True)
class TopicRecord(Message[T]):
    revision: int
    """0 while it is pending."""
    timestamp: datetime
    expires_at: datetime | None = None
    publisher: str | None = None
    pending: bool = False
    """Whether it is a queued write that is not confirmed yet."""
    issues: Exception | None = None
    """Present if `value` does not fit the schema, and so is not a `T`."""
    extras: dict[str, Any] | None = field(default=None, repr=False, compare=False)
    """Further properties of MQTT, for `edit`."""
    user: str | None = field(default=None, compare=False)
    """The user who has written it, if that is known. A client cannot choose this name. A store does not keep it."""


@dataclass(frozen=True)
class Draft:
    """A checked message to send."""

    topic: str
    payload: bytes
    content_type: str | None
    pairs: list[tuple[str, str]]
    expires_in: float | None
    deadline: float | None = None
    """The cluster's time at which it expires; it replaces `expires_in`."""
    extras: dict[str, Any] = field(default_factory=dict)
    """Further properties, by their names in paho-mqtt."""
    never_expires: bool = False
    """Whether the default expiry of the subtree does not apply."""

    @property
    def metadata_bytes(self) -> int:
        """An upper bound."""
        return len(
            json.dumps([self.content_type, self.pairs, *map(repr, self.extras.items())], ensure_ascii=False).encode()
        )


def encode(value: object, original: Original | None = None) -> tuple[bytes, str]:
    """The payload and its content type."""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value), "application/octet-stream"
    try:
        if isinstance(value, str) and not original:
            return value.encode(), "text/plain"
        original = original or Original()
        return original.spell(value).encode(), "application/json"
    except (TypeError, ValueError, RecursionError) as error:
        raise Refused(f"the value is not JSON, convert it first: {error}") from None


def draft_of(
    kind: Literal["put", "delete", "event"],
    topic: str,
    value: object,
    options: ValueOptions,
    original: Original | None = None,
) -> Draft:
    check_topic(topic)
    payload, default_type = encode(value, original)
    if kind == "put" and not payload:
        raise Refused(f"{topic}: a value cannot be empty: use None, or delete()")
    expires_in = options.get("expires_in")
    if expires_in is not None and not (isinstance(expires_in, int | float) and 0 < expires_in <= 2**32 - 1):
        raise Refused("expires_in must be a positive number of seconds")
    pairs: list[tuple[str, Any]] = []
    for name, values in dict(options.get("properties") or {}).items():
        if RESERVED.fullmatch(str(name)):
            raise Refused(f"the property {name} is reserved: use another name")
        pairs.extend((name, one) for one in (values if isinstance(values, list | tuple) else [values]))
    draft = Draft(topic, payload, options.get("content_type") or (default_type if payload else None), pairs, expires_in)
    texts = [draft.content_type or "", *(text for pair in pairs for text in pair)]
    are_texts = all(isinstance(text, str) and re.fullmatch(f"{CHARACTER}*", text) for text in texts)
    if not are_texts or len(pairs) > PROPERTIES_MAX or draft.metadata_bytes > METADATA_BYTES_MAX:
        raise Refused(f"properties must be at most {PROPERTIES_MAX} strings and 15 kB, without control characters")
    return draft


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


_parse_json = json.JSONDecoder(parse_constant=_refuse_constant).decode


def decode(payload: bytes, content_type: str | None) -> Any:
    kind = (content_type or "json").lower()
    is_text = kind.startswith("text/")
    # curl sends `urlencoded` unless it is given another type.
    if not (is_text or "json" in kind or "urlencoded" in kind):
        return payload
    try:
        text = payload.decode()
    except ValueError:
        return payload
    try:
        return text if is_text else _parse_json(text)
    except (ValueError, RecursionError):
        return text


def properties_of(pairs: list[tuple[str, str]]) -> Properties:
    lists: dict[str, list[str]] = {}
    for name, value in pairs:
        lists.setdefault(name, []).append(value)
    return {name: values[0] if len(values) == 1 else values for name, values in lists.items()}


def event_of(message: Received) -> Message[Any]:
    properties = properties_of([pair for pair in message.pairs if pair[0] not in OF_WORKERS])
    value = decode(message.payload, message.content_type)
    return Message(message.topic, value, message.payload, message.content_type, properties)


def served_of(message: Received, retries: int) -> ServedMessage[Any]:
    """For the connection of a worker, with Retain As Published. `retries` counts the worker's own repetitions."""
    event = event_of(message)
    annotations = dict(message.pairs)
    cursor, seconds, publisher, user, *_ = map(annotations.get, OF_WORKERS)
    timestamp = datetime.fromtimestamp(float(seconds), UTC) if seconds else None
    return ServedMessage(
        event.topic,
        event.value,
        event.bytes,
        event.content_type,
        event.properties,
        cursor,
        timestamp,
        publisher,
        kind="event" if not message.retain else "value" if message.payload else "deletion",
        attempt=int(annotations.get(ATTEMPT, 1)) + retries,
        user=user,
    )


def record_of(message: Received, annotations: dict[str, str]) -> TopicRecord[Any] | None:
    """`None` for a deletion."""
    if not message.payload:
        return None
    return TopicRecord(
        topic=message.topic,
        value=decode(message.payload, message.content_type),
        bytes=message.payload,
        content_type=message.content_type,
        properties=properties_of([pair for pair in message.pairs if not RESERVED.fullmatch(pair[0])]),
        revision=int(annotations["revision"]),
        timestamp=datetime.fromtimestamp(float(annotations["timestamp"]), UTC),
        expires_at=None
        if message.expires_in is None
        else datetime.fromtimestamp(time.time() + message.expires_in, UTC),
        publisher=annotations.get("publisher"),
        extras=_extras_of(message),
        user=annotations.get(USER),
    )


def _extras_of(message: Received) -> dict[str, Any] | None:
    """Also the writer's own properties that have reserved names."""
    own = [(name.removeprefix(OWN), value) for name, value in message.pairs if name.startswith(OWN)]
    if not (own or message.extras):
        return None
    return {**message.extras, "UserProperty": [pair for pair in own if RESERVED.fullmatch(pair[0])]}


def is_same(one: TopicRecord[Any] | None, other: TopicRecord[Any] | None) -> bool:
    """Revisions alone would do within one cluster."""
    if one and other:
        return (one.revision, one.timestamp, one.bytes) == (other.revision, other.timestamp, other.bytes)
    return one is other
