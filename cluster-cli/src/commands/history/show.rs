//! `history show`: earlier values, or their numbers by steps of time.

use std::io::{Read, Write};

use banyan_api::CSV;
use banyan_api::cell::rounded;
use banyan_api::changes::ChangeItem;
use banyan_api::duration::parse_offset_s;
use banyan_api::object::DOUBTS_MAX;
use banyan_api::past::{PARTIAL_HEADER, PastPage, PastStep, TRUNCATED_HEADER};
use banyan_api::timestamp::format_utc;
use clap::Args;

use super::fail_if_partial;
use crate::client::{Call, Client};
use crate::commands::list::{VALUE_CHARACTERS, page_limit};
use crate::commands::{ReadOptions, change_text};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, counted, or_dash, printable, shorten};

/// The size of one read of a table, bytes.
const PIECE_BYTES: usize = 64 * 1024;

/// Arguments of `history show`.
#[derive(Debug, Args)]
pub(crate) struct Show {
    /// A topic, or a topic filter
    filter: String,
    /// Begin with the value that held at this time, such as -24h, 2026-12-01T08:00Z, Unix time, or with --zone 2026-12-01
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    from: Option<String>,
    /// End before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    to: Option<String>,
    /// Only writes after this revision
    #[arg(long, value_name = "REVISION")]
    since: Option<u64>,
    /// Only writes up to this revision
    #[arg(long, value_name = "REVISION")]
    until: Option<u64>,
    /// Sum up the numbers by steps such as 5m, 1d, 1w, 1mo or 1y; `all`: one step from --from to --to
    #[arg(long, value_name = "TIME", requires_if("all", "from"), requires_if("all", "to"))]
    step: Option<String>,
    /// The time zone of steps and dates, such as Europe/Berlin [default: the offset of --from, or UTC]
    #[arg(long)]
    zone: Option<String>,
    /// Shift the steps: with -2h, days begin at midnight in UTC+2
    #[arg(long, value_name = "TIME", value_parser = parse_offset_s, requires = "step", conflicts_with = "zone", allow_hyphen_values = true)]
    step_offset: Option<i32>,
    /// The path of those numbers within each topic's value, such as '$.celsius' [default: the whole value]
    #[arg(long, requires = "step")]
    path: Option<String>,
    /// One row for all topics that agree in this level, such as 'topic[1]'; can be repeated
    #[arg(long, value_name = "LEVEL", requires = "step")]
    group_by: Vec<String>,
    /// Only values that meet a condition such as '$.temp > 30', and all deletions
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Print at most this many rows
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Last topic and latest value first
    #[arg(long)]
    reverse: bool,
    /// Print CSV, with whole values
    #[arg(long)]
    csv: bool,
    #[command(flatten)]
    read: ReadOptions,
}

