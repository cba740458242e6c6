//! A simple reference model: a second implementation of the meaning of the committed log.
//!
//! [`Replay`] reads the log with the decoders of `banyan_core::command` and computes the outcome of every operation
//! without `banyan_core::state`: with ordered maps, and without layers, indexes or checkpoints. It keeps the whole
//! history, so checks can query the value of any topic at any revision, the outcome of any operation, and the changes
//! that a subscriber must receive. It also computes the digest of topics, tombstones and origins after every entry, as
//! the keyspace format documents it. Of sessions it models only the parts that change topics; the invariants determine
//! which messages a session must receive.
//!
//! | file | concept |
//! |---|---|
//! | `replay` | the log, entry by entry: log time, origins, batches |
//! | `sessions` | the connection in force of each client, and wills |
//! | `topic` | one topic: conditions and timestamps |
//! | `transaction` | the transactions that clients send |
//! | `views` | definitions, and their rows at any revision |
//! | `histories` | all changes of their topics, late values, and reverts |
//! | `rules` | users, tokens and what they permit |
//! | `rows` | the digest, row by row |
//! | `past` | queries about the past |
//! | `filter` | which topics a filter matches |
//! | `testing` | hand-made logs for tests |

mod filter;
mod histories;
mod past;
mod replay;
#[cfg(test)]
mod replay_test;
mod rows;
mod rules;
mod sessions;
#[cfg(test)]
pub(crate) mod testing;
mod topic;
mod transaction;
mod views;

pub use banyan_core::command::{BatchId, Sender};
use bytes::Bytes;

pub use self::filter::matches;
pub use self::histories::HISTORY_PREFIX;
pub use self::past::held_within;
pub(crate) use self::past::seen;
pub use self::replay::{Replay, ReplayError};
pub use self::rules::{Principal, Rules};
pub(crate) use self::sessions::Unfinished;
pub use self::sessions::{SessionStep, SessionWhat};
pub use self::views::{DOCUMENT_PREFIX, FUNCTION_VIEW, REPLACED_VIEW, VIEWS, ViewDefinition};
use crate::history::{Condition, Serial};

/// The request of a replayed operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Write a topic.
    Put(Write),
    /// Delete a topic.
    Delete(Write),
    /// Delete the topics that match a filter.
    DeleteFilter {
        /// The filter.
        filter: String,
    },
    /// Publish an event.
    Event {
        /// The topic.
        topic: String,
        /// The serial in the payload.
        serial: Option<Serial>,
    },
}

impl Request {
    /// The serial in the payload.
    #[must_use]
    pub fn serial(&self) -> Option<Serial> {
        match self {
            Self::Put(write) => write.serial,
            Self::Event { serial, .. } => *serial,
            Self::Delete(_) | Self::DeleteFilter { .. } => None,
        }
    }
}

/// A write or delete of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The topic.
    pub topic: String,
    /// The serial in the payload.
    pub serial: Option<Serial>,
    /// Empty for a delete.
    pub payload: Bytes,
    /// The canonical encoding of the metadata.
    pub metadata: Bytes,
    /// The client's timestamp, microseconds since the Unix epoch.
    pub timestamp_us: Option<u64>,
    /// Condition that the topic must meet.
    pub condition: Condition,
}

/// The outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The operation changed something, or is an event.
    Done {
        /// Its revision.
        revision: u64,
    },
    /// An identical write or delete was applied before and is still the latest.
    Unchanged {
        /// Its revision.
        revision: u64,
    },
    /// A write or delete with a newer timestamp was applied before.
    Superseded {
        /// Revision of the winning write or delete.
        winner: u64,
    },
    /// The condition is not met, or is met and the timestamp loses.
    ConditionFailed {
        /// Revision of the value; 0 if there is none.
        current: u64,
    },
    /// The timestamp is too far ahead.
    TimestampAhead,
    /// The topic holds no value to delete.
    NothingThere,
    /// The deadline of the batch had passed.
    TooLate,
    /// The connection that sent the operation was no longer in force.
    Fenced,
    /// The QoS 2 message with this packet identifier was accepted before.
    Duplicate,
    /// This number of its writer, or a higher one, was decided before.
    Repeated,
}

/// One operation of an accepted batch, and its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// Log index of the entry.
    pub index: u64,
    /// The batch.
    pub batch: BatchId,
    /// The connection that sent the operation; `None` for HTTP.
    pub sender: Option<Sender>,
    /// Client identifier or principal of the writer.
    pub publisher: String,
    /// The right that the writer lacked when the operation was applied.
    pub forbidden: Option<Forbidden>,
    /// The request.
    pub request: Request,
    /// The outcome.
    pub outcome: Outcome,
    /// Revision of the state before it.
    pub revision_before: u64,
    /// The timestamp used to find the winner; if the operation had none and was applied, the one that the cluster
    /// assigned.
    pub timestamp_us: Option<u64>,
}

/// A right that a client lacked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forbidden {
    /// The client; `None` without credentials.
    pub who: Option<Principal>,
    /// The action.
    pub action: &'static str,
    /// The topic.
    pub topic: String,
}

/// A will that was due and not published, because its client had lost the right.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedWill {
    /// Log index of the entry.
    pub index: u64,
    /// The serial in the payload.
    pub serial: Option<Serial>,
    /// The missing right.
    pub forbidden: Forbidden,
}

/// A change of one topic, or an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// Log index of the entry.
    pub index: u64,
    /// Its revision.
    pub revision: u64,
    /// Position among the changes of that revision.
    pub ordinal: u32,
    /// The topic.
    pub topic: String,
    /// The kind of change.
    pub what: What,
}

/// The kind of change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum What {
    /// The topic was written.
    Put {
        /// The serial in the payload.
        serial: Option<Serial>,
        /// Its timestamp.
        timestamp_us: u64,
        /// Time of expiry.
        expires_at_us: Option<u64>,
    },
    /// A client deleted it.
    Delete {
        /// Its timestamp.
        timestamp_us: u64,
    },
    /// The value expired.
    Expired {
        /// The timestamp of the value.
        timestamp_us: u64,
    },
    /// An event.
    Event {
        /// The serial in the payload.
        serial: Option<Serial>,
        /// RETAIN of the PUBLISH: an empty retained message of a topic without a value.
        retain: bool,
    },
}

impl Change {
    /// Whether the change affects the value of the topic.
    #[must_use]
    pub const fn is_state(&self) -> bool {
        !matches!(self.what, What::Event { .. })
    }

    /// RETAIN of its message, as published.
    #[must_use]
    pub const fn retain(&self) -> bool {
        self.is_state() || matches!(self.what, What::Event { retain: true, .. })
    }

    /// The serial that a subscriber sees; `None` for a deletion.
    #[must_use]
    pub const fn serial(&self) -> Option<Serial> {
        match self.what {
            What::Put { serial, .. } | What::Event { serial, .. } => serial,
            What::Delete { .. } | What::Expired { .. } => None,
        }
    }

    /// Whether a subscriber may miss the message because it expires.
    #[must_use]
    pub const fn expires(&self) -> bool {
        matches!(
            self.what,
            What::Put {
                expires_at_us: Some(_),
                ..
            }
        )
    }
}
