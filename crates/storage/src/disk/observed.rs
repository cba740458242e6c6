//! A disk that reports its reads and writes to a callback.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Disk, DiskFile, DiskLock};

/// One read or write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// The file.
    pub path: PathBuf,
    /// Position of the first byte.
    pub offset: u64,
    /// Number of bytes.
    pub bytes: usize,
    /// Otherwise it is a read.
    pub is_write: bool,
}

/// Called before each read and write, on the calling thread.
pub type OnAccess = Arc<dyn Fn(Access) + Send + Sync>;

/// Reports each read and write of the files of a disk.
pub struct ObservedDisk<D> {
    disk: D,
    on_access: OnAccess,
}

impl<D> ObservedDisk<D> {
    /// Wraps `disk`.
    pub fn new(disk: D, on_access: impl Fn(Access) + Send + Sync + 'static) -> Self {
        Self {
            disk,
            on_access: Arc::new(on_access),
        }
    }
}

impl<D: Disk> Disk for ObservedDisk<D> {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.disk.read(path)
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(ObservedFile {
            file: self.disk.open(path, create)?,
            path: path.to_path_buf(),
            on_access: Arc::clone(&self.on_access),
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        self.disk.lock(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }
}

struct ObservedFile {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    on_access: OnAccess,
}

impl ObservedFile {
    fn report(&self, offset: u64, bytes: usize, is_write: bool) {
        (self.on_access)(Access {
            path: self.path.clone(),
            offset,
            bytes,
            is_write,
        });
    }
}

impl DiskFile for ObservedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.report(offset, buffer.len(), false);
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.report(offset, bytes.len(), true);
        self.file.write_at(offset, bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }
}
