//! `banyanctl time`: the time of the cluster.

use banyan_api::cluster::TimeReset;
use banyan_api::timestamp::format_utc;
use banyan_runtime::clock::format_rough;
use clap::Subcommand;
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;

/// Subcommands of `time`.
#[derive(Debug, Subcommand)]
pub(crate) enum Time {
    /// Set the cluster's time back to the clocks of its machines, if it is ahead of them
    Reset {
        /// Print what would happen and change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

impl Time {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let Self::Reset { dry_run } = *self;
        let reset: TimeReset = client.fetch(&Call {
            method: Method::POST,
            path: "/v1/cluster/time/reset",
            query: vec![("dry_run", dry_run.then(|| "true".to_owned()))],
            ..Call::default()
        })?;
        if output.is_json() {
            return output.json(&reset);
        }
        let after = format_utc(reset.after);
        if reset.before <= reset.after {
            return output.line(&format!(
                "the cluster's time is {after}, and not ahead of its machines; nothing was changed"
            ));
        }
        let (verb, lead) = (
            if dry_run { "would be" } else { "was" },
            format_rough(reset.before - reset.after),
        );
        output.line(&format!("the cluster's time {verb} set back by {lead}, to {after}"))?;
        output.line(&format!("values, sessions and tokens keep their dates of expiry, so those from the wrong time last up to {lead} longer"))
    }
}
