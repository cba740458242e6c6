//! Hides the end of a journal from fjall if that is no valid batch, and keeps it until the store is written.
//!
//! fjall cuts a journal at the first byte that it cannot parse. That is right for a last batch that a power failure has left incomplete: each
//! batch is written only after the sync of the one before it, so nothing has relied on that one yet, or it is in a table too. But damage looks
//! the same, and only the checks of the opened state tell them apart (`consensus/src/apply/opening.rs`).
//!
//! So fjall gets a copy of the valid batches, and the journal `N.jnl` is renamed to `uncut-N-LENGTH`, with the length of that copy. The first
//! write deletes it. Without a write it returns to its place, when the store is closed or opened again.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use super::creation::is_zero;
use super::foreign::entries;
use super::journal_format::{MAGIC, journals, read_batch};
use crate::disk::{Disk, SystemDisk};

/// The beginning of the name of a journal that is kept.
pub(super) const UNCUT: &str = "uncut-";
const COPY: &str = "cut.new";
const PIECE_BYTES: usize = 256 * 1024;

/// A journal whose place a shorter copy has taken. Dropping this puts it back, unless it was [discarded](Self::discard).
pub(super) struct Uncut {
    directory: PathBuf,
    path: PathBuf,
}

impl Uncut {
    /// Checks the journals of the closed store in `directory`, which may not exist, and replaces the newest if its end is invalid.
    ///
    /// # Errors
    /// An invalid batch is not the last one, or an I/O call failed.
    pub(super) fn set_aside(directory: &Path) -> io::Result<Option<Self>> {
        if !directory.is_dir() {
            return Ok(None);
        }
        put_back(directory)?;
        let journals = journals(directory)?;
        for journal in &journals {
            let (valid_bytes, end) = scan(journal)?;
            match end {
                End::Clean => {}
                End::Torn if Some(journal) == journals.last() => return Self::cut(directory, journal, valid_bytes),
                End::Torn | End::Hole => {
                    let reason = format!("{} has no valid batch at byte {valid_bytes}", journal.display());
                    return Err(io::Error::other(reason));
                }
            }
        }
        Ok(None)
    }

    fn cut(directory: &Path, journal: &Path, valid_bytes: u64) -> io::Result<Option<Self>> {
        tracing::warn!(file = %journal.display(), offset = valid_bytes, "the journal ends with an incomplete batch; ignoring it");
        let copy = directory.join(COPY);
        let copied = File::create(&copy).and_then(|mut file| {
            io::copy(&mut File::open(journal)?.take(valid_bytes), &mut file)?;
            file.sync_all()
        });
        if let Err(error) = copied {
            let _ = fs::remove_file(&copy);
            // The full disk has interrupted that batch, and must not prevent the start.
            let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
            return match is_full && !has_end_of_batch(journal, valid_bytes)? {
                true => Ok(None),
                false => Err(error),
            };
        }
        let number = journal.file_stem().unwrap_or_default().display();
        let uncut = Self {
            directory: directory.to_owned(),
            path: directory.join(format!("{UNCUT}{number}-{valid_bytes}")),
        };
        fs::rename(journal, &uncut.path)?;
        fs::rename(&copy, journal)?;
        SystemDisk.sync_dir(directory)?;
        Ok(Some(uncut))
    }

    /// Deletes the journal. Must precede the first write to its copy.
    pub(super) fn discard(&self) -> io::Result<()> {
        fs::remove_file(&self.path)?;
        SystemDisk.sync_dir(&self.directory)
    }
}

impl Drop for Uncut {
    fn drop(&mut self) {
        // After an error, the next opening does it.
        let _ = put_back(&self.directory);
    }
}

