//! Decides which write wins: the newest timestamp.
//!
//! All writes and deletes of a topic with a timestamp are ordered by (timestamp, [tie number](crate::control::tie_of), value over
//! delete, payload bytes, metadata bytes). The greatest wins, in every order of arrival. A client's change gets the tie number that it
//! needs to win against one with the same timestamp.

use std::cmp::Ordering;

use super::Topics;
use super::records::Current;
use crate::command::{Condition, Delete, Put};
use crate::control::{TIE, VIA, is_carried, tie_of, with_tie};
use crate::feature::BREAKS_TIES;
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::planted::{Bug, planted};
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
    /// Compares `put` with `timestamp_us` to `current`, the state of the topic with `key`, and gives it a tie number if it needs one.
    /// `Equal`: it is the same write.
    pub(in crate::state) fn rank_put(
        &self,
        rows: &mut Rows,
        put: &mut Put,
        timestamp_us: u64,
        key: &TopicKey,
        current: &Current,
    ) -> Result<Ordering, ApplyError> {
        let by_time = Some(timestamp_us).cmp(&rows.plausible_timestamp_us(current));
        if by_time != Ordering::Equal {
            return Ok(by_time);
        }
        let has_ties = rows.level() >= BREAKS_TIES;
        let is_of_client = has_ties && put.metadata.user_property(VIA).is_none() && !planted(Bug::UnbrokenTie);
        // An import names the number that its value had, so that an old file replaces no later change.
        let named = put.metadata.user_property(TIE).map(|_| tie_of(&put.metadata));
        if let Current::Tombstone(tombstone) = current {
            if is_of_client && named.is_none() {
                put.metadata = with_tie(&put.metadata, tombstone.tie);
            }
            return Ok(tie_of(&put.metadata).cmp(&tombstone.tie).then(Ordering::Greater));
        }
        let record = self.record(rows, key)?;
        let stored = record.metadata();
        if is_of_client && named.is_none_or(|tie| tie == tie_of(&stored)) {
            if put.payload == record.payload_bytes() && with_tie(&put.metadata, 0) == with_tie(&stored, 0) {
                return Ok(Ordering::Equal);
            }
            put.metadata = with_tie(&put.metadata, tie_of(&stored).saturating_add(1));
            return Ok(Ordering::Greater);
        }
        let by_tie = match has_ties {
            true => tie_of(&put.metadata).cmp(&tie_of(&stored)),
            false => Ordering::Equal,
        };
        let by_payload = by_tie.then_with(|| put.payload[..].cmp(record.payload_bytes()));
        Ok(by_payload.then_with(|| put.metadata.as_bytes().cmp(stored.as_bytes())))
    }

    /// As [`rank_put`](Self::rank_put), for a delete.
    pub(in crate::state) fn rank_delete(
        &self,
        rows: &mut Rows,
        delete: &mut Delete,
        timestamp_us: u64,
        key: &TopicKey,
        current: &Current,
    ) -> Result<Ordering, ApplyError> {
        let by_time = Some(timestamp_us).cmp(&rows.plausible_timestamp_us(current));
        if by_time != Ordering::Equal {
            return Ok(by_time);
        }
        let has_ties = rows.level() >= BREAKS_TIES;
        if let Current::Tombstone(tombstone) = current {
            return Ok(match has_ties && is_carried(&delete.metadata) {
                true => tie_of(&delete.metadata).cmp(&tombstone.tie),
                false => Ordering::Equal,
            });
        }
        if !has_ties {
            return Ok(Ordering::Less);
        }
        let stored = tie_of(&self.record(rows, key)?.metadata());
        if is_carried(&delete.metadata) {
            return Ok(tie_of(&delete.metadata).cmp(&stored).then(Ordering::Less));
        }
        delete.metadata = with_tie(&delete.metadata, stored.saturating_add(1));
        Ok(Ordering::Greater)
    }
}
