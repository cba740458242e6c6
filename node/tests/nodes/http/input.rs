//! Every part of a write is observed, refused with the right spelling, or named as ignored.

use banyan_testing::banyanctl::{run_at, run_with_input};
use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

const USER_PROPERTY: &str = "Banyan-User-Property";

fn post(node: &Endpoint, path: &str, body: &Value) -> Answer {
    node.call("POST", path, &[], body.to_string().as_bytes())
}

/// Publishes a value of the topic `t`, with further `members`.
fn publish(node: &Endpoint, payload: &str, members: &Value) -> Answer {
    let mut message = json!({ "topic": "t", "retain": true, "payload": payload });
    let members = members.as_object().unwrap().clone();
    message.as_object_mut().unwrap().extend(members);
    post(node, "/v1/publish", &message)
}

fn with_property(name: &str, value: &str) -> Value {
    json!({ "properties": { "user_properties": [[name, value]] } })
}

fn record(node: &Endpoint) -> Value {
    node.get("/v1/topics/t?view=record").json()
}

#[test]
fn an_older_value_loses_however_its_timestamp_is_written() {
    let node = Endpoint::in_memory();
    let revision = node.put("t", "new");
    let superseded = |answer: Answer| assert_eq!(answer.json()["superseded_by"], revision, "{answer:?}");
    for members in [
        json!({ "timestamp": 1_700_000_000.5 }),
        json!({ "timestamp": "1700000000000000001" }),
        with_property("timestamp", "1700000000"),
        with_property("banyan-timestamp", "1700000000"),
        json!({ "user_properties": [["timestamp", "1700000000"]] }),
    ] {
        superseded(publish(&node, "old", &members));
    }
    let message = br#"{"topic":"t","retain":true,"payload":"old"}"#;
    superseded(node.call("POST", "/v1/publish", &[("Banyan-Timestamp", "5")], message));
    superseded(node.call(
        "PUT",
        "/v1/topics/t",
        &[(USER_PROPERTY, "timestamp=1700000000")],
        b"old",
    ));
    superseded(node.call(
        "DELETE",
        "/v1/topics/t",
        &[(USER_PROPERTY, "timestamp=1700000000")],
        b"",
    ));
    assert_eq!(node.get("/v1/topics/t").text(), "new");
}

#[test]
fn a_time_is_understood_in_every_spelling_or_refused() {
    let node = Endpoint::in_memory();
    let expires_near =
        |time_us: u64| assert!(record(&node)["expires_at"].as_u64().unwrap().abs_diff(time_us) < 60_000_000);
    let answer = publish(
        &node,
        "x",
        &json!({ "timestamp": "2020-01-01T01:00+01:00", "expires_at": "2099-01-01T00:00:00Z" }),
    );
    assert_eq!(answer.json().get("ignored"), None);
    assert_eq!(record(&node)["timestamp"], 1_577_836_800_000_000_u64);
    expires_near(4_070_908_800_000_000);

    let headers = [
        ("Banyan-Timestamp", "2021-01-01T00:00Z"),
        ("Banyan-Expires", "2098-01-01T00:00Z"),
    ];
    assert_eq!(node.call("PUT", "/v1/topics/t", &headers, b"y").status, 200);
    expires_near(4_039_372_800_000_000);
    let put = json!({ "put": { "topic": "t", "json": 1, "expires_at": "+1h" } });
    let transaction = json!({ "if": [{ "topic": "t", "timestamp_before": "2021-01-01T00:01Z" }], "then": [put] });
    assert_eq!(post(&node, "/v1/transactions", &transaction).json()["succeeded"], true);
    expires_near(record(&node)["timestamp"].as_u64().unwrap() + 3_600_000_000);

    for members in [
        json!({ "timestamp": "yesterday" }),
        json!({ "timestamp": -1 }),
        json!({ "expires_at": "2099-01-01" }),
        json!({ "expires_at": "2020-01-01T00:00Z" }),
        json!({ "expires_at": true }),
        json!({ "expires_at": "+1h", "expiry_s": 5 }),
        json!({ "timestamp": 1, "timestamp_us": 2 }),
        json!({ "valid_until": "2099-01-01T00:00Z" }),
    ] {
        publish(&node, "no", &members).is_problem(400, "invalid-body");
    }
    assert_eq!(node.get("/v1/topics/t").text(), "1");
}

