"""Keeps Schemathesis from waiting for the end of endless responses."""

import schemathesis


@schemathesis.hook
def before_call(context: schemathesis.HookContext, case: "schemathesis.Case", **kwargs: object) -> None:
    if isinstance(case.query, dict) and any(feed in str(case.query.get("feed")) for feed in ENDLESS):
        case.query["feed"] = "normal"


ENDLESS = ("longpoll", "continuous", "eventsource")
