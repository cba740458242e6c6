//! The exclusive lock of a file.

use std::fs::File;

use super::DiskLock;

/// Holds a locked file, and unlocks it when dropped.
///
/// Closing the file is not enough: while another thread starts a program, the new process has a copy of the descriptor.
#[derive(Debug)]
pub struct FileLock(pub(crate) File);

impl Drop for FileLock {
    fn drop(&mut self) {
        // If this fails, the lock ends with the last descriptor.
        let _ = self.0.unlock();
    }
}

impl DiskLock for FileLock {}

#[cfg(test)]
mod tests {
    use crate::data_dir;

    #[test]
    fn a_copy_of_the_descriptor_does_not_prolong_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let lock = data_dir::lock(dir.path()).unwrap();
        let _inherited = lock.0.try_clone().unwrap();
        assert!(data_dir::lock(dir.path()).is_err());
        drop(lock);
        data_dir::lock(dir.path()).unwrap();
    }
}
