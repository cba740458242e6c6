//! `history show`: earlier values, or their numbers by steps of time.

use banyan_api::changes::ChangeItem;
use banyan_api::duration::parse_offset_s;
use banyan_api::past::{PastPage, PastStep};
use banyan_api::timestamp::format_utc;
use clap::Args;

use super::{csv_rows, fail_if_partial};
use crate::client::{Call, Client};
use crate::commands::list::{VALUE_CHARACTERS, page_limit};
use crate::commands::{ReadOptions, change_text};
use crate::error::CliError;
use crate::output::{Output, or_dash, shorten};
use crate::{complain, times};

/// Arguments of `history show`.
#[derive(Debug, Args)]
pub(crate) struct Show {
    /// A topic, or a topic filter
    filter: String,
    /// Begin with the value that held at this time, such as -24h, 2026-12-01T08:00Z or Unix time
    #[arg(long, value_name = "TIME", value_parser = times::time, allow_hyphen_values = true)]
    from: Option<String>,
    /// End before this time
    #[arg(long, value_name = "TIME", value_parser = times::time, allow_hyphen_values = true)]
    to: Option<String>,
    /// Only writes after this revision
    #[arg(long, value_name = "REVISION")]
    since: Option<u64>,
    /// Only writes up to this revision
    #[arg(long, value_name = "REVISION")]
    until: Option<u64>,
    /// Sum up the numbers by steps of this length, such as 5m; `all`: one step from --from to --to
    #[arg(long, value_name = "TIME", value_parser = Step::parse, requires_if("all", "from"), requires_if("all", "to"))]
    step: Option<Step>,
    /// Shift the steps: with -2h, days begin at midnight in UTC+2
    #[arg(long, value_name = "TIME", value_parser = parse_offset_s, requires = "step", allow_hyphen_values = true)]
    step_offset: Option<i32>,
    /// The path of those numbers within each topic's value, such as '$.celsius' [default: the whole value]
    #[arg(long, requires = "step")]
    path: Option<String>,
    /// Only values that meet a condition such as '$.temp > 30', and all deletions
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Print at most this many rows
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Last topic and latest value first
    #[arg(long)]
    reverse: bool,
    /// Print CSV, with whole values, and without a step that ends before --from
    #[arg(long)]
    csv: bool,
    #[command(flatten)]
    read: ReadOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Seconds(u64),
    /// The whole range. Months differ in length, so no fixed step fits them.
    All,
}

impl Step {
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "all" => Ok(Self::All),
            _ => times::seconds(text)
                .map(Self::Seconds)
                .map_err(|advice| format!("{advice}, or `all`")),
        }
    }
}

