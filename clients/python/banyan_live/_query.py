"""A live query. Each message takes its result from one true state to the next."""

import itertools
import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from ._connection import Answer, Received
from ._errors import NotAllowed, PartialResult, Refused, refusal_of
from ._records import METADATA_BYTES_MAX, encode
from ._rows import Doubt, Result, Row, group_of, reuse, reuse_all
from ._subscription import Attempt, Parts, Subscription
from ._topics import check_topic

T = TypeVar("T")

# Contains the characters that JSON permits and a string of MQTT does not [MQTT-1.5.4].
UNSAFE = re.compile("[\x7f-\x9f\ue000-\U0010ffff]")


def _updated(
    former: Sequence[T], id_of: Callable[[T], str], removed: Iterable[str], changed: Sequence[tuple[int, T]]
) -> Sequence[T]:
    """Removes the entries of `removed` and `changed`, and inserts the latter at their indexes, which ascend."""
    if not (ids := {*removed, *(id_of(entry) for _, entry in changed)}):
        return former
    by_id = {id_of(entry): entry for entry in former}
    kept = (entry for id, entry in by_id.items() if id not in ids)
    entries: list[T] = []
    for index, entry in changed:
        entries += itertools.islice(kept, index - len(entries))
        entries.append(reuse(by_id.get(id_of(entry)), entry))
    return reuse_all(former, [*entries, *kept])


class Query(Subscription):
    def __init__(self, parts: Parts, filter: str, options: Mapping[str, object]) -> None:
        delay = "the node has not finished the scan: narrow the filter, or raise timeout"
        super().__init__(parts, f"query {filter}", delay)
        check_topic(filter, is_filter=True)
        options = dict(options)
        self._allows_partial = options.pop("allow_partial", False)
        body, _ = encode({"filter": filter} | {name: one for name, one in options.items() if one is not None})
        self._question = UNSAFE.sub(lambda found: json.dumps(found[0])[1:-1], body.decode())
        if len(self._question.encode()) >= METADATA_BYTES_MAX:
            raise Refused("the options of a query exceed 15 kB: shorten them")

    def _request(self, identifier: int) -> tuple[str, tuple[str, str]]:
        # Each attempt has its own topic, so that the rest of an abandoned one is ignored.
        return f"$query/{identifier}", ("banyan-query", self._question)

    def _answered(self, answer: Answer) -> None:
        # A query gets QoS 0, so any other code is a refusal.
        if answer.code:
            self.end(refusal_of(self._label, answer.code, answer.reason))

    def _receive(self, attempt: Attempt, message: Received) -> None:
        if message.topic != attempt.filter:
            return
        update = json.loads(message.payload)
        if "error" in update:
            return self._fail(update["error"])
        former, is_reset = self.result or Result(), update.get("reset")
        rows = _updated(
            former.rows,
            lambda row: row.topic,
            [row.topic for row in former.rows] if is_reset else update["removed"],
            [(one["index"], Row(one["topic"], one["json"], computed=one.get("computed"))) for one in update["items"]],
        )
        groups = _updated(
            former.groups,
            lambda group: json.dumps(group.key),
            map(json.dumps, [group.key for group in former.groups] if is_reset else update.get("removed_groups", [])),
            [(group["index"], group_of(group["key"], group)) for group in update.get("groups", [])],
        )
        doubts = tuple(Doubt(doubt["topic"], doubt["cause"]) for doubt in update.get("doubts", []))
        count, mismatched = update["count"], update.get("mismatched", 0)
        if (too_large := update.get("too_large")) and not self._allows_partial:
            advice = "Select fewer paths, or pass allow_partial to accept a part"
            return self.end(PartialResult(f"{self._label}: objects that are too large to judge: {too_large}. {advice}"))
        self._show(Result(rows, groups, count, mismatched, update["revision"], doubts, update.get("after")))

    def _fail(self, problem: dict[str, Any]) -> None:
        status, detail = problem["status"], str(problem.get("detail") or problem.get("title"))
        if status == 429 or status >= 500:
            self._retry(detail)
        else:
            self.end((NotAllowed if status in (401, 403) else Refused)(f"{self._label}: {detail}"))
