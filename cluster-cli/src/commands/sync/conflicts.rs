//! `banyanctl sync conflicts` and `resolve`.

use banyan_api::record::encode_base64;
use banyan_api::sync::{Branch, BranchState, Conflict, ConflictPage, MadeBy, Resolution, Resolved};
use clap::Args;
use ureq::http::Method;

use super::{path, report, send};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, shorten};

/// Characters of a payload in the table.
const VALUE_WIDTH: usize = 60;
/// Digits of a revision's id in the table, unless more are needed to distinguish it.
const ID_WIDTH: usize = 6;

/// Arguments of `sync conflicts`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// A database, a subtree of one, or a topic filter; by default all
    #[arg(value_name = "DATABASE")]
    within: Option<String>,
}

/// Arguments of `sync resolve`.
#[derive(Debug, Args)]
pub(crate) struct Resolve {
    /// The topic
    topic: String,
    /// The revision to keep, as `sync conflicts` shows it
    revision: String,
    /// A merged payload to write instead of the one that this revision has
    #[arg(long, value_name = "PAYLOAD")]
    value: Option<String>,
}

impl List {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let as_filter = |text: &String| {
            if text.contains(['+', '#']) {
                text.clone()
            } else {
                format!("{text}/#")
            }
        };
        let filter = self.within.as_ref().map(as_filter);
        let fetch = |after| {
            // As text, so that no digit of a payload changes.
            let query = vec![
                ("filter", filter.clone()),
                ("after", after),
                ("json", Some("false".into())),
            ];
            client.fetch::<ConflictPage>(&Call {
                query,
                ..Call::get("/v1/sync/conflicts")
            })
        };
        // A misspelt name must not look like a database without conflicts.
        if let Some(name) = self.within.as_ref().filter(|text| !text.contains(['+', '#'])) {
            let names: Vec<String> = client.fetch(&Call::get("/couch/_all_dbs"))?;
            let is_within = |inner: &str, outer: &str| format!("{inner}/").starts_with(&format!("{outer}/"));
            if !names
                .iter()
                .any(|other| is_within(name, other) || is_within(other, name))
            {
                return Err(CliError::NotFound(format!(
                    "no database contains {name}; `banyanctl sync list` shows them"
                )));
            }
        }
        let mut all = fetch(None)?;
        while all.next.is_some() {
            let page = fetch(all.next)?;
            all.items.extend(page.items);
            all.next = page.next;
        }
        if output.is_json() || all.items.is_empty() {
            return report(&all, "no conflicts", output);
        }
        output.table(
            ["TOPIC", "REVISION", "MADE BY", "VALUE", ""],
            all.items.iter().flat_map(rows).collect(),
        )
    }
}

fn rows(conflict: &Conflict) -> impl Iterator<Item = [String; 5]> {
    conflict.branches.iter().enumerate().map(|(index, branch)| {
        let state = match branch.state {
            BranchState::Wins => "wins",
            BranchState::Deleted => "wins, deleted",
            BranchState::Live => "",
            BranchState::Lost => "lost",
        };
        [
            if index == 0 {
                conflict.topic.clone()
            } else {
                String::new()
            },
            abbreviated(&branch.rev, &conflict.branches),
            if branch.made_by == MadeBy::Value {
                "value"
            } else {
                "edit"
            }
            .to_owned(),
            shorten(&branch.payload.text(), VALUE_WIDTH),
            state.to_owned(),
        ]
    })
}

/// The start of `rev` that none of the other `branches` has.
fn abbreviated(rev: &str, branches: &[Branch]) -> String {
    let shortest = rev.find('-').unwrap_or(0) + 1 + ID_WIDTH;
    let is_unique = |start: &&str| branches.iter().filter(|other| other.rev.starts_with(start)).count() == 1;
    let start = (shortest..rev.len())
        .filter_map(|length| rev.get(..length))
        .find(is_unique);
    start.map_or_else(|| rev.to_owned(), |start| format!("{start}…"))
}

impl Resolve {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let resolution = Resolution {
            keep: self.revision.trim_end_matches('…').to_owned(),
            payload_base64: self.value.as_ref().map(|value| encode_base64(value.as_bytes())),
            ..Resolution::default()
        };
        let resolved: Resolved = send(client, Method::POST, &path("conflicts", &self.topic), &resolution)?;
        report(
            &resolved,
            &format!("{}: revision {} wins", resolved.topic, resolved.rev),
            output,
        )
    }
}
