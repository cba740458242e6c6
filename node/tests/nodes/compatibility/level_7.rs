//! What data directories hold from feature level 7 on: alerts, generated and former passwords, a default login service, suspended and
//! removed tenants, marked meanings and kept values, a link with a will, and more than 64 histories.

use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use serde_json::{Value, json};

use super::level_3::{ADMIN, administer, basic, call, read};
use super::level_6::{await_value, publisher, put};
use crate::security::PASSWORD;
use crate::security::login_service::service::{SECRET, Service};

const HISTORY_COUNT: usize = 70;
/// Where the directory keeps the generated password, which is random.
const PASSWORD_TOPIC: &str = "topics/kept/password";

/// Writes all of it to a node with the users of level 3.
pub(super) fn write(cluster: &Cluster) {
    put(cluster, "security", &json!({"mode": "enforce"}));
    write_logins(cluster);
    write_alerts(cluster);
    write_kept_values(cluster);
    write_marked_definitions(cluster);
    write_histories(cluster);
    put(cluster, "security", &json!({"mode": "observe"}));
}

/// Verifies all of it, at a node that enforces the rules.
pub(super) fn check(cluster: &Cluster) {
    check_logins(cluster);
    check_alerts(cluster);
    check_kept_values(cluster);
    check_marked_definitions(cluster);
    check_histories(cluster);
}

fn status_of(cluster: &Cluster, path: &str) -> u16 {
    call(cluster, &[basic(ADMIN)], "GET", &format!("/v1/{path}"), "").0
}

fn write_logins(cluster: &Cluster) {
    let generated = generate_password(&SystemRandom);
    for password in [PASSWORD, &generated] {
        put(cluster, "security/users/pump", &json!({"password": password}));
    }
    put(cluster, PASSWORD_TOPIC, &json!(generated));

    let service = Service::start();
    let issuer = json!({"login_url": service.url, "login_secret": SECRET, "login_default": true});
    put(cluster, "security/issuers/directory", &issuer);

    for tenant in ["suspended", "removed"] {
        let user = json!({"password": PASSWORD, "tenant": tenant});
        put(cluster, &format!("security/users/{tenant}"), &user);
    }
    administer(cluster, "POST", "/v1/security/tenants/suspended/suspend", &Value::Null);
    administer(cluster, "DELETE", "/v1/security/tenants/removed?subtree=", &Value::Null);
}

fn check_logins(cluster: &Cluster) {
    let logs_in = |user, password| call(cluster, &[basic((user, password))], "GET", "/v1/security/me", "").0 == 200;
    let generated = read(cluster, &format!("/v1/{PASSWORD_TOPIC}"));
    assert!(logs_in("pump", generated.as_str().expect("a password")));
    let former = json!({"password": PASSWORD}).to_string();
    let path = "/v1/security/users/pump?unless_replaced=true";
    assert_eq!(call(cluster, &[basic(ADMIN)], "PUT", path, &former).0, 409);

    assert_eq!(read(cluster, "/v1/security/issuers/directory")["login_default"], true);

    assert!(!logs_in("suspended", PASSWORD));
    administer(cluster, "POST", "/v1/security/tenants/suspended/resume", &Value::Null);
    assert!(logs_in("suspended", PASSWORD));
    assert_eq!(status_of(cluster, "security/users/removed"), 404);
}

fn write_alerts(cluster: &Cluster) {
    for (room, celsius) in [("cellar", 4), ("attic", 30)] {
        let path = format!("topics/site/rooms/{room}/state");
        put(cluster, &path, &json!({"celsius": celsius}));
    }
    for (name, for_s, count) in [("warm", 0, "/raised"), ("warm-for-years", 300_000_000, "/pending")] {
        let alert = json!({
            "filter": "site/rooms/+", "where": "$.state.celsius > 8", "select": ["$.state.celsius"], "for_s": for_s,
        });
        put(cluster, &format!("alerts/{name}"), &alert);
        await_value(cluster, &format!("alerts/{name}"), count, 1);
    }
}

