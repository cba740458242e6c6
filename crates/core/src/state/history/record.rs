//! Adds changes and late values to the history of their topic.

use super::HistoryState;
use super::partition::put_in_partition;
use super::versions::Versions;
use crate::feature::CORRECTS_READINGS;
use crate::keyspace::history::{JournalChange, Stamp, Version, VersionContent, encode_page, past_key};
use crate::position::MessagePosition;
use crate::state::rows::{RowSum, Rows, TopicKey, row_hash};
use crate::state::topics::{Current, Topics};
use crate::state::{ApplyError, Outcome};
use crate::store::{Direction, RowState};
use crate::topic::TopicName;

/// Number of versions of one timestamp with which a late write is compared below [`CORRECTS_READINGS`]. A client could create any number of them.
const TWINS_MAX: usize = 16;
/// Changes in one page of a journal: about a block of the store.
const PAGE_CHANGES_MAX: usize = 64;

impl HistoryState {
    /// Records that `version` replaces `current`, the state of `topic`. Returns whether the topic has a history.
    pub(in crate::state) fn record_change(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        topic: &TopicName,
        key: &TopicKey,
        current: &Current,
        version: impl FnOnce() -> Version,
    ) -> Result<bool, ApplyError> {
        let Some(at) = self.table.covering(topic) else {
            return Ok(false);
        };
        let version = version();
        if current.timestamp_us() != rows.plausible_timestamp_us(current) {
            self.table.change(at).unordered_through = version.revision();
        }
        let old = current.value_revision().map(|_| topics.record(rows, key)).transpose()?;
        let replaced = old.map(|record| Version {
            replaced_by: Some(version.revision()),
            ..Version::current(record)
        });
        self.append_change(rows, at, topic, &version, replaced.as_ref());
        Ok(true)
    }

    /// Records a write or delete that has changed nothing, if its `outcome` is that it has lost by its timestamp. Returns that outcome.
    pub(in crate::state) fn record_late(
        &mut self,
        rows: &mut Rows,
        topic: &TopicName,
        outcome: Outcome,
        revision: u64,
        version: impl FnOnce(MessagePosition) -> Version,
    ) -> Result<Outcome, ApplyError> {
        // It has the revision for itself: the steps of a transaction have no timestamps.
        if let (Outcome::Superseded { .. }, Some(at)) = (&outcome, self.table.covering(topic)) {
            let version = Version {
                is_late: true,
                ..version(MessagePosition::first_of(revision))
            };
            if !self.has_twin(rows, at, topic, &version)? {
                rows.take_revision(revision);
                self.append_change(rows, at, topic, &version, None);
            }
        }
        Ok(outcome)
    }

    /// Whether the history has the same write or delete already.
    fn has_twin(&self, rows: &mut Rows, at: usize, topic: &TopicName, version: &Version) -> Result<bool, ApplyError> {
        let (store, time_us) = (rows.appended_snapshot(), version.stamp.timestamp_us);
        let stamps = Stamp::before(time_us)..Stamp::before(time_us.saturating_add(1));
        let (store, revision, history) = (&store, rows.revision(), &self.table[at]);
        let others = Versions { store, revision }.of_topic(history, topic, stamps, Direction::Descending);
        let compared_count = if rows.level() >= CORRECTS_READINGS {
            1
        } else {
            TWINS_MAX
        };
        for other in others.take(compared_count) {
            let other = other?;
            rows.add_work(other.bytes());
            let is_same = match (&other.content, &version.content) {
                (VersionContent::Value(one), VersionContent::Value(other)) => {
                    (one.payload_bytes(), one.metadata_bytes()) == (other.payload_bytes(), other.metadata_bytes())
                }
                pair => matches!(pair, (VersionContent::Deleted { .. }, VersionContent::Deleted { .. })),
            };
            if is_same && other.stored_at() > history.hidden_through(topic) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn append_change(
        &mut self,
        rows: &mut Rows,
        at: usize,
        topic: &TopicName,
        version: &Version,
        replaced: Option<&Version>,
    ) {
        let mut change = JournalChange {
            topic: topic.clone(),
            stamp: version.stamp,
            committed_at_us: rows.log_time_us(),
            is_stored: version.is_late || version.record().is_none(),
            replaced: replaced.map(|replaced| replaced.stamp),
            version_bytes: 0,
            version_digest: 0,
        };
        let has_versions = change.is_stored || replaced.is_some();
        let (partition, mut digest) = (has_versions.then(|| self.open_partition(rows, at)).flatten(), 0_u128);
        for stored in replaced.into_iter().chain(change.is_stored.then_some(version)) {
            let (key, value) = (past_key(topic, stored.stamp), stored.encode());
            change.version_bytes += (key.len() + value.len()) as u32;
            let hash = match partition {
                Some(partition) => put_in_partition(rows, partition, &key, &value),
                None => {
                    rows.append(&key, RowState::New, &value);
                    row_hash(&key, &value)
                }
            };
            digest.replace_hash(None, Some(hash));
        }
        match partition {
            Some(_) => self.count_in_partition(rows, at, &change, digest),
            None => change.version_digest = digest,
        }
        self.unwritten_changes.entry(at).or_default().push(change);
    }

    /// Adds the changes of this entry to their journals.
    pub(super) fn write_journals(&mut self, rows: &mut Rows) {
        for (at, changes) in std::mem::take(&mut self.unwritten_changes) {
            debug_assert!(changes.is_sorted_by_key(|change| change.stamp.position));
            let history = self.table.change(at);
            if history.changes == 0 {
                history.oldest_us = rows.log_time_us();
            }
            history.changes += changes.len() as u64;
            history.bytes += changes.iter().map(JournalChange::bytes).sum::<u64>();
            changes
                .chunks(PAGE_CHANGES_MAX)
                .for_each(|page| self.put_page(rows, at, page));
        }
    }

    /// Stores a page, unless it is empty, and adds it to the digests with its versions.
    pub(super) fn put_page(&mut self, rows: &mut Rows, at: usize, changes: &[JournalChange]) {
        if let Some((key, value)) = encode_page(self.table[at].id, changes) {
            self.replace_history_hash(rows, at, None, Some(page_hash(&key, &value, changes)));
            rows.put_new_undigested(&key, value);
        }
    }

    pub(super) fn replace_history_hash(&mut self, rows: &mut Rows, at: usize, old: Option<u128>, new: Option<u128>) {
        self.table.change(at).digest.replace_hash(old, new);
        rows.replace_hash(old, new);
    }
}

/// The share of a page and its versions in the digest.
pub(super) fn page_hash(key: &[u8], value: &[u8], changes: &[JournalChange]) -> u128 {
    let versions = changes.iter().map(|change| change.version_digest);
    versions.fold(row_hash(key, value), u128::wrapping_add)
}
