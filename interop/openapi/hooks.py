"""Steers Schemathesis past endless responses, and towards requests that reach stored values."""

import random
import re
from typing import Any

import schemathesis

ENDLESS = ("longpoll", "continuous", "eventsource")
TOPICS = ("plants", "plants/fern", "plants/fern/leaf", "locks/pump")
# Random values of these are almost always refused, or exclude another member.
DROPPED = {"cursor", "since", "at_least", "If-Match", "If-None-Match", "Banyan-Timestamp", "correlation_data_base64"}
DROPPED |= {"payload", "payload_base64", "response_topic", "timestamp_before", "timestamp_after"}
DROPPED |= {"where", "key", "keys", "startkey", "endkey"}
VIEW = {"filter": "#", "key": ["topic[0]", "$"], "value": "timestamp"}


def steer(part: Any, is_message: bool = False) -> None:
    if isinstance(part, list):
        for element in part:
            steer(element, is_message)
    elif isinstance(part, dict):
        for name, value in list(part.items()):
            if name in DROPPED:
                del part[name]
            elif name == "topic":
                part[name] = random.choice(TOPICS)
            elif name != "json":
                steer(value, name in ("put", "publish", "equals"))
        if is_message:
            part.setdefault("json", {"water": 1})


def exceed_unsigned(part: Any) -> None:
    """The description has `int64` where the API takes 64 bits without a sign. Raises numbers between the two limits."""
    for name in list(part) if isinstance(part, dict) else range(len(part)) if isinstance(part, list) else ():
        value = part[name]
        if isinstance(value, int | str) and re.fullmatch("[0-9]{19,20}", str(value)) and int(value) >= 2**63:
            part[name] = type(value)(2**64)
        exceed_unsigned(value)


def spoil_durations(part: Any) -> None:
    """The description has integers where the API also takes a duration as text. Makes such a text invalid."""
    for name in list(part) if isinstance(part, dict) else range(len(part)) if isinstance(part, list) else ():
        if isinstance(part[name], str) and re.fullmatch(".*_s|pace|keep_deletions", str(name)):
            part[name] = "soon"
        spoil_durations(part[name])


def before_call(context: schemathesis.HookContext, case: Any, kwargs: dict[str, Any]) -> None:
    exceed_unsigned([case.query, case.path_parameters, case.body])
    spoil_durations(case.body)
    if isinstance(case.query, dict) and case.query.get("feed") in ENDLESS:
        case.query["feed"] = "normal"
    if case.path == "/v1/cluster/snapshot" and str(case.query.get("rate")).isdecimal():
        case.query["rate"] = 0
    # Without `force`, the size of a history is limited by the disk of the machine.
    if case.path.startswith("/v1/histories/") and case.method.upper() == "PUT":
        query = case.query = case.query or {}
        if str(query.get("force", False)).lower() == "false":
            query["force"] = "true"
    if case.meta and case.meta.generation.mode.is_positive and random.random() < 0.5:
        steer([case.query, case.path_parameters])
        steer(case.body, case.path == "/v1/publish")
        for name in DROPPED:
            case.headers.pop(name, None)
        if case.path.startswith("/v1/views/"):
            case.path_parameters["name"] = random.choice(("by-room", "other"))
            if case.method.upper() == "PUT":
                case.body = VIEW
    # With `topic`, these calls have the answers of /v1/topics/{topic}, which is tested by itself.
    if case.path == "/v1/topics" and case.method.upper() in ("GET", "DELETE") and "topic" in (case.query or {}):
        case.query["topic"] = "#"


def is_over_quota(response: Any) -> bool:
    """Whether a quota, which an earlier request has set, refuses a write. Any other 507 is a failure."""
    return bool(response.status_code == 507 and response.json().get("type") == "/problems/quota-exceeded")


def filter_failure(context: schemathesis.HookContext, failure: Any, case: Any, response: Any) -> bool:
    if type(failure).__name__ in ("RejectedPositiveData", "ServerError"):
        return not is_over_quota(response)
    if type(failure).__name__ != "AcceptedNegativeData" or not isinstance(case.body, list):
        return True
    if any(part.mode.is_negative for location, part in case.meta.components.items() if location != "body"):
        return True
    if case.path == "/v1/publish":
        # Messages in an array are refused one by one, within an answer of status 200.
        return not any("status" in result for result in response.json())
    # An empty array stands for an empty object.
    return bool(case.body)


schemathesis.hook(before_call)
schemathesis.hook(filter_failure)
