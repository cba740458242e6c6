//! `banyanctl view set`: defines a view, or tries a definition out.

use banyan_api::view::{ViewDefined, ViewEstimate, ViewTrial};
use clap::Args;
use ureq::http::Method;

use super::definition::DefinitionOptions;
use super::{View, build, tables};
use crate::client::{Call, Client};
use crate::commands::waiting::Waiting;
use crate::error::CliError;
use crate::output::{Output, bytes_text, counted, printable};

/// Arguments of `view set`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  banyanctl view set by-country --filter 'cities/#' --key '$.country' --key '$.name' --value '$.population'
  banyanctl view set messages --filter + --map messages.js --dry-run")]
pub(crate) struct Set {
    #[command(flatten)]
    view: View,
    #[command(flatten)]
    definition: DefinitionOptions,
    /// Store nothing; print the rows, errors and log lines of the first 100 records, and estimate the whole view
    #[arg(long, conflicts_with_all = ["if_revision", "if_absent"])]
    dry_run: bool,
    /// Replace only if the latest definition has this revision
    #[arg(long, value_name = "REVISION", conflicts_with = "if_absent")]
    if_revision: Option<u64>,
    /// Fail if the view exists
    #[arg(long)]
    if_absent: bool,
    #[command(flatten)]
    waiting: Waiting,
}

impl Set {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let call = Call {
            method: Method::PUT,
            path: &self.view.path(""),
            query: vec![("dry_run", self.dry_run.then(|| "true".to_owned()))],
            headers: vec![
                ("Content-Type", Some("application/json".to_owned())),
                ("If-Match", self.if_revision.map(|revision| format!("\"{revision}\""))),
                ("If-None-Match", self.if_absent.then(|| "*".to_owned())),
            ],
            body: serde_json::to_vec(&self.definition.read()?)?,
        };
        if self.dry_run {
            return print_trial(&client.fetch(&call)?, output);
        }
        let defined: ViewDefined = client.fetch(&call)?;
        crate::warnings::print(&defined.warnings);
        if !self.waiting.no_wait {
            return build::wait(client, &self.view, defined.revision, &self.waiting, output);
        }
        if output.is_json() {
            return output.json(&defined);
        }
        output.line(&format!(
            "{}: defined at revision {}, {}",
            self.view.name,
            defined.revision,
            defined.state.name()
        ))
    }
}

fn print_trial(trial: &ViewTrial, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(trial);
    }
    for line in &trial.log {
        output.line(&format!("log: {}", printable(line)))?;
    }
    tables::rows(&trial.rows, output)?;
    if !trial.errors.is_empty() {
        output.line("")?;
        tables::errors(&trial.errors, output)?;
    }
    let ViewEstimate {
        records,
        rows,
        bytes,
        build_s,
    } = trial.estimate;
    output.line(&format!(
        "\ndry run: {} and {} from {}\nestimate for {}: {}, {} on each node, built in {build_s:.1} s",
        counted(trial.rows.len() as u64, "row"),
        counted(trial.errors.len() as u64, "error"),
        counted(trial.tried, "record"),
        counted(records, "record"),
        counted(rows, "row"),
        bytes_text(bytes),
    ))
}
