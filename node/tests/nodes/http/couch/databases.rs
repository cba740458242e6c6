//! Creating, setting and dropping databases, and answers that concern no document.

use banyan_settings::PageOrigin;

use super::*;

#[test]
fn existing_topics_are_documents_of_every_subtree_above_them() {
    let node = Node::start();
    node.put_all(
        ["home", "home/", "home/hall/lamp", "home/kitchen/lamp", "homes/x"]
            .map(String::from)
            .into_iter(),
        "{}",
    );
    node.get("/couch/home").is_error(404, "not_found");
    assert_eq!(node.couch_call("PUT", "home/", &json!({})).status, 201);
    assert_eq!(
        ["home", "home%2Fhall"].map(|name| node.couch(name)["doc_count"].clone()),
        [2, 1]
    );
    assert_eq!(
        node.couch("home%2Fhall/lamp")["_rev"],
        node.couch("home/hall%2Flamp")["_rev"]
    );
    for name in ["home", "home%2Fhall"] {
        node.couch_call("PUT", name, &json!({})).is_error(412, "file_exists");
    }
    assert_eq!(node.couch("_all_dbs"), json!(["home"]));
}

#[test]
fn drop_keeps_topics_and_delete_does_not() {
    let node = home_in_memory();
    let rev = node.edit("home/lamp", &json!({"on": true}));
    let seq = node.couch("home")["update_seq"].take();
    node.send_json("DELETE", "/v1/sync/databases/home", &json!({})).ok();
    node.get("/v1/sync/databases/home")
        .is_problem(404, "database-not-found");
    node.create("home", &json!({}));
    let again = node.couch(&format!("home/_changes?since={}", text(&seq)));
    assert_ne!(text(&again["results"][0]["changes"][0]["rev"]), rev);
    for mistake in ["home?rev=1-a", "home%2Fhall"] {
        node.couch_call("DELETE", mistake, &json!({}))
            .is_error(400, "bad_request");
    }
    node.couch_call("DELETE", "home", &json!({})).ok();
    assert_eq!((node.payload("home/lamp"), node.couch("_all_dbs")), (None, json!([])));
}

#[test]
fn skipped_topics_are_not_documents() {
    let node = home_in_memory();
    node.put("home/hall/debug", "1");
    let count = || node.couch("home")["doc_count"].take();
    assert_eq!(count(), 1);
    node.create("home", &json!({"skip": ["home/+/debug"]}));
    assert_eq!(
        node.create("home", &json!({"pace": 0}))["skip"],
        json!(["home/+/debug"])
    );
    assert_eq!(count(), 0);
    node.couch_call("PUT", "home/hall%2Fdebug", &json!({}))
        .is_error(403, "forbidden");
    node.edit("home/_local/checkpoint", &json!({}));
    node.create("home", &json!({"skip": []}));
    node.get("/couch/home/_local/checkpoint").is_error(404, "not_found");
    assert_eq!(count(), 1);
    let relative = node.send_json("PUT", "/v1/sync/databases/home", &json!({"skip": ["hall/debug"]}));
    assert!(relative.is_problem(400, "invalid-body").contains("home/hall/debug"));
}

#[test]
fn digest_depends_on_live_branches_and_not_on_the_name() {
    let node = home_in_memory();
    let digests = || ["a", "b"].map(|name| node.couch(&format!("home%2F{name}?digest=true"))["digest"].take());
    node.push(&json!([{"_id": "a/x", "_rev": "1-b"}, {"_id": "b/x", "_rev": "1-b"}, {"_id": "a/y", "_rev": "1-a", "_deleted": true}]));
    assert_eq!(digests()[0], digests()[1]);
    node.push(&json!([{"_id": "a/x", "_rev": "1-a"}]));
    assert_ne!(digests()[0], digests()[1]);
}

#[test]
fn errors_have_couchdbs_form() {
    let node = home();
    for (method, rest, status, name) in [
        ("PUT", "a%2Bb", 400, "illegal_database_name"),
        ("PUT", "$SYS", 400, "illegal_database_name"),
        ("PUT", "home/_x", 400, "illegal_docid"),
        ("GET", "home/x?rev=1", 400, "bad_request"),
        ("GET", "home/%FF", 400, "bad_request"),
        ("GET", "home/_changes?since=7", 400, "bad_request"),
        ("POST", "home/_bulk_docs", 400, "bad_request"),
        ("PATCH", "home/x", 405, "method_not_allowed"),
        ("GET", "home/_design/a/_view/b", 501, "not_implemented"),
        ("GET", "home/_changes?filter=a/b", 501, "not_implemented"),
        ("POST", "home/_find", 400, "bad_request"),
        ("POST", "home/_index", 501, "not_implemented"),
        ("GET", "_node/_local/_config", 501, "not_implemented"),
        ("GET", "_unknown", 501, "not_implemented"),
        ("GET", "_uuids?count=1001", 400, "bad_request"),
        ("POST", "_replicate", 501, "not_implemented"),
        ("GET", "home/filter", 404, "not_found"),
    ] {
        node.call(method, &path(rest), &[], b"{}").is_error(status, name);
    }
    let alone = Node::without_quorum().get("/couch/home");
    alone.is_error(503, "service_unavailable");
    assert_eq!(alone.header("retry-after"), Some("1"));
}

#[test]
fn listed_pages_may_send_credentials_here_only() {
    const APP: &str = "https://app.example.org";
    let node = Node::start_with(|settings| settings.cors_origins = vec![PageOrigin::parse(APP).unwrap()]);
    let allows = |(path, origin)| {
        let headers = [("origin", origin), ("access-control-request-method", "PUT")];
        node.call("OPTIONS", path, &headers, b"")
            .header("access-control-allow-credentials")
            == Some("true")
    };
    let requests = [
        ("/couch/home", APP),
        ("/v1/topics", APP),
        ("/couch/home", "https://example.org"),
    ];
    assert_eq!(requests.map(allows), [true, false, false]);
}
