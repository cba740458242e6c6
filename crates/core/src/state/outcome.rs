//! The results of an entry: outcomes for the senders of commands, changes for subscribers, and effects on connections for
//! the nodes that hold them.

use std::num::{NonZeroU8, NonZeroU32};

use bytes::Bytes;

use super::{HistoryRefusal, PatchError, Reverted, SecurityRefusal, SyncRefusal, Transacted};
use crate::command::{BatchId, Event};
use crate::feature::FeatureLevel;
use crate::keyspace::{DefinitionKind, TopicRecord};
use crate::metadata::Metadata;
use crate::state::former::HAS_VERDICTS;
use crate::topic::TopicName;

/// The outcome of an operation. It is the same on every node.
///
/// Only `Done`, `Reverted`, `Applied`, `Deleted`, `DeletedMany` of at least one topic and `Published`, alone or within `Transacted`, are visible
/// to subscribers; all others change no topic. The end of a session may also publish its will. Changes of views, histories, groups and presence have the
/// outcomes of writes and deletes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The write was applied: the topic holds the value.
    Applied {
        /// Revision of the write.
        revision: u64,
        /// The topic held no value before.
        created: bool,
    },
    /// The delete was applied. The topic held a value, or the delete had its own timestamp and is stored to reject
    /// older writes that arrive later.
    Deleted {
        /// Revision of the delete.
        revision: u64,
    },
    /// An identical write or delete, including the timestamp, was applied before and is still the latest.
    Unchanged {
        /// The revision of the earlier write or delete.
        revision: u64,
    },
    /// A write or delete with a greater timestamp was applied before. This is a success for the client, because the
    /// order of arrival does not matter.
    Superseded {
        /// Revision of the winning write or delete.
        winner: u64,
    },
    /// The condition is not met, or it is met but the timestamp loses.
    ConditionFailed {
        /// Revision of the value; 0 if there is none.
        current: u64,
    },
    /// The timestamp is too far ahead of log time.
    TimestampAhead {
        /// Difference to log time, microseconds.
        ahead_us: u64,
    },
    /// The topic holds no value to delete, and the request was not a PUBLISH that must be delivered anyway.
    NotFound,
    /// The result of a delete by filter.
    DeletedMany {
        /// Revision of the delete; the current revision if nothing matched.
        revision: u64,
        /// Number of deleted topics.
        count: u32,
        /// Number of topics that were kept because they had changed.
        kept: u64,
        /// Whether more topics match than the limit or the work of one entry allowed.
        more: bool,
    },
    /// The event was assigned a revision. An empty retained message of a topic without a value is also an event.
    Published {
        /// Revision of the event.
        revision: u64,
    },
    /// A transaction has run one of its branches.
    Transacted(Box<Transacted>),
    /// A patch in the selected branch of a transaction is impossible. Nothing changed.
    Aborted {
        /// Whether all tests held.
        succeeded: bool,
        /// Index of the patch in its branch.
        step: u16,
        /// Why it is impossible.
        reason: PatchError,
    },
    /// The values that a transaction compares or patches exceed [`crate::limits::TRANSACTION_EXAMINED_BYTES_MAX`], or those that it
    /// would copy exceed [`crate::limits::TRANSACTION_COPIED_BYTES_MAX`]. Nothing changed.
    TooCostly,
    /// The log entry has reached [`crate::limits::ENTRY_READ_BYTES_MAX`]. A transaction has changed nothing. The node proposes
    /// the command again.
    Deferred,
    /// The idempotency key belongs to another request. Nothing changed.
    KeyReused,
    /// Another message of the writer had this number. Nothing changed.
    NumberReused,
    /// A higher number of the writer was applied, and its receipt does not contain this one. Nothing changed.
    NumberOvertaken,
    /// There is no room for the receipt of another idempotency key. Nothing changed.
    TooManyKeys,
    /// The defaults of a subtree were set or removed.
    DefaultsChanged {
        /// Revision of the change: it applies to later writes.
        revision: u64,
    },
    /// The cluster has no room for a further definition of this kind.
    TooMany(DefinitionKind),
    /// The first messages of an [`Import`](crate::command::Import), the first [`Transitions`](crate::command::Transitions), or the
    /// first sessions of [`Delivered`](crate::command::Delivered) have taken effect.
    Counted {
        /// Their number.
        count: usize,
    },
    /// The write would exceed a quota. Nothing has changed.
    OverQuota(Box<OverQuota>),
    /// Dead letters were sent again.
    Retried {
        /// Number of topics of the command that are done. Its node proposes the others again.
        done_count: usize,
        /// Number of those whose messages were sent. The others hold no letter of the consumer, or no group can take it.
        sent_count: usize,
    },
    /// This change of a history or of presence is not possible.
    HistoryRefused(HistoryRefusal),
    /// The result of a revert.
    Reverted(Reverted),
    /// A database, a document or a job was changed as requested, or was so already. A new winner of a document has changed its topic.
    Done,
    /// Documents were revised.
    Revised {
        /// Number of topics of the command that are done. Its node proposes the others again.
        count: usize,
    },
    /// This change of a database or document is not possible.
    SyncRefused(SyncRefusal),
    /// The client is connected.
    Connected {
        /// The fence that all commands of the connection must contain.
        fence: u64,
        /// Whether the client resumed a session (Session Present, §3.2.2.1.1).
        session_present: bool,
    },
    /// The subscriptions were added.
    Subscribed {
        /// Revision of the state: the subscriptions apply to later messages.
        revision: u64,
    },
    /// The session was changed as requested.
    SessionChanged,
    /// A packet identifier of the client was released.
    Released {
        /// Whether it was in use.
        known: bool,
    },
    /// The QoS 2 message was received before and is not published again.
    Duplicate,
    /// Users, roles, tokens or the mode were changed.
    SecurityChanged {
        /// Revision of the change: later writes are checked against it.
        revision: u64,
        /// Whether it took rights away.
        revokes: bool,
    },
    /// This change of users, roles, tokens or the mode is not possible.
    SecurityRefused(SecurityRefusal),
    /// The session belongs to another user; the client is not connected.
    NotOwner,
    /// The user has as many other sessions as its roles permit; the client is not connected.
    TooManySessions {
        /// The number of sessions that the roles permit.
        limit: u64,
    },
    /// Rights were taken away after the command was authorized; it changed nothing, and its origin authorizes it again.
    Reauthorize,
    /// The connection that sent the command is no longer in force; the command changed nothing.
    Fenced,
    /// The deadline of the batch had passed, or an earlier command of the same connection was too late. The command was
    /// not applied, and its sender no longer waits for it.
    TooLate,
}

