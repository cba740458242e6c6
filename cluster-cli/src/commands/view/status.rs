//! `banyanctl view list` and `show`: definitions and the state of their indexes.

use banyan_api::view::{DefinitionStatus, IndexStatus, ViewList, ViewState, ViewStatus};
use clap::Args;
use serde_json::Value;

use super::View;
use crate::client::{Call, Client};
use crate::commands::ReadOptions;
use crate::error::CliError;
use crate::output::{Output, bytes_text, count_text, duration, or_dash, printable};

/// Arguments of `view list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    read: ReadOptions,
}

impl List {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let query = vec![("consistency", self.read.consistency.clone())];
        let views: ViewList = client.fetch(&Call {
            query,
            ..Call::get("/v1/views")
        })?;
        if output.is_json() {
            return output.json(&views);
        }
        let row = |view: ViewStatus| {
            let [rows, size, mut state, behind, errors] = cells(&view.active.index);
            if let Some(replacement) = &view.replacement {
                state = format!("{state}; replacement {}", state_text(&replacement.index));
            }
            [
                view.name,
                view.active.definition.filter,
                rows,
                size,
                state,
                behind,
                errors,
            ]
        };
        let header = ["NAME", "FILTER", "ROWS", "SIZE", "STATE", "BEHIND", "ERRORS"];
        output.table(header, views.items.into_iter().map(row).collect())
    }
}

/// Arguments of `view show`.
#[derive(Debug, Args)]
pub(crate) struct Show {
    #[command(flatten)]
    view: View,
    #[command(flatten)]
    read: ReadOptions,
}

impl Show {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let query = vec![("consistency", self.read.consistency.clone())];
        let view: ViewStatus = client.fetch(&Call {
            query,
            ..Call::get(&self.view.path(""))
        })?;
        if output.is_json() {
            return output.json(&view);
        }
        print(&view.name, &view.active, output)?;
        view.replacement
            .map_or(Ok(()), |replacement| print("\nits replacement", &replacement, output))
    }
}

fn print(title: &str, status: &DefinitionStatus, output: &mut Output<'_>) -> Result<(), CliError> {
    output.line(&format!("{title}, defined at revision {}", status.revision))?;
    let definition = status.definition.clone();
    let paths = |paths: Value| paths.as_str().map_or_else(|| paths.to_string(), str::to_owned);
    for (mut label, text) in [
        ("database", definition.database),
        ("filter", Some(definition.filter)),
        ("where", definition.condition),
        ("key", definition.key.map(paths)),
        ("value", definition.value.map(paths)),
        ("map", definition.map),
    ] {
        for line in text.unwrap_or_default().replace('\t', "    ").lines() {
            output.line(&format!("  {:7} {}", std::mem::take(&mut label), printable(line)))?;
        }
    }
    output.line("")?;
    let rows = status.nodes.iter().map(|node| {
        let [rows, size, state, behind, errors] = cells(&node.index);
        [node.node_id.to_string(), rows, size, state, behind, errors]
    });
    output.table(["NODE", "ROWS", "SIZE", "STATE", "BEHIND", "ERRORS"], rows.collect())
}

/// Rows, size, state, lag and errors.
fn cells(index: &IndexStatus) -> [String; 5] {
    let if_active = |text| or_dash((index.state == ViewState::Active).then_some(text));
    [
        if_active(count_text(index.rows)),
        or_dash((index.state != ViewState::Unknown).then(|| bytes_text(index.bytes))),
        state_text(index),
        if_active(duration(index.lag_s as u64)),
        if_active(count_text(index.errors)),
    ]
}

/// The state, with its reason or progress.
pub(super) fn state_text(index: &IndexStatus) -> String {
    let state = index.state.name();
    match (&index.reason, index.progress) {
        (Some(reason), _) => format!("{state}: {reason}"),
        (None, Some(progress)) if progress.done > 0 => {
            let percent = progress.done.saturating_mul(100) / progress.total.max(progress.done);
            format!("{state}, {percent} %, {} left", duration(progress.seconds_left))
        }
        (None, _) => state.to_owned(),
    }
}
