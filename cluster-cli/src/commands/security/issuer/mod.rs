//! `banyanctl issuer`: other systems whose JSON Web Tokens, client certificates or passwords are accepted.

mod check;
mod preset;
mod set;

use banyan_api::security::{Issuer, IssuerSettings};
use banyan_api::timestamp::format_utc;
use clap::Subcommand;

use super::{fetch_all, joined, path, remove};
use crate::ask;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, printable};

/// Subcommands of `issuer`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Accept the JSON Web Tokens, client certificates or passwords of an issuer, or change one; what is not given stays as it is
    Set(Box<set::Set>),
    /// Explain a JSON Web Token, or the answer of a login service: its user and roles, or why it is refused; exit code 1 if it is
    Check {
        /// The token; if it is - or omitted, standard input
        #[arg(value_name = "TOKEN")]
        jwt: Option<String>,
        /// Instead of a token: ask for the password of this user name, and send both to the login service
        #[arg(long, value_name = "NAME", conflicts_with = "jwt")]
        user: Option<String>,
        /// The client identifier that goes with --user
        #[arg(long, value_name = "ID", requires = "user")]
        client_id: Option<String>,
    },
    /// Delete an issuer: the connections of its users end
    Delete {
        /// Its name
        name: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// List the issuers
    List,
    /// Show one issuer
    Show {
        /// Its name
        name: String,
    },
}

const HEADER: [&str; 8] = [
    "NAME",
    "ISSUER",
    "AUDIENCE",
    "KEYS",
    "ROLES",
    "CLAIM ROLES",
    "NOT BEFORE",
    "DENIED",
];

impl Commands {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Set(set) => set.run(client, output),
            Self::Check {
                user: Some(user),
                client_id,
                ..
            } => check::login(user, client_id.clone(), client, output),
            Self::Check { jwt, .. } => check::run(jwt.as_deref(), client, output),
            Self::Delete { name, yes } => {
                if !yes {
                    client.fetch::<Issuer>(&Call::get(&path("issuers", name)))?;
                    ask::before_loss("this deletes the sessions of the issuer's users, with their waiting messages")?;
                }
                remove(client, "issuers", name, output)
            }
            Self::List => {
                let issuers = fetch_all::<Issuer>(client, "issuers", ("", None))?;
                if output.is_json() {
                    return output.json(&issuers);
                }
                output.table(HEADER, issuers.items.iter().map(row).collect())
            }
            Self::Show { name } => {
                let issuer = fetch(client, name)?;
                if output.is_json() {
                    return output.json(&issuer);
                }
                output.table(HEADER, vec![row(&issuer)])?;
                details(&issuer.settings)
                    .iter()
                    .try_for_each(|line| output.line(&printable(line)))?;
                issuer.settings.deny.map_or(Ok(()), |deny| {
                    output.table(["DENIED"], deny.into_iter().map(|name| [name]).collect())
                })
            }
        }
    }
}

fn fetch(client: &Client, name: &str) -> Result<Issuer, CliError> {
    client.fetch(&Call {
        path: &path("issuers", name),
        ..Call::default()
    })
}

/// The settings that have no column, as the options of `issuer set`.
fn details(settings: &IssuerSettings) -> Vec<String> {
    let mut lines = Vec::from_iter(settings.keys_url.iter().map(|url| format!("--keys-url {url}")));
    lines.extend(settings.tenant.iter().map(|tenant| format!("--tenant {tenant}")));
    lines.extend(
        settings
            .tenant_from
            .iter()
            .map(|claim| format!("--tenant-from {claim}")),
    );
    lines.extend(settings.login_grace_s.map(|seconds| format!("--grace {seconds}s")));
    lines.extend(settings.login_default.map(|is| format!("--login-default {is}")));
    lines.extend(settings.proxy.then(|| "--proxy".to_owned()));
    lines.extend(
        settings
            .audience_from
            .iter()
            .map(|claim| format!("--audience-from {claim}")),
    );
    lines.extend(settings.roles_from.iter().map(|claim| format!("--roles-from {claim}")));
    lines.extend(
        settings
            .split_roles
            .map(|splits| format!("--split-roles {}", if splits { "always" } else { "never" })),
    );
    lines.extend(
        settings
            .role_values
            .iter()
            .map(|(value, role)| format!("--role-value {role}={value}")),
    );
    lines.extend(
        settings
            .attributes
            .iter()
            .map(|(name, claim)| format!("--attribute {name}={claim}")),
    );
    lines
}

fn row(issuer: &Issuer) -> [String; 8] {
    let settings = &issuer.settings;
    let IssuerSettings { keys, not_before, .. } = settings;
    [
        issuer.name.clone(),
        settings.ca.as_ref().map_or_else(
            || settings.login_url.as_ref().unwrap_or(&settings.issuer).clone(),
            |_| "(certificates)".to_owned(),
        ),
        settings.audience.clone(),
        settings
            .ca
            .as_ref()
            .map_or(keys.keys.len(), |ca| ca.matches("-----BEGIN").count())
            .to_string(),
        joined(&settings.roles),
        joined(&settings.claim_roles),
        not_before.map_or_else(|| "-".to_owned(), format_utc),
        settings.deny.as_ref().map_or(0, Vec::len).to_string(),
    ]
}
