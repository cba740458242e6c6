//! The options of `banyanctl sink add`.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use banyan_api::record::encode_base64;
use banyan_api::sink::{Sink, SinkMode, SinkSettings};
use banyan_runtime::files::{pem, secret};
use clap::Args;
use ureq::http::Method;

use crate::client::{Call, Client, is_exposed};
use crate::error::CliError;
use crate::{ask, complain};

/// Leaves room for the other settings in the largest body that a node accepts.
const CA_BYTES_MAX: usize = 48 * 1024;

/// Arguments of `sink add`.
#[derive(Debug, Args)]
pub(crate) struct Add {
    /// The name of the sink
    pub(super) name: String,
    /// Up to 16 topic filters
    #[arg(required = true, value_name = "FILTER")]
    filters: Vec<String>,
    /// A webhook, or a URL of libpq such as postgres://USER@HOST/DATABASE; add ?sslmode=disable for a server without TLS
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
            single: self.single,
            headers: self.headers()?,
            ca: self.ca_file.as_deref().map(read_authorities).transpose()?,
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

/// The certificates in `file` as PEM, without a key that it may contain.
fn read_authorities(file: &Path) -> Result<String, CliError> {
    let certificates = pem::read(file).and_then(|bytes| pem::certificates(&bytes));
    let certificates = certificates.map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?;
    let blocks = certificates.iter().map(|der| {
        format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
            encode_base64(der)
        )
    });
    match blocks.collect::<String>() {
        text if text.len() <= CA_BYTES_MAX => Ok(text),
        _ => Err(CliError::Usage(format!(
            "{}: it has {} certificates, more than {CA_BYTES_MAX} bytes; give only the CA of this server",
            file.display(),
            certificates.len()
        ))),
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
