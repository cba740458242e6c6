//! Decides writes to one topic: conditions first, then the newest timestamp wins.

use banyan_core::control::{tie_of, with_tie};
use banyan_core::metadata::Metadata;
use bytes::Bytes;

use super::Outcome;
use crate::history::{Condition, Serial};

/// The state of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TopicState {
    Value(Value),
    Tombstone {
        revision: u64,
        ordinal: u32,
        timestamp_us: u64,
        tie: u32,
        deleted_at_us: u64,
        expired_at_us: Option<u64>,
    },
}

/// A value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Value {
    pub(super) revision: u64,
    pub(super) ordinal: u32,
    pub(super) created_revision: u64,
    pub(super) timestamp_us: u64,
    pub(super) expires_at_us: Option<u64>,
    pub(super) qos: u8,
    pub(super) publisher: String,
    pub(super) user: Option<String>,
    pub(super) metadata: Metadata,
    pub(super) payload: Bytes,
}

/// The order of writes and deletes of a topic: the greatest wins, in every order of arrival.
/// Its parts are timestamp, tie number, whether it is a value, payload and metadata.
pub(super) type Rank<'a> = (u64, u32, bool, &'a [u8], &'a [u8]);

impl TopicState {
    pub(super) fn revision(&self) -> u64 {
        match self {
            Self::Value(value) => value.revision,
            Self::Tombstone { revision, .. } => *revision,
        }
    }

    pub(super) fn timestamp_us(&self) -> u64 {
        match self {
            Self::Value(value) => value.timestamp_us,
            Self::Tombstone { timestamp_us, .. } => *timestamp_us,
        }
    }

    pub(super) fn value(&self) -> Option<&Value> {
        match self {
            Self::Value(value) => Some(value),
            Self::Tombstone { .. } => None,
        }
    }

    fn rank(&self) -> Rank<'_> {
        match self {
            Self::Value(value) => rank_of(value.timestamp_us, Some(&value.payload), &value.metadata),
            Self::Tombstone { timestamp_us, tie, .. } => (*timestamp_us, *tie, false, &[], &[]),
        }
    }

    /// The metadata with which a client's change of the same timestamp follows this state, or equals it. A delete has no `payload`.
    pub(super) fn follow(&self, payload: Option<&Bytes>, metadata: &Metadata) -> Metadata {
        let (_, tie, ..) = self.rank();
        let differs = |value: &Value| Some(&value.payload) != payload || with_tie(&value.metadata, 0) != *metadata;
        with_tie(metadata, tie + u32::from(self.value().is_some_and(differs)))
    }
}

/// The rank of a write, or of a delete, which has no `payload`.
pub(super) fn rank_of<'a>(timestamp_us: u64, payload: Option<&'a Bytes>, metadata: &'a Metadata) -> Rank<'a> {
    match payload {
        Some(payload) => (timestamp_us, tie_of(metadata), true, payload, metadata.as_bytes()),
        None => (timestamp_us, tie_of(metadata), false, &[], &[]),
    }
}

impl Value {
    pub(super) fn serial(&self) -> Option<Serial> {
        Serial::of_payload(&self.payload)
    }
}

/// Decides a write or delete: returns the timestamp with which it is applied, or an outcome that changes nothing.
///
/// `timestamp_us` is the client's; `rank` returns the rank of the write for a timestamp; `timestamp_max_us` is the
/// latest accepted one; `stamp_us` is the timestamp if the client gave none.
pub(super) fn decide<'a>(
    state: Option<&TopicState>,
    condition: Condition,
    timestamp_us: Option<u64>,
    rank: impl FnOnce(u64) -> Rank<'a>,
    timestamp_max_us: u64,
    stamp_us: u64,
) -> Result<u64, Outcome> {
    let current = state.and_then(TopicState::value).map(|value| value.revision);
    let failed = Outcome::ConditionFailed {
        current: current.unwrap_or(0),
    };
    if !condition.is_met(current) {
        return Err(failed);
    }
    let Some(timestamp_us) = timestamp_us else {
        return Ok(stamp_us);
    };
    if timestamp_us > timestamp_max_us {
        return Err(Outcome::TimestampAhead);
    }
    let Some(standing) = state else {
        return Ok(timestamp_us);
    };
    let challenger = rank(timestamp_us);
    if challenger > standing.rank() {
        Ok(timestamp_us)
    } else if challenger == standing.rank() {
        Err(Outcome::Unchanged {
            revision: standing.revision(),
        })
    } else if condition == Condition::None {
        Err(Outcome::Superseded {
            winner: standing.revision(),
        })
    } else {
        Err(failed)
    }
}
