//! The rules of the feature levels up to the [floor](crate::feature::FeatureLevel::FLOOR), which only apply needs.
//!
//! No node proposes a command below the floor, but logs contain such entries. Nodes checkpoint at their own indexes, so even a stopped
//! cluster has a tail to replay, and a new member may replay the log from its start. Each entry is applied at the level that the
//! cluster had then. Later rules would give other revisions and digests, and could refuse writes that were acknowledged.
//!
//! | module | concept |
//! |---|---|
//! | `gates` | the level from which each rule holds |
//! | `raise` | the migrations in the entry that raises the level |
//! | `consumers/former` | the rules and migrations that change the private fields of consumers |
//!
//! Nothing here may change. The recorded logs in `tests/replay` guard that. Until the floor rises, add only
//! the migrations of the unreleased level.

mod gates;
mod raise;

pub(super) use self::gates::*;
