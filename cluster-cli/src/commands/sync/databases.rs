//! `banyanctl sync set`, `delete` and `list`.

use banyan_api::duration::parse_seconds;
use banyan_api::sync::{Database, DatabaseList, DatabaseSettings};
use banyan_api::url::encode;
use banyan_core::topic::TopicName;
use clap::Args;
use serde_json::json;
use ureq::http::Method;

use super::{path, report, send};
use crate::ask;
use crate::client::{Call, Client};
use crate::commands::definitions::risks::keeps_less;
use crate::error::CliError;
use crate::output::{Output, bytes_text, count_text, duration, or_dash};

/// Arguments of `sync set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The topic above the documents
    name: TopicName,
    /// Topics that are not documents, such as 'home/+/debug'; can be repeated; '' for none
    #[arg(long, value_name = "FILTER")]
    skip: Option<Vec<String>>,
    /// Time between the revisions of a topic that never rests, after its first 250; 0: no limit; at first 2m
    #[arg(long, value_name = "TIME", value_parser = parse_seconds::<u32>)]
    pace: Option<u32>,
    /// How long deletions are stored for clients that are offline; at first 365d
    #[arg(long, value_name = "TIME", value_parser = parse_seconds::<u32>)]
    keep_deletions: Option<u32>,
    /// Let all users have the same `_local` documents, except for checkpoints; at first false
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    shared_local: Option<bool>,
    /// Do not ask before a new --skip or a shorter --keep-deletions erases data
    #[arg(long)]
    yes: bool,
}

impl Set {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut settings = DatabaseSettings {
            skip: self.skip.clone(),
            pace: self.pace,
            keep_deletions: self.keep_deletions,
            shared_local: self.shared_local,
        };
        settings
            .skip
            .iter_mut()
            .for_each(|skip| skip.retain(|filter| !filter.is_empty()));
        let name = self.name.as_str();
        if !self.yes
            && let Some(former) = find(name, client)?
        {
            let changed = json!({
                "skip": settings.skip,
                "keep_deletions": settings.keep_deletions.unwrap_or(former.keep_deletions),
            });
            if keeps_less(&json!(former), &changed) {
                ask::before_loss(&format!(
                    "the database {name} will keep less, and erases the other revisions, attachments or deletions for good"
                ))?;
            }
        }
        let database: Database = send(client, Method::PUT, &path("databases", name), &settings)?;
        crate::warnings::print(&database.warnings);
        report(
            &database,
            &format!("database {name}: clients sync with /couch/{}", encode(name)),
            output,
        )
    }
}

fn find(name: &str, client: &Client) -> Result<Option<Database>, CliError> {
    let list: DatabaseList = client.fetch(&Call::get("/v1/sync/databases"))?;
    Ok(list.items.into_iter().find(|database| database.name == name))
}

pub(super) fn remove(name: &str, yes: bool, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    if !yes && find(name, client)?.is_some() {
        ask::before_loss(&format!(
            "this erases the revisions, conflicts and attachments of {name} for good"
        ))?;
    }
    let database: Database = send(client, Method::DELETE, &path("databases", name), &())?;
    report(&database, &format!("database {name} dropped; its topics stay"), output)
}

pub(super) fn list(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let list: DatabaseList = client.fetch(&Call::get("/v1/sync/databases"))?;
    if output.is_json() {
        return output.json(&list);
    }
    let row = |database: Database| {
        [
            database.name,
            count_text(database.documents),
            count_text(database.conflicts),
            bytes_text(database.bytes),
            or_dash((database.pace > 0).then(|| duration(database.pace.into()))),
            duration(database.keep_deletions.into()),
            or_dash((!database.skip.is_empty()).then(|| database.skip.join(" "))),
            if database.shared_local { "shared" } else { "per user" }.to_owned(),
        ]
    };
    let header = [
        "DATABASE",
        "DOCUMENTS",
        "CONFLICTS",
        "SIZE",
        "PACE",
        "KEEP DELETIONS",
        "SKIP",
        "LOCAL",
    ];
    output.table(header, list.items.into_iter().map(row).collect())
}
