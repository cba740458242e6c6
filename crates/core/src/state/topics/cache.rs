//! The size of the topic cache, and loading it from the store.
//!
//! A write fills the cache for its topic, but looking a topic up costs tens of times as much as reading it in a range. So after a start a
//! [`CacheLoad`] reads all topics, chunk by chunk between entries. It stops as soon as it sees that they do not fit: the remaining
//! room is left to those that are written.
//!
//! A history needs the whole record that a write replaces. So the records of its topics are cached too, as they are written, in a
//! quarter of the memory. That requires the notes of all topics to fit into the rest, since those save more reads for each byte.

use std::sync::Arc;

use bytes::Bytes;

use super::Topics;
use crate::keyspace::topic::topic_of_key;
use crate::keyspace::{KeyKind, TopicRecord};
use crate::state::rows::{Rows, StoredRecord, TopicKey};
use crate::state::{ApplyError, State};
use crate::store::{Direction, Notes, StoreSnapshot};

/// Limits the time for which a chunk occupies the state.
const CHUNK_TOPICS: usize = 1024;
/// Limits the memory of a chunk, whose keys may keep the blocks with their values.
const CHUNK_BYTES: usize = 4 * 1024 * 1024;

/// Records get this fraction of the cache.
const RECORDS_SHARE: usize = 4;
/// Memory of a cached record in addition to its bytes: its reference count, and the rounding of its size.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// An empty cache of records, as part of a topic cache of `bytes_max`.
pub(super) fn record_cache(bytes_max: usize) -> Notes<TopicRecord> {
    Notes::weighing(bytes_max / RECORDS_SHARE, |record| {
        record.as_bytes().len() + RECORD_OVERHEAD_BYTES
    })
}

/// The next chunk of topics for the cache. It is [read](Self::read) on any thread, then passed to [`State::continue_cache_load`].
pub struct CacheLoad {
    base: Arc<dyn StoreSnapshot>,
    /// The smallest key of the chunk.
    from: Bytes,
    topics: Vec<(TopicKey, StoredRecord)>,
    keys: KeysRead,
}

/// All keys that a load has read so far. Their average size tells whether the rest will fit.
#[derive(Clone, Copy, Default)]
struct KeysRead {
    count: usize,
    bytes: usize,
}

impl CacheLoad {
    /// Reads the chunk from the store. May block.
    ///
    /// # Errors
    /// The store cannot be read, or is damaged.
    pub fn read(mut self) -> Result<Self, ApplyError> {
        let (_, upper) = KeyKind::Topic.range();
        let mut bytes = 0;
        for row in self.base.range(&self.from, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            bytes += value.len();
            self.keys.count += 1;
            self.keys.bytes += key.len();
            let key = TopicKey::new(key);
            let record = StoredRecord::of(&key, &TopicRecord::parse(value)?);
            self.topics.push((key, record));
            if self.topics.len() == CHUNK_TOPICS || bytes >= CHUNK_BYTES {
                break;
            }
        }
        Ok(self)
    }
}

impl Topics {
    /// Replaces the cached record of the topic with `key`. `record` is its new one, if the next write will need that.
    pub(super) fn cache_record(&mut self, rows: &Rows, key: &TopicKey, record: Option<&TopicRecord>) {
        let record = record.filter(|_| {
            let capacity = rows.layer().note_capacity(key.bytes.len());
            self.topic_count <= (capacity - capacity / RECORDS_SHARE) as u64
        });
        if record.is_some() || self.cached_records.count() > 0 {
            self.cached_records.set(&key.bytes, key.hash, record.cloned());
        }
    }

    /// Frees the cached records.
    pub(in crate::state) fn forget_records(&mut self, rows: &Rows) {
        self.cached_records = record_cache(rows.layer().notes_bytes_max());
    }

    fn cache_load_from(&self, rows: &Rows, from: Bytes, keys: KeysRead) -> Option<CacheLoad> {
        self.possible_rows(rows).record.then(|| CacheLoad {
            base: Arc::clone(rows.layer().base_snapshot()),
            from,
            topics: Vec::new(),
            keys,
        })
    }
}

impl State {
    /// Limits the memory for what writes need to know of the topics that they replace. Affects only their speed.
    pub fn set_topic_cache_bytes(&mut self, bytes_max: usize) {
        self.rows.cache_notes(bytes_max);
        self.topics.cached_records = record_cache(bytes_max);
    }

    /// The limit from [`set_topic_cache_bytes`](Self::set_topic_cache_bytes).
    #[must_use]
    pub fn topic_cache_bytes(&self) -> usize {
        self.rows.layer().notes_bytes_max()
    }

    /// The number of topics that a write replaces without a read.
    #[must_use]
    pub fn cached_topic_count(&self) -> u64 {
        self.rows.layer().note_count() as u64
    }

    /// The first chunk of topics for the cache; `None` if it has all.
    #[must_use]
    pub fn begin_cache_load(&self) -> Option<CacheLoad> {
        self.topics.cache_load_from(
            &self.rows,
            Bytes::from_static(&[KeyKind::Topic as u8]),
            KeysRead::default(),
        )
    }

    /// Caches the topics that `load` has read and that have not changed since. Returns the next chunk, unless this was the last or the
    /// topics do not fit.
    #[must_use]
    pub fn continue_cache_load(&mut self, load: CacheLoad) -> Option<CacheLoad> {
        // After a checkpoint, the layers no longer show all that has changed.
        if !Arc::ptr_eq(&load.base, self.rows.layer().base_snapshot()) {
            return self.topics.cache_load_from(&self.rows, load.from, load.keys);
        }
        let (last, _) = load.topics.last()?;
        let after_last = [&last.bytes[..], &[0]].concat();
        if self.topics.topic_count > self.rows.layer().note_capacity(load.keys.bytes / load.keys.count) as u64 {
            return None;
        }
        self.rows
            .layer()
            .preload(load.topics.iter().map(|(key, _)| key.hash).collect());
        for (key, record) in load.topics {
            if self.rows.note_base_record(&key, record) {
                self.topics.large_values.add(&record.head, || topic_of_key(&key.bytes));
            }
        }
        self.topics.cache_load_from(&self.rows, after_last.into(), load.keys)
    }
}
