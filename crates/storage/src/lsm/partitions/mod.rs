//! The [partitions](PartitionId) of the state. Those of the contents `state-N` are tables in the folder `partitions/N`.
//!
//! A partition needs less than an lsm, because its rows never change: neither a journal, nor an order among its tables. Each checkpoint
//! adds a table, and a row that occurs in two tables after a crash is the same in both. A keyspace of fjall for each would also leave
//! data behind for every partition that has ever existed.
//!
//! | module | responsibility |
//! |---|---|
//! | `folder` | the files |
//! | `list` | notices a lost file |
//! | `merge` | keeps the number of tables low |
//! | `snapshot` | reads partitions together with the main lsm |

mod folder;
mod list;
mod merge;
mod snapshot;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use banyan_core::store::{PartitionId, Scrub, SortedChanges, StoreError, TakeRow};
use fjall::Keyspace;
use lsm_tree::{InternalValue, ValueType};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::folder::{Folder, NewTable, PartitionTable};
use self::list::List;
pub(super) use self::snapshot::ContentsSnapshot;
use super::error::{store_error, table_error};
use super::foreign::entries;
use super::{ingest, scrub};

pub(super) const FOLDERS: &str = "partitions";

/// In the order of their partitions.
type Tables = Arc<Vec<Arc<PartitionTable>>>;

/// The partitions of one generation of contents.
pub(super) struct Partitions {
    folder: Arc<Folder>,
    tables: Mutex<Tables>,
    /// Held during a change of the `tables`, so that their readers need not wait for the disk.
    list: Mutex<List>,
    /// Held during a merge.
    merging: Mutex<()>,
}

/// Deletes the partitions of each generation that `must_go` from the store in `directory`. No snapshot may read them.
pub(super) fn remove_generations(directory: &Path, must_go: impl Fn(u64) -> bool) -> io::Result<()> {
    for folder in entries(&directory.join(FOLDERS))? {
        if folder.file_name().to_string_lossy().parse().is_ok_and(&must_go) && folder.path().is_dir() {
            fs::remove_dir_all(folder.path())?;
        }
    }
    Ok(())
}

impl Partitions {
    /// Opens those of the contents `generation` of the store in `directory`. They share the caches of the `main` lsm.
    pub(super) fn open(directory: &Path, generation: u64, main: &Keyspace) -> fjall::Result<Arc<Self>> {
        let (folder, mut tables) = Folder::open(directory.join(FOLDERS).join(generation.to_string()), main)?;
        let list = List::of(main);
        list.check(folder.path(), &tables)?;
        tables.sort_by_key(|table| table.partition);
        Ok(Arc::new(Self {
            folder,
            tables: Mutex::new(Arc::new(tables)),
            list: Mutex::new(list),
            merging: Mutex::default(),
        }))
    }

    fn tables(&self) -> Tables {
        Arc::clone(&self.tables.lock())
    }

    /// Changes the tables, and their list on disk.
    fn change<T>(&self, change: impl FnOnce(&mut Vec<Arc<PartitionTable>>) -> T) -> Result<T, StoreError> {
        let list = self.list.lock();
        let mut tables = Vec::clone(&self.tables());
        let result = change(&mut tables);
        tables.sort_by_key(|table| table.partition);
        list.write(&tables).map_err(|error| store_error(error.into()))?;
        *self.tables.lock() = Arc::new(tables);
        Ok(result)
    }

