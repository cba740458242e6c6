//! Requests from web pages, as browsers send them.

use std::time::Duration;

use banyan_settings::{PageOrigin, Settings};
use banyan_testing::wait::until;

use super::support::{Answer, Node};

const APP: &str = "https://app.example.org";
const DEVELOPMENT: &str = "http://localhost:5173";
const FOREIGN: &str = "https://evil.example";

fn list_origins(settings: &mut Settings) {
    settings.cors_origins = [APP, "http://localhost:*"]
        .map(|origin| PageOrigin::parse(origin).unwrap())
        .to_vec();
}

/// `fetch()` from a page of another origin: the browser shows the response only with `Access-Control-Allow-Origin`.
#[test]
fn allowed_origins_may_read() {
    let (closed, open) = (Node::start(), Node::start_with(list_origins));
    for node in [&closed, &open] {
        node.put("t", "x");
    }
    let read = |node: &Node, origin, path| node.call("GET", path, &[("Origin", origin)], b"");
    let allowed = |answer: &Answer| answer.header("access-control-allow-origin").map(str::to_owned);
    for path in ["/v1/topics/t", "/v1/topics", "/v1/changes", "/v1/nowhere", "/metrics"] {
        for origin in [APP, DEVELOPMENT] {
            assert_eq!(allowed(&read(&closed, origin, path)), None, "{path}");
            let answer = read(&open, origin, path);
            assert_eq!(allowed(&answer).as_deref(), Some(origin), "{path}");
            assert_eq!(answer.header("access-control-allow-credentials"), None);
            assert!(answer.headers.get_all("vary").iter().any(|vary| vary == "Origin"));
        }
        let foreign = read(&open, FOREIGN, path);
        assert_eq!(allowed(&foreign), None, "{path}");
        assert!(foreign.headers.get_all("vary").iter().any(|vary| vary == "Origin"));
    }
    let exposed = read(&open, APP, "/v1/topics/t");
    let exposed = exposed.header("access-control-expose-headers").unwrap();
    for name in [
        "ETag",
        "Banyan-Revision",
        "Banyan-Timestamp",
        "Banyan-Expires",
        "Banyan-Staleness",
    ] {
        assert!(exposed.split(", ").any(|exposed| exposed == name), "{name}");
    }
}

#[test]
fn preflight_succeeds_for_allowed_origins() {
    let node = Node::start_with(list_origins);
    let ask = |origin| {
        let headers = [
            ("Origin", origin),
            ("Access-Control-Request-Method", "PUT"),
            (
                "Access-Control-Request-Headers",
                "authorization,banyan-timestamp,if-match",
            ),
        ];
        node.call("OPTIONS", "/v1/topics/t", &headers, b"")
    };
    let answer = ask(APP);
    assert_eq!(
        (answer.status, answer.header("access-control-allow-origin")),
        (204, Some(APP))
    );
    let has = |header, name: &str| answer.header(header).unwrap().split(", ").any(|listed| listed == name);
    assert!(has("access-control-allow-methods", "PUT"));
    for name in [
        "Authorization",
        "Content-Type",
        "If-Match",
        "If-None-Match",
        "Banyan-Timestamp",
        "Idempotency-Key",
    ] {
        assert!(has("access-control-allow-headers", name), "{name}");
    }
    assert_eq!(ask(FOREIGN).header("access-control-allow-origin"), None);
    // Not a preflight but a health check, although allowed origins are configured.
    assert!(node.raw("OPTIONS / HTTP/1.0\r\n\r\n").starts_with("HTTP/1.0 200 "));
}

/// A text body needs no preflight, so a browser sends these requests from any page.
#[test]
fn other_origins_cannot_write() {
    let (closed, open) = (Node::start(), Node::start_with(list_origins));
    let host = closed.url.trim_start_matches("http://").to_owned();
    let publish = r#"{"topic":"t","payload":"foreign","retain":true}"#;
    let text = ("Content-Type", "text/plain;charset=UTF-8");
    for (method, path, body) in [
        ("POST", "/v1/publish", publish),
        ("POST", "/v1/cluster/members", ""),
        ("POST", "/v1/cluster/members/1/drain", ""),
        ("POST", "/v1/cluster/leader", ""),
        ("PUT", "/v1/topics/t", "foreign"),
        ("DELETE", "/v1/topics?filter=%23", ""),
        ("DELETE", "/v1/sessions/c", ""),
        ("POST", "/v1/nowhere", ""),
    ] {
        for (node, origin) in [(&closed, FOREIGN), (&closed, APP), (&closed, "null"), (&open, FOREIGN)] {
            let headers = [text, ("Origin", origin), ("Sec-Fetch-Site", "cross-site")];
            let detail = node
                .call(method, path, &headers, body.as_bytes())
                .is_problem(403, "origin-not-allowed");
            assert!(detail.contains(origin) && detail.contains("cors_origins"), "{detail}");
        }
    }
    assert_eq!(closed.get("/v1/topics").topics(), [""; 0]);
    assert!(
        closed.get("/v1/cluster/members").json()["tokens"]
            .as_array()
            .is_none_or(Vec::is_empty)
    );

    let own = closed.url.clone();
    let proxied = "https://db.example.org";
    for (node, headers) in [
        (&closed, vec![]),
        (&closed, vec![("Origin", own.as_str())]),
        (&closed, vec![("Origin", "null"), ("Sec-Fetch-Site", "same-origin")]),
        (
            &closed,
            vec![("Origin", proxied), ("X-Forwarded-Host", "db.example.org")],
        ),
        (&open, vec![("Origin", APP), ("Sec-Fetch-Site", "cross-site")]),
        (&open, vec![("Origin", DEVELOPMENT)]),
    ] {
        let headers = [&headers[..], &[text]].concat();
        let answer = node.call("POST", "/v1/publish", &headers, publish.as_bytes());
        assert_eq!(answer.status, 200, "{headers:?} to {host}: {answer:?}");
    }
}

#[test]
fn pages_of_members_may_write_at_every_member() {
    let nodes = crate::in_process::Node::cluster_with(|settings| {
        settings.http_advertise = PageOrigin::parse(APP).filter(|_| settings.node_id == 3);
    });
    let [first, second, _third] = nodes.map(Node::of);
    let write = |origin| first.call("PUT", "/v1/topics/t", &[("Origin", origin)], b"x");
    for origin in [APP, &second.url] {
        let answer = until("the origin of a member", Duration::from_secs(60), || {
            Some(write(origin)).filter(|answer| answer.status < 300)
        });
        assert_eq!(answer.header("access-control-allow-origin"), Some(origin));
    }
    write(FOREIGN).is_problem(403, "origin-not-allowed");
    until("the origin in the status", Duration::from_secs(60), || {
        (first.get("/v1/cluster").json()["members"][2]["http_origin"] == APP).then_some(())
    });
}
