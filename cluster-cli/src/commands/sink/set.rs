//! The options of `banyanctl sink set`.

use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::{Path, PathBuf};

use banyan_api::link::LinkSettings;
use banyan_api::sink::{Sink, SinkMode, SinkSettings};
use banyan_runtime::files::secret;
use clap::Args;
use ureq::http::Method;

use crate::client::{Call, Client, is_exposed};
use crate::commands::link::{LinkOptions, read, read_authorities, warn_if_exposed};
use crate::error::CliError;
use crate::{ask, complain};

/// Arguments of `sink set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The name of the sink
    pub(super) name: String,
    /// Up to 16 topic filters
    #[arg(required = true, value_name = "FILTER")]
    filters: Vec<String>,
    /// A webhook, a broker as mqtt[s]://HOST[:PORT], or a URL of libpq such as postgres://USER@HOST/DATABASE; add ?sslmode=disable for a PostgreSQL without TLS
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
    /// For PostgreSQL or a broker: file with the password of the user
    #[arg(long, value_name = "FILE", group = "credential")]
    password_file: Option<PathBuf>,
    /// Remove the secret, token or password that the sink has; otherwise it stays
    #[arg(long, group = "credential")]
    no_credential: bool,
    /// For a webhook: a further header, or @FILE with one on each line; can be repeated. Its value is never shown again
    #[arg(long = "header", value_name = "NAME: VALUE")]
    headers: Vec<String>,
    /// For a webhook: send one item in each request, as an object
    #[arg(long, conflicts_with = "batch_items")]
    single: bool,
    /// File with the CA certificates that this sink trusts, or with the certificate of the server
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Make a dead letter of an item that the target refuses, instead of waiting
    #[arg(long)]
    skip_refused: bool,
    /// Write dead letters to TOPIC/sink:NAME/CURSOR [default: dead-letters]
    #[arg(long, value_name = "TOPIC")]
    dead_letters: Option<String>,
    /// Send writes that lose by their timestamp, marked as late [default: true, but false for a broker]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", conflicts_with = "state")]
    send_late: Option<bool>,
    /// Send at most this many items at a time [default: 500]
    #[arg(long, value_name = "COUNT")]
    batch_items: Option<NonZeroU16>,
    /// For a broker: send at most this many messages per second
    #[arg(long, value_name = "COUNT")]
    rate: Option<NonZeroU32>,
    /// For a broker: also send the current values after each connect, as --state does
    #[arg(long)]
    resend_values: bool,
    /// For a webhook with http://: send through the proxy of the node's environment, which can read the requests
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    proxy: Option<bool>,
    /// Do not try the target first
    #[arg(long)]
    no_try: bool,
    #[command(flatten)]
    link: LinkOptions,
}

impl Set {
    pub(super) fn send(&self, client: &Client) -> Result<Sink, CliError> {
        let link = LinkSettings {
            rate: self.rate,
            resend_values: self.resend_values,
            ..self.link.settings()?
        };
        let settings = SinkSettings {
            mqtt: (link != LinkSettings::default()).then_some(link),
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
            single: self.single,
            headers: self.headers()?,
            ca: self.ca_file.as_deref().map(read_authorities).transpose()?,
            proxy: self.proxy,
            paused: false,
            secret: read(self.secret_file.as_deref(), secret::token_in)?.or(self.no_credential.then(String::new)),
            token: read(self.token_file.as_deref(), secret::token_in)?,
            password: read(self.password_file.as_deref(), secret::line_in)?,
        };
        if settings.token.is_some() && is_exposed(&settings.to) {
            complain(&"warning: the sink sends its token unencrypted; use https://, or --secret-file");
        }
        warn_if_exposed(&settings.to, settings.password.as_deref());
        client.fetch(&Call {
            method: Method::PUT,
            path: &super::path(&self.name, ""),
            query: vec![("try", self.no_try.then(|| "false".to_owned()))],
            body: serde_json::to_vec(&settings)?,
            ..Call::default()
        })
    }

    fn headers(&self) -> Result<BTreeMap<String, Option<String>>, CliError> {
        let mut headers = BTreeMap::new();
        for given in &self.headers {
            let text = given
                .strip_prefix('@')
                .map_or_else(|| Ok(given.clone()), |file| ask::text(Some(Path::new(file))))?;
            for line in text.lines().filter(|line| !line.trim().is_empty()) {
                let (name, value) = line
                    .split_once(':')
                    .ok_or_else(|| CliError::Usage("--header: write NAME: VALUE".to_owned()))?;
                if headers
                    .insert(name.trim().to_owned(), Some(value.trim().to_owned()))
                    .is_some()
                {
                    return Err(CliError::Usage(format!(
                        "--header: {name} is given twice; join its values with a comma"
                    )));
                }
            }
        }
        Ok(headers)
    }
}
