//! `POST /v1/publish` with JSON, and how `banyanctl` shows and stores such values.

use banyan_testing::banyanctl::run_at;

use super::support::{Endpoint, Node};

/// `null` is an ordinary JSON value: it can be published and is shown.
#[test]
fn null_is_published_as_a_value() {
    let node = Node::start();
    let body = br#"{"topic":"n","retain":true,"json":null,"properties":{"content_type":"application/json"}}"#;
    assert_eq!(node.call("POST", "/v1/publish", &[], body).status, 200);
    assert_eq!(node.get("/v1/topics/n").body, b"null");
    assert!(node.get("/v1/topics/n?view=record").text().contains(r#""json":null"#));
    let shown = run_at(&node.url, "-o json get n");
    assert!(shown.stdout.contains(r#""json": null"#), "{shown:?}");
}

/// A payload of another type is refused, and the error names the field to use instead.
#[test]
fn a_number_is_published_as_json() {
    let node = Endpoint::in_memory();
    let post = |body: &str| node.call("POST", "/v1/publish", &[], body.as_bytes());
    for body in [
        r#"{"topic":"t","retain":true,"payload": 21.5}"#,
        r#"[{"topic":"t","retain":true,"payload": 21.5}]"#,
    ] {
        let detail = post(body).is_problem(400, "invalid-body");
        assert!(detail.contains(r#"write "json":21.5"#), "{detail}");
    }
    assert_eq!(post(r#"{"topic":"t","retain":true,"json":21.5}"#).status, 200);
    assert_eq!(node.get("/v1/topics/t").body, b"21.5");
}

/// Numbers are stored as typed; other text that begins with a hyphen may be a mistyped option.
#[test]
fn banyanctl_stores_negative_numbers() {
    let node = Node::start();
    for number in ["-5", "-12.5"] {
        let put = run_at(&node.url, &format!("put t {number}"));
        assert_eq!(put.code, 0, "{put:?}");
        assert_eq!(node.get("/v1/topics/t").text(), number);
    }
    let refused = run_at(&node.url, "put t --x");
    assert_eq!(refused.code, 2);
    let hint = "banyanctl put t -- --x";
    assert!(refused.stderr.contains(hint), "{refused:?}");
    assert_eq!(run_at(&node.url, hint.trim_start_matches("banyanctl ")).code, 0);
    assert_eq!(node.get("/v1/topics/t").text(), "--x");
}
