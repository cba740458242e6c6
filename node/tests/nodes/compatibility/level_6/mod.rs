//! What data directories hold from feature level 6 on.
//!
//! | module | about |
//! |---|---|
//! | [`customers`] | tenants, quotas, limits, issuers, presence by user, keep rules, patches and large histories |
//! | [`consumers`] | sessions and groups that have delivered, lost and set aside messages |
//! | [`sinks`] | sinks that have done so, and links to another broker |
//!
//! Some counts depend on timing. So the directory also holds the [answers](ANSWERS) of the program that wrote it.

mod consumers;
mod customers;
mod sinks;

use banyan_core::feature::FeatureLevel;
use banyan_mqtt::packet::Publish;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::{event, state};
use banyan_testing::{banyanctl, wait};
use bytes::Bytes;
use serde_json::{Value, json};

use super::Source;
use super::level_3::{ADMIN, administer, read};
use super::releases::{self, Release};
use crate::security::PASSWORD;

/// Settings of the node that writes. Retention soon drops its messages.
pub(super) const SETTINGS: &[(&str, &str)] = &[("message_keep_bytes", "1 MiB"), ("ordinary_roots", "$aws")];

/// The topic that holds the answers.
const ANSWERS_TOPIC: &str = "/v1/topics/kept/answers";

/// Paths below `/v1`, each with the members of its answer that must not change.
const ANSWERS: &[(&str, &[&str])] = &[
    ("security/users/north", &["/tenant"]),
    ("security/roles/customer", &["/rules", "/limits"]),
    ("security/issuers/fleet", &["/login_url", "/tenant"]),
    ("security/issuers/provider", &["/split_roles"]),
    (
        "quotas/depot/north/shelf",
        &["/quota", "/used_bytes", "/used_topics", "/refused"],
    ),
    ("keeps/readings", &["/kept", "/not_kept"]),
    ("keeps/twins", &["/to", "/kept", "/not_kept"]),
    ("topics/depot/north/shelf/1?view=record", &["/user", "/publisher"]),
    ("topics/depot/twins/north", &[""]),
    ("topics/depot/lamp", &[""]),
    ("topics/depot/present/north", &["/online"]),
    (
        "changes?filter=depot/brief&since=0.0",
        &["/items/0/expired", "/items/0/expired_at"],
    ),
    ("views/shadows", &["/definition"]),
    ("histories/gauges", &["/changes", "/horizon"]),
    ("history?filter=depot/gauges/%23", &["/items"]),
    ("sessions/device?tenant=north", &["/user", "/counts", "/lag_messages"]),
    ("sessions/device?tenant=south", &["/user", "/counts", "/lag_messages"]),
    ("sessions/sleeper", &["/user", "/counts", "/lag_messages"]),
    ("sessions/demoted", &["/counts"]),
    ("sessions/hoarder?tenant=south", &["/counts", "/lag_messages"]),
    (
        "groups/packers?tenant=north",
        &[
            "/scoped_policies",
            "/stored_letters",
            "/items/0/counts",
            "/items/0/waiting_messages",
        ],
    ),
    (
        "groups/idlers",
        &["/policy", "/items/0/counts", "/items/0/waiting_messages"],
    ),
    (
        "groups/hoarders?tenant=south",
        &["/items/0/counts", "/items/0/waiting_messages"],
    ),
    ("sinks/audit", &["/filters", "/counts", "/waiting", "/stored_letters"]),
    ("sinks/slow", &["/counts", "/waiting", "/gap"]),
    ("sinks/out", &["/mqtt", "/counts", "/waiting"]),
    ("sources/in", &["/mqtt", "/received", "/client_id"]),
    ("topics/depot/remote/1?view=record", &["/publisher"]),
];

/// Writes all of it to a node with the users of level 3.
pub(super) fn write(cluster: &Cluster) {
    administer(cluster, "PUT", "/v1/security", &json!({"mode": "enforce"}));
    customers::write(cluster);
    consumers::write(cluster);
    sinks::write(cluster);
    put(cluster, "security", &json!({"mode": "observe"}));
    administer(cluster, "PUT", ANSWERS_TOPIC, &answers(cluster, Source::Node));
}

