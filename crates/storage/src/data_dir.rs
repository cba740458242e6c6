//! The data directory: its lock, which allows one process at a time, and the node id that belongs to it.
//!
//! | name | contents |
//! |---|---|
//! | `lock` | the pid of the process that has it open, or had it last; locked while a node runs |
//! | `node-id` | the node id, decimal, one line; written once. During a restore or recovery: its step, see `offline/switch.rs` |

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use banyan_runtime::files::text::{SMALL_BYTES_MAX, TextError};
use banyan_runtime::files::{private, text};

use crate::disk::FileLock;
use crate::identity;
use crate::os_error::remedy;

const LOCK: &str = "lock";
pub(crate) const NODE_ID: &str = "node-id";
/// The directories with values and hashes.
pub const PARTS: [&str; 3] = ["log", "state", "views"];
/// Beginning of `node-id` during a restore.
pub const RESTORING: &str = "unfinished restore";
/// Beginning of `node-id` while a recovery moves files.
pub const RECOVERING: &str = "unfinished recovery";

/// An open data directory. No other process can open it until this is dropped.
#[derive(Debug)]
pub struct DataDir {
    node_id: Option<u64>,
    _lock: FileLock,
}

/// Why a data directory could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has the directory open. Exit code 3.
    #[error("data directory {path} is in use by process {pid}; stop it, or choose another data_dir")]
    InUse {
        /// The directory.
        path: PathBuf,
        /// Pid from the lock file.
        pid: String,
    },
    /// The directory belongs to another node than `node_id` in the settings. Exit code 2.
    #[error(
        "data directory {path} belongs to node {kept}, but the settings say `node_id = {given}`; write `node_id = {kept}`, \
         or set another `data_dir` for node {given}"
    )]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The node id stored in the directory.
        kept: u64,
        /// The node id in the settings.
        given: u64,
    },
    /// The stored node id is invalid. Exit code 3.
    #[error("{0} does not contain a node id; the directory is damaged or belongs to another program")]
    Damaged(PathBuf),
    /// The log belongs to another cluster. Exit code 3.
    #[error(
        "the data directory is damaged: {0}/log belongs to another cluster than the files `cluster-id` and `founding` beside it. Put \
         this node's own files back. If they are lost, give it an empty data directory and replace the member, or restore a backup"
    )]
    ForeignLog(PathBuf),
    /// A restore was interrupted. Exit code 3.
    #[error("a restore into {0} was interrupted; repeat `banyanctl snapshot restore`, or empty the directory")]
    Restoring(PathBuf),
    /// A recovery was interrupted. Exit code 3.
    #[error("a recovery of {0} was interrupted; complete it with `banyanctl recover --data-dir {0}`")]
    Recovering(PathBuf),
    /// An I/O call failed. Exit code 3.
    #[error("cannot use {path}: {error}{}", remedy(error, path))]
    Io {
        /// Path of the failed call.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
}

impl DataDirError {
    /// Exit code of the process: 2 for settings, 3 for storage that is damaged or in use.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::OtherNode { .. } => 2,
            Self::InUse { .. }
            | Self::Damaged(_)
            | Self::ForeignLog(_)
            | Self::Restoring(_)
            | Self::Recovering(_)
            | Self::Io { .. } => 3,
        }
    }
}

impl DataDir {
    /// Creates `path` if it is missing (accessible only to its owner), locks it, and determines the node id: the stored
    /// one, [corrected](identity) if it is damaged, else `given`. A new id is durable before this returns.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn open(path: &Path, given: Option<u64>) -> Result<Self, DataDirError> {
        let failed = |error| DataDirError::Io {
            path: path.to_owned(),
            error,
        };
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(failed)?;
        let lock = lock(path)?;
        if identity::has_foreign_log(path) {
            return Err(DataDirError::ForeignLog(path.to_owned()));
        }
        identity::check_at_start(path, given).map_err(failed)?;
        let node_id = match (read_node_id(path)?, given) {
            (Some(kept), Some(given)) if kept != given => {
                return Err(DataDirError::OtherNode {
                    path: path.to_owned(),
                    kept,
                    given,
                });
            }
            (Some(kept), _) => Some(kept),
            (None, given) => {
                initialize(path, given).map_err(failed)?;
                given
            }
        };
        for part in PARTS {
            // Version 0.2 has left them readable in a directory that it did not create. They may be missing.
            let _ = private::restrict(&path.join(part));
        }
        Ok(Self { node_id, _lock: lock })
    }

    /// Id of the node that the directory belongs to; `None` for a node that is to get one when it joins a cluster.
    #[must_use]
    pub fn node_id(&self) -> Option<u64> {
        self.node_id
    }
}

