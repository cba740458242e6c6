//! Definitions, their mistakes, and their status.

use super::*;

#[test]
fn a_view_is_created_replaced_and_deleted() {
    let node = Node::start();
    node.put("t", r#"{"a":1,"b":2}"#);
    let put = |headers: &[(&str, &str)], body: &str| node.call("PUT", "/v1/views/v", headers, body.as_bytes());
    let created = put(&[("If-None-Match", "*")], r#"{"filter":"t","key":"$.a"}"#);
    assert_eq!((created.status, created.header("etag")), (201, Some("\"2\"")));
    node.wait_until_built("v");
    assert_eq!(
        put(&[], r#"{ "key": "$.a", "filter": "t" }"#).json(),
        json!({ "revision": 2, "state": "active" })
    );

    let other = r#"{"filter":"t","key":"$.b"}"#;
    put(&[("If-Match", "\"1\"")], other).is_problem(412, "condition-failed");
    assert_eq!(
        put(&[("If-Match", "\"2\"")], other).json(),
        json!({ "revision": 3, "state": "building" })
    );
    assert_eq!(node.wait_until_built("v")["active_since"], 4);
    let rows =
        json!({ "revision": 4, "definition": 3, "items": [{ "key": 2, "value": null, "topic": "t" }], "next": null });
    assert_eq!(node.view("v/rows"), rows);
    assert_eq!(
        column(&node.get("/v1/views").json(), "definition"),
        json!([{ "filter": "t", "key": "$.b" }])
    );
    assert!(node.get("/metrics").text().contains("banyan_view_rows{view=\"v\"} 1"));
    let status = || node.get("/v1/topics/$SYS/broker/views/v");
    wait::until("status topic", PATIENCE, || {
        (status().json()["rows"] == 1).then_some(())
    });

    assert_eq!(
        node.call("DELETE", "/v1/views/v", &[], b"").json(),
        json!({ "revision": 5, "deleted": true })
    );
    for rest in ["v", "v/rows", "v/changes", "v/errors"] {
        node.get(&path(rest)).is_problem(404, "view-not-found");
    }
    wait::until("end of the status topic", PATIENCE, || {
        (status().status == 404).then_some(())
    });
}

#[test]
fn mistakes_are_reported_with_their_place() {
    let node = Endpoint::in_memory();
    for (definition, place) in [
        (json!({ "key": "$" }), "definition: missing field `filter`"),
        (
            json!({ "filter": "t", "key": "$", "reduce": "_sum" }),
            "definition: unknown field `reduce`",
        ),
        (
            json!({ "filter": "t", "map": " ".repeat(70_000) }),
            "definition: it has",
        ),
        (json!({ "filter": "a#", "key": "$" }), "filter: "),
        (json!({ "filter": "$SYS/#", "key": "$" }), "filter: "),
        (json!({ "filter": "t" }), "key: "),
        (
            json!({ "filter": "t", "key": ["$.a", "name"] }),
            "key[1], line 1, column 1: ",
        ),
        (json!({ "filter": "t", "key": ["$.a[*]", "$.b[*]"] }), "key: only one"),
        (json!({ "filter": "t", "key": "$", "value": { "n": 1 } }), "value.n: "),
        (
            json!({ "filter": "t", "key": "$", "where": "$.a >" }),
            "where, line 1, column 6: ",
        ),
        (json!({ "filter": "t", "key": "$", "map": "doc => 1" }), "map: "),
        (
            json!({ "filter": "t", "map": "function (doc) {\n  emit(doc.a +) }" }),
            "map, line 2, column ",
        ),
    ] {
        let detail = node.put_view("v", &definition).is_problem(400, "invalid-view");
        assert!(detail.starts_with(place), "{detail}");
    }
    assert_eq!(
        node.put_view("Upper", &json!({ "filter": "t", "key": "$" })).json()["field"],
        "name"
    );
    assert_eq!(node.get("/v1/views").json(), json!({ "revision": 0, "items": [] }));
}
