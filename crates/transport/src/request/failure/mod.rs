//! Why a request was not served, as a problem (RFC 9457). Its kind depends on what the client should do next.

mod conversions;

use banyan_api::problem::{Problem, ProblemKind};
use banyan_core::authorize::Denied;
use banyan_core::keyspace::DefinitionKind;
use banyan_core::limits::{FUNCTION_VIEWS_MAX, TRANSACTION_COPIED_BYTES_MAX, TRANSACTION_EXAMINED_BYTES_MAX};
use banyan_core::state::{HistoryRefusal, Outcome, PatchError, SyncRefusal};
use banyan_security::{Access, LoginError, Refused};
use banyan_service::ProposeError;

/// Longest detail, bytes. Parsers quote their input, which escapes can make several times as large as a packet.
const DETAIL_BYTES_MAX: usize = 4096;

/// Why a request was not served.
#[derive(Debug, Clone)]
pub(crate) struct Failure(pub(crate) Box<Problem>);

impl Failure {
    /// A problem of `kind`; `detail` says how to correct the request.
    pub(crate) fn new(kind: ProblemKind, detail: impl Into<String>) -> Self {
        let mut detail = detail.into();
        if detail.len() > DETAIL_BYTES_MAX {
            detail.replace_range(detail.floor_char_boundary(DETAIL_BYTES_MAX).., "…");
        }
        Self(Box::new(Problem::new(kind, detail)))
    }

    /// An invalid query parameter.
    pub(crate) fn parameter(name: &str, detail: impl std::fmt::Display) -> Self {
        Self::new(ProblemKind::InvalidParameter, format!("Parameter {name}: {detail}"))
    }

    /// An invalid body.
    pub(crate) fn body(detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::InvalidBody, detail)
    }

    /// The same problem, of the element `index` of the array `member` in the body.
    pub(crate) fn at(mut self, member: &str, index: usize) -> Self {
        self.0.detail.insert_str(0, &format!("{member}[{index}]: "));
        self
    }

    /// The body of the response.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(&self.0).unwrap_or_default()
    }

    /// As [`to_json`](Self::to_json), with the detail cut as far as `bytes_max` requires.
    pub(crate) fn into_json_within(mut self, bytes_max: usize) -> Vec<u8> {
        let excess = self.to_json().len().saturating_sub(bytes_max);
        let detail = &mut self.0.detail;
        detail.truncate(detail.floor_char_boundary(detail.len().saturating_sub(excess)));
        self.to_json()
    }

    /// The problem itself, for a response that contains several.
    pub(crate) fn into_problem(self) -> Problem {
        *self.0
    }

    /// The request had no effect and can be repeated.
    pub(crate) fn unavailable(reason: &str) -> Self {
        Self::new(ProblemKind::Unavailable, reason)
    }

    /// A condition on a topic or view is not met; `current` is its revision, or 0.
    pub(crate) fn condition_failed(noun: &str, current: u64) -> Self {
        let detail = if current == 0 {
            format!("The {noun} does not exist. To create it, send no condition, or the one that it is absent.")
        } else {
            format!("The {noun} is at revision {current}. Read it again, then retry with that revision.")
        };
        let mut failure = Self::new(ProblemKind::ConditionFailed, detail);
        failure.0.current_revision = Some(current);
        failure
    }

    /// The error for an outcome other than success.
    pub(crate) fn of_outcome(outcome: &Outcome) -> Self {
        match *outcome {
            Outcome::ConditionFailed { current } => Self::condition_failed("topic", current),
            Outcome::TimestampAhead { ahead_us } => Self::new(
                ProblemKind::TimestampAhead,
                format!(
                    "The timestamp is {} s ahead of the cluster's clock; at most {} s are allowed. Correct the \
                     sender's clock, or omit the timestamp.",
                    banyan_api::timestamp::format_us(ahead_us),
                    banyan_api::timestamp::format_us(banyan_core::limits::TIMESTAMP_AHEAD_MAX_US),
                ),
            ),
            Outcome::NotFound => topic_not_found(),
            Outcome::Aborted { reason, .. } => match reason {
                PatchError::NotFound => Self::new(
                    ProblemKind::TopicNotFound,
                    "Only a value can be patched. Write one first.",
                ),
                PatchError::NotJson => Self::new(
                    ProblemKind::NotJson,
                    "Only JSON can be patched. Write the whole value instead.",
                ),
                PatchError::TooLarge => Self::new(
                    ProblemKind::PayloadTooLarge,
                    "The patched value would exceed the packet size. Split it into several topics.",
                ),
            },
            Outcome::TooCostly => Self::new(
                ProblemKind::PayloadTooLarge,
                format!(
                    "The values to compare and patch have more than {TRANSACTION_EXAMINED_BYTES_MAX} bytes, the \
                     replaced values that histories and sessions keep have more than {TRANSACTION_COPIED_BYTES_MAX}, or the \
                     filters delete too many topics. Nothing was written. Compare revisions instead, or split the transaction. {}",
                    super::cost::PARTIAL_ADVICE
                ),
            ),
            Outcome::KeyReused => Self::new(
                ProblemKind::KeyReused,
                "Nothing was written. Repeat the first request unchanged, or choose a new key.",
            ),
            Outcome::TooManyKeys => Self::new(
                ProblemKind::TooManyRequests,
                "Too many idempotency keys were used in the last ten minutes. Nothing was written; try again later.",
            ),
            Outcome::OverQuota(ref over) => Self::new(ProblemKind::QuotaExceeded, sentence(over)),
            Outcome::TooMany(kind) => too_many(kind),
            Outcome::SyncRefused(refusal) => {
                let kind = match refusal {
                    SyncRefusal::NoDatabase | SyncRefusal::Skipped => ProblemKind::DatabaseNotFound,
                    SyncRefusal::Overlaps => ProblemKind::DatabasesOverlap,
                    SyncRefusal::TooManyDatabases => ProblemKind::TooManyDatabases,
                    SyncRefusal::Conflict | SyncRefusal::MissingAttachment => ProblemKind::RevisionNotCurrent,
                };
                Self::new(kind, sentence(&refusal))
            }
            Outcome::HistoryRefused(refusal @ (HistoryRefusal::PresenceChanging | HistoryRefusal::Erasing)) => {
                Self::unavailable(&sentence(&refusal))
            }
            Outcome::HistoryRefused(refusal) => Self::new(ProblemKind::HistoryRefused, sentence(&refusal)),
            Outcome::TooLate => {
                Self::unavailable("The write was not committed in time and was dropped. Send it again.")
            }
            _ => Self::new(ProblemKind::Internal, "The write returned an unexpected outcome."),
        }
    }
}

