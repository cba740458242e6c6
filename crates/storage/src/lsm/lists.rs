//! The small files that describe a store: the marker of its format, the list of tables of each lsm, and the catalog of the lsms.
//!
//! The folder of an lsm has its list in `vN`. The file `current` there contains N (u64), the XXH3 of the list (u128), and a zero. fjall checks
//! neither. It deletes each table that a damaged list does not name, each lsm without that pointer, and all lsms if the catalog is lost.

use std::path::{Path, PathBuf};
use std::{fs, io};

use banyan_core::store::StoreError;
use bytes::Buf;
use lsm_tree::file::TABLES_FOLDER;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128;

use super::creation::{KEYSPACES, VERSION};
use super::error::damage;
use super::foreign::entries;
use super::scrub::unreadable;
use crate::disk::{Disk, SystemDisk};
use crate::in_place::{self, is_within_one_bit};
use crate::os_error::is_unreadable;

pub(super) const POINTER: &str = "current";
/// The contents of [`VERSION`] in every version of Banyan.
const FORMAT: &[u8] = b"FJL\x03";
/// The number of the lsm in which fjall stores the names and options of the others.
pub(super) const CATALOG: &str = "0";

/// Files with their contents.
type Files = Vec<(PathBuf, Vec<u8>)>;

/// Checks the closed store in `directory`, which may not exist. A single wrong bit in a marker or a pointer is corrected, and a lost
/// pointer is written again, since the right contents are known.
///
/// # Errors
/// A list is damaged, the catalog is lost, or an I/O call failed.
pub(super) fn check_at_start(directory: &Path) -> io::Result<()> {
    let marker = directory.join(VERSION);
    if fs::read(&marker).is_ok_and(|found| found != FORMAT && is_within_one_bit(&found, FORMAT)) {
        in_place::restore(&SystemDisk, &marker, FORMAT)?;
    }
    let lsms = entries(&directory.join(KEYSPACES))?;
    for lsm in &lsms {
        let (folder, path) = (lsm.path(), lsm.path().join(POINTER));
        if !path.exists() {
            restore_pointer(&folder)?;
            continue;
        }
        let Err(error) = read_list(&folder) else { continue };
        let found = fs::read(&path)?;
        let mut pointers = lists_in(&folder)?.map(|(number, list)| pointer_to(number, &list));
        let nearest = pointers.find(|pointer| is_within_one_bit(pointer, &found));
        in_place::restore(&SystemDisk, &path, &nearest.ok_or(error)?)?;
    }
    let catalog = directory.join(KEYSPACES).join(CATALOG).join(POINTER);
    let has_tables = |lsm: &fs::DirEntry| entries(&lsm.path().join(TABLES_FOLDER)).is_ok_and(|all| !all.is_empty());
    match !catalog.exists() && lsms.iter().any(has_tables) {
        true => Err(io::Error::other(format!("{} is missing", catalog.display()))),
        false => Ok(()),
    }
}

/// Points to the newest list in `folder`, if that has tables and all exist. Otherwise the creation or the removal of this lsm was
/// interrupted, and fjall ends it.
fn restore_pointer(folder: &Path) -> io::Result<()> {
    let Some((number, list)) = lists_in(folder)?.max() else {
        return Ok(());
    };
    let exists = |(table, _): &(u64, u128)| folder.join(TABLES_FOLDER).join(table.to_string()).exists();
    if tables_of(&list).is_some_and(|tables| !tables.is_empty() && tables.iter().all(exists)) {
        let (path, temporary) = (folder.join(POINTER), folder.join("current.new"));
        fs::write(&temporary, pointer_to(number, &list))?;
        fs::File::open(&temporary)?.sync_all()?;
        fs::rename(&temporary, &path)?;
        SystemDisk.sync_dir(folder)?;
        in_place::report(&path, &"it was missing, and was written again");
    }
    Ok(())
}

/// The number and the contents of each readable list in `folder`.
fn lists_in(folder: &Path) -> io::Result<impl Iterator<Item = (u64, Vec<u8>)>> {
    Ok(entries(folder)?.into_iter().filter_map(|list| {
        let number = list.file_name().to_str()?.strip_prefix('v')?.parse().ok()?;
        Some((number, fs::read(list.path()).ok()?))
    }))
}

fn pointer_to(number: u64, list: &[u8]) -> Vec<u8> {
    [&number.to_le_bytes()[..], &xxh3_128(list).to_le_bytes(), &[0]].concat()
}