/// The outcome of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchOutcome {
    /// Identifier of the batch.
    pub id: BatchId,
    /// Whether the batch was accepted.
    pub disposition: Disposition,
}

/// Whether a batch was accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Disposition {
    /// The batch was the next of its origin; contains the outcomes of its operations, in order, except those that an earlier entry
    /// has applied.
    Taken(Vec<Outcome>),
    /// As `Taken`, but the entry had no room for the last commands. The origin sends the batch again, and later ones after it.
    Interrupted {
        /// The outcomes of the commands that this entry has applied; may be empty.
        outcomes: Vec<Outcome>,
        /// The number of commands that follow them.
        left_count: usize,
    },
    /// The batch was accepted before. Nothing changed.
    Duplicate,
    /// Earlier batches are missing. Nothing changed; the origin resends from `expected`.
    Gap {
        /// Sequence number of the next batch that will be accepted.
        expected: u64,
    },
    /// The batch comes from another incarnation of its node than the current one. Nothing changed, and it will never be
    /// accepted.
    Fenced {
        /// The current incarnation; 0 if the node never opened one.
        incarnation: u64,
    },
}

/// An origin's incarnation was opened, or requested again with the same nonce.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OriginOpened {
    /// The node.
    pub node_id: u64,
    /// The random number that the node generated for this incarnation.
    pub nonce: u64,
    /// The current incarnation.
    pub incarnation: u64,
    /// Sequence number of the next batch that will be accepted; 1 in a new incarnation.
    pub next_sequence: u64,
}

/// One change of one topic, or one event. Changes of the same revision differ by ordinal.
///
/// `topic`, and the fields of an event or a delete, are slices of the log entry and keep it in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// Revision of the operation.
    pub revision: u64,
    /// Position among the changes of that revision, from 0.
    pub ordinal: u32,
    /// The topic.
    pub topic: TopicName,
    /// The kind of change.
    pub kind: ChangeKind,
}

