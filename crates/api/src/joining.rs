//! Recognises, in the status of a cluster, a node that joins or takes the place of another.

/// Part of the reason why a member is not ready, while a leader offers it a snapshot.
pub const NEEDS_SNAPSHOT: &str = "it needs a snapshot";
