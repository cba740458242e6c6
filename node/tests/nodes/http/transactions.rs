//! Transactions: conditions, results, refusals.

use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

fn transact(node: &Node, request: &Value) -> Answer {
    node.call("POST", "/v1/transactions", &[], request.to_string().as_bytes())
}

#[test]
fn each_operation_answers_as_it_does_alone() {
    let [node, other, _third] = Node::cluster();
    for topic in ["doc", "gone", "old/1", "old/2"] {
        node.put(topic, r#"{"n":1.0}"#);
    }
    let request = br##"{"then":[
        {"put":{"topic":"new","json":{"z":12345678901234567890123,"a":1.0}}},
        {"patch":{"topic":"doc","json":{"m":2}}},
        {"delete":{"topic":"gone"}},
        {"delete":{"filter":"old/#"}},
        {"publish":{"topic":"bell","payload":"ring"}},
        {"get":{"topic":"doc"}},
        {"get":{"topic":"gone"}},
        {"list":{"filter":"#"}},
        {"list":{"filter":"+","order":"desc","limit":1,"values":false}},
        {"list":{"filter":"#","after":"new"}}]}"##;
    let answer = node.call("POST", "/v1/transactions", &[], request).json();
    let items = |query: &str| other.get(&format!("/v1/topics?{query}")).json()["items"].take();
    let results = json!([
        { "revision": 5, "applied": true },
        { "revision": 5, "applied": true },
        { "revision": 5, "deleted": true },
        { "revision": 5, "deleted": 2, "more": false },
        { "revision": 5 },
        other.get("/v1/topics/doc?view=record").json(),
        other.get("/v1/topics/gone").json(),
        { "revision": 5, "items": items(""), "more": false },
        { "revision": 5, "items": items("order=desc&limit=1&values=false"), "more": true },
        { "revision": 5, "items": [], "more": false },
    ]);
    assert_eq!(answer, json!({ "succeeded": true, "revision": 5, "results": results }));
    assert_eq!(other.get("/v1/topics/doc").text(), r#"{"n":1.0,"m":2}"#);
    assert_eq!(
        other.get("/v1/topics/new").text(),
        r#"{"z":12345678901234567890123,"a":1.0}"#
    );
    assert_eq!(
        other.get("/v1/changes?since=4").topics(),
        ["new", "doc", "gone", "old/1", "old/2"]
    );
}

