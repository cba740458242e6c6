//! Reading one topic: payload, record view, entity tags, consistency.

use super::support::{Endpoint, Node};

#[test]
fn payload_is_returned_with_its_headers() {
    let node = Node::start();
    let put = node.call(
        "PUT",
        "/v1/topics/site/temp",
        &[
            ("Content-Type", "text/plain"),
            ("Banyan-User-Property", "unit=C"),
            ("Banyan-Timestamp", "1490347944.893743"),
        ],
        b"21.5",
    );
    assert_eq!(put.status, 201);
    let revision = put.json()["revision"].as_u64().unwrap();
    assert_eq!(put.json(), serde_json::json!({"revision": revision, "applied": true}));

    let get = node.get("/v1/topics/site/temp");
    assert_eq!((get.status, get.text()), (200, "21.5"));
    assert_eq!(get.header("content-type"), Some("text/plain"));
    assert_eq!(get.header("etag"), Some(format!("\"{revision}\"").as_str()));
    assert_eq!(get.header("vary"), Some("Accept"));
    assert_eq!(get.header("banyan-revision"), Some(revision.to_string().as_str()));
    assert_eq!(get.header("banyan-timestamp"), Some("1490347944.893743"));
    assert_eq!(get.header("banyan-user-property"), Some("unit=C"));
    assert_eq!(get.header("banyan-expires"), None);
    assert_eq!(get.header("x-content-type-options"), Some("nosniff"));

    let head = node.call("HEAD", "/v1/topics/site/temp", &[], b"");
    assert_eq!((head.status, head.body.len()), (200, 0));
    assert_eq!(head.header("content-length"), Some("4"));
    assert_eq!(head.header("etag"), get.header("etag"));
}

#[test]
fn the_record_view_has_every_field() {
    let node = Endpoint::in_memory();
    let headers = [
        ("Content-Type", "application/json"),
        ("Banyan-User-Property", "a=b"),
        ("Banyan-Expiry", "600"),
    ];
    node.call("PUT", "/v1/topics/t", &headers, b"{\"n\":\n 1}");
    for (path, headers) in [
        ("/v1/topics/t?view=record", vec![]),
        ("/v1/topics/t", vec![("Accept", banyan_api::RECORD_JSON)]),
    ] {
        let answer = node.call("GET", path, &headers, b"");
        let json = answer.json();
        assert_eq!(answer.header("content-type"), Some("application/json"));
        assert_eq!(json["topic"], "t");
        assert_eq!(json["json"], serde_json::json!({"n": 1}));
        assert_eq!(json["user_properties"], serde_json::json!([["a", "b"]]));
        assert_eq!(json["publisher"], "anonymous");
        assert_eq!(json["created_revision"], json["revision"]);
        let (timestamp, expires) = (
            json["timestamp"].as_u64().unwrap(),
            json["expires_at"].as_u64().unwrap(),
        );
        assert_eq!(expires - timestamp, 600_000_000);
        let revision = json["revision"].as_u64().unwrap();
        assert_eq!(answer.header("etag"), Some(format!("\"{revision}.record\"").as_str()));
    }
    assert_eq!(
        node.get("/v1/topics/t").header("etag"),
        Some("\"1\""),
        "the record has a different tag"
    );
}

#[test]
fn unchanged_value_returns_not_modified() {
    let node = Node::start();
    let revision = node.put("t", "x");
    for (tag, path, status) in [
        (format!("\"{revision}\""), "/v1/topics/t", 304),
        (format!("\"0\", W/\"{revision}\""), "/v1/topics/t", 304),
        ("*".to_owned(), "/v1/topics/t", 304),
        (format!("\"{revision}.record\""), "/v1/topics/t", 200),
        (format!("\"{revision}.record\""), "/v1/topics/t?view=record", 304),
        ("\"0\"".to_owned(), "/v1/topics/t", 200),
    ] {
        let answer = node.call("GET", path, &[("If-None-Match", &tag)], b"");
        assert_eq!(answer.status, status, "{tag} {path}");
        assert_eq!(answer.body.is_empty(), status == 304);
        assert!(answer.header("etag").is_some());
    }
    node.call("GET", "/v1/topics/t", &[("If-None-Match", "7")], b"")
        .is_problem(400, "invalid-header");
}

