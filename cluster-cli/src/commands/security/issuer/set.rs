//! `banyanctl issuer set`

use std::path::{Path, PathBuf};

use banyan_api::security::{IssuerSettings, Jwks};
use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::files::{pem, secret};
use banyan_security::usable_authorities;
use clap::{Args, ValueEnum};
use ureq::http::Method;

use super::fetch;
use super::preset::{Preset, discovery_url};
use crate::client::Client;
use crate::commands::json_mistake::json_mistake;
use crate::commands::security::{change, path, report, warn};
use crate::error::CliError;
use crate::output::Output;

/// When the text of a claim is split into roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SplitRoles {
    Always,
    Never,
    Auto,
}

/// Arguments of `issuer set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// Its name: its users are called NAME:SUBJECT, or NAME:COMMON_NAME
    name: String,
    /// The provider: sets the URL of the keys, and the claims for audience and roles
    #[arg(long)]
    preset: Option<Preset>,
    /// The claim `iss` of its tokens
    #[arg(long, value_name = "TEXT")]
    issuer: Option<String>,
    /// A value of their claim `aud`
    #[arg(long, value_name = "TEXT")]
    audience: Option<String>,
    /// The URL from which the cluster fetches its public keys (JWKS); by default they are discovered from --issuer
    #[arg(long, value_name = "URL", conflicts_with = "keys")]
    keys_url: Option<String>,
    /// Instead of fetching them: a file with these keys
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Instead of all these: a file with the CA that signs its client certificates; `tls_client_ca` of the nodes must contain it too
    #[arg(long = "client-ca", value_name = "FILE", conflicts_with_all = ["issuer", "audience", "keys", "keys_url", "preset", "claim_roles"])]
    client_ca: Option<PathBuf>,
    /// Instead of tokens and certificates: the URL of a service that checks the passwords of names that are no stored users
    #[arg(long, value_name = "URL", conflicts_with_all = ["issuer", "audience", "keys", "keys_url", "preset", "client_ca"])]
    login_url: Option<String>,
    /// A file with the secret with which requests to that service are signed
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// While that service fails, clients that it has accepted get in until this long after their answer's expiry; by default 1h. 0: never
    #[arg(long, value_name = "DURATION", value_parser = banyan_api::duration::parse_seconds::<u64>)]
    grace: Option<u64>,
    /// Permit a --login-url without TLS on another machine, although the network can then read the passwords
    #[arg(long, requires = "login_url")]
    login_insecure: bool,
    /// Let that service also check user names without an issuer's prefix, in place of any other; not with a tenant
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    login_default: Option<bool>,
    /// For a URL with http://: send through the proxy of the node's environment, which can read the requests
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    proxy: Option<bool>,
    /// Refuse the user with this common name or subject, and end its connections; can be repeated
    #[arg(long, value_name = "NAME")]
    deny: Vec<String>,
    /// Accept a denied user again; can be repeated
    #[arg(long, value_name = "NAME")]
    allow: Vec<String>,
    /// The tenant of all its users, who then have their own client identifiers and groups; '' removes it
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Instead of --tenant: the claim that names the tenant of each user; a token without it is refused
    #[arg(long, value_name = "CLAIM", conflicts_with = "tenant")]
    tenant_from: Option<String>,
    /// A role of all its users; can be repeated. Those given replace all others
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// A role that its tokens or its login service can claim; can be repeated. Those given replace all others
    #[arg(long = "claim-role", value_name = "ROLE")]
    claim_roles: Vec<String>,
    /// A claim that contains roles, such as realm_access.roles; can be repeated. By default `roles`
    #[arg(long, value_name = "CLAIM")]
    roles_from: Vec<String>,
    /// Whether spaces separate roles in the text of these claims. By default, auto: only in scope, scp and roles, or if each word is a role
    #[arg(long, value_name = "WHEN")]
    split_roles: Option<SplitRoles>,
    /// A value in these claims that stands for a --claim-role, such as the id of a group; can be repeated. ROLE= removes its values
    #[arg(long = "role-value", value_name = "ROLE=VALUE", value_parser = parse_pair)]
    role_values: Vec<(String, String)>,
    /// A claim that may contain the audience; can be repeated. By default `aud`, which decides if a token has it
    #[arg(long, value_name = "CLAIM")]
    audience_from: Vec<String>,
    /// Let %{NAME} in rules stand for a claim; can be repeated. NAME= removes it
    #[arg(long = "attribute", value_name = "NAME=CLAIM", value_parser = parse_pair)]
    attributes: Vec<(String, String)>,
    /// Refuse all tokens, certificates and answers that it has issued until now
    #[arg(long)]
    revoke: bool,
}

