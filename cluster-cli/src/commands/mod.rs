//! The commands, one file per verb.

mod alert;
mod cert;
mod children;
mod completion;
mod concern;
mod counts;
mod defaults;
mod definitions;
mod delete;
mod export;
mod feed;
mod get;
mod group;
mod health;
mod history;
mod import;
mod json_members;
mod json_mistake;
mod keep;
mod leader;
mod leftovers;
mod link;
mod list;
mod man;
mod member;
mod node;
mod patch;
mod paused;
mod plural;
mod presence;
mod put;
mod query;
mod quota;
mod recover;
mod security;
mod session;
mod sink;
mod snapshot;
mod source;
mod status;
mod sync;
mod time;
mod top;
mod txn;
mod view;
mod waiting;
mod watch;

use banyan_api::past::SettingChanged;
use clap::{Args, Subcommand};
use serde::Serialize;
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;
use crate::times::Moment;

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the members of the cluster and their progress; exit code 4 without a quorum
    Status,
    /// Show alarms and their remedies; exit code 0 healthy, 1 alarms, 4 unavailable
    Health,
    /// List, add, replace and remove the members of the cluster
    #[command(subcommand)]
    Member(member::Commands),
    /// Transfer the leadership
    #[command(subcommand)]
    Leader(leader::Leader),
    /// Correct the cluster's time
    #[command(subcommand)]
    Time(time::Time),
    /// Show live activity of the nodes: q quits, s sorts, r reverses
    Top(top::Top),
    /// Print the payload of a topic; with -o json the whole record
    Get(get::Get),
    /// Write a topic
    Put(put::Put),
    /// Change fields of a JSON value
    Patch(patch::Patch),
    /// Delete a topic, or all topics that match a filter
    Delete(delete::Delete),
    /// List the topics that match a filter
    List(list::List),
    /// List the next level below a topic, with the number of topics beneath each
    Children(children::Children),
    /// Find, sort or count devices by their values
    Query(Box<query::Query>),
    /// Send a transaction; exit code 1 if its conditions do not hold
    Txn(txn::Txn),
    /// Keep and show earlier values, and undo changes
    #[command(subcommand)]
    History(history::Commands),
    /// Define, query and watch views: ordered indexes over JSON values
    #[command(subcommand)]
    View(view::Commands),
    /// Share subtrees with PouchDB, CouchDB and other clusters, and resolve conflicts
    #[command(subcommand)]
    Sync(Box<sync::Commands>),
    /// Store messages as values, for devices that cannot set the retain flag or a QoS
    #[command(subcommand)]
    Keep(keep::Commands),
    /// Show and change the default expiry of subtrees
    #[command(subcommand)]
    Defaults(defaults::Commands),
    /// Show and change the bounds on the size of subtrees
    #[command(subcommand)]
    Quota(quota::Commands),
    /// Print all definitions as one file: roles, users, views, histories, sinks and so on
    Dump(definitions::Dump),
    /// Make the cluster's definitions match a file
    Apply(definitions::Apply),
    /// Write values to a file or standard output: as JSON lines, a table or a tree
    Export(export::Export),
    /// Copy values from an export, a table, a JSON tree or an MQTT broker into the cluster
    #[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
    #[group(skip)]
    Import {
        #[command(flatten)]
        values: Box<import::Import>,
        #[command(subcommand)]
        accounts: Option<security::Import>,
    },
    /// Save the whole state to a file, verify such a file, and restore a new cluster from it
    #[command(subcommand)]
    Snapshot(snapshot::Snapshot),
    /// After the loss of a majority: create a new cluster from the data of one stopped node
    Recover(recover::Recover),
    /// Drain a node before it is stopped
    #[command(subcommand)]
    Node(node::Node),
    /// Show and end MQTT sessions
    #[command(subcommand)]
    Session(session::Session),
    /// Show the groups of shared subscriptions, and set their order, timeout and dead letters
    #[command(subcommand)]
    Group(group::Commands),
    /// Send messages, or the latest values, to a webhook, a PostgreSQL table or another broker
    #[command(subcommand)]
    Sink(sink::Commands),
    /// Report the devices that meet a condition, such as "too warm for ten minutes"
    #[command(subcommand)]
    Alert(alert::Commands),
    /// Receive the messages of another MQTT broker
    #[command(subcommand)]
    Source(source::Commands),
    /// Let the cluster write a topic for each MQTT client, which shows whether the client is online
    #[command(subcommand)]
    Presence(presence::Commands),
    /// Show and change whether the access rules apply
    #[command(subcommand)]
    Security(security::Security),
    /// Show and change users
    #[command(subcommand)]
    User(security::user::Commands),
    /// List, suspend and remove tenants: the users of one customer
    #[command(subcommand)]
    Tenant(security::tenant::Commands),
    /// Show and change roles: named lists of access rules
    #[command(subcommand)]
    Role(security::role::Commands),
    /// Create, show and delete tokens
    #[command(subcommand)]
    Token(security::token::Commands),
    /// Show and change the issuers whose JSON Web Tokens or client certificates are accepted
    #[command(subcommand)]
    Issuer(security::issuer::Commands),
    /// Check access rules
    #[command(subcommand)]
    Acl(security::acl::Acl),
    /// Create certificates for servers, clients and nodes
    #[command(subcommand)]
    Cert(cert::Cert),
    /// Print changes as they happen; with -o json one object per line
    Watch(watch::Watch),
    /// Print the completion script for a shell
    Completion(completion::Completion),
    /// Write the man pages to a folder
    Man(man::Man),
}

