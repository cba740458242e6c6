//! The [partitions](PartitionId) of the state. Each is an lsm of its own, named `state-N-ID` after the contents `state-N`.
//!
//! A small checkpoint is one batch of the journal for all of them. A large one is ingested partition by partition, and last into the main
//! lsm, which has its position.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::store::{
    Direction, PARTITION_KIND, PartitionId, RangeIter, SortedChanges, StoreError, StoreSnapshot, TakeRow,
};
use bytes::Bytes;
use fjall::compaction::Leveled;
use fjall::{Database, Keyspace};
use lsm_tree::{AbstractTree, SeqNo};
use parking_lot::Mutex;

use super::error::{DamageReport, store_error};
use super::ingest::{self, Tables};
use super::smoothing::Smoothing;
use super::snapshot::LsmSnapshot;
use super::{state_name, state_options};

/// Fewer than in the main lsm, since a read searches the tables of all partitions. Under heavy writes most end before their first compaction.
const TABLES_PER_COMPACTION: u8 = 6;
/// Each history has one partition that grows, so their memtables stay small.
const MEMTABLE_BYTES: u64 = 16 * 1024 * 1024;
/// The tables that the [`Smoothing`] of a partition keeps open.
const SMOOTHED_FILES: usize = 2;

/// The partitions of one generation of contents.
pub(super) struct Partitions {
    database: Database,
    generation: u64,
    lsms: Mutex<BTreeMap<PartitionId, Keyspace>>,
    /// For those of the last ingestion.
    smoothing: Mutex<BTreeMap<PartitionId, Smoothing>>,
}

/// The partition that the lsm `name` is of the contents `generation`, if any.
pub(super) fn partition_named(name: &str, generation: u64) -> Option<PartitionId> {
    let id = name.strip_prefix(&state_name(generation))?.strip_prefix('-')?;
    u128::from_str_radix(id, 16).ok().map(PartitionId::of_number)
}

impl Partitions {
    /// Opens those that exist.
    pub(super) fn open(database: &Database, generation: u64) -> fjall::Result<Self> {
        let partitions = Self {
            database: database.clone(),
            generation,
            lsms: Mutex::default(),
            smoothing: Mutex::default(),
        };
        for name in database.list_keyspace_names() {
            partition_named(&name, generation)
                .map(|id| partitions.lsm(id))
                .transpose()?;
        }
        Ok(partitions)
    }

    /// The lsm of the partition `id`, which is created if necessary.
    pub(super) fn lsm(&self, id: PartitionId) -> fjall::Result<Keyspace> {
        if let Some(lsm) = self.existing(id) {
            return Ok(lsm);
        }
        let options = || {
            let leveled = Leveled::default().with_l0_threshold(TABLES_PER_COMPACTION);
            state_options()
                .compaction_strategy(Arc::new(leveled))
                .max_memtable_size(MEMTABLE_BYTES)
        };
        let name = format!("{}-{:032x}", state_name(self.generation), id.to_number());
        let lsm = self.database.keyspace(&name, options)?;
        self.lsms.lock().insert(id, lsm.clone());
        Ok(lsm)
    }

    pub(super) fn existing(&self, id: PartitionId) -> Option<Keyspace> {
        self.lsms.lock().get(&id).cloned()
    }

    pub(super) fn all(&self) -> BTreeMap<PartitionId, Keyspace> {
        self.lsms.lock().clone()
    }

    /// Creates the partitions of `changes`, and returns all.
    ///
    /// Memtables are flushed once a partition has a successor, and after the main lsm `has_flushed`. Otherwise one that no longer grows
    /// would keep its memory, and every journal since its last write.
    pub(super) fn prepare(
        &self,
        changes: &dyn SortedChanges,
        has_flushed: bool,
    ) -> fjall::Result<BTreeMap<PartitionId, Keyspace>> {
        let (former, needed) = (self.all(), changes.partitions());
        if has_flushed || needed.iter().any(|id| !former.contains_key(id)) {
            former.values().try_for_each(|lsm| lsm.rotate_memtable().map(drop))?;
        }
        needed.into_iter().try_for_each(|id| self.lsm(id).map(drop))?;
        Ok(self.all())
    }

    /// Drops all but those in `kept`, and returns whether there were any. Their files are deleted with their last snapshot.
    pub(super) fn retain(&self, kept: &[PartitionId]) -> fjall::Result<bool> {
        self.smoothing.lock().retain(|id, _| kept.contains(id));
        let dropped = Vec::from_iter(self.lsms.lock().extract_if(.., |id, _| !kept.contains(id)));
        let has_dropped = !dropped.is_empty();
        dropped
            .into_iter()
            .try_for_each(|(_, lsm)| self.database.delete_keyspace(lsm))?;
        Ok(has_dropped)
    }

