//! `apply`, and the queries.
//!
//! [`State`] is the replicated state, which every node computes from the log. [`State::apply`] is a pure function of
//! the state and the entry: no clock (log time comes with the entry), no settings, no unordered map. The same entries
//! produce the same rows, outcomes, changes and [`Digest`] on every node, independent of its checkpoints.
//!
//! ```text
//! Entry ──► apply ──┬─► rows: one topic row and its index rows per change
//!                   ├─► Applied.batches, Applied.origins: answers for waiters
//!                   ├─► Applied.changes: in order, for subscribers
//!                   └─► Applied.closed, Applied.assigned: actions for the nodes
//! ```
//!
//! The state consists of parts. Each field of [`State`] is one, and has a module of its own, outside which its fields cannot be changed. A
//! function takes the parts that it needs, so its signature shows what it can change.
//!
//! ```text
//! apply ──► any part
//!   │       cluster, receipts, views, access   members and origins; idempotency keys; definitions of views; users
//!   │       sync, jobs                         documents; sync jobs, sources and alerts. Both change topics through write
//!   └──► write ──┬──► topics, subtrees         indexes and caches; defaults, quotas, keep rules
//!                └──► history, consumers       sessions, groups, sinks, retention
//! all parts ──► rows                           the layer, digests, revision, and an entry's work
//! ```
//!
//! The other modules work on several parts:
//!
//! | module | concept |
//! |---|---|
//! | `apply` | entries and batches: passes each operation to its part |
//! | `write` | the operations that change topics, and with them histories, quotas and consumers |
//! | `outcome` | the results, for the senders of commands, for subscribers and for nodes |
//! | `invariants` | the assertions after each entry |
//! | `checkpoint` | open, freeze, thaw |
//! | `snapshot` | queries on a frozen state |
//! | `definitions`, `definition_table` | all definitions as one value; the table of a simple kind |
//! | `trial` | a copy of the definitions, for dry runs |
//! | `former` | the rules of the feature levels below the floor, for old entries of the log |
//! | `founding` | starting a cluster with the state of another one |
//! | `time_reset` | setting log time back, and its effect on stored times |
//! | `alter` | planted bugs in entries |
//!
//! # Rules of `apply`
//!
//! 1. Each operation of a batch succeeds or fails on its own: a batch is not atomic.
//! 2. Conditions are checked first, then whether the timestamp is too far ahead, then which timestamp wins. If the
//!    condition is met but the timestamp loses, the outcome is a failed condition.
//! 3. The greater of (timestamp, value over delete, payload, metadata) wins. If all are equal, nothing changes.
//! 4. A write without a timestamp gets log time, or the topic's latest timestamp plus one if that is greater. A
//!    tombstone's timestamp counts too.
//! 5. A delete with a timestamp leaves a tombstone even if there was no value, and is a change like any other. A delete
//!    without a timestamp of a topic without a value is [`Outcome::NotFound`].
//! 6. One operation takes one revision if it changes anything or is an event, otherwise none. Changes of the same
//!    revision differ by ordinal.
//! 7. An expired record leaves a tombstone with the record's timestamp.
//! 8. Each connection has a fence, greater than all earlier ones. A command with a fence that is not in force is
//!    [`Outcome::Fenced`] and changes nothing. A client has one connection: a new one closes the previous one, on any
//!    node.
//! 9. A session ends with its connection if its expiry is 0, otherwise after the expiry interval, in log time. A client
//!    that reconnects later gets a new session, even if the old one was not removed yet.
//! 10. A will is published at most once: when its session ends, or when its delay passes before the client reconnects.
//!     A will without delay is published when its connection ends, also by a takeover. A clean DISCONNECT discards the
//!     will. So does a connection within the grace period of a redirect, which also delays the will.
//! 11. A QoS 2 message is published once for each packet identifier, until the identifier is released. A refused
//!     message leaves the identifier free.
//! 12. A message with QoS 1 or 2 is stored while the cursor of a subscribed session is before it, or while a delivery
//!     is in progress: in the topic's record while it is the latest, then in a row of its own. Subscriptions with
//!     `deliver=latest` do not cause superseded values to be stored. Retention may drop waiting messages, first those of the
//!     filter with the most, but never those with a delivery in progress. Messages of QoS 0, and late writes, are stored only for
//!     sinks.
//! 13. A message of a shared subscription is assigned to one connected member that has room, round-robin; otherwise it
//!     waits. Messages of a lost member are assigned to another one, except QoS 2 in flight, which stays with the
//!     session and ends with it. In an ordered group, the key of a message selects the member. A message that keeps coming back is
//!     sent alone, pauses after each failure, and may become a dead letter.
//! 14. The first entry of a cluster that started with a restored or recovered state moves the revision to log time in
//!     microseconds, and no delta can start before it. Bounds measured in revisions do not count the gap.
//! 15. A batch that was authorized before the last change that took rights away changes nothing: its origin authorizes it again.
//!     Only wills are authorized here, by the rights that their client has when they are published.
//! 16. A transaction is one operation. Only patches can fail, and they are computed first, so a branch that begins
//!     is completed.
//! 17. A command whose key has a receipt changes nothing, and gets the stored outcome. The numbers of a writer take effect in
//!     rising order.
//! 18. A change enters the history of its topic in the same step. So does a write without a condition that loses by its timestamp: it
//!     takes a revision, unless the history has it already. It also takes one if a sink sends it.
//! 19. An entry that has done its share of work interrupts a batch between two commands. The next copy of the batch continues there.
//! 20. Each message of a sink, a group or a persistent session waits, or is counted once: as delivered, as a dead letter, or as dropped
//!     with its cause.

