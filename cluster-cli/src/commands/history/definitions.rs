//! `history set`, `list` and `delete`.

use banyan_api::past::{HistoryList, HistorySettings, HistoryStatus, KEEP_BYTES_DEFAULT, KEEP_S_DEFAULT};
use banyan_api::timestamp::format_utc;
use banyan_api::url::encode;
use clap::Args;
use serde_json::json;

use crate::client::{Call, Client};
use crate::commands::change_setting;
use crate::commands::definitions::risks::keeps_less;
use crate::error::CliError;
use crate::output::{Output, bytes_text, count_text, duration, or_dash, parse_bytes};
use crate::{ask, times};

/// The options of `set`.
#[derive(Debug, Args)]
pub(crate) struct Bounds {
    /// Keep a replaced value for this time, such as 36h, or `unlimited` [at first: 7d]
    #[arg(long, value_name = "TIME", value_parser = |text: &str| Limit::parse(text, times::seconds::<u64>))]
    keep: Option<Limit>,
    /// Keep at most this many changes [at first: unlimited]
    #[arg(long, value_name = "COUNT")]
    #[arg(value_parser = |text: &str| Limit::parse(text, str::parse))]
    keep_changes: Option<Limit>,
    /// Keep at most this size, such as 500M [at first: 1G]
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    keep_bytes: Option<u64>,
    /// Leave out the topics of this filter for good, and erase their earlier values; repeatable
    #[arg(long, value_name = "FILTER")]
    skip: Vec<String>,
    /// Accept a size above half of the free disk space
    #[arg(long)]
    force: bool,
    /// Do not ask before a new --skip or a lower bound erases earlier values
    #[arg(long)]
    yes: bool,
}

#[derive(Debug, Clone, Copy)]
struct Limit(Option<u64>);

impl Limit {
    fn parse<E>(text: &str, number: fn(&str) -> Result<u64, E>) -> Result<Self, E> {
        (text != "unlimited").then(|| number(text)).transpose().map(Self)
    }
}

impl Bounds {
    fn create(&self, name: &str, filter: &str, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let defaults = HistorySettings {
            filter: filter.to_owned(),
            skip: Vec::new(),
            keep_s: Some(KEEP_S_DEFAULT),
            keep_changes: None,
            keep_bytes: KEEP_BYTES_DEFAULT,
        };
        change_setting(
            client,
            self.call(&path(name), "If-None-Match", "*"),
            Some(&self.over(defaults)),
            output,
        )
    }

    pub(super) fn set(
        &self,
        name: &str,
        filter: Option<&str>,
        client: &Client,
        output: &mut Output<'_>,
    ) -> Result<(), CliError> {
        let path = path(name);
        let HistoryStatus { settings, revision, .. } = match (client.fetch(&Call::get(&path)), filter) {
            (Err(CliError::NotFound(_)), Some(filter)) => return self.create(name, filter, client, output),
            (Err(CliError::NotFound(reason)), None) => {
                return Err(CliError::NotFound(format!(
                    "{reason}\nTo create the history, write its filter after its name."
                )));
            }
            (found, _) => found?,
        };
        if filter.is_some_and(|filter| filter != settings.filter) {
            return Err(CliError::Failed(format!(
                "the history {name} has the filter {}, which cannot be changed: choose another name, or delete the \
                 history first",
                settings.filter
            )));
        }
        let changed = self.over(settings.clone());
        if !self.yes && keeps_less(&json!(settings), &json!(changed)) {
            ask::before_loss(&format!(
                "the history {name} will keep less, and erases the other earlier values for good"
            ))?;
        }
        change_setting(
            client,
            self.call(&path, "If-Match", &format!("\"{revision}\"")),
            Some(&changed),
            output,
        )
    }

    fn call<'a>(&self, path: &'a str, condition: &'a str, tag: &str) -> Call<'a> {
        Call {
            query: vec![("force", self.force.then(|| "true".to_owned()))],
            headers: vec![(condition, Some(tag.to_owned()))],
            ..Call::get(path)
        }
    }

    fn over(&self, former: HistorySettings) -> HistorySettings {
        let added = self.skip.iter().filter(|filter| !former.skip.contains(filter));
        HistorySettings {
            filter: former.filter,
            skip: former.skip.iter().chain(added).cloned().collect(),
            keep_s: self.keep.map_or(former.keep_s, |limit| limit.0),
            keep_changes: self.keep_changes.map_or(former.keep_changes, |limit| limit.0),
            keep_bytes: self.keep_bytes.unwrap_or(former.keep_bytes),
        }
    }
}

pub(super) fn delete(name: &str, yes: bool, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    if !yes {
        ask::to_confirm(
            "This erases all of its earlier values. Type its name to continue:",
            name,
        )?;
    }
    change_setting(client, Call::get(&path(name)), None::<&()>, output)
}

pub(super) fn list(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let list: HistoryList = client.fetch(&Call::get("/v1/histories"))?;
    if output.is_json() {
        return output.json(&list);
    }
    let row = |history: HistoryStatus| {
        let settings = history.settings;
        let most = settings.keep_changes.map(|most| format!(" of {}", count_text(most)));
        [
            history.name,
            settings.filter,
            or_dash(Some(settings.skip.join(" ")).filter(|text| !text.is_empty())),
            or_dash(settings.keep_s.map(duration)),
            count_text(history.changes) + &most.unwrap_or_default(),
            format!("{} of {}", bytes_text(history.bytes), bytes_text(settings.keep_bytes)),
            format!(
                "{}, revision {}",
                format_utc(history.horizon.time),
                history.horizon.revision
            ),
            or_dash(history.limited_by),
        ]
    };
    output.table(
        [
            "NAME",
            "FILTER",
            "SKIP",
            "KEEP",
            "CHANGES",
            "SIZE",
            "HORIZON",
            "LIMITED BY",
        ],
        list.items.into_iter().map(row).collect(),
    )
}

fn path(name: &str) -> String {
    format!("/v1/histories/{}", encode(name))
}
