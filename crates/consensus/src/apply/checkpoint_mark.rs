//! The index of the last checkpoint, stored beside the store.
//!
//! fjall's recovery takes an unparsable byte in its journal for the end and silently drops what follows. A synced
//! checkpoint that is dropped this way would return the node to an older state, whose log may already be purged. So
//! each checkpoint records its log index here after its sync, and a store with an older index is refused. Rows missing
//! *within* a state are found by recomputing its digest ([`crate::replica`]).
//!
//! A damaged mark is dropped. The log still replays all that follows the store's own index, and a store that ends before the log is refused.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | log index of the checkpoint, big-endian |
//! | 8 | 4 | CRC-32C of the above, big-endian |

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_storage::disk::Disk;
use banyan_storage::in_place;
use banyan_storage::os_error::is_unreadable;
use parking_lot::Mutex;

/// Its name in the data directory.
pub const FILE: &str = "checkpoint";
const FILE_NEW: &str = "checkpoint.new";

/// The mark in a data directory. Cheap to clone.
#[derive(Clone)]
pub struct CheckpointMark {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// The index last read or written. Locked while the file changes.
    known: Arc<Mutex<u64>>,
}

impl CheckpointMark {
    /// The mark of the store in `directory`.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, directory: &Path) -> Self {
        Self {
            disk,
            directory: directory.to_path_buf(),
            known: Arc::default(),
        }
    }

    /// Log index of the last synced checkpoint; 0 before the first, and if the file is damaged, which removes it.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(&self) -> io::Result<u64> {
        let (mut known, path) = (self.known.lock(), self.directory.join(FILE));
        let index = match self.disk.read(&path) {
            Ok(bytes) => decode(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Some(0),
            Err(error) => return Err(error),
        };
        if index.is_none() {
            self.disk.remove(&path)?;
            in_place::report(&path, &"it had a wrong checksum; the next checkpoint writes it again");
        }
        *known = index.unwrap_or(0);
        Ok(*known)
    }

    /// Writes the file again if it is damaged.
    pub(crate) fn scrub(&self) -> io::Result<()> {
        let (known, path) = (self.known.lock(), self.directory.join(FILE));
        match in_place::read(&*self.disk, &path) {
            Ok(bytes) if decode(&bytes).is_some() => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) if !is_unreadable(&error) => Err(error),
            _ => in_place::restore(&*self.disk, &path, &encode(*known)),
        }
    }

    /// Records a synced checkpoint at `index`. Durable and atomic.
    ///
    /// # Errors
    /// Those of the disk; the node must stop.
    pub fn write(&self, index: u64) -> io::Result<()> {
        let mut known = self.known.lock();
        *known = index;
        let temporary = self.directory.join(FILE_NEW);
        let file = self.disk.open(&temporary, true)?;
        file.set_len(0)?;
        file.write_at(0, &encode(index))?;
        file.sync()?;
        drop(file);
        self.disk.rename(&temporary, &self.directory.join(FILE))?;
        self.disk.sync_dir(&self.directory)
    }
}

pub(crate) fn encode(index: u64) -> Vec<u8> {
    let index = index.to_be_bytes();
    [&index[..], &crc32c::crc32c(&index).to_be_bytes()].concat()
}

pub(crate) fn decode(bytes: &[u8]) -> Option<u64> {
    let index = u64::from_be_bytes(*bytes.first_chunk()?);
    (encode(index) == bytes).then_some(index)
}

#[cfg(test)]
mod tests {
    use banyan_storage::disk::SystemDisk;

    use super::*;

    #[test]
    fn a_mark_is_read_back_and_damage_is_never_believed() {
        let directory = tempfile::tempdir().expect("a directory");
        let mark = CheckpointMark::new(Arc::new(SystemDisk), directory.path());
        assert_eq!(mark.read().expect("none yet"), 0);
        mark.write(7).expect("writes");
        mark.write(4711).expect("writes again");
        assert_eq!(mark.read().expect("readable"), 4711);

        let path = directory.path().join(FILE);
        let bytes = std::fs::read(&path).expect("the file");
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            for damaged in [&damaged, &bytes[..at]] {
                mark.write(4711).expect("writes");
                std::fs::write(&path, damaged).expect("writes");
                mark.scrub().expect("repairs");
                assert_eq!(mark.read().expect("readable"), 4711, "byte {at}");
                std::fs::write(&path, damaged).expect("writes");
                assert_eq!(mark.read().expect("dropped"), 0, "byte {at}");
            }
        }
    }
}
