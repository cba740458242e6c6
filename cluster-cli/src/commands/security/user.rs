//! `banyanctl user`: who may log in.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use banyan_api::security::{Me, SecurityChanged, Tenant, Token, User, UserSettings};
use banyan_api::session::Sessions;
use banyan_core::security::{ADMIN, is_name};
use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::random::SystemRandom;
use banyan_security::{generate_password, recovery};
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::first_administrator::Unadministered;
use super::{any_or, change, fetch_all, joined, path, remove, report};
use crate::client::{Call, Client};
use crate::commands::definitions::users;
use crate::error::CliError;
use crate::output::{Output, TENANT, counted, or_dash, printable};
use crate::{ask, complain};

const HEADER: [&str; 7] = ["USER", "ROLES", "LOGS IN WITH", "CLIENTS", "NETWORKS", "STATE", TENANT];

/// Subcommands of `user`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Create or change a user for each row of a table
    Import(users::Import),
    /// Change a user, or create one with --generate, --ask-password or --no-password; its other settings stay
    Set {
        /// Its name
        name: String,
        #[command(flatten)]
        password: PasswordChoice,
        /// Refuse its credentials until --enable
        #[arg(long, conflicts_with = "enable")]
        disable: bool,
        /// Accept its credentials again
        #[arg(long)]
        enable: bool,
        #[command(flatten)]
        settings: Settings,
        /// Do not ask before the first administrator makes the cluster disconnect clients without credentials
        #[arg(long)]
        yes: bool,
    },
    /// Set a new password; connections, streams and sign-in tokens of the former one end
    Password {
        /// The name of the user
        name: String,
        /// Generate the password, and print it
        #[arg(long)]
        generate: bool,
        /// Delete the tokens of the user too
        #[arg(long)]
        drop_tokens: bool,
        /// Only rotate it: connections, streams and sign-in tokens of the former password continue
        #[arg(long, conflicts_with = "drop_tokens")]
        keep_connections: bool,
    },
    /// Make a user an administrator with a new password, on the machine of any node. Also creates the first one
    Recover {
        /// Its name
        name: String,
        /// Data directory of the node, which may be running or not
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
    },
    /// Delete a user with its tokens and sessions
    Delete {
        /// Its name
        name: String,
    },
    /// List the users
    List {
        /// Only those of this tenant; '' for those without one
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
    },
    /// Show one user
    Show {
        /// Its name
        name: String,
    },
}

/// The new password of a user. Without a choice, `set` creates no user, so that a mistyped name is an error.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct PasswordChoice {
    /// Generate a new password, and print it
    #[arg(long)]
    generate: bool,
    /// Ask for a new password, or read it as one line of standard input
    #[arg(long)]
    ask_password: bool,
    /// Give it no password: it uses tokens or a certificate
    #[arg(long)]
    no_password: bool,
}

impl PasswordChoice {
    const fn is_given(&self) -> bool {
        self.generate || self.ask_password || self.no_password
    }

    /// Gives `user` the chosen password, and returns it if it is generated.
    fn apply(&self, name: &str, user: &mut UserSettings) -> Result<Option<String>, CliError> {
        if !self.is_given() {
            return Ok(None);
        }
        let password = (!self.no_password)
            .then(|| new_password(name, self.generate))
            .transpose()?;
        user.password = Some(password.clone());
        Ok(password.filter(|_| self.generate))
    }
}

/// What a user may do, and from where.
#[derive(Debug, Default, Args)]
pub(crate) struct Settings {
    /// A role; can be repeated. Those given replace all others
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// Its tenant, whose users have their own client identifiers and groups; '' removes it. A user that leaves one loses its tokens
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// A value for %{NAME} in rules; can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE")]
    attributes: Vec<String>,
    /// An MQTT client identifier that it may use, exact or ending in *; can be repeated; `any` lifts the limit
    #[arg(long = "client-id", value_name = "ID")]
    client_ids: Vec<String>,
    /// Whether it may log in with a client certificate that has its name
    #[arg(long, value_name = "BOOL")]
    certificate: Option<bool>,
    /// A network from which it may connect, such as 10.0.0.0/8; can be repeated; `any` lifts the limit
    #[arg(long = "network", value_name = "CIDR")]
    networks: Vec<String>,
}

