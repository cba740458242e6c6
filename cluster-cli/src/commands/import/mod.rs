//! `banyanctl import`: copies values into the cluster. Every write is safe to repeat.
//!
//! | module | responsibility |
//! |---|---|
//! | `from_file`, `from_broker` | the two sources |
//! | `input`, `source` | opening a file, and the interface of its readers |
//! | `lines`, `stream`, `line`, `mosquitto_sub` | JSON objects: splitting the input into values, and parsing one |
//! | `table`, `json_rows`, `tree`, `snapshot` | CSV and TSV; rows of JSON; nested JSON; a backup |
//! | `text_rows` | rows as texts, for `user import` |
//! | `value` | a value, and the requests that write it |
//! | `target` | id and limits of the cluster |
//! | `writer`, `revisions` | batches, repetitions and their results |
//! | `changed` | skipped rows that differ from the cluster's values |
//! | `summary` | the counts, and the preview of a dry run |

mod changed;
mod from_broker;
mod from_file;
mod input;
mod json_rows;
mod line;
mod lines;
mod mosquitto_sub;
mod revisions;
mod snapshot;
mod source;
mod stream;
mod summary;
mod table;
mod target;
mod text_rows;
mod tree;
mod value;
mod writer;

use std::path::PathBuf;

use banyan_core::topic::TopicFilter;
use clap::Args;

use self::input::Input;
use self::table::TableOptions;
pub(super) use self::table::{is_total_label, parse_encoding};
use self::target::Target;
pub(super) use self::text_rows::{TextRow, text_rows};
use self::tree::TreeOptions;
use self::writer::Writer;
use crate::broker::{Broker, BrokerOptions};
use crate::client::Client;
use crate::error::CliError;
use crate::output::Output;
use crate::pace::parse_rate;

/// Arguments of `import`.
#[derive(Debug, Args)]
#[command(
    after_help = "A value with a timestamp replaces only an older one; a value without is written only if its topic \
    has none. Exit code 1 if values are rejected, the source is incomplete, or a changed row of a file is skipped \
    for lack of a timestamp; all others are imported."
)]
pub(crate) struct Import {
    /// A file (JSON objects, CSV, TSV, a JSON tree or a snapshot; also with gzip), or a broker as mqtt://USER@HOST:PORT or mqtts://…; if it
    /// is - or omitted, standard input
    source: Option<PathBuf>,
    /// Only topics that match this topic filter
    #[arg(long)]
    filter: Option<TopicFilter>,
    /// Write nothing; report the values that are invalid or too large, and show the first ones of a table or tree.
    /// Access rules are not checked
    #[arg(long)]
    dry_run: bool,
    /// Replace newer values and deletions too; all values get the current time as their timestamp
    #[arg(long)]
    overwrite: bool,
    /// Write only topics that have no value, and accept that the others differ
    #[arg(long, conflicts_with = "overwrite")]
    if_absent: bool,
    /// Write at most this many values per second
    #[arg(long, value_name = "N/s", value_parser = parse_rate)]
    rate: Option<u32>,
    /// Continue an interrupted import of this file, if there is one
    #[arg(long, conflicts_with = "dry_run")]
    resume: bool,
    /// Accept an export from which lines were removed
    #[arg(long)]
    partial: bool,
    #[command(flatten)]
    broker: BrokerOptions,
    #[command(flatten)]
    table: TableOptions,
    #[command(flatten)]
    tree: TreeOptions,
}

impl Import {
    /// Imports and prints the counts.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let path = self.source.as_deref().filter(|path| path.as_os_str() != "-");
        let url = path.and_then(|path| path.to_str()).filter(|text| text.contains("://"));
        if self.resume && !path.is_some_and(std::path::Path::is_file) {
            let text = "--resume needs a file that exists; for other sources, repeat the import without it";
            return Err(CliError::Usage(text.to_owned()));
        }
        let writer = || Target::connect(client).map(|target| Writer::new(target, self));
        let summary = match url {
            Some(_) if self.names_format() => {
                let text = "the options for tables and trees need a file as the source; select a broker's topics with --filter";
                return Err(CliError::Usage(text.to_owned()));
            }
            Some(url) => from_broker::import(&Broker::new(url, &self.broker)?, self, writer()?)?,
            None if self.broker != BrokerOptions::default() => {
                let text = "the options for a broker need one as the source: write mqtt://HOST:PORT";
                return Err(CliError::Usage(text.to_owned()));
            }
            None => from_file::import(Input::open(path)?, path, self, writer()?)?,
        };
        summary.report(output)
    }

    /// Whether an option declares the input as a table or a tree.
    fn names_format(&self) -> bool {
        self.tree.depth.is_some() || self.table != TableOptions::default()
    }
}
