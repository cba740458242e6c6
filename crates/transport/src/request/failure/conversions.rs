//! The failure that a client receives for each error of a lower layer.

use banyan_api::problem::ProblemKind;
use banyan_budget::{Busy, ConditionError};
use banyan_core::state::HistoryError;
use banyan_core::store::StoreError;
use banyan_core::topic::{TopicFilterError, TopicNameError};
use banyan_outbound::spool::SpoolError;
use banyan_security::Access;
use banyan_service::ReadError;
use banyan_service::objects::QueryError;
use banyan_service::read::documents::ReviseError;
use banyan_service::read::lists::ListError;
use banyan_service::read::past::{PageError, horizon};

use super::{Failure, sentence};

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        tracing::error!(%error, "cannot read storage for a request");
        Self::new(
            ProblemKind::Internal,
            "The node cannot read its storage. Use another node.",
        )
    }
}

impl From<TopicNameError> for Failure {
    fn from(error: TopicNameError) -> Self {
        Self::new(ProblemKind::InvalidTopic, error.to_string())
    }
}

impl From<TopicFilterError> for Failure {
    fn from(error: TopicFilterError) -> Self {
        Self::new(ProblemKind::InvalidFilter, error.to_string())
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        let ReadError::Unavailable(reason) = error;
        Self::unavailable(&format!(
            "{reason}. Try again, or read the state of this node with consistency=local."
        ))
    }
}

impl From<ReviseError> for Failure {
    fn from(error: ReviseError) -> Self {
        match error {
            ReviseError::Store(error) => error.into(),
            ReviseError::Unavailable => Self::unavailable(&format!("{error}. Try again.")),
            ReviseError::DisksLow => Self::new(ProblemKind::InsufficientStorage, format!("{error}.")),
        }
    }
}

impl From<ListError> for Failure {
    fn from(error: ListError) -> Self {
        match error {
            ListError::InvalidCursor => Self::new(
                ProblemKind::InvalidCursor,
                "Send the value of `next` unchanged, percent-encoded; to start again, omit cursor.",
            ),
            ListError::Expired => Self::new(
                ProblemKind::CursorExpired,
                "Cursors expire when they are not used for some time (setting view_lease_s), or when the node has too many \
                 and most of them are of this user. Start the list again without cursor.",
            ),
            ListError::RulesChanged => Self::new(
                ProblemKind::Forbidden,
                "The rules have changed, and a part of the list may not be read any more. Start it again without cursor.",
            ),
            ListError::HolderFailed => Self::new(
                ProblemKind::Internal,
                "The node that holds this cursor cannot read its storage.",
            ),
            ListError::InvalidAnswer => Self::new(
                ProblemKind::Internal,
                "The node that holds this cursor returned an invalid response.",
            ),
            ListError::Storage(error) => error.into(),
        }
    }
}

impl Failure {
    pub(crate) fn of_query(access: &Access, error: QueryError) -> Self {
        match error {
            QueryError::Refused(refused) => Self::refused(access, &refused),
            QueryError::Full => Self::new(
                ProblemKind::TooManyRequests,
                "The live queries of this node have reached their limit of memory. Close some, lower their limits, or use another node.",
            ),
            QueryError::List(error) => error.into(),
            QueryError::Busy(_) => Self::new(
                ProblemKind::TooManyRequests,
                "This node is busy with other queries. Send fewer at a time, try again soon, or use another node.",
            ),
            QueryError::Time => Self::new(ProblemKind::TooManyRequests, sentence(&error)),
            QueryError::Result(_) => Self::new(ProblemKind::QueryTooLarge, sentence(&error)),
        }
    }
}

impl From<Busy> for Failure {
    fn from(Busy: Busy) -> Self {
        let detail = "This node is busy with the requests of other clients. Try again soon, or use another node.";
        Self::new(ProblemKind::TooManyRequests, detail)
    }
}

impl From<ConditionError> for Failure {
    fn from(error: ConditionError) -> Self {
        match error {
            ConditionError::Invalid(_) => Self::parameter("where", format_args!("{error}.")),
            ConditionError::Busy => Self::new(
                ProblemKind::TooManyRequests,
                format!("Parameter where: {error}. Try again soon, or use another node."),
            ),
        }
    }
}

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Self {
        let (kind, limit) = match error {
            HistoryError::Store(error) => return error.into(),
            HistoryError::NoHistory => (ProblemKind::NoHistory, None),
            HistoryError::TooOld(limit) | HistoryError::Lost(limit, _) => (ProblemKind::HistoryTooOld, Some(limit)),
            HistoryError::Future(_) => (ProblemKind::InvalidParameter, None),
        };
        let mut failure = Self::new(kind, sentence(&error));
        failure.0.horizon = limit.map(horizon);
        failure
    }
}

impl From<PageError> for Failure {
    fn from(error: PageError) -> Self {
        match error {
            PageError::Store(error) => error.into(),
            PageError::History(error) => error.into(),
            PageError::StepTooLarge => Self::parameter("step_s", format_args!("{error}.")),
            PageError::InvalidCursor => ListError::InvalidCursor.into(),
        }
    }
}

impl From<SpoolError> for Failure {
    fn from(SpoolError { kind, detail }: SpoolError) -> Self {
        Self::new(kind, detail)
    }
}
