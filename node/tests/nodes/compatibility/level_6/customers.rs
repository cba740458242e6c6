//! The users `north` and `south`, each of a tenant with its name, and `free`, of none; their rules and their values.

use std::fs;

use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ConnectOptions, SubscribeOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{event, state};
use serde_json::json;

use super::super::level_3::{administer, basic, call};
use super::{await_member, await_value, command, connect, publisher, put};
use crate::security::PASSWORD;
use crate::security::login_service::service::{SECRET, Service};

pub(super) fn write(cluster: &Cluster) {
    write_users(cluster);
    write_issuers(cluster);
    write_values(cluster);
    write_histories(cluster);
}

fn write_users(cluster: &Cluster) {
    let role = json!({
        "rules": ["allow read,write depot/%u/#", "deny join depot/%u/private/#"],
        "limits": {"subscriptions": 8, "groups": 2, "connects_per_s": 100, "subscribes_per_s": 100},
    });
    put(cluster, "security/roles/customer", &role);
    for (user, tenant) in [
        ("north", Some("north")),
        ("south", Some("south")),
        ("free", None),
        ("rival", None),
    ] {
        let settings = json!({"password": PASSWORD, "roles": ["customer"], "tenant": tenant});
        put(cluster, &format!("security/users/{user}"), &settings);
        let token = json!({"user": user, "rules": ["allow read #"]});
        administer(cluster, "POST", "/v1/security/tokens", &token);
    }

    command(cluster, "presence on depot/present/%u --keep 3650d");
    let mut north = connect(cluster, "north", ConnectOptions::v5("present"));
    for (filter, reason) in [
        ("$share/a/depot/north/private/1", ReasonCode::NotAuthorized),
        ("$share/a/depot/north/1", ReasonCode::GrantedQoS1),
        ("$share/b/depot/north/1", ReasonCode::GrantedQoS1),
        ("$share/c/depot/north/1", ReasonCode::QuotaExceeded),
    ] {
        let suback = north.subscribe(&SubscribeOptions::new(filter)).expect("a SUBACK");
        assert_eq!(suback.reasons, [reason], "{filter}");
    }
    north.disconnect();
    await_value(cluster, "topics/depot/present/north", "/online", false);
    command(cluster, "presence on presence/%c --keep 1d");
}

fn write_issuers(cluster: &Cluster) {
    let service = Service::start();
    let fleet = json!({"login_url": service.url, "login_secret": SECRET, "roles": ["customer"], "tenant": "fleet"});
    put(cluster, "security/issuers/fleet", &fleet);
    connect(cluster, "0042", ConnectOptions::v5("0042")).disconnect();
    let provider = json!({
        "issuer": "provider",
        "audience": "banyan",
        "keys": {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "P6iO4KI3j0GlVmZAaiIWDyfRzrZSqLR2YPTKoaCfhW0"}]},
        "claim_roles": ["customer"],
        "split_roles": true,
    });
    put(cluster, "security/issuers/provider", &provider);
}

fn write_values(cluster: &Cluster) {
    let mut north = connect(cluster, "north", ConnectOptions::v5("writer"));
    // The quota has to count a value that is older than itself.
    north.write("depot/north/shelf/1", "first");
    put(
        cluster,
        "quotas/depot/north/shelf",
        &json!({"topics": 3, "bytes": 1_000}),
    );
    await_value(cluster, "quotas/depot/north/shelf", "/used_topics", 1);
    for line in [
        "keep set readings depot/north/shelf/# --skip depot/north/shelf/orders",
        "keep set twins depot/+/report --to depot/twins/%u --merge",
        "view put shadows --filter $aws/# --key $.celsius",
    ] {
        command(cluster, line);
    }
    for (topic, payload) in [
        ("shelf/2", "kept"),
        ("shelf/2", ""),
        ("shelf/orders", "skipped"),
        ("shelf/3", "kept"),
        ("shelf/4", "beyond the quota"),
        ("report", r#"{"celsius":4}"#),
        ("report", r#"{"door":"closed"}"#),
        ("report", "no object"),
    ] {
        let reading = message(&format!("depot/north/{topic}"), payload, QoS::AtMostOnce, false);
        north.publish_unacknowledged(reading).expect("a socket");
    }
    north.put(event("depot/north/done", ""));
    let refused = north.publish(state("depot/north/shelf/5", "x")).expect("a PUBACK");
    assert_eq!(refused.reason, ReasonCode::QuotaExceeded);

    publisher(cluster).write("$aws/things/1", r#"{"celsius":20}"#);
    administer(
        cluster,
        "PATCH",
        "/v1/topics/depot/lamp?create=true",
        &json!({"on": true}),
    );
    for number in 0..3 {
        north.write(&format!("depot/north/crates/{number}"), "full");
    }
    let once = [basic(("north", PASSWORD)), ("idempotency-key", "clear".to_owned())];
    let clear = r#"{"then":[{"delete":{"filter":"depot/north/crates/#"}}]}"#;
    assert_eq!(call(cluster, &once, "POST", "/v1/transactions", clear).0, 200);
}

/// Once the history has 32 MiB, every eight changes fill a partition. Then it shrinks: the oldest partitions are dropped, and the others
/// are copied without an erased topic.
fn write_histories(cluster: &Cluster) {
    let path = "histories/gauges";
    command(
        cluster,
        "history create gauges depot/gauges/# --keep unlimited --max-changes 70 --max-bytes 64M --force",
    );
    let mut publisher = publisher(cluster);
    for _ in 0..34 {
        publisher.put(state("depot/gauges/bulk", vec![b'x'; 1 << 20]));
    }
    publisher.write("depot/gauges/bulk", "");
    for number in 0..33 {
        publisher.write(&format!("depot/gauges/{}", number % 3), &number.to_string());
    }
    command(cluster, "history set gauges --max-changes 16");
    await_value(cluster, path, "/changes", 16);
    command(cluster, "history set gauges --skip depot/gauges/2 --yes");
    await_member(cluster, path, "/changes", |changes| changes.as_u64() < Some(16));
}

/// Verifies that a checkpoint has written the partitions.
pub(super) fn check(cluster: &Cluster) {
    let folders = fs::read_dir(cluster.data_dir(0).join("state/partitions")).expect("partitions");
    let tables = folders.flat_map(|folder| folder.expect("a folder").path().read_dir().expect("tables"));
    assert_ne!(tables.count(), 0);
}
