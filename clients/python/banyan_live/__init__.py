"""A live copy of a subtree of Banyan, for asyncio. `banyan_live.blocking` has the same for scripts and notebooks."""

from ._changes import DELETE, KEEP
from ._database import Database, Events, TransactionResult, connect
from ._errors import (
    BanyanError,
    ConditionFailed,
    HandlerFailed,
    NoAnswer,
    NotAllowed,
    OutcomeUnknown,
    PartialResult,
    Refused,
    Superseded,
    Unavailable,
)
from ._history import Horizon, Past, Step, Version
from ._link import Disconnect
from ._live import Change, Live
from ._queue import Queue, RefusedWrite
from ._records import Message, ServedMessage, TopicRecord
from ._result import LiveResult
from ._rows import Doubt, Group, Result, Row, ViewRow
from ._service import Service
from ._signals import Stream
from ._writer import Written

__all__ = [
    "DELETE",
    "KEEP",
    "BanyanError",
    "Change",
    "ConditionFailed",
    "Database",
    "Disconnect",
    "Doubt",
    "Events",
    "Group",
    "HandlerFailed",
    "Horizon",
    "Live",
    "LiveResult",
    "Message",
    "NoAnswer",
    "NotAllowed",
    "OutcomeUnknown",
    "PartialResult",
    "Past",
    "Queue",
    "Refused",
    "RefusedWrite",
    "Result",
    "Row",
    "ServedMessage",
    "Service",
    "Step",
    "Stream",
    "Superseded",
    "TopicRecord",
    "TransactionResult",
    "Unavailable",
    "Version",
    "ViewRow",
    "Written",
    "connect",
]
