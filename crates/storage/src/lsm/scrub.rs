//! Reads the files of a store again, and compares them with their checksums.
//!
//! fjall checks a block when it reads it, a journal only at the start, and a list of tables never. Meanwhile it writes and deletes these files, so
//! a difference counts only if the file is still in use afterwards.

use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_core::store::{SCRUB_STEP_BYTES, Scrub, StoreError};
use fjall::{Database, Keyspace, PersistMode};
use lsm_tree::{AbstractTree, Table};
use xxhash_rust::xxh3::Xxh3;

use super::creation::is_zero;
use super::error::{damage, read_error, store_error, table_error};
use super::journal_format::{journals, read_batch};
use super::lists::read_list;
use super::snapshot::files;
use crate::disk::{Disk, SystemDisk};
use crate::in_place;
use crate::os_error::is_unreadable;

/// Returns an lsm, unless it is closed. A pass takes hours, and must not keep replaced contents on the disk.
pub(super) type FindLsm = Arc<dyn Fn() -> Option<Keyspace> + Send + Sync>;

/// Begins a pass over the current tables of an lsm, and their list.
pub(super) fn of_lsm(find: &FindLsm) -> Scrub {
    let Some(lsm) = find() else {
        return Scrub::default();
    };
    let find_later = Arc::clone(find);
    let list = std::iter::once_with(move || find_later().map_or(Ok(0), |lsm| check_list(&lsm)));
    let version = lsm.tree.current_version();
    let tables = version.iter_tables().map(|table| {
        let find = Arc::clone(find);
        of_table(table, move |path| {
            find().is_some_and(|lsm| files(&lsm).iter().any(|file| file == path))
        })
    });
    Scrub::of_all(tables.chain([Scrub::new(0, list)]))
}

/// Compares the whole file of `table` with its checksum. A difference counts if the file `is_in_use` afterwards.
pub(super) fn of_table(table: &Table, is_in_use: impl Fn(&Path) -> bool + Send + 'static) -> Scrub {
    let (path, expected) = (table.path.to_path_buf(), table.checksum().into_u128());
    let (mut sum, mut at) = (Box::new(Xxh3::new()), 0);
    Scrub::of_file(table.metadata.file_size, move || {
        let error = match SystemDisk.read_uncached(&path, at, SCRUB_STEP_BYTES) {
            Ok(bytes) if !bytes.is_empty() => {
                sum.update(&bytes);
                at += bytes.len() as u64;
                return Ok(Some(bytes.len() as u64));
            }
            Ok(_) if sum.digest128() == expected => return Ok(None),
            Ok(_) => wrong_checksum(&path),
            Err(error) => unreadable(&path, error),
        };
        if is_in_use(&path) { Err(error) } else { Ok(None) }
    })
}

/// Checks the list of tables, and has a damaged one replaced from memory.
fn check_list(lsm: &Keyspace) -> Result<u64, StoreError> {
    let read = || read_list(lsm.path()).map(|[_, (_, list)]| list.len() as u64);
    match read() {
        Err(error) if is_unreadable(&error) && lsm.path().exists() => {
            // Any change of the tables writes a new list, also an empty change.
            lsm.tree.register_tables(&[], None, None, &[], 0).map_err(table_error)?;
            let bytes = read().map_err(|error| unreadable(lsm.path(), error))?;
            in_place::report(
                lsm.path(),
                &format_args!("its list of tables was written again ({error})"),
            );
            Ok(bytes)
        }
        read => read.map_err(|error| unreadable(lsm.path(), error)),
    }
}

/// Begins a pass over the journals in `directory`. They contain all of a small state.
pub(super) fn of_journals(database: &Database, directory: &Path) -> Scrub {
    let paths = match journals(directory) {
        Ok(paths) => paths,
        Err(error) => return Scrub::new(0, [Err(unreadable(directory, error))].into_iter()),
    };
    Scrub::of_all(paths.into_iter().map(|path| {
        let (database, mut at) = (database.clone(), 0);
        Scrub::of_file(
            path.metadata().map_or(0, |file| file.len()),
            move || match check_batches(&database, &path, at) {
                Ok(bytes) => {
                    at += bytes;
                    Ok((bytes > 0).then_some(bytes))
                }
                Err(_) if !path.exists() => Ok(None),
                Err(error) => Err(error),
            },
        )
    }))
}

/// Checks the next batches of a journal, and returns their size: 0 at its end.
fn check_batches(database: &Database, path: &Path, at: u64) -> Result<u64, StoreError> {
    let valid_bytes = || {
        let (mut journal, mut bytes) = (uncached(path, at), 0);
        while bytes < SCRUB_STEP_BYTES as u64 / 2 {
            match read_batch(&mut journal).map_err(|error| unreadable(path, error))? {
                Some(batch) if batch.is_valid => bytes += batch.bytes,
                _ => break,
            }
        }
        Ok(bytes)
    };
    let bytes = valid_bytes()?;
    if bytes > 0 {
        return Ok(bytes);
    }
    let rest = SystemDisk.read_uncached(path, at, SCRUB_STEP_BYTES);
    if is_zero(&rest.map_err(|error| unreadable(path, error))?) {
        return Ok(0);
    }
    // Waits for the batch that may have been written meanwhile.
    database.persist(PersistMode::Buffer).map_err(store_error)?;
    match valid_bytes()? {
        0 => Err(damage(format_args!(
            "{} has no valid batch at byte {at}",
            path.display()
        ))),
        bytes => Ok(bytes),
    }
}

fn wrong_checksum(path: &Path) -> StoreError {
    damage(format_args!("{} has a wrong checksum", path.display()))
}

pub(super) fn unreadable(path: &Path, error: io::Error) -> StoreError {
    StoreError(format!("{} in {}", read_error(error.into()).0, path.display()))
}

fn uncached(path: &Path, at: u64) -> impl Read {
    BufReader::with_capacity(SCRUB_STEP_BYTES, Uncached(path.to_owned(), at))
}

/// A file, with the offset of the next read.
struct Uncached(PathBuf, u64);

impl Read for Uncached {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = SystemDisk.read_uncached(&self.0, self.1, buffer.len())?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        self.1 += bytes.len() as u64;
        Ok(bytes.len())
    }
}

#[cfg(test)]
#[path = "scrub_test.rs"]
mod scrub_test;