impl Set {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let former = match fetch(client, &self.name) {
            Ok(former) => Some(former),
            Err(CliError::NotFound(_)) => None,
            Err(error) => return Err(error),
        };
        let seen = former.as_ref().map(|former| former.revision);
        let mut settings = former.map(|former| former.settings).unwrap_or_default();
        self.change_trust(&mut settings)?;
        self.change_login(&mut settings)?;
        self.change_claims(&mut settings);
        set(&mut settings.proxy, self.proxy.as_ref());
        if !self.deny.is_empty() || !self.allow.is_empty() {
            change_denied(
                settings.deny.get_or_insert_default(),
                &self.name,
                &self.deny,
                &self.allow,
            )?;
        }
        if self.revoke {
            settings.not_before = Some(SystemClock.now_us());
        }
        let changed = change(client, Method::PUT, &path("issuers", &self.name), Some(&settings), seen)?;
        warn("", &risks(&settings));
        report(&format!("issuer {} set", self.name), &changed, output)
    }

    fn change_trust(&self, settings: &mut IssuerSettings) -> Result<(), CliError> {
        let discovers = match &settings.keys_url {
            Some(url) => *url == discovery_url(&settings.issuer),
            None => settings.keys.keys.is_empty(),
        };
        set(&mut settings.issuer, self.issuer.as_ref());
        set(&mut settings.audience, self.audience.as_ref());
        if discovers && settings.issuer.contains("://") {
            settings.keys_url = Some(discovery_url(&settings.issuer));
        }
        if let Some(preset) = self.preset {
            preset.apply(settings);
        }
        if let Some(file) = &self.keys {
            (settings.keys, settings.keys_url) = (read_keys(file)?, None);
        }
        if let Some(url) = &self.keys_url {
            settings.keys_url = Some(url.clone());
        }
        if let Some(file) = &self.client_ca {
            let ca = pem::read(file).and_then(|file| usable_authorities(&file));
            settings.ca = Some(ca.map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?);
        }
        Ok(())
    }

    fn change_login(&self, settings: &mut IssuerSettings) -> Result<(), CliError> {
        if let Some(url) = &self.login_url {
            (settings.login_url, settings.login_insecure) = (Some(url.clone()), self.login_insecure);
        }
        if let Some(file) = &self.secret_file {
            let secret =
                secret::token_in(file).map_err(|error| CliError::Usage(format!("{}: {error}", file.display())));
            settings.login_secret = Some(secret?);
        }
        settings.login_grace_s = self.grace.or(settings.login_grace_s);
        // The issuer's revision does not cover it, so the value that was read may be outdated.
        settings.login_default = self.login_default;
        Ok(())
    }

    fn change_claims(&self, settings: &mut IssuerSettings) {
        for (setting, given) in [
            (&mut settings.roles, &self.roles),
            (&mut settings.claim_roles, &self.claim_roles),
            (&mut settings.audience_from, &self.audience_from),
            (&mut settings.roles_from, &self.roles_from),
        ] {
            set(setting, Some(given).filter(|given| !given.is_empty()));
        }
        if self.tenant.is_some() || self.tenant_from.is_some() {
            (settings.tenant, settings.tenant_from) = (self.tenant.clone(), self.tenant_from.clone());
        }
        if let Some(when) = self.split_roles {
            settings.split_roles = (when != SplitRoles::Auto).then_some(when == SplitRoles::Always);
        }
        let is_replaced = |role: &String| self.role_values.iter().any(|(given, _)| given == role);
        settings
            .role_values
            .retain(|_, role| settings.claim_roles.contains(role) && !is_replaced(role));
        let values = self.role_values.iter().filter(|(_, value)| !value.is_empty());
        settings
            .role_values
            .extend(values.map(|(role, value)| (value.clone(), role.clone())));
        settings.attributes.extend(self.attributes.iter().cloned());
        settings.attributes.retain(|_, claim| !claim.is_empty());
    }
}

/// Settings by which users may get more than was meant.
fn risks(settings: &IssuerSettings) -> Vec<String> {
    let custom = settings
        .attributes
        .values()
        .chain(&settings.roles_from)
        .filter(|claim| claim.starts_with("custom:"));
    let writable = custom.map(|claim| {
        format!(
            "Users of Cognito can change `{claim}` themselves, unless every app client \
             lacks the permission to write it."
        )
    });
    writable.collect()
}

fn parse_pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write both parts, with = between them")?;
    Ok((name.to_owned(), value.to_owned()))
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
