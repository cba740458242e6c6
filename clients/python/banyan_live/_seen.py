"""The times of the changes that the program has just read or made.

The library's estimate of the cluster's clock lags by up to the duration of a connect. A queued write that is dated by
it alone could lose against a change that the program has already seen.
"""

from collections.abc import Callable

from ._process import steady

# A change can be this much later than an estimate: a connect takes up to 6 s, and a timestamp may be 5 s ahead.
MARGIN_S = 11


class SeenTimes:
    """Keeps each time for at least `MARGIN_S`. All times are of the cluster."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._newer: dict[str, float] = {}
        self._older: dict[str, float] = {}
        self._rotated_at = steady()

    def add(self, topic: str, time: float) -> None:
        if time < self._now() - MARGIN_S:
            return
        if steady() - self._rotated_at > MARGIN_S:
            self._older, self._newer, self._rotated_at = self._newer, {}, steady()
        self._newer[topic] = max(time, self._newer.get(topic, 0))

    def latest(self, topic: str) -> float:
        return max(self._newer.get(topic, 0), self._older.get(topic, 0))