/// RFC 9110 §13.2.2: `If-Match` is evaluated first, also for reads.
#[test]
fn read_can_require_minimum_revision() {
    let node = Endpoint::in_memory();
    let revision = node.put("t", "x");
    let newer = format!("\"{}\"", revision + 1);
    let current = format!("\"{revision}\"");
    for method in ["GET", "HEAD"] {
        let read = |headers: &[(&str, &str)]| node.call(method, "/v1/topics/t", headers, b"").status;
        assert_eq!(read(&[("If-Match", &newer)]), 412);
        assert_eq!(read(&[("If-Match", &newer), ("If-None-Match", &current)]), 412);
        assert_eq!(read(&[("If-Match", &current)]), 200);
        assert_eq!(read(&[("If-Match", &current), ("If-None-Match", &current)]), 304);
        assert_eq!(read(&[("If-None-Match", &format!("{current},"))]), 304);
        assert_eq!(read(&[("If-Match", "*")]), 200);
    }
    let refused = node.call("GET", "/v1/topics/t", &[("If-Match", &newer)], b"");
    refused.is_problem(412, "condition-failed");
    assert_eq!(refused.json()["current_revision"], revision);
    let missing = node.call("GET", "/v1/topics/u", &[("If-Match", &newer)], b"");
    missing.is_problem(404, "topic-not-found");
}

