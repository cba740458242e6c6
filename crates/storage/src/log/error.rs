//! Errors of the log.

use std::io;
use std::path::PathBuf;

use crate::fatal::DAMAGE_REMEDY;
use crate::os_error::{is_unreadable, remedy};

/// Why an operation on the log failed.
///
/// All errors except [`LogError::OutOfOrder`] and [`LogError::InUse`] are final: every later operation on the log fails
/// too.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// Stored bytes differ from what was written and synced. The node must not start from them: do not repair files by
    /// hand, but let the node rejoin with an empty directory and a new id.
    #[error("{} is damaged at byte {offset}: {detail}", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// Start of the damage, bytes from the start of the file.
        offset: u64,
        /// Description of the damage.
        detail: String,
    },
    /// The file was written by another version of Banyan.
    #[error("{} has format version {found}, but this version of Banyan reads {supported}", file.display())]
    Version {
        /// The file.
        file: PathBuf,
        /// Version found.
        found: u32,
        /// The supported version.
        supported: u32,
    },
    /// Another process has the directory open.
    #[error("{} is in use by another process", path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// An I/O call failed.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// An earlier operation failed, so the files are unreliable.
    #[error("the log is unusable after an earlier error: {reason}")]
    Poisoned {
        /// The earlier error.
        reason: String,
    },
    /// The log was closed.
    #[error("the log is closed")]
    Closed,
    /// The entry does not follow the last one; appending it would leave a gap.
    #[error("entry {found} does not follow the last entry, expected {expected}")]
    OutOfOrder {
        /// The expected index.
        expected: u64,
        /// The index of the rejected entry.
        found: u64,
    },
}

impl LogError {
    /// Whether stored data is damaged, so that a restart does not help (exit code 3).
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Version { .. })
    }

    pub(super) fn is_not_found(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    /// Whether the bytes of a file are wrong, or the disk cannot return them.
    pub(super) fn is_loss(&self) -> bool {
        match self {
            Self::Io { source, .. } => is_unreadable(source),
            other => matches!(other, Self::Damaged { .. }),
        }
    }

    /// How to resolve the error: the end of the message, starting with a semicolon. Empty if the message is sufficient.
    pub fn remedy(&self) -> String {
        match self {
            Self::Io { path, source, .. } => remedy(source, path),
            Self::Damaged { .. } => format!("; {DAMAGE_REMEDY}"),
            _ => String::new(),
        }
    }
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Io { source, .. } if source.raw_os_error().is_some() => source,
            LogError::OutOfOrder { .. } => Self::new(io::ErrorKind::InvalidInput, error),
            LogError::Damaged { .. } => Self::new(io::ErrorKind::InvalidData, error),
            other => Self::other(other),
        }
    }
}

/// Adds the failed operation to an I/O error.
pub(super) trait IoContext<T> {
    /// Adds `operation` and `path` to the error.
    fn context(self, operation: &'static str, path: &std::path::Path) -> Result<T, LogError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, operation: &'static str, path: &std::path::Path) -> Result<T, LogError> {
        self.map_err(|source| LogError::Io {
            operation,
            path: path.to_path_buf(),
            source,
        })
    }
}
