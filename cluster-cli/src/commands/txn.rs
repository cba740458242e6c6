//! `banyanctl txn`: sends a transaction, which takes effect at most once.

use std::path::PathBuf;

use clap::Args;
use serde::Deserialize;
use serde_json::value::RawValue;
use ureq::http::Method;

use super::json_mistake::json_mistake;
use crate::ask;
use crate::client::{Call, Client, Retrying};
use crate::error::CliError;
use crate::output::{Output, printable};

/// Arguments of `txn`.
#[derive(Debug, Args)]
#[command(after_help = r##"Example:
  echo '{"if":[{"topic":"lock","absent":true}],
         "then":[{"put":{"topic":"lock","payload":"mine"}}],
         "else":[{"get":{"topic":"lock"}}]}' | banyanctl txn

A delete by filter that is too large is refused. With {"delete":{"filter":"old/#","partial":true}} it deletes a part;
repeat the transaction while its result has "more":true."##)]
pub(crate) struct Txn {
    /// File with the transaction as JSON; if it is - or omitted, standard input
    file: Option<PathBuf>,
    /// Runs with the same key within 10 minutes take effect once [default: a random key]
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
}

/// The answer, with its results as text, which keeps the digits of their numbers.
#[derive(Deserialize)]
struct Outcome {
    succeeded: bool,
    revision: u64,
    results: Vec<Box<RawValue>>,
}

impl Txn {
    /// Sends the transaction until its outcome is known, and prints it.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let random = || format!("{:032x}", rand::random::<u128>());
        let key = self.idempotency_key.clone().unwrap_or_else(random);
        let text = ask::text(self.file.as_deref())?;
        if let Some(mistake) = json_mistake(&text) {
            return Err(CliError::Failed(format!("the transaction is not JSON: {mistake}")));
        }
        let call = Call {
            method: Method::POST,
            path: "/v1/transactions",
            query: Vec::new(),
            headers: vec![
                ("Content-Type", Some("application/json".to_owned())),
                ("Idempotency-Key", Some(key.clone())),
            ],
            body: text.into_bytes(),
        };
        let mut nodes = Retrying::new(client);
        let body = match nodes.send(&call).and_then(|reply| Ok(reply?)) {
            Err(error) if nodes.is_outcome_unknown => {
                return Err(CliError::Failed(format!(
                    "{error}\nThe transaction may or may not have taken effect. It is safe to repeat with \
                     --idempotency-key {key} until 10 minutes after the first attempt."
                )));
            }
            other => other?,
        };
        let outcome: Outcome = serde_json::from_slice(&body)?;
        let printed = match output.is_json() {
            true => output.line(String::from_utf8_lossy(&body).trim_end()),
            false => print(&outcome, output),
        };
        if outcome.succeeded {
            printed
        } else {
            Err(CliError::Reported(1))
        }
    }
}

fn print(outcome: &Outcome, output: &mut Output<'_>) -> Result<(), CliError> {
    let verdict = if outcome.succeeded {
        "succeeded"
    } else {
        "a condition did not hold"
    };
    output.line(&format!("{verdict} at revision {}", outcome.revision))?;
    outcome
        .results
        .iter()
        .try_for_each(|result| output.line(&printable(result.get())))
}
