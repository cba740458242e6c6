//! The jobs that `snapshot restore` and `recover` pause, each with the command that continues it.

use banyan_backup::offline::paused::PausedJobs;
use serde::Serialize;

use crate::error::CliError;
use crate::output::{Output, printable};

/// A paused job.
#[derive(Debug, Serialize)]
pub(super) struct Paused {
    kind: &'static str,
    name: String,
    /// The command that continues it.
    pub(super) command: String,
}

impl Paused {
    pub(super) fn sink(name: &str) -> Self {
        Self::new("sink", "run", name)
    }

    pub(super) fn source(name: &str) -> Self {
        Self::new("source", "run", name)
    }

    fn sync_job(name: &str) -> Self {
        Self::new("sync job", "resume", name)
    }

    fn new(kind: &'static str, verb: &str, name: &str) -> Self {
        let (command, name) = (format!("banyanctl {kind} {verb} {name}"), name.to_owned());
        Self { kind, name, command }
    }

    pub(super) fn all(jobs: &PausedJobs) -> Vec<Self> {
        let sinks = jobs.sinks.iter().map(|name| Self::sink(name));
        let sources = jobs.sources.iter().map(|name| Self::source(name));
        let sync_jobs = jobs.sync_jobs.iter().map(|name| Self::sync_job(name));
        sinks.chain(sources).chain(sync_jobs).collect()
    }
}

pub(super) fn print(jobs: &[Paused], output: &mut Output<'_>) -> Result<(), CliError> {
    if jobs.is_empty() {
        return Ok(());
    }
    output.line(
        "! in the new cluster, these are paused and have no credentials. If it replaces the old one, send the credentials \
         (banyanctl apply FILE), and continue each:",
    )?;
    jobs.iter()
        .try_for_each(|Paused { kind, name, command }| output.line(&printable(&format!("  {kind} {name}: {command}"))))
}
