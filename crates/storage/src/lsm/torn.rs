//! Removes the last batch of a journal if a power failure left it incomplete.
//!
//! The pages of a batch reach the disk in any order. fjall drops a last batch whose end is missing, but reports damage
//! if the end exists and bytes within a long value are missing. This is not damage if nothing follows the batch: each
//! batch is written only after the sync of the one before it, so nothing has relied on the last one yet, or it is in a
//! table too. The mark of the last checkpoint, which the state must reach, verifies this (`consensus/src/apply/opening.rs`).

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

use super::creation::is_zero;
use super::journal_format::{journals, read_batch};

/// Truncates the newest journal in `directory` before its last batch if that is incomplete. Returns whether it was.
pub(super) fn cut_torn_batch(directory: &Path) -> io::Result<bool> {
    let Some(journal) = journals(directory)?.pop() else {
        return Ok(false);
    };
    let Some(start) = torn_batch(&fs::read(&journal)?) else {
        return Ok(false);
    };
    tracing::warn!(file = %journal.display(), offset = start, "incomplete last batch removed from the journal");
    let file = OpenOptions::new().write(true).open(&journal)?;
    file.set_len(start as u64)?;
    file.sync_all()?;
    Ok(true)
}

/// Start of the first batch with a wrong checksum, if its structure is complete and nothing follows it.
fn torn_batch(journal: &[u8]) -> Option<usize> {
    let mut rest = journal;
    loop {
        let start = journal.len() - rest.len();
        if !read_batch(&mut rest).ok()??.is_valid {
            return is_zero(rest).then_some(start);
        }
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::store::Store;
    use bytes::Bytes;

    use super::*;
    use crate::StoreOpenError;
    use crate::lsm::LsmStore;

    /// Returns incompressible bytes.
    fn noise(seed: u64) -> Bytes {
        let words = (0..4096_u64).map(|at| xxhash_rust::xxh3::xxh3_64_with_seed(&at.to_le_bytes(), seed));
        words.flat_map(u64::to_le_bytes).collect()
    }

    /// Creates a store with two batches, `a` and `b`, and a page of zeros within the value of `torn`.
    fn torn_store(torn: &str) -> tempfile::TempDir {
        let directory = tempfile::tempdir().expect("a directory");
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
        for (seed, key) in [(1, "a"), (2, "b")] {
            store
                .write(vec![(Bytes::from(key), Some(noise(seed)))])
                .expect("writes");
        }
        drop(store);
        let path = journals(directory.path()).expect("readable").pop().expect("a journal");
        let mut journal = fs::read(&path).expect("the journal");
        let value = noise(if torn == "a" { 1 } else { 2 });
        let within = journal
            .windows(64)
            .position(|window| window == &value[8192..8256])
            .expect("the value is stored as it is");
        journal[within..within + 4096].fill(0);
        fs::write(&path, journal).expect("writes");
        directory
    }

    #[test]
    fn a_last_batch_with_a_hole_is_dropped() {
        let directory = torn_store("b");
        let store = LsmStore::open(directory.path(), 1 << 20).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(store.get(b"a"), Ok(Some(noise(1))));
        assert_eq!(store.get(b"b"), Ok(None));
        store.write(vec![(Bytes::from("c"), Some(noise(3)))]).expect("writes");
        drop(store);
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens again");
        assert_eq!(store.get(b"c"), Ok(Some(noise(3))));
    }

    #[test]
    fn a_hole_before_a_later_batch_is_damage() {
        let directory = torn_store("a");
        let journal = || fs::read(directory.path().join("0.jnl")).expect("the journal");
        let before = journal();
        let error = LsmStore::open(directory.path(), 1 << 20).err().expect("refused");
        assert!(matches!(error, StoreOpenError::Damaged(_)), "{error}");
        assert!(journal() == before, "nothing is cut off");
    }
}
