//! `/v1/views`.
//!
//! | file | responsibility |
//! |---|---|
//! | `definitions` | define, show and delete |
//! | `rows` | rows, groups and errors, as pages and streams |
//! | `changes` | feeds |
//! | `selection` | the parameters that select keys and groups |

pub(super) mod changes;
pub(super) mod definitions;
pub(super) mod rows;
mod selection;

use banyan_api::problem::ProblemKind;
use banyan_api::view::is_view_name;
use banyan_index::InvalidDefinition;
use banyan_security::Access;
use banyan_service::read::lists::ListError;
use banyan_views::ViewError;

use super::access::sentence;
use super::extract::target::NameRule;
use super::respond::problem::Failure;

pub(super) const VIEW_NAME: NameRule = NameRule {
    is_encoded: true,
    is_valid: is_view_name,
    refusal: || {
        let advice = "write up to 64 lowercase letters, digits, _ and -, beginning with a letter or digit";
        InvalidDefinition::new("name", advice).into()
    },
};

/// Whether `path` is that of a view's feed.
pub(super) fn is_feed(path: &str) -> bool {
    path.strip_prefix("/v1/views/")
        .is_some_and(|rest| rest.ends_with("/changes"))
}

impl From<InvalidDefinition> for Failure {
    fn from(invalid: InvalidDefinition) -> Self {
        let mut failure = Self::new(ProblemKind::InvalidView, format!("{invalid}."));
        (failure.0.field, failure.0.line, failure.0.column) =
            (Some(invalid.field), invalid.fault.line, invalid.fault.column);
        failure
    }
}

impl Failure {
    fn of_view(access: &Access, error: ViewError) -> Self {
        let detail = sentence(&error);
        let of_kind = |kind| Self::new(kind, detail);
        match error {
            ViewError::NotFound => of_kind(ProblemKind::ViewNotFound),
            ViewError::Invalid(invalid) => invalid.into(),
            ViewError::Failed => of_kind(ProblemKind::ViewFailed),
            ViewError::Building(progress) => {
                let mut failure = of_kind(ProblemKind::ViewBuilding);
                failure.0.done = progress.map(|progress| progress.done);
                failure.0.total = progress.map(|progress| progress.total);
                failure.0.seconds_left = progress.map(|progress| progress.seconds_left);
                failure
            }
            ViewError::Behind => of_kind(ProblemKind::ViewBehind),
            ViewError::Unavailable(_) => of_kind(ProblemKind::Unavailable),
            ViewError::Refused(refused) => Self::refused(access, &refused),
            ViewError::InvalidCursor => ListError::InvalidCursor.into(),
            ViewError::Expired => ListError::Expired.into(),
            ViewError::TooOld => of_kind(ProblemKind::SinceTooOld),
            ViewError::TooManyGroups => of_kind(ProblemKind::InvalidParameter),
            ViewError::TooManyFollowers => of_kind(ProblemKind::TooManyRequests),
        }
    }
}
