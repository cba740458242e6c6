//! `banyanctl patch`: changes members of a JSON value.

use banyan_api::write::PutAnswer;
use clap::Args;
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;

/// Arguments of `patch`.
#[derive(Debug, Args)]
pub(crate) struct Patch {
    /// The topic
    topic: String,
    /// The fields to change, as JSON; null removes a field
    changes: String,
    /// Change the value only if the topic is at this revision
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    /// Make the first value if the topic has none
    #[arg(long)]
    create: bool,
}

impl Patch {
    /// Changes the value and prints its revision.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let answer: PutAnswer = client.fetch(&self.call())?;
        super::put::print(&answer, output)
    }

    fn call(&self) -> Call<'static> {
        Call {
            method: Method::PATCH,
            path: "/v1/topics",
            query: vec![
                ("topic", Some(self.topic.clone())),
                ("create", self.create.then(|| "true".to_owned())),
            ],
            headers: vec![
                ("Content-Type", Some("application/merge-patch+json".to_owned())),
                ("If-Match", self.if_revision.map(|revision| format!("\"{revision}\""))),
            ],
            body: self.changes.clone().into_bytes(),
        }
    }
}