impl Settings {
    /// Applies what was given to `user`.
    fn apply(&self, user: &mut UserSettings) -> Result<(), CliError> {
        if !self.roles.is_empty() {
            user.roles.clone_from(&self.roles);
        }
        if !self.attributes.is_empty() {
            user.attributes = attributes(&self.attributes)?;
        }
        if let Some(tenant) = &self.tenant {
            user.tenant = Some(Some(tenant.clone()).filter(|tenant| !tenant.is_empty()));
        }
        user.certificate = self.certificate.unwrap_or(user.certificate);
        set_limit(&mut user.client_ids, &self.client_ids);
        set_limit(&mut user.networks, &self.networks);
        Ok(())
    }
}

pub(super) fn attributes(given: &[String]) -> Result<BTreeMap<String, String>, CliError> {
    let pair = |text: &String| match text.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err(CliError::Usage(format!("--attribute {text}: write NAME=VALUE"))),
    };
    given.iter().map(pair).collect()
}

/// Sets a limit if one was given; `any` removes it.
pub(super) fn set_limit(limit: &mut Option<Vec<String>>, given: &[String]) {
    match given {
        [] => {}
        [any] if any == "any" => *limit = None,
        given => *limit = Some(given.to_vec()),
    }
}

impl Commands {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Import(import) => import.run(client, output),
            Self::Set {
                name,
                password,
                disable,
                enable,
                settings,
                yes,
            } => {
                let former = match fetch(client, name) {
                    Ok(user) => Some(user),
                    Err(CliError::NotFound(_)) if password.is_given() => None,
                    Err(CliError::NotFound(reason)) => {
                        return Err(CliError::NotFound(format!(
                            "{reason}\nTo create the user, add --generate, --ask-password or --no-password."
                        )));
                    }
                    Err(error) => return Err(error),
                };
                let former_roles = former.iter().flat_map(|user| &user.settings.roles);
                let is_administrator = settings.roles.iter().chain(former_roles).any(|role| role == ADMIN);
                let first = is_administrator.then(|| Unadministered::find(client)).flatten();
                if let Some(cluster) = &first {
                    cluster.confirm(client, *yes)?;
                }
                match former {
                    Some(mut user) => {
                        user.settings.disabled = (user.settings.disabled || *disable) && !enable;
                        update(user, password, settings, client, output)?;
                    }
                    None => create(name, password, settings, *disable, client, output)?,
                }
                if first.is_some() {
                    Unadministered::report(client, name);
                }
                Ok(())
            }
            Self::Password {
                name,
                generate,
                drop_tokens,
                keep_connections,
            } => {
                let mut user = fetch(client, name)?;
                let password = new_password(name, *generate)?;
                let is_own =
                    *drop_tokens && client.fetch::<Me>(&Call::get("/v1/security/me"))?.user.as_ref() == Some(name);
                // The former password and the tokens of this user are about to end.
                let own = is_own.then(|| client.logged_in(name, &password));
                user.settings.password = Some(Some(password.clone()));
                let mut changed = store(client, &user, *keep_connections)?;
                let dropped = drop_tokens.then(|| delete_tokens(own.as_ref().unwrap_or(client), name, &mut changed));
                // The password is set even if a token is left, so a generated one must be printed.
                if *generate || !matches!(dropped, Some(Err(_))) {
                    let what = format!("user {name} has a new password");
                    report_with(generate.then_some(&*password), &what, &changed, output)?;
                }
                dropped.unwrap_or(Ok(()))
            }
            Self::Recover { name, data_dir } => recover(name, data_dir, output),
            Self::Delete { name } => remove(client, "users", name, output),
            Self::List { tenant } => {
                let users = fetch_all::<User>(client, "users", ("tenant", tenant.as_deref()))?;
                if output.is_json() {
                    return output.json(&users);
                }
                print(&users.items, client, output)
            }
            Self::Show { name } => {
                let user = fetch(client, name)?;
                if output.is_json() {
                    return output.json(&user);
                }
                crate::warnings::print(&user.warnings);
                print(std::slice::from_ref(&user), client, output)?;
                let attributes = user.settings.attributes.iter();
                attributes
                    .map(|(name, value)| format!("{name}={value}"))
                    .try_for_each(|line| output.line(&printable(&line)))
            }
        }
    }
}