    /// Begins to add rows.
    pub(super) fn writer(&self) -> PartitionWriter<'_> {
        PartitionWriter {
            partitions: self,
            open: None,
            complete: Vec::new(),
            previous: Vec::new(),
        }
    }

    /// Drops all but those in `kept`, and returns whether there were any. Their files are deleted with their last snapshot.
    pub(super) fn retain(&self, kept: &[PartitionId]) -> Result<bool, StoreError> {
        let kept = BTreeSet::from_iter(kept);
        let must_go = |table: &PartitionTable| !kept.contains(&table.partition);
        if !self.tables().iter().any(|table| must_go(table)) {
            return Ok(false);
        }
        let dropped = self.change(|all| Vec::from_iter(all.extract_if(.., |table| must_go(table))))?;
        dropped.iter().for_each(|table| table.discard());
        Ok(true)
    }

    /// Drops all, when their main lsm is deleted with the list. Needs no free space.
    pub(super) fn discard(&self) {
        let _no_change = self.list.lock();
        let tables = std::mem::take(&mut *self.tables.lock());
        tables.iter().for_each(|table| table.discard());
    }

    pub(super) fn files(&self) -> Vec<PathBuf> {
        let tables = self.tables();
        tables.iter().map(|one| one.table.path.to_path_buf()).collect()
    }

    /// Begins a pass over the current tables, and their list.
    pub(super) fn scrub(self: &Arc<Self>) -> Scrub {
        let of_table = |one: &Arc<PartitionTable>| {
            let partitions = Arc::clone(self);
            scrub::of_table(&one.table, move |path| {
                partitions.files().iter().any(|file| file == path)
            })
        };
        let partitions = Arc::clone(self);
        let list = Scrub::new(0, std::iter::once_with(move || partitions.scrub_list()));
        Scrub::of_all(self.tables().iter().map(of_table).chain([list]))
    }

    fn scrub_list(&self) -> Result<u64, StoreError> {
        let (list, tables) = (self.list.lock(), self.tables());
        // Discarded partitions have left their list as it was.
        if !tables.is_empty() {
            list.scrub(&tables).map_err(|error| store_error(error.into()))?;
        }
        Ok(0)
    }
}

/// Writes rows to one new table for each partition.
pub(super) struct PartitionWriter<'a> {
    partitions: &'a Partitions,
    open: Option<(PartitionId, NewTable)>,
    /// Not listed yet.
    complete: Vec<Arc<PartitionTable>>,
    previous: Vec<u8>,
}

impl PartitionWriter<'_> {
    /// Adds a row of `partition`. Keys must increase.
    pub(super) fn write(&mut self, partition: PartitionId, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        ingest::advance(&mut self.previous, key)?;
        if self.open.as_ref().is_some_and(|(open, _)| *open != partition) {
            self.complete_table()?;
        }
        let (_, table) = match &mut self.open {
            Some(open) => open,
            none => none.insert((partition, self.partitions.folder.begin_table().map_err(table_error)?)),
        };
        let row = InternalValue::from_components(key, value, 0, ValueType::Value);
        table.write(row).map_err(table_error)
    }

    fn complete_table(&mut self) -> Result<(), StoreError> {
        if let Some((_, table)) = self.open.take() {
            self.complete.push(table.finish(Instant::now()).map_err(table_error)?);
        }
        Ok(())
    }

    /// Makes all rows durable, and lists their tables in one step. Later snapshots have them.
    pub(super) fn finish(mut self) -> Result<(), StoreError> {
        self.complete_table()?;
        if self.complete.is_empty() {
            return Ok(());
        }
        let partitions = self.partitions;
        partitions.folder.sync().map_err(|error| table_error(error.into()))?;
        partitions.change(|all| all.extend(self.complete))
    }
}

/// The changes of the main lsm. Reading them writes the rest to their partitions, which are therefore durable before the position is.
pub(super) struct Diverted<'a> {
    pub(super) changes: &'a dyn SortedChanges,
    pub(super) partitions: &'a Partitions,
}

impl SortedChanges for Diverted<'_> {
    fn bytes(&self) -> usize {
        self.changes.bytes()
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        let mut writer = self.partitions.writer();
        self.changes
            .for_each(&mut |key, value| match (PartitionId::of_key(key), value) {
                (None, _) => take(key, value),
                (Some(partition), Some(value)) => writer.write(partition, key, value),
                (Some(_), None) => Err(StoreError("a row of a partition cannot be removed".to_owned())),
            })?;
        writer.finish()
    }
}

#[cfg(test)]
mod partitions_test;
