//! The size of the topic cache, and loading it from the store.
//!
//! A write fills the cache for its topic, but looking a topic up costs tens of times as much as reading it in a range. So after a start a
//! [`CacheLoad`] reads all topics, chunk by chunk between entries. It stops as soon as it sees that they do not fit: the remaining
//! room is left to those that are written.

use std::sync::Arc;

use bytes::Bytes;

use super::rows::{StoredRecord, TopicKey};
use super::{ApplyError, State};
use crate::keyspace::{KeyKind, TopicRecord};
use crate::store::{Direction, StoreSnapshot};

/// Limits the time for which a chunk occupies the state.
const CHUNK_TOPICS: usize = 1024;
/// Limits the memory of a chunk, whose keys may keep the blocks with their values.
const CHUNK_BYTES: usize = 4 * 1024 * 1024;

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

impl State {
    /// Limits the memory for what writes need to know of the topics that they replace. Affects only their speed.
    pub fn set_topic_cache_bytes(&mut self, bytes_max: usize) {
        self.layer.cache_notes(bytes_max);
    }

    /// The limit from [`set_topic_cache_bytes`](Self::set_topic_cache_bytes).
    #[must_use]
    pub fn topic_cache_bytes(&self) -> usize {
        self.layer.notes_bytes_max()
    }

    /// The number of topics that a write replaces without a read.
    #[must_use]
    pub fn cached_topic_count(&self) -> u64 {
        self.layer.note_count() as u64
    }

    /// The first chunk of topics for the cache; `None` if it has all.
    #[must_use]
    pub fn begin_cache_load(&self) -> Option<CacheLoad> {
        self.cache_load_from(Bytes::from_static(&[KeyKind::Topic as u8]), KeysRead::default())
    }

    /// Caches the topics that `load` has read and that have not changed since. Returns the next chunk, unless this was the last or the
    /// topics do not fit.
    #[must_use]
    pub fn continue_cache_load(&mut self, load: CacheLoad) -> Option<CacheLoad> {
        // After a checkpoint, the layers no longer show all that has changed.
        if !Arc::ptr_eq(&load.base, self.layer.base_snapshot()) {
            return self.cache_load_from(load.from, load.keys);
        }
        let (last, _) = load.topics.last()?;
        let after_last = [&last.bytes[..], &[0]].concat();
        if self.position.topic_count > self.layer.note_capacity(load.keys.bytes / load.keys.count) as u64 {
            return None;
        }
        self.layer
            .preload(load.topics.iter().map(|(key, _)| key.hash).collect());
        for (key, record) in load.topics {
            self.layer.note_base_row(&key.bytes, key.hash, record);
        }
        self.cache_load_from(after_last.into(), load.keys)
    }

    fn cache_load_from(&self, from: Bytes, keys: KeysRead) -> Option<CacheLoad> {
        self.possible_rows().record.then(|| CacheLoad {
            base: Arc::clone(self.layer.base_snapshot()),
            from,
            topics: Vec::new(),
            keys,
        })
    }
}
