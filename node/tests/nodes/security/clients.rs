//! MQTT clients within their rules.

use std::time::Duration;

use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{QoS, SubAck, Will};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, SubscribeOptions};
use banyan_testing::packets::{event, state, topic_of};
use banyan_testing::wait::until;
use bytes::Bytes;
use serde_json::json;

use super::{ADMIN, By, Node, PASSWORD, add_token, add_user, get, login, put, secured, set_role, with_login};

const SILENCE: Duration = Duration::from_millis(500);

/// However many connections guess at the same time.
#[test]
fn guesses_are_limited() {
    let node = secured();
    add_user(&node, "ann", &["allow read a/#"]);
    let reasons: Vec<_> = std::thread::scope(|scope| {
        let guess = |number: usize| {
            let mut options = login(&format!("c{number}"), By::User("ann"));
            options.connect.password = Some(Bytes::from(format!("guess {number}")));
            refusal(&node, &options)
        };
        let guesses: Vec<_> = (0..20).map(|number| scope.spawn(move || guess(number))).collect();
        guesses
            .into_iter()
            .map(|guess| guess.join().expect("a refusal"))
            .collect()
    });
    let checked = reasons
        .iter()
        .filter(|reason| **reason == ReasonCode::BadUserNameOrPassword);
    assert_eq!(checked.count(), 10);
    let refused = reasons
        .iter()
        .filter(|reason| **reason == ReasonCode::ConnectionRateExceeded);
    assert_eq!(refused.count(), 10);
}

fn refusal(node: &Node, options: &ConnectOptions) -> ReasonCode {
    match Client::connect(node.mqtt(), options) {
        Err(ClientError::Refused(reason)) => reason,
        other => panic!("expected a refusal, got {:?}", other.map(drop)),
    }
}

#[test]
fn credentials_decide_who_connects() {
    let node = secured();
    add_user(&node, "ann", &["allow read a/#"]);
    let (_, token) = add_token(
        &node,
        "ann",
        json!({ "rules": ["allow read #"], "client_ids": ["phone-*"] }),
    );
    Client::connect(node.mqtt(), &login("c", By::User("ann"))).expect("the right password");
    Client::connect(node.mqtt(), &login("phone-1", By::Token(&token))).expect("a token as user name");
    let mut as_password = login("phone-2", By::User("ignored"));
    as_password.connect.password = Some(Bytes::from(token.clone()));
    Client::connect(node.mqtt(), &as_password).expect("a token as password");
    assert_eq!(refusal(&node, &login("c", By::Nobody)), ReasonCode::NotAuthorized);
    assert_eq!(
        refusal(&node, &login("c", By::User("bob"))),
        ReasonCode::BadUserNameOrPassword
    );
    assert_eq!(
        refusal(&node, &login("c", By::Token(&token))),
        ReasonCode::ClientIdentifierNotValid
    );
    let v3 = with_login(ConnectOptions::v3("c"), By::User("bob"));
    assert_eq!(refusal(&node, &v3), ReasonCode::BadUserNameOrPassword);
}

/// Others refuse the whole range because of one topic: etcd-io/etcd#10723
#[test]
fn wide_subscriptions_deliver_what_is_readable() {
    let node = secured();
    put(&node, ADMIN, "/v1/topics/a/1", &json!("old")).ok();
    put(&node, ADMIN, "/v1/topics/b/1", &json!("old")).ok();
    add_user(&node, "ann", &["allow read a/#", "allow read c"]);
    let mut ann = Client::connect_soon(node.mqtt(), &login("ann", By::User("ann")).annotated());
    let narrowed = |suback: &SubAck| -> Vec<_> {
        let properties = suback.user_properties.iter();
        let narrowed = properties
            .filter(|(name, _)| name == "narrowed")
            .map(|(_, filter)| filter.clone());
        narrowed.collect()
    };
    assert_eq!(narrowed(&ann.follow("#")), ["#"]);
    ann.expect("a/1", "old");
    assert!(narrowed(&ann.follow("a/1")).is_empty());
    ann.expect("a/1", "old");
    ann.unsubscribe(&["a/1"]);
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.write("b/1", "new");
    admin.put(event("b/2", "new"));
    admin.write("a/1", "new");
    admin.put(event("c", "new"));
    ann.expect("a/1", "new");
    ann.expect("c", "new");
    let refused = ann.subscribe(&SubscribeOptions::new("b/#")).expect("SUBACK");
    assert_eq!(refused.reasons, [ReasonCode::NotAuthorized]);
    admin.write("b/1", "newer");
    assert!(ann.next_message(SILENCE).is_err());
}

