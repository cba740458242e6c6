//! Queries of objects, and the incremental refresh of their results.
//!
//! | file | concept |
//! |---|---|
//! | `evaluation` | the result, as objects are added and removed |
//! | `firsts` | the least elements of a large set |
//! | `groups` | counts and totals |
//! | `copy` | the changes that a client of a live result needs |
//! | `select` | the paths that are returned |
//! | this one | the question |

mod copy;
mod evaluation;
mod firsts;
mod groups;
mod select;

use banyan_api::object::{GROUPS_MAX, OBJECT_BYTES_MAX, RESULT_BYTES_MAX};
use serde_json::value::RawValue;

pub use self::copy::ClientCopy;
pub use self::evaluation::Evaluation;
pub use self::select::Selection;
use crate::path::SingularPath;
use crate::{Condition, Members, Parameters, Path};

/// A path that selects at most one value.
#[derive(Debug)]
pub struct Field(SingularPath);

/// The form of a result.
#[derive(Debug)]
pub enum Goal {
    /// The first objects by topic.
    Page {
        /// Their greatest number.
        limit: usize,
    },
    /// The first objects by a value. Those without it come last, and ties are ordered by topic.
    Ordered {
        /// The value.
        by: Field,
        /// Whether the greatest comes first.
        is_descending: bool,
        /// Their greatest number.
        limit: usize,
    },
    /// Only their number.
    Count,
    /// Their number and totals, for each value of a path.
    Groups {
        /// Without it, all objects are one group.
        by: Option<Field>,
        /// The numbers to add up.
        total: Option<Field>,
    },
}

/// A question about objects.
pub struct Query {
    /// Without it, every object matches.
    pub condition: Option<Condition>,
    /// Those of the condition.
    pub parameters: Parameters,
    /// The paths that are returned.
    pub selection: Selection,
    /// The form of the result.
    pub goal: Goal,
}

/// A result exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// See [`RESULT_BYTES_MAX`].
    #[error("the result exceeds {} MiB; lower the limit, or select fewer paths", RESULT_BYTES_MAX >> 20)]
    Items,
    /// See [`OBJECT_BYTES_MAX`]. This is the root.
    #[error("the query needs more than {mib} MiB of the object `{0}`; select fewer paths, or use a filter with more levels", mib = OBJECT_BYTES_MAX >> 20)]
    Object(String),
    /// See [`GROUPS_MAX`].
    #[error("there are more than {GROUPS_MAX} groups, or their keys exceed {} MiB; group by a path with fewer values", RESULT_BYTES_MAX >> 20)]
    Groups,
}

impl Field {
    /// # Errors
    /// The remedy for a text that is no such path.
    pub fn parse(text: &str) -> Result<Self, String> {
        let path = Path::parse(text).map_err(|error| error.message)?.into_singular();
        path.map(Self)
            .ok_or_else(|| "write a path without a wildcard".to_owned())
    }
}

impl Query {
    /// The members that decide whether an object is in the result, and where.
    pub fn deciding(&self) -> Members {
        let condition = self.condition.as_ref();
        let mut members = condition.map(Condition::members).cloned().unwrap_or_default();
        members.has_times = condition.is_some_and(Condition::has_age);
        let fields = match &self.goal {
            Goal::Page { .. } | Goal::Count => [None, None],
            Goal::Ordered { by, .. } => [Some(by), None],
            Goal::Groups { by, total } => [by.as_ref(), total.as_ref()],
        };
        fields.into_iter().flatten().for_each(|field| members.add(&field.0));
        members
    }

    /// The greatest number of objects in the result.
    const fn limit(&self) -> usize {
        match self.goal {
            Goal::Page { limit } | Goal::Ordered { limit, .. } => limit,
            Goal::Count | Goal::Groups { .. } => 0,
        }
    }
}

/// `json` is valid, because it consists of parsed values.
fn raw(json: String) -> Box<RawValue> {
    RawValue::from_string(json).unwrap_or_default()
}
