//! `banyanctl snapshot`: saves the whole state as a file, and restores a new cluster from it.

mod destination;
mod restore;
mod save;
mod series;
mod verify;

use std::path::{Path, PathBuf};

use banyan_api::timestamp::format_utc;
use banyan_backup::offline::Shortage;
use banyan_backup::{BackupReader, Header};
use clap::Subcommand;
use serde::Serialize;

use crate::client::Client;
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, bytes_text, count_text};

/// Subcommands of `snapshot`.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Save the state at one revision from a running cluster, through any node
    Save(save::Save),
    /// Check every byte of a snapshot
    Verify(verify::Verify),
    /// Fill the data directory of one node of a new cluster from a snapshot
    Restore(restore::Restore),
}

impl Snapshot {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Save(save) => save.run(client, output),
            Self::Verify(verify) => verify.run(output),
            Self::Restore(restore) => restore.run(output),
        }
    }
}

/// The file of a snapshot to read: `-` is standard input.
fn source(path: PathBuf) -> PathBuf {
    match path == Path::new("-") {
        true => "/dev/stdin".into(),
        false => path,
    }
}

/// Warns that the new state may not fit.
pub(super) fn warn_of(shortage: Option<Shortage>) {
    if let Some(shortage) = shortage {
        complain(&format_args!(
            "warning: the disk has {} free, and the new state may take {}; make room",
            bytes_text(shortage.free_bytes),
            bytes_text(shortage.needed_bytes)
        ));
    }
}

/// The contents of a snapshot.
#[derive(Debug, Clone, Serialize)]
struct Summary {
    /// The file.
    file: String,
    /// Revision of the state.
    revision: u64,
    /// Topics that hold a value.
    topics: u64,
    /// Tombstones.
    tombstones: u64,
    /// Sessions.
    sessions: u64,
    /// Superseded messages that sessions still wait for.
    messages: u64,
    /// Rows of all kinds.
    rows: u64,
    /// Rows of a newer version, which this program cannot read.
    unknown_rows: u64,
    /// Length of the file.
    bytes: u64,
    /// Digest of the state, as `status` shows it.
    digest: String,
    /// Digest of topics and tombstones alone, without those of presence and alerts: unchanged by a restore.
    data_digest: String,
    /// The cluster of the snapshot.
    cluster_id: String,
    /// The node that wrote it.
    node_id: u64,
    /// Time of the snapshot, microseconds since the Unix epoch.
    taken_at: u64,
    /// Last log index in the state.
    applied_index: Option<u64>,
    /// Version of the program that wrote it.
    version: String,
}

impl Summary {
    /// Summary of a completely read backup.
    fn of<R: std::io::Read>(file: &Path, reader: &BackupReader<R>) -> Self {
        let (header, sum): (&Header, _) = (reader.header(), reader.sum());
        Self {
            file: file.display().to_string(),
            revision: header.position.revision,
            topics: sum.topic_count,
            tombstones: sum.tombstone_count,
            sessions: sum.session_count,
            messages: sum.message_count,
            rows: sum.row_count,
            unknown_rows: sum.unknown_count,
            bytes: reader.bytes(),
            digest: sum.digest().to_string(),
            data_digest: format!("{:032x}", reader.data_digest()),
            cluster_id: format!("{:016x}", header.cluster_id),
            node_id: header.node_id,
            taken_at: header.taken_at_us,
            applied_index: header.position.applied.map(|applied| applied.index),
            version: header.program.clone(),
        }
    }

    fn print(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        output.line(&format!(
            "revision {}  topics {}  tombstones {}  sessions {}  kept messages {}  {}",
            self.revision,
            count_text(self.topics),
            count_text(self.tombstones),
            count_text(self.sessions),
            count_text(self.messages),
            bytes_text(self.bytes),
        ))?;
        output.line(&format!("digest {}  of topics alone {}", self.digest, self.data_digest))?;
        output.line(&format!(
            "cluster {}  node {}  taken {}  banyan {}",
            self.cluster_id,
            self.node_id,
            format_utc(self.taken_at),
            self.version
        ))
    }
}