fn create(
    name: &str,
    password: &PasswordChoice,
    settings: &Settings,
    disabled: bool,
    client: &Client,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    let mut user = UserSettings {
        disabled,
        ..UserSettings::default()
    };
    settings.apply(&mut user)?;
    let generated = password.apply(name, &mut user)?;
    let changed = client.fetch(&Call {
        method: Method::PUT,
        path: &path("users", name),
        headers: vec![("If-None-Match", Some("*".to_owned()))],
        body: serde_json::to_vec(&user)?,
        ..Call::default()
    })?;
    report_with(generated.as_deref(), &format!("user {name} added"), &changed, output)
}

fn update(
    mut user: User,
    password: &PasswordChoice,
    settings: &Settings,
    client: &Client,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    let name = &user.name;
    let former_tenant = user.settings.tenant.clone().flatten();
    settings.apply(&mut user.settings)?;
    let generated = password.apply(name, &mut user.settings)?;
    let is_moved = user.settings.tenant.clone().flatten() != former_tenant;
    let token_count = || fetch_all::<Token>(client, "tokens", ("user", Some(name))).map(|all| all.items.len());
    let former_count = is_moved.then(token_count).transpose()?.unwrap_or(0);
    let changed = store(client, &user, false)?;
    // Before any further request, which could fail and so lose a generated password.
    report_with(generated.as_deref(), &format!("user {name} changed"), &changed, output)?;
    if former_count > 0 && token_count().is_ok_and(|count| count == 0) {
        let tokens = counted(former_count as u64, "token");
        complain(&format_args!(
            "warning: it has left its tenant, and so lost {tokens}; `token create` makes new ones"
        ));
    }
    if is_moved {
        warn_of_left_sessions(client, name, former_tenant)?;
    }
    Ok(())
}

fn new_password(name: &str, generate: bool) -> Result<String, CliError> {
    match generate {
        true => Ok(generate_password(&SystemRandom)),
        false => ask::new_password(&format!("New password of {name}")),
    }
}

/// Reports a change. After one with a `generated` password, standard output has only that, so that a script can use it.
fn report_with(
    generated: Option<&str>,
    what: &str,
    changed: &SecurityChanged,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    match generated {
        None => report(what, changed, output),
        Some(password) if output.is_json() => {
            super::warn("", &changed.warnings);
            let mut json = serde_json::to_value(changed)?;
            json["password"] = password.into();
            output.json(&json)
        }
        Some(password) => {
            output.line(password)?;
            report(what, changed, &mut output.redirected(&mut std::io::stderr()))
        }
    }
}

