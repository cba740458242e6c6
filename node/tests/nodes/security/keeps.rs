//! A `deny` holds against keep rules: the message stays an event.

use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Packet, QoS, Will};
use banyan_testing::client::{Client, message};
use serde_json::{Value, json};

use super::{ADMIN, By, add_token, add_user, ask, get, login, put, secured, set_role};
use crate::in_process::Node;

const RULES: [&str; 2] = ["allow read,write plant/#", "deny put,delete plant/+/limits"];
const LIMITS: &str = "plant/7/limits";

/// A node with the user `device`, a value in [`LIMITS`], and the keep rule `readings` for `plant/#` with further `settings`.
fn plant(mut settings: Value) -> Node {
    let node = secured();
    add_user(&node, "device", &RULES);
    put(&node, ADMIN, &format!("/v1/topics/{LIMITS}"), &json!({ "max": 5 })).ok();
    settings["filter"] = "plant/#".into();
    put(&node, ADMIN, "/v1/keeps/readings", &settings).ok();
    node
}

fn watcher(node: &Node) -> Client {
    let mut watcher = Client::connect_soon(node.mqtt(), &login("watcher", ADMIN));
    watcher.follow(LIMITS);
    watcher.next();
    watcher
}

fn value(node: &Node, topic: &str) -> Value {
    get(node, ADMIN, &format!("/v1/topics/{topic}")).ok().json()
}

fn publish(node: &Node, by: By<'_>, topic: &str, json: &Value) {
    let body = json!({ "topic": topic, "json": json, "qos": 1 });
    ask(node, by, "POST", "/v1/publish", &[], &body).ok();
}

fn note(node: &Node, action: &str, topic: &str) -> (Value, String) {
    let check = json!({ "user": "device", "action": action, "topic": topic });
    let checked = ask(node, ADMIN, "POST", "/v1/security/check", &[], &check).ok().json();
    let note = checked["note"].as_str().unwrap_or_default().to_owned();
    (checked["allowed"].clone(), note)
}

#[test]
fn no_kind_of_message_or_rule_replaces_a_denied_value() {
    for settings in [
        json!({}),
        json!({ "merge": true }),
        json!({ "expiry_s": 3600 }),
        json!({ "to": "%1/%2/%3" }),
        json!({ "to": "plant/%2/%3", "merge": true }),
    ] {
        let node = plant(settings.clone());
        let (mut watcher, mut options) = (watcher(&node), login("device", By::User("device")));
        options.connect.will = Some(Will {
            topic: LIMITS.into(),
            payload: r#"{"max":"will"}"#.into(),
            qos: QoS::AtLeastOnce,
            retain: false,
            delay_s: 0,
            message_expiry_s: None,
            metadata: Metadata::default(),
        });
        let mut device = Client::connect_soon(node.mqtt(), &options);
        for qos in [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let payload = format!(r#"{{"max":"{qos:?}"}}"#);
            let mut publish = message(LIMITS, &payload, qos, false);
            publish.packet_id = (qos != QoS::AtMostOnce).then(|| device.next_packet_id());
            device.send(&Packet::Publish(Box::new(publish))).unwrap();
            watcher.expect(LIMITS, &payload);
        }
        publish(&node, By::User("device"), LIMITS, &json!({ "max": "http" }));
        watcher.expect(LIMITS, r#"{"max":"http"}"#);
        device.cut();
        watcher.expect(LIMITS, r#"{"max":"will"}"#);
        assert_eq!(value(&node, LIMITS), json!({ "max": 5 }), "{settings}");

        publish(&node, By::User("device"), "plant/7/level", &json!({ "cm": 3 }));
        assert_eq!(value(&node, "plant/7/level"), json!({ "cm": 3 }), "{settings}");
        let rule = get(&node, ADMIN, "/v1/keeps/readings").json();
        assert_eq!((&rule["kept"], &rule["not_kept"]), (&json!(1), &json!({ "denied": 5 })));
    }
}

#[test]
fn a_deny_of_a_token_or_a_later_one_holds_too() {
    let node = plant(json!({}));
    set_role(&node, "device", &RULES[..1]);
    let (_, token) = add_token(&node, "device", json!({ "rules": RULES }));
    publish(&node, By::Token(&token), LIMITS, &json!("token"));
    assert_eq!(value(&node, LIMITS), json!({ "max": 5 }));

    let mut device = Client::connect_soon(node.mqtt(), &login("device", By::User("device")));
    device.put(message(LIMITS, "1", QoS::AtLeastOnce, false));
    set_role(&node, "device", &RULES);
    device.put(message(LIMITS, "2", QoS::AtLeastOnce, false));
    assert_eq!(value(&node, LIMITS), json!(1));
}

#[test]
fn copies_and_clients_that_only_lack_an_allow_are_kept() {
    let node = plant(json!({ "to": "plant/8/%3" }));
    publish(&node, By::User("device"), LIMITS, &json!("copy"));
    assert_eq!(value(&node, "plant/8/limits"), json!("copy"));

    put(&node, ADMIN, "/v1/keeps/readings", &json!({ "filter": "plant/#" })).ok();
    set_role(&node, "device", &["allow event plant/#"]);
    publish(&node, By::User("device"), LIMITS, &json!("event"));
    assert_eq!(value(&node, LIMITS), json!("event"));
}

#[test]
fn the_check_of_a_rule_names_the_keep_rule() {
    let node = plant(json!({}));
    let denied = "the keep rule readings does not store it, because a rule denies put";
    assert_eq!(note(&node, "put", LIMITS), (false.into(), String::new()));
    assert_eq!(note(&node, "event", LIMITS), (true.into(), denied.to_owned()));
    assert_eq!(
        note(&node, "event", "plant/7/level").1,
        "the keep rule readings stores it as the value"
    );
    set_role(&node, "device", &["allow event plant/#"]);
    let (allowed, note) = note(&node, "put", LIMITS);
    assert!(
        allowed == false && note.starts_with("but the keep rule readings stores"),
        "{note}"
    );
}

#[test]
fn a_cluster_that_observes_keeps_the_message_and_records_the_refusal() {
    let node = plant(json!({}));
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "observe" })).ok();
    publish(&node, By::User("device"), LIMITS, &json!("observed"));
    assert_eq!(value(&node, LIMITS), json!("observed"));
    let refusal = &get(&node, ADMIN, "/v1/security/refusals").json()["items"][0];
    assert_eq!((&refusal["action"], &refusal["topic"]), (&json!("put"), &json!(LIMITS)));
}
