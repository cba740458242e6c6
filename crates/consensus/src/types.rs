//! Banyan's instances of openraft's types.

use std::fmt;

use bytes::Bytes;

use crate::runtime::Runtime;

openraft::declare_raft_types!(
    /// openraft's types for Banyan: the payload of an entry is one encoded [`EntryData`], and the response is empty,
    /// because every node answers its own clients from its own apply.
    pub TypeConfig:
        D = EntryData,
        R = (),
        AsyncRuntime = Runtime,
);

/// The application payload of a log entry: the immutable bytes of a `banyan_core::command` entry. Clones share them, so that
/// network, disk and apply read the same memory.
#[derive(Clone, PartialEq, Eq)]
pub struct EntryData(pub Bytes);

impl fmt::Debug for EntryData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EntryData({} bytes)", self.0.len())
    }
}

impl fmt::Display for EntryData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A node's identity: stored at the first start, never reused after the member was removed.
pub type NodeId = u64;
/// Raft log id.
pub type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
/// Raft vote.
pub type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;
/// Raft log entry.
pub type Entry = openraft::type_config::alias::EntryOf<TypeConfig>;
/// Voters and learners, with their addresses.
pub type Membership = openraft::Membership<NodeId, openraft::BasicNode>;
/// Raft's request with entries, which is also its heartbeat.
pub(crate) type AppendEntriesRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;
/// Membership with the log id that set it.
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
/// What a snapshot covers.
pub type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;

/// The last log index that a snapshot covers; 0 if none.
pub(crate) fn last_index(snapshot: &SnapshotMeta) -> u64 {
    snapshot.last_log_id.map_or(0, |last| last.index())
}
