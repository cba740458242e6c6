//! Reads versions wherever they are stored: in the table `past`, and in partitions. All rows get their keys in that table.
//!
//! After a crash, a partition may have versions from log entries that are not applied again yet. Every read leaves them out, by the
//! revision of its state.

use std::ops::Range;

use bytes::Bytes;

use crate::keyspace::history::{History, Stamp, Version, partition_key, past_key, past_of_partition_key, stored_at};
use crate::state::StateSnapshot;
use crate::state::snapshot::damaged;
use crate::store::{Direction, PartitionId, RangeIter, StoreError, StoreSnapshot};
use crate::topic::TopicName;

/// `lower <= key < upper`
type Bounds<'a> = (&'a [u8], &'a [u8]);

/// The rows of a state at `revision`.
#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    pub(super) store: &'a dyn StoreSnapshot,
    pub(super) revision: u64,
}

impl<'a> Versions<'a> {
    /// The rows within `bounds` that may belong to one of `histories`, visible or not.
    pub(super) fn range<'h>(
        self,
        histories: impl Iterator<Item = &'h History>,
        bounds: Bounds<'_>,
        direction: Direction,
    ) -> RangeIter<'a> {
        let own = self.store.range(bounds.0, Some(bounds.1), direction);
        let partitions = histories.flat_map(History::partition_ids);
        let partitions = partitions.map(|partition| self.of_partition(partition, bounds, direction));
        let mut ranges = Vec::from_iter(std::iter::once(own).chain(partitions).map(Iterator::peekable));
        Box::new(std::iter::from_fn(move || {
            // An error comes first.
            let fronts = ranges
                .iter_mut()
                .enumerate()
                .filter_map(|(at, rows)| Some((at, rows.peek()?.as_ref().ok())));
            let (first, _) = fronts.min_by(|(_, one), (_, other)| match (one, other, direction) {
                (Some((one, _)), Some((other, _)), Direction::Ascending) => one.cmp(other),
                (Some((one, _)), Some((other, _)), Direction::Descending) => other.cmp(one),
                _ => one.is_some().cmp(&other.is_some()),
            })?;
            ranges[first].next()
        }))
    }

    /// The rows of `partition` within `bounds`.
    pub(super) fn of_partition(
        self,
        partition: PartitionId,
        bounds: Bounds<'_>,
        direction: Direction,
    ) -> RangeIter<'a> {
        let [lower, upper] = [bounds.0, bounds.1].map(|bound| partition_key(partition, bound));
        let rows = self.as_stored(&lower, &upper, direction);
        Box::new(rows.map(move |row| row.map(|(key, value)| (past_of_partition_key(partition, &key), value))))
    }

    /// Rows of a partition, with their own keys.
    fn as_stored(self, lower: &[u8], upper: &[u8], direction: Direction) -> RangeIter<'a> {
        let is_ahead = move |(key, value): &(Bytes, Bytes)| stored_at(key, value) > self.revision;
        let rows = (lower < upper).then(|| self.store.range(lower, Some(upper), direction));
        Box::new(
            rows.into_iter()
                .flatten()
                .filter(move |row| !row.as_ref().is_ok_and(is_ahead)),
        )
    }

    /// The versions of `topic` within `stamps`, visible or not. `history` covers it.
    pub(super) fn of_topic(
        self,
        history: &History,
        topic: &TopicName,
        stamps: Range<Stamp>,
        direction: Direction,
    ) -> impl Iterator<Item = Result<Version, StoreError>> + use<'a> {
        let [lower, upper] = [stamps.start, stamps.end].map(|stamp| past_key(topic, stamp));
        let rows = (!stamps.is_empty()).then(|| self.range(std::iter::once(history), (&lower, &upper), direction));
        rows.into_iter()
            .flatten()
            .map(|row| row.and_then(|(key, value)| Version::parse(&key, &value).map_err(damaged)))
    }

    /// The version of `topic` with `stamp`, unless it is the current value.
    pub(super) fn get(self, history: &History, topic: &TopicName, stamp: Stamp) -> Result<Option<Version>, StoreError> {
        let past = past_key(topic, stamp);
        let partitions = history.partitions.list.iter().zip(history.partition_ids());
        let later = partitions.filter(|(partition, _)| partition.through >= stamp.position);
        for key in later
            .map(|(_, id)| partition_key(id, &past).into())
            .chain([past.clone()])
        {
            if let Some(value) = self
                .store
                .get(&key)?
                .filter(|value| stored_at(&key, value) <= self.revision)
            {
                return Version::parse(&key, &value).map(Some).map_err(damaged);
            }
        }
        Ok(None)
    }
}

impl StateSnapshot {
    pub(super) fn versions(&self) -> Versions<'_> {
        Versions {
            store: &self.store,
            revision: self.revision,
        }
    }

    /// The rows of all partitions from the key `lower` on, as the digest and an image have them.
    pub(in crate::state) fn partition_rows(&self, lower: &[u8]) -> RangeIter<'_> {
        let (partitions, lower) = (self.definitions.histories.partition_ids(), lower.to_vec());
        Box::new(partitions.into_iter().flat_map(move |partition| {
            let lower = partition.prefix().max(&lower);
            self.versions().as_stored(lower, &partition.end(), Direction::Ascending)
        }))
    }
}
