//! Passwords that the team's own service checks.

mod refusals;
mod routing;
pub(crate) mod service;

use std::net::SocketAddr;
use std::thread;

use banyan_mqtt::reason::ReasonCode::{self, BadUserNameOrPassword, ServerUnavailable};
use banyan_testing::client::{Client, ClientError};
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait::until;
use bytes::Bytes;
use serde_json::{Value, json};

use self::service::{SECRET, Service};
use super::program::Shell;
use super::{ADMIN, By, Node, PASSWORD, add_token, ask_at, delete, get, login, put, secured, secured_cluster};

const FLEET: &str = "/v1/security/issuers/fleet";

fn set_up(address: SocketAddr, service: &Service) {
    let role = json!({ "rules": ["allow read,write devices/%{serial}/#"] });
    ask_at(address, ADMIN, "PUT", "/v1/security/roles/device", &[], &role).ok();
    let settings =
        json!({ "login_url": service.url, "login_secret": SECRET, "login_default": true, "claim_roles": ["device"] });
    let answer = ask_at(address, ADMIN, "PUT", FLEET, &[], &settings).ok();
    assert!(!answer.text.contains("service"), "{answer:?}");
    service.take_requests();
}

fn with_service() -> (Node, Service) {
    let (node, service) = (secured(), Service::start());
    set_up(node.server().http_addresses()[0], &service);
    (node, service)
}

/// The client identifier is the user name. Waits for a node that takes clients.
fn connect(address: SocketAddr, user: &str, password: &str) -> Result<Client, ReasonCode> {
    connect_as(address, user, user, password)
}

fn connect_as(address: SocketAddr, client_id: &str, user: &str, password: &str) -> Result<Client, ReasonCode> {
    let mut options = login(client_id, By::User(user));
    options.connect.password = Some(Bytes::copy_from_slice(password.as_bytes()));
    until("a CONNACK", READY_TIMEOUT, || {
        match Client::connect(address, &options) {
            Ok(client) => Some(Ok(client)),
            Err(ClientError::Refused(reason)) => Some(Err(reason)),
            Err(_) => None,
        }
    })
}

fn refusal(node: &Node, user: &str, password: &str) -> Option<ReasonCode> {
    connect(node.mqtt(), user, password).err()
}

#[test]
fn the_service_gives_roles_and_attributes() {
    let (node, service) = with_service();
    let mut device = connect(node.mqtt(), "0042", PASSWORD).unwrap();
    let request = json!({
        "issuer": "fleet", "user": "0042", "password": PASSWORD, "client_id": "0042", "address": "127.0.0.1", "common_name": null,
    });
    assert_eq!(service.take_requests(), [request]);
    device.follow("#");
    for user in ["0042", "fleet/0042"] {
        put(&node, By::User(user), "/v1/topics/devices/0042/lamp", &json!("on")).ok();
        assert_eq!(get(&node, By::User(user), "/v1/topics/devices/0043/lamp").status, 403);
        assert_eq!(
            get(&node, By::User(user), FLEET).status,
            403,
            "`admin` is not for this issuer to give"
        );
    }
    device.expect("devices/0042/lamp", "on");
    assert_eq!(service.take_requests().len(), 1, "one call for all requests of HTTP");
    assert_eq!(refusal(&node, "0042", "wrong"), Some(BadUserNameOrPassword));

    let shown = get(&node, ADMIN, FLEET).ok();
    assert!(!shown.text.contains(&SECRET[6..]), "{shown:?}");
    Shell::of(&node).admin(&["issuer", "set", "fleet", "--deny", "0042"]);
    assert_eq!(device.end_reason(), ReasonCode::NotAuthorized);
    assert_eq!(refusal(&node, "0042", PASSWORD), Some(BadUserNameOrPassword));
    let checked = Shell::of(&node).admin(&["issuer", "check", "--user", "0043"]);
    assert!(
        checked.starts_with("accepted for 86400 s: user fleet:0043, roles device"),
        "{checked}"
    );
}

