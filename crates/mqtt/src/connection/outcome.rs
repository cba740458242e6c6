//! Translates the outcome of a PUBLISH into MQTT.
//!
//! | outcome | PUBACK, PUBREC |
//! |---|---|
//! | applied, deleted, published, identical, nothing to delete | 0x00 |
//! | already received with the same packet identifier (QoS 2) | 0x00 |
//! | superseded by a newer timestamp | 0x00, annotated `superseded` |
//! | condition failed | 0x83 `condition-failed: current revision N` |
//! | timestamp too far ahead | 0x83 `timestamp-ahead: …` |
//! | `banyan-write-id` of another message | 0x83 `write-id-reused: …` |
//! | `banyan-sequence` of another message, or too low | 0x83 `sequence-reused: …`, `sequence-overtaken: …` |
//! | the right is missing | 0x87; for 3.1.1 the driver may close the connection |
//! | no room | 0x97; for 3.1.1 none, and the connection is closed |
//! | too late, unavailable, unknown | none: DISCONNECT 0x89 |
//! | the session belongs to another connection | none: DISCONNECT 0x8E |

use std::borrow::Cow;

use banyan_core::state::Outcome;

use super::effect::ProposeResult;
use crate::reason::ReasonCode;

/// The answer to a PUBLISH or PUBREL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PublishResult {
    /// Code 0x00.
    Done {
        /// For the annotation `revision`: that of this write, or of the current value.
        revision: Option<u64>,
        /// For the annotation `superseded`: that of the winning value.
        superseded: Option<u64>,
    },
    /// This code and reason string.
    Refused(ReasonCode, String),
    /// No acknowledgement, but DISCONNECT 0x89 with this reason string.
    Unavailable(Cow<'static, str>),
    /// No acknowledgement, but DISCONNECT 0x8E.
    Fenced,
}