/// Verifies all of it. Consumes the waiting messages.
pub(super) fn check(cluster: &Cluster, level: u16, source: Source) {
    let mut expected = read(cluster, ANSWERS_TOPIC);
    // Version 0.6 showed a mark beside each policy.
    let scoped = &mut expected["groups/packers?tenant=north /scoped_policies"][0];
    scoped.as_object_mut().expect("a policy").remove("meaning");
    for (name, answer) in answers(cluster, source).as_object().expect("an object") {
        // The raise gives readers the right to join.
        let expected = expected[name]
            .to_string()
            .replace("allow read,write", "allow read,join,write");
        assert_eq!(answer.to_string(), expected, "{name}");
    }
    customers::check(cluster);
    consumers::check(cluster, level);
    sinks::check(cluster);
}

fn answers(cluster: &Cluster, source: Source) -> Value {
    let mut answers = json!({});
    for (path, members) in ANSWERS.iter().filter(|(path, _)| source.answers(path)) {
        let answer = read(cluster, &format!("/v1/{path}"));
        for member in *members {
            // A restore discards the reports of sinks.
            if source == Source::Snapshot && path.starts_with("sinks/") && ["/counts", "/gap"].contains(member) {
                continue;
            }
            let value = answer.pointer(member).filter(|value| !value.is_null());
            let value = value.unwrap_or_else(|| panic!("{path} has no {member}: {answer}"));
            answers[format!("{path} {member}")] = value.clone();
        }
    }
    answers
}

#[track_caller]
pub(super) fn put(cluster: &Cluster, path: &str, body: &Value) -> Value {
    administer(cluster, "PUT", &format!("/v1/{path}"), body)
}

/// Runs the `banyanctl` of the node's own version as the administrator.
#[track_caller]
fn command(cluster: &Cluster, line: &str) {
    let level = read(cluster, "/v1/cluster")["members"][0]["feature_level_max"].as_u64();
    let ctl = match level.expect("a level") as u16 {
        level if level == FeatureLevel::KNOWN.number() => banyanctl::program().to_owned(),
        level => Release::of(level).ctl,
    };
    // Before version 0.7, `history set` has no `--yes`.
    let line = match level < Some(8) && line.starts_with("history set") {
        true => line.trim_end_matches(" --yes"),
        false => line,
    };
    releases::run(&ctl, cluster, &format!("--login {} {line}", ADMIN.0), ADMIN.1);
}

/// Waits until the `member` of the answer at `path` is accepted by `is_awaited`.
#[track_caller]
fn await_member(cluster: &Cluster, path: &str, member: &str, is_awaited: impl Fn(&Value) -> bool) {
    let mut last = Value::Null;
    wait::until(&format!("{member} of {path} as awaited"), READY_TIMEOUT, || {
        let answer = read(cluster, &format!("/v1/{path}"));
        let found = answer.pointer(member).cloned().unwrap_or_default();
        if found != last {
            println!("{member} of {path}: {found}");
        }
        last = found;
        is_awaited(&last).then_some(())
    });
}

#[track_caller]
pub(super) fn await_value(cluster: &Cluster, path: &str, member: &str, expected: impl Into<Value>) {
    let expected = expected.into();
    await_member(cluster, path, member, |found| *found == expected);
}

fn connect(cluster: &Cluster, user: &str, mut options: ConnectOptions) -> Client {
    let password = if user == ADMIN.0 { ADMIN.1 } else { PASSWORD };
    options.connect.user_name = Some(Bytes::copy_from_slice(user.as_bytes()));
    options.connect.password = Some(Bytes::from_static(password.as_bytes()));
    Client::connect_soon(cluster.mqtt(0), &options)
}

pub(super) fn publisher(cluster: &Cluster) -> Client {
    connect(cluster, ADMIN.0, ConnectOptions::v5("publisher"))
}

/// Publishes more bytes to `topic` than retention keeps.
fn flood(publisher: &mut Client, topic: &str) {
    for _ in 0..6 {
        publisher.put(event(topic, vec![b'x'; 400_000]));
    }
}

fn expiring(publish: Publish) -> Publish {
    Publish {
        message_expiry_s: Some(1),
        ..publish
    }
}

/// Waits until every message that was published as [`expiring`] has expired.
fn await_expiries(cluster: &Cluster, publisher: &mut Client) {
    publisher.put(expiring(state("depot/brief", "1")));
    await_value(
        cluster,
        "changes?filter=depot/brief&since=0.0",
        "/items/0/expired",
        true,
    );
}
