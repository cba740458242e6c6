//! Users, tokens and rules, as their clients meet them.
//!
//! | module | about |
//! |---|---|
//! | [`accounts`] | users, roles and tokens, and the mode of the cluster |
//! | [`audit`] | the log lines of changes |
//! | [`backups`] | users and tokens in a restored cluster |
//! | [`canary`], [`guest`], [`view_guest`], [`tap`], [`shadow`] | clients get all that the rules permit, and nothing else |
//! | [`clients`] | MQTT clients within their rules |
//! | [`cookies`] | logins by CouchDB's `_session` |
//! | [`customers`] | tenants, quotas and shares of users who do not trust each other |
//! | [`documents`] | the CouchDB protocol within the rules |
//! | [`guesses`] | addresses that are blocked for wrong passwords |
//! | [`escapes`] | clients' text in the log and on a terminal |
//! | [`failover`] | rules that change while leaders are killed |
//! | [`first_administrator`] | the moment from which the rules apply |
//! | [`former_passwords`] | passwords that must not come back |
//! | [`forwarded`] | addresses of clients behind a reverse proxy |
//! | [`history`] | earlier values within the present rules |
//! | [`joins`] | the right to join a group |
//! | [`keeps`] | a `deny` holds against keep rules |
//! | [`lagging`] | nodes that do not have the latest rules |
//! | [`limits`] | the sessions and rates that roles permit |
//! | [`login_service`] | passwords that the team's own service checks |
//! | [`matrix`] | which requests each kind of client may send, as `docs/internals/rights.md` shows them |
//! | [`mistakes`] | what went wrong in other systems |
//! | [`neighbours`] | users who share a cluster |
//! | [`pages`] | web pages that the settings do not list |
//! | [`passwords`] | connections after a new password or narrower limits |
//! | [`program`] | `banyanctl`, as an administrator uses it |
//! | [`rebinding`] | browsers under foreign host names |
//! | [`replies`] | answers reach only the client that has asked |
//! | [`requests`] | HTTP requests within their rules |
//! | [`resets`] | copies of subscribers whose rights change |
//! | [`restarts`] | logins without a slow hash |
//! | [`revocation`] | rights that end while they are used |
//! | [`ends`] | the true reason of a refused login |
//! | [`secrets`] | tokens in the wrong field |
//! | [`sessions`] | sessions belong to their users |
//! | [`sign_in`] | tokens in exchange for credentials |
//! | [`sinks`] | errors of sinks that quote messages |
//! | [`streams`] | searches, feeds with several filters, and message streams |
//! | [`switch`] | the rules are switched on under load |
//! | [`views`] | rows by the right to their topics, groups by the right to the whole view |
//! | [`vouched`] | JSON Web Tokens of other systems, and newer tokens for open connections |
//! | [`warnings`] | rules that do not mean what they seem to mean |

mod accounts;
mod audit;
mod backups;
mod canary;
mod clients;
mod cookies;
mod customers;
mod documents;
mod ends;
mod escapes;
mod failover;
mod first_administrator;
pub(crate) mod former_passwords;
mod forwarded;
mod guesses;
mod guest;
mod history;
mod joins;
mod keeps;
mod lagging;
mod limits;
pub(crate) mod login_service;
mod matrix;
mod mistakes;
mod neighbours;
mod pages;
mod passwords;
mod presence;
pub(crate) mod program;
mod rebinding;
mod replies;
mod requests;
mod resets;
mod restarts;
mod revocation;
mod secrets;
mod sessions;
mod shadow;
mod sign_in;
mod sinks;
mod streams;
mod switch;
mod tap;
mod transactions;
mod view_guest;
mod views;
mod vouched;
mod warnings;

use std::net::SocketAddr;

use banyan_testing::client::ConnectOptions;
use banyan_testing::cluster::Cluster;
use bytes::Bytes;
use serde_json::{Value, json};
use ureq::http::HeaderMap;

use crate::endpoint::Endpoint;
use crate::in_process::Node;

/// The password of every user in these tests.
pub(crate) const PASSWORD: &str = "correct horse";

/// Who sends a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum By<'a> {
    Nobody,
    /// A user, with [`PASSWORD`].
    User(&'a str),
    Token(&'a str),
}

pub(crate) const ADMIN: By<'static> = By::User("admin");

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    headers: HeaderMap,
    pub(crate) text: String,
}

impl Answer {
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// The name of the problem with `status`, and its detail.
    #[track_caller]
    pub(crate) fn problem(&self, status: u16) -> (String, String) {
        assert_eq!(self.status, status, "{self:?}");
        let json = self.json();
        let text = |name: &str| json[name].as_str().expect("a text").to_owned();
        (text("type").replace("/problems/", ""), text("detail"))
    }

    /// The answer to a request that succeeded.
    #[track_caller]
    pub(crate) fn ok(self) -> Self {
        assert!((200..300).contains(&self.status), "{self:?}");
        self
    }
}

