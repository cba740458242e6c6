//! The list of the tables that partitions must have. Without it, a store that has lost a file would open, and lack its rows.
//!
//! A table is listed once it is durable, and deleted only after a list without it is durable. So a crash may leave tables that are not
//! listed, but no read depends on those.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use fjall::Keyspace;

use super::folder::PartitionTable;

/// A file with one name on each line. It is in the folder of the main lsm, so that it is not lost together with the tables.
pub(super) struct List(PathBuf);

impl List {
    pub(super) fn of(main: &Keyspace) -> Self {
        Self(main.path().join("partition-tables"))
    }

    /// Fails if a listed table is not among the `tables` of `folder`.
    pub(super) fn check(&self, folder: &Path, tables: &[Arc<PartitionTable>]) -> io::Result<()> {
        let listed = match fs::read_to_string(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            listed => listed?,
        };
        let found = BTreeSet::from_iter(tables.iter().map(|table| table.name()));
        match listed.lines().find(|name| !found.contains(name)) {
            Some(name) => Err(io::Error::other(format!(
                "{} is missing, although {} lists it",
                folder.join(name).display(),
                self.0.display()
            ))),
            None => Ok(()),
        }
    }

    /// Replaces the list durably.
    pub(super) fn write(&self, tables: &[Arc<PartitionTable>]) -> io::Result<()> {
        let text = String::from_iter(tables.iter().flat_map(|table| [table.name(), "\n"]));
        lsm_tree::file::rewrite_atomic(&self.0, text.as_bytes())
    }
}
