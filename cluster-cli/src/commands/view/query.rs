//! `banyanctl view query` and `errors`: all pages of an answer, at one revision.

use banyan_api::rows::ViewPage;
use clap::Args;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::selection::Selection;
use super::{View, tables};
use crate::client::{Call, Client};
use crate::commands::ReadOptions;
use crate::commands::list::page_limit;
use crate::error::CliError;
use crate::output::{Output, counted};

/// The items stay text, which keeps the digits of numbers in records.
type Page = ViewPage<Box<RawValue>>;

/// Arguments of `view query`.
#[derive(Debug, Args)]
pub(crate) struct Query {
    #[command(flatten)]
    view: View,
    #[command(flatten)]
    selection: Selection,
    /// Highest key first
    #[arg(long)]
    reverse: bool,
    /// Include the record of each row
    #[arg(long, conflicts_with = "group_level")]
    records: bool,
    /// Print at most this many rows or groups
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Print only the number of rows or groups
    #[arg(long, conflicts_with_all = ["limit", "records", "reverse"])]
    count: bool,
    #[command(flatten)]
    read: ReadOptions,
}

impl Query {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let (path, mut query) = (self.view.path("/rows"), self.selection.query());
        query.extend([
            ("order", self.reverse.then(|| "desc".to_owned())),
            ("records", self.records.then(|| "true".to_owned())),
            ("count", self.count.then(|| "true".to_owned())),
            ("consistency", self.read.consistency.clone()),
        ]);
        let page = fetch_all(
            client,
            Call {
                query,
                ..Call::get(&path)
            },
            self.limit,
        )?;
        match self.selection.is_grouped() {
            true => print(&page, "group", tables::groups, output),
            false => print(&page, "row", tables::rows, output),
        }
    }
}

/// Arguments of `view errors`.
#[derive(Debug, Args)]
pub(crate) struct Errors {
    #[command(flatten)]
    view: View,
    /// Print at most this many errors
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    #[command(flatten)]
    read: ReadOptions,
}

impl Errors {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let query = vec![("consistency", self.read.consistency.clone())];
        let page = fetch_all(
            client,
            Call {
                query,
                ..Call::get(&self.view.path("/errors"))
            },
            self.limit,
        )?;
        print(&page, "error", tables::errors, output)
    }
}

/// Joins the pages of `call`, up to `limit` items.
fn fetch_all(client: &Client, mut call: Call<'_>, limit: Option<u64>) -> Result<Page, CliError> {
    let remaining = |count: usize| limit.map(|limit| limit.saturating_sub(count as u64));
    let mut items = Vec::new();
    loop {
        call.query.push(("limit", remaining(items.len()).map(page_limit)));
        let mut page: Page = client.fetch(&call)?;
        items.append(&mut page.items);
        if page.next.is_none() || remaining(items.len()) == Some(0) {
            return Ok(Page { items, ..page });
        }
        call.query = vec![("cursor", page.next)];
    }
}

fn print<T: DeserializeOwned>(
    page: &Page,
    noun: &str,
    table: impl Fn(&[T], &mut Output<'_>) -> Result<(), CliError>,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(page);
    }
    if let Some(count) = page.count {
        return output.line(&count.to_string());
    }
    let items = page.items.iter().map(|item| serde_json::from_str(item.get()));
    table(&items.collect::<Result<Vec<_>, _>>()?, output)?;
    let more = if page.next.is_some() { "; --limit reached" } else { "" };
    output.line(&format!(
        "{} at revision {}{more}",
        counted(page.items.len() as u64, noun),
        page.revision
    ))
}
