//! Adds changes and late values to the history of their topic.

use bytes::Bytes;

use super::past::stored_versions;
use crate::keyspace::history::{JournalRow, Stamp, Version, VersionContent, journal_key, past_key};
use crate::position::MessagePosition;
use crate::state::digest::{RowSum, row_hash};
use crate::state::rows::{Current, TopicKey};
use crate::state::{ApplyError, Outcome, State};
use crate::store::Direction;
use crate::topic::TopicName;

/// Number of versions of one timestamp with which a late write is compared. A client could create any number of them.
const TWINS_MAX: usize = 16;

impl State {
    /// Records that `version` replaces `current`, the state of `topic`.
    pub(in crate::state) fn record_change(
        &mut self,
        topic: &TopicName,
        key: &TopicKey,
        current: &Current,
        version: impl FnOnce() -> Version,
    ) -> Result<(), ApplyError> {
        let Some(at) = self.histories.covering(topic) else {
            return Ok(());
        };
        let version = version();
        let old = current.value_revision().map(|_| self.record(key)).transpose()?;
        let replaced = old.map(|record| Version {
            replaced_by: Some(version.revision()),
            ..Version::current(record)
        });
        self.append_change(at, topic, &version, replaced.as_ref());
        Ok(())
    }

    /// Records a write or delete that has changed nothing, if its `outcome` is that it has lost by its timestamp. Returns that outcome.
    pub(in crate::state) fn record_late(
        &mut self,
        topic: &TopicName,
        outcome: Outcome,
        revision: u64,
        version: impl FnOnce(MessagePosition) -> Version,
    ) -> Result<Outcome, ApplyError> {
        // It has the revision for itself: the steps of a transaction have no timestamps.
        if let (Outcome::Superseded { .. }, Some(at)) = (&outcome, self.histories.covering(topic)) {
            let version = Version {
                is_late: true,
                ..version(MessagePosition::first_of(revision))
            };
            if !self.has_twin(at, topic, &version)? {
                self.position.revision = revision;
                self.append_change(at, topic, &version, None);
            }
        }
        Ok(outcome)
    }

    /// Whether the history has the same write or delete already.
    fn has_twin(&self, at: usize, topic: &TopicName, version: &Version) -> Result<bool, ApplyError> {
        let (store, time_us) = (self.layer.settled_snapshot(), version.stamp.timestamp_us);
        let stamps = Stamp::before(time_us)..Stamp::before(time_us.saturating_add(1));
        for other in stored_versions(&store, topic, stamps, Direction::Descending).take(TWINS_MAX) {
            let other = other?;
            let is_same = match (&other.content, &version.content) {
                (VersionContent::Value(one), VersionContent::Value(other)) => {
                    (one.payload_bytes(), one.metadata_bytes()) == (other.payload_bytes(), other.metadata_bytes())
                }
                pair => matches!(pair, (VersionContent::Deleted(_), VersionContent::Deleted(_))),
            };
            if is_same && other.stored_at() > self.histories.0[at].horizon() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn append_change(&mut self, at: usize, topic: &TopicName, version: &Version, replaced: Option<&Version>) {
        let now_us = self.position.log_time_us;
        let history = &mut self.histories.change()[at];
        let (mut bytes, mut digest) = (0, 0_u128);
        let mut put = |key: Bytes, value: Bytes| {
            bytes += (key.len() + value.len()) as u32;
            digest.replace_hash(None, Some(row_hash(&key, &value)));
            self.layer.put_new(key, value);
            (bytes, digest)
        };
        let mut row = JournalRow {
            topic: topic.clone(),
            stamp: version.stamp,
            committed_at_us: now_us,
            is_stored: version.is_late || version.record().is_none(),
            replaced: replaced.map(|replaced| replaced.stamp),
            bytes: 0,
            digest: 0,
        };
        for stored in replaced.into_iter().chain(row.is_stored.then_some(version)) {
            (row.bytes, row.digest) = put(past_key(topic, stored.stamp), stored.encode());
        }
        put(journal_key(history.id, version.stamp.position), row.encode());
        if history.changes == 0 {
            history.oldest_us = now_us;
        }
        history.changes += 1;
        history.bytes += u64::from(bytes);
        history.digest.replace_hash(None, Some(digest));
        self.position.session_digest.replace_hash(None, Some(digest));
    }
}
