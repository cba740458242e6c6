//! `banyanctl sync`: subtrees that are shared by the CouchDB protocol.

mod conflicts;
mod databases;
mod invitation;
mod jobs;
mod status;

use banyan_api::url::encode;
use clap::Subcommand;
use serde::Serialize;
use serde::de::DeserializeOwned;
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;

/// Subcommands of `sync`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Make the topics beneath one topic a database, or change its settings
    Set(databases::Set),
    /// Delete a database: its topics stay; revisions, conflicts and attachments are removed
    Delete {
        /// Its name
        name: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// List the databases
    List,
    /// Sync databases with other clusters or CouchDB
    #[command(subcommand)]
    Job(jobs::Commands),
    /// Print what another cluster needs to sync with a database, with a token for just that
    Invite(invitation::Invite),
    /// Show what waits for each job or client, and whether both sides are equal; exit code 1 after errors or refusals
    Status,
    /// List the documents in conflict, and the edits that have lost
    Conflicts(conflicts::List),
    /// Keep one side of a conflict and end the others
    Resolve(conflicts::Resolve),
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Set(set) => set.run(client, output),
            Self::Delete { name, yes } => databases::remove(name, *yes, client, output),
            Self::List => databases::list(client, output),
            Self::Job(job) => job.run(client, output),
            Self::Invite(invite) => invite.run(client, output),
            Self::Status => status::overview(client, output),
            Self::Conflicts(list) => list.run(client, output),
            Self::Resolve(resolve) => resolve.run(client, output),
        }
    }
}

/// The path of the member `name` of a `collection`.
fn path(collection: &str, name: &str) -> String {
    format!("/v1/sync/{collection}/{}", encode(name))
}

/// Sends a request with a JSON `body`; `DELETE` has none.
fn send<T: DeserializeOwned>(
    client: &Client,
    method: Method,
    path: &str,
    body: &impl Serialize,
) -> Result<T, CliError> {
    let body = serde_json::to_vec(body)?;
    client.fetch(&Call {
        method,
        body,
        ..Call::get(path)
    })
}

/// Prints `answer` as JSON, or else `text`.
fn report(answer: &impl Serialize, text: &str, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        output.json(answer)
    } else {
        output.line(text)
    }
}
