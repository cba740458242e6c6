//! Reads and replaces the row of a topic, together with its indexes and caches.
//!
//! Invariants:
//!
//! - a topic has a record, or a tombstone, or neither;
//! - its name is in the [index of names](super::names);
//! - a record that expires has one row in the index of expiry;
//! - what was [read ahead](super::lookups) of a topic is discarded when the topic changes, and so is its [cached](super::cache) record.

use bytes::Bytes;

use super::Topics;
use super::names::index_name;
use crate::command::Batch;
use crate::keyspace::expiry::expiry_key;
use crate::keyspace::tombstone::tombstone_key;
use crate::keyspace::topic::put_topic_key;
use crate::keyspace::{FormatError, KeyKind, Tombstone, TopicRecord};
use crate::state::ApplyError;
use crate::state::rows::{Rows, StoredRecord, TopicKey};
use crate::store::{StoreError, hash_of_key};
use crate::topic::TopicName;

/// Passes the key and hash of each topic that `batch` puts or deletes to `visit`, without decoding the commands.
pub(super) fn for_each_key(batch: &Batch, mut visit: impl FnMut(&[u8], u64)) {
    let mut key = Vec::with_capacity(128);
    for topic in batch.peek_topics() {
        key.clear();
        put_topic_key(topic, &mut key);
        visit(&key, hash_of_key(&key));
    }
}

/// The current state of a topic.
#[derive(Debug, Clone, Copy)]
pub(in crate::state) enum Current {
    /// Neither value nor tombstone.
    Missing,
    /// The topic was deleted.
    Tombstone(Tombstone),
    /// The topic holds a value.
    Record(StoredRecord),
}

/// The kinds of rows that a topic without a note may have. No others are looked up, so creating a topic often reads nothing.
#[derive(Debug, Clone, Copy)]
pub(super) struct PossibleRows {
    pub(super) record: bool,
    pub(super) tombstone: bool,
}

impl PossibleRows {
    /// The state of the topic with `key`, whose rows are read by `get`.
    pub(super) fn read(
        self,
        key: &TopicKey,
        get: impl Fn(&[u8]) -> Result<Option<Bytes>, StoreError>,
    ) -> Result<Current, ApplyError> {
        if self.record
            && let Some(value) = get(&key.bytes)?
        {
            return Ok(Current::Record(StoredRecord::of(key, &TopicRecord::parse(value)?)));
        }
        if self.tombstone
            && let Some(value) = get(&tombstone_key(key.stored()))?
        {
            return Ok(Current::Tombstone(Tombstone::parse(&value)?));
        }
        Ok(Current::Missing)
    }
}

impl Current {
    /// The note of the value, if there is one.
    pub(in crate::state) const fn record(&self) -> Option<&StoredRecord> {
        match self {
            Self::Record(record) => Some(record),
            Self::Missing | Self::Tombstone(_) => None,
        }
    }

    /// Revision of the value.
    pub(in crate::state) fn value_revision(&self) -> Option<u64> {
        self.record().map(|record| record.head.revision)
    }

    /// Revision of the latest write or delete; 0 if none is known.
    pub(in crate::state) fn revision(&self) -> u64 {
        match self {
            Self::Missing => 0,
            Self::Tombstone(tombstone) => tombstone.revision,
            Self::Record(record) => record.head.revision,
        }
    }

    /// Timestamp of the latest write or delete, which is the greatest of the topic.
    pub(in crate::state) fn timestamp_us(&self) -> Option<u64> {
        match self {
            Self::Missing => None,
            Self::Tombstone(tombstone) => Some(tombstone.timestamp_us),
            Self::Record(record) => Some(record.head.timestamp_us),
        }
    }
}

impl Topics {
    /// The current state of the topic with `key`. Reads nothing if its note is cached, or it was read ahead.
    pub(in crate::state) fn current(&self, rows: &Rows, key: &TopicKey) -> Result<Current, ApplyError> {
        if let Some(record) = rows.layer().note(&key.bytes, key.hash) {
            return Ok(Current::Record(*record));
        }
        match self.read_ahead.get(key.stored()) {
            Some(current) => Ok(*current),
            None => self.possible_rows(rows).read(key, |key| rows.get(key)),
        }
    }