fn check_alerts(cluster: &Cluster) {
    let raised = read(cluster, "/v1/topics/site/rooms/attic/alerts/warm");
    assert_eq!(raised["values"], json!({"state": {"celsius": 30}}));
    assert_eq!(read(cluster, "/v1/alerts/warm-for-years")["pending"], 1);
    put(cluster, "topics/site/rooms/attic/state", &json!({"celsius": 5}));
    await_value(cluster, "alerts/warm", "/raised", 0);
    await_value(cluster, "alerts/warm-for-years", "/pending", 0);
}

/// A former rule has left one value beside a client's own, and a present rule has made a copy.
fn write_kept_values(cluster: &Cluster) {
    put(cluster, "keeps/former", &json!({"filter": "site/readings/#"}));
    let copies = json!({"filter": "site/plugs/+", "to": "site/copies/%3", "follow_deletes": true});
    put(cluster, "keeps/copies", &copies);
    let mut publisher = publisher(cluster);
    publisher.put(event("site/readings/by-rule", "1"));
    publisher.write("site/readings/by-client", "2");
    publisher.write("site/plugs/1", "on");
    administer(cluster, "DELETE", "/v1/keeps/former", &Value::Null);
}

fn check_kept_values(cluster: &Cluster) {
    let request = json!({"filter": "site/readings/#", "dry_run": true});
    let left = administer(cluster, "POST", "/v1/leftovers", &request);
    assert_eq!(left["topics"], json!(["site/readings/by-rule"]));
    assert_eq!(read(cluster, "/v1/topics/site/copies/1"), "on");
    administer(cluster, "DELETE", "/v1/topics/site/plugs/1", &Value::Null);
    assert_eq!(status_of(cluster, "topics/site/copies/1"), 404);
}

fn write_marked_definitions(cluster: &Cluster) {
    // It is paused, so it never connects.
    let link = json!({
        "filters": ["site/up/#"], "to": "mqtt://127.0.0.1:1", "paused": true, "meaning": "0.4",
        "mqtt": {"keep_alive_s": 20, "resend_values": true, "will": {"topic": "site/link"}},
    });
    put(cluster, "sinks/centre?try=false", &link);
    let policy = json!({"max_deliveries": 3, "meaning": "0.4"});
    put(cluster, "groups/painters/policy", &policy);
}

fn check_marked_definitions(cluster: &Cluster) {
    let link = read(cluster, "/v1/sinks/centre");
    assert_eq!(link["mqtt"]["keep_alive_s"], 20);
    assert_eq!(link["mqtt"]["resend_values"], true);
    assert_eq!(link["mqtt"]["will"]["topic"], "site/link");
    let policy = json!({"max_deliveries": 3, "idle_timeout_s": 0, "shared": true});
    assert_eq!(read(cluster, "/v1/groups/painters")["policy"], policy);
}

/// Each history has two values, and those of the first are erased.
fn write_histories(cluster: &Cluster) {
    let mut publisher = publisher(cluster);
    for number in 0..HISTORY_COUNT {
        let history = json!({"filter": format!("site/doors/{number}"), "keep_bytes": 10_000});
        put(cluster, &format!("histories/door-{number}"), &history);
        for position in ["open", "closed"] {
            publisher.write(&format!("site/doors/{number}"), position);
        }
    }
    administer(cluster, "DELETE", "/v1/history?filter=site/doors/0", &Value::Null);
}

fn check_histories(cluster: &Cluster) {
    for number in [0, 1, HISTORY_COUNT - 1] {
        let values = read(cluster, &format!("/v1/history?filter=site/doors/{number}"));
        let mut items = values["items"].as_array().expect("values").iter();
        assert_eq!(items.any(|item| item["payload"] == "open"), number != 0, "{values}");
    }
}
