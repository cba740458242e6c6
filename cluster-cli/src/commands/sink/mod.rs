//! `banyanctl sink`: webhooks, tables and brokers to which the cluster sends messages.

mod print;
mod set;

use std::time::{Duration, Instant};

use banyan_api::sink::{RefusedItem, Sink, SinkList};
use banyan_api::url::encode;
use clap::{Args, Subcommand};
use ureq::http::Method;

use self::set::Set;
use super::counts;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, counted, printable};
use crate::{ask, complain, warnings};

/// The time that `sink skip` waits for the sink to find the failing item, and the interval at which it reads the sink meanwhile.
const SEARCH_TIME: Duration = Duration::from_secs(30);
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);

/// Subcommands of `sink`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Try a target and send to it from now on; replaces a sink of this name, which keeps its waiting messages
    Set(Box<Set>),
    /// List the sinks
    List,
    /// Show a sink with its error, its waiting items and the time that is left for them
    Show(Named),
    /// Stop sending; messages wait until `sink run`
    Pause(Named),
    /// Continue a sink that is paused or waits after an error, and clear the alarm of its gap
    Run {
        /// The name of the sink
        name: String,
        /// For a sink with --state: send all values again
        #[arg(long)]
        from_start: bool,
    },
    /// Make a dead letter of the item at which the sink waits; the target gets a gap instead
    Skip(Confirmed),
    /// Send the dead letters of a sink again, and delete them
    Retry(Named),
    /// Delete a sink with its waiting messages; the target keeps its data
    Delete(Confirmed),
}

/// The argument of most subcommands.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The name of the sink
    name: String,
}

/// The arguments of the subcommands that discard messages.
#[derive(Debug, Args)]
pub(crate) struct Confirmed {
    /// The name of the sink
    name: String,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let call = |method, name: &str, rest, query| {
            let path = &path(name, rest);
            client.fetch::<Sink>(&Call {
                method,
                path,
                query,
                ..Call::default()
            })
        };
        let fetch = |name| call(Method::GET, name, "", Vec::new());
        let list = || client.fetch::<SinkList>(&Call::get("/v1/sinks"));
        let (sink, result) = match self {
            Self::List => return print::list(&list()?, output),
            Self::Show(Named { name }) if output.is_json() => return output.json(&fetch(name)?),
            Self::Show(Named { name }) => return print::show(&fetch(name)?, list()?.now, output),
            Self::Retry(Named { name }) => return counts::retry(client, &Call::get(&path(name, "/retry")), output),
            Self::Set(set) => {
                let (former, sink) = (fetch(&set.name).unwrap_or_default(), set.send(client)?);
                counts::warn_of_left_letters(former.stored_letters, &former.letters_topic, &sink.letters_topic);
                warnings::print(&sink.warnings);
                (sink, "set; `banyanctl sink list` shows its progress")
            }
            Self::Pause(Named { name }) => (call(Method::POST, name, "/pause", Vec::new())?, "paused"),
            Self::Run { name, from_start } => {
                let query = vec![("from_start", Some(from_start.to_string()))];
                (call(Method::POST, name, "/run", query)?, "started")
            }
            Self::Skip(Confirmed { name, yes }) => {
                let item = failing_item(|| fetch(name))?;
                if !yes {
                    complain(&printable(&print::refused(&item)));
                    ask::to_confirm("It becomes a dead letter. Type yes to continue:", "yes")?;
                }
                (
                    call(Method::POST, name, "/skip", vec![("cursor", Some(item.cursor))])?,
                    "skips the item",
                )
            }
            Self::Delete(Confirmed { name, yes }) => {
                let waiting = fetch(name)?.waiting;
                if waiting > 0 && !yes {
                    let question = format!(
                        "The target lacks {}. Type yes to remove the sink:",
                        counted(waiting, "item")
                    );
                    ask::to_confirm(&question, "yes")?;
                }
                (call(Method::DELETE, name, "", Vec::new())?, "removed")
            }
        };
        match output.is_json() {
            true => output.json(&sink),
            false => output.line(&printable(&format!("sink {} {result}", sink.name))),
        }
    }
}

/// The item at which a sink waits. After an error, the sink finds it with smaller and smaller batches.
fn failing_item(fetch: impl Fn() -> Result<Sink, CliError>) -> Result<RefusedItem, CliError> {
    let deadline = Instant::now() + SEARCH_TIME;
    loop {
        let sink = fetch()?;
        let is_searching = sink.waiting > 0 && !sink.settings.paused;
        let advice = match sink.progress.failing.or(sink.progress.refused) {
            Some(item) => return Ok(item),
            None if !is_searching => "the sink waits at no item; nothing to skip",
            None if Instant::now() >= deadline => {
                "no item has failed alone so far; see `sink show`, and try again later"
            }
            None => {
                std::thread::sleep(SEARCH_INTERVAL);
                continue;
            }
        };
        return Err(CliError::Usage(advice.to_owned()));
    }
}

fn path(name: &str, rest: &str) -> String {
    format!("/v1/sinks/{}{rest}", encode(name))
}
