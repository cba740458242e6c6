//! The values and tombstones of topics, with their indexes and caches. Clients change them through [`super::write`].
//!
//! | file | concept |
//! |---|---|
//! | `records` | reading and replacing the row of a topic |
//! | `winner` | the newest timestamp wins: the exact rule |
//! | `expire` | the leader's housekeeping: expired values and old tombstones |
//! | `names`, `matches` | the index of names; the topics of a filter in a command |
//! | `cache`, `lookups` | the cache that saves writes a read; reading the topics of an entry before it is applied |
//! | `large_values` | the topics whose values are expensive to replace |

mod cache;
mod expire;
mod large_values;
mod lookups;
mod matches;
mod names;
mod records;
mod winner;

use std::collections::BTreeMap;

use bytes::Bytes;

pub use self::cache::CacheLoad;
use self::cache::record_cache;
use self::expire::Fronts;
pub use self::expire::TombstoneBounds;
pub use self::large_values::LargeValues;
pub use self::lookups::Lookups;
pub(super) use self::matches::Matches;
pub use self::matches::Search;
pub(super) use self::names::name_work;
use self::names::read_unindexed;
pub(super) use self::records::Current;
pub(super) use self::winner::{condition_failed, not_newer};
use super::OpenError;
use crate::keyspace::TopicRecord;
use crate::keyspace::meta::StatePosition;
use crate::store::{Notes, StoreSnapshot};

/// The counts, indexes and caches of the topics.
pub(super) struct Topics {
    /// The number of topics that hold a value.
    topic_count: u64,
    /// The number of tombstones.
    tombstone_count: u64,
    /// The retention of tombstones. It must be the same on every node.
    tombstone_bounds: TombstoneBounds,
    /// The lowest keys that the indexes by expiry and by age may have.
    fronts: Fronts,
    /// The first key whose name may be missing from the index of names. Its row is written with each change.
    unindexed: Option<Bytes>,
    /// The records of topics that have a history, as far as they fit.
    cached_records: Notes<TopicRecord>,
    /// A hint for the order of commands, and no part of the state.
    large_values: LargeValues,
    /// The topics that were read for the next entry, by their stored form.
    read_ahead: BTreeMap<Bytes, Current>,
}

impl Topics {
    pub(super) fn open(
        store: &dyn StoreSnapshot,
        position: &StatePosition,
        tombstone_bounds: TombstoneBounds,
    ) -> Result<Self, OpenError> {
        Ok(Self {
            topic_count: position.topic_count,
            tombstone_count: position.tombstone_count,
            tombstone_bounds,
            fronts: Fronts::default(),
            unindexed: read_unindexed(store)?,
            cached_records: record_cache(0),
            large_values: LargeValues::default(),
            read_ahead: BTreeMap::new(),
        })
    }

    #[cfg(test)]
    pub(super) const fn replace_tombstone_bounds(&mut self, bounds: TombstoneBounds) -> TombstoneBounds {
        std::mem::replace(&mut self.tombstone_bounds, bounds)
    }

    /// Discards what was read ahead for the entry that ends.
    pub(super) fn end_entry(&mut self) {
        self.read_ahead.clear();
    }

    pub(super) const fn unindexed(&self) -> &Option<Bytes> {
        &self.unindexed
    }

    pub(super) const fn cached_records(&self) -> &Notes<TopicRecord> {
        &self.cached_records
    }

    pub(super) const fn topic_count(&self) -> u64 {
        self.topic_count
    }

    pub(super) const fn tombstone_count(&self) -> u64 {
        self.tombstone_count
    }

    #[cfg(test)]
    pub(super) const fn read_ahead(&self) -> &BTreeMap<Bytes, Current> {
        &self.read_ahead
    }
}
