//! The files of partitions. Each is a table of `lsm_tree` with rows of one partition.
//!
//! A table is written under its number, and renamed to `NUMBER-CHECKSUM` once it is synced.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use banyan_core::store::PartitionId;
use fjall::Keyspace;
use lsm_tree::table::Writer;
use lsm_tree::{AbstractTree, Cache, Checksum, CompressionType, DescriptorTable, InternalValue, Table};
use tokio::time::Instant;

use crate::disk::{Disk, SystemDisk};
use crate::lsm::foreign::{entries, is_leftover, is_number};
use crate::lsm::smoothing::Smoothing;
use crate::lsm::{FILES_SHARE, smoothing_of};
use crate::os_error::is_unreadable;

/// The folder with the tables of all partitions of some contents.
pub(super) struct Folder {
    path: PathBuf,
    /// This and the next are those of the main lsm.
    cache: Arc<Cache>,
    descriptors: Option<Arc<DescriptorTable>>,
    next_number: AtomicU64,
    /// Started with the first new table.
    smoothing: OnceLock<Smoothing>,
}

/// A complete table.
pub(super) struct PartitionTable {
    pub(super) partition: PartitionId,
    pub(super) table: Table,
    /// When its latest row was written, or when it was opened.
    pub(super) since: Instant,
    folder: Arc<Folder>,
    /// Tells it from all other tables in the caches.
    cache_id: u64,
    is_discarded: AtomicBool,
}

/// A table while it is written.
pub(super) struct NewTable {
    writer: Writer,
    folder: Arc<Folder>,
}

impl Folder {
    /// Opens the tables in `path`, which need not exist, and removes unfinished ones. Files of other programs stay.
    pub(super) fn open(path: PathBuf, main: &Keyspace) -> lsm_tree::Result<(Arc<Self>, Vec<Arc<PartitionTable>>)> {
        let folder = Arc::new(Self {
            path,
            cache: Arc::clone(&main.tree.tree_config().cache),
            descriptors: main.tree.tree_config().descriptor_table.clone(),
            next_number: AtomicU64::new(0),
            smoothing: OnceLock::new(),
        });
        let mut tables = Vec::new();
        for file in entries(&folder.path)? {
            let (name, path) = (file.file_name(), file.path());
            match name.to_str().and_then(parse_name) {
                _ if path.is_dir() => {}
                Some((number, checksum)) => {
                    folder.next_number.fetch_max(number + 1, Ordering::Relaxed);
                    let table = folder.open_table(path.clone(), checksum, Instant::now());
                    tables.push(table.map_err(|error| naming(&path, error))?);
                }
                None if is_number(&name) || is_leftover(&name) => fs::remove_file(path)?,
                None => {}
            }
        }
        // The name of the last one may not be durable yet, and the next list has it.
        if !tables.is_empty() {
            folder.sync()?;
        }
        Ok((folder, tables))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn cache_bytes(&self) -> u64 {
        self.cache.capacity()
    }

    /// Makes the names of all finished tables durable.
    pub(super) fn sync(&self) -> io::Result<()> {
        SystemDisk.sync_dir(&self.path)
    }

    pub(super) fn begin_table(self: &Arc<Self>) -> lsm_tree::Result<NewTable> {
        SystemDisk.create_dir_all(&self.path)?;
        self.smoothing.get_or_init(|| smoothing_of(&self.path, FILES_SHARE));
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        // Index and filter are read in pieces, through the cache. Only their top levels stay in memory, which is about 0.1 % of the
        // data. But the writer buffers both in full: see `buffered_bytes`.
        let writer = Writer::new(self.path.join(number.to_string()), number, 0)?
            .use_data_block_compression(CompressionType::Lz4)
            .use_partitioned_index()
            .use_partitioned_filter();
        let folder = Arc::clone(self);
        Ok(NewTable { writer, folder })
    }

    fn open_table(
        self: &Arc<Self>,
        path: PathBuf,
        checksum: Checksum,
        since: Instant,
    ) -> lsm_tree::Result<Arc<PartitionTable>> {
        // fjall counts upwards.
        static NEXT_CACHE_ID: AtomicU64 = AtomicU64::new(u64::MAX);
        let cache_id = NEXT_CACHE_ID.fetch_sub(1, Ordering::Relaxed);
        let (cache, descriptors) = (Arc::clone(&self.cache), self.descriptors.clone());
        let table = Table::recover(path, checksum, 0, cache_id, cache, descriptors, false, false)?;
        Ok(Arc::new(PartitionTable {
            partition: PartitionId::of_key(table.metadata.key_range.min()).ok_or(lsm_tree::Error::Unrecoverable)?,
            table,
            since,
            folder: Arc::clone(self),
            cache_id,
            is_discarded: AtomicBool::new(false),
        }))
    }
}

/// Adds `path` to an error of its contents. An error of the system must keep its number, which selects the remedy.
fn naming(path: &Path, error: lsm_tree::Error) -> lsm_tree::Error {
    match error {
        lsm_tree::Error::Io(error) if !is_unreadable(&error) => {
            tracing::error!(file = %path.display(), %error, "cannot open a table");
            error.into()
        }
        other => io::Error::other(format!("{} is invalid ({other:?})", path.display())).into(),
    }
}

fn parse_name(name: &str) -> Option<(u64, Checksum)> {
    let (number, checksum) = name.split_once('-')?;
    let checksum = u128::from_str_radix(checksum, 16)
        .ok()
        .filter(|_| checksum.len() == 32)?;
    Some((number.parse().ok()?, Checksum::from_raw(checksum)))
}

impl NewTable {
    /// Keys must increase.
    pub(super) fn write(&mut self, row: InternalValue) -> lsm_tree::Result<()> {
        self.writer.write(row)
    }

