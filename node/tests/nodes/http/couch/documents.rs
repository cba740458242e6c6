//! Documents, one by one and in bulk.

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::wait;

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
    // A large body is buffered in a file.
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
fn local_documents_have_versions_and_no_topic() {
    let node = home_in_memory();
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
fn successors_of_the_highest_generation_replicate() {
    // The clocks of two nodes in memory would drift apart.
    let (a, b) = (home(), home());
    let is_accepted =
        |id: &str, generation: u64| a.push(&json!([{"_id": id, "_rev": format!("{generation}-a")}])) == json!([]);
    let highest = (0..53).rev().fold(0, |accepted, bit| {
        let tried = accepted | 1 << bit;
        if is_accepted(&tried.to_string(), tried) {
            tried
        } else {
            accepted
        }
    });
    assert!(is_accepted("lamp", highest) && !is_accepted("fan", (1 << 53) - 1_000_000));
    a.put("home/lamp", "1");
    let value = a.couch("home/lamp?revs=true");
    // The bound grows with the log time, and the two clusters estimate that some milliseconds apart.
    wait::until("the other cluster's time", Duration::from_secs(5), || {
        (b.push(&json!([value])) == json!([])).then_some(())
    });
    b.edit("home/lamp", &b.couch("home/lamp"));
    assert_eq!(a.push(&json!([b.couch("home/lamp?revs=true")])), json!([]));
}

#[test]
fn json_that_other_parsers_refuse_is_offered_as_text() {
    let (a, b) = (home_in_memory(), home_in_memory());
    for (id, payload) in [r#"{"t":"cut \ud83d"}"#, r#"{"t":[{"\ude00":1}]}"#, r#"{"t":1e400}"#]
        .into_iter()
        .enumerate()
    {
        a.put(&format!("home/{id}"), payload);
        let document = a.couch(&format!("home/{id}"));
        assert_eq!(document["$mqtt"]["payload"], payload);
        for path in ["/couch/home/edit", "/couch/home/_local/x"] {
            a.call("PUT", path, &[], payload.as_bytes())
                .is_error(400, "bad_request");
        }
        // A replicator may offer the members of such a value.
        let former = format!("/couch/home/{id}?new_edits=false&rev={}", text(&document["_rev"]));
        b.call("PUT", &former, &[], payload.as_bytes()).ok();
        assert_eq!(b.couch(&format!("home/{id}")), document);
    }
}

#[test]
fn revision_is_found_by_the_name_that_couchdb_gives_it() {
    let node = home_in_memory();
    for (rev, alias) in [("z".repeat(16), "7a".repeat(16)), ("A".repeat(32), "a".repeat(32))] {
        let (id, rev, alias) = (&rev[..1], format!("1-{rev}"), format!("1-{alias}"));
        node.push(&json!([{"_id": id, "_rev": rev}]));
        assert_eq!(node.couch(&format!("home/{id}?rev={alias}"))["_rev"], rev);
        assert_eq!(
            node.couch_call("POST", "home/_revs_diff", &json!({id: [alias]})).ok(),
            json!({})
        );
    }
}

#[test]
fn statuses_and_names_of_errors_are_those_of_couchdb() {
    let node = home_in_memory();
    node.get("/couch/home/_x").is_error(404, "not_found");
    let put = |rest, body| node.couch_call("PUT", rest, &body);
    assert_eq!(put("home/a", json!({"_deleted": true})).status, 200);
    put("home/b", json!({"_other": 1})).is_error(400, "doc_validation");
    put("home/b", json!({"_id": 1})).is_error(400, "illegal_docid");
    put(
        "home/b?new_edits=false",
        json!({"_rev": format!("1-{}", "z".repeat(32))}),
    )
    .is_error(400, "bad_request");
    let atomic = json!({"docs": [{"_id": "b"}], "all_or_nothing": true});
    node.couch_call("POST", "home/_bulk_docs", &atomic)
        .is_error(417, "not_implemented");
    assert_eq!(node.payload("home/b"), None);
}
