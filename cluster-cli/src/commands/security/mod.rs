//! `banyanctl security`, `user`, `tenant`, `role`, `token`, `issuer` and `acl`: who may do what.

pub(super) mod acl;
mod first_administrator;
pub(super) mod issuer;
mod mosquitto;
pub(super) mod role;
pub(super) mod tenant;
pub(super) mod token;
pub(super) mod user;

use banyan_api::cluster::ClusterStatus;
use banyan_api::security::{LIMIT_MAX, Refusal, Refusals, SecurityChanged, SecurityPage, SecurityStatus, SetMode};
use banyan_api::timestamp::format_utc;
use clap::Subcommand;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use ureq::http::Method;

use super::session::fail_if_silent;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, or_dash, printable};
use crate::{ask, complain};

/// The alarm of nodes that accept any other node.
const INSECURE_PEERS: &str = "insecure-peers";

/// Subcommands of `security`.
#[derive(Debug, Subcommand)]
pub(crate) enum Security {
    /// Show whether rules apply, and who administers them
    Status,
    /// Undo `observe` in a cluster that has no users yet, so that its first administrator makes the rules apply
    Open,
    /// Let every client read and write all topics, and record what the rules would refuse
    Observe,
    /// Show what was refused in the last hour, or would be
    Refusals,
    /// Apply the rules: clients need credentials, except for what the role `everyone` permits
    Enforce {
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// Subcommands of `import`.
#[derive(Debug, Subcommand)]
pub(crate) enum Import {
    /// Take over the users, passwords and rights of a Mosquitto, and print the matching settings
    Mosquitto(mosquitto::Mosquitto),
}

impl Security {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if matches!(self, Self::Refusals) {
            return print_refusals(client, output);
        }
        let status: SecurityStatus = client.fetch(&Call {
            path: "/v1/security",
            ..Call::default()
        })?;
        let mode = match self {
            Self::Status | Self::Refusals => return print_status(&status, output),
            Self::Open => "open",
            Self::Observe => "observe",
            Self::Enforce { yes } => {
                warn_about_peers(client);
                if !yes {
                    let question = format!(
                        "Administrators: {}. Users: {}, tokens: {}. Clients without credentials will be disconnected. \
                         Type enforce to continue:",
                        or_dash((!status.administrators.is_empty()).then(|| status.administrators.join(", "))),
                        status.users,
                        status.tokens,
                    );
                    ask::to_confirm(&question, "enforce")?;
                }
                "enforce"
            }
        };
        let mode = SetMode { mode: mode.to_owned() };
        let changed = change(client, Method::PUT, "/v1/security", Some(&mode), None)?;
        report(&format!("security: {}", mode.mode), &changed, output)
    }
}

/// Names the nodes whose peer port is a way around all rules.
fn warn_about_peers(client: &Client) {
    let status: Result<ClusterStatus, _> = client.fetch(&Call {
        path: "/v1/cluster",
        ..Call::default()
    });
    let alarms = status.map(|status| status.alarms).unwrap_or_default();
    for alarm in alarms.iter().filter(|alarm| alarm.kind == INSECURE_PEERS) {
        complain(&format_args!(
            "! node {}: {}; any program that reaches this port can do everything (docs/operate/listeners.md, Between nodes)",
            alarm.node_id, alarm.detail
        ));
    }
}

fn print_status(status: &SecurityStatus, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(status);
    }
    let effect = match status.mode.as_str() {
        "open" => "there are no users yet, so every client may do everything",
        "observe" if status.provisional => {
            "every client may read and write all topics until you choose `banyanctl security enforce`, or `observe`"
        }
        "observe" => {
            "every client may read and write all topics; `banyanctl security refusals` lists what enforce would refuse"
        }
        "enforce" => "the rules apply",
        _ => "this mode is unknown to this version of banyanctl",
    };
    output.line(&format!("{}: {effect}", status.mode))?;
    let administrators = (!status.administrators.is_empty()).then(|| status.administrators.join(", "));
    output.line(&format!(
        "administrators {}  users {}  roles {}  tokens {}  last changed at revision {}",
        or_dash(administrators),
        status.users,
        status.roles,
        status.tokens,
        status.revision
    ))
}