mod access;
mod alter;
mod apply;
mod checkpoint;
mod cluster;
mod consumers;
mod definition_table;
mod definitions;
mod former;
mod founding;
mod history;
mod invariants;
mod jobs;
mod memory;
mod outcome;
mod receipt;
mod rows;
mod snapshot;
mod subtrees;
mod sync;
mod time_reset;
mod topics;
mod trial;
mod views;
mod write;

#[cfg(test)]
mod state_test;
#[cfg(test)]
mod testing;

use std::sync::Arc;

use bytes::Bytes;

pub use self::access::SecurityRefusal;
pub use self::alter::{Alter, alter_entries, altered};
pub use self::apply::{Applied, ApplyError};
pub use self::checkpoint::{FrozenState, OpenError};
pub use self::cluster::{Admission, EnterRefusal, Members};
pub use self::consumers::{
    BacklogSize, DeliveryOutcomes, Displaced, Dropped, Group, Holding, Receiver, Retention, Sinks, Unacknowledged,
};
pub use self::definition_table::DefinitionTable;
pub use self::definitions::Definitions;
pub use self::founding::{founding_id, founding_position};
pub use self::history::{Histories, HistoryError, HistoryRefusal, Horizon, JournalEntry, Past, force_partitions};
pub use self::jobs::{Alerts, Jobs, Sources, rival_alert};
pub use self::memory::StateMemory;
pub use self::outcome::{
    Assigned, Assignment, BatchOutcome, Change, ChangeKind, CloseReason, Closed, DeleteCause, Deletion, Disposition,
    OriginOpened, Outcome, OverQuota,
};
pub use self::rows::{Digest, force_interruptions, is_interruption_forced};
pub use self::snapshot::{
    ByTopic, ChangeRow, ChangeScan, ImageError, ImageSum, MatchingChanges, StateSnapshot, Upcoming, Waiting,
    WaitingRow, push_indexed,
};
pub use self::subtrees::Keeps;
pub use self::sync::{Databases, SyncRefusal};
pub use self::topics::{CacheLoad, LargeValues, Lookups, Search, TombstoneBounds};
pub use self::trial::Trial;
pub use self::write::{PatchError, Reverted, StepResult, Transacted};
use crate::feature::FeatureLevel;
pub use crate::keyspace::meta::AppliedId;
use crate::keyspace::meta::StatePosition;
pub use crate::keyspace::{InFlight, LiveConnection, Session, SubscriptionRow};

