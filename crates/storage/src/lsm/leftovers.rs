//! Removes the deleted tables that a file system has kept under another name.
//!
//! NFS and FUSE rename a file that is deleted while it is open. If the machine fails before it is closed, the file stays, and fjall
//! refuses to open a store with a name that it cannot parse.

use std::path::Path;
use std::{fs, io};

use super::creation::KEYSPACES;

const PREFIXES: [&str; 2] = [".nfs", ".fuse_hidden"];

/// Removes them from the store in `directory`, which may not exist.
pub(super) fn remove(directory: &Path) -> io::Result<()> {
    for keyspace in entries(&directory.join(KEYSPACES))? {
        for file in entries(&keyspace.path().join("tables"))? {
            if PREFIXES
                .iter()
                .any(|prefix| file.file_name().to_string_lossy().starts_with(prefix))
            {
                fs::remove_file(file.path())?;
                tracing::info!(file = %file.path().display(), "remains of a deleted table removed");
            }
        }
    }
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
