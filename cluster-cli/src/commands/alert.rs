//! `banyanctl alert`: conditions on objects, whose results the cluster keeps as topics.

use banyan_api::alert::{Alert, AlertList, AlertSettings, RaisedAlerts};
use banyan_api::check::{ChangeMethod, CheckDefinitions, CheckedDefinitions, DefinitionChange};
use banyan_api::job::JobState;
use banyan_api::list::LIMIT_MAX;
use banyan_api::object::ObjectPage;
use banyan_api::url::encode;
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::query::Query;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, count_text, counted, duration, or_dash, printable, shorten};

/// Subcommands of `alert`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Write a topic below each object that meets a condition; replaces an alert of this name, and keeps its topics that still hold
    Set(Set),
    /// List the alerts, with their numbers of objects
    List,
    /// Show an alert, and the objects that it cannot judge
    Show {
        /// The name of the alert
        name: String,
    },
    /// List the raised alerts that you may read, the oldest first
    Raised {
        /// Only those of this alert
        name: Option<String>,
        /// Print at most this many, up to 10,000
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..=LIMIT_MAX as u64))]
        limit: Option<u64>,
    },
    /// Delete an alert with its topics
    Delete {
        /// The name of the alert
        name: String,
    },
}

/// Arguments of `alert set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The name of the alert
    name: String,
    /// The roots of the objects, without #, such as 'cold/+/+'
    filter: String,
    /// The condition that raises the alert, such as '$.state.celsius > 8' or 'age($.state) > 900'
    #[arg(long = "where", value_name = "CONDITION")]
    condition: String,
    /// Raise it only once the condition has held for this long, such as 10m
    #[arg(long = "for", value_name = "DURATION", value_parser = banyan_api::duration::parse_seconds::<u32>)]
    for_s: Option<u32>,
    /// Clear it only once this condition holds too, such as '$.state.celsius < 6'
    #[arg(long, value_name = "CONDITION")]
    until: Option<String>,
    /// Copy this path or function into the alert topic; can be repeated
    #[arg(long, value_name = "PATH")]
    select: Vec<String>,
    /// The alert topic below each root [default: alerts/NAME]
    #[arg(long, value_name = "LEVELS")]
    topic: Option<String>,
    /// Only check the alert, and print the objects that meet its condition now
    #[arg(long)]
    dry_run: bool,
}

fn path(name: &str) -> String {
    format!("/v1/alerts/{}", encode(name))
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let call = |method, name: &str, body| {
            let path = &path(name);
            client.fetch::<Alert>(&Call {
                method,
                path,
                body,
                ..Call::default()
            })
        };
        let (alert, result) = match self {
            Self::List => return list(&client.fetch(&Call::get("/v1/alerts"))?, output),
            Self::Show { name } => return show(&call(Method::GET, name, Vec::new())?, client, output),
            Self::Raised { name, limit } => {
                let query = vec![
                    ("alert", name.clone()),
                    ("limit", Some(limit.unwrap_or(LIMIT_MAX as u64).to_string())),
                ];
                let call = Call {
                    query,
                    ..Call::get("/v1/raised-alerts")
                };
                let alerts: RaisedAlerts = client.fetch(&call)?;
                raised(&alerts, output)?;
                return fail_if_cut(&alerts, *limit);
            }
            Self::Set(set) if set.dry_run => return set.try_out(client, output),
            Self::Set(set) => {
                let alert = call(Method::PUT, &set.name, serde_json::to_vec(&set.settings())?)?;
                crate::warnings::print(alert.warnings.iter().chain(&alert.progress.error));
                let result = format!("set: it writes {}; {}", alert.topics, counts(&alert));
                (alert, result)
            }
            Self::Delete { name } => {
                let alert = call(Method::DELETE, name, Vec::new())?;
                let result = format!("deleted, with {}", counted(alert.raised, "topic"));
                (alert, result)
            }
        };
        match output.is_json() {
            true => output.json(&alert),
            false => output.line(&printable(&format!("alert {} {result}", alert.name))),
        }
    }
}

impl Set {
    fn settings(&self) -> AlertSettings {
        AlertSettings {
            filter: self.filter.clone(),
            condition: self.condition.clone(),
            for_s: self.for_s.unwrap_or(0),
            until: self.until.clone(),
            select: self.select.clone(),
            topic: self.topic.clone(),
        }
    }

    fn try_out(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let change = DefinitionChange {
            method: ChangeMethod::Put,
            path: path(&self.name),
            body: Some(serde_json::value::to_raw_value(&self.settings())?),
        };
        let mut checked: CheckedDefinitions = client.fetch(&Call {
            method: Method::POST,
            body: serde_json::to_vec(&CheckDefinitions {
                changes: vec![change],
                earlier_users: 0,
            })?,
            ..Call::get("/v1/definitions/check")
        })?;
        if let Some(refused) = checked.refusals.pop() {
            return Err(refused.problem.into());
        }
        let own = (checked.warnings.iter()).filter(|warning| warning.kind == "alerts" && warning.name == self.name);
        crate::warnings::print(own.map(|warning| &warning.text));
        Query::of(&self.filter, &self.condition, &self.select).run(client, output)
    }
}

