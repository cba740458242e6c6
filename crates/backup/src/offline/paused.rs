//! The jobs of a state, which the first entry of a new cluster pauses.

use banyan_core::keyspace::KeyKind;
use banyan_core::keyspace::sync::Table;

/// The names of the jobs that are paused in a restored or recovered cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PausedJobs {
    /// The sinks.
    pub sinks: Vec<String>,
    /// The sources.
    pub sources: Vec<String>,
    /// The sync jobs.
    pub sync_jobs: Vec<String>,
}

impl PausedJobs {
    /// Adds the row with `key`, if it is a job.
    pub(super) fn add(&mut self, key: &[u8]) {
        let (names, name) = match key {
            [kind, ..] if *kind != KeyKind::Sync as u8 => return,
            [_, table, name @ ..] if *table == Table::Sink as u8 => (&mut self.sinks, name),
            [_, table, name @ ..] if *table == Table::Source as u8 => (&mut self.sources, name),
            [_, table, name @ ..] if *table == Table::Job as u8 => (&mut self.sync_jobs, name),
            _ => return,
        };
        names.push(String::from_utf8_lossy(name).into_owned());
    }
}
