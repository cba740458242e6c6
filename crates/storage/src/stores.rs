//! Opens stores behind traits, which the simulator replaces.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use banyan_core::store::{Scrub, Store, StoreMemory};

use crate::StoreOpenError;
use crate::lsm::is_of_store;

/// Opens the store of a node's state.
pub trait Stores: Send + Sync {
    /// Opens the store in `directory`, and creates it if it does not exist. `cache_bytes` limits its cache.
    ///
    /// # Errors
    /// It is in use, or damaged.
    fn open(&self, directory: &Path, cache_bytes: u64) -> Result<Arc<dyn Store>, StoreOpenError>;

    /// Moves the closed store in `directory` to `aside`, which does not exist. Durable once their parent is synced. If
    /// `directory` is a mount point or a symbolic link, it must stay, and the store is deleted instead.
    ///
    /// # Errors
    /// The operating system's.
    fn move_aside(&self, directory: &Path, aside: &Path) -> io::Result<()> {
        if !directory.is_symlink() {
            match fs::rename(directory, aside) {
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
                moved => return moved,
            }
        }
        tracing::warn!(directory = %directory.display(), "deleting the damaged store, since its directory cannot be moved");
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            match entry.file_type()?.is_dir() {
                _ if !is_of_store(&entry) => {}
                true => fs::remove_dir_all(entry.path())?,
                false => fs::remove_file(entry.path())?,
            }
        }
        fs::File::open(directory)?.sync_all()
    }
}

/// The stores of the indexes of views, one in each directory. Calls may block.
pub trait IndexStores: Send + Sync {
    /// Opens a store, and creates it if it does not exist.
    ///
    /// # Errors
    /// It is in use by another process, or damaged.
    fn open(&self, directory: &Path) -> Result<Arc<dyn Store>, StoreOpenError>;

    /// The directories of the stores in `parent`.
    fn list(&self, parent: &Path) -> Vec<PathBuf>;

    /// The size of an open store, bytes.
    fn bytes(&self, directory: &Path) -> u64;

    /// The memory of all open stores together. Does not block.
    fn memory(&self) -> StoreMemory {
        StoreMemory::default()
    }

    /// Begins a pass over the files of an open store.
    fn scrub(&self, _directory: &Path) -> Scrub {
        Scrub::default()
    }

    /// Removes a store, if it exists.
    ///
    /// # Errors
    /// The store or a view of it is still in use, or its files cannot be removed.
    fn remove(&self, directory: &Path) -> io::Result<()>;
}