impl Show {
    /// Reads all pages and prints them as one list.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if self.step.as_deref() == Some("all") && self.step_offset.is_some() {
            return Err(CliError::Usage(
                "`--step all` begins at --from: omit --step-offset".to_owned(),
            ));
        }
        if self.csv {
            return self.pass_table(client, output);
        }
        let limit = self.limit.unwrap_or(u64::MAX);
        let mut whole: PastPage = client.fetch(&self.call(None, Some(page_limit(limit))))?;
        while let count = whole.steps.as_ref().map_or(whole.items.len(), Vec::len) as u64
            && count < limit
            && whole.next.is_some()
        {
            let page: PastPage = client.fetch(&self.call(whole.next, Some(page_limit(limit - count))))?;
            whole.items.extend(page.items);
            if let Some(steps) = &mut whole.steps {
                steps.extend(page.steps.into_iter().flatten());
            }
            whole.doubts.extend(page.doubts);
            whole.doubts.truncate(DOUBTS_MAX);
            whole.mismatched += page.mismatched;
            (whole.next, whole.horizon) = (page.next, page.horizon);
            whole.truncated |= page.truncated;
        }
        self.print(&whole, output)?;
        self.warn(&whole);
        if whole.truncated {
            let horizon = whole.horizon;
            return Err(truncated(&format!(
                "{} (revision {})",
                format_utc(horizon.time),
                horizon.revision
            )));
        }
        fail_if_partial(whole.partial)
    }

    /// Prints the node's CSV as it arrives.
    fn pass_table(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if output.is_json() {
            return Err(CliError::Usage("give either --csv or -o json".to_owned()));
        }
        let (mut body, headers) = client.send_for_stream_and_headers(&Call {
            headers: vec![("accept", Some(CSV.to_owned()))],
            ..self.call(None, self.limit.map(|limit| limit.to_string()))
        })?;
        let header = |name| headers.get(name)?.to_str().ok();
        if !header("content-type").is_some_and(|media_type| media_type.starts_with(CSV)) {
            return Err(CliError::Failed("this node writes no CSV: upgrade it".to_owned()));
        }
        let incomplete = |error| CliError::Unavailable(format!("the table is incomplete: {error}"));
        let mut piece = vec![0; PIECE_BYTES];
        while let count @ 1.. = body.read(&mut piece).map_err(incomplete)? {
            output.write_all(&piece[..count])?;
        }
        output.flush()?;
        if let Some(horizon) = header(TRUNCATED_HEADER) {
            return Err(truncated(horizon));
        }
        fail_if_partial(header(PARTIAL_HEADER).is_some())
    }

    fn print(&self, whole: &PastPage, output: &mut Output<'_>) -> Result<(), CliError> {
        let name = if self.group_by.is_empty() { "TOPIC" } else { "GROUP" };
        match &whole.steps {
            _ if output.is_json() => output.json(whole),
            Some(steps) => output.table(
                [
                    name, "FROM", "COUNT", "MIN", "MEAN", "MAX", "LAST", "AVERAGE", "INCREASE", "RESETS",
                ],
                steps.iter().map(step_row).collect(),
            ),
            None => output.table(
                ["TOPIC", "TIMESTAMP", "REVISION", "WRITER", "USER", "VALUE"],
                whole.items.iter().map(value_row).collect(),
            ),
        }
    }

    fn warn(&self, whole: &PastPage) {
        if (whole.steps.as_ref()).is_some_and(|steps| steps.iter().all(|step| step.last.is_none())) {
            let path = self.path.as_deref().unwrap_or("$");
            complain(&format_args!(
                "no value in this range has a number at {path}; --path begins at the value of each topic, as in '$.celsius'"
            ));
        }
        if whole.mismatched > 0 {
            complain(&format_args!(
                "warning: {} could not be used:",
                counted(whole.mismatched, "value")
            ));
        }
        for doubt in &whole.doubts {
            complain(&printable(&format!("  {}: {}", doubt.topic, doubt.cause)));
        }
    }

    fn call(&self, cursor: Option<String>, limit: Option<String>) -> Call<'static> {
        let text = |number: Option<u64>| number.map(|number| number.to_string());
        let query = vec![
            ("filter", Some(self.filter.clone())),
            ("from", self.from.clone()),
            ("to", self.to.clone()),
            ("since", text(self.since)),
            ("until", text(self.until)),
            ("step_s", self.step.clone()),
            ("step_offset_s", self.step_offset.map(|offset| offset.to_string())),
            ("zone", self.zone.clone()),
            ("group_by", (!self.group_by.is_empty()).then(|| self.group_by.join(","))),
            ("path", self.path.clone()),
            ("where", self.condition.clone()),
            ("order", self.reverse.then(|| "desc".to_owned())),
            ("consistency", self.read.consistency.clone()),
            ("limit", limit),
            ("cursor", cursor),
        ];
        Call {
            query,
            ..Call::get("/v1/history")
        }
    }
}

fn truncated(horizon: &str) -> CliError {
    CliError::Failed(format!(
        "values may be missing, because the history is complete only from {horizon}: select a later range"
    ))
}

fn value_row(item: &ChangeItem) -> [String; 6] {
    let record = &item.record;
    [
        record.topic.clone(),
        format_utc(record.timestamp),
        record.revision.to_string(),
        or_dash(record.publisher.as_ref().filter(|name| !name.is_empty())),
        or_dash(record.user.as_ref()),
        shorten(&change_text(item), VALUE_CHARACTERS),
    ]
}

fn step_row(step: &PastStep) -> [String; 10] {
    [
        step.name().to_owned(),
        step.from.clone(),
        step.count.to_string(),
        or_dash(step.min),
        or_dash(step.mean.map(rounded)),
        or_dash(step.max),
        or_dash(step.last),
        or_dash(step.average.map(rounded)),
        rounded(step.increase).to_string(),
        step.resets.to_string(),
    ]
}
