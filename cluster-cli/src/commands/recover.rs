//! `banyanctl recover`: after the loss of a majority, creates a new cluster from the data of one stopped node.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use banyan_api::timestamp::format_utc;
use banyan_backup::offline::recover::{Holdings, Recovery, resume};
use banyan_runtime::files::private;
use banyan_settings::Address;
use clap::Args;
use serde::Serialize;
use serde_json::json;

use super::paused::{self, Paused};
use crate::error::CliError;
use crate::output::{Output, count_text};
use crate::progress::ProgressLine;
use crate::{ask, complain};

/// Arguments of `recover`.
#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Data directory of the stopped node
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Peer address of the node in the new cluster [default: its current address]
    #[arg(long, value_name = "HOST:PORT", value_parser = Address::parse)]
    peer_address: Option<Address>,
    /// Show the node's data and the possible losses, check the directory, and change nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// The data of the node, and the result.
#[derive(Debug, Serialize)]
struct Report {
    data_dir: String,
    node_id: u64,
    /// The lost cluster.
    former_cluster_id: String,
    /// The members known to the node.
    members: Vec<String>,
    revision: u64,
    topics: u64,
    sessions: u64,
    last_log_index: Option<u64>,
    last_term: Option<u64>,
    /// Log time of the last entry, microseconds since the Unix epoch.
    last_entry_at: u64,
    checkpoint_index: u64,
    committed_index: u64,
    /// Number of kept entries whose commitment this node does not know.
    uncertain_entries: u64,
    /// The sinks, sources and sync jobs, which the new cluster pauses.
    paused: Vec<Paused>,
    #[serde(skip_serializing_if = "Option::is_none")]
    recovered: Option<Outcome>,
}

/// The new cluster.
#[derive(Debug, Serialize)]
struct Outcome {
    cluster_id: String,
    peer_address: String,
    digest: String,
    /// The directory with the old data.
    old_data_dir: String,
}

impl Recover {
    pub(super) fn run(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        private::from_now_on();
        if let Some(old_data_dir) = resume(&self.data_dir, self.dry_run)? {
            return self.print_resumed(&old_data_dir, output);
        }
        let recovery = Recovery::open(&self.data_dir)?;
        let mut report = self.report(recovery.holdings());
        let given = self.peer_address.as_ref().map(ToString::to_string);
        let peer_address = recovery.peer_address(given.as_deref())?;
        if !output.is_json() {
            print(&report, output)?;
        }
        super::snapshot::warn_of(recovery.shortage());
        if let Some(reason) = &recovery.holdings().diverged {
            complain(&format_args!(
                "warning: this node has stopped because its state differed from that of the other members ({reason}); if you \
                 can, recover another node or restore a backup"
            ));
        }
        if !self.dry_run {
            self.confirm(&report)?;
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let now_us = u64::try_from(now.as_micros()).unwrap_or(u64::MAX);
            let mut progress = ProgressLine::new("rows");
            let recovered = recovery.run(&peer_address, now_us, &mut |sum, bytes| {
                progress.show(sum.row_count, None, bytes);
            })?;
            drop(progress);
            report.recovered = Some(Outcome {
                cluster_id: format!("{:016x}", recovered.cluster_id),
                peer_address: recovered.peer_address,
                digest: recovered.digest.to_string(),
                old_data_dir: recovered.old_data_dir.display().to_string(),
            });
        }
        if output.is_json() {
            return output.json(&report);
        }
        match &report.recovered {
            Some(outcome) => print_outcome(&report, outcome, output),
            None => output.line("nothing was changed"),
        }
    }

