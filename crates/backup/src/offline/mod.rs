//! Offline operations on data directories: create a new one from a backup, or from the data of the one remaining node
//! of a lost cluster.
//!
//! | module | responsibility |
//! |---|---|
//! | `place`, `owner` | check the directory, and work in it as its owner |
//! | `new_dir` | builds the files of a new cluster |
//! | `switch` | puts them in their place, safely against a crash |
//! | [`paused`] | the jobs that the new cluster pauses |
//! | [`restore`] | creates a data directory from a backup |
//! | [`recover`] | replaces the contents of one, for a cluster of this node only |
//!
//! Both create a *new cluster*. Its id is new, so that no node of the old cluster can be mistaken for a member. Its log
//! begins after the state, with the new membership. The rows of the state are those of the old cluster, including
//! origins and open connections, so its digest is the same. The first entries of the new cluster close connections that
//! no longer exist.

pub mod accounts;
mod data_directory;
pub mod new_dir;
mod owner;
pub mod paused;
pub mod recover;
pub mod restore;
mod switch;

#[cfg(test)]
mod offline_test;

use std::io;
use std::path::PathBuf;

use banyan_core::keyspace::FormatError;
use banyan_core::state::OpenError;
use banyan_core::store::StoreError;
use banyan_storage::StoreOpenError;
use banyan_storage::data_dir::DataDirError;
use banyan_storage::log::LogError;

pub use self::data_directory::Shortage;
use crate::BackupError;

/// Why the operation failed. No existing data is lost.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The request is invalid.
    #[error("{0}")]
    Refused(String),
    /// The directory for a restore is not empty; with the first names in it.
    #[error(
        "{0} is not empty, and a restore overwrites nothing: move its contents elsewhere, or choose another data directory"
    )]
    Exists(String),
    /// A recovery has failed while it moved files.
    #[error("{0}; the recovery is unfinished, and the node does not start: remove the cause, then repeat the command")]
    Interrupted(Box<Self>),
    /// The backup cannot be used.
    #[error("the snapshot {0}")]
    Backup(#[from] BackupError),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log cannot be used.
    #[error("{}{}", .0, .0.remedy())]
    Log(#[from] LogError),
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreOpenError),
    /// The stored data cannot be used.
    #[error("{0}")]
    Damaged(String),
    /// An I/O call failed.
    #[error("{path}: {error}")]
    Io {
        /// Path of the failed call.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
}

impl OfflineError {
    fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |error| Self::Io { path, error }
    }
}

impl From<StoreError> for OfflineError {
    fn from(error: StoreError) -> Self {
        Self::Damaged(error.to_string())
    }
}

impl From<FormatError> for OfflineError {
    fn from(error: FormatError) -> Self {
        Self::Damaged(error.to_string())
    }
}

impl From<OpenError> for OfflineError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Level(unknown) => Self::Refused(format!(
                "the data has feature level {}, and this banyanctl supports up to {}: install a newer banyanctl, of the \
                 node's version",
                unknown.level, unknown.known
            )),
            error => Self::Damaged(error.to_string()),
        }
    }
}

/// Size of the block cache, bytes. It is small because each row is read only once.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;
