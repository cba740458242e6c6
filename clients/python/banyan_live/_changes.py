"""The value that follows a stored one: by a function, or by a merge patch."""

import enum
import json
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from ._errors import Refused
from ._json import Original
from ._options import ValueOptions
from ._records import Draft, TopicRecord, decode, draft_of, encode


class Marker(enum.Enum):
    """Results of the function of `edit`: leave the topic as it is, or delete its value."""

    KEEP = enum.auto()
    DELETE = enum.auto()


KEEP, DELETE = Marker.KEEP, Marker.DELETE


class Former:
    """A stored value that a program is about to change."""

    def __init__(self, record: TopicRecord[Any] | None) -> None:
        self.value: Any = record and decode(record.bytes, record.content_type)
        """A copy, which the program may modify."""
        self._record, self._original = record, None
        # Text that is not JSON is its own value.
        if record and not isinstance(self.value, bytes) and self.value != record.text:
            try:
                self._original = Original(record.text)
            except RecursionError:
                raise Refused(f"{record.topic} is nested too deeply: replace it with put()") from None
            self.value = self._original.value

    def replaced_by(self, topic: str, value: object, options: ValueOptions, *, quotes_text: bool = False) -> Draft:
        """As for a put, but the unchanged parts of the payload keep their bytes."""
        is_json = not isinstance(value, str) or isinstance(self.value, str) or quotes_text
        return draft_of("put", topic, value, options, self._original if is_json else None)

    def edited_to(self, topic: str, value: object, options: ValueOptions) -> Draft:
        """Also keeps all else of the record that `options` does not replace."""
        if not (record := self._record):
            return self.replaced_by(topic, value, options)
        is_binary = isinstance(value, bytes | bytearray | memoryview)
        if not (self._original or is_binary or isinstance(value, str | int | float) or options.get("content_type")):
            raise Refused(f"{topic} is not JSON: return text or bytes, or replace it with put()")
        kept = ValueOptions(properties=record.properties)
        if record.expires_at:
            kept["expires_in"] = max(record.expires_at.timestamp() - time.time(), 1)
        content_type = options.get("content_type") or record.content_type
        draft = self.replaced_by(topic, value, kept | options, quotes_text="json" in (content_type or "").lower())
        extras = dict(record.extras or {})
        shadowed = extras.pop("UserProperty", [])
        if is_binary:
            extras.pop("PayloadFormatIndicator", None)
        pairs = draft.pairs + ([] if "properties" in options else shadowed)
        return replace(draft, content_type=content_type, pairs=pairs, extras=extras, never_expires=not draft.expires_in)


def patch_of(patch: object) -> Callable[[object], object]:
    """Returns a function that applies a merge patch (RFC 7396). It shares no object with `patch`."""
    if not isinstance(patch, dict):
        payload, _ = encode([patch])
        return lambda _: json.loads(payload)[0]
    changes = {name: None if value is None else patch_of(value) for name, value in patch.items()}

    def apply(target: object) -> object:
        members = dict(target) if isinstance(target, dict) else {}
        for name, patched in changes.items():
            if patched:
                members[name] = patched(members.get(name))
            else:
                members.pop(name, None)
        return members

    return apply


def _members_of(values: list[Any]) -> dict[str, list[Any]] | None:
    """The members of all objects among `values` and in their arrays, by name. `None` if there is no object."""
    members: dict[str, list[Any]] | None = None
    values = [*values]
    for value in values:
        if isinstance(value, list):
            values.extend(value)
        elif isinstance(value, dict):
            members = members or {}
            for name, member in value.items():
                members.setdefault(name, []).append(member)
    return members


def check_hidden(record: TopicRecord[Any], replacement: object) -> None:
    """Refuses the value `replacement` if it lacks a stored member that a schema has removed from `record`.

    No rule can tell a changed item from a new one, so the items of an array count as one.
    """
    if record.issues:
        return
    try:
        seen = json.loads(encode([record.value])[0])
    except (Refused, RecursionError):
        # Such a value cannot be written back.
        return
    levels = [("", [decode(record.bytes, record.content_type)], seen, [replacement])]
    for path, *values in levels:
        in_stored, in_seen, in_written = map(_members_of, values)
        if in_stored is None or in_seen is None or in_written is None:
            continue
        for name, members in in_stored.items():
            if name not in in_seen and name not in in_written:
                members_text = f"members of {record.topic} that the schema hides, such as {path}{name}"
                raise Refused(f"a put would delete {members_text}: use edit() or patch()")
            if name in in_seen and name in in_written:
                levels.append((f"{path}{name}.", members, in_seen[name], in_written[name]))