/// Reads the pointer and the list of the lsm in `folder` from the device. It may be open.
pub(super) fn read_list(folder: &Path) -> io::Result<[(PathBuf, Vec<u8>); 2]> {
    let pointer_path = folder.join(POINTER);
    loop {
        let pointer = in_place::read(&SystemDisk, &pointer_path)?;
        let number = pointer.first_chunk().map_or(0, |number| u64::from_le_bytes(*number));
        let path = folder.join(format!("v{number}"));
        match in_place::read(&SystemDisk, &path) {
            Ok(list) if pointer_to(number, &list) == pointer => return Ok([(pointer_path, pointer), (path, list)]),
            Err(error) if !is_unreadable(&error) => return Err(error),
            _ if in_place::read(&SystemDisk, &pointer_path)? != pointer => {}
            _ => {
                let (path, pointer_path) = (path.display(), pointer_path.display());
                return Err(io::Error::other(format!(
                    "{path} does not match the checksum in {pointer_path}"
                )));
            }
        }
    }
}

/// The marker and the catalog of an open store. fjall reads them only at a start, and cannot write them again, so their few kilobytes are kept in
/// memory.
pub(super) struct Catalog {
    directory: PathBuf,
    /// The last sound files of the catalog, its pointer first.
    sound: Mutex<Files>,
}

impl Catalog {
    pub(super) fn of(directory: &Path) -> Self {
        let catalog = Self {
            directory: directory.to_owned(),
            sound: Mutex::default(),
        };
        // The scrub reports damage.
        *catalog.sound.lock() = catalog.read().unwrap_or_default();
        catalog
    }

    /// Restores damaged files, unless the catalog has changed since they were last sound.
    pub(super) fn scrub(&self) -> Result<u64, StoreError> {
        let restore = |path: &Path, bytes: &[u8]| {
            in_place::restore(&SystemDisk, path, bytes).map_err(|error| unreadable(path, error))
        };
        restore(&self.directory.join(VERSION), FORMAT)?;
        let (mut sound, folder) = (self.sound.lock(), self.folder());
        let pointer = || fs::read(folder.join(POINTER)).map_err(|error| unreadable(&folder, error));
        let before = pointer()?;
        match self.read() {
            Ok(files) => *sound = files,
            Err(error) if !is_unreadable(&error) => return Err(unreadable(&folder, error)),
            Err(_) if pointer()? != before => {}
            Err(_)
                if sound
                    .first()
                    .is_some_and(|(_, known)| is_within_one_bit(known, &before)) =>
            {
                sound.iter().try_for_each(|(path, bytes)| restore(path, bytes))?;
            }
            Err(error) => return Err(damage(error)),
        }
        Ok(0)
    }

    fn folder(&self) -> PathBuf {
        self.directory.join(KEYSPACES).join(CATALOG)
    }

    fn read(&self) -> io::Result<Files> {
        let [pointer, list] = read_list(&self.folder())?;
        let tables =
            tables_of(&list.1).ok_or_else(|| io::Error::other(format!("{} is malformed", list.0.display())))?;
        let mut files = vec![pointer, list];
        for (number, checksum) in tables {
            let path = self.folder().join(TABLES_FOLDER).join(number.to_string());
            match in_place::read(&SystemDisk, &path) {
                Ok(bytes) if xxh3_128(&bytes) == checksum => files.push((path, bytes)),
                Err(error) if !is_unreadable(&error) => return Err(error),
                _ => return Err(io::Error::other(format!("{} has a wrong checksum", path.display()))),
            }
        }
        Ok(files)
    }
}

/// Number and checksum of each table in `list`.
///
/// Its section `tables` has a count of levels (u8), for each level a count of runs (u8), for each run a count of tables (u32), and for each table its
/// number (u64), a zero, its checksum (u128) and a sequence number (u64).
fn tables_of(list: &[u8]) -> Option<Vec<(u64, u128)>> {
    let archive = sfa::Reader::from_reader(&mut io::Cursor::new(list)).ok()?;
    let mut rest = list.get(archive.toc().section(b"tables")?.pos() as usize..)?;
    let mut tables = Vec::new();
    for _level in 0..rest.try_get_u8().ok()? {
        for _run in 0..rest.try_get_u8().ok()? {
            for _table in 0..rest.try_get_u32_le().ok()? {
                let (number, _, checksum) = (rest.try_get_u64_le(), rest.try_get_u8(), rest.try_get_u128_le());
                rest.try_get_u64_le().ok()?;
                tables.push((number.ok()?, checksum.ok()?));
            }
        }
    }
    Some(tables)
}