#[test]
fn a_duration_may_have_a_unit() {
    let node = Endpoint::in_memory();
    let assert_expires_in_an_hour = || {
        let record = record(&node);
        let life_us = record["expires_at"].as_u64().unwrap() - record["timestamp"].as_u64().unwrap();
        assert!(life_us.abs_diff(3_600_000_000) < 60_000_000, "{record}");
    };
    assert_eq!(
        node.call("PUT", "/v1/topics/t", &[("Banyan-Expiry", "1h")], b"x")
            .status,
        201
    );
    assert_expires_in_an_hour();
    for members in [
        json!({ "expiry_s": "1h" }),
        json!({ "properties": { "message_expiry_s": "60m" } }),
    ] {
        assert_eq!(publish(&node, "x", &members).status, 200);
        assert_expires_in_an_hour();
    }
    publish(&node, "x", &json!({ "expiry_s": "soon" })).is_problem(400, "invalid-body");
    for (path, body) in [
        ("/v1/defaults/d", r#"{"expiry_s":"1h"}"#),
        (
            "/v1/histories/h",
            r#"{"filter":"h/#","keep_s":"7d","keep_bytes":1048576}"#,
        ),
    ] {
        let answer = node.call("PUT", path, &[], body.as_bytes());
        assert!(answer.status < 300, "{path}: {answer:?}");
    }
    assert_eq!(node.get("/v1/defaults/d").json()["expiry_s"], 3_600);
    for path in [
        "/v1/history?filter=h/%23&from=-10m&to=+1h&step_s=5m&step_offset_s=-2h",
        "/v1/changes?since=0&feed=longpoll&timeout=1s",
    ] {
        assert_eq!(node.get(path).status, 200, "{path}");
    }
}

#[test]
fn a_record_that_never_expires_gets_no_default_expiry() {
    let node = Endpoint::in_memory();
    node.put("t", "x");
    assert_eq!(
        node.call("PUT", "/v1/defaults/t", &[], br#"{"expiry_s":600}"#).status,
        200
    );
    let mut copy = record(&node);
    copy["timestamp"] = Value::Null;
    copy["payload"] = json!("y");
    assert_eq!(publish(&node, "y", &copy).status, 200);
    assert_eq!(
        (&record(&node)["payload"], &record(&node)["expires_at"]),
        (&json!("y"), &Value::Null)
    );
}

#[test]
fn json_may_begin_with_a_byte_order_mark_and_a_value_keeps_it() {
    let node = Endpoint::in_memory();
    for (method, path, json) in [
        ("POST", "/v1/publish", r#"[{"topic":"t","retain":true,"json":{}}]"#),
        ("PATCH", "/v1/topics/t", r#"{"a":1}"#),
        ("POST", "/v1/transactions", r#"{"then":[{"get":{"topic":"t"}}]}"#),
        ("PUT", "/v1/defaults/d", r#"{"expiry_s":9}"#),
        ("PUT", "/v1/views/v", r#"{"filter":"t","key":"$.a"}"#),
        ("PUT", "/v1/topics/marked", "{}"),
    ] {
        let answer = node.call(method, path, &[], format!("\u{feff}{json}").as_bytes());
        assert!(answer.status < 300, "{path}: {answer:?}");
    }
    assert_eq!(node.get("/v1/topics/t").text(), r#"{"a":1}"#);
    assert_eq!(
        node.call("PATCH", "/v1/topics/t", &[], "\u{feff}\u{feff}{}".as_bytes())
            .status,
        400
    );
    assert_eq!(node.get("/v1/topics/marked").text(), "\u{feff}{}");
}

#[test]
fn a_condition_without_its_prefix_is_refused() {
    let node = Endpoint::in_memory();
    node.put("t", "{}");
    let header = [(USER_PROPERTY, "if-absent=on")];
    let put = json!({ "put": { "topic": "t", "json": 1, "user_properties": [["if-absent", "on"]] } });
    for (answer, kind) in [
        (node.call("PUT", "/v1/topics/t", &header, b"1"), "invalid-header"),
        (node.call("PATCH", "/v1/topics/t", &header, b"1"), "invalid-header"),
        (node.call("DELETE", "/v1/topics/t", &header, b""), "invalid-header"),
        (publish(&node, "1", &with_property("if-absent", "on")), "invalid-body"),
        (
            post(&node, "/v1/transactions", &json!({ "then": [put] })),
            "invalid-body",
        ),
    ] {
        let detail = answer.is_problem(400, kind);
        assert!(detail.contains("write banyan-if-absent"), "{detail}");
    }
    assert_eq!(node.get("/v1/topics/t").text(), "{}");

    // An import stores it as data.
    node.call("PUT", "/v1/topics/t", &[header[0], ("Banyan-Verbatim", "true")], b"1");
    assert_eq!(record(&node)["user_properties"], json!([["if-absent", "on"]]));
}

#[test]
fn conditions_hold_however_they_are_written() {
    let node = Endpoint::in_memory();
    publish(&node, "0", &json!({ "if_present": true })).is_problem(412, "condition-failed");
    let revision = node.put("t", "{}");
    for members in [
        json!({ "if_revision": revision + 1 }),
        json!({ "if_revision": 0 }),
        with_property("banyan-if-absent", "on"),
        with_property("banyan-if-revision", "99"),
    ] {
        publish(&node, "no", &members).is_problem(412, "condition-failed");
    }
    let message = br#"{"topic":"t","retain":true,"payload":"no"}"#;
    node.call("POST", "/v1/publish", &[("If-None-Match", "*")], message)
        .is_problem(412, "condition-failed");
    for (method, body) in [("PUT", "1"), ("PATCH", "1"), ("DELETE", "")] {
        node.call(
            method,
            "/v1/topics/t",
            &[(USER_PROPERTY, "banyan-if-revision=99")],
            body.as_bytes(),
        )
        .is_problem(412, "condition-failed");
    }
    publish(&node, "no", &json!({ "if_revision": revision, "if_absent": true })).is_problem(400, "invalid-body");
    assert_eq!(
        publish(
            &node,
            "yes",
            &with_property("banyan-if-revision", &revision.to_string())
        )
        .status,
        200
    );
    assert_eq!(
        (&record(&node)["payload"], record(&node).get("user_properties")),
        (&json!("yes"), None)
    );
}

#[test]
fn a_listed_record_is_published_with_all_its_details() {
    let node = Endpoint::in_memory();
    let headers = [
        ("Content-Type", "text/csv"),
        ("Banyan-Timestamp", "1.5"),
        ("Banyan-Expires", "4000000000000"),
        (USER_PROPERTY, "unit=C"),
    ];
    assert_eq!(node.call("PUT", "/v1/topics/source", &headers, b"1,2").status, 201);
    let mut source = node.get("/v1/topics/source?view=record").json();
    source["topic"] = json!("t");
    let answer = publish(&node, "1,2", &source);
    assert_eq!(
        answer.json()["ignored"],
        json!(["created_revision", "publisher", "revision"])
    );
    let copy = record(&node);
    for member in ["timestamp", "content_type", "user_properties"] {
        assert_eq!(copy[member], source[member], "{member}");
    }
    assert!(copy["expires_at"].as_u64().unwrap().abs_diff(4_000_000_000_000_000) < 60_000_000);

    // With `if_absent` it undoes a deletion, which is newer.
    assert_eq!(node.call("DELETE", "/v1/topics/t", &[], b"").status, 200);
    source["if_absent"] = json!(true);
    assert_eq!(publish(&node, "1,2", &source).json()["ignored"][0], "timestamp");
    assert_eq!(node.get("/v1/topics/t").text(), "1,2");

    assert_eq!(publish(&node, "x", &json!({ "expiry_s": 60 })).status, 200);
    assert!(record(&node)["expires_at"].as_u64().unwrap() < 3_000_000_000_000_000);
    for members in [json!({ "truncated": true }), json!({ "expires_at": 60 })] {
        publish(&node, "no", &members).is_problem(400, "invalid-body");
    }
}

#[test]
fn unknown_members_are_refused_except_in_a_record() {
    let node = Endpoint::in_memory();
    for (wrong, advice) in [
        ("retained", "`retain`"),
        ("Retain", "`retain`"),
        ("timestmap", "`timestamp`"),
        ("timestamp_ms", "`timestamp`"),
        ("ifRevision", "`if_revision`"),
        ("if-absent", "`if_absent`"),
        ("if_newer", "if_revision"),
        ("ttl", "`expiry_s`"),
        ("expiry", "`expiry_s`"),
        ("message_expiry_s", "`expiry_s`"),
        ("contentType", "`content_type`"),
        ("dry_run", "no dry run"),
    ] {
        let valid = json!({ "topic": "t", "retain": true, "payload": "x" });
        let messages = json!([valid, { "topic": "t", "payload": "x", wrong: 1 }]);
        let detail = post(&node, "/v1/publish", &messages).is_problem(400, "invalid-body");
        assert!(detail.starts_with("[1]: ") && detail.contains(advice), "{detail}");
    }
    assert_eq!(node.get("/v1/topics/t").status, 404);
    let detail = publish(&node, "x", &json!({ "percent": 2 })).is_problem(400, "invalid-body");
    assert!(detail.contains("`percent` is unknown. Remove it"), "{detail}");
    let answer = publish(&node, "x", &json!({ "revision": 1, "percent": 2 }));
    assert_eq!(answer.json()["ignored"], json!(["percent", "revision"]));
    let mut event = json!({ "topic": "t", "payload": "x", "timestamp": 5 });
    post(&node, "/v1/publish", &event).is_problem(400, "invalid-body");
    event["revision"] = Value::Null;
    assert_eq!(
        post(&node, "/v1/publish", &event).json()["ignored"],
        json!(["timestamp", "revision"])
    );
    assert_eq!(publish(&node, "x", &json!({})).json().get("ignored"), None);
}

#[test]
fn input_in_the_wrong_place_is_refused_or_named() {
    let node = Endpoint::in_memory();
    node.put("t", "kept");
    let delete = r#"{"then":[{"delete":{"topic":"t"}}]}"#;
    for (method, path, headers, body, advice) in [
        (
            "DELETE",
            "/v1/topics?filter=%23",
            &[][..],
            r#"{"dry_run":true}"#,
            "parameter dry_run",
        ),
        (
            "DELETE",
            "/v1/topics?filter=%23",
            &[],
            "dry_run=true",
            "parameter dry_run",
        ),
        ("DELETE", "/v1/topics/t", &[], r#"{"if_revision":9}"#, "header If-Match"),
        (
            "POST",
            "/v1/cluster/members",
            &[],
            r#"{"learner":true}"#,
            "parameter learner",
        ),
        ("PUT", "/v1/topics/t?timestamp=5", &[], "x", "header Banyan-Timestamp"),
        (
            "PUT",
            "/v1/topics/t",
            &[("Banyan-Timestmp", "5")],
            "x",
            "header Banyan-Timestamp",
        ),
        (
            "PUT",
            "/v1/topics/t",
            &[("If-Absent", "on")],
            "x",
            "header If-None-Match",
        ),
        ("PUT", "/v1/topics/t", &[("Banyan-Expires", "60")], "x", "Banyan-Expiry"),
        (
            "PUT",
            "/v1/topics/t",
            &[(USER_PROPERTY, "banyan-if-absnt=on")],
            "x",
            "banyan-if-absent",
        ),
        ("POST", "/v1/transactions", &[("If-None-Match", "*")], delete, "remove"),
        (
            "POST",
            "/v1/transactions",
            &[("Banyan-Timestamp", "5")],
            delete,
            r#""if""#,
        ),
        (
            "PUT",
            "/v1/defaults/t",
            &[("If-None-Match", "*")],
            r#"{"expiry_s":1}"#,
            "remove",
        ),
    ] {
        let answer = node.call(method, path, headers, body.as_bytes());
        assert_eq!(answer.status, 400, "{method} {path} {headers:?}: {answer:?}");
        assert!(answer.json()["detail"].as_str().unwrap().contains(advice), "{answer:?}");
    }
    assert_eq!(node.get("/v1/topics/t").text(), "kept");
    for (method, header, body, ignored) in [
        ("PUT", "Banyan-Revision", "{}", Some("banyan-revision")),
        ("PUT", "X-Request-Id", "{}", None),
        ("DELETE", "Banyan-Expiry", "", Some("banyan-expiry")),
        ("PUT", "Banyan-Expiry", "{}", None),
        ("DELETE", "X-Request-Id", r#"{"reason":"old"}"#, Some("body")),
    ] {
        let answer = node.call(method, "/v1/topics/t", &[(header, "600")], body.as_bytes());
        assert!(answer.status < 300, "{answer:?}");
        assert_eq!(answer.header("banyan-ignored"), ignored, "{method} {header}");
    }
}

#[test]
fn operations_of_a_transaction_take_details_and_refuse_conditions() {
    let node = Endpoint::in_memory();
    node.put("t", "kept");
    let run = |operation: Value| post(&node, "/v1/transactions", &json!({ "then": [operation] }));
    for operation in [
        json!({ "put": { "topic": "t", "json": 1, "properties": { "user_properties": [["banyan-if-absent", "on"]] } } }),
        json!({ "put": { "topic": "t", "json": 1, "properties": { "user_properties": [["timestamp", "1700000000"]] } } }),
        json!({ "put": { "topic": "t", "json": 1, "timestamp": 5 } }),
        json!({ "delete": { "topic": "t", "if_revision": 9 } }),
    ] {
        let detail = run(operation).is_problem(400, "invalid-body");
        assert!(detail.contains(r#"into "if""#), "{detail}");
    }
    run(json!({ "put": { "topic": "t", "json": 1, "colour": 5 } })).is_problem(400, "invalid-body");
    let detail =
        run(json!({ "put": { "topic": "t", "json": 1, "message_expiry_s": 5 } })).is_problem(400, "invalid-body");
    assert!(detail.contains("Write `expiry_s`"), "{detail}");
    assert_eq!(node.get("/v1/topics/t").text(), "kept");
    let answer = run(
        json!({ "put": { "topic": "t", "json": 1, "expiry_s": 600, "user_properties": [["banyan-write-id", "1"]] } }),
    );
    assert_eq!(answer.json()["ignored"], json!(["then[0].write-id"]));
    assert!(record(&node)["expires_at"].is_u64());
    assert_eq!(record(&node).get("user_properties"), None);
}

#[test]
fn an_array_is_not_read_as_an_object() {
    let node = Endpoint::in_memory();
    for (method, path, array) in [
        ("PUT", "/v1/groups/workers/policy", "[2,30]"),
        ("PUT", "/v1/defaults/t", "\u{feff} [5]\n"),
        ("POST", "/v1/transactions", r#"[[],[{"put":{"topic":"t","json":1}}]]"#),
        ("POST", "/couch/_dbs_info", r#"[["home"]]"#),
    ] {
        let answer = node.call(method, path, &[("Content-Type", "application/json")], array.as_bytes());
        assert!(
            answer.status == 400 && answer.text().contains("is an array"),
            "{answer:?}"
        );
    }
    assert_eq!(node.call("PUT", "/v1/groups/workers/policy", &[], b"[ ]").status, 200);
}

#[test]
fn a_json_patch_is_refused() {
    let node = Node::start();
    node.put("t", r#"{"a":1}"#);
    for patch in [r#"[{"op":"replace","path":"/a","value":2}]"#, " [ ]"] {
        for content_type in ["application/json", "application/merge-patch+json"] {
            let answer = node.call(
                "PATCH",
                "/v1/topics/t",
                &[("Content-Type", content_type)],
                patch.as_bytes(),
            );
            assert!(answer.is_problem(400, "invalid-body").contains("JSON Patch"));
        }
        let transaction = format!(r#"{{"then":[{{"patch":{{"topic":"t","json":{patch}}}}}]}}"#);
        node.call("POST", "/v1/transactions", &[], transaction.as_bytes())
            .is_problem(400, "invalid-body");
        let ran = run_with_input(&node.url, ["patch", "t", patch], "");
        assert!(ran.code != 0 && ran.stderr.contains("JSON Patch"), "{ran:?}");
    }
    let labelled = node.call(
        "PATCH",
        "/v1/topics/t",
        &[("Content-Type", "application/json-patch+json")],
        b"[]",
    );
    assert_eq!(
        (labelled.status, labelled.header("accept-patch")),
        (415, Some("application/merge-patch+json"))
    );
    assert_eq!(node.get("/v1/topics/t").text(), r#"{"a":1}"#);
    assert_eq!(
        node.call("PATCH", "/v1/topics/t", &[], br#"[{"op":"ana"}]"#).status,
        200
    );
}

#[test]
fn a_write_id_counts_once_and_is_not_stored() {
    let node = Endpoint::in_memory();
    let first = publish(&node, "1", &with_property("banyan-write-id", "a")).json();
    assert_eq!(record(&node).get("user_properties"), None);
    node.put("t", "2");
    assert_eq!(publish(&node, "1", &json!({ "write_id": "a" })).json(), first);
    let put = node.call("PUT", "/v1/topics/t", &[(USER_PROPERTY, "banyan-write-id=a")], b"1");
    assert_eq!(put.json()["revision"], first["revision"]);
    assert_eq!(node.get("/v1/topics/t").text(), "2");
}

#[test]
fn banyanctl_prints_json_values_as_they_are_stored() {
    let node = Node::start();
    for value in [
        "null",
        r#"{"z":1.10,"a":12345678901234567890123}"#,
        "1e400",
        r#""cut \ud83d""#,
    ] {
        let put = node.call(
            "PUT",
            "/v1/topics/t",
            &[("Content-Type", "application/json")],
            value.as_bytes(),
        );
        assert!(put.status < 300, "{put:?}");
        for (line, before) in [
            ("-o json get t", r#""json": "#),
            ("-o json list t --values", r#""json": "#),
            ("-o json children", r#""json": "#),
            ("-o json watch t --from-start --limit 1", r#""json":"#),
            ("watch t --from-start --limit 1", "\t"),
        ] {
            let ran = run_at(&node.url, line);
            assert!(ran.stdout.contains(&format!("{before}{value}")), "{line}: {ran:?}");
        }
    }
}

#[test]
fn an_import_reads_times_in_any_unit() {
    let node = Node::start();
    for (time, expiry) in [
        ("1700000000.0", "4000000000"),
        ("1700000000000", "4000000000000"),
        ("1700000000000000", "4000000000000000"),
        ("1700000000000000000", "4000000000000000000"),
    ] {
        let line = format!(r#"{{"topic":"{time}","payload":"x","timestamp":{time},"expires_at":{expiry}}}"#);
        let ran = run_with_input(&node.url, ["import"], &line);
        assert_eq!(ran.code, 0, "{ran:?}");
        let record = node.get(&format!("/v1/topics/{time}?view=record")).json();
        assert_eq!(record["timestamp"], 1_700_000_000_000_000_u64);
        assert!(record["expires_at"].as_u64().unwrap().abs_diff(4_000_000_000_000_000) < 60_000_000);
    }
}

#[test]
fn an_import_of_an_export_keeps_small_timestamps_and_stored_control_properties() {
    let (source, target) = (Node::start(), Node::start());
    let headers = [
        ("Banyan-Verbatim", "true"),
        ("Banyan-Timestamp", "2"),
        (USER_PROPERTY, "timestamp=1"),
        (USER_PROPERTY, "banyan-if-present=on"),
    ];
    assert_eq!(source.call("PUT", "/v1/topics/t", &headers, b"null").status, 201);
    let export = run_at(&source.url, "export").stdout;
    assert_eq!(run_with_input(&target.url, ["import"], &export).code, 0);
    for member in ["timestamp", "user_properties", "payload"] {
        assert_eq!(record(&target)[member], record(&source)[member], "{member}");
    }
    target.put("t", "newer");
    assert_eq!(run_with_input(&target.url, ["import", "--overwrite"], &export).code, 0);
    assert_eq!(target.get("/v1/topics/t").text(), "null");
}
