//! Clears the folders of fjall of files that are not its own.
//!
//! fjall refuses to open a store with a name that it cannot parse, or panics. Such names come from other programs: a NAS adds the folder `@eaDir`
//! everywhere, macOS a file `._NAME` for each file. They are moved aside. NFS and FUSE rename a file that is deleted while it is open, and it
//! stays if the machine fails before it is closed. Those are removed.

use std::ffi::OsStr;
use std::path::Path;
use std::{fs, io};

use lsm_tree::file::TABLES_FOLDER;

use super::creation::KEYSPACES;

const LEFTOVER_PREFIXES: [&str; 2] = [".nfs", ".fuse_hidden"];
/// The folder of a store that takes the files of other programs.
const ASIDE: &str = "foreign";

/// Clears the store in `directory`, which may not exist.
pub(super) fn clear(directory: &Path) -> io::Result<()> {
    for entry in entries(directory)? {
        let path = entry.path();
        let is_taken_for_journal = path.extension().is_some_and(|end| end.eq_ignore_ascii_case("jnl"));
        if is_taken_for_journal && !is_journal(&entry) {
            move_aside(directory, &path)?;
        }
    }
    for keyspace in entries(&directory.join(KEYSPACES))? {
        if !is_number(&keyspace.file_name()) {
            move_aside(directory, &keyspace.path())?;
            continue;
        }
        for file in entries(&keyspace.path().join(TABLES_FOLDER))? {
            if is_leftover(&file.file_name()) {
                fs::remove_file(file.path())?;
                tracing::info!(file = %file.path().display(), "remains of a deleted table removed");
            } else if !is_number(&file.file_name()) || file.path().is_dir() {
                move_aside(directory, &file.path())?;
            }
        }
    }
    Ok(())
}

pub(super) fn is_number(name: &OsStr) -> bool {
    name.to_str().is_some_and(|name| name.parse::<u64>().is_ok())
}

pub(super) fn is_journal(entry: &fs::DirEntry) -> bool {
    let path = entry.path();
    path.extension().is_some_and(|end| end == "jnl") && path.file_stem().is_some_and(is_number) && !path.is_dir()
}

/// Whether a file of this name is a deleted table.
pub(super) fn is_leftover(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    LEFTOVER_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn move_aside(directory: &Path, path: &Path) -> io::Result<()> {
    let (aside, name) = (directory.join(ASIDE), path.file_name().unwrap_or_default());
    let mut places = (1_u64..).map(|number| aside.join(format!("{number}-{}", name.display())));
    let place = places
        .find(|place| place.symlink_metadata().is_err())
        .unwrap_or_default();
    let moved = fs::create_dir_all(&aside).and_then(|()| fs::rename(path, &place));
    // The error must stay that of the system, which is no damage.
    moved.inspect_err(|error| {
        tracing::error!(file = %path.display(), %error, "cannot move a file of another program out of the store; remove it");
    })?;
    tracing::warn!(file = %path.display(), to = %place.display(), "file of another program moved out of the store");
    Ok(())
}

/// The entries of `directory`; none if it does not exist.
pub(super) fn entries(directory: &Path) -> io::Result<Vec<fs::DirEntry>> {
    match fs::read_dir(directory) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::store::Store;

    use super::*;
    use crate::lsm::LsmStore;

    #[test]
    fn a_store_opens_with_the_remains_of_a_deleted_table() {
        let directory = tempfile::tempdir().unwrap();
        let open = || LsmStore::open(directory.path(), 1 << 20).unwrap();
        open().write(vec![("key".into(), Some("value".into()))]).unwrap();
        for keyspace in entries(&directory.path().join(KEYSPACES)).unwrap() {
            fs::write(keyspace.path().join("tables/.nfs000000000012d68700000001"), "table").unwrap();
        }
        assert_eq!(open().get(b"key").unwrap(), Some("value".into()));
    }
}