    /// As [`Compaction::step`](super::compaction::Compaction::step), for each partition.
    pub(super) fn compact(&self, seqno: SeqNo) -> Result<bool, StoreError> {
        let mut has_changed = false;
        for lsm in self.all().values() {
            let version = lsm.tree.current_version().id();
            let compacted = lsm.tree.compact(lsm.config.compaction_strategy.clone(), seqno);
            compacted.map_err(|error| store_error(error.into()))?;
            has_changed |= lsm.tree.current_version().id() != version;
        }
        Ok(has_changed)
    }
}

/// The lsm for the row with `key` among `lsms`, if the row is in a partition.
pub(super) fn lsm_of<'a>(
    lsms: &'a BTreeMap<PartitionId, Keyspace>,
    key: &[u8],
) -> Option<(&'a PartitionId, &'a Keyspace)> {
    let found = lsms.get_key_value(&PartitionId::of_key(key)?);
    Some(found.expect("the changes have named their partitions"))
}

/// The changes of the main lsm. Reading them also ingests the rest into their partitions.
pub(super) struct Diverted<'a> {
    pub(super) changes: &'a dyn SortedChanges,
    pub(super) partitions: &'a Partitions,
    /// The result of [`Partitions::prepare`].
    pub(super) lsms: &'a BTreeMap<PartitionId, Keyspace>,
}

impl SortedChanges for Diverted<'_> {
    fn bytes(&self) -> usize {
        self.changes.bytes()
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        let mut former = std::mem::take(&mut *self.partitions.smoothing.lock());
        let mut open: Option<(&PartitionId, Tables<'_>)> = None;
        self.changes.for_each(&mut |key, value| {
            if let Some((_, tables)) = open.as_mut().filter(|(id, _)| key.starts_with(id.prefix())) {
                return tables.write(key, value);
            }
            let Some((id, lsm)) = lsm_of(self.lsms, key) else {
                return take(key, value);
            };
            open.take().map_or(Ok(()), |(_, tables)| tables.finish())?;
            let smoothing = former
                .remove(id)
                .unwrap_or_else(|| Smoothing::start(lsm, SMOOTHED_FILES));
            self.partitions.smoothing.lock().insert(*id, smoothing);
            ingest::wait_for_room(lsm);
            open.insert((id, Tables::begin(lsm)?)).1.write(key, value)
        })?;
        open.map_or(Ok(()), |(_, tables)| tables.finish())
    }
}

/// A snapshot of the main lsm and its partitions.
pub(super) struct ContentsSnapshot {
    pub(super) main: LsmSnapshot,
    partitions: BTreeMap<PartitionId, LsmSnapshot>,
}

impl ContentsSnapshot {
    /// None of the lsms may be written meanwhile.
    pub(super) fn new(main: LsmSnapshot, partitions: &Partitions, damage: &DamageReport) -> Self {
        let snapshot = |(id, lsm)| (id, LsmSnapshot::new(&partitions.database, &lsm, 0).reporting_to(damage));
        Self {
            main,
            partitions: partitions.all().into_iter().map(snapshot).collect(),
        }
    }

    /// As [`LsmSnapshot::is_outdated`], for any of its lsms.
    pub(super) fn is_outdated(&self) -> bool {
        self.main.is_outdated() || self.partitions.values().any(LsmSnapshot::is_outdated)
    }
}

impl StoreSnapshot for ContentsSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match PartitionId::of_key(key) {
            Some(id) => self
                .partitions
                .get(&id)
                .map_or(Ok(None), |partition| partition.get(key)),
            None => self.main.get(key),
        }
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        if self.partitions.is_empty() || upper.is_some_and(|upper| upper <= &[PARTITION_KIND][..]) {
            return self.main.range(lower, upper, direction);
        }
        let main = (lower < &[PARTITION_KIND][..]).then_some(&self.main);
        let meets = |id: &PartitionId| {
            (lower <= id.prefix() || lower.starts_with(id.prefix())) && upper.is_none_or(|upper| upper > id.prefix())
        };
        let partitions = self
            .partitions
            .iter()
            .filter(|(id, _)| meets(id))
            .map(|(_, partition)| partition);
        let mut parts = Vec::from_iter(main.into_iter().chain(partitions));
        if direction == Direction::Descending {
            parts.reverse();
        }
        let (lower, upper) = (lower.to_vec(), upper.map(<[u8]>::to_vec));
        Box::new(
            parts
                .into_iter()
                .flat_map(move |part| part.range(&lower, upper.as_deref(), direction)),
        )
    }

    fn may_block(&self) -> bool {
        self.main.may_block() || !self.partitions.is_empty()
    }
}

#[cfg(test)]
#[path = "partitions_test.rs"]
mod partitions_test;
