//! Operators see the true reason of a refused login, and the user of a connection.

use banyan_api::disconnect::{Disconnect, Disconnects};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions};
use banyan_testing::packets::state;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::clients::with_will;
use super::{
    ADMIN, By, PASSWORD, add_token, add_user, ask_at, delete, enforce, get, login, put, secured_cluster, set_role,
    with_login,
};
use crate::in_process::Node;

#[track_caller]
fn end_of(node: &Node, client_id: &str) -> Disconnect {
    until(client_id, ANSWER_TIMEOUT, || {
        let answer = get(node, ADMIN, &format!("/v1/disconnects?client_id={client_id}")).ok();
        assert!(
            !answer.text.contains(PASSWORD) && !answer.text.contains("bnyn_"),
            "{answer:?}"
        );
        serde_json::from_str::<Disconnects>(&answer.text).unwrap().items.pop()
    })
}

#[test]
fn each_refused_login_has_its_true_reason() {
    let (node, clock) = Node::with_clock();
    enforce(&node);
    add_user(&node, "ana", &["allow read #"]);
    for (name, user) in [
        ("off", json!({ "password": PASSWORD, "disabled": true })),
        ("far", json!({ "password": PASSWORD, "networks": ["192.0.2.0/24"] })),
        ("other", json!({ "password": "another password" })),
    ] {
        put(&node, ADMIN, &format!("/v1/security/users/{name}"), &user).ok();
    }
    let (_, expired) = add_token(&node, "ana", json!({ "rules": [], "expires_s": 10 }));
    let (id, deleted) = add_token(&node, "ana", json!({ "rules": [] }));
    delete(&node, ADMIN, &format!("/v1/security/tokens/{id}")).ok();
    clock.advance(&node, 11);
    for (client_id, by, user, reason) in [
        ("a", By::Nobody, None, "credentials are required"),
        ("b", By::User("anna"), Some("anna"), "the user does not exist"),
        ("c", By::User("other"), Some("other"), "the password is wrong"),
        ("d", By::User("off"), Some("off"), "the user is disabled"),
        ("e", By::User("far"), Some("far"), "not valid from this network"),
        ("f", By::Token(&expired), Some("ana"), "the token has expired"),
        ("g", By::Token(&deleted), None, "the token is unknown"),
        ("h", By::Token(&expired[..8]), None, "the token is malformed"),
        (
            "i",
            By::Token(&expired[..20]),
            Some("ana"),
            "the secret of the token is wrong",
        ),
    ] {
        assert!(Client::connect(node.mqtt(), &login(client_id, by)).is_err());
        let end = end_of(&node, client_id);
        assert_eq!(
            (&*end.cause, end.user.as_deref(), end.accepted),
            ("refused", user, false)
        );
        assert!(end.detail.contains(reason), "{end:?}");
    }
}

#[test]
fn access_ends_with_the_open_mode_and_with_the_user() {
    let node = Node::start();
    let _anonymous = node.client("anonymous");
    enforce(&node);
    assert_eq!(end_of(&node, "anonymous").cause, "access-ended");

    add_user(&node, "ana", &["allow read #"]);
    let _clients = [("hers", By::User("ana")), ("his", ADMIN)].map(|(id, by)| node.connect(&login(id, by)));
    let listed = get(&node, ADMIN, "/v1/sessions?user=ana").ok().json();
    let [session] = &listed["items"].as_array().unwrap()[..] else {
        panic!("{listed}")
    };
    assert_eq!([&session["client_id"], &session["user"]], ["hers", "ana"]);
    let disabled = json!({ "roles": ["ana"], "disabled": true });
    put(&node, ADMIN, "/v1/security/users/ana", &disabled).ok();
    let end = end_of(&node, "hers");
    assert_eq!((&*end.cause, end.user.as_deref()), ("access-ended", Some("ana")));
}

#[test]
fn another_node_reports_refusals_and_ended_access_in_both_versions() {
    let cluster = secured_cluster(3, &[]);
    let ask = |method, path: &str, body| ask_at(cluster.http(0), ADMIN, method, path, &[], &body).ok();
    ask("PUT", "/v1/security/users/ana", json!({ "password": PASSWORD }));
    let _clients = [ConnectOptions::v3, ConnectOptions::v5].map(|of| {
        let version = of("").connect.version as u8;
        assert!(
            Client::connect(
                cluster.mqtt(2),
                &with_login(of(&format!("refused-{version}")), By::User("anna"))
            )
            .is_err()
        );
        Client::connect_soon(
            cluster.mqtt(2),
            &with_login(of(&format!("access-ended-{version}")), By::User("ana")),
        )
    });
    ask("PUT", "/v1/security/users/ana", json!({ "disabled": true }));
    let ends = until("four ends", ANSWER_TIMEOUT, || {
        let ends: Disconnects = serde_json::from_str(&ask("GET", "/v1/disconnects", Value::Null).text).unwrap();
        Some(ends.items).filter(|items| items.len() == 4)
    });
    for end in ends {
        assert!(
            end.node == 3 && end.client_id.as_ref().unwrap().starts_with(&end.cause),
            "{end:?}"
        );
    }
}

#[test]
fn wrong_logins_and_forbidden_wills_can_be_ignored() {
    let node =
        Node::start_with(|settings| (settings.ignore_wrong_logins, settings.ignore_forbidden_wills) = (true, true));
    enforce(&node);
    let mut factory = with_will(login("factory", ADMIN), "closed/will");
    factory.connect.password = Some("public".into());
    assert!(Client::connect(node.mqtt(), &factory).is_err());
    assert_eq!(end_of(&node, "factory").detail, "the password is wrong");

    set_role(&node, "everyone", &["allow read,write open/#"]);
    let mut client = node.connect(&factory);
    assert_eq!(client.write("open/1", "x").reason, ReasonCode::Success);
    assert_eq!(
        client.publish(state("closed/1", "x")).unwrap().reason,
        ReasonCode::NotAuthorized
    );
    let session = get(&node, ADMIN, "/v1/sessions/factory").json();
    assert_eq!([&session["user"], &session["has_will"]], [&Value::Null, &json!(false)]);
    assert!(get(&node, ADMIN, "/v1/security/refusals").text.contains("closed/will"));

    // Neither tokens nor HTTP are affected.
    assert!(Client::connect(node.mqtt(), &login("token", By::Token("bnyn_a_b"))).is_err());
    get(&node, By::User("nobody"), "/v1/topics/open/1").problem(401);
}
