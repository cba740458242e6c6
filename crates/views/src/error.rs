//! Why a request to a view was not served.

use banyan_api::view::BuildProgress;
use banyan_core::store::StoreError;
use banyan_index::{FollowError, InvalidDefinition};
use banyan_security::Refused;

/// Why a request to a view was not served, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ViewError {
    /// No view has this name.
    #[error("no view has this name; list the views with GET /v1/views or banyanctl view list")]
    NotFound,
    /// The definition cannot work.
    #[error(transparent)]
    Invalid(#[from] InvalidDefinition),
    /// The view was stopped on all nodes.
    #[error("the function did not return for a record; correct the function or the record, and define the view again")]
    Failed,
    /// The progress counts topics, so only a client that may read all of them gets it.
    #[error("the index is not built yet; try again later")]
    Building(Option<BuildProgress>),
    /// The index did not reach the required revision in time.
    #[error("the index has not caught up with the writes; try again, or read it as it is with consistency=local")]
    Behind,
    /// The node cannot work on the index at present.
    #[error("{0}")]
    Unavailable(String),
    /// A right is missing.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The text is not a cursor of this view.
    #[error("invalid cursor")]
    InvalidCursor,
    /// The snapshot of the cursor no longer exists, or its node is unreachable.
    #[error("the cursor has expired")]
    Expired,
    /// The follower must discard its copy.
    #[error(
        "the changes since this cursor are unknown, or the view or your rights have changed; discard the copy and begin again with since=0"
    )]
    TooOld,
    /// See [`FollowError::TooManyGroups`].
    #[error("{}", FollowError::TooManyGroups)]
    TooManyGroups,
    /// The node has as many followers as it can have.
    #[error("too many clients follow views at this node; use another node")]
    TooManyFollowers,
}

impl ViewError {
    /// Whether the cause ends by itself, so that a follower only has to wait.
    #[must_use]
    pub const fn is_temporary(&self) -> bool {
        matches!(self, Self::Building(_) | Self::Behind | Self::Unavailable(_))
    }
}

impl From<StoreError> for ViewError {
    fn from(error: StoreError) -> Self {
        tracing::error!(%error, "cannot read a view for a request");
        Self::Unavailable("the node cannot read the index; try again".to_owned())
    }
}
