//! Documents, one by one and in bulk.

use banyan_testing::client::{Client, ConnectOptions};

use super::*;

#[test]
fn edits_need_the_current_revision_and_reach_subscribers() {
    let node = home();
    let mut device = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("device"));
    device.follow("home/#");
    let first = node.edit("home/a+b", &json!({}));
    assert_eq!(first, "1-967a00dff5e02add41819138abb3284d");
    let second = node.edit(&format!("home/a+b?rev={first}"), &json!({"$mqtt": {"payload": "ON"}}));
    for stale in [json!({}), json!({"_rev": first})] {
        node.couch_call("PUT", "home/a+b", &stale).is_error(409, "conflict");
    }
    let old = format!("home/a+b?rev={first}");
    assert_eq!(node.get(&path(&old)).is_error(404, "not_found"), "missing");
    assert_eq!(node.couch(&format!("{old}&latest=true"))["_rev"], second);
    let tag = format!("\"{second}\"");
    assert_eq!(
        node.call("HEAD", "/couch/home/a+b", &[], b"").header("etag"),
        Some(&*tag)
    );
    node.call("DELETE", "/couch/home/a+b", &[("if-match", &tag)], b"").ok();
    assert_eq!(node.get("/couch/home/a+b").is_error(404, "not_found"), "deleted");
    assert!(node.edit("home/a+b", &json!({"$_type": 1})).starts_with("4-"));
    for payload in ["{}", "ON", "", r#"{"_type":1}"#] {
        device.expect("home/a%2Bb", payload);
    }
}

#[test]
fn each_document_of_a_bulk_is_refused_by_itself() {
    let node = home();
    let mut documents: Vec<_> = (0..1_000)
        .map(|number| json!({"_id": number.to_string(), "_rev": "1-a"}))
        .collect();
    // Larger than the memory of a request, too.
    documents[300]["text"] = "x".repeat(9 << 20).into();
    documents[400]["_rev"] = "a".into();
    documents[500]["$mqtt"] = json!({"payload": ""});
    let body = gzip(json!({"docs": documents, "new_edits": false}).to_string().as_bytes());
    let post = |body| node.call("POST", "/couch/home/_bulk_docs", &[("content-encoding", "gzip")], body);
    post(&body[..body.len() - 1]).is_error(400, "bad_request");
    let refused = post(&body).ok();
    assert_eq!(column(&refused, "id"), json!(["300", "400", "500"]));
    assert_eq!(column(&refused, "error"), json!(vec!["forbidden"; 3]));
    assert_eq!(node.couch("home")["doc_count"], 997);

    let edits = json!({"docs": [{"_id": "z"}, {"_id": "z", "n": 1}, {}, {"_id": "_local/x"}, {"_id": 1}]});
    let rows = node.couch_call("POST", "home/_bulk_docs", &edits).ok();
    assert_eq!(
        column(&rows, "error"),
        json!([null, "conflict", null, null, "forbidden"])
    );
}

#[test]
fn all_docs_are_in_the_order_of_topics() {
    let node = home();
    node.put_all(
        ["a", "a/b", "a-b", "b", "c"].map(|id| format!("home/{id}")).into_iter(),
        "1",
    );
    node.couch("home/c");
    node.delete("home/c");
    let long = format!(r#"startkey="{}""#, "a".repeat(5_000));
    for (query, ids) in [
        ("", json!(["a", "a/b", "a-b", "b"])),
        ("skip=1&limit=2&startkey=null&endkey={}", json!(["a/b", "a-b"])),
        (r#"startkey="a/"&endkey="a/%EF%BF%B0""#, json!(["a/b"])),
        (
            r#"descending=true&startkey="a-b"&endkey="a"&inclusive_end=false"#,
            json!(["a-b", "a/b"]),
        ),
        (r#"startkey="b"&endkey="a""#, json!([])),
        (r#"key="a""#, json!(["a"])),
        (&long, json!(["b"])),
    ] {
        let page = node.couch(&format!("home/_all_docs?{query}"));
        assert_eq!(
            (column(&page["rows"], "id"), &page["total_rows"]),
            (ids, &json!(4)),
            "{query}"
        );
    }
    let rows = &node
        .couch_call(
            "POST",
            "home/_all_docs?include_docs=true",
            &json!({"keys": ["c", "d", "a"]}),
        )
        .ok()["rows"];
    let found = json!([
        rows[0]["value"]["deleted"],
        rows[1]["error"],
        rows[2]["doc"]["$mqtt"]["payload"]
    ]);
    assert_eq!(found, json!([true, "not_found", "1"]));
}

#[test]
fn local_documents_have_versions_and_no_topic() {
    let node = home();
    assert_eq!(node.edit("home/_local/a%2Fb", &json!({"n": 1})), "0-1");
    node.couch_call("PUT", "home/_local/a%2Fb", &json!({}))
        .is_error(409, "conflict");
    assert_eq!(
        node.couch("home/_local/a%2Fb"),
        json!({"_id": "_local/a/b", "_rev": "0-1", "n": 1})
    );
    node.get("/couch/home%2Fhall/_local/a%2Fb").is_error(404, "not_found");
    assert!(node.get("/v1/topics").topics().is_empty());
    node.couch_call("DELETE", "home/_local/a%2Fb?rev=0-1", &json!({})).ok();
    node.get("/couch/home/_local/a%2Fb").is_error(404, "not_found");
    node.couch_call("PUT", "home/_local/x", &json!({"n": "x".repeat(70_000)}))
        .is_error(413, "document_too_large");
}

#[test]
fn values_after_the_highest_generation_stay_readable() {
    let node = home();
    node.push(&json!([{"_id": "lamp", "_rev": format!("{}-a", 1_u64 << 52)}]));
    node.put("home/lamp", "1");
    let document = node.couch("home/lamp");
    assert_eq!(
        node.couch(&format!("home/lamp?rev={}", text(&document["_rev"]))),
        document
    );
    node.couch_call("PUT", "home/lamp", &document)
        .is_error(400, "bad_request");
}