/// Locks the existing directory `path` until the lock is dropped or the process ends for any reason.
///
/// # Errors
/// [`DataDirError::InUse`], [`DataDirError::Io`].
pub fn lock(path: &Path) -> Result<FileLock, DataDirError> {
    let failed = |error| DataDirError::Io {
        path: path.to_owned(),
        error,
    };
    let mut options = OpenOptions::new();
    let mut lock = options
        .create(true)
        .truncate(false)
        .read(true)
        .write(true)
        .open(path.join(LOCK))
        .map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => {
            lock.set_len(0).map_err(failed)?;
            write!(lock, "{}", std::process::id()).map_err(failed)?;
            Ok(FileLock(lock))
        }
        Err(TryLockError::WouldBlock) => {
            let mut pid = String::new();
            let _pid_is_a_hint = lock.take(20).read_to_string(&mut pid);
            Err(DataDirError::InUse {
                path: path.to_owned(),
                pid,
            })
        }
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

fn read_node_id(dir: &Path) -> Result<Option<u64>, DataDirError> {
    let path = dir.join(NODE_ID);
    match text::read(&path, SMALL_BYTES_MAX) {
        Ok(text) if text.starts_with(RESTORING) => Err(DataDirError::Restoring(dir.to_owned())),
        Ok(text) if text.starts_with(RECOVERING) => Err(DataDirError::Recovering(dir.to_owned())),
        Ok(text) => match text.trim().parse() {
            Ok(id) if id != 0 => Ok(Some(id)),
            _ => Err(DataDirError::Damaged(path)),
        },
        Err(TextError::Io(error)) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(TextError::Io(error)) if error.kind() != io::ErrorKind::InvalidData => {
            Err(DataDirError::Io { path, error })
        }
        Err(_) => Err(DataDirError::Damaged(path)),
    }
}

/// Makes a new directory durable, with the node's id if it has one. After a crash that file is complete or missing.
fn initialize(dir: &Path, node_id: Option<u64>) -> io::Result<()> {
    if let Some(node_id) = node_id {
        let temporary = dir.join("node-id.new");
        let mut file = File::create(&temporary)?;
        writeln!(file, "{node_id}")?;
        file.sync_all()?;
        fs::rename(&temporary, dir.join(NODE_ID))?;
        File::open(dir)?.sync_all()?;
    }
    if let Some(parent) = dir.canonicalize()?.parent() {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_has_no_id_until_one_is_given() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new");
        assert_eq!(DataDir::open(&path, None).unwrap().node_id(), None);
        assert_eq!(DataDir::open(&path, Some(42)).unwrap().node_id(), Some(42));
        assert_eq!(DataDir::open(&path, None).unwrap().node_id(), Some(42));
    }

    #[test]
    fn a_given_id_is_kept_and_another_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(DataDir::open(dir.path(), Some(3)).unwrap().node_id(), Some(3));
        let error = DataDir::open(dir.path(), Some(4)).unwrap_err();
        assert!(
            matches!(error, DataDirError::OtherNode { kept: 3, given: 4, .. }),
            "{error}"
        );
        assert_eq!(error.exit_code(), 2);
    }

    #[test]
    fn a_second_opening_is_refused_while_the_first_lasts() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path(), None).unwrap();
        let error = DataDir::open(dir.path(), None).unwrap_err();
        let own_pid = std::process::id().to_string();
        assert!(
            matches!(&error, DataDirError::InUse { pid, .. } if *pid == own_pid),
            "{error}"
        );
        assert_eq!(error.exit_code(), 3);
        drop(first);
        DataDir::open(dir.path(), None).unwrap();
    }

    #[test]
    fn a_damaged_id_is_never_replaced() {
        let dir = tempfile::tempdir().unwrap();
        for damaged in ["", "0\n", "x", "12 3"] {
            fs::write(dir.path().join(NODE_ID), damaged).unwrap();
            let error = DataDir::open(dir.path(), Some(3)).unwrap_err();
            assert!(matches!(error, DataDirError::Damaged(_)), "{damaged:?}: {error}");
            assert_eq!(error.exit_code(), 3);
        }
    }
}
