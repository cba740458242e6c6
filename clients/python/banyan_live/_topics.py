"""Topics and filters."""

import re

from ._errors import Refused

# The beginning of all private reply topics.
REPLIES = "$db/reply/"
# MQTT does not permit control characters and surrogates.
CHARACTER = r"[^\x00-\x1f\x7f-\x9f\ud800-\udfff]"
USABLE = re.compile(rf"(?!\$){CHARACTER}{{1,1024}}")


def check_topic(topic: str, *, is_filter: bool = False) -> None:
    if isinstance(topic, str) and topic.startswith(("$view/", "$query/")):
        raise Refused(f"{topic} is not a topic of values: use view() or query()")
    if not isinstance(topic, str) or not USABLE.fullmatch(topic):
        raise Refused(f"{topic!r} is not a topic: use 1 to 1024 bytes without control characters or a leading $")
    if is_filter and re.search(r"[^/][+#]|\+[^/]|#.", topic):
        raise Refused(f"{topic} is not a filter: use + as a whole level, # as the last")
    if not is_filter and re.search("[+#]", topic):
        raise Refused(f"{topic} is not a topic: use + and # only in filters")


def matches(filter: str, topic: str) -> bool:
    wanted, levels = filter.split("/"), topic.split("/")
    is_length_right = len(levels) >= len(wanted) - 1 if wanted[-1] == "#" else len(levels) == len(wanted)
    return is_length_right and all(one in ("#", "+", level) for one, level in zip(wanted, levels))


def order(topic: str) -> str:
    """The order of the cluster: by code points, with `/` before all others."""
    return topic.replace("/", "\0")
