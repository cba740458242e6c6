//! The file of an export, which is named `FILE.partial` until it is complete.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use banyan_runtime::files::private;

use super::format::FileFormat;
use super::{Export, Progress};
use crate::checkpoint::{Checkpoint, with_suffix};
use crate::error::CliError;
use crate::output::{is_stream, or_dash};

/// An incomplete export. Invariant: the checkpoint covers only bytes that are synced.
pub(super) struct PartialFile {
    file: File,
    path: PathBuf,
    final_path: PathBuf,
    checkpoint: Checkpoint,
}

impl PartialFile {
    /// Creates the file, or with `--resume` cuts it back to its checkpoint.
    pub(super) fn open(
        final_path: &Path,
        cluster_id: Option<String>,
        export: &Export,
    ) -> Result<(Self, Progress), CliError> {
        let refused = |path: &Path, reason: &str| Err(CliError::Usage(format!("{} {reason}", path.display())));
        if final_path.is_dir() || is_stream(final_path) {
            return refused(final_path, "is not a regular file: name one, or - for standard output");
        }
        if final_path.exists() && !export.overwrite {
            return refused(final_path, "exists: add --overwrite to replace it");
        }
        let path = with_suffix(final_path, ".partial");
        let opened = File::options()
            .create(true)
            .read(true)
            .append(true)
            .mode(0o600)
            .open(&path);
        let file = opened.map_err(|error| failed(&path, &error))?;
        if let Err(fs::TryLockError::WouldBlock) = file.try_lock() {
            return refused(&path, "is in use by another export: wait for it, or name another file");
        }
        // The file may be older than this export. Some file systems have no permissions.
        let _ = private::restrict(&path);
        let checkpoint = Checkpoint::new(
            with_suffix(final_path, ".export-progress"),
            format!(
                "cluster {}, filter {}{}",
                or_dash(cluster_id),
                export.filter,
                export.moment.describe()
            ),
        );
        if !export.resume {
            checkpoint.remove();
        }
        let progress: Progress = checkpoint.load()?.unwrap_or_default();
        if file.metadata()?.len() < progress.bytes {
            return refused(
                &path,
                "has lost data since the interruption: omit --resume to start from the beginning",
            );
        }
        file.set_len(progress.bytes).map_err(|error| failed(&path, &error))?;
        let final_path = final_path.to_owned();
        Ok((
            Self {
                file,
                path,
                final_path,
                checkpoint,
            },
            progress,
        ))
    }

    /// Appends `lines` and records `progress`, which includes them.
    pub(super) fn append(&mut self, lines: &[u8], progress: &Progress) -> Result<(), CliError> {
        self.file
            .write_all(lines)
            .and_then(|()| self.file.sync_data())
            .and_then(|()| self.checkpoint.save(progress))
            .map_err(|error| failed(&self.path, &error))
    }

    /// Creates the final file with the `count` values of this one, and returns its size.
    pub(super) fn finish(self, format: FileFormat, count: u64, depth: Option<u8>) -> Result<u64, CliError> {
        let not_written = |error| failed(&self.final_path, &error);
        if format == FileFormat::Ndjson {
            fs::rename(&self.path, &self.final_path).map_err(not_written)?;
            self.checkpoint.remove();
            return Ok(self.file.metadata()?.len());
        }
        let folder = self.final_path.parent().unwrap_or(Path::new("."));
        let mut converted = tempfile::NamedTempFile::new_in(folder).map_err(not_written)?;
        converted
            .write_all(format.signature().as_bytes())
            .map_err(not_written)?;
        format.convert(&self.file, count, depth, &mut converted)?;
        converted.as_file().sync_data().map_err(not_written)?;
        let file = converted
            .persist(&self.final_path)
            .map_err(|error| not_written(error.error))?;
        self.discard();
        Ok(file.metadata()?.len())
    }

    /// Removes a file that contains nothing to resume.
    pub(super) fn discard(self) {
        let _ = fs::remove_file(&self.path);
        self.checkpoint.remove();
    }
}

fn failed(path: &Path, error: &io::Error) -> CliError {
    CliError::Failed(format!("{}: {error}", path.display()))
}
