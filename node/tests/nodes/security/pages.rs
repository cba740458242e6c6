//! Web pages that the settings do not list get nothing without valid credentials of their own.

use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::net::tls::clients::ClientCertificates;
use banyan_settings::PageOrigin;
use banyan_testing::client::{Client, ClientError};
use rustls::version::TLS13;
use serde_json::{Value, json};

use super::{ADMIN, By, add_token, add_user, ask, enforce, get, login, put, secured, set_role};
use crate::in_process::Node;
use crate::listeners::certificates::{Authority, CLIENT};
use crate::listeners::tls::Secure;
use crate::listeners::websocket;

const APP: &str = "https://app.example.org";
const FOREIGN: &str = "https://news.example";
const BROWSER: &str = "User-Agent: Mozilla/5.0\r\nAccept-Language: en\r\n";

fn listing(origins: &[PageOrigin]) -> Node {
    Node::start_with(|settings| settings.cors_origins = origins.to_vec())
}

fn origin(text: &str) -> PageOrigin {
    PageOrigin::parse(text).unwrap()
}

fn page_at(origin: &str) -> String {
    format!("{BROWSER}Origin: {origin}\r\n")
}

/// Whether the CONNECT of `by` is accepted on a WebSocket that was opened with `headers`.
#[track_caller]
fn connects(node: &Node, headers: &str, by: By<'_>) -> bool {
    let address = websocket::open_with(node.server().http_addresses()[0], headers, None);
    match Client::connect(address, &login("", by)) {
        Ok(_) => true,
        Err(ClientError::Refused(ReasonCode::NotAuthorized)) => false,
        Err(error) => panic!("{headers}: {error}"),
    }
}

#[test]
fn a_websocket_without_credentials_needs_a_listed_origin() {
    let node = listing(&[origin(APP), origin("http://localhost:*"), PageOrigin::any()]);
    for listed in [
        APP,
        "HTTPS://App.Example.Org",
        "http://localhost:3000",
        "http://localhost",
    ] {
        assert!(connects(&node, &page_at(listed), By::Nobody), "{listed}");
    }
    for foreign in [
        FOREIGN,
        "https://app.example.org.news.example",
        "http://app.example.org",
        "null",
        "file://",
        "chrome-extension://abc",
        &format!("{APP}\r\nOrigin: {FOREIGN}"),
        &format!("https://{}.example", "ä".repeat(4_000)),
    ] {
        assert!(!connects(&node, &page_at(foreign), By::Nobody), "{foreign}");
    }
    assert!(!connects(&node, &format!("Origin: {FOREIGN}\r\n"), By::Nobody));
    let refusals = get(&node, By::Nobody, "/v1/security/refusals").text;
    assert!(
        refusals.contains(FOREIGN) && refusals.contains("cors_origins"),
        "{refusals}"
    );
}

#[test]
fn credentials_that_prove_no_user_do_not_count() {
    let node = Node::start();
    let page = page_at(FOREIGN);
    let made_up = [By::User("nobody"), By::Token("bnyn_made_up"), By::Token("x")];
    for by in made_up {
        assert!(!connects(&node, &page, by), "{by:?} without users");
    }
    enforce(&node);
    add_user(&node, "ana", &["allow read #"]);
    let (_, token) = add_token(&node, "ana", json!({ "rules": ["allow read #"] }));
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "observe" })).ok();
    for by in made_up.into_iter().chain([By::Nobody]) {
        assert!(connects(&node, "", by), "{by:?} of a program");
        assert!(!connects(&node, &page, by), "{by:?} in observe");
        let read = ask(&node, by, "GET", "/v1/topics", &[("origin", FOREIGN)], &Value::Null);
        assert_eq!(read.problem(403).0, "origin-not-allowed");
    }
    let mut wrong = login("", By::User("ana"));
    wrong.connect.password = Some("wrong".into());
    let address = websocket::open_with(node.server().http_addresses()[0], &page, None);
    assert!(Client::connect(address, &wrong).is_err());
    for by in [By::User("ana"), By::Token(&token)] {
        assert!(connects(&node, &page, by) && connects(&node, &page_at("null"), by));
    }
}

