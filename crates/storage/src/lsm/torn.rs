//! Removes the last batch of a journal if a power failure left it incomplete.
//!
//! The pages of a batch reach the disk in any order. fjall drops a last batch whose end is missing, but reports damage
//! if the end exists and bytes within a long value are missing. This is not damage if nothing follows the batch: each
//! batch is written only after the sync of the one before it, so nothing has relied on the last one yet, or it is in a
//! table too. The mark of the last checkpoint, which the state must reach, verifies this (`consensus/src/apply/opening.rs`).
//!
//! Journals of fjall 3 (`journal/entry.rs` there), numbers little-endian:
//!
//! | tag | name | rest |
//! |---|---|---|
//! | 1 | start | items u32, sequence number u64 |
//! | 2 | item | type u8, compression u8, keyspace u64, key length u16, value length u32, stored length u32, key, stored value |
//! | 3 | end | XXH3 of all items u64, magic `FJL\x03` |
//! | 4 | clear | keyspace u64 |

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3;

use super::creation::is_zero;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;

const START_BYTES: usize = 13;
const ITEM_HEADER_BYTES: usize = 21;
const END_BYTES: usize = 13;
const CLEAR_BYTES: usize = 9;

/// Truncates the newest journal in `directory` before its last batch if that is incomplete. Returns whether it was.
pub(super) fn cut_torn_batch(directory: &Path) -> io::Result<bool> {
    let Some(journal) = newest_journal(directory)? else {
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

fn newest_journal(directory: &Path) -> io::Result<Option<PathBuf>> {
    let mut newest = None;
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.strip_suffix(".jnl")?.parse::<u64>().ok());
        newest = newest.max(number.map(|number| (number, path)));
    }
    Ok(newest.map(|(_, path)| path))
}

/// Start of the first batch with a wrong checksum, if its structure is complete and nothing follows it.
fn torn_batch(journal: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        let start = at;
        let (end, is_valid) = read_batch(journal, start)?;
        at = end;
        if !is_valid {
            return is_zero(&journal[end..]).then_some(start);
        }
    }
}

/// The end of the batch at `start`, and whether its checksum is correct. `None` if the structure is incomplete.
fn read_batch(journal: &[u8], start: usize) -> Option<(usize, bool)> {
    let header = journal.get(start..start + START_BYTES)?;
    let mut items_left = match header[0] {
        START => i64::from(u32_at(header, 1)),
        _ => return None,
    };
    let mut sum = Xxh3::new();
    let mut at = start + START_BYTES;
    loop {
        let rest = &journal[at..];
        let bytes = match *rest.first()? {
            ITEM => {
                let header = rest.get(..ITEM_HEADER_BYTES)?;
                let key_bytes = usize::from(u16::from_le_bytes([header[11], header[12]]));
                ITEM_HEADER_BYTES + key_bytes + u32_at(header, 17) as usize
            }
            CLEAR => CLEAR_BYTES,
            END => {
                let end = rest.get(..END_BYTES)?;
                let is_valid = items_left == 0 && end[1..9] == sum.digest().to_le_bytes();
                return Some((at + END_BYTES, is_valid));
            }
            _ => return None,
        };
        sum.update(rest.get(..bytes)?);
        at += bytes;
        items_left -= 1;
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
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
        let path = newest_journal(directory.path()).expect("readable").expect("a journal");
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
