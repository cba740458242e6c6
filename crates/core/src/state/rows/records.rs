//! The rows of values and tombstones. Each has a share in the digest of topics, and a position in the [indexes](super::recent).

use bytes::Bytes;

use super::{RowSum, Rows, row_hash};
use crate::keyspace::tombstone::tombstone_key;
use crate::keyspace::{RecordHead, Tombstone, TopicRecord, topic_key};
use crate::store::hash_of_key;
use crate::topic::TopicName;

/// Key of a topic's row, hashed once for all lookups.
#[derive(Debug)]
pub(in crate::state) struct TopicKey {
    pub(in crate::state) bytes: Bytes,
    pub(in crate::state) hash: u64,
}

impl TopicKey {
    pub(in crate::state) fn of(topic: &TopicName) -> Self {
        Self::new(topic_key(topic))
    }

    /// `bytes` is the key of a topic's row.
    pub(in crate::state) fn new(bytes: Bytes) -> Self {
        let hash = hash_of_key(&bytes);
        Self { bytes, hash }
    }

    /// The topic in stored form.
    pub(in crate::state) fn stored(&self) -> &[u8] {
        &self.bytes[1..]
    }
}

/// Fields of a stored record that are kept beside its row, so that a write need not load the record it replaces.
#[derive(Debug, Clone, Copy)]
pub(in crate::state) struct StoredRecord {
    pub(in crate::state) head: RecordHead,
    /// The record's share of the digest, in two halves: a u128 would be aligned with padding.
    row_hash: [u64; 2],
}

impl StoredRecord {
    pub(in crate::state) fn of(key: &TopicKey, record: &TopicRecord) -> Self {
        Self {
            head: record.head(),
            row_hash: split(row_hash(&key.bytes, record.as_bytes())),
        }
    }

    const fn row_hash(&self) -> u128 {
        (self.row_hash[0] as u128) << 64 | self.row_hash[1] as u128
    }
}

const fn split(hash: u128) -> [u64; 2] {
    [(hash >> 64) as u64, hash as u64]
}

impl Rows {
    /// Stores `record`, which has the note `new`, in place of the record `old`.
    pub(in crate::state) fn put_record(
        &mut self,
        key: TopicKey,
        old: Option<&StoredRecord>,
        new: StoredRecord,
        record: &TopicRecord,
    ) {
        if let Some(old) = old {
            self.recent.retire_record(&old.head);
        }
        self.topics_digest
            .replace_hash(old.map(StoredRecord::row_hash), Some(new.row_hash()));
        let kept = self.layer.put_hot(key.bytes, key.hash, record.as_bytes().clone(), new);
        self.recent.push_record(&new.head, kept.slice(1..));
    }

    /// Removes the record `old`.
    pub(in crate::state) fn delete_record(&mut self, key: &TopicKey, old: &StoredRecord) {
        self.recent.retire_record(&old.head);
        self.topics_digest.replace_hash(Some(old.row_hash()), None);
        self.layer.delete(&key.bytes);
    }

    /// Stores the tombstone of a topic that has none.
    pub(in crate::state) fn put_tombstone(&mut self, stored_topic: Bytes, tombstone: &Tombstone) {
        let (key, row) = (tombstone_key(&stored_topic), tombstone.encode());
        self.topics_digest.replace_row(&key, None, Some(&row));
        self.layer.put_cold(&key, &row);
        self.recent.push_tombstone(tombstone, stored_topic);
    }

    /// Removes `tombstone`.
    pub(in crate::state) fn delete_tombstone(&mut self, stored_topic: &[u8], tombstone: &Tombstone) {
        let key = tombstone_key(stored_topic);
        self.recent.retire_tombstone(tombstone);
        tombstone.with_bytes(|row| self.topics_digest.replace_row(&key, Some(row), None));
        self.layer.delete(&key);
    }

    /// Limits the memory for the notes of records.
    pub(in crate::state) fn cache_notes(&mut self, bytes_max: usize) {
        self.layer.cache_notes(bytes_max);
    }

    /// Caches the note of a record that was read from the store. Returns `false` if the topic has changed since.
    pub(in crate::state) fn note_base_record(&mut self, key: &TopicKey, record: StoredRecord) -> bool {
        self.layer.note_base_row(&key.bytes, key.hash, record)
    }
}