/// Deletes the tokens of the user `name`, and notes in `changed` the nodes that lag.
fn delete_tokens(client: &Client, name: &str, changed: &mut SecurityChanged) -> Result<(), CliError> {
    for token in fetch_all::<Token>(client, "tokens", ("user", Some(name)))?.items {
        match change::<()>(client, Method::DELETE, &path("tokens", &token.id), None, None) {
            Ok(deleted) => changed.pending = deleted.pending,
            // Deleted with the token that had made it.
            Err(CliError::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// A session stays in the tenant in which it has begun.
fn warn_of_left_sessions(client: &Client, name: &str, tenant: Option<String>) -> Result<(), CliError> {
    let sessions: Sessions = client.fetch(&Call {
        query: vec![
            ("user", Some(name.to_owned())),
            ("tenant", Some(tenant.unwrap_or_default())),
        ],
        ..Call::get("/v1/sessions")
    })?;
    let count = sessions
        .items
        .iter()
        .filter(|session| session.expiry_s != Some(0))
        .count();
    if count > 0 {
        complain(&format_args!(
            "warning: its clients begin new sessions. The former tenant keeps {} with the waiting messages until they expire; \
             set that tenant again to resume them",
            counted(count as u64, "session")
        ));
    }
    Ok(())
}

/// Writes a user that was fetched, unless it has changed since.
fn store(client: &Client, user: &User, keep_connections: bool) -> Result<SecurityChanged, CliError> {
    client.fetch(&Call {
        method: Method::PUT,
        path: &path("users", &user.name),
        query: vec![("keep_connections", keep_connections.then(|| "true".to_owned()))],
        headers: vec![("If-Match", Some(format!("\"{}\"", user.revision)))],
        body: serde_json::to_vec(&user.settings)?,
    })
}

fn recover(name: &str, data_dir: &Path, output: &mut Output<'_>) -> Result<(), CliError> {
    if !is_name(name) {
        return Err(CliError::Usage(format!("`{name}` cannot be the name of a user")));
    }
    let password = recovery::request(data_dir, name, SystemClock.now_us(), &SystemRandom);
    let password = password.map_err(|error| {
        CliError::Usage(format!(
            "--data-dir {}: {error}; name the data directory of a member, as its user or as root",
            data_dir.display()
        ))
    })?;
    // Only the password, so that a script can use it.
    output.line(&password)?;
    complain(
        &"the new password, valid as soon as the node has a quorum: within seconds if it runs, or when it starts within an hour",
    );
    Ok(())
}

fn fetch(client: &Client, name: &str) -> Result<User, CliError> {
    client.fetch(&Call {
        path: &path("users", name),
        ..Call::default()
    })
}

/// Prints a table of `users`.
pub(super) fn print(users: &[User], client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let mut suspended = BTreeSet::new();
    if users.iter().any(|user| user.settings.tenant.is_some()) {
        let tenants = fetch_all::<Tenant>(client, "tenants", ("", None))?.items.into_iter();
        suspended.extend(tenants.filter(|tenant| tenant.suspended).map(|tenant| tenant.name));
    }
    output.table(HEADER, users.iter().map(|user| row(user, &suspended)).collect())
}

fn row(user: &User, suspended: &BTreeSet<String>) -> [String; 7] {
    let settings = &user.settings;
    let tenant = settings.tenant.as_ref().and_then(Option::as_ref);
    let state = match tenant {
        _ if settings.disabled => "disabled",
        Some(tenant) if suspended.contains(tenant) => "suspended",
        _ => "enabled",
    };
    let password = if user.has_imported_hash {
        "imported password"
    } else {
        "password"
    };
    let ways = [(user.has_password, password), (settings.certificate, "certificate")];
    let ways: Vec<_> = ways
        .iter()
        .filter(|(is_so, _)| *is_so)
        .map(|(_, way)| (*way).to_owned())
        .collect();
    [
        user.name.clone(),
        joined(&settings.roles),
        if ways.is_empty() {
            "tokens".to_owned()
        } else {
            joined(&ways)
        },
        any_or(settings.client_ids.as_deref()),
        any_or(settings.networks.as_deref()),
        state.to_owned(),
        or_dash(tenant),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_given_changes() {
        let mut user = UserSettings {
            roles: vec!["a".into()],
            client_ids: Some(vec!["x".into()]),
            ..UserSettings::default()
        };
        let unchanged = user.clone();
        Settings::default().apply(&mut user).unwrap();
        assert_eq!(user, unchanged);
        let settings = Settings {
            roles: vec!["b".into()],
            attributes: vec!["site=7".into()],
            tenant: None,
            certificate: Some(true),
            client_ids: vec!["any".into()],
            networks: vec!["10.0.0.0/8".into()],
        };
        settings.apply(&mut user).unwrap();
        assert_eq!((user.roles, user.client_ids), (vec!["b".to_owned()], None));
        assert_eq!(user.attributes["site"], "7");
        assert_eq!(user.networks, Some(vec!["10.0.0.0/8".to_owned()]));
    }
}