/// The cluster has no room for a further definition of `kind`.
fn too_many(kind: DefinitionKind) -> Failure {
    let max = kind.count_max();
    let unsafe_change = |detail: String| Failure::new(ProblemKind::UnsafeChange, detail);
    match kind {
        DefinitionKind::Defaults => unsafe_change(format!(
            "At most {max} subtrees can have defaults. Set them for an enclosing subtree."
        )),
        DefinitionKind::Quota => unsafe_change(format!("At most {max} subtrees can have a quota. Delete one.")),
        DefinitionKind::Keep => unsafe_change(format!(
            "A cluster can have {max} keep rules. Delete one, or use wildcards and placeholders."
        )),
        DefinitionKind::Policy => Failure::body(format!("{max} groups have a policy already; delete one.")),
        DefinitionKind::View => Failure::new(
            ProblemKind::TooManyViews,
            format!("A cluster has at most {max} views, {FUNCTION_VIEWS_MAX} of them with a function. Delete one."),
        ),
        DefinitionKind::Job => Failure::new(
            ProblemKind::TooManyJobs,
            format!("A cluster can have {max} jobs; remove one, or add this one on the other side."),
        ),
        DefinitionKind::Sink => Failure::new(
            ProblemKind::SinkRefused,
            format!("A cluster can have {max} sinks. Remove one, or give one several filters."),
        ),
        DefinitionKind::Source => unsafe_change(format!(
            "A cluster can have {max} sources. Remove one, or give one several filters."
        )),
        DefinitionKind::Alert => unsafe_change(format!(
            "A cluster can have {max} alerts. Delete one, or let one compare with a limit in each object."
        )),
    }
}

/// The topic does not exist.
pub(crate) fn topic_not_found() -> Failure {
    Failure::new(
        ProblemKind::TopicNotFound,
        "Topics below it may exist: list them with prefix=.",
    )
}

/// The error for a body, or a record made from it, that is too large.
pub(crate) fn too_large(bytes_max: usize) -> Failure {
    Failure::new(
        ProblemKind::PayloadTooLarge,
        format!("Payload, topic and properties may take at most {bytes_max} bytes together."),
    )
}

/// `text` as a sentence of a problem's detail.
pub(crate) fn sentence(text: &dyn std::fmt::Display) -> String {
    let text = text.to_string();
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain(['.']).collect()
}

impl Failure {
    /// The rules do not permit the request.
    pub(crate) fn refused(access: &Access, refused: &Refused) -> Self {
        let detail = sentence(refused);
        if access.has_invalid_credentials() && matches!(refused, Refused::Ended(_)) {
            // They were compared with the users and tokens of an older state.
            return Self::new(
                ProblemKind::Unavailable,
                "The credentials must be checked again, because this node has caught up. Send the request again.",
            );
        }
        if access.has_invalid_credentials() {
            return Self::new(ProblemKind::InvalidCredentials, sentence(&LoginError::Invalid));
        }
        match (access.credential(), refused) {
            (_, Refused::TooFast { wait_s }) => {
                let mut failure = Self::new(ProblemKind::TooManyRequests, format!("{detail} Nothing was written."));
                failure.0.retry_after_s = Some(*wait_s);
                failure
            }
            (_, Refused::Denied(Denied::Reply(_))) => Self::new(ProblemKind::Forbidden, detail),
            (None, _) => Self::new(
                ProblemKind::CredentialsRequired,
                format!("{detail} Send a token (Authorization: Bearer), or a user name with its password (Basic)."),
            ),
            (Some(_), Refused::Ended(_)) => Self::new(ProblemKind::InvalidCredentials, detail),
            (Some(_), Refused::Denied(_)) => Self::new(
                ProblemKind::Forbidden,
                sentence(&access.with_advice(refused.to_string())),
            ),
        }
    }

    /// The write of a client with `access` has no outcome.
    pub(crate) fn not_written(access: &Access, error: ProposeError) -> Self {
        match error {
            ProposeError::Refused(refused) => Self::refused(access, &refused),
            ProposeError::Unavailable(reason) => {
                Self::unavailable(&format!("{reason}. Nothing was written; try again."))
            }
            ProposeError::Full(reason) => Self::new(
                ProblemKind::InsufficientStorage,
                format!("{reason}. Nothing was written. Only deletes are accepted until there is free space."),
            ),
            ProposeError::Unknown(reason) => Self::new(
                ProblemKind::OutcomeUnknown,
                format!("{reason}. The write may or may not take effect; read the topic before you write again."),
            ),
        }
    }
}
