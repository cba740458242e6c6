//! `banyanctl man`: one man page per command.

use std::path::PathBuf;

use clap::{Args, CommandFactory};

use crate::Arguments;
use crate::error::CliError;

/// Arguments of `man`.
#[derive(Debug, Args)]
pub(crate) struct Man {
    /// The folder, such as /usr/local/share/man/man1; created if it is missing
    folder: PathBuf,
}

impl Man {
    /// Writes the pages.
    pub(super) fn run(&self) -> Result<(), CliError> {
        std::fs::create_dir_all(&self.folder)
            .and_then(|()| clap_mangen::generate_to(Arguments::command(), &self.folder))
            .map_err(|error| CliError::Failed(format!("{}: {error}", self.folder.display())))
    }
}