#[test]
fn conditions_select_the_branch() {
    let node = Node::start();
    node.call(
        "PUT",
        "/v1/topics/t",
        &[("Banyan-Timestamp", "1500000000.5")],
        br#"{"b":1.0, "a":2}"#,
    );
    for (topic, name, value, holds) in [
        ("t", "revision", json!(1), true),
        ("t", "revision", json!(0), false),
        ("none", "revision", json!(0), true),
        ("t", "present", json!(true), true),
        ("t", "absent", json!(true), false),
        ("none", "absent", json!(true), true),
        ("none", "absent", json!(false), false),
        ("t", "equals", json!({ "json": { "a": 2, "b": 1 } }), true),
        ("t", "equals", json!({ "json": { "a": 2 } }), false),
        ("none", "equals", json!({ "json": null }), false),
        ("t", "equals", json!({ "payload": r#"{"b":1.0, "a":2}"# }), true),
        ("t", "equals", json!({ "payload": r#"{"b":1.0,"a":2}"# }), false),
        ("t", "timestamp_before", json!(1_500_000_000_500_001_u64), true),
        ("t", "timestamp_before", json!(1_500_000_000.5), false),
        ("t", "timestamp_after", json!(1_500_000_000), true),
        ("t", "timestamp_after", json!(1_500_000_000.5), false),
        ("none", "timestamp_before", json!(1_600_000_000), false),
    ] {
        let request = json!({
            "if": [{ "topic": topic, name: value }, { "topic": "t", "present": true }],
            "then": [{ "put": { "topic": "branch", "json": true } }],
            "else": [{ "put": { "topic": "branch", "json": false } }],
        });
        assert_eq!(transact(&node, &request).json()["succeeded"], holds, "{request}");
        assert_eq!(node.get("/v1/topics/branch").json(), holds, "{request}");
    }
}

#[test]
fn a_refused_transaction_changes_nothing_and_names_the_operation() {
    let node = Node::start_with(|settings| settings.packet_bytes_max = 65_536);
    let long = "x".repeat(40_000);
    node.put("text", "21.5 C");
    node.put("large", &json!({ "a": long }).to_string());
    let first = json!({ "put": { "topic": "first", "json": {} } });
    for (name, operation, status, problem) in [
        ("patch", json!({ "topic": "none", "json": {} }), 404, "topic-not-found"),
        ("patch", json!({ "topic": "text", "json": {} }), 409, "not-json"),
        (
            "patch",
            json!({ "topic": "large", "json": { "b": long } }),
            413,
            "payload-too-large",
        ),
        ("patch", json!({ "topic": "first", "json": {} }), 400, "invalid-body"),
        ("put", json!({ "topic": "a/#", "json": 1 }), 400, "invalid-topic"),
        ("put", json!({ "topic": "$SYS/x", "json": 1 }), 403, "reserved-topic"),
        ("put", json!({ "topic": "a", "payload": "" }), 400, "empty-payload"),
        ("delete", json!({}), 400, "invalid-body"),
        ("list", json!({ "filter": "#", "limit": 0 }), 400, "invalid-body"),
    ] {
        let detail = transact(&node, &json!({ "then": [first, { name: operation }] })).is_problem(status, problem);
        assert!(detail.starts_with("then[1]: "), "{detail}");
    }
    for (request, named) in [
        (json!({}), "empty"),
        (json!({ "iff": [], "then": [first] }), "iff"),
        (json!({ "if": [{ "topic": "a" }], "then": [first] }), "if[0]"),
        (
            json!({ "then": [{ "put": { "topic": "a", "json": 1, "if_absent": true } }] }),
            "if_absent",
        ),
        (json!({ "then": vec![&first; 256], "else": [first] }), "256"),
        (json!({ "then": long }), "…"),
    ] {
        let detail = transact(&node, &request).is_problem(400, "invalid-body");
        assert!(detail.contains(named), "{detail}");
    }
    assert_eq!(
        transact(&node, &json!({ "then": vec![&first; 256] })).json()["revision"],
        3
    );
}

#[test]
fn filters_that_skip_a_subtree_of_long_names_are_accepted() {
    let node = Node::start();
    let tail = format!("/{}", "x".repeat(20)).repeat(16);
    node.put_all((0..1_000).map(|number| format!("t/0/long/{number}{tail}")), "1");
    let lists = vec![json!({ "list": { "filter": "t/+/none" } }); 60];
    assert_eq!(transact(&node, &json!({ "then": lists })).status, 200);
}

#[test]
fn filters_that_would_hold_up_all_nodes_are_refused() {
    let node = Node::start();
    // The index of names does not help, since each literal alone is frequent.
    node.put_all(
        (200..500).map(|number| format!("t/{number}/{}", ["x/none", "none/x"][number % 2])),
        "1",
    );
    node.put("t/0/x/x", "1");
    node.put("t/1/x/x", "1");
    for name in ["list", "delete"] {
        let scans = |count| json!({ "then": vec![json!({ name: { "filter": "t/+/none/none" } }); count] });
        assert_eq!(transact(&node, &scans(10)).status, 200);
        transact(&node, &scans(256)).is_problem(413, "payload-too-large");
    }
    // These lists end early, unless their first match is deleted before.
    let mut steps = vec![json!({ "list": { "filter": "t/+/x/x", "limit": 1 } }); 256];
    assert_eq!(transact(&node, &json!({ "then": steps })).status, 200);
    steps[0] = json!({ "delete": { "topic": "t/0/x/x" } });
    transact(&node, &json!({ "then": steps })).is_problem(413, "payload-too-large");
}

#[test]
#[ignore = "slow"]
fn a_bulk_delete_that_would_keep_too_many_topics_is_refused() {
    let node = Node::start();
    let since = node.put("t/old", "1");
    node.put_all((0..=50_000).map(|number| format!("t/{number}")), "1");
    let delete = |since| {
        node.call(
            "DELETE",
            &format!("/v1/topics?filter=t/%23&unchanged_since={since}"),
            &[],
            b"",
        )
    };
    delete(since).is_problem(413, "payload-too-large");
    assert_eq!(delete(since + 1).json()["kept"], 50_000);
}

#[test]
fn a_bulk_delete_keeps_changed_topics_and_can_be_undone() {
    let node = Endpoint::in_memory();
    for topic in ["t/1", "t/2", "t/3", "t/1"] {
        node.put(topic, "new");
    }
    let delete = |rest: &str| {
        node.call(
            "DELETE",
            &format!("/v1/topics?filter=t/%23&unchanged_since=3{rest}"),
            &[],
            b"",
        )
        .json()
    };
    assert_eq!(
        delete("&dry_run=true&limit=1"),
        json!({ "revision": 4, "deleted": 1, "kept": 1, "more": true })
    );
    assert_eq!(
        delete(""),
        json!({ "revision": 5, "deleted": 2, "kept": 1, "more": false })
    );
    let undo =
        ["t/1", "t/2"].map(|topic| json!({ "topic": topic, "payload": "old", "retain": true, "if_absent": true }));
    let undone = node
        .call("POST", "/v1/publish", &[], json!(undo).to_string().as_bytes())
        .json();
    assert_eq!((&undone[0]["status"], &undone[1]["revision"]), (&json!(412), &json!(6)));
    assert_eq!(node.get("/v1/topics/t/1").text(), "new");
}
