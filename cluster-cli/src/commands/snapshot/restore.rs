//! `banyanctl snapshot restore`: the data directory of one node of a new cluster.

use std::path::PathBuf;

use banyan_backup::offline::accounts::Accounts;
use banyan_backup::offline::restore;
use banyan_core::topic::TopicName;
use banyan_runtime::files::private;
use banyan_runtime::files::secret::{password_in, surprise_in};
use banyan_settings::InitialMember;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use serde::Serialize;

use crate::commands::paused::{self, Paused};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, count_text};
use crate::progress::ProgressLine;

/// Arguments of `snapshot restore`.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The snapshot, or - for standard input
    #[arg(value_parser = PathBufValueParser::new().map(super::source))]
    file: PathBuf,
    /// The node's data directory; it must be empty, or is created
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Id of the node
    #[arg(long, value_name = "ID")]
    node_id: u64,
    /// An initial member of the new cluster with its id and peer address; repeat it for every member, with the same
    /// list on each of them
    #[arg(long = "member", value_name = "ID@HOST:PORT", required = true, value_delimiter = ',', value_parser = InitialMember::parse)]
    members: Vec<InitialMember>,
    /// Restore only this topic and those beneath it; no sessions
    #[arg(long, value_name = "TOPIC", value_parser = |text: &str| TopicName::parse(text))]
    prefix: Option<TopicName>,
    /// Leave out all users, roles and tokens of the snapshot
    #[arg(long)]
    drop_tokens: bool,
    /// Begin with the user `admin`, whose password is in this file (the same on each member), and with rules that apply; for a
    /// restore without the users of the snapshot
    #[arg(long, value_name = "FILE")]
    admin_password_file: Option<PathBuf>,
    /// Permit a cluster that is open to everybody, although that of the snapshot had rules
    #[arg(long, conflicts_with = "admin_password_file")]
    open: bool,
    /// Count the restored values of synced databases as written now, so that clients and other clusters do not bring back later deletions
    /// and values
    #[arg(long)]
    roll_back: bool,
    /// Keep the times of those values: clients and other clusters bring back all that the snapshot lacks (the default)
    #[arg(long = "continue", conflicts_with = "roll_back")]
    continues: bool,
    /// Verify the snapshot and check the data directory, print what would be restored, and write nothing
    #[arg(long)]
    dry_run: bool,
}

/// The result.
#[derive(Debug, Serialize)]
struct Restored {
    data_dir: String,
    dry_run: bool,
    node_id: u64,
    /// The new cluster.
    cluster_id: String,
    /// The cluster of the snapshot.
    former_cluster_id: String,
    members: Vec<String>,
    revision: u64,
    topics: u64,
    tombstones: u64,
    sessions: u64,
    /// Users, roles and tokens.
    accounts: u64,
    /// The sinks, sources and sync jobs, which the new cluster pauses.
    paused: Vec<Paused>,
    /// Digest of the state, read back from the new directory.
    digest: String,
    /// Digest of topics and tombstones alone, as `snapshot save` prints it.
    data_digest: String,
}

impl Restore {
    pub(super) fn run(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        let password = self.admin_password_file.as_ref().map(|file| {
            let password = password_in(file);
            password.map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))
        });
        let accounts = Accounts {
            are_dropped: self.drop_tokens,
            admin_password: password.transpose()?,
            may_be_open: self.open,
        };
        if let Some(surprise) = accounts.admin_password.as_deref().and_then(surprise_in) {
            complain(&format_args!("warning: --admin-password-file: {surprise}"));
        }
        private::from_now_on();
        let restore = restore::Restore {
            file: &self.file,
            data_dir: &self.data_dir,
            node_id: self.node_id,
            members: &self.members,
            prefix: self.prefix.as_ref(),
            accounts: &accounts,
            rolls_back: self.roll_back,
            dry_run: self.dry_run,
        };
        let mut progress = ProgressLine::new("rows");
        let restored = restore.run(&mut |sum, bytes| progress.show(sum.row_count, None, bytes))?;
        drop(progress);
        super::warn_of(restored.shortage);
        if restored.owner == 0 {
            complain(&format_args!(
                "note: the new files belong to root; if the node runs as another user, give them to it with `chown -R USER {}/`",
                self.data_dir.display()
            ));
        }
        let restored = Restored {
            data_dir: self.data_dir.display().to_string(),
            dry_run: self.dry_run,
            node_id: self.node_id,
            cluster_id: format!("{:016x}", restored.cluster_id),
            former_cluster_id: format!("{:016x}", restored.header.cluster_id),
            members: self
                .members
                .iter()
                .map(|member| format!("{}@{}", member.node_id, member.address))
                .collect(),
            revision: restored.header.position.revision,
            topics: restored.sum.topic_count,
            tombstones: restored.sum.tombstone_count,
            sessions: restored.sum.session_count,
            accounts: restored.account_count,
            paused: Paused::all(&restored.paused),
            digest: restored.digest.to_string(),
            data_digest: format!("{:032x}", restored.data_digest),
        };
        if output.is_json() {
            return output.json(&restored);
        }
        print(&restored, output)
    }
}

fn print(restored: &Restored, output: &mut Output<'_>) -> Result<(), CliError> {
    let verb = if restored.dry_run { "would restore" } else { "restored" };
    output.line(&format!(
        "{verb} revision {} into {}",
        restored.revision, restored.data_dir
    ))?;
    output.line(&format!(
        "topics {}  tombstones {}  sessions {}",
        count_text(restored.topics),
        count_text(restored.tombstones),
        count_text(restored.sessions)
    ))?;
    output.line(&format!(
        "digest {}  of topics alone {}",
        restored.digest, restored.data_digest
    ))?;
    let count = restored.members.len();
    output.line(&format!(
        "new cluster {} with {count} member{}, this is node {} (the snapshot is from cluster {})",
        restored.cluster_id,
        if count == 1 { "" } else { "s" },
        restored.node_id,
        restored.former_cluster_id
    ))?;
    if restored.accounts > 0 {
        output.line(
            "! users, passwords, roles and tokens are those of the snapshot, also those that were deleted or changed since; \
             --drop-tokens leaves all of them out",
        )?;
    }
    paused::print(&restored.paused, output)?;
    if restored.dry_run {
        return Ok(());
    }
    match count {
        1 => output.line("next: start the node on this directory"),
        _ => {
            output.line("next: restore the same snapshot with the same members on each of them, then start all of them")
        }
    }
}
