//! `banyanctl source`: subscriptions of the cluster at other brokers.

use std::path::PathBuf;

use banyan_api::job::JobState;
use banyan_api::source::{Source, SourceList, SourceSettings};
use banyan_api::timestamp::format_utc;
use banyan_api::url::encode;
use banyan_runtime::files::secret;
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::link::{self, LinkOptions};
use crate::ask;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, count_text, duration, or_dash, printable, shorten};

/// Subcommands of `source`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Try a broker and receive from it from now on; replaces a source of this name, which keeps its session
    Set(Box<Set>),
    /// List the sources
    List,
    /// Show a source with its error and its gap
    Show(Named),
    /// Disconnect; messages wait at the broker until `source run`, as far as its queue permits
    Pause(Named),
    /// Continue a source that is paused or waits after an error, and clear the alarm of its gap
    Run(Named),
    /// Delete a source, and end its session with the messages that wait in it
    Delete {
        /// The name of the source
        name: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// The argument of most subcommands.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The name of the source
    name: String,
}

/// Arguments of `source set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The name of the source
    name: String,
    /// Up to 16 topic filters, as the broker has its topics
    #[arg(required = true, value_name = "FILTER")]
    filters: Vec<String>,
    /// The broker: mqtt://HOST[:PORT] or mqtts://HOST[:PORT]
    #[arg(long, value_name = "URL")]
    from: String,
    /// File with the password of the user
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Remove the password that the source has; otherwise it stays
    #[arg(long, conflicts_with = "password_file")]
    no_credential: bool,
    /// File with the CA certificates that this source trusts, or with the certificate of the broker
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Do not try the broker first
    #[arg(long)]
    no_try: bool,
    #[command(flatten)]
    link: LinkOptions,
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let call = |method, name: &str, rest| {
            let path = &path(name, rest);
            client.fetch::<Source>(&Call {
                method,
                path,
                ..Call::default()
            })
        };
        let (source, result) = match self {
            Self::List => return list(&client.fetch(&Call::get("/v1/sources"))?, output),
            Self::Show(Named { name }) if output.is_json() => return output.json(&call(Method::GET, name, "")?),
            Self::Show(Named { name }) => {
                let now = client.fetch::<SourceList>(&Call::get("/v1/sources"))?.now;
                return show(&call(Method::GET, name, "")?, now, output);
            }
            Self::Set(set) => (set.send(client)?, "set; `banyanctl source list` shows its progress"),
            Self::Pause(Named { name }) => (call(Method::POST, name, "/pause")?, "paused"),
            Self::Run(Named { name }) => (call(Method::POST, name, "/run")?, "started"),
            Self::Delete { name, yes } => {
                if !yes {
                    call(Method::GET, name, "")?;
                    ask::before_loss("this discards the messages that wait for the source at its broker")?;
                }
                (call(Method::DELETE, name, "")?, "removed")
            }
        };
        crate::warnings::print(source.warnings.iter().chain(&source.progress.error));
        match output.is_json() {
            true => output.json(&source),
            false => output.line(&printable(&format!("source {} {result}", source.name))),
        }
    }
}

impl Set {
    fn send(&self, client: &Client) -> Result<Source, CliError> {
        let settings = SourceSettings {
            filters: self.filters.clone(),
            from: self.from.clone(),
            mqtt: self.link.settings()?,
            ca: self.ca_file.as_deref().map(link::read_authorities).transpose()?,
            paused: false,
            password: link::read(self.password_file.as_deref(), secret::line_in)?
                .or(self.no_credential.then(String::new)),
        };
        link::warn_if_exposed(&settings.from, settings.password.as_deref());
        client.fetch(&Call {
            method: Method::PUT,
            path: &path(&self.name, ""),
            query: vec![("try", self.no_try.then(|| "false".to_owned()))],
            body: serde_json::to_vec(&settings)?,
            ..Call::default()
        })
    }
}

fn path(name: &str, rest: &str) -> String {
    format!("/v1/sources/{}{rest}", encode(name))
}

const fn state(source: &Source) -> &'static str {
    match (source.progress.state, source.progress.connected) {
        (JobState::Paused, _) => "paused",
        (JobState::Waiting, _) => "waiting",
        (_, Some(_)) => "connected",
        (_, None) => "connecting",
    }
}

fn list(sources: &SourceList, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(sources);
    }
    let rows = sources.items.iter().map(|source| {
        let error = source.progress.error.as_ref().map(|error| shorten(error, 80));
        [
            source.name.clone(),
            state(source).to_owned(),
            or_dash(source.node),
            source.settings.from.clone(),
            count_text(source.received),
            or_dash(error.or_else(|| source.progress.gap.as_ref().map(|_| "has a gap".to_owned()))),
        ]
    });
    output.table(["SOURCE", "STATE", "NODE", "FROM", "RECEIVED", "ERROR"], rows.collect())
}

fn show(source: &Source, now: u64, output: &mut Output<'_>) -> Result<(), CliError> {
    let (settings, progress) = (&source.settings, &source.progress);
    let counted = |count: u64| (count > 0).then(|| count_text(count));
    let version = progress
        .connected
        .map(|version| format!(" with MQTT {version}"))
        .unwrap_or_default();
    let granted = &progress.granted;
    let qos0 = (!granted.qos0_filters.is_empty()).then(|| format!("only QoS 0 for {}", granted.qos0_filters.join(" ")));
    let expiry = granted
        .session_expiry_s
        .map(|seconds| format!("expires {} after its connection", duration(seconds.into())));
    let lines = [
        ("receives", Some(settings.filters.join(" "))),
        ("from", Some(settings.from.clone())),
        ("with", link::summary(&settings.mqtt)),
        ("client id", Some(source.client_id.clone())),
        ("connection", link::shared(&source.shares_connection_with)),
        ("state", Some(format!("{}{version}", state(source)))),
        ("granted", qos0),
        ("session", expiry),
        ("node", source.node.map(|node| node.to_string())),
        ("restored", link::restored(source.restored, "source")),
        ("error", progress.error.clone()),
        ("displaced", link::displaced(progress.displaced, now)),
        (
            "next try in",
            progress
                .next_try_at
                .map(|at| duration(at.saturating_sub(now).div_ceil(1_000_000))),
        ),
        (
            "gap",
            progress.gap.as_ref().map(|gap| {
                format!(
                    "{}: {}; `source run` clears the alarm",
                    format_utc(gap.last_at),
                    gap.reason
                )
            }),
        ),
        ("received", Some(count_text(source.received))),
        ("dropped", counted(progress.dropped)),
        (
            "own messages",
            counted(progress.echoes).map(|count| format!("{count} left out")),
        ),
    ];
    let mut lines = lines
        .into_iter()
        .filter_map(|(label, text)| Some(format!("{label:<14} {}", printable(&text?))));
    lines.try_for_each(|line| output.line(&line))
}
