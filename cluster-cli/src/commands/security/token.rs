//! `banyanctl token`: secrets for programs, browsers and devices.

use banyan_api::security::{NewToken, Token, TokenSettings};
use banyan_api::timestamp::format_utc;
use banyan_runtime::clock::{Clock, SystemClock};
use clap::Subcommand;
use ureq::http::Method;

use super::user::set_limit;
use super::{any_or, fetch_all, joined, path, remove, warn};
use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, or_dash};
use crate::times::seconds;

/// Subcommands of `token`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Create a token and print it; it cannot be shown again
    Create {
        /// The user for whom it acts; by default you
        #[arg(long = "for", value_name = "USER")]
        user: Option<String>,
        /// What it may do, if its user may do it too: 'read plant/7/#'; can be repeated; `admin`: all that its user may do
        #[arg(long = "allow", value_name = "RULE", required = true)]
        allow: Vec<String>,
        /// What it may not write: 'put,delete plant/7/limits'; can be repeated
        #[arg(long = "deny", value_name = "RULE")]
        deny: Vec<String>,
        /// When it expires: 90s, 15m, 8h or 30d from now; by default never
        #[arg(long, value_name = "TIME", value_parser = seconds::<u64>)]
        expires: Option<u64>,
        /// After which time without a use it ends, 1h or more: 30d; by default never
        #[arg(long, value_name = "TIME", value_parser = seconds::<u64>)]
        idle: Option<u64>,
        /// An MQTT client identifier that it may use, exact or ending in *; can be repeated
        #[arg(long = "client-id", value_name = "ID")]
        client_ids: Vec<String>,
        /// A network from which it may be used, such as 10.0.0.0/8; can be repeated
        #[arg(long = "network", value_name = "CIDR")]
        networks: Vec<String>,
        /// What it is for
        #[arg(long, value_name = "TEXT", default_value = "")]
        note: String,
    },
    /// Delete a token: its connections end
    Delete {
        /// Its identifier, the part between bnyn_ and the next _
        id: String,
    },
    /// List the tokens
    List {
        /// Only those of this user
        #[arg(long = "for", value_name = "USER")]
        user: Option<String>,
        /// Only those that were not used for 90 days
        #[arg(long)]
        unused: bool,
    },
    /// Show one token, without its secret
    Show {
        /// Its identifier
        id: String,
    },
}

const HEADER: [&str; 8] = [
    "TOKEN",
    "USER",
    "RULES",
    "EXPIRES",
    "LAST USED",
    "CLIENTS",
    "NETWORKS",
    "NOTE",
];
/// Time without a use after which a token is listed as unused, microseconds.
const UNUSED_US: u64 = 90 * 24 * 3600 * 1_000_000;

impl Commands {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Create {
                user,
                allow,
                deny,
                expires,
                idle,
                client_ids,
                networks,
                note,
            } => {
                let allow = allow.iter().map(|rule| format!("allow {rule}"));
                let mut settings = TokenSettings {
                    user: user.clone(),
                    rules: allow.chain(deny.iter().map(|rule| format!("deny {rule}"))).collect(),
                    expires_s: *expires,
                    idle_s: *idle,
                    note: note.clone(),
                    ..TokenSettings::default()
                };
                set_limit(&mut settings.client_ids, client_ids);
                set_limit(&mut settings.networks, networks);
                let created: NewToken = client.fetch(&Call {
                    method: Method::POST,
                    path: "/v1/security/tokens",
                    body: serde_json::to_vec(&settings)?,
                    ..Call::default()
                })?;
                warn("", &created.warnings);
                if output.is_json() {
                    return output.json(&created);
                }
                // Only the token itself, so that a script can store it.
                output.line(&created.token)?;
                let expires = created
                    .expires_at
                    .map(|at_us| format!("; expires {}", format_utc(at_us)));
                complain(&format_args!("shown once{}", expires.unwrap_or_default()));
                Ok(())
            }
            Self::Delete { id } => remove(client, "tokens", id, output),
            Self::List { user, unused } => {
                let mut tokens = fetch_all::<Token>(client, "tokens", ("user", user.as_deref()))?;
                if *unused {
                    let limit = SystemClock.now_us().saturating_sub(UNUSED_US);
                    tokens
                        .items
                        .retain(|token| token.last_used_at.unwrap_or(token.created_at) < limit);
                }
                if output.is_json() {
                    return output.json(&tokens);
                }
                for token in &tokens.items {
                    warn(&format!("token {}: ", token.id), &token.warnings);
                }
                output.table(HEADER, tokens.items.iter().map(row).collect())
            }
            Self::Show { id } => {
                let token: Token = client.fetch(&Call {
                    path: &path("tokens", id),
                    ..Call::default()
                })?;
                if output.is_json() {
                    return output.json(&token);
                }
                warn("", &token.warnings);
                output.table(HEADER, vec![row(&token)])
            }
        }
    }
}

fn row(token: &Token) -> [String; 8] {
    [
        token.id.clone(),
        token.user.clone(),
        joined(&token.rules),
        token.expires_at.map_or_else(|| "never".to_owned(), format_utc),
        or_dash(token.last_used_at.map(format_utc)),
        any_or(token.client_ids.as_deref()),
        any_or(token.networks.as_deref()),
        or_dash(Some(&token.note).filter(|note| !note.is_empty())),
    ]
}