fn print_refusals(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let refusals: Refusals = client.fetch(&Call {
        path: "/v1/security/refusals",
        ..Call::default()
    })?;
    if output.is_json() {
        output.json(&refusals)?;
        return fail_if_silent(&refusals.silent);
    }
    let row = |refusal: &Refusal| {
        [
            format_utc(refusal.last),
            refusal.count.to_string(),
            refusal.address.clone(),
            or_dash(refusal.client.as_deref()),
            or_dash(refusal.user.as_deref()),
            refusal.action.clone(),
            or_dash(refusal.topic.as_deref()),
            refusal.reason.clone(),
        ]
    };
    output.table(
        [
            "LAST", "COUNT", "ADDRESS", "CLIENT", "USER", "ACTION", "TOPIC", "REASON",
        ],
        refusals.items.iter().map(row).collect(),
    )?;
    fail_if_silent(&refusals.silent)
}

fn numbers(numbers: &[u64]) -> String {
    let texts: Vec<_> = numbers.iter().map(ToString::to_string).collect();
    texts.join(", ")
}

/// The path of one user, role, token or issuer.
fn path(kind: &str, name: &str) -> String {
    format!("/v1/security/{kind}/{}", utf8_percent_encode(name, NON_ALPHANUMERIC))
}

/// Changes something, if it is still at the revision `seen`.
fn change<T: Serialize>(
    client: &Client,
    method: Method,
    path: &str,
    body: Option<&T>,
    seen: Option<u64>,
) -> Result<SecurityChanged, CliError> {
    client.fetch(&Call {
        method,
        path,
        headers: vec![("If-Match", seen.map(|revision| format!("\"{revision}\"")))],
        body: body.map(serde_json::to_vec).transpose()?.unwrap_or_default(),
        ..Call::default()
    })
}

fn remove(client: &Client, kind: &str, name: &str, output: &mut Output<'_>) -> Result<(), CliError> {
    let changed = change::<()>(client, Method::DELETE, &path(kind, name), None, None)?;
    report(
        &format!("{} {name} deleted", kind.trim_end_matches('s')),
        &changed,
        output,
    )
}

/// Says from when a change applies.
fn report(what: &str, changed: &SecurityChanged, output: &mut Output<'_>) -> Result<(), CliError> {
    warn("", &changed.warnings);
    if output.is_json() {
        return output.json(changed);
    }
    output.line(&format!("{what}, in force at revision {}", changed.revision))?;
    if changed.pending.is_empty() {
        return Ok(());
    }
    output.line(&format!(
        "! not confirmed by node {}: it goes on with the rules it has until it has caught up",
        numbers(&changed.pending)
    ))
}

/// Prints the warnings about the rules of `subject`, such as `role plant: `.
fn warn(subject: &str, warnings: &[String]) {
    for warning in warnings {
        complain(&format_args!("warning: {}", printable(&format!("{subject}{warning}"))));
    }
}

/// Fetches all pages of a list.
fn fetch_all<T: DeserializeOwned>(
    client: &Client,
    kind: &str,
    select: (&str, Option<&str>),
) -> Result<SecurityPage<T>, CliError> {
    let mut all = SecurityPage {
        revision: 0,
        items: Vec::new(),
        next: None,
    };
    loop {
        let page: SecurityPage<T> = client.fetch(&Call {
            path: &format!("/v1/security/{kind}"),
            query: vec![
                ("limit", Some(LIMIT_MAX.to_string())),
                ("cursor", all.next.take()),
                (select.0, select.1.map(str::to_owned)),
            ],
            ..Call::default()
        })?;
        all.revision = page.revision;
        all.items.extend(page.items);
        all.next = page.next;
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

/// Several values in one column.
fn joined(values: &[String]) -> String {
    or_dash((!values.is_empty()).then(|| values.join(", ")))
}

/// A limit to some values; `None` is no limit.
fn any_or(values: Option<&[String]>) -> String {
    values.map_or_else(|| "any".to_owned(), |values| format!("[{}]", values.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Format, printed};

    #[test]
    fn changes_name_the_nodes_that_lag() {
        let report = |pending: &[u64]| {
            let changed = SecurityChanged {
                revision: 7,
                pending: pending.to_vec(),
                warnings: Vec::new(),
            };
            printed(Format::Table, |output| report("role a: 1 rule", &changed, output))
        };
        assert_eq!(report(&[]), "role a: 1 rule, in force at revision 7\n");
        assert!(report(&[2, 3]).contains("! not confirmed by node 2, 3"));
    }

    #[test]
    fn a_name_is_one_segment_of_the_path() {
        assert_eq!(path("users", "a b@c"), "/v1/security/users/a%20b%40c");
    }
}
