//! The file `password-cache` of the data directory, with which successful password checks survive a restart of all nodes.
//!
//! It is a sequence of frames: a length u32, and a page of checks that is [sealed](PasswordKey). New checks are appended. A frame that
//! the key does not open is skipped, which costs only slow hashes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_storage::disk::{Disk, DiskFile};

use crate::{PasswordCache, PasswordKey};

const NAME: &str = "password-cache";

/// The stored copy of a [`PasswordCache`].
pub struct PasswordFile {
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    /// The position in the cache up to which the file has its checks; `None`: the file is to be replaced.
    saved: Option<u64>,
}

impl PasswordFile {
    /// Gives the empty `cache` its key, and the checks of the file.
    pub fn load(disk: Arc<dyn Disk>, data_dir: &Path, key: PasswordKey, cache: &PasswordCache) -> Self {
        cache.set_key(key);
        let path = data_dir.join(NAME);
        let is_intact = match disk.read(&path) {
            Ok(bytes) => add_frames(&bytes, cache),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        let checks = cache.end();
        if !is_intact {
            tracing::warn!(
                file = %path.display(), checks,
                "password cache is damaged or has another key; some logins will need a slow hash"
            );
        } else if checks > 0 {
            tracing::info!(checks, "password cache loaded");
        }
        Self {
            disk,
            data_dir: data_dir.to_owned(),
            saved: is_intact.then_some(checks),
        }
    }

    /// Whether the file has the checks of `cache`, and no others.
    #[must_use]
    pub fn is_current(&self, cache: &PasswordCache) -> bool {
        self.saved == Some(cache.end())
    }

    /// Makes the next [`save`](Self::save) replace the file, because the cache has removed checks.
    pub const fn invalidate(&mut self) {
        self.saved = None;
    }

    /// Writes the checks that the file lacks, durably.
    ///
    /// # Errors
    /// The file cannot be written. The next call replaces it.
    pub fn save(&mut self, cache: &PasswordCache) -> io::Result<()> {
        let path = self.data_dir.join(NAME);
        let saved = match self.saved.take() {
            // Otherwise the file is new, and its name has to be synced.
            Some(position) if position > 0 => append(&*self.disk.open(&path, false)?, cache, position)?,
            _ => {
                let temporary = path.with_extension("new");
                let file = self.disk.open(&temporary, true)?;
                file.set_len(0)?;
                let saved = append(&*file, cache, 0)?;
                self.disk.rename(&temporary, &path)?;
                self.disk.sync_dir(&self.data_dir)?;
                saved
            }
        };
        self.saved = Some(saved);
        Ok(())
    }
}

/// Returns whether all frames were usable.
fn add_frames(mut bytes: &[u8], cache: &PasswordCache) -> bool {
    let mut is_intact = true;
    while let Some((length, rest)) = bytes.split_first_chunk()
        && let Some((frame, rest)) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)
    {
        is_intact &= cache.add_sealed(frame).is_some();
        bytes = rest;
    }
    is_intact && bytes.is_empty()
}

/// Appends the checks from `position` on, and returns the position after them.
fn append(file: &dyn DiskFile, cache: &PasswordCache, mut position: u64) -> io::Result<u64> {
    let (mut offset, end) = (file.len()?, cache.end());
    while position < end
        && let Some((sealed, next)) = cache.sealed_from(position)
    {
        let length = u32::try_from(sealed.len()).map_err(io::Error::other)?;
        let frame = [&length.to_be_bytes(), &sealed[..]].concat();
        file.write_at(offset, &frame)?;
        (offset, position) = (offset + frame.len() as u64, next);
    }
    file.sync()?;
    Ok(position)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use banyan_core::security::Directory;
    use banyan_storage::disk::SystemDisk;

    use super::*;
    use crate::password_cache::tests::check;

    fn start(data_dir: &Path, key: &[u8]) -> (PasswordCache, PasswordFile) {
        let cache = PasswordCache::new(1, true);
        let file = PasswordFile::load(Arc::new(SystemDisk), data_dir, PasswordKey::new(key), &cache);
        (cache, file)
    }

    /// Starts, and saves each of these checks in a frame of its own.
    fn add(data_dir: &Path, key: &[u8], numbers: &[usize]) {
        let (cache, mut file) = start(data_dir, key);
        for number in numbers {
            cache.note(check(*number), true);
            assert!(!file.is_current(&cache));
            file.save(&cache).unwrap();
            assert!(file.is_current(&cache));
        }
    }

    fn stored(data_dir: &Path, key: &[u8]) -> Vec<usize> {
        let (cache, _) = start(data_dir, key);
        (0..10).filter(|number| cache.get(check(*number)).is_some()).collect()
    }

    #[test]
    fn checks_survive_a_restart_under_their_key_alone() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        add(folder, b"key", &[1, 2]);
        add(folder, b"key", &[3]);
        assert_eq!(stored(folder, b"key"), [1, 2, 3]);
        assert_eq!(stored(folder, b"other"), [0; 0]);
        add(folder, b"other", &[4]);
        assert_eq!((stored(folder, b"key"), stored(folder, b"other")), (vec![], vec![4]));
    }

    #[test]
    fn many_pages_are_saved_at_once() {
        let folder = tempfile::tempdir().unwrap();
        let (cache, mut file) = start(folder.path(), b"key");
        (0..2_500).for_each(|number| cache.note(check(number), true));
        file.save(&cache).unwrap();
        assert_eq!(start(folder.path(), b"key").0.end(), 2_500);
    }

    #[test]
    fn damage_loses_some_checks_and_no_later_ones() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, path) = (folder.path(), folder.path().join(NAME));
        add(folder, b"key", &[1, 2, 3]);
        let intact = fs::read(&path).unwrap();
        let flipped = |at: usize| {
            let mut bytes = intact.clone();
            bytes[at] ^= 0x80;
            bytes
        };
        for (damaged, expected) in [
            (intact[..intact.len() - 1].to_vec(), &[1, 2, 9][..]),
            ([&intact[..], &[0; 99]].concat(), &[1, 2, 3, 9]),
            (flipped(intact.len() / 2), &[1, 3, 9]),
            (flipped(0), &[9]),
        ] {
            fs::write(&path, damaged).unwrap();
            add(folder, b"key", &[9]);
            assert_eq!(stored(folder, b"key"), expected);
        }
    }

    #[test]
    fn swept_checks_leave_the_file() {
        let folder = tempfile::tempdir().unwrap();
        add(folder.path(), b"key", &[1, 2]);
        let (cache, mut file) = start(folder.path(), b"key");
        assert!(!cache.sweep(&Directory::default()) && cache.sweep(&Directory::default()));
        file.invalidate();
        file.save(&cache).unwrap();
        assert!(file.is_current(&cache));
        assert_eq!(stored(folder.path(), b"key"), [0; 0]);
    }
}
