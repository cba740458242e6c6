//! Connections and streams end when their login would be refused, unless a password is only rotated.

use std::io::Read;
use std::time::Duration;

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::Client;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::program::Shell;
use super::{ADMIN, By, PASSWORD, add_token, add_user, ask, basic, enforce, get, login, put, secured, views};
use crate::in_process::Node;

const ANA: By<'static> = By::User("ana");
const USER: &str = "/v1/security/users/ana";
const TIMEOUT: Duration = Duration::from_secs(30);

fn with_ana(node: Node) -> Node {
    add_user(&node, "ana", &["allow read,write #"]);
    node
}

/// Sets Ana with her role and these other members.
fn set_ana(node: &Node, mut members: Value) {
    members["roles"] = json!(["ana"]);
    put(node, ADMIN, USER, &members).ok();
}

fn sign_in(node: &Node) -> String {
    let answer = ask(node, ANA, "POST", "/v1/security/me/token", &[], &Value::Null);
    answer.ok().json()["token"].as_str().unwrap().to_owned()
}

/// Opens a stream of Ana.
fn stream(node: &Node, path: &str) -> impl Read + use<> {
    let request = ureq::get(format!("http://{}{path}", node.server().http_addresses()[0]));
    let request = request.header("authorization", basic("ana", PASSWORD)).config();
    let response = request.timeout_recv_body(Some(TIMEOUT)).build().call();
    response.unwrap().into_body().into_reader()
}

