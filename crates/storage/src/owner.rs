//! The file `state/owner`: the cluster that a state belongs to. It moves with the state, so a node notices the state of another cluster.
//!
//! It contains the cluster id (u64), the id of the founding (u64; 0 before it), and a CRC-32C of both; numbers are big-endian.

use std::path::Path;
use std::{fmt, io};

use bytes::Buf;

use crate::disk::Disk;
use crate::fatal::FatalError;
use crate::os_error::remedy;

/// Its path in the data directory.
pub const FILE: &str = "state/owner";

/// A cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The id that operators see.
    pub cluster_id: u64,
    /// Distinguishes clusters that were restored from the same backup. `None` if it is not founded yet, or not known.
    pub founding_id: Option<u64>,
}

impl Owner {
    /// Any founding of the cluster with this id.
    #[must_use]
    pub const fn of_cluster(cluster_id: u64) -> Self {
        Self {
            cluster_id,
            founding_id: None,
        }
    }

    /// The owner of the state in `data_dir`. `None` if the file is damaged or missing, as in the data of 0.6.
    #[must_use]
    pub fn read(disk: &dyn Disk, data_dir: &Path) -> Option<Self> {
        let bytes = disk.read(&data_dir.join(FILE)).ok()?;
        let mut fields = &bytes[..];
        let owner = Self {
            cluster_id: fields.try_get_u64().ok()?,
            founding_id: Some(fields.try_get_u64().ok()?).filter(|id| *id != 0),
        };
        (owner.encode() == bytes).then_some(owner)
    }

    /// Whether both may be the same cluster.
    #[must_use]
    pub fn matches(self, other: Self) -> bool {
        let foundings = self.founding_id.zip(other.founding_id);
        self.cluster_id == other.cluster_id && foundings.is_none_or(|(one, other)| one == other)
    }

    /// Records durably that the state in `data_dir` belongs to this cluster.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn claim(self, disk: &dyn Disk, data_dir: &Path) -> Result<(), FatalError> {
        if Self::read(disk, data_dir) == Some(self) {
            return Ok(());
        }
        let path = data_dir.join(FILE);
        let (state, temporary) = (path.parent().unwrap_or(data_dir), path.with_extension("new"));
        let write = || {
            disk.create_dir_all(state)?;
            let file = disk.open(&temporary, true)?;
            file.set_len(0)?;
            file.write_at(0, &self.encode())?;
            file.sync()?;
            drop(file);
            disk.rename(&temporary, &path)?;
            disk.sync_dir(state)
        };
        write().map_err(|error: io::Error| {
            let remedy = remedy(&error, &path);
            FatalError::Storage(format!("{} cannot be written: {error}{remedy}", path.display()))
        })
    }

    fn encode(self) -> Vec<u8> {
        let ids = [self.cluster_id, self.founding_id.unwrap_or(0)]
            .map(u64::to_be_bytes)
            .concat();
        [&ids[..], &crc32c::crc32c(&ids).to_be_bytes()].concat()
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster {:016x}", self.cluster_id)?;
        match self.founding_id.filter(|id| *id != self.cluster_id) {
            Some(id) => write!(f, " (founding {id:016x})"),
            None => Ok(()),
        }
    }
}
