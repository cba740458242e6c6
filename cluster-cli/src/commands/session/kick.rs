//! `banyanctl session kick`: ends one session, or a selection of them.

use banyan_api::session::{EndedSessions, Kicked};
use clap::{ArgGroup, Args};
use ureq::http::Method;

use super::selection::Selection;
use super::{fail_if_silent, path};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, counted, printable};
use crate::{ask, complain};

/// Number of client identifiers that are shown before the question.
const EXAMPLES: usize = 10;
const CONDITIONS: [&str; 5] = ["prefix", "user", "address", "connected", "offline"];

/// Arguments of `session kick`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("sessions").args(["client_id", "tenant"]).args(CONDITIONS).multiple(true).required(true))]
pub(crate) struct Kick {
    /// The client identifier
    #[arg(conflicts_with_all = CONDITIONS)]
    client_id: Option<String>,
    #[command(flatten)]
    selection: Selection,
    /// Only print the selected sessions
    #[arg(long, conflicts_with = "client_id")]
    dry_run: bool,
    /// End the selected sessions without asking
    #[arg(long)]
    yes: bool,
}

impl Kick {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if let Some(client_id) = &self.client_id {
            return kick_one(client, client_id, self.selection.tenant(), output);
        }
        if !self.dry_run && !self.yes {
            self.confirm(client)?;
        }
        let ended = self.send(client, self.dry_run)?;
        self.print(&ended, output)?;
        fail_if_silent(&ended.silent)
    }

    fn print(&self, ended: &EndedSessions, output: &mut Output<'_>) -> Result<(), CliError> {
        if output.is_json() {
            return output.json(ended);
        }
        let sessions = counted(ended.client_ids.len() as u64, "session");
        if !self.dry_run {
            return output.line(&format!("ended {sessions}"));
        }
        for client_id in &ended.client_ids {
            output.line(&printable(client_id))?;
        }
        output.line(&format!("would end {sessions}"))
    }

    fn confirm(&self, client: &Client) -> Result<(), CliError> {
        let selected = self.send(client, true)?.client_ids;
        if selected.is_empty() {
            return Ok(());
        }
        let examples = printable(&selected[..selected.len().min(EXAMPLES)].join(", "));
        let others = if selected.len() > EXAMPLES { ", …" } else { "" };
        let sessions = counted(selected.len() as u64, "session");
        complain(&format_args!("{sessions} selected: {examples}{others}"));
        ask::to_confirm(
            "They lose their subscriptions and waiting messages. Type yes to continue:",
            "yes",
        )
    }

    /// Sends the request for each page.
    fn send(&self, client: &Client, is_dry_run: bool) -> Result<EndedSessions, CliError> {
        let mut all = EndedSessions::default();
        loop {
            let mut query = self.selection.parameters();
            query.extend([("cursor", all.next.take()), ("dry_run", Some(is_dry_run.to_string()))]);
            let page = client.fetch(&Call {
                method: Method::DELETE,
                path: "/v1/sessions",
                query,
                ..Call::default()
            });
            let page: EndedSessions = page.inspect_err(|_| {
                if !is_dry_run && !all.client_ids.is_empty() {
                    let sessions = counted(all.client_ids.len() as u64, "session");
                    complain(&format_args!(
                        "ended at least {sessions}; repeat the command for the others"
                    ));
                }
            })?;
            all.client_ids.extend(page.client_ids);
            all.silent.extend(page.silent);
            all.next = page.next;
            if all.next.is_none() {
                all.silent.sort_unstable();
                all.silent.dedup();
                return Ok(all);
            }
        }
    }
}

fn kick_one(client: &Client, client_id: &str, tenant: Option<String>, output: &mut Output<'_>) -> Result<(), CliError> {
    let kicked: Kicked = client.fetch(&Call {
        method: Method::DELETE,
        path: &path(client_id),
        query: vec![("tenant", tenant)],
        ..Call::default()
    })?;
    if output.is_json() {
        return output.json(&kicked);
    }
    output.line("session ended")
}
