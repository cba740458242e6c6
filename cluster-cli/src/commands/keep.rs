//! `banyanctl keep`: rules that store the messages of devices which set neither retain nor a QoS.

use std::num::NonZeroU32;

use banyan_api::keep::{Keep, KeepChanged, KeepList, KeepSettings, UnkeptFilters};
use banyan_api::url::encode;
use banyan_core::security::meet;
use banyan_core::topic::TopicFilter;
use clap::{Args, Subcommand};

use ureq::http::Method;

use super::leftovers::{self, Clean};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, count_text, duration, or_dash, printable};
use crate::{ask, complain, times};

/// Subcommands of `keep`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// List the rules, with the number of messages of each
    List,
    /// Treat matching messages as if they had retain and QoS 1; replaces a rule of this name
    Set(Set),
    /// Delete the values that a former rule has left, without a message to devices; `keep set` and `keep delete` print this command
    Clean(Clean),
    /// Remove a rule; its values stay
    Delete {
        /// The name of the rule
        name: String,
    },
}

/// Arguments of `keep set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The name of the rule
    name: String,
    /// The topics of the messages
    filter: String,
    /// Leave these topics alone; can be repeated
    #[arg(long, value_name = "FILTER")]
    skip: Vec<String>,
    /// Leave the message as it is, and write a copy to this topic. A level may be %1, %2, … or %t of its topic, or %u, %c or %{NAME}
    #[arg(long, value_name = "TEMPLATE")]
    to: Option<String>,
    /// Merge a JSON object into the value, for devices that report parts
    #[arg(long, conflicts_with = "events")]
    merge: bool,
    /// Store no value, and only give the message QoS 1, so that sessions, groups and sinks get it
    #[arg(long)]
    events: bool,
    /// The expiry of a message that has none, such as 3600 or 7d
    #[arg(long, value_name = "DURATION", value_parser = times::nonzero_seconds)]
    expiry: Option<NonZeroU32>,
    /// With --to: delete the copy when its original is deleted, or gets an empty retained message
    #[arg(long, requires = "to", conflicts_with = "events")]
    follow_deletes: bool,
    /// Send the values to every new subscription, as retained messages [default: as before, or false for a new rule]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    replay: Option<bool>,
    /// With --replay: do not ask if devices seem to subscribe to these topics
    #[arg(long, short)]
    yes: bool,
}

fn path(name: &str) -> String {
    format!("/v1/keeps/{}", encode(name))
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::List => print(&client.fetch(&Call::get("/v1/keeps"))?, output),
            Self::Set(set) => match set.send(client, set.yes, output) {
                Err(CliError::Unconfirmed(text)) => {
                    complain(&printable(&text));
                    ask::to_confirm("Type yes to set the rule:", "yes")?;
                    set.send(client, true, output)
                }
                sent => sent,
            },
            Self::Clean(clean) => clean.run(client, output),
            Self::Delete { name } => {
                let path = path(name);
                let call = Call {
                    method: Method::DELETE,
                    ..Call::get(&path)
                };
                change(client, name, &call, output)
            }
        }
    }
}

impl Set {
    fn send(&self, client: &Client, is_confirmed: bool, output: &mut Output<'_>) -> Result<(), CliError> {
        let settings = KeepSettings {
            filter: self.filter.clone(),
            skip: self.skip.clone(),
            to: self.to.clone(),
            merge: self.merge,
            events: self.events,
            expiry_s: self.expiry,
            follow_deletes: self.follow_deletes,
            replay: self.replay,
        };
        let path = path(&self.name);
        let mut call = Call::get(&path);
        call.query.push(("confirm", is_confirmed.then(|| "true".to_owned())));
        (call.method, call.body) = (Method::PUT, serde_json::to_vec(&settings)?);
        call.headers.push(("Content-Type", Some("application/json".to_owned())));
        change(client, &self.name, &call, output)
    }
}

fn change(client: &Client, name: &str, call: &Call<'_>, output: &mut Output<'_>) -> Result<(), CliError> {
    let changed: KeepChanged = client.fetch(call)?;
    crate::warnings::print(&changed.warnings);
    changed.left.iter().for_each(|left| leftovers::report(name, left));
    if output.is_json() {
        return output.json(&changed);
    }
    output.line(&format!("revision {}", changed.revision))
}

/// Explains an empty list of `filter`, if messages flow there.
pub(super) fn offer_rule(client: &Client, filter: &str) {
    // The list has succeeded, so a failure costs only the advice.
    let unkept: UnkeptFilters = client.fetch(&Call::get("/v1/unkept")).unwrap_or_default();
    let listed = TopicFilter::parse(filter).ok();
    let common = unkept
        .filters
        .iter()
        .filter_map(|text| meet(&text.parse().ok()?, listed.as_ref()?));
    // The advice is pasted into a shell.
    let texts = Vec::from_iter(common.map(|filter| leftovers::quoted(filter.as_str())));
    if let Some(first) = texts.first() {
        complain(&printable(&format!(
            "note: messages arrive at {} without retain, so they are not stored. To store them: banyanctl keep set readings {first}",
            texts.join(", ")
        )));
    }
}

fn print(keeps: &KeepList, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(keeps);
    }
    let row = |Keep {
                   name,
                   settings,
                   kept,
                   not_kept,
                   last_not_kept,
               }: &Keep| {
        let form = match (settings.merge, settings.events) {
            (true, _) => "merged",
            (_, true) => "events",
            _ => "values",
        };
        let skip = settings.skip.iter().map(|skip| format!(", not {skip}"));
        let to = settings.to.iter().map(|to| format!(" at {to}"));
        let to = to.chain(settings.follow_deletes.then(|| ", deleted with originals".to_owned()));
        let to = to.chain((settings.replay == Some(true)).then(|| ", replayed".to_owned()));
        let expiry = settings
            .expiry_s
            .map(|seconds| format!(" for {}", duration(seconds.get().into())));
        let causes = Vec::from_iter(
            not_kept
                .iter()
                .map(|(cause, count)| format!("{} {cause}", count_text(*count))),
        );
        let last = last_not_kept
            .as_ref()
            .map(|topic| format!("; last: {topic}"))
            .unwrap_or_default();
        [
            name.clone(),
            settings.filter.clone() + &String::from_iter(skip),
            form.to_owned() + &String::from_iter(to.chain(expiry)),
            count_text(*kept),
            or_dash((!causes.is_empty()).then(|| causes.join(", ") + &last)),
        ]
    };
    output.table(
        ["RULE", "FILTER", "AS", "KEPT", "NOT-KEPT"],
        keeps.items.iter().map(row).collect(),
    )
}
