"""The errors."""

# Reason codes of MQTT.
FAILURE_MIN = 0x80
IMPLEMENTATION_SPECIFIC = 0x83
NOT_AUTHORIZED = 0x87


class BanyanError(Exception):
    """The base of all errors of this library."""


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


def refusal_of(topic: str, code: int, reason: str) -> BanyanError:
    kind = (
        NotAllowed if code == NOT_AUTHORIZED else ConditionFailed if reason.startswith("condition-failed") else Refused
    )
    return kind(f"{topic}: {reason}")
