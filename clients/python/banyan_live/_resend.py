"""Whether the cluster would still recognise a write that is sent again."""

from ._link import Session

# The cluster keeps its answer to a write for ten minutes. The rest is a margin for the clocks and for the way there.
AGE_S_MAX = 9 * 60


class Attempt:
    def __init__(self, session: Session) -> None:
        self.session, self._time = session, session.now()

    def obstacle_to(self, session: Session) -> str | None:
        """Why a repetition on `session` could take effect a second time."""
        if session.cluster != self.session.cluster:
            return "the cluster was replaced"
        if session.now() - self._time > AGE_S_MAX:
            return "its first attempt is too long ago to repeat it safely"
        return None
