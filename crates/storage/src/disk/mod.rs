//! File access of the log behind a trait: the operating system's files here, simulated disk faults in the simulator.
//!
//! Calls are synchronous: they run on the log's writer thread. Every error is final; nothing is retried.
//!
//! The log relies on these guarantees of a disk, and [`MemoryDisk`] can fail in every way that they allow: an unsynced
//! write may be on disk whole, in part or not at all, in any order among unsynced writes; a sector is written whole or
//! not at all; a write never changes bytes outside of its range, except as [`Disk::open_for_appends`] permits; name
//! changes in one directory become durable in their order.

#[cfg(target_os = "linux")]
mod direct;
mod lock;
mod memory;
pub mod observed;
mod system;

use std::io;
use std::path::Path;
use std::time::Duration;

pub use lock::FileLock;
pub use memory::MemoryDisk;
pub use system::SystemDisk;

/// Unit of the writes of [`Disk::open_for_appends`], bytes: a page, and a multiple of the sectors of disks.
pub const BLOCK_BYTES: usize = 4096;

/// Size and free space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Space available to this process, bytes.
    pub free_bytes: u64,
    /// Total size, bytes.
    pub total_bytes: u64,
}

/// A directory tree of files.
pub trait Disk: Send + Sync {
    /// Creates `path` and its parents durably (each parent directory is synced).
    ///
    /// # Errors
    /// I/O errors.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Names of the entries of `dir`, sorted.
    ///
    /// # Errors
    /// I/O errors.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// The whole contents of `path`.
    ///
    /// # Errors
    /// I/O errors; `NotFound` if the file does not exist.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Up to `len` bytes of `path` from `offset`; fewer only at its end. Where the file system permits, they come from the device and not from
    /// the page cache, which would hide damage.
    ///
    /// # Errors
    /// I/O errors.
    fn read_uncached(&self, path: &Path, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        read_cached(&*self.open(path, false)?, offset, len)
    }

    /// Opens `path` for positioned reads and writes. Creates it if `create` is set.
    ///
    /// # Errors
    /// I/O errors.
    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>>;

    /// Opens the existing file `path` for writes that follow each other and are each synced. Such a write may also set the bytes behind it
    /// to zero, up to a multiple of [`BLOCK_BYTES`].
    ///
    /// # Errors
    /// I/O errors.
    fn open_for_appends(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open(path, false)
    }

    /// Renames `from` to `to`, replacing an existing file. Durable after [`Disk::sync_dir`].
    ///
    /// # Errors
    /// I/O errors.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes the file `path`. Durable after [`Disk::sync_dir`].
    ///
    /// # Errors
    /// I/O errors.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes the directory `path` with its contents. The default is for disks that have only the names of files.
    ///
    /// # Errors
    /// I/O errors.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let names = self.list(path)?;
        names.iter().try_for_each(|name| self.remove(&path.join(name)))
    }

    /// Acquires the exclusive lock `path`, held until the returned lock is dropped or the process ends.
    ///
    /// # Errors
    /// `WouldBlock` if another process holds it; other I/O errors.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>>;

    /// Makes created, renamed and removed names in `dir` durable.
    ///
    /// # Errors
    /// I/O errors.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Space of the file system that contains the existing directory `dir`. `None` if it is unknown; free space is then
    /// not checked.
    ///
    /// # Errors
    /// I/O errors. Unlike errors of all other calls, they do not affect the stored data.
    fn space(&self, dir: &Path) -> io::Result<Option<Space>> {
        let _ = dir;
        Ok(None)
    }

    /// Duration of the next write and sync on a simulated disk, whose calls return at once. `None` on real disks, whose
    /// calls block.
    fn latency(&self) -> Option<Duration> {
        None
    }
}

/// Up to `len` bytes of `file` from `offset`.
fn read_cached(file: &dyn DiskFile, offset: u64, len: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.len()?.saturating_sub(offset).min(len as u64) as usize];
    file.read_at(offset, &mut bytes)?;
    Ok(bytes)
}

/// An open file.
#[expect(clippy::len_without_is_empty, reason = "files of the log are never empty")]
pub trait DiskFile: Send + Sync {
    /// Fills `buffer` with the bytes at `offset`.
    ///
    /// # Errors
    /// I/O errors; `UnexpectedEof` if the file is too short.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes all of `bytes` at `offset`, extending the file if necessary. Not durable before [`DiskFile::sync`].
    ///
    /// # Errors
    /// I/O errors.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes all earlier writes durable (`fdatasync`).
    ///
    /// # Errors
    /// I/O errors. The contents of the file are then unreliable.
    fn sync(&self) -> io::Result<()>;

    /// Length of the file, bytes.
    ///
    /// # Errors
    /// I/O errors.
    fn len(&self) -> io::Result<u64>;

    /// Truncates the file, or extends it with zeros, to `len` bytes.
    ///
    /// # Errors
    /// I/O errors.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Reserves disk space for a file of `len` bytes. Its contents are undefined.
    ///
    /// # Errors
    /// I/O errors; `StorageFull` if there is not enough space.
    fn allocate(&self, len: u64) -> io::Result<()> {
        self.set_len(len)
    }
}

/// An exclusive lock, released when dropped.
pub trait DiskLock: Send + Sync {}