impl Show {
    /// Reads all pages and prints them as one list.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if self.csv && output.is_json() {
            return Err(CliError::Usage("give either --csv or -o json".to_owned()));
        }
        if self.step == Some(Step::All) && self.step_offset.is_some() {
            return Err(CliError::Usage(
                "`--step all` begins at --from: omit --step-offset".to_owned(),
            ));
        }
        let limit = self.limit.unwrap_or(u64::MAX);
        let mut whole = self.fetch(client, None, limit)?;
        while let count = whole.steps.as_ref().map_or(whole.items.len(), Vec::len) as u64
            && count < limit
            && whole.next.is_some()
        {
            let page = self.fetch(client, whole.next, limit - count)?;
            whole.items.extend(page.items);
            if let Some(steps) = &mut whole.steps {
                steps.extend(page.steps.into_iter().flatten());
            }
            (whole.next, whole.horizon) = (page.next, page.horizon);
            whole.truncated |= page.truncated;
        }
        self.print(&whole, output)?;
        if whole.steps.as_ref().is_some_and(Vec::is_empty) {
            let path = self.path.as_deref().unwrap_or("$");
            complain(&format_args!(
                "no value in this range has a number at {path}; --path begins at the value of each topic, as in '$.celsius'"
            ));
        }
        if whole.truncated {
            return Err(CliError::Failed(format!(
                "values may be missing, because the history is complete only from {} (revision {}): select a later range",
                format_utc(whole.horizon.time),
                whole.horizon.revision
            )));
        }
        fail_if_partial(whole.partial)
    }

    fn print(&self, whole: &PastPage, output: &mut Output<'_>) -> Result<(), CliError> {
        match &whole.steps {
            _ if output.is_json() => output.json(whole),
            Some(steps) if self.csv => csv_rows::write_steps(steps, self.zone_s(), output),
            None if self.csv => csv_rows::write_values(&whole.items, output),
            Some(steps) => output.table(
                ["TOPIC", "FROM", "COUNT", "MIN", "MEAN", "MAX", "LAST"],
                steps.iter().map(step_row).collect(),
            ),
            None => output.table(
                ["TOPIC", "TIMESTAMP", "REVISION", "WRITER", "USER", "VALUE"],
                whole.items.iter().map(value_row).collect(),
            ),
        }
    }

    fn fetch(&self, client: &Client, cursor: Option<String>, remaining: u64) -> Result<PastPage, CliError> {
        let mut page: PastPage = client.fetch(&self.call(cursor, remaining))?;
        // A step before the range has only the value that held at `--from`. A chart needs it, but it would falsify a report.
        if let Some(steps) = &mut page.steps {
            let from_s = whole_seconds(self.from.as_deref());
            steps.retain(|step| match self.step {
                Some(Step::All) => step.at / 1_000_000 >= from_s,
                Some(Step::Seconds(length_s)) if self.csv => (step.at / 1_000_000).saturating_add(length_s) > from_s,
                _ => true,
            });
        }
        Ok(page)
    }

    fn step_s(&self) -> Option<u64> {
        self.step.map(|step| match step {
            Step::Seconds(seconds) => seconds,
            Step::All => whole_seconds(self.to.as_deref()).saturating_sub(whole_seconds(self.from.as_deref())) + 1,
        })
    }

    fn step_offset_s(&self) -> Option<i128> {
        match self.step? {
            Step::Seconds(_) => self.step_offset.map(i128::from),
            Step::All => Some((whole_seconds(self.from.as_deref()) % self.step_s()?).into()),
        }
    }

    /// The offset from UTC of the time zone in which steps of whole days begin at midnight; otherwise 0.
    fn zone_s(&self) -> i64 {
        let has_days = self.step_s().is_some_and(|step| step.is_multiple_of(86_400));
        let is_zone = |offset: &i32| has_days && offset % 60 == 0 && offset.abs() <= 14 * 3_600;
        self.step_offset.filter(is_zone).map_or(0, |offset| -i64::from(offset))
    }

    fn call(&self, cursor: Option<String>, remaining: u64) -> Call<'static> {
        let text = |number: Option<u64>| number.map(|number| number.to_string());
        let query = vec![
            ("filter", Some(self.filter.clone())),
            ("from", self.from.clone()),
            ("to", self.to.clone()),
            ("since", text(self.since)),
            ("until", text(self.until)),
            ("step_s", text(self.step_s())),
            ("step_offset_s", self.step_offset_s().map(|offset| offset.to_string())),
            ("path", self.path.clone()),
            ("where", self.condition.clone()),
            ("order", self.reverse.then(|| "desc".to_owned())),
            ("consistency", self.read.consistency.clone()),
            ("limit", Some(page_limit(remaining))),
            ("cursor", cursor),
        ];
        Call {
            query,
            ..Call::get("/v1/history")
        }
    }
}

/// Rounds a result of [`times::time`] down; 0 without one.
fn whole_seconds(time: Option<&str>) -> u64 {
    let seconds = time.and_then(|time| time.split('.').next()?.parse().ok());
    seconds.unwrap_or(0)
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

/// With 15 digits, which hides the rounding errors of the sum.
pub(super) fn mean(step: &PastStep) -> f64 {
    let mean = step.sum / step.count as f64;
    format!("{mean:.14e}").parse().unwrap_or(mean)
}

fn step_row(step: &PastStep) -> [String; 7] {
    [
        step.topic.clone(),
        format_utc(step.at),
        step.count.to_string(),
        step.min.to_string(),
        mean(step).to_string(),
        step.max.to_string(),
        step.last.to_string(),
    ]
}