    pub(super) fn possible_rows(&self, rows: &Rows) -> PossibleRows {
        PossibleRows {
            // Only records have notes.
            record: rows.layer().note_count() as u64 != self.topic_count,
            tombstone: self.tombstone_count > 0,
        }
    }

    /// Prepares the writes of `batch`, so that they do not wait for memory one after another. Changes nothing.
    pub(in crate::state) fn preload(&self, rows: &Rows, batch: &Batch) {
        if batch.count() == 1 {
            return;
        }
        let mut hashes = Vec::with_capacity(batch.count());
        for_each_key(batch, |_, hash| hashes.push(hash));
        if self.cached_records.count() > 0 {
            self.cached_records.preload(&hashes);
        }
        rows.layer().preload(hashes);
    }

    /// The record of the topic with `key`, which has one. Counts as work.
    pub(in crate::state) fn record(&self, rows: &mut Rows, key: &TopicKey) -> Result<TopicRecord, ApplyError> {
        let record = match self.cached_records.get(&key.bytes, key.hash) {
            Some(record) => record.clone(),
            None => {
                let value = rows.get(&key.bytes)?;
                TopicRecord::parse(value.ok_or(FormatError::new("topic record", "is missing"))?)?
            }
        };
        rows.add_work(record.as_bytes().len());
        Ok(record)
    }

    /// Makes `record` the value of `topic`, whose state is `current`. `new` is its note. The record is cached if `has_history`.
    pub(in crate::state) fn put_record(
        &mut self,
        rows: &mut Rows,
        topic: &TopicName,
        key: TopicKey,
        current: &Current,
        (new, record): (StoredRecord, &TopicRecord),
        has_history: bool,
    ) {
        self.read_ahead.remove(key.stored());
        self.large_values.remove(topic, current);
        self.large_values.add(&new.head, || Some(topic.clone()));
        if let Current::Tombstone(old) = current {
            self.drop_tombstone(rows, key.stored(), old);
        }
        let old = current.record();
        if old.is_none() {
            self.topic_count += 1;
            index_name(rows, KeyKind::Topic, key.stored(), true);
        }
        let (expired_at_us, expires_at_us) = (old.and_then(|old| old.head.expires_at_us), new.head.expires_at_us);
        if expired_at_us != expires_at_us {
            if let Some(time) = expired_at_us {
                rows.delete_undigested(&expiry_key(time, key.stored()));
            }
            if let Some(time) = expires_at_us {
                self.index_expiry(rows, time, key.stored());
            }
        }
        self.cache_record(rows, &key, has_history.then_some(record));
        rows.put_record(key, old, new, record);
    }

    /// Replaces `current`, the state of `topic`, by `tombstone`.
    pub(in crate::state) fn put_tombstone(
        &mut self,
        rows: &mut Rows,
        topic: &TopicName,
        key: &TopicKey,
        current: &Current,
        tombstone: &Tombstone,
    ) {
        self.read_ahead.remove(key.stored());
        self.large_values.remove(topic, current);
        let stored = key.bytes.slice(1..);
        match current {
            Current::Record(old) => {
                if let Some(time) = old.head.expires_at_us {
                    rows.delete_undigested(&expiry_key(time, &stored));
                }
                self.topic_count -= 1;
                index_name(rows, KeyKind::Topic, &stored, false);
                self.cache_record(rows, key, None);
                rows.delete_record(key, old);
            }
            Current::Tombstone(old) => self.drop_tombstone(rows, &stored, old),
            Current::Missing => {}
        }
        self.tombstone_count += 1;
        index_name(rows, KeyKind::Tombstone, &stored, true);
        rows.put_tombstone(stored, tombstone);
    }

    /// Removes a tombstone: the topic then has neither value nor tombstone.
    pub(super) fn drop_tombstone(&mut self, rows: &mut Rows, stored_topic: &[u8], tombstone: &Tombstone) {
        self.read_ahead.remove(stored_topic);
        self.tombstone_count -= 1;
        index_name(rows, KeyKind::Tombstone, stored_topic, false);
        rows.delete_tombstone(stored_topic, tombstone);
    }
}
