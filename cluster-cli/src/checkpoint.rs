//! `--resume`: a small file that records the progress of an export or import.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use banyan_runtime::files::text::TextError;
use banyan_runtime::files::{private, text};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::CliError;

/// Largest file, bytes. That of an import grows when other clients write between its values.
const BYTES_MAX: u64 = 1 << 30;

/// The file with the progress of one job.
pub(crate) struct Checkpoint {
    path: PathBuf,
    job: String,
}

#[derive(Serialize, Deserialize)]
struct Contents<T> {
    job: String,
    progress: T,
}

impl Checkpoint {
    /// `job` describes everything that must be equal for a later run to continue this one.
    pub(crate) fn new(path: PathBuf, job: String) -> Self {
        Self { path, job }
    }

    /// The recorded progress; `None` if there is no file.
    pub(crate) fn load<T: DeserializeOwned>(&self) -> Result<Option<T>, CliError> {
        let refused = |reason: String| {
            CliError::Usage(format!(
                "{}: {reason}; omit --resume to start from the beginning",
                self.path.display()
            ))
        };
        let text = match text::read(&self.path, BYTES_MAX) {
            Ok(text) => text,
            Err(TextError::Io(error)) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(refused(error.to_string())),
        };
        let contents = serde_json::from_str(&text);
        let Contents { job, progress } = contents.map_err(|error| refused(format!("it is damaged: {error}")))?;
        if job != self.job {
            return Err(refused(format!(
                "the interrupted run ({job}) differs from this one ({})",
                self.job
            )));
        }
        Ok(Some(progress))
    }

    /// Replaces the recorded progress atomically.
    pub(crate) fn save<T: Serialize>(&self, progress: &T) -> io::Result<()> {
        let (job, new) = (self.job.clone(), with_suffix(&self.path, ".new"));
        private::create(&new)?.write_all(&serde_json::to_vec(&Contents { job, progress })?)?;
        fs::rename(new, &self.path)
    }

    /// Removes the file, if it exists.
    pub(crate) fn remove(&self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Appends `suffix` to the name of a file.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