/// Returns a journal that is kept in `directory` to its place. Deletes it instead if the store was written since, by an earlier version.
fn put_back(directory: &Path) -> io::Result<()> {
    for entry in entries(directory)? {
        let name = entry.file_name();
        let Some((number, copied_bytes)) = name.to_str().and_then(parse_name) else {
            continue;
        };
        let journal = directory.join(format!("{number}.jnl"));
        let is_unwritten = match journals(directory)?.pop() {
            Some(newest) if newest == journal => scan(&journal)?.0 <= copied_bytes,
            // A crash between the two renames leaves no journal with this number, and no later one.
            newest => newest.and_then(|newest| newest.file_stem()?.to_str()?.parse::<u64>().ok()) < Some(number),
        };
        match is_unwritten {
            true => fs::rename(entry.path(), journal)?,
            false => fs::remove_file(entry.path())?,
        }
        SystemDisk.sync_dir(directory)?;
    }
    Ok(())
}

fn parse_name(name: &str) -> Option<(u64, u64)> {
    let (number, bytes) = name.strip_prefix(UNCUT)?.split_once('-')?;
    Some((number.parse().ok()?, bytes.parse().ok()?))
}

/// The bytes that follow the valid batches of a journal.
enum End {
    /// None, or zeros.
    Clean,
    /// They may be one incomplete batch.
    Torn,
    /// A batch with a wrong checksum, and more after it.
    Hole,
}

/// The length of the valid batches at the start of `journal`, and what follows them.
fn scan(journal: &Path) -> io::Result<(u64, End)> {
    let (mut reader, mut valid_bytes) = (BufReader::with_capacity(PIECE_BYTES, File::open(journal)?), 0);
    let end = loop {
        match read_batch(&mut reader)? {
            Some(batch) if batch.is_valid => valid_bytes += batch.bytes,
            Some(_) if has_only_zeros(&mut reader)? => break End::Torn,
            Some(_) => break End::Hole,
            None => {
                reader.seek(SeekFrom::Start(valid_bytes))?;
                break if has_only_zeros(&mut reader)? {
                    End::Clean
                } else {
                    End::Torn
                };
            }
        }
    };
    Ok((valid_bytes, end))
}

fn has_only_zeros(reader: &mut impl BufRead) -> io::Result<bool> {
    loop {
        let piece = reader.fill_buf()?;
        if piece.is_empty() || !is_zero(piece) {
            return Ok(piece.is_empty());
        }
        let bytes = piece.len();
        reader.consume(bytes);
    }
}

fn has_end_of_batch(journal: &Path, from: u64) -> io::Result<bool> {
    let bytes = fs::read(journal)?;
    Ok(bytes
        .windows(MAGIC.len())
        .skip(from as usize)
        .any(|window| window == MAGIC))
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

    #[test]
    fn a_journal_is_cut_only_by_a_write_also_after_a_crash() {
        let directory = torn_store("b");
        let (path, crashed) = (directory.path().join("0.jnl"), directory.path().join("crashed"));
        let before = fs::read(&path).expect("the journal");
        let open = || LsmStore::open(directory.path(), 1 << 20).expect("opens");
        let kept = || {
            let names = entries(directory.path()).expect("readable").into_iter();
            names
                .map(|entry| entry.path())
                .find(|path| path.to_string_lossy().contains(UNCUT))
        };
        drop(open());
        assert!(fs::read(&path).expect("the journal") == before && kept().is_none());

        // As a process leaves it that is killed after both renames, or between them.
        for has_copy in [true, false] {
            let store = open();
            let uncut = kept().expect("the whole journal");
            fs::rename(&uncut, &crashed).expect("renames");
            drop(store);
            fs::rename(&crashed, &uncut).expect("renames");
            if !has_copy {
                fs::remove_file(&path).expect("removes");
            }
            drop(open());
            assert!(fs::read(&path).expect("the journal") == before && kept().is_none());
        }

        // An earlier version writes without deleting it.
        let store = open();
        let uncut = kept().expect("the whole journal");
        store.write(vec![(Bytes::from("c"), Some(noise(3)))]).expect("writes");
        drop(store);
        assert_eq!(kept(), None);
        fs::write(uncut, before).expect("writes");
        assert_eq!(open().get(b"c"), Ok(Some(noise(3))));
        assert_eq!(kept(), None);
    }
}
