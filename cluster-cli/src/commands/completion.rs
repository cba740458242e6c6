//! `banyanctl completion`: the completion script for a shell.

use clap::{Args, CommandFactory};
use clap_complete::Shell;

use crate::Arguments;
use crate::error::CliError;
use crate::output::Output;

/// Arguments of `completion`.
#[derive(Debug, Args)]
#[command(after_help = "Example, in ~/.bashrc: source <(banyanctl completion bash)")]
pub(crate) struct Completion {
    /// The shell
    shell: Shell,
}

impl Completion {
    /// Prints the script.
    pub(super) fn run(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        // The generator panics if a write fails, as it does on a closed pipe.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut Arguments::command(), "banyanctl", &mut script);
        output.bytes(&script)
    }
}