/// The kind of change. Writes are the most frequent kind and are small; the other kinds are boxed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeKind {
    /// The topic was written.
    Put {
        /// The record, as stored.
        record: TopicRecord,
        /// QoS of the write, 0 to 2.
        qos: u8,
    },
    /// The topic was deleted.
    Delete(Box<Deletion>),
    /// A message that is not stored as the topic's value.
    Event {
        /// The message.
        event: Box<Event>,
        /// RETAIN of the PUBLISH: set for an empty retained message of a topic that held no value.
        retain: bool,
        /// Log time of the commit, microseconds since the Unix epoch: the expiry interval starts here.
        received_at_us: u64,
    },
}

/// A topic was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    /// Time at which the value ceased to be true, microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// Client identifier or principal that deleted the topic; empty if it expired.
    pub publisher: Bytes,
    /// The publisher's metadata of the delete.
    pub metadata: Metadata,
    /// QoS of the delete, 0 to 2; 2 if it was not a PUBLISH, so that only the subscription limits the QoS.
    pub qos: u8,
    /// The cause of the deletion.
    pub cause: DeleteCause,
}

/// The cause of a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteCause {
    /// A client deleted the topic.
    Client,
    /// The value expired.
    Expired {
        /// The time of that, microseconds since the Unix epoch. Below feature level 6, the time of
        /// the deletion.
        at_us: u64,
    },
    /// An operator has deleted a value that a keep rule had left. Devices must not take that for a command.
    Withdrawn,
}

impl DeleteCause {
    pub(super) fn of(expired_at_us: Option<u64>) -> Self {
        match expired_at_us {
            None => Self::Client,
            Some(0) => Self::Withdrawn,
            Some(at_us) => Self::Expired { at_us },
        }
    }

    /// The form in which tombstones and messages store it.
    pub(super) const fn stored(self) -> Option<u64> {
        match self {
            Self::Withdrawn => Some(0),
            _ => self.expired_at_us(),
        }
    }

    /// The time at which the value expired, if it has.
    #[must_use]
    pub const fn expired_at_us(self) -> Option<u64> {
        match self {
            Self::Client | Self::Withdrawn => None,
            Self::Expired { at_us } => Some(at_us),
        }
    }
}

/// The quota that a write would exceed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the subtree {root} may hold {limit} {unit}; delete values there, or have its quota raised")]
pub struct OverQuota {
    /// The root of its subtree.
    pub root: String,
    /// The limit that is reached.
    pub limit: u64,
    /// `bytes` or `topics`.
    pub unit: &'static str,
}

/// A connection that the state has ended without a request of its node, or from which only the end is still accepted,
/// so that the node must close it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Closed {
    /// The node of the connection.
    pub node_id: u64,
    /// The fence of the connection.
    pub fence: u64,
    /// The client of the connection.
    pub client_id: Bytes,
    /// The reason.
    pub reason: CloseReason,
}

/// The reason why a connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseReason {
    /// The client has connected again, here or elsewhere [MQTT-3.1.4-3].
    TakenOver,
    /// An operator ended the session.
    Kicked,
    /// An operator made a dead letter of a message that the client had.
    Skipped,
    /// The session has lost the messages that it did not acknowledge.
    Shed,
    /// The node, or this incarnation of it, was declared lost.
    NodeLost,
    /// A command of the client reached the log after its deadline.
    TooLate,
}

/// A message of a shared subscription that a connection must send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assigned {
    /// The node of the connection.
    pub node_id: u64,
    /// The fence of the connection.
    pub fence: u64,
    /// The message.
    pub change: Change,
    /// QoS with which it is sent.
    pub qos: u8,
    /// Identifier of the subscription.
    pub subscription_id: Option<u32>,
    /// The RETAIN flag is delivered as it was published.
    pub retain_as_published: bool,
    /// The gap of the session, of which its client must be notified first.
    pub gap: Option<crate::gap::Gap>,
    /// How the connection must send it.
    pub assignment: Assignment,
}

impl Assignment {
    /// This assignment at the feature `level`, below which a member cannot report a failure.
    pub(super) fn at(self, level: FeatureLevel) -> Self {
        Self {
            delivery: self.delivery.filter(|_| level >= HAS_VERDICTS),
            ..self
        }
    }
}

/// The treatment of a message by its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Assignment {
    /// The client must have no other unacknowledged message of any group while it has this one. The connection records it as in flight.
    pub is_alone: bool,
    /// In an ordered group, this many levels of the topic are its key.
    pub key_levels: Option<NonZeroU8>,
    /// The number of this delivery, from 1; `None` if no group would take the message back.
    pub delivery: Option<NonZeroU32>,
    /// The message becomes a dead letter if this many deliveries fail.
    pub deliveries_max: Option<NonZeroU32>,
}
