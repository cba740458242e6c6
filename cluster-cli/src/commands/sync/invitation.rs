//! `banyanctl sync invite`: all that another cluster needs for a job, as one text to paste.

use std::io::IsTerminal;

use banyan_api::job::JobDirection;
use banyan_api::security::{NewToken, TokenSettings};
use banyan_api::sync::Database;
use banyan_api::url::{RemoteUrl, encode};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use ureq::http::Method;

use super::{path, report, send};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;
use crate::{ask, complain};

/// The start of an invitation; JSON in base64 follows.
const PREFIX: &str = "bnyn-sync-";

/// Arguments of `sync invite`.
#[derive(Debug, Args)]
pub(crate) struct Invite {
    /// The database to share
    database: String,
    /// The address at which the other cluster reaches this one, such as `https://a.example:8443`
    #[arg(long)]
    url: String,
    /// The other cluster may only pull
    #[arg(long)]
    read_only: bool,
    /// The user for whom the token acts; by default you
    #[arg(long = "for", value_name = "USER")]
    user: Option<String>,
}

/// The settings of a job that an invitation contains.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Invitation {
    pub(super) database: String,
    pub(super) remote: String,
    pub(super) direction: JobDirection,
    pub(super) token: Option<String>,
}

impl Invite {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let Database { name: database, .. } = client.fetch(&Call::get(&path("databases", &self.database)))?;
        let rest = format!("/couch/{}", encode(&database));
        let remote = format!("{}{rest}", self.url.trim_end_matches('/').trim_end_matches(&rest));
        RemoteUrl::parse(&remote).map_err(|advice| CliError::Usage(format!("--url: {advice}")))?;
        let (id, token) = self.create_token(client)?.map(|new| (new.id, new.token)).unzip();
        let direction = if self.read_only {
            JobDirection::Pull
        } else {
            JobDirection::Both
        };
        let encoded = serde_json::to_vec(&Invitation {
            database,
            remote,
            direction,
            token,
        })?;
        let text = format!("{PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(encoded));
        report(&json!({"invitation": text, "token_id": id}), &text, output)?;
        complain(&format_args!(
            "on the other cluster, run: banyanctl sync job set NAME --database {} --invitation TEXT",
            self.database
        ));
        match id {
            Some(id) => complain(&format_args!(
                "keep it secret; `banyanctl token delete {id}` ends the link"
            )),
            None => complain(&"it contains no token, because you are not logged in"),
        }
        Ok(())
    }

    /// `None` in a cluster that is administered without a user.
    fn create_token(&self, client: &Client) -> Result<Option<NewToken>, CliError> {
        if self.user.is_none() && client.fetch::<Value>(&Call::get("/v1/security/me"))?["user"].is_null() {
            return Ok(None);
        }
        let actions = if self.read_only { "read" } else { "read,put,delete" };
        let settings = TokenSettings {
            user: self.user.clone(),
            rules: vec![format!("allow {actions} {}/#", self.database)],
            note: "sync link".to_owned(),
            ..TokenSettings::default()
        };
        send(client, Method::POST, "/v1/security/tokens", &settings).map(Some)
    }
}

impl Invitation {
    /// Decodes `text`, or standard input for `-`.
    pub(super) fn parse(text: &str) -> Result<Self, CliError> {
        let advice = || CliError::Usage(format!("--invitation: copy the whole line that begins with {PREFIX}"));
        if text != "-" {
            return Self::decode(text).ok_or_else(advice);
        }
        if std::io::stdin().is_terminal() {
            return Self::decode(&ask::password("Invitation")?).ok_or_else(advice);
        }
        let mut text = String::new();
        loop {
            text += &ask::line()?.ok_or_else(advice)?;
            if let Some(invitation) = Self::decode(&text) {
                return Ok(invitation);
            }
            // Keeps only what may be part of it.
            text.drain(..text.find(PREFIX).unwrap_or(text.len()));
        }
    }

    /// Finds the invitation in `text`, also in quotes, or broken into lines as by a mail program.
    fn decode(text: &str) -> Option<Self> {
        let (_, rest) = text.split_once(PREFIX)?;
        let characters = rest.chars().filter(|c| !c.is_whitespace() && *c != '>');
        let encoded: String = characters
            .take_while(|c| c.is_ascii_alphanumeric() || "-_".contains(*c))
            .collect();
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
    }
}
