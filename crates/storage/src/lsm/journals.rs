//! Makes the journals durable after a failed sync.
//!
//! After a failed sync the operating system marks the written pages as clean: this process and the next can read them,
//! but they are never written to disk. A later sync succeeds without them, and they are lost at the next power failure.
//! Rewriting them marks them as dirty, so that the next sync includes them.

use std::io;
use std::path::Path;

use super::creation::{KEYSPACES, is_zero};
use crate::StoreOpenError;
use crate::disk::Disk;

/// Size of the pieces in which journals are rewritten, bytes.
const PIECE_BYTES: u64 = 1024 * 1024;

/// Rewrites and syncs the journals of the store in `directory`. The store must not be open.
///
/// Tables and their lists do not need this: fjall switches to them only after a successful sync. The switch itself is a rename, so
/// their directories are synced.
///
/// # Errors
/// I/O errors.
pub fn rewrite_journals(disk: &dyn Disk, directory: &Path) -> Result<(), StoreOpenError> {
    rewrite(disk, directory).map_err(|error| StoreOpenError::Io {
        path: directory.to_path_buf(),
        error,
    })
}

fn rewrite(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    for name in disk.list(directory)? {
        if name == KEYSPACES {
            let keyspaces = directory.join(KEYSPACES);
            for keyspace in disk.list(&keyspaces)? {
                disk.sync_dir(&keyspaces.join(keyspace))?;
            }
        }
        if !name.ends_with(".jnl") {
            continue;
        }
        let file = disk.open(&directory.join(name), false)?;
        let end = file.len()?;
        let mut at = 0;
        while at < end {
            let mut piece = vec![0; PIECE_BYTES.min(end - at) as usize];
            file.read_at(at, &mut piece)?;
            // A new journal is a file of zeros, which are on disk already.
            if !is_zero(&piece) {
                file.write_at(at, &piece)?;
            }
            at += piece.len() as u64;
        }
        file.sync()?;
    }
    Ok(())
}