    /// Syncs the table, which must have a row. It must not be listed before the folder is [synced](Folder::sync) too.
    pub(super) fn finish(self, since: Instant) -> lsm_tree::Result<Arc<PartitionTable>> {
        let Self { writer, folder } = self;
        let (number, checksum) = writer.finish()?.ok_or(lsm_tree::Error::Unrecoverable)?;
        let path = folder.path.join(format!("{number}-{:032x}", checksum.into_u128()));
        fs::rename(folder.path.join(number.to_string()), &path)?;
        folder.open_table(path, checksum, since)
    }
}

impl PartitionTable {
    /// The name of its file.
    pub(super) fn name(&self) -> &str {
        self.table.path.file_name().and_then(OsStr::to_str).unwrap_or_default()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.table.metadata.file_size
    }

    /// The memory that a writer needs for its rows: their index and filter, in buffers that grow by doubling. The index has a key for each
    /// data block, so with long keys and values that compress well, this can exceed [`bytes`](Self::bytes).
    pub(super) fn buffered_bytes(&self) -> u64 {
        let regions = &self.table.regions;
        let buffered = [Some(regions.tli), regions.index, regions.filter_tli, regions.filter];
        2 * buffered
            .iter()
            .flatten()
            .map(|region| u64::from(region.size()))
            .sum::<u64>()
    }

    /// Lets its last reader delete the file.
    pub(super) fn discard(&self) {
        self.is_discarded.store(true, Ordering::Relaxed);
    }
}

impl Drop for PartitionTable {
    fn drop(&mut self) {
        if let Some(descriptors) = &self.folder.descriptors {
            descriptors.remove_for_table(&(self.cache_id, self.table.id()).into());
        }
        if *self.is_discarded.get_mut()
            && let Err(error) = fs::remove_file(&*self.table.path)
        {
            let file = self.table.path.display();
            tracing::warn!(%file, %error, "cannot delete a replaced table; the next start tries again");
        }
    }
}