/// Sends a request to `node`; a `null` body is none.
pub(crate) fn ask(
    node: &Endpoint,
    by: By<'_>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> Answer {
    let authorization = match by {
        By::Nobody => None,
        By::User(user) => Some(basic(user, PASSWORD)),
        By::Token(token) => Some(format!("Bearer {token}")),
    };
    let mut headers = headers.to_vec();
    if let Some(authorization) = &authorization {
        headers.push(("authorization", authorization));
    }
    let body = match body {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        body => body.to_string(),
    };
    let answer = node.call(method, path, &headers, body.as_bytes());
    Answer {
        status: answer.status,
        headers: answer.headers,
        text: String::from_utf8_lossy(&answer.body).into_owned(),
    }
}

pub(crate) fn ask_at(
    address: SocketAddr,
    by: By<'_>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> Answer {
    ask(&Endpoint::at(address), by, method, path, headers, body)
}

fn basic(user: &str, password: &str) -> String {
    use base64::Engine;
    let text = format!("{user}:{password}");
    format!("Basic {}", base64::prelude::BASE64_STANDARD.encode(text))
}

pub(crate) fn get(node: &Endpoint, by: By<'_>, path: &str) -> Answer {
    ask(node, by, "GET", path, &[], &Value::Null)
}

pub(crate) fn put(node: &Endpoint, by: By<'_>, path: &str, body: &Value) -> Answer {
    ask(node, by, "PUT", path, &[], body)
}

pub(crate) fn delete(node: &Endpoint, by: By<'_>, path: &str) -> Answer {
    ask(node, by, "DELETE", path, &[], &Value::Null)
}

#[track_caller]
pub(crate) fn set_role(node: &Endpoint, name: &str, rules: &[&str]) {
    put(
        node,
        ADMIN,
        &format!("/v1/security/roles/{name}"),
        &json!({ "rules": rules }),
    )
    .ok();
}

/// Creates a user with one role, named like it, that has `rules`.
#[track_caller]
pub(crate) fn add_user(node: &Endpoint, name: &str, rules: &[&str]) {
    set_role(node, name, rules);
    let user = json!({ "roles": [name], "password": PASSWORD });
    put(node, ADMIN, &format!("/v1/security/users/{name}"), &user).ok();
}

/// A token of `user`: its identifier and itself.
#[track_caller]
pub(crate) fn add_token(node: &Endpoint, user: &str, settings: Value) -> (String, String) {
    let mut settings = settings;
    settings["user"] = user.into();
    let token = ask(node, ADMIN, "POST", "/v1/security/tokens", &[], &settings)
        .ok()
        .json();
    let text = |name: &str| token[name].as_str().expect("a text").to_owned();
    (text("id"), text("token"))
}

/// Creates the first administrator, which switches the rules on.
#[track_caller]
pub(crate) fn enforce(node: &Endpoint) {
    add_administrator(node);
}

#[track_caller]
pub(crate) fn add_administrator(node: &Endpoint) {
    let admin = json!({ "roles": ["admin"], "password": PASSWORD });
    put(node, By::Nobody, "/v1/security/users/admin", &admin).ok();
}

/// Creates the first administrator of a cluster that only observes its rules.
#[track_caller]
fn observe(node: &Endpoint) {
    put(node, By::Nobody, "/v1/security", &json!({ "mode": "observe" })).ok();
    add_administrator(node);
}

/// One node on which the rules apply.
pub(crate) fn secured() -> Node {
    let node = Node::start();
    enforce(&node);
    node
}

/// The router of a node in memory on which the rules apply.
fn secured_in_memory() -> Endpoint {
    let node = Endpoint::in_memory();
    enforce(&node);
    node
}

/// Processes on which the rules apply. Everyone may read their status.
fn secured_cluster(size: usize, settings: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::start(size, settings);
    for (by, path, body) in [
        (
            By::Nobody,
            "/users/admin",
            json!({ "roles": ["admin"], "password": PASSWORD }),
        ),
        (ADMIN, "/roles/everyone", json!({ "rules": ["allow monitor"] })),
        (ADMIN, "", json!({ "mode": "enforce" })),
    ] {
        ask_at(cluster.http(0), by, "PUT", &format!("/v1/security{path}"), &[], &body).ok();
    }
    cluster
}

/// CONNECT of `by`.
pub(crate) fn login(client_id: &str, by: By<'_>) -> ConnectOptions {
    with_login(ConnectOptions::v5(client_id), by)
}

fn with_login(mut options: ConnectOptions, by: By<'_>) -> ConnectOptions {
    let (user, password) = match by {
        By::Nobody => (None, None),
        By::User(user) => (Some(user), Some(PASSWORD)),
        By::Token(token) => (Some(token), None),
    };
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    options.connect.user_name = user.map(bytes);
    options.connect.password = password.map(bytes);
    options
}
