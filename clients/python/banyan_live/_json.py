"""JSON without silent loss: each loss is refused, and the unchanged parts of a text keep their bytes."""

import contextlib
import dataclasses
import json
import math
import re
from dataclasses import dataclass
from datetime import date
from typing import Any

TOKEN = re.compile(r'\s*("[^"\\]*(?:\\.[^"\\]*)*"|[{}\[\],:]|[^\s{}\[\],:]+|$)')


def _refuse_loss(held: Any, dumped: Any) -> None:
    """Compares the Python form of a model with its JSON form."""
    if hasattr(held, "get_secret_value") and dumped == str(held) != held.get_secret_value():
        raise ValueError("pydantic would write a secret as asterisks: give the model a serializer for it")
    if isinstance(held, float) and not math.isfinite(held) and dumped is None:
        raise ValueError(f"it contains {held}")
    if isinstance(held, dict) and isinstance(dumped, dict):
        held, dumped = [*held.values()], [*dumped.values()]
    if isinstance(held, list | tuple) and isinstance(dumped, list):
        for pair in zip(held, dumped):
            _refuse_loss(*pair)


_dump = json.JSONEncoder(allow_nan=False, ensure_ascii=False).encode


@dataclass(eq=False)
class Part:
    """A value within a text. `before` has the blanks and the name before it, `after` the blanks behind it."""

    before: str
    after: str = ""
    text: str = ""
    name: str = ""
    value: Any = None
    children: list["Part"] = dataclasses.field(default_factory=list)


class Original:
    """A stored JSON text, which must be valid. Without one, it writes compact JSON."""

    def __init__(self, text: str = "") -> None:
        self._text, self._at = text, 0
        self._parts: dict[int, Part] = {}
        """Finds the objects of `value` by their identity, wherever a program moves them."""
        self._root = self._read(0, self._next()) if text else Part("")
        self.value = self._root.value
        """The program may modify it."""

    def _next(self) -> str:
        found = TOKEN.match(self._text, self._at)
        assert found
        self._at = found.end()
        return found[1]

    def _read(self, begin: int, token: str, name: str = "") -> Part:
        """Reads the value that begins with `token`, and the separator after it."""
        start = self._at - len(token)
        part = Part(self._text[begin:start], name=name)
        if token in ("{", "["):
            part.children = children = self._read_children(has_names=token == "{")
            part.value = {one.name: one.value for one in children} if token == "{" else [one.value for one in children]
        else:
            part.value = json.loads(token)
        end, separator = self._at, self._next()
        part.text, part.after = self._text[start:end], self._text[end : self._at - len(separator)]
        if isinstance(part.value, dict | list | float):
            self._parts[id(part.value)] = part
        return part

    def _read_children(self, *, has_names: bool) -> list[Part]:
        children: list[Part] = []
        while not children or self._text[self._at - 1] == ",":
            begin, token, name = self._at, self._next(), ""
            if token in ("}", "]"):
                break
            if has_names:
                name, _, token = json.loads(token), self._next(), self._next()
            children.append(self._read(begin, token, name))
        return children

    def spell(self, value: object) -> str:
        """The JSON of `value`, in which everything that equals the original has its original text."""
        try:
            return self._root.before + self._write(value, self._root) + self._root.after
        except RecursionError:
            # The unchanged parts of a stored text must keep their bytes.
            if self._text:
                raise
            # The built-in writer reaches deeper.
            return json.dumps(value, default=self._plain, allow_nan=False, ensure_ascii=False, separators=(",", ":"))

    def _plain(self, value: Any) -> Any:
        """The value in the types of JSON, as far as its first level."""
        if value is None or isinstance(value, dict | list | tuple | str | int | float):
            return list(value) if isinstance(value, tuple) else value
        if hasattr(value, "model_dump"):
            dumped = value.model_dump(mode="json", by_alias=True)
            held = None
            # Some models have only a JSON form, such as those with a set of models.
            with contextlib.suppress(Exception):
                held = value.model_dump(by_alias=True)
            _refuse_loss(held, dumped)
            return dumped
        if dataclasses.is_dataclass(type(value)):
            return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        if isinstance(value, date):
            return value.isoformat()
        raise TypeError(f"it contains a {type(value).__name__}")

    def _write(self, value: Any, part: Part, *, is_in_place: bool = True) -> str:
        """Without `is_in_place`, `part` may be that of another item."""
        is_in_place = is_in_place or id(value) in self._parts
        part, value = self._parts.get(id(value), part), self._plain(value)
        if not isinstance(value, dict | list):
            is_same = part.text and value == part.value and isinstance(value, bool) == isinstance(part.value, bool)
            return part.text if is_same else _dump(value)
        opening, closing = "{}" if isinstance(value, dict) else "[]"
        former = part.children if part.text.startswith(opening) else []
        if part.text.startswith(opening) and not former and not value:
            return part.text
        # New places are indented like the last one, and the blanks before the closing bracket stay there.
        last = former[-1] if former else Part("")
        indentation = last.before.removesuffix(last.before.lstrip())
        if isinstance(value, dict):
            children = self._members(value, former, indentation, is_in_place)
        else:
            places = [*former, *[Part(indentation)] * (len(value) - len(former))]
            is_in_place = is_in_place and len(value) == len(former)
            children = [
                (place, self._write(item, place, is_in_place=is_in_place)) for item, place in zip(value, places)
            ]
        texts = (place.before + text + ("" if place is last else place.after) for place, text in children)
        return opening + ",".join(texts) + last.after + closing

    def _members(
        self, given: dict[Any, Any], former: list[Part], indentation: str, is_in_place: bool
    ) -> list[tuple[Part, str]]:
        pairs = [(self._name(key), value) for key, value in given.items()]
        # Of several members with one name, the last one counts. The others do not pass to another object.
        members, counting = dict(pairs), {part.name: part for part in former}
        if len(members) < len(pairs):
            raise ValueError("two of its keys become the same string")
        written: list[tuple[Part, str]] = []
        for part in former:
            if part.name in members and counting[part.name] is part:
                written.append((part, self._write(members[part.name], part, is_in_place=is_in_place)))
            elif part.name in members and is_in_place:
                written.append((part, part.text))
        for name, value in pairs:
            if name not in counting:
                place = Part(f"{indentation}{_dump(name)}:")
                written.append((place, self._write(value, place)))
        return written

    def _name(self, key: object) -> str:
        if isinstance(key, str):
            return key
        if not isinstance(key, int | float | None):
            raise TypeError(f"it has a {type(key).__name__} as a key")
        return _dump(key)
