//! Why the store of the state could not be opened, by the action that the operator must take.

use std::io;
use std::path::{Path, PathBuf};

use banyan_core::store::StoreError;

use crate::fatal::DAMAGE_REMEDY;
use crate::os_error::{error_in, remedy};

/// Why the store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum StoreOpenError {
    /// Another process has the store open.
    #[error("the state store is in use by another process; stop it, or choose another data_dir")]
    InUse,
    /// An I/O call failed. The stored data is unchanged.
    #[error("cannot open the state store in {}: {error}{}", path.display(), remedy(error, path))]
    Io {
        /// Directory of the store.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// Stored data is invalid, or files are missing.
    #[error("the state store is damaged: {0}; {DAMAGE_REMEDY}")]
    Damaged(String),
}

impl StoreOpenError {
    /// Classifies an I/O error of the store in `directory`. A file that is missing or too short is damage.
    pub(crate) fn of_io(directory: &Path, error: io::Error) -> Self {
        match (error.raw_os_error(), error.kind()) {
            (None, _) | (_, io::ErrorKind::NotFound | io::ErrorKind::AlreadyExists) => Self::Damaged(error.to_string()),
            _ => Self::Io {
                path: directory.to_path_buf(),
                error,
            },
        }
    }

    /// Classifies an error of the opened store in `directory` during the start of the node.
    #[must_use]
    pub fn of_store(directory: &Path, error: &StoreError) -> Self {
        match error_in(&error.0) {
            Some(cause) => Self::of_io(directory, cause),
            None => Self::Damaged(error.to_string()),
        }
    }
}