/// The replicated state of one node: a store, the changes since its last checkpoint, and the positions of both.
///
/// One thread applies entries; any number of threads read [snapshots](State::snapshot).
pub struct State {
    /// The rows, with the position of the log that they reflect.
    rows: rows::Rows,
    /// The counts, indexes and caches of values and tombstones.
    topics: topics::Topics,
    /// Defaults, quotas and keep rules.
    subtrees: subtrees::Subtrees,
    /// The earlier values of topics.
    histories: history::HistoryState,
    /// Sessions, groups and sinks, and the messages that wait for them.
    consumers: consumers::Consumers,
    /// Users, roles, tokens and issuers.
    access: access::Access,
    /// The stored outcomes of commands with an idempotency key.
    receipts: receipt::Receipts,
    /// The definitions of views.
    views: views::Views,
    /// Databases, and the revisions of their documents.
    sync: sync::SyncState,
    /// Sync jobs, sources and alerts.
    jobs: jobs::JobState,
    /// The desired members, and the stream of batches from each node.
    cluster: cluster::Cluster,
}

impl State {
    /// The last applied entry, with the counts and digests after it. Only [`State::freeze`] writes its row.
    fn position(&self) -> StatePosition {
        StatePosition {
            topic_count: self.topics.topic_count(),
            tombstone_count: self.topics.tombstone_count(),
            fence: self.consumers.fence(),
            message_count: self.consumers.stored().message_count,
            message_bytes: self.consumers.stored().message_bytes,
            held_bytes: self.consumers.stored().held_bytes,
            trimmed_through: self.consumers.stored().trimmed_through,
            dropped_through: self.consumers.stored().dropped_through,
            ..self.rows.position()
        }
    }

    /// The last log entry that was applied.
    #[must_use]
    pub const fn applied(&self) -> Option<AppliedId> {
        self.rows.applied()
    }

    /// Revision of the last change or event; 0 before the first.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.rows.revision()
    }

    /// Log time, microseconds since the Unix epoch: the greatest time of the entries since the last
    /// [`ResetTime`](crate::command::Item::ResetTime). Only that item lowers it.
    #[must_use]
    pub const fn log_time_us(&self) -> u64 {
        self.rows.log_time_us()
    }

    /// The feature level of the cluster, which all members support and which limits the commands in the log.
    #[must_use]
    pub const fn feature_level(&self) -> FeatureLevel {
        self.rows.level()
    }

    /// Digest of all rows except indexes. Nodes with the same [`applied`](State::applied) have the same digest.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.rows.position().digest()
    }

    /// Digest of topics, tombstones and origins, without sessions.
    #[must_use]
    pub fn topics_digest(&self) -> Digest {
        Digest::new(self.rows.position().topics_digest)
    }

    /// Topics that hold a value.
    #[must_use]
    pub const fn topic_count(&self) -> u64 {
        self.topics.topic_count()
    }

    /// The session of the client.
    #[must_use]
    pub fn session(&self, client_id: &[u8]) -> Option<Arc<Session>> {
        self.consumers.sessions().get(client_id)
    }

    /// Number of messages stored in rows of their own.
    #[must_use]
    pub const fn message_count(&self) -> u64 {
        self.consumers.stored().message_count
    }

    /// Size of those rows, bytes.
    #[must_use]
    pub const fn message_bytes(&self) -> u64 {
        self.consumers.stored().message_bytes
    }

    /// The membership that was set last, unchanged.
    #[must_use]
    pub fn membership(&self) -> Option<Bytes> {
        self.cluster.membership().clone()
    }

    /// Approximate memory used by changes since the last freeze, bytes.
    #[must_use]
    pub fn active_bytes(&self) -> usize {
        self.rows.layer().active_bytes() + self.rows.recent().bytes()
    }

    /// Whether the changes since the last freeze take `bytes` of memory, or are in so many layers that they slow down reads.
    #[must_use]
    pub fn is_checkpoint_due(&self, bytes: usize) -> bool {
        self.active_bytes() >= bytes || self.rows.layer().has_many_layers()
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State")
            .field("position", &self.position())
            .field("origins", self.cluster.origins())
            .finish_non_exhaustive()
    }
}
