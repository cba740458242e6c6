//! `banyanctl role`: named lists of rules, and the limits of their users.

use banyan_api::security::{Role, RoleLimits, RoleSettings};
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::{change, fetch_all, path, remove, report, warn};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::limit::{self, Limit};
use crate::output::{Output, bytes_text, counted};

/// Subcommands of `role`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Create a role, or replace its rules
    Set {
        /// Its name
        name: String,
        /// Rules such as 'allow read plant/#' or 'deny put,delete plant/+/limits'; without any, the role permits nothing
        rules: Vec<String>,
    },
    /// Limit the sessions and rates of each user of a role; its other limits stay
    Limit {
        /// Its name; `everyone` for all users
        name: String,
        #[command(flatten)]
        changes: LimitChanges,
    },
    /// Delete a role that no user has
    Delete {
        /// Its name
        name: String,
    },
    /// List the roles with their rules
    List,
    /// Show the rules of one role
    Show {
        /// Its name
        name: String,
    },
}

/// The options of `role limit`.
#[derive(Debug, Args)]
#[group(required = true)]
pub(crate) struct LimitChanges {
    /// MQTT sessions in the whole cluster, with or without a connection; or `none`
    #[arg(long, value_name = "NUMBER", value_parser = limit::number)]
    sessions: Option<Limit>,
    /// Writes and events at each node, such as 10/s; or `none`
    #[arg(long, value_name = "RATE", value_parser = limit::rate)]
    writes: Option<Limit>,
    /// Their bytes at each node, such as 64K/s; or `none`
    #[arg(long, value_name = "RATE", value_parser = limit::size_rate)]
    bytes: Option<Limit>,
    /// Subscriptions of each session; or `none`
    #[arg(long, value_name = "NUMBER", value_parser = limit::number)]
    subscriptions: Option<Limit>,
    /// Shared subscriptions of each session; or `none`
    #[arg(long, value_name = "NUMBER", value_parser = limit::number)]
    groups: Option<Limit>,
    /// New MQTT connections at each node, such as 1/s; or `none`
    #[arg(long, value_name = "RATE", value_parser = limit::rate)]
    connects: Option<Limit>,
    /// Filters in SUBSCRIBE packets at each node, such as 5/s; or `none`
    #[arg(long, value_name = "RATE", value_parser = limit::rate)]
    subscribes: Option<Limit>,
}

impl LimitChanges {
    fn applied_to(&self, former: RoleLimits) -> RoleLimits {
        RoleLimits {
            sessions: self.sessions.map_or(former.sessions, |limit| limit.0),
            writes_per_s: self.writes.map_or(former.writes_per_s, |limit| limit.0),
            bytes_per_s: self.bytes.map_or(former.bytes_per_s, |limit| limit.0),
            subscriptions: self.subscriptions.map_or(former.subscriptions, |limit| limit.0),
            groups: self.groups.map_or(former.groups, |limit| limit.0),
            connects_per_s: self.connects.map_or(former.connects_per_s, |limit| limit.0),
            subscribes_per_s: self.subscribes.map_or(former.subscribes_per_s, |limit| limit.0),
        }
    }
}

impl Commands {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Set { name, rules } => {
                let settings = RoleSettings {
                    rules: rules.clone(),
                    limits: None,
                };
                let changed = change(client, Method::PUT, &path("roles", name), Some(&settings), None)?;
                let plural = if rules.len() == 1 { "" } else { "s" };
                report(&format!("role {name}: {} rule{plural}", rules.len()), &changed, output)
            }
            Self::Limit { name, changes } => {
                let path = path("roles", name);
                let role: Role = client.fetch(&Call::get(&path))?;
                let limits = changes.applied_to(role.limits.unwrap_or_default());
                let settings = RoleSettings {
                    rules: role.rules,
                    limits: Some(limits),
                };
                let changed = change(
                    client,
                    Method::PUT,
                    &path,
                    Some(&settings),
                    Some(role.revision).filter(|revision| *revision > 0),
                )?;
                report(&format!("role {name}: {}", limits_text(&limits)), &changed, output)
            }
            Self::Delete { name } => remove(client, "roles", name, output),
            Self::List => {
                let roles = fetch_all::<Role>(client, "roles", ("", None))?;
                if output.is_json() {
                    return output.json(&roles);
                }
                for role in &roles.items {
                    warn(&format!("role {}: ", role.name), &role.warnings);
                }
                output.table(["ROLE", "RULES"], roles.items.iter().flat_map(rows).collect())
            }
            Self::Show { name } => {
                let role: Role = client.fetch(&Call {
                    path: &path("roles", name),
                    ..Call::default()
                })?;
                if output.is_json() {
                    return output.json(&role);
                }
                warn("", &role.warnings);
                lines(&role).try_for_each(|line| output.line(&line))
            }
        }
    }
}

fn limits_text(limits: &RoleLimits) -> String {
    let parts = [
        limits.sessions.map(|count| counted(count.get(), "session")),
        limits
            .writes_per_s
            .map(|count| format!("{}/s", counted(count.get(), "write"))),
        limits.bytes_per_s.map(|bytes| format!("{}/s", bytes_text(bytes.get()))),
        limits
            .subscriptions
            .map(|count| format!("{} a session", counted(count.get(), "subscription"))),
        limits
            .groups
            .map(|count| format!("{} a session", counted(count.get(), "group"))),
        limits
            .connects_per_s
            .map(|count| format!("{}/s", counted(count.get(), "connect"))),
        limits
            .subscribes_per_s
            .map(|count| format!("{}/s", counted(count.get(), "subscribe"))),
    ];
    match Vec::from_iter(parts.into_iter().flatten()) {
        parts if parts.is_empty() => "no limits".to_owned(),
        parts => format!("each user is limited to {}", parts.join(", ")),
    }
}

/// The rules, and then the limits.
fn lines(role: &Role) -> impl Iterator<Item = String> {
    let limits = role.limits.iter().map(|limits| format!("({})", limits_text(limits)));
    role.rules.iter().cloned().chain(limits)
}

/// One row for each line, the first with the role's name.
fn rows(role: &Role) -> Vec<[String; 2]> {
    let mut rules = lines(role);
    let first = rules.next().unwrap_or_else(|| "-".to_owned());
    let first = [role.name.clone(), first];
    std::iter::once(first)
        .chain(rules.map(|rule| [String::new(), rule]))
        .collect()
}
