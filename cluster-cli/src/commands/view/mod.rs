//! `banyanctl view`: ordered indexes over JSON values.
//!
//! | module | responsibility |
//! |---|---|
//! | `status` | `list` and `show` |
//! | `set`, `definition`, `build` | `set`, the options that form a definition, and the wait for its indexes |
//! | `import`, `design` | `import`, and the design documents that it reads |
//! | `query`, `watch`, `selection` | `query`, `errors` and `watch`, and their ranges of keys |
//! | `tables` | rows, groups and errors as text |

mod build;
mod definition;
mod design;
mod import;
mod query;
mod selection;
mod set;
mod status;
mod tables;
mod watch;

use banyan_api::view::is_view_name;
use banyan_api::write::DeleteAnswer;
use clap::{Args, Subcommand};
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, or_dash};

/// Subcommands of `view`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// List the views with their size and state
    List(status::List),
    /// Show the definition of a view, and its index on each node
    Show(status::Show),
    /// Define or replace a view, and wait until it answers queries
    Set(set::Set),
    /// Define the views of CouchDB's design documents
    Import(import::Import),
    /// Delete a view and its indexes; the topics stay
    Delete(Delete),
    /// Print rows or groups in the order of their keys, at one revision
    Query(query::Query),
    /// Print changes of rows or groups as they happen; with -o json one object per line
    Watch(watch::Watch),
    /// List the records that a view cannot index
    Errors(query::Errors),
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::List(list) => list.run(client, output),
            Self::Show(show) => show.run(client, output),
            Self::Set(set) => set.run(client, output),
            Self::Import(import) => import.run(client, output),
            Self::Delete(delete) => delete.run(client, output),
            Self::Query(query) => query.run(client, output),
            Self::Watch(watch) => watch.run(client, output),
            Self::Errors(errors) => errors.run(client, output),
        }
    }
}

/// The view that a command refers to.
#[derive(Debug, Args)]
struct View {
    /// The name of the view
    #[arg(value_parser = parse_name)]
    name: String,
}

impl View {
    fn path(&self, suffix: &str) -> String {
        format!("/v1/views/{}{suffix}", self.name)
    }
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let advice = "write up to 64 lowercase letters, digits, _ and -, beginning with a letter or digit";
    is_view_name(text).then(|| text.to_owned()).ok_or(advice)
}

/// Arguments of `view delete`.
#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    view: View,
    /// Delete only if the latest definition has this revision
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
}

impl Delete {
    fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let deleted: DeleteAnswer = client.fetch(&Call {
            method: Method::DELETE,
            path: &self.view.path(""),
            headers: vec![("If-Match", self.if_revision.map(|revision| format!("\"{revision}\"")))],
            ..Call::default()
        })?;
        if output.is_json() {
            return output.json(&deleted);
        }
        output.line(&format!(
            "{}: deleted at revision {}",
            self.view.name,
            or_dash(deleted.revision)
        ))
    }
}
