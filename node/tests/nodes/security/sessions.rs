//! Sessions belong to their users.

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions};
use banyan_testing::wait::until;
use serde_json::json;

use super::{ADMIN, By, add_token, add_user, delete, enforce, get, login, secured, set_role};
use crate::in_process::Node;

fn kept(client_id: &str, by: By<'_>) -> ConnectOptions {
    let mut options = login(client_id, by);
    options.connect.clean_start = false;
    options.connect.session_expiry_s = Some(3_600);
    options
}

/// eclipse-mosquitto/mosquitto#3553, #3551, emqx/emqx#3340
#[test]
fn no_other_user_gets_a_session() {
    let node = secured();
    for user in ["ann", "bob"] {
        add_user(&node, user, &["allow read a/#"]);
    }
    let mut ann = Client::connect_soon(node.mqtt(), &kept("c", By::User("ann")));
    ann.follow("a/#");
    ann.disconnect();
    for bob in [kept("c", By::User("bob")), login("c", By::User("bob"))] {
        let refused = Client::connect(node.mqtt(), &bob).map(drop);
        assert!(
            matches!(refused, Err(ClientError::Refused(ReasonCode::ClientIdentifierNotValid))),
            "{refused:?}"
        );
    }
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.write("a/1", "x");
    let mut ann = Client::connect_soon(node.mqtt(), &kept("c", By::User("ann")));
    assert!(ann.connack().session_present);
    ann.expect("a/1", "x");
    ann.disconnect();
    // Who is named for the identifier always gets it.
    let (_, token) = add_token(&node, "bob", json!({ "rules": ["allow read #"], "client_ids": ["c"] }));
    let bob = Client::connect_soon(node.mqtt(), &kept("c", By::Token(&token)));
    assert!(
        !bob.connack().session_present,
        "without the messages of its former owner"
    );
}

#[test]
fn earlier_sessions_go_to_the_first_user() {
    let node = Node::start();
    let mut early = Client::connect_soon(node.mqtt(), &kept("c", By::Nobody));
    early.follow("a/#");
    early.disconnect();
    enforce(&node);
    for user in ["ann", "bob"] {
        add_user(&node, user, &["allow read a/#"]);
    }
    let ann = Client::connect_soon(node.mqtt(), &kept("c", By::User("ann")));
    assert!(ann.connack().session_present);
    ann.disconnect();
    assert!(Client::connect(node.mqtt(), &kept("c", By::User("bob"))).is_err());
}

#[test]
fn sessions_end_with_their_user() {
    let node = secured();
    add_user(&node, "ann", &["allow read #"]);
    Client::connect_soon(node.mqtt(), &kept("c", By::User("ann"))).disconnect();
    delete(&node, ADMIN, "/v1/security/users/ann").ok();
    until("end of the session", ANSWER_TIMEOUT, || {
        (get(&node, ADMIN, "/v1/sessions/c").status == 404).then_some(())
    });
}

/// A resumed session delivers nothing that its user may not read any more, also if it was queued before.
/// emqx/emqx#10396
#[test]
fn queued_messages_are_judged_again() {
    let node = secured();
    add_user(&node, "ann", &["allow read a/#", "allow read b/#"]);
    let mut ann = Client::connect_soon(node.mqtt(), &kept("c", By::User("ann")));
    ann.follow("a/#");
    ann.follow("b/#");
    ann.disconnect();
    let mut admin = Client::connect_soon(node.mqtt(), &login("admin", ADMIN));
    admin.write("a/1", "x");
    admin.write("b/1", "x");
    set_role(&node, "ann", &["allow read b/#"]);
    let mut ann = Client::connect_soon(node.mqtt(), &kept("c", By::User("ann")));
    assert!(ann.connack().session_present);
    ann.expect("b/1", "x");
}
