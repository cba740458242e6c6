"""The errors."""

# Reason codes of MQTT.
FAILURE_MIN = 0x80
IMPLEMENTATION_SPECIFIC = 0x83
NOT_AUTHORIZED = 0x87
QUOTA_EXCEEDED = 0x97


class BanyanError(Exception):
    """The base of all errors of this library."""

    code = 0
    """The reason code of MQTT, if a node has sent one."""


class ConditionFailed(BanyanError):
    """A condition did not hold. Nothing was written."""

    @property
    def current_revision(self) -> int:
        """0 if the topic has no value."""
        return int(str(self).split()[-1])


class NotAllowed(BanyanError):
    """The login was refused, or a right is missing. Nothing was written."""


class Refused(BanyanError):
    """An argument is invalid, or a limit is reached. Nothing was written."""

    @property
    def reason(self) -> str:
        return str(self)


class Unavailable(BanyanError):
    """No node has answered in time. Nothing was written."""


class OutcomeUnknown(BanyanError):
    """The write was sent, and may have taken effect."""


class Superseded(BanyanError):
    """A queued write has lost against a newer change of its topic."""


class PartialResult(BanyanError):
    """A history or a query cannot give the whole result, and the call has no `allow_partial`."""


class NoAnswer(OutcomeUnknown):
    """No answer to a request has arrived in time. It may have been handled, or still be."""


class HandlerFailed(BanyanError):
    """The handler of a request, or that of a service in its last attempt, has raised this error."""

    def __init__(self, topic: str, title: str, detail: str) -> None:
        super().__init__(topic, title, detail)
        self.title, self.detail = title, detail

    def __str__(self) -> str:
        return ": ".join(map(str, self.args))


def refusal_of(topic: str, code: int, reason: str) -> BanyanError:
    kind = (
        NotAllowed if code == NOT_AUTHORIZED else ConditionFailed if reason.startswith("condition-failed") else Refused
    )
    error = kind(f"{topic}: {reason}")
    error.code = code
    return error