/// moquette-io/moquette#919
#[test]
fn shared_subscriptions_lie_inside_the_rules() {
    let node = secured();
    add_user(&node, "ann", &["allow read,join a/#"]);
    let mut ann = Client::connect_soon(node.mqtt(), &login("ann", By::User("ann")));
    let mut reasons = |filter: &str| ann.subscribe(&SubscribeOptions::new(filter)).expect("SUBACK").reasons;
    assert_eq!(reasons("$share/g/#"), [ReasonCode::NotAuthorized]);
    assert!(!reasons("$share/g/a/#")[0].is_failure());
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.put(event("b", "1"));
    admin.put(event("a/b", "1"));
    assert_eq!(topic_of(&ann.next()), "a/b");
}

#[test]
fn publishes_are_judged() {
    let node = secured();
    add_user(&node, "ann", &["allow put s/#", "allow event e/#", "allow delete d/#"]);
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.follow("#");
    let mut ann = Client::connect_soon(node.mqtt(), &login("ann", By::User("ann")));
    let permitted = [state("s/1", "x"), event("e/1", "x"), state("d/1", "")];
    let forbidden = [
        event("s/1", "x"),
        state("e/1", "x"),
        state("s/1", ""),
        state("d/1", "x"),
        state("x", "x"),
    ];
    for publish in permitted {
        ann.put(publish);
    }
    for publish in forbidden {
        let ack = ann.publish(publish.clone()).expect("PUBACK");
        assert_eq!(ack.reason, ReasonCode::NotAuthorized, "{publish:?}");
        let mut unacknowledged = publish;
        unacknowledged.qos = QoS::AtMostOnce;
        ann.publish_unacknowledged(unacknowledged).expect("sent");
    }
    ann.put(event("e/2", "last"));
    admin.expect("s/1", "x");
    admin.expect("e/1", "x");
    admin.expect("d/1", "");
    admin.expect("e/2", "last");
}

pub fn with_will(mut options: ConnectOptions, topic: &str) -> ConnectOptions {
    options.connect.will = Some(Will {
        topic: Bytes::copy_from_slice(topic.as_bytes()),
        payload: Bytes::from_static(b"gone"),
        qos: QoS::AtLeastOnce,
        retain: false,
        delay_s: 0,
        message_expiry_s: None,
        metadata: Metadata::empty(),
    });
    options
}

/// emqx/emqx#8978, mochi-mqtt/server#503, eclipse-mosquitto/mosquitto#3552
#[test]
fn wills_are_judged_when_made_and_when_published() {
    let node = secured();
    add_user(&node, "ann", &["allow event will/#"]);
    let ann = |topic| with_will(login("ann", By::User("ann")), topic);
    assert_eq!(refusal(&node, &ann("other")), ReasonCode::NotAuthorized);
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.follow("#");
    drop(Client::connect(node.mqtt(), &ann("will/1")).expect("a permitted will"));
    admin.expect("will/1", "gone");
    let late = Client::connect(node.mqtt(), &ann("will/2")).expect("a permitted will");
    set_role(&node, "ann", &["allow event other"]);
    drop(late);
    assert!(admin.next_message(SILENCE).is_err(), "the right was gone");
}

/// CVE-2017-7650 (Mosquitto)
#[test]
fn names_with_wildcards_fill_no_placeholder() {
    let node = secured();
    set_role(&node, "everyone", &["allow read by/%c/#", "allow read own/%u"]);
    add_user(&node, "ann", &[]);
    let mut ann = Client::connect_soon(node.mqtt(), &login("#", By::User("ann")));
    let reasons = ann.subscribe(&SubscribeOptions::new("by/#")).expect("SUBACK").reasons;
    assert_eq!(reasons, [ReasonCode::NotAuthorized]);
    ann.follow("own/#");
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.write("own/bob", "x");
    admin.write("own/ann", "x");
    ann.expect("own/ann", "x");
}

#[test]
fn only_the_presence_of_passing_identifiers_expires() {
    let node = secured();
    add_user(&node, "app", &[]);
    let pump = json!({ "password": PASSWORD, "client_ids": ["pump", "tool-*"] });
    put(&node, ADMIN, "/v1/security/users/pump", &pump).ok();
    let expires = |user, client_id, topic: &str| {
        node.connect(&login(client_id, By::User(user))).disconnect();
        until("the offline value", ANSWER_TIMEOUT, || {
            let record = get(&node, ADMIN, &format!("/v1/topics/{topic}?view=record"))
                .ok()
                .json();
            record
                .to_string()
                .contains("closed")
                .then(|| record["expires_at"].is_number())
        })
    };
    put(&node, ADMIN, "/v1/presence", &json!({ "topic": "presence/%c" })).ok();
    assert!(expires("app", "tab-1", "presence/tab-1"));
    assert!(!expires("pump", "pump", "presence/pump"));
    assert!(expires("pump", "tool-1", "presence/tool-1"));
    put(&node, ADMIN, "/v1/presence", &json!({ "topic": "users/%u" })).ok();
    assert!(!expires("app", "tab-2", "users/app"));
}
