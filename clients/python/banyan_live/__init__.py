"""A live copy of a subtree of Banyan, for asyncio. `banyan_live.blocking` has the same for scripts and notebooks."""

from ._database import Database, Events, connect
from ._errors import BanyanError, ConditionFailed, NotAllowed, OutcomeUnknown, Refused, Unavailable
from ._history import Horizon, Past, Step, Version
from ._live import Change, Live
from ._queue import Queue, RefusedWrite
from ._records import Message, TopicRecord
from ._signals import Stream
from ._writer import Written

__all__ = [
    "BanyanError",
    "Change",
    "ConditionFailed",
    "Database",
    "Events",
    "Horizon",
    "Live",
    "Message",
    "NotAllowed",
    "OutcomeUnknown",
    "Past",
    "Queue",
    "Refused",
    "RefusedWrite",
    "Step",
    "Stream",
    "TopicRecord",
    "Unavailable",
    "Version",
    "Written",
    "connect",
]