/// Reads `stream` until the node ends or aborts it.
#[track_caller]
fn rest_of(mut stream: impl Read) -> String {
    let mut bytes = Vec::new();
    if let Err(error) = stream.read_to_end(&mut bytes) {
        assert!(!error.to_string().contains("timeout"), "the stream is still open");
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[test]
fn a_new_password_ends_connections_streams_and_sign_in_tokens() {
    let node = with_ana(secured());
    put(&node, ADMIN, "/couch/home", &json!({})).ok();
    views::define(&node, "all", &json!({ "filter": "#", "key": "topic[0]" }));
    let streams = [
        "/v1/changes?feed=continuous",
        "/v1/changes?feed=eventsource",
        "/v1/messages",
        "/v1/views/all/changes?feed=continuous",
        "/couch/home/_changes?feed=continuous&heartbeat=1000",
    ]
    .map(|path| stream(&node, path));
    let (signed_in, (_, token)) = (
        sign_in(&node),
        add_token(&node, "ana", json!({ "rules": ["allow admin"] })),
    );
    let [mut by_password, mut by_sign_in, mut by_token] =
        [("a", ANA), ("b", By::Token(&signed_in)), ("c", By::Token(&token))]
            .map(|(id, by)| node.connect(&login(id, by)));
    set_ana(&node, json!({ "password": "another" }));
    assert_eq!(by_password.end_reason(), ReasonCode::NotAuthorized);
    assert_eq!(by_sign_in.end_reason(), ReasonCode::NotAuthorized);
    by_token.write("home/secret", "{}");
    for stream in streams {
        assert!(!rest_of(stream).contains("secret"));
    }
}

#[test]
fn a_new_password_ends_connections_at_all_nodes() {
    let nodes: [Node; 2] = Node::cluster_with(|_| {});
    enforce(&nodes[0]);
    add_user(&nodes[0], "ana", &["allow read #"]);
    let signed_in = sign_in(&nodes[1]);
    let mut ana = Client::connect_soon(nodes[1].mqtt(), &login("a", ANA));
    let passwords = json!({ "old": PASSWORD, "new": "another" });
    put(&nodes[0], ANA, "/v1/security/me/password", &passwords).ok();
    assert_eq!(ana.end_reason(), ReasonCode::NotAuthorized);
    get(&nodes[0], By::Token(&signed_in), "/v1/topics").problem(401);
}

#[test]
fn narrower_limits_end_only_the_clients_outside_them() {
    let node = with_ana(secured());
    let (_, token) = add_token(&node, "ana", json!({ "rules": ["allow admin"] }));
    let [mut oven, mut lamp] =
        [("oven-1", By::Token(&token)), ("lamp", ANA)].map(|(id, by)| node.connect(&login(id, by)));
    let feed = stream(&node, "/v1/changes?feed=continuous");
    set_ana(&node, json!({ "client_ids": ["oven-*"], "networks": ["127.0.0.0/8"] }));
    assert_eq!(lamp.end_reason(), ReasonCode::NotAuthorized);
    oven.write("inside", "1");
    set_ana(&node, json!({ "networks": ["10.0.0.0/8"] }));
    assert_eq!(oven.end_reason(), ReasonCode::NotAuthorized);
    rest_of(feed);
}

#[test]
fn a_rotated_or_repeated_password_keeps_connections_until_the_next_change() {
    let node = with_ana(secured());
    let signed_in = sign_in(&node);
    let mut ana = node.connect(&login("a", ANA));
    set_ana(&node, json!({ "password": PASSWORD }));
    ana.write("a", "1");
    for password in ["second", "third"] {
        let words = ["--login", "admin", "user", "password", "ana", "--keep-connections"];
        let ran = Shell::of(&node).run(&words, &format!("{PASSWORD}\n{password}\n"));
        assert_eq!(ran.code, 0, "{ran:?}");
        ana.write("a", password);
    }
    get(&node, ANA, "/v1/topics/a").problem(401);
    let third = basic("ana", "third");
    ask(
        &node,
        By::Nobody,
        "GET",
        "/v1/topics/a",
        &[("authorization", &third)],
        &Value::Null,
    )
    .ok();
    get(&node, By::Token(&signed_in), "/v1/topics/a").ok();
    set_ana(&node, json!({ "password": null }));
    assert_eq!(ana.end_reason(), ReasonCode::NotAuthorized);
}

#[test]
fn connections_end_without_rules_if_the_node_requires_credentials() {
    let nodes: [Node; 2] = Node::cluster_with(|settings| settings.requires_credentials = settings.node_id == 2);
    super::observe(&nodes[0]);
    add_user(&nodes[0], "ana", &[]);
    let mut ana = Client::connect_soon(nodes[1].mqtt(), &login("a", ANA));
    ana.write("a", "no rules apply");
    let feed = stream(&nodes[1], "/v1/changes?feed=continuous");
    set_ana(&nodes[0], json!({ "disabled": true }));
    assert_eq!(ana.end_reason(), ReasonCode::NotAuthorized);
    rest_of(feed);
}

#[test]
fn the_will_of_a_replaced_password_is_not_published() {
    use banyan_core::metadata::Metadata;
    use banyan_mqtt::packet::{QoS, Will};
    let node = with_ana(secured());
    let mut options = login("a", ANA);
    options.connect.will = Some(Will {
        topic: "will".into(),
        payload: "1".into(),
        qos: QoS::AtLeastOnce,
        retain: true,
        delay_s: 0,
        message_expiry_s: None,
        metadata: Metadata::empty(),
    });
    let mut ana = node.connect(&options);
    set_ana(&node, json!({ "password": "another" }));
    assert_eq!(ana.end_reason(), ReasonCode::NotAuthorized);
    until("the end of the session", TIMEOUT, || {
        (get(&node, ADMIN, "/v1/sessions/a").status == 404).then_some(())
    });
    get(&node, ADMIN, "/v1/topics/will").problem(404);
}

#[test]
fn an_administrator_drops_its_own_tokens() {
    let node = secured();
    let (_, token) = add_token(&node, "admin", json!({ "rules": ["allow admin"] }));
    let words = ["--login", "admin", "user", "password", "admin", "--drop-tokens"];
    let ran = Shell::of(&node).run(&words, &format!("{PASSWORD}\nanother\n"));
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    get(&node, By::Token(&token), "/v1/security/users").problem(401);
}