/// Paths without entity tags refuse requests with a condition on one.
#[test]
fn unsupported_conditions_are_refused() {
    let node = Endpoint::in_memory();
    node.put("t", "x");
    let tag = [("If-Match", "\"1\"")];
    for (method, path, body) in [
        ("GET", "/v1/topics", ""),
        ("GET", "/v1/cluster", ""),
        ("POST", "/v1/publish", r#"{"topic":"t","payload":"y","retain":true}"#),
        ("POST", "/v1/cluster/members", ""),
        ("DELETE", "/v1/sessions/c", ""),
    ] {
        node.call(method, path, &tag, body.as_bytes())
            .is_problem(412, "condition-failed");
    }
    assert_eq!(node.get("/v1/topics/t").text(), "x");
}

/// RFC 9110 §8.6: Content-Length in a response to HEAD, or with 304, equals that of the 200 response to GET, or is
/// absent.
#[test]
fn content_length_is_correct() {
    let node = Node::start();
    let revision = node.put("t", "four");
    let ask = |method: &str, tag: u64| {
        let head = format!("{method} /v1/topics/t HTTP/1.1\r\nHost: node\r\nConnection: close\r\n");
        node.raw(&format!("{head}If-None-Match: \"{tag}\"\r\n\r\n"))
            .to_lowercase()
    };
    for method in ["GET", "HEAD"] {
        let not_modified = ask(method, revision);
        assert!(not_modified.starts_with("http/1.1 304 "), "{not_modified}");
        assert!(!not_modified.contains("content-length"), "{not_modified}");
        assert!(ask(method, 0).contains("content-length: 4\r\n"));
    }
}

#[test]
fn missing_topic_and_unknown_path_return_different_errors() {
    let node = Endpoint::in_memory();
    node.put("a/b", "x");
    node.get("/v1/topics/a").is_problem(404, "topic-not-found");
    node.get("/v1/topics/a/b/c").is_problem(404, "topic-not-found");
    node.get("/v2/topics/a").is_problem(404, "route-not-found");
    node.get("/").is_problem(404, "route-not-found");
    node.call("POST", "/v1/topics/a", &[], b"x")
        .is_problem(405, "method-not-allowed");
}

#[test]
fn unknown_and_contradictory_parameters_are_refused() {
    let node = Endpoint::in_memory();
    for path in [
        "/v1/topics/a?vew=record",
        "/v1/topics/a?view=xml",
        "/v1/topics/a?consistency=eventual",
        "/v1/topics/a?consistency=local&at_least=1",
        "/v1/topics/a?at_least=-1",
        "/v1/topics?topic=a&filter=b",
        "/v1/topics?view=record",
    ] {
        node.get(path).is_problem(400, "invalid-parameter");
    }
}

#[test]
fn reads_report_their_freshness() {
    let node = Endpoint::in_memory();
    let revision = node.put("t", "x");
    let local = node.get("/v1/topics/t?consistency=local");
    assert_eq!(local.text(), "x");
    assert!(local.header("banyan-staleness").unwrap().parse::<f64>().unwrap() >= 0.0);
    assert_eq!(
        node.get(&format!("/v1/topics/t?consistency=at_least={revision}"))
            .text(),
        "x"
    );
    assert_eq!(node.get(&format!("/v1/topics/t?at_least={revision}")).text(), "x");
    assert_eq!(node.get("/v1/topics/t").header("banyan-staleness"), None);
}

#[test]
fn only_the_status_works_before_the_first_quorum() {
    let node = Node::without_quorum();
    for path in ["/v1/topics/t", "/v1/topics", "/v1/changes", "/health/ready"] {
        let read = node.get(path);
        read.is_problem(503, "unavailable");
        assert_eq!(read.header("retry-after"), Some("1"));
    }
    assert!(
        node.get("/v1/topics/t")
            .is_problem(503, "unavailable")
            .contains("no cluster yet")
    );
    for (method, path) in [
        ("PUT", "/v1/topics/t"),
        ("DELETE", "/v1/topics/t"),
        ("DELETE", "/v1/topics?filter=%23"),
    ] {
        let body: &[u8] = if method == "PUT" { b"x" } else { b"" };
        let write = node.call(method, path, &[], body);
        write.is_problem(503, "unavailable");
        assert_eq!(write.header("retry-after"), Some("1"));
    }
    node.get("/v1/topics?consistency=local").is_problem(503, "unavailable");
    assert_eq!(node.get("/health/live").status, 200);
    assert_eq!(node.get("/v1/cluster").json()["leader"], serde_json::Value::Null);
}

#[test]
fn cluster_status_lists_members() {
    let node = Node::start();
    let status: banyan_api::cluster::ClusterStatus = serde_json::from_slice(&node.get("/v1/cluster").body).unwrap();
    assert_eq!(status.leader, Some(1));
    assert!(
        status
            .members
            .iter()
            .any(|member| member.id == 1 && member.role == "leader" && member.reachable)
    );
    let members: banyan_api::cluster::Members = serde_json::from_slice(&node.get("/v1/cluster/members").body).unwrap();
    assert_eq!(members.items.len(), status.members.len());
}

/// The part that works on a cluster of one: tokens and refusals. The rest is in `tests/membership`.
#[test]
fn cluster_members_can_be_changed() {
    let node = Node::start();
    let post = |path: &str| node.call("POST", path, &[], b"");
    let issued = post("/v1/cluster/members?expires_s=60").json();
    assert_eq!(issued["before"]["quorum"], 1);
    assert_eq!(issued["after"]["voters"], serde_json::json!([0, 1]));
    assert_eq!(issued["after"]["quorum"], 2);
    assert!(issued["token"]["token"].as_str().unwrap().starts_with("banyan-"));
    let dry = post("/v1/cluster/members?learner=true&dry_run=true").json();
    assert_eq!(
        (&dry["dry_run"], &dry["token"]),
        (&true.into(), &serde_json::Value::Null)
    );
    let members = node.get("/v1/cluster/members").json();
    assert_eq!(members["tokens"].as_array().unwrap().len(), 1);
    assert_eq!((&members["quorum"], &members["voters"]), (&1.into(), &1.into()));
    assert_eq!(post("/v1/cluster/members/1/promote").json()["unchanged"], true);
    post("/v1/cluster/members/1/demote").is_problem(409, "unsafe-change");
    post("/v1/cluster/leader").is_problem(409, "unsafe-change");
    node.call("DELETE", "/v1/cluster/members/1", &[], b"")
        .is_problem(409, "unsafe-change");
    node.call("DELETE", "/v1/cluster/members/9", &[], b"")
        .is_problem(404, "member-not-found");
    post("/v1/cluster/members/x/promote").is_problem(404, "member-not-found");
    post("/v1/cluster/members/1/dance").is_problem(404, "route-not-found");
    post("/v1/cluster/members/1/replace").is_problem(400, "invalid-parameter");
    post("/v1/cluster/members?expires_s=0").is_problem(400, "invalid-parameter");
    post("/v1/cluster/members?learner=true&replaces=1").is_problem(400, "invalid-parameter");
}
