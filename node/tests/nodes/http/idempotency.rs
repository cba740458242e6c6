//! `Idempotency-Key`: a repeated write changes nothing and gets the first answer.

use super::support::{Endpoint, Node};

#[test]
fn another_node_repeats_the_first_answer_of_every_write() {
    let [first, second, _third] = Node::cluster();
    let pop = r#"{"then":[{"get":{"topic":"t"}},{"list":{"filter":"+"}},{"delete":{"topic":"t"}}]}"#;
    let requests = [
        ("PUT", "/v1/topics/t", "{}", 201),
        ("PATCH", "/v1/topics/t", r#"{"a":1}"#, 200),
        ("POST", "/v1/transactions", pop, 200),
        ("DELETE", "/v1/topics/t", "", 404),
        ("POST", "/v1/publish", r#"{"topic":"e","json":1,"qos":0}"#, 200),
        (
            "POST",
            "/v1/publish",
            r#"[{"topic":"e","json":1},{"topic":"t","json":2,"retain":true}]"#,
            200,
        ),
        ("DELETE", "/v1/topics?filter=%23", "", 200),
        ("PUT", "/v1/defaults/d", r#"{"expiry_s":5}"#, 200),
    ];
    let send_all = |node: &Node| {
        requests.map(|(method, path, body, status)| {
            let answer = node.call(
                method,
                path,
                &[("Idempotency-Key", &format!("{method}{path}{body}"))],
                body.as_bytes(),
            );
            assert_eq!(answer.status, status, "{answer:?}");
            answer.json()
        })
    };
    let answers = send_all(&first);
    assert_eq!(first.put("t", "later"), 9);
    assert_eq!(send_all(&second), answers);
    assert_eq!(second.get("/v1/topics").json()["revision"], 9);
}

#[test]
fn a_key_belongs_to_one_request() {
    let node = Endpoint::in_memory();
    let key = ("Idempotency-Key", "k");
    let read = br#"{"then":[{"get":{"topic":"t"}}]}"#;
    assert_eq!(
        node.call("POST", "/v1/transactions", &[key], read).status,
        200,
        "uses up no key"
    );
    assert_eq!(node.call("PUT", "/v1/topics/t", &[key], b"1").status, 201);
    for (method, path, headers, body) in [
        ("PUT", "/v1/topics/t", &[key][..], "2"),
        ("PUT", "/v1/topics/u", &[key], "1"),
        ("PATCH", "/v1/topics/t", &[key], "1"),
        ("PUT", "/v1/topics/t", &[key, ("Banyan-Expiry", "5")], "1"),
        ("POST", "/v1/publish", &[key], r#"[{"topic":"e","json":1}]"#),
    ] {
        node.call(method, path, headers, body.as_bytes())
            .is_problem(422, "key-reused");
    }
    for key in [String::new(), "k".repeat(256)] {
        node.call("PUT", "/v1/topics/t", &[("Idempotency-Key", &key)], b"1")
            .is_problem(400, "invalid-header");
    }
    assert_eq!(node.get("/v1/topics").json()["revision"], 1);
}
