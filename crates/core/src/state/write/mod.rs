//! The operations that change topics.

mod author;
mod delete_filter;
#[cfg(test)]
mod model_test;
mod put;
mod revert;
mod transaction;

pub(super) use self::author::{Author, deleted_by};
pub(super) use self::put::MissingExpiry;
pub use self::revert::Reverted;
pub use self::transaction::{PatchError, StepResult, Transacted};
