//! Decides which write wins: the newest timestamp.
//!
//! All writes and deletes of a topic with a timestamp are ordered by (timestamp, value over delete, payload bytes,
//! metadata bytes). The greatest wins, in every order of arrival.

use std::cmp::Ordering;

use super::Topics;
use super::records::Current;
use crate::command::{Condition, Put};
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::state::rows::{Rows, TopicKey};
use crate::state::{ApplyError, Outcome};

/// The answer to a write or delete whose condition is met but whose timestamp is not the latest.
pub(in crate::state) fn not_newer(order: Ordering, condition: Condition, current: &Current) -> Outcome {
    match (order, condition) {
        (Ordering::Less, Condition::None) => Outcome::Superseded {
            winner: current.revision(),
        },
        (Ordering::Less, _) => condition_failed(current),
        _ => Outcome::Unchanged {
            revision: current.revision(),
        },
    }
}

/// The answer to a write or delete whose condition is not met.
pub(in crate::state) fn condition_failed(current: &Current) -> Outcome {
    Outcome::ConditionFailed {
        current: current.value_revision().unwrap_or(0),
    }
}

impl Rows {
    /// Compares a delete with `timestamp_us` to the topic's current state. `Equal`: it is the same delete.
    pub(in crate::state) fn compare_delete(&self, timestamp_us: u64, current: &Current) -> Ordering {
        let by_time = Some(timestamp_us).cmp(&self.plausible_timestamp_us(current));
        match current {
            Current::Missing | Current::Tombstone(_) => by_time,
            Current::Record(_) => by_time.then(Ordering::Less),
        }
    }

    /// The refusal of a client's timestamp that is too far ahead of log time.
    pub(in crate::state) const fn timestamp_ahead(&self, timestamp_us: u64) -> Option<Outcome> {
        let ahead_us = timestamp_us.saturating_sub(self.log_time_us());
        if ahead_us > TIMESTAMP_AHEAD_MAX_US {
            Some(Outcome::TimestampAhead { ahead_us })
        } else {
            None
        }
    }

    /// The timestamp for a write or delete without one: greater than every earlier one of the topic.
    pub(in crate::state) fn stamp(&self, current: &Current) -> u64 {
        let after_latest = self
            .plausible_timestamp_us(current)
            .map_or(0, |latest| latest.saturating_add(1));
        self.log_time_us().max(after_latest)
    }
}

impl Topics {
    /// Compares `put` with `timestamp_us` to `current`, the state of the topic with `key`. `Equal`: it is the same
    /// write.
    pub(in crate::state) fn compare_put(
        &self,
        rows: &mut Rows,
        put: &Put,
        timestamp_us: u64,
        key: &TopicKey,
        current: &Current,
    ) -> Result<Ordering, ApplyError> {
        let by_time = Some(timestamp_us).cmp(&rows.plausible_timestamp_us(current));
        if by_time != Ordering::Equal || !matches!(current, Current::Record(_)) {
            return Ok(by_time.then(Ordering::Greater));
        }
        let record = self.record(rows, key)?;
        let by_payload = put.payload[..].cmp(record.payload_bytes());
        Ok(by_payload.then_with(|| put.metadata.as_bytes()[..].cmp(record.metadata_bytes())))
    }
}
