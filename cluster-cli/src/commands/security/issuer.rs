//! `banyanctl issuer`: other systems whose JSON Web Tokens or client certificates are accepted.

use std::path::{Path, PathBuf};

use banyan_api::security::{Issuer, IssuerSettings, Jwks};
use banyan_api::timestamp::format_utc;
use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::files::pem;
use banyan_security::usable_authorities;
use clap::Subcommand;
use ureq::http::Method;

use super::{change, fetch_all, joined, path, remove, report};
use crate::client::{Call, Client};
use crate::commands::json_mistake::json_mistake;
use crate::error::CliError;
use crate::output::Output;

/// Subcommands of `issuer`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Accept the JSON Web Tokens or client certificates of an issuer, or change one; what is not given stays as it is
    Set {
        /// Its name: its users are called NAME:SUBJECT, or NAME:COMMON_NAME
        name: String,
        /// The claim `iss` of its tokens
        #[arg(long, value_name = "TEXT")]
        issuer: Option<String>,
        /// A value of their claim `aud`
        #[arg(long, value_name = "TEXT")]
        audience: Option<String>,
        /// A file with its public keys as it publishes them (JWKS), for RS256, ES256 or EdDSA
        #[arg(long, value_name = "FILE")]
        keys: Option<PathBuf>,
        /// Instead of these three: a file with the CA that signs its client certificates; `tls_client_ca` of the nodes must contain it too
        #[arg(long = "client-ca", value_name = "FILE", conflicts_with_all = ["issuer", "audience", "keys", "claim_roles"])]
        client_ca: Option<PathBuf>,
        /// Refuse the user with this common name or subject, and end its connections; can be repeated
        #[arg(long, value_name = "NAME")]
        deny: Vec<String>,
        /// Accept a denied user again; can be repeated
        #[arg(long, value_name = "NAME")]
        allow: Vec<String>,
        /// A role of all its users; can be repeated. Those given replace all others
        #[arg(long = "role", value_name = "ROLE")]
        roles: Vec<String>,
        /// A role that its tokens can claim with `roles`; can be repeated. Those given replace all others
        #[arg(long = "claim-role", value_name = "ROLE")]
        claim_roles: Vec<String>,
        /// Refuse all tokens and certificates that it has issued until now
        #[arg(long)]
        revoke: bool,
    },
    /// Delete an issuer: the connections of its users end
    Delete {
        /// Its name
        name: String,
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
            Self::Set {
                name,
                issuer,
                audience,
                keys,
                client_ca,
                deny,
                allow,
                roles,
                claim_roles,
                revoke,
            } => {
                let former = match fetch(client, name) {
                    Ok(former) => Some(former),
                    Err(CliError::NotFound(_)) => None,
                    Err(error) => return Err(error),
                };
                let seen = former.as_ref().map(|former| former.revision);
                let mut settings = former.map(|former| former.settings).unwrap_or_default();
                set(&mut settings.issuer, issuer.as_ref());
                set(&mut settings.audience, audience.as_ref());
                if let Some(file) = keys {
                    settings.keys = read_keys(file)?;
                }
                if let Some(file) = client_ca {
                    let ca = pem::read(file).and_then(|file| usable_authorities(&file));
                    settings.ca = Some(ca.map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?);
                }
                if !deny.is_empty() || !allow.is_empty() {
                    change_denied(settings.deny.get_or_insert_default(), name, deny, allow)?;
                }
                set(&mut settings.roles, Some(roles).filter(|roles| !roles.is_empty()));
                set(
                    &mut settings.claim_roles,
                    Some(claim_roles).filter(|roles| !roles.is_empty()),
                );
                if *revoke {
                    settings.not_before = Some(SystemClock.now_us());
                }
                let changed = change(client, Method::PUT, &path("issuers", name), Some(&settings), seen)?;
                report(&format!("issuer {name} set"), &changed, output)
            }
            Self::Delete { name } => remove(client, "issuers", name, output),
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

fn set<T: Clone>(setting: &mut T, given: Option<&T>) {
    if let Some(given) = given {
        setting.clone_from(given);
    }
}

/// Names may be given as whole user names, with the name of the issuer in front.
fn change_denied(denied: &mut Vec<String>, issuer: &str, deny: &[String], allow: &[String]) -> Result<(), CliError> {
    let prefix = format!("{issuer}:");
    let subject = |name: &String| name.strip_prefix(&prefix).unwrap_or(name).to_owned();
    for name in allow.iter().map(subject) {
        if !denied.contains(&name) {
            return Err(CliError::Usage(format!(
                "--allow: {name:?} is not denied; `issuer show {issuer}` lists those that are"
            )));
        }
        denied.retain(|other| *other != name);
    }
    denied.extend(deny.iter().map(subject));
    Ok(())
}

/// Reads a key set, or a single key, or an array of keys.
fn read_keys(file: &Path) -> Result<Jwks, CliError> {
    let wrong = |reason: &dyn std::fmt::Display| {
        CliError::Usage(format!("{}: not a JSON Web Key Set: {reason}", file.display()))
    };
    let text = crate::ask::text(Some(file))?;
    let json: serde_json::Value = serde_json::from_str(&text).map_err(|error| match text.trim_start() {
        text if text.starts_with("-----BEGIN") => wrong(&"it is PEM; save the document at the issuer's `jwks_uri`"),
        text if text.starts_with('<') => wrong(&"it is HTML or XML; save the document at the issuer's `jwks_uri`"),
        _ => wrong(&json_mistake(&text).unwrap_or_else(|| error.to_string())),
    })?;
    let set = match json {
        serde_json::Value::Array(_) => serde_json::json!({"keys": json}),
        _ if json.get("kty").is_some() => serde_json::json!({"keys": [json]}),
        _ if json.get("keys").is_none() && json.get("jwks_uri").is_some() => {
            let uri = &json["jwks_uri"];
            return Err(wrong(&format_args!(
                "it describes the issuer; save the document at {uri}"
            )));
        }
        _ => json,
    };
    serde_json::from_value(set).map_err(|error| wrong(&error))
}

fn row(issuer: &Issuer) -> [String; 8] {
    let settings = &issuer.settings;
    let IssuerSettings { keys, not_before, .. } = settings;
    [
        issuer.name.clone(),
        settings
            .ca
            .as_ref()
            .map_or_else(|| settings.issuer.clone(), |_| "(certificates)".to_owned()),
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