#[test]
fn the_role_everyone_is_for_listed_pages() {
    for (origins, is_listed) in [(vec![], false), (vec![PageOrigin::any()], true)] {
        let node = listing(&origins);
        enforce(&node);
        set_role(&node, "everyone", &["allow read #"]);
        assert_eq!(connects(&node, &page_at(FOREIGN), By::Nobody), is_listed);
    }
}

#[test]
fn paho_connects_by_any_name_and_a_browser_does_not() {
    let node = Node::start();
    for (host, origin) in [
        ("broker.example:8080", "http://broker.example:8080"),
        ("broker.example:8080", "https://broker.example:8080"),
        ("broker.example", "http://broker.example:443"),
        ("::1:8080", "http://::1:8080"),
    ] {
        let headers = format!("Host: {host}\r\nOrigin: {origin}\r\n");
        assert!(connects(&node, &headers, By::Nobody), "{headers}");
    }
    let rebound = format!("Host: news.example:8080\r\n{}", page_at("http://news.example:8080"));
    assert!(!connects(&node, &rebound, By::Nobody) && !connects(&node, &rebound, By::User("nobody")));
    assert!(!connects(&node, &page_at("http://localhost:3000"), By::Nobody));
}

#[test]
fn a_certificate_counts_only_for_a_listed_page() {
    let staff = Authority::new("staff");
    let secure = Secure::start_with(ClientCertificates::Required, Some(&staff));
    enforce(&secure.node);
    let ana = json!({ "roles": ["admin"], "certificate": true });
    put(&secure.node, ADMIN, "/v1/security/users/ana", &ana).ok();
    let identity = staff.issue("ana", &[CLIENT]);
    let config = secure.authority.client(Some(&identity), &[&TLS13], &["http/1.1"]);
    for (page, is_let_in) in [("https://localhost", true), (FOREIGN, false)] {
        let address = websocket::open_with(secure.https(), &page_at(page), Some(config.clone()));
        let connected = Client::connect(address, &login("", By::Nobody));
        assert_eq!(connected.is_ok(), is_let_in, "{page}");
    }
}

#[test]
fn a_foreign_page_can_neither_fetch_nor_embed_a_value() {
    let node = listing(&[origin(APP)]);
    node.put("/v1/topics/camera", "x");
    let status = |path, headers: &[(&str, &str)]| node.call("GET", path, headers, b"").status;
    for path in [
        "/v1/topics/camera",
        "/v1/changes?feed=eventsource",
        "/couch/_all_dbs",
        "/metrics",
    ] {
        assert_eq!(status(path, &[("origin", FOREIGN)]), 403, "{path}");
    }
    assert_eq!(status("/health/live", &[("origin", FOREIGN)]), 200);
    let site = ("sec-fetch-site", "cross-site");
    for (target, referer, expected) in [
        ("image", "https://news.example/", 403),
        ("script", "", 403),
        ("iframe", "https://news.example/https://app.example.org/", 403),
        ("image", "https://app.example.org/cameras", 200),
        ("document", "https://news.example/", 200),
    ] {
        let headers = [site, ("sec-fetch-dest", target), ("referer", referer)];
        assert_eq!(status("/v1/topics/camera", &headers), expected, "{target} {referer}");
    }
}

/// A browser adds `Basic` by itself once a proxy has asked for it.
#[test]
fn a_cached_login_does_not_count() {
    let send = |node: &Node, by, method, path, content_type| {
        let headers = [("origin", FOREIGN), ("content-type", content_type)];
        let body = if method == "GET" {
            Value::Null
        } else {
            json!({ "topic": "t", "payload": "x" })
        };
        ask(node, by, method, path, &headers, &body).status
    };
    assert_eq!(send(&secured(), ADMIN, "GET", "/v1/topics", "text/plain"), 403);

    let node = listing(&[PageOrigin::any()]);
    enforce(&node);
    let (_, token) = add_token(&node, "admin", json!({ "rules": ["allow write t"] }));
    assert_eq!(send(&node, ADMIN, "POST", "/v1/publish", "text/plain"), 403);
    assert_eq!(
        send(&node, ADMIN, "POST", "/v1/publish", "text/plain;application/json"),
        403
    );
    assert_eq!(send(&node, ADMIN, "POST", "/v1/publish", "application/json"), 200);
    assert_eq!(send(&node, By::Token(&token), "POST", "/v1/publish", "text/plain"), 200);
    assert_eq!(send(&node, ADMIN, "GET", "/v1/topics", "text/plain"), 200);
}
