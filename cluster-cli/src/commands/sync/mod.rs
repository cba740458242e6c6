//! `banyanctl sync`: subtrees that are shared by the CouchDB protocol.

mod conflicts;
mod databases;

use clap::Subcommand;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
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
    Create(databases::Create),
    /// Drop a database: its topics stay; revisions, conflicts and attachments are removed
    Drop {
        /// Its name
        name: String,
    },
    /// List the databases
    List,
    /// List the documents in conflict, and the edits that have lost
    Conflicts(conflicts::List),
    /// Keep one side of a conflict and end the others
    Resolve(conflicts::Resolve),
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Create(create) => create.run(client, output),
            Self::Drop { name } => databases::remove(name, client, output),
            Self::List => databases::list(client, output),
            Self::Conflicts(list) => list.run(client, output),
            Self::Resolve(resolve) => resolve.run(client, output),
        }
    }
}

/// The path of the member `name` of a `collection`.
fn path(collection: &str, name: &str) -> String {
    format!("/v1/sync/{collection}/{}", segment(name))
}

fn segment(name: &str) -> String {
    const ENCODED: &percent_encoding::AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(name, ENCODED).to_string()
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
