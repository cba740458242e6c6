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
use crate::disk::SystemDisk;
use crate::in_place::{self, is_within_one_bit};
use crate::os_error::is_unreadable;

/// A file with one name on each line. It is in the folder of the main lsm, so that it is not lost together with the tables.
pub(super) struct List(PathBuf);

impl List {
    pub(super) fn of(main: &Keyspace) -> Self {
        Self(main.path().join("partition-tables"))
    }

    /// Fails if a listed table is not among the `tables` of `folder`. Each name contains a checksum, so one that differs from a table's in a single bit
    /// is that table's, and is corrected.
    pub(super) fn check(&self, folder: &Path, tables: &[Arc<PartitionTable>]) -> io::Result<()> {
        let listed = match fs::read(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            listed => listed?,
        };
        let lines = BTreeSet::from_iter(tables.iter().map(|table| [table.name().as_bytes(), b"\n"].concat()));
        let mut sound = Vec::new();
        while let Some(rest) = listed.get(sound.len()..).filter(|rest| !rest.is_empty()) {
            let line = rest.split_inclusive(|byte| *byte == b'\n').next().unwrap_or(rest);
            let is_near = |one: &&Vec<u8>| rest.get(..one.len()).is_some_and(|found| is_within_one_bit(found, one));
            let Some(line) = lines.get(line).or_else(|| lines.iter().find(is_near)) else {
                return Err(io::Error::other(format!(
                    "{} is missing, although {} lists it",
                    folder.join(String::from_utf8_lossy(line).trim_end()).display(),
                    self.0.display()
                )));
            };
            sound.extend(line);
        }
        if sound != listed {
            in_place::restore(&SystemDisk, &self.0, &sound)?;
        }
        Ok(())
    }

    /// Replaces the list if it is damaged. After a crash it may lack some of the `tables`.
    pub(super) fn scrub(&self, tables: &[Arc<PartitionTable>]) -> io::Result<()> {
        let names = BTreeSet::from_iter(tables.iter().map(|table| table.name().as_bytes()));
        let is_sound = |line: &[u8]| line.strip_suffix(b"\n").is_some_and(|name| names.contains(name));
        match in_place::read(&SystemDisk, &self.0) {
            Ok(listed) if listed.split_inclusive(|byte| *byte == b'\n').all(is_sound) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) if !is_unreadable(&error) => return Err(error),
            _ => self.write(tables)?,
        }
        in_place::report(&self.0, &"it had wrong bytes, and was written again");
        Ok(())
    }

    /// Replaces the list durably.
    pub(super) fn write(&self, tables: &[Arc<PartitionTable>]) -> io::Result<()> {
        let text = String::from_iter(tables.iter().flat_map(|table| [table.name(), "\n"]));
        lsm_tree::file::rewrite_atomic(&self.0, text.as_bytes())
    }
}