fn counts(alert: &Alert) -> String {
    if alert.progress.starting {
        return "`banyanctl alert list` shows its progress".to_owned();
    }
    let known = format!(
        "{} raised, {} pending",
        count_text(alert.raised),
        count_text(alert.pending)
    );
    match alert.progress.mismatched {
        0 => known,
        count => format!("{known}, {} that it cannot judge", count_text(count)),
    }
}

const fn state(alert: &Alert) -> &'static str {
    match alert.progress.state {
        JobState::Waiting => "waiting",
        _ if alert.progress.starting => "starting",
        _ => "running",
    }
}

fn list(alerts: &AlertList, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(alerts);
    }
    let rows = alerts.items.iter().map(|alert| {
        [
            alert.name.clone(),
            state(alert).to_owned(),
            or_dash(alert.node),
            count_text(alert.raised),
            count_text(alert.pending),
            count_text(alert.progress.mismatched),
            duration(alert.progress.lag_s),
            alert.settings.filter.clone(),
            shorten(&alert.settings.condition, 60),
        ]
    });
    let header = [
        "ALERT",
        "STATE",
        "NODE",
        "RAISED",
        "PENDING",
        "MISMATCHED",
        "LAG",
        "FILTER",
        "WHERE",
    ];
    output.table(header, rows.collect())
}

fn show(alert: &Alert, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(alert);
    }
    let (settings, progress) = (&alert.settings, &alert.progress);
    let lines = [
        ("objects", Some(settings.filter.clone())),
        ("where", Some(settings.condition.clone())),
        ("for", (settings.for_s > 0).then(|| duration(settings.for_s.into()))),
        ("until", settings.until.clone()),
        (
            "select",
            (!settings.select.is_empty()).then(|| settings.select.join(" ")),
        ),
        ("topics", Some(alert.topics.clone())),
        ("state", Some(state(alert).to_owned())),
        ("error", progress.error.clone()),
        ("node", alert.node.map(|node| node.to_string())),
        ("lag", Some(duration(progress.lag_s))),
        ("raised", Some(count_text(alert.raised))),
        ("unknown", Some(count_text(progress.unknown))),
        ("pending", Some(count_text(alert.pending))),
        ("mismatched", Some(count_text(progress.mismatched))),
    ];
    let doubts = doubts(alert, client).into_iter().map(|doubt| ("", Some(doubt)));
    let mut lines = (lines.into_iter().chain(doubts))
        .filter_map(|(label, text)| Some(format!("{label:<11} {}", printable(&text?))));
    lines.try_for_each(|line| output.line(&line))?;
    crate::warnings::print(&alert.warnings);
    Ok(())
}

/// Some objects that `alert` cannot judge. A query finds them, since the caller may lack the right to read them.
fn doubts(alert: &Alert, client: &Client) -> Vec<String> {
    let settings = &alert.settings;
    let conditions = std::iter::once(&settings.condition).chain(&settings.until);
    let mut pages = conditions
        .filter(|_| alert.progress.mismatched > 0)
        .map_while(|condition| {
            let query = [
                ("filter", &settings.filter[..]),
                ("where", condition),
                ("count", "true"),
            ];
            let call = Call {
                query: query.map(|(name, value)| (name, Some(value.to_owned()))).into(),
                ..Call::get("/v1/objects")
            };
            client.fetch::<ObjectPage>(&call).ok()
        });
    let doubts = pages.find(|page| !page.doubts.is_empty()).unwrap_or_default().doubts;
    Vec::from_iter(doubts.iter().map(|doubt| format!("{}: {}", doubt.topic, doubt.cause)))
}

fn raised(alerts: &RaisedAlerts, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(alerts);
    }
    let rows = alerts.items.iter().map(|item| {
        let values = std::iter::once(&item.values).chain(&item.computed);
        let values = Vec::from_iter(values.map(|json| json.get()).filter(|json| *json != "{}")).join(" ");
        [
            item.since.clone(),
            item.alert.clone(),
            item.object.clone(),
            [if item.unknown { "(unknown) " } else { "" }, &shorten(&values, 80)].concat(),
        ]
    });
    output.table(["SINCE", "ALERT", "OBJECT", "VALUES"], rows.collect())
}

/// Fails if the answer has fewer alerts than the user has selected.
fn fail_if_cut(alerts: &RaisedAlerts, limit: Option<u64>) -> Result<(), CliError> {
    let count = alerts.items.len() as u64;
    if count >= alerts.count {
        return Ok(());
    }
    let text = format!("these are the oldest of {}", count_text(alerts.count));
    if limit != Some(count) {
        return Err(CliError::Failed(format!("{text}: name one alert, or list its topics")));
    }
    crate::complain(&format_args!("{text}; --limit selects more"));
    Ok(())
}
