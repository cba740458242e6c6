//! The options of `banyanctl sink add`.

use std::io;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use banyan_api::sink::{Sink, SinkMode, SinkSettings};
use banyan_runtime::files::secret;
use clap::Args;
use ureq::http::Method;

use crate::client::{Call, Client, is_exposed};
use crate::complain;
use crate::error::CliError;

/// Arguments of `sink add`.
#[derive(Debug, Args)]
pub(crate) struct Add {
    /// The name of the sink
    name: String,
    /// Up to 16 topic filters
    #[arg(required = true, value_name = "FILTER")]
    filters: Vec<String>,
    /// A webhook, or postgres://USER@HOST/DATABASE; add ?sslmode=disable for a server without TLS
    #[arg(long, value_name = "URL")]
    to: String,
    /// For PostgreSQL: the table, which is created if it is missing
    #[arg(long, value_name = "[SCHEMA.]TABLE")]
    table: Option<String>,
    /// Send all values and then the latest change of each topic, instead of every message from now on
    #[arg(long)]
    state: bool,
    /// For a webhook: file with the key that signs requests, whsec_ and base64
    #[arg(long, value_name = "FILE", group = "credential")]
    secret_file: Option<PathBuf>,
    /// For a webhook: file with a bearer token
    #[arg(long, value_name = "FILE", group = "credential")]
    token_file: Option<PathBuf>,
    /// For PostgreSQL: file with the password of the user
    #[arg(long, value_name = "FILE", group = "credential")]
    password_file: Option<PathBuf>,
    /// Remove the secret, token or password that the sink has; otherwise it stays
    #[arg(long, group = "credential")]
    no_credential: bool,
    /// Make a dead letter of an item that the target refuses, instead of waiting
    #[arg(long)]
    skip_refused: bool,
    /// Write dead letters to TOPIC/sink:NAME/CURSOR [default: dead-letters]
    #[arg(long, value_name = "TOPIC")]
    dead_letters: Option<String>,
    /// Also send writes that lose by their timestamp, marked as late
    #[arg(long, conflicts_with = "state")]
    send_late: bool,
    /// Send at most this many items at a time [default: 500]
    #[arg(long, value_name = "COUNT")]
    batch_items: Option<NonZeroU16>,
    /// Do not try the target first
    #[arg(long)]
    no_try: bool,
}

impl Add {
    pub(super) fn send(&self, client: &Client) -> Result<Sink, CliError> {
        let settings = SinkSettings {
            filters: self.filters.clone(),
            to: self.to.clone(),
            table: self.table.clone(),
            mode: if self.state {
                SinkMode::State
            } else {
                SinkMode::Messages
            },
            skip_refused: self.skip_refused,
            dead_letters: self.dead_letters.clone(),
            send_late: self.send_late,
            batch_items: self.batch_items,
            paused: false,
            secret: read(self.secret_file.as_deref(), secret::token_in)?.or(self.no_credential.then(String::new)),
            token: read(self.token_file.as_deref(), secret::token_in)?,
            password: read(self.password_file.as_deref(), secret::line_in)?,
        };
        if settings.token.is_some() && is_exposed(&settings.to) {
            complain(&"warning: the sink sends its token unencrypted; use https://, or --secret-file");
        }
        client.fetch(&Call {
            method: Method::PUT,
            path: &super::path(&self.name, ""),
            query: vec![("try", self.no_try.then(|| "false".to_owned()))],
            body: serde_json::to_vec(&settings)?,
            ..Call::default()
        })
    }
}

/// An empty file is refused, because an empty credential stands for none.
fn read(file: Option<&Path>, parse: fn(&Path) -> io::Result<String>) -> Result<Option<String>, CliError> {
    let Some(file) = file else { return Ok(None) };
    match parse(file) {
        Ok(text) if text.is_empty() => Err(CliError::Usage(format!("{}: the file is empty", file.display()))),
        Ok(text) => Ok(Some(text)),
        Err(error) => Err(CliError::Usage(format!("{}: {error}", file.display()))),
    }
}