    fn print_resumed(&self, old_data_dir: &Path, output: &mut Output<'_>) -> Result<(), CliError> {
        let old_data_dir = old_data_dir.display().to_string();
        if output.is_json() {
            let recovered = (!self.dry_run).then(|| json!({"old_data_dir": old_data_dir}));
            let data_dir = self.data_dir.display().to_string();
            return output.json(&json!({"data_dir": data_dir, "interrupted": true, "recovered": recovered}));
        }
        if self.dry_run {
            return output.line("an earlier recovery was interrupted; without --dry-run, this command completes it");
        }
        output.line("completed the interrupted recovery, with the peer address that it was given")?;
        output.line(
            "! any sinks, sources and sync jobs are paused; `banyanctl health` lists the commands that continue them",
        )?;
        print_next(&old_data_dir, output)
    }

    fn report(&self, holdings: &Holdings) -> Report {
        let member = |member: &banyan_consensus::replica::ClusterMember| {
            let role = if member.voter { "" } else { " (learner)" };
            format!("{}@{}{role}", member.node_id, member.peer_address)
        };
        Report {
            data_dir: self.data_dir.display().to_string(),
            node_id: holdings.node_id,
            former_cluster_id: format!("{:016x}", holdings.cluster_id),
            members: holdings.members.iter().map(member).collect(),
            revision: holdings.revision,
            topics: holdings.topic_count,
            sessions: holdings.session_count,
            last_log_index: holdings.last.map(|last| last.index),
            last_term: holdings.last.map(|last| last.term),
            last_entry_at: holdings.last_time_us,
            checkpoint_index: holdings.checkpoint_index,
            committed_index: holdings.committed_index,
            uncertain_entries: holdings.uncertain_entries(),
            paused: Paused::all(&holdings.paused),
            recovered: None,
        }
    }

    /// Asks for confirmation, unless `--yes` was given.
    fn confirm(&self, report: &Report) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        let question = format!(
            "\nGive up the other members permanently, and continue with node {} alone? Type its id to confirm:",
            report.node_id
        );
        ask::to_confirm(&question, &report.node_id.to_string())
    }
}

fn print(report: &Report, output: &mut Output<'_>) -> Result<(), CliError> {
    output.line(&format!(
        "node {} of cluster {}, members {}",
        report.node_id,
        report.former_cluster_id,
        report.members.join(", ")
    ))?;
    output.line(&format!(
        "holds revision {}  topics {}  sessions {}",
        report.revision,
        count_text(report.topics),
        count_text(report.sessions)
    ))?;
    if let (Some(index), Some(term)) = (report.last_log_index, report.last_term) {
        output.line(&format!(
            "log up to index {index} of term {term}, written {}; known committed up to {}, checkpoint at {}",
            format_utc(report.last_entry_at),
            report.committed_index,
            report.checkpoint_index
        ))?;
    }
    output.line("")?;
    output.line(&format!(
        "May be lost: whatever the cluster acknowledged after index {}, since this node never received it. Compare the other \
         nodes' directories first: the one with the highest term and index has the most.",
        report.last_log_index.unwrap_or_default()
    ))?;
    if report.uncertain_entries > 0 {
        output.line(&format!(
            "Kept: {} at the end of the log, though this node does not know whether the cluster had committed {}. Writes in \
             there may have been answered with an error.",
            match report.uncertain_entries {
                1 => "one entry".to_owned(),
                count => format!("{} entries", count_text(count)),
            },
            if report.uncertain_entries == 1 { "it" } else { "them" }
        ))?;
    }
    paused::print(&report.paused, output)
}

fn print_outcome(report: &Report, outcome: &Outcome, output: &mut Output<'_>) -> Result<(), CliError> {
    output.line("")?;
    output.line(&format!(
        "node {} is a new cluster: {}, peer address {}",
        report.node_id, outcome.cluster_id, outcome.peer_address
    ))?;
    output.line(&format!("digest {}", outcome.digest))?;
    print_next(&outcome.old_data_dir, output)
}

fn print_next(old_data_dir: &str, output: &mut Output<'_>) -> Result<(), CliError> {
    output.line(&format!("the old data is in {old_data_dir}"))?;
    output.line(
        "next: start the node; then let new nodes join it, with empty data directories. The other old members will be refused.",
    )
}
