//! The progress that each node is known to have had, in memory and in a file.
//!
//! The file and the response to other nodes consist of rows, all big-endian:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | node id |
//! | 8 | 8 | term |
//! | 16 | 8 | log index |
//! | 24 | 8 | CRC-32C of the above |
//!
//! A row stays true for ever and lies within one sector, so the file is overwritten in place. A damaged row is dropped: the other nodes have it too.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_peer::Progress;
use banyan_storage::disk::{Disk, DiskFile};
use banyan_storage::in_place;
use bytes::{Buf, BufMut};
use parking_lot::Mutex;

use crate::types::NodeId;

/// The file's name. It lies in the directory of the log, so that a recovery discards both together.
pub const FILE: &str = "witnessed";
const ROW_BYTES: usize = 32;
const CHECKED_BYTES: usize = 24;

pub(super) fn encode_row(node_id: NodeId, progress: Progress) -> Vec<u8> {
    let mut row = node_id.to_be_bytes().to_vec();
    progress.put(&mut row);
    row.put_u64(crc32c::crc32c(&row).into());
    row
}

/// The intact rows in `bytes`.
pub fn decode(bytes: &[u8]) -> impl Iterator<Item = (NodeId, Progress)> {
    bytes.as_chunks::<ROW_BYTES>().0.iter().filter_map(|row| {
        let mut row = row.as_slice();
        let check = crc32c::crc32c(&row[..CHECKED_BYTES]);
        let fields = (row.get_u64(), Progress::take(&mut row)?);
        (row.get_u64() == u64::from(check)).then_some(fields)
    })
}

/// The rows of one node.
pub(crate) struct Witness {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    rows: Mutex<BTreeMap<NodeId, Progress>>,
    /// The file and its contents.
    stored: Mutex<(Box<dyn DiskFile>, Vec<u8>)>,
}

impl Witness {
    pub(crate) fn open(disk: &Arc<dyn Disk>, log_directory: &Path) -> io::Result<Self> {
        let path = log_directory.join(FILE);
        let file = disk.open(&path, true)?;
        disk.sync_dir(log_directory)?;
        let found = disk.read(&path)?;
        let contents = Vec::from_iter(decode(&found).flat_map(|(node_id, progress)| encode_row(node_id, progress)));
        if contents != found {
            in_place::restore(&**disk, &path, &contents)?;
        }
        Ok(Self {
            disk: Arc::clone(disk),
            path,
            rows: Mutex::new(decode(&contents).collect()),
            stored: Mutex::new((file, contents)),
        })
    }

    /// Writes the file again if it is damaged.
    pub(crate) fn scrub(&self) -> io::Result<()> {
        let (_, contents) = &*self.stored.lock();
        in_place::restore(&*self.disk, &self.path, contents)
    }

    pub(super) fn get(&self, node_id: NodeId) -> Progress {
        self.rows.lock().get(&node_id).copied().unwrap_or_default()
    }

    pub(super) fn raise(&self, node_id: NodeId, progress: Progress) {
        self.rows.lock().entry(node_id).or_default().merge(progress);
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let rows = self.rows.lock();
        rows.iter()
            .flat_map(|(node_id, progress)| encode_row(*node_id, *progress))
            .collect()
    }

    /// Writes and syncs the rows if they have changed. On a full disk, that is left to a later call.
    pub(super) fn save(&self) -> io::Result<()> {
        let (file, contents) = &mut *self.stored.lock();
        let rows = self.encode();
        if rows != *contents {
            match file.write_at(0, &rows) {
                Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
                    return Ok(());
                }
                written => written?,
            }
            file.sync()?;
            *contents = rows;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use banyan_storage::disk::MemoryDisk;

    use super::*;

    #[test]
    fn rows_survive_a_crash_and_damage_accuses_no_node() {
        let (disk, directory) = (MemoryDisk::new(), Path::new("/log"));
        let at = |term, index| Progress { term, index };
        disk.create_dir_all(directory).unwrap();
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let witness = Witness::open(&shared, directory).unwrap();
        for (node_id, progress) in [(1, at(2, 9)), (2, at(3, 5)), (2, at(0, 8))] {
            witness.raise(node_id, progress);
        }
        witness.save().unwrap();
        disk.crash(&mut |_| 0);
        let sound = disk.read(&directory.join(FILE)).unwrap();
        for offset in 0..ROW_BYTES {
            disk.damage(&directory.join(FILE), offset, 1);
            let witness = Witness::open(&shared, directory).unwrap();
            assert_eq!([witness.get(1), witness.get(2)], [at(0, 0), at(3, 8)]);
            disk.replace(&directory.join(FILE), Some(sound.clone()));
        }
    }
}