impl Command {
    /// Executes the command if it needs no node.
    pub(crate) fn run_here(&self, output: &mut Output<'_>) -> Option<Result<(), CliError>> {
        match self {
            Self::Recover(recover) => Some(recover.run(output)),
            Self::Cert(cert) => Some(cert.run(output)),
            Self::Completion(completion) => Some(completion.run(output)),
            Self::Man(man) => Some(man.run()),
            _ => None,
        }
    }

    /// The earlier moment that the command names, if any.
    pub(crate) fn moment(&mut self) -> Option<&mut Moment> {
        match self {
            Self::Get(get) => get.moment.given(),
            Self::List(list) => list.moment.given(),
            Self::Children(children) => children.moment.given(),
            Self::Query(query) => query.moment.given(),
            Self::Export(export) => export.moment.given(),
            Self::History(history::Commands::Revert { to, .. }) => Some(to),
            _ => None,
        }
    }

    /// Executes the command.
    pub(crate) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Status => status::run(client, output),
            Self::Health => health::run(client, output),
            Self::Member(member) => member.run(client, output),
            Self::Leader(leader) => leader.run(client, output),
            Self::Time(time) => time.run(client, output),
            Self::Top(top) => top.run(client),
            Self::Get(get) => get.run(client, output),
            Self::Put(put) => put.run(client, output),
            Self::Delete(delete) => delete.run(client, output),
            Self::Patch(patch) => patch.run(client, output),
            Self::List(list) => list.run(client, output),
            Self::Children(children) => children.run(client, output),
            Self::Query(query) => query.run(client, output),
            Self::Txn(txn) => txn.run(client, output),
            Self::History(history) => history.run(client, output),
            Self::View(view) => view.run(client, output),
            Self::Sync(sync) => sync.run(client, output),
            Self::Keep(keep) => keep.run(client, output),
            Self::Quota(quota) => quota.run(client, output),
            Self::Defaults(defaults) => defaults.run(client, output),
            Self::Dump(dump) => dump.run(client, output),
            Self::Apply(apply) => apply.run(client, output),
            Self::Export(export) => export.run(client, output),
            Self::Import {
                accounts: Some(security::Import::Mosquitto(mosquitto)),
                ..
            } => mosquitto.run(client, output),
            Self::Import { values, .. } => values.run(client, output),
            Self::Snapshot(snapshot) => snapshot.run(client, output),
            Self::Recover(_) | Self::Cert(_) | Self::Completion(_) | Self::Man(_) => Ok(()),
            Self::Node(node) => node.run(client, output),
            Self::Session(session) => session.run(client, output),
            Self::Group(group) => group.run(client, output),
            Self::Sink(sink) => sink.run(client, output),
            Self::Alert(alert) => alert.run(client, output),
            Self::Source(source) => source.run(client, output),
            Self::Presence(presence) => presence.run(client, output),
            Self::Security(security) => security.run(client, output),
            Self::User(user) => user.run(client, output),
            Self::Tenant(tenant) => tenant.run(client, output),
            Self::Role(role) => role.run(client, output),
            Self::Token(token) => token.run(client, output),
            Self::Issuer(issuer) => issuer.run(client, output),
            Self::Acl(acl) => acl.run(client, output),
            Self::Watch(watch) => watch.run(client, output),
        }
    }
}

/// Required freshness of a read.
#[derive(Debug, Default, Args)]
struct ReadOptions {
    /// linearizable, local (the node's own state, even without a quorum) or at_least=REVISION
    #[arg(long, value_name = "HOW")]
    consistency: Option<String>,
}

/// The payload of a change as text, or what it is instead.
fn change_text(change: &banyan_api::changes::ChangeItem) -> String {
    let late = if change.late { "(late) " } else { "" };
    match (change.deleted, change.expired) {
        (_, true) => "(expired)".to_owned(),
        (true, _) => format!("{late}(deleted)"),
        _ => format!("{late}{}", change.record.payload.text()),
    }
}

/// Sends a change of a setting, with `body` or as a deletion, and prints its revision.
fn change_setting(
    client: &Client,
    mut call: Call<'_>,
    body: Option<&impl Serialize>,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    call.method = Method::DELETE;
    if let Some(body) = body {
        (call.method, call.body) = (Method::PUT, serde_json::to_vec(body)?);
        call.headers.push(("Content-Type", Some("application/json".to_owned())));
    }
    let changed: SettingChanged = client.fetch(&call)?;
    crate::warnings::print(&changed.warnings);
    if output.is_json() {
        return output.json(&changed);
    }
    output.line(&format!("revision {}", changed.revision))
}