#[test]
fn an_answer_may_name_a_tenant_and_have_members_that_are_null() {
    let (node, service) = with_service();
    let nulls = r#"{"roles":null,"attributes":null,"tenant":null,"expires_in":null}"#;
    for (user, answer, tenant) in [
        ("named", r#"{"tenant":"acme","roles":["device"]}"#, json!("acme")),
        ("numbered", r#"{"tenant":7}"#, json!("7")),
        ("of-go", nulls, Value::Null),
    ] {
        service.answer(user, 200, answer);
        let me = get(&node, By::User(user), "/v1/security/me").ok().json();
        assert_eq!((&me["user"], &me["tenant"]), (&json!(format!("fleet:{user}")), &tenant));
        assert_eq!(refusal(&node, user, PASSWORD), None);
    }
}

#[test]
fn a_suspension_and_a_removal_cover_the_attribute_tenant() {
    let (node, service) = with_service();
    let shell = Shell::of(&node);
    let set_user = |name: &str, roles: &[&str]| {
        let user = json!({ "roles": roles, "password": PASSWORD, "attributes": { "tenant": "acme" } });
        put(&node, ADMIN, &format!("/v1/security/users/{name}"), &user)
    };
    set_user("stored", &["device"]).ok();
    service.answer("0042", 200, r#"{"attributes":{"tenant":"acme"}}"#);
    service.answer("other", 200, r#"{"tenant":"other","attributes":{"tenant":"acme"}}"#);
    let devices = ["0042", "stored"].map(|user| connect(node.mqtt(), user, PASSWORD).unwrap());

    shell.admin(&["tenant", "suspend", "acme"]);
    let refused = ReasonCode::NotAuthorized;
    assert_eq!(devices.map(|mut device| device.end_reason()), [refused; 2]);
    let refusals = ["0042", "stored", "other"].map(|user| refusal(&node, user, PASSWORD));
    assert_eq!(refusals, [Some(refused), Some(refused), None]);
    assert_eq!(set_user("admin", &["admin"]).problem(409).0, "last-administrator");

    delete(&node, ADMIN, "/v1/security/tenants/acme?subtree=acme").ok();
    drop(service);
    assert_eq!(refusal(&node, "0042", PASSWORD), Some(ServerUnavailable));
}

#[test]
fn the_credentials_of_the_cluster_are_never_sent() {
    let (node, service) = with_service();
    let (_, token) = add_token(&node, "admin", json!({ "rules": ["allow read #"] }));
    let (quoted, bearer) = (format!("\"{token}\""), format!("Bearer {token}"));
    for (user, password) in [
        ("admin", "wrong"),
        ("x", &quoted),
        ("x", &bearer),
        (&bearer, "x"),
        ("x", "bnyn_x_y"),
        ("x", ""),
    ] {
        assert_eq!(refusal(&node, user, password), Some(BadUserNameOrPassword), "{user}");
    }
    assert_eq!(service.take_requests(), Vec::<Value>::new());
}

#[test]
fn a_slow_or_wrong_answer_admits_nobody_and_holds_up_nobody() {
    let (node, service) = with_service();
    service.never_answer("slow");
    thread::scope(|scope| {
        let slow = [(); 3].map(|()| scope.spawn(|| get(&node, By::User("slow"), "/v1/security/me").status));
        until("the call", READY_TIMEOUT, || service.take_requests().pop());
        for (user, status, body) in [
            ("down", 500, "{}"),
            ("moved", 302, "{}"),
            ("empty", 200, ""),
            ("page", 200, "<html>"),
            ("array", 200, "[]"),
            ("other-broker", 200, r#"{"result":"deny"}"#),
            ("unknown-null", 200, r#"{"allow":null}"#),
            ("nested", 200, r#"{"attributes":{"serial":["1"]}}"#),
            ("echo", 200, r#"{"roles":"correct horse"}"#),
        ] {
            service.answer(user, status, body);
            assert_eq!(refusal(&node, user, PASSWORD), Some(ServerUnavailable), "{user}");
        }
        assert_eq!(refusal(&node, "0042", PASSWORD), None);
        let alarms = until("the alarm", READY_TIMEOUT, || {
            Some(get(&node, ADMIN, "/v1/cluster").text).filter(|text| text.contains("login-service"))
        });
        assert!(!alarms.contains(PASSWORD), "{alarms}");
        assert_eq!(slow.map(|request| request.join().unwrap()), [503; 3]);
    });
    assert!(
        service.take_requests().iter().all(|request| request["user"] != "slow"),
        "equal calls are joined"
    );
}

#[test]
fn only_the_last_accepted_password_counts_while_the_service_is_down() {
    let (node, service) = with_service();
    let devices = ["kept", "guessed", "revoked", "changed"].map(|user| {
        service.answer(user, 200, r#"{"expires_in":1}"#);
        connect(node.mqtt(), user, PASSWORD).unwrap()
    });
    for mut device in devices {
        assert_eq!(device.end_reason(), ReasonCode::MaximumConnectTime);
    }
    service.answer("guessed", 401, "");
    service.answer("revoked", 401, "");
    assert_eq!(refusal(&node, "guessed", "guess"), Some(BadUserNameOrPassword));
    assert_eq!(refusal(&node, "revoked", PASSWORD), Some(BadUserNameOrPassword));
    assert_eq!(refusal(&node, "changed", "new"), None);
    drop(service);
    for (user, password, expected) in [
        ("kept", PASSWORD, None),
        ("guessed", PASSWORD, None),
        ("changed", "new", None),
        ("changed", PASSWORD, Some(ServerUnavailable)),
        ("revoked", PASSWORD, Some(ServerUnavailable)),
        ("kept", "guess", Some(ServerUnavailable)),
        ("unknown", PASSWORD, Some(ServerUnavailable)),
    ] {
        assert_eq!(refusal(&node, user, password), expected, "{user} {password}");
    }
    Shell::of(&node).admin(&["issuer", "set", "fleet", "--grace", "0"]);
    assert_eq!(refusal(&node, "kept", PASSWORD), Some(ServerUnavailable));
}

#[test]
fn mistakes_in_the_settings_are_named() {
    let (node, service) = with_service();
    delete(&node, ADMIN, FLEET).ok();
    for (settings, advice) in [
        (json!({ "login_url": service.url }), "give a secret"),
        (
            json!({ "login_url": service.url, "login_secret": "short" }),
            "at least 24 bytes",
        ),
        (
            json!({ "login_url": "http://app.example/", "login_secret": SECRET }),
            "without TLS",
        ),
        (
            json!({ "login_url": service.url, "login_secret": SECRET, "audience": "a" }),
            "set another issuer",
        ),
        (json!({ "login_grace_s": 5 }), "login_url"),
    ] {
        let (_, detail) = put(&node, ADMIN, FLEET, &settings).problem(400);
        assert!(detail.contains(advice), "{detail}");
    }
    service.answer("banyan-test", 200, "{}");
    for (secret, warning) in [
        (SECRET.replace("MDEy", "MDEz"), "400 Bad Request"),
        (SECRET.to_owned(), "anybody can log in"),
    ] {
        let answer = put(
            &node,
            ADMIN,
            FLEET,
            &json!({ "login_url": service.url, "login_secret": secret }),
        )
        .ok();
        assert!(answer.text.contains(warning), "{answer:?}");
    }
}

#[test]
fn devices_return_without_their_node_and_their_service() {
    devices_return(40);
}

#[test]
#[ignore = "slow"]
fn a_fleet_returns_without_its_node_and_its_service() {
    devices_return(5_000);
}

fn devices_return(device_count: usize) {
    let (cluster, service) = (secured_cluster(3, &[]), Service::start());
    set_up(cluster.http(0), &service);
    let connect_all = |addresses: &[SocketAddr]| {
        let connect_one =
            |number: usize| connect(addresses[number % addresses.len()], &number.to_string(), PASSWORD).unwrap();
        thread::scope(|scope| {
            let parts =
                Vec::from_iter((0..20).map(|first| {
                    scope.spawn(move || Vec::from_iter((first..device_count).step_by(20).map(connect_one)))
                }));
            Vec::from_iter(parts.into_iter().flat_map(|part| part.join().unwrap()))
        })
    };
    let _devices = connect_all(&[cluster.mqtt(0)]);
    connect(cluster.mqtt(0), "last", PASSWORD).unwrap();
    assert_eq!(service.take_requests().len(), device_count + 1);
    drop(service);
    for index in [1, 2] {
        until("the copy of the answers", READY_TIMEOUT, || {
            connect(cluster.mqtt(index), "last", PASSWORD).ok()
        });
    }
    cluster.kill(0);
    assert_eq!(connect_all(&[cluster.mqtt(1), cluster.mqtt(2)]).len(), device_count);
    assert_eq!(
        connect(cluster.mqtt(1), "unknown", PASSWORD).err(),
        Some(ServerUnavailable)
    );
}
