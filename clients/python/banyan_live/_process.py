"""The clock of this process, and its forks."""

import os
import sys
import time
import weakref
from collections.abc import Callable

_in_child: dict[int, weakref.WeakMethod[Callable[[], None]]] = {}


def steady() -> float:
    """Seconds by a clock that cannot be set, and that also runs while the device sleeps."""
    if sys.platform == "win32":
        return time.monotonic()
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def at_fork(**hooks: Callable[[], object]) -> None:
    if sys.platform != "win32":
        os.register_at_fork(**hooks)


def in_child(method: Callable[[], None]) -> None:
    """Calls `method` in each forked process, for as long as its object exists."""
    reference = weakref.WeakMethod(method, lambda dead: _in_child.pop(id(dead), None))
    _in_child[id(reference)] = reference


at_fork(after_in_child=lambda: [method() for reference in list(_in_child.values()) if (method := reference())])
