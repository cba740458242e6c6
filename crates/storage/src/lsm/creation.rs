//! Recovers from an interrupted creation of the store.
//!
//! fjall creates, in this order: `lock`, `keyspaces/`, `0.jnl` (zeros), `version`. Only then does it create files that
//! can contain data, and from there on it completes an interrupted creation by itself. Without a complete `version` it
//! treats the directory as new, and fails at the first of these files that exists.
//!
//! So the files left by a killed process are removed before fjall opens the directory. A directory without `version`
//! that contains any other file of a store is a store that has lost this file: it is not changed.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use super::foreign::{entries, is_journal, is_number};
use super::partitions;
use super::torn::UNCUT;
use crate::StoreOpenError;

pub(super) const VERSION: &str = "version";
pub(super) const LOCK: &str = "lock";
pub(super) const KEYSPACES: &str = "keyspaces";
const FIRST_JOURNAL: &str = "0.jnl";

/// Length of a complete `version`, bytes.
const VERSION_BYTES: usize = 4;
/// Size of the reads of the first journal, bytes.
const PIECE_BYTES: usize = 1024 * 1024;

/// Removes the files of an interrupted creation from `directory`.
///
/// # Errors
/// The directory contains a store that has lost its `version`, or an I/O call failed.
pub(super) fn remove_unfinished(directory: &Path) -> Result<(), StoreOpenError> {
    let failed = |error| StoreOpenError::of_io(directory, error);
    let version = match fs::read(directory.join(VERSION)) {
        Ok(version) => version,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(failed(error)),
    };
    if version.len() >= VERSION_BYTES && !is_zero(&version) {
        return Ok(());
    }
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    for entry in entries {
        let entry = entry.map_err(failed)?;
        if !is_blank(&entry).map_err(failed)? {
            let text = format!("{} has no valid `{VERSION}`", directory.display());
            return Err(StoreOpenError::Damaged(text));
        }
    }
    for name in [FIRST_JOURNAL, VERSION] {
        match fs::remove_file(directory.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            _ => {}
        }
    }
    Ok(())
}

/// Whether `entry` is one of the files created before the store can contain data, and is still empty, or is not the store's.
fn is_blank(entry: &fs::DirEntry) -> io::Result<bool> {
    match entry.file_name().to_str() {
        Some(LOCK | VERSION) => Ok(true),
        Some(KEYSPACES) => Ok(!entries(&entry.path())?.iter().any(|lsm| is_number(&lsm.file_name()))),
        Some(FIRST_JOURNAL) => is_file_of_zeros(&entry.path()),
        Some(partitions::FOLDERS) => Ok(false),
        _ => Ok(!is_of_store(entry)),
    }
}

/// Whether `entry` of a store's directory is a part of that store.
pub(crate) fn is_of_store(entry: &fs::DirEntry) -> bool {
    is_journal(entry)
        || entry.file_name().to_string_lossy().starts_with(UNCUT)
        || matches!(
            entry.file_name().to_str(),
            Some(LOCK | VERSION | KEYSPACES | partitions::FOLDERS)
        )
}

fn is_file_of_zeros(path: &Path) -> io::Result<bool> {
    let mut file = File::open(path)?;
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(true),
            bytes if !is_zero(&piece[..bytes]) => return Ok(false),
            _ => {}
        }
    }
}

pub(super) fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|chunk| *chunk == ZEROS[..chunk.len()])
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;

    use banyan_core::store::Store;
    use bytes::Bytes;

    use super::*;
    use crate::lsm::LsmStore;

    /// Length of a new journal, bytes.
    const JOURNAL_BYTES: u64 = 64 * 1024 * 1024;

    fn journal(directory: &Path, bytes: u64) {
        File::create(directory.join(FIRST_JOURNAL))
            .and_then(|file| file.set_len(bytes))
            .expect("a journal");
    }

    #[test]
    fn every_beginning_of_a_store_is_begun_again() {
        type Step = fn(&Path);
        let steps: [Step; 9] = [
            |_| {},
            |directory| fs::create_dir(directory).expect("a directory"),
            |directory| fs::write(directory.join(LOCK), "").expect("writes"),
            |directory| fs::create_dir(directory.join(KEYSPACES)).expect("a directory"),
            |directory| journal(directory, 0),
            |directory| journal(directory, JOURNAL_BYTES),
            |directory| fs::write(directory.join(VERSION), "").expect("writes"),
            |directory| fs::write(directory.join(VERSION), "FJL").expect("writes"),
            // Complete: fjall creates the rest.
            |directory| fs::write(directory.join(VERSION), b"FJL\x03").expect("writes"),
        ];
        for count in 1..=steps.len() {
            let root = tempfile::tempdir().expect("a directory");
            let directory = root.path().join("state");
            steps[..count].iter().for_each(|step| step(&directory));
            let row = (Bytes::from("a"), Some(Bytes::from("1")));
            let store = LsmStore::open(&directory, 1 << 20).unwrap_or_else(|error| panic!("{count} steps: {error}"));
            store.write(vec![row]).expect("writes");
            drop(store);
            let store = LsmStore::open(&directory, 1 << 20).expect("opens again");
            assert_eq!(store.get(b"a"), Ok(Some(Bytes::from("1"))), "{count} steps");
        }
        // The steps above match the real creation: fjall creates no other file before `version` exists.
        let root = tempfile::tempdir().expect("a directory");
        drop(LsmStore::open(root.path(), 1 << 20).expect("opens"));
        let mut names: Vec<_> = fs::read_dir(root.path())
            .expect("a directory")
            .map(|entry| entry.expect("an entry").file_name())
            .collect();
        names.sort();
        assert_eq!(names, [FIRST_JOURNAL, KEYSPACES, LOCK, VERSION]);
    }

    #[test]
    fn a_store_with_contents_is_never_taken_for_a_new_one() {
        for lost in [None, Some(""), Some("FJL"), Some("\0\0\0\0")] {
            let directory = tempfile::tempdir().expect("a directory");
            let version = directory.path().join(VERSION);
            let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
            store
                .write(vec![(Bytes::from("a"), Some(Bytes::from("1")))])
                .expect("writes");
            drop(store);
            let whole = fs::read(&version).expect("readable");
            match lost {
                None => fs::remove_file(&version).expect("removes"),
                Some(rest) => fs::write(&version, rest).expect("writes"),
            }
            let error = LsmStore::open(directory.path(), 1 << 20).err().expect("refused");
            assert!(matches!(error, StoreOpenError::Damaged(_)), "{lost:?}: {error}");
            fs::write(&version, whole).expect("writes");
            let store = LsmStore::open(directory.path(), 1 << 20).expect("opens with the file back");
            assert_eq!(store.get(b"a"), Ok(Some(Bytes::from("1"))), "{lost:?}");
        }
    }

    #[test]
    fn a_journal_with_contents_is_no_beginning() {
        let directory = tempfile::tempdir().expect("a directory");
        journal(directory.path(), JOURNAL_BYTES);
        let path = directory.path().join(FIRST_JOURNAL);
        let mut file = OpenOptions::new().append(true).open(path).expect("opens");
        io::Write::write_all(&mut file, &[1]).expect("writes");
        assert!(remove_unfinished(directory.path()).is_err());
    }
}
