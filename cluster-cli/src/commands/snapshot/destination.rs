//! Where a snapshot is written: a file that gets its name once it is complete, or a pipe or device.

use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use banyan_runtime::files::private;

use crate::checkpoint::with_suffix;
use crate::error::CliError;
use crate::output::is_stream;

/// Dropping it before [`keep`](Self::keep) removes an incomplete file.
pub(super) struct Destination {
    pub(super) file: File,
    goal: PathBuf,
    /// The name of the file while it is incomplete; `None` for a stream.
    part: Option<PathBuf>,
}

impl Destination {
    pub(super) fn open(goal: &Path, may_overwrite: bool) -> Result<Self, CliError> {
        let refused = |reason| Err(CliError::Usage(format!("{} {reason}", goal.display())));
        let part = (!is_stream(goal)).then(|| with_suffix(goal, ".part"));
        let is_storage = part.is_some() || goal.metadata().is_ok_and(|found| found.file_type().is_block_device());
        if is_storage && goal.exists() && !may_overwrite {
            return refused("exists already: choose another name, or replace it with --overwrite");
        }
        let opened = match &part {
            Some(part) => private::create(part),
            None if goal == Path::new("-") => io::stdout().as_fd().try_clone_to_owned().map(File::from),
            None => File::options().write(true).open(goal),
        };
        let file = opened
            .map_err(|error| CliError::Failed(format!("{}: {error}", part.as_deref().unwrap_or(goal).display())))?;
        if file.is_terminal() {
            return refused("is a terminal: name a file, or pipe the snapshot into a program");
        }
        Ok(Self {
            file,
            goal: goal.to_owned(),
            part,
        })
    }

    /// Syncs a file, and then gives it its final name.
    pub(super) fn keep(mut self) -> Result<(), CliError> {
        let Some(part) = &self.part else { return Ok(()) };
        let directory = std::path::absolute(&self.goal)?;
        let directory = directory.parent().unwrap_or(Path::new("/"));
        let kept = self
            .file
            .sync_all()
            .and_then(|()| fs::rename(part, &self.goal))
            .and_then(|()| File::open(directory)?.sync_all());
        kept.map_err(|error| CliError::Failed(format!("{}: {error}", self.goal.display())))?;
        self.part = None;
        Ok(())
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if let Some(part) = &self.part {
            // If it cannot be removed, `verify` reports it as truncated.
            let _ = fs::remove_file(part);
        }
    }
}