impl From<ProposeResult> for PublishResult {
    fn from(result: ProposeResult) -> Self {
        let outcome = match result {
            ProposeResult::Outcome(outcome) => outcome,
            ProposeResult::Answered => {
                return Self::Done {
                    revision: None,
                    superseded: None,
                };
            }
            ProposeResult::Invalid(detail) => return Self::Refused(ReasonCode::ImplementationSpecificError, detail),
            ProposeResult::Denied(detail) => return Self::Refused(ReasonCode::NotAuthorized, detail),
            ProposeResult::Full(detail) => return Self::Refused(ReasonCode::QuotaExceeded, detail),
            ProposeResult::Unavailable(detail) | ProposeResult::Unknown(detail) => {
                return Self::Unavailable(Cow::Owned(detail));
            }
        };
        let refused = |detail| Self::Refused(ReasonCode::ImplementationSpecificError, detail);
        match outcome {
            Outcome::Applied { revision, .. }
            | Outcome::Deleted { revision }
            | Outcome::Unchanged { revision }
            | Outcome::DeletedMany { revision, .. }
            | Outcome::Published { revision } => Self::Done {
                revision: Some(revision),
                superseded: None,
            },
            Outcome::Superseded { winner } => Self::Done {
                revision: Some(winner),
                superseded: Some(winner),
            },
            Outcome::NotFound | Outcome::Duplicate | Outcome::Released { .. } => Self::Done {
                revision: None,
                superseded: None,
            },
            Outcome::Transacted(transacted) => Self::Done {
                revision: Some(transacted.revision),
                superseded: None,
            },
            Outcome::KeyReused => {
                refused("write-id-reused: another message had this banyan-write-id; choose a new one".to_owned())
            }
            Outcome::NumberReused => {
                refused("sequence-reused: another message had this number; give each writer a random name".to_owned())
            }
            Outcome::NumberOvertaken => refused(
                "sequence-overtaken: a higher number of this writer was applied; send numbers in order".to_owned(),
            ),
            Outcome::TooManyKeys => Self::Refused(
                ReasonCode::QuotaExceeded,
                "too many write-ids and idempotency keys in the last ten minutes".to_owned(),
            ),
            Outcome::OverQuota(over) => Self::Refused(ReasonCode::QuotaExceeded, format!("quota-exceeded: {over}")),
            Outcome::Fenced => Self::Fenced,
            Outcome::ConditionFailed { current } => refused(format!("condition-failed: current revision {current}")),
            Outcome::TimestampAhead { ahead_us } => {
                let (seconds, microseconds) = (ahead_us / 1_000_000, ahead_us % 1_000_000);
                refused(format!(
                    "timestamp-ahead: {seconds}.{microseconds:06} s ahead of the cluster's clock"
                ))
            }
            Outcome::TooLate => {
                Self::Unavailable(Cow::Borrowed("the write came too late to be applied; send it again"))
            }
            Outcome::Connected { .. }
            | Outcome::Subscribed { .. }
            | Outcome::SessionChanged
            | Outcome::SecurityChanged { .. }
            | Outcome::SecurityRefused(_)
            | Outcome::NotOwner
            | Outcome::TooManySessions { .. }
            | Outcome::Aborted { .. }
            | Outcome::TooCostly
            | Outcome::Deferred
            | Outcome::DefaultsChanged { .. }
            | Outcome::TooMany(_)
            | Outcome::Counted { .. }
            | Outcome::HistoryRefused(_)
            | Outcome::Reverted(_)
            | Outcome::Retried { .. }
            | Outcome::Done
            | Outcome::Revised { .. }
            | Outcome::SyncRefused(_)
            | Outcome::Reauthorize => Self::Unavailable(Cow::Borrowed("the outcome belongs to another request")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn verdict(outcome: Outcome) -> PublishResult {
        ProposeResult::Outcome(outcome).into()
    }

    #[test]
    fn successes() {
        let done = |revision| PublishResult::Done {
            revision: Some(revision),
            superseded: None,
        };
        assert_eq!(
            verdict(Outcome::Applied {
                revision: 4,
                created: true
            }),
            done(4)
        );
        assert_eq!(verdict(Outcome::Deleted { revision: 5 }), done(5));
        assert_eq!(verdict(Outcome::Unchanged { revision: 6 }), done(6));
        assert_eq!(verdict(Outcome::Published { revision: 7 }), done(7));
        assert_eq!(
            verdict(Outcome::NotFound),
            PublishResult::Done {
                revision: None,
                superseded: None
            }
        );
        assert_eq!(
            verdict(Outcome::Superseded { winner: 8 }),
            PublishResult::Done {
                revision: Some(8),
                superseded: Some(8)
            }
        );
    }

    #[test]
    fn refusals_say_what_the_contract_says() {
        let refused = |detail: &str| PublishResult::Refused(ReasonCode::ImplementationSpecificError, detail.to_owned());
        assert_eq!(
            verdict(Outcome::ConditionFailed { current: 12 }),
            refused("condition-failed: current revision 12")
        );
        assert_eq!(
            verdict(Outcome::ConditionFailed { current: 0 }),
            refused("condition-failed: current revision 0")
        );
        let full = ProposeResult::Full("no room".to_owned());
        assert_eq!(
            PublishResult::from(full),
            PublishResult::Refused(ReasonCode::QuotaExceeded, "no room".to_owned())
        );
        let ahead = refused("timestamp-ahead: 6.500000 s ahead of the cluster's clock");
        assert_eq!(verdict(Outcome::TimestampAhead { ahead_us: 6_500_000 }), ahead);
    }

    #[test]
    fn what_is_not_known_to_be_applied_is_not_acknowledged() {
        for result in [
            ProposeResult::Outcome(Outcome::TooLate),
            ProposeResult::Unavailable("no leader".to_owned()),
            ProposeResult::Unknown("no answer in time".to_owned()),
        ] {
            assert_matches!(PublishResult::from(result), PublishResult::Unavailable(_));
        }
    }
}
