//! The requests of CouchDB's replicator, in its order: <https://docs.couchdb.org/en/stable/replication/protocol.html>.

use super::*;

#[test]
fn couchdb_pushes_and_pulls() {
    let node = home();
    assert_eq!(node.call("POST", "/_session", &[], b"name=a&password=b").status, 404);
    assert_eq!(node.call("HEAD", "/couch/home/", &[], b"").status, 200);
    assert!(node.couch("home/_design/banyan")["filters"]["topic"].is_string());
    node.get("/couch/home/_local/replication").is_error(404, "not_found");

    assert_eq!(
        node.push(&json!([{"_id": "lamp", "_revisions": {"start": 2, "ids": ["b", "a"]}}])),
        json!([])
    );
    let lacking = node.couch_call(
        "POST",
        "home/_revs_diff",
        &json!({"lamp": ["1-a", "3-c"], "fan": ["1-a"], "x": []}),
    );
    let expected = json!({"lamp": {"missing": ["3-c"], "possible_ancestors": ["2-b"]}, "fan": {"missing": ["1-a"]}});
    assert_eq!(lacking.ok(), expected);
    // Its digest is that of the compressed bytes.
    let note =
        json!({"content_type": "text/plain", "revpos": 3, "digest": "md5-x", "follows": true, "encoding": "gzip"});
    let document =
        json!({"_rev": "3-c", "_revisions": {"start": 3, "ids": ["c", "b"]}, "_attachments": {"note": note}});
    let head =
        format!("--x\r\nContent-Type: application/json\r\n\r\n{document}\r\n--x\r\nContent-Encoding: gzip\r\n\r\n");
    let body = [head.as_bytes(), &gzip(b"hello"), b"\r\n--x--"].concat();
    let related = [("content-type", r#"multipart/related; boundary="x""#)];
    node.call("PUT", "/couch/home/lamp?new_edits=false", &related, &body)
        .ok();
    let stub = json!({"note": {"revpos": 3, "digest": "md5-x", "stub": true}});
    node.edit(
        "home/lamp?new_edits=false",
        &json!({"_revisions": {"start": 4, "ids": ["d", "c"]}, "_attachments": stub}),
    );
    let committed = node.couch_call("POST", "home/_ensure_full_commit", &json!({})).ok();
    assert_eq!(
        text(&committed["instance_start_time"]),
        node.couch("home")["instance_start_time"]
    );
    assert_eq!(
        node.edit("home/_local/replication", &json!({"source_last_seq": "7-x"})),
        "0-1"
    );

    assert_eq!(node.couch("home/_changes?since=0&limit=0")["pending"], 1);
    let lines: Vec<_> = node
        .json_lines("/couch/home/_changes?feed=continuous&style=all_docs&since=0&timeout=10")
        .collect();
    assert_eq!(lines[0]["changes"], json!([{"rev": "4-d"}]));
    assert_eq!(lines[1..], [json!({"last_seq": lines[0]["seq"], "pending": 0})]);
    let wanted = json!({"docs": [{"id": "lamp", "rev": "3-c", "atts_since": []}, {"id": "fan", "rev": "1-a"}]});
    let found = node
        .couch_call(
            "POST",
            "home/_bulk_get?revs=true&latest=true&attachments=false",
            &wanted,
        )
        .ok();
    let [lamp, fan] = [0, 1].map(|index| &found["results"][index]["docs"][0]);
    assert_eq!(
        lamp["ok"]["_revisions"],
        json!({"start": 4, "ids": ["d", "c", "b", "a"]})
    );
    assert_eq!(lamp["ok"]["_attachments"]["note"]["stub"], true);
    assert_eq!(
        fan["error"],
        json!({"id": "fan", "rev": "1-a", "error": "not_found", "reason": "missing"})
    );

    let mixed = node.call(
        "GET",
        &path(r#"home/lamp?open_revs=["4-d","9-z"]"#),
        &[("accept", "multipart/mixed")],
        b"",
    );
    let [outer, inner] =
        [mixed.header("content-type").unwrap(), mixed.text()].map(|text| text.split('"').nth(1).unwrap());
    let expected = r#"--OUTER
Content-Type: multipart/related; boundary="INNER"

--INNER
Content-Type: application/json

{"_id":"lamp","_rev":"4-d","_attachments":{"note":{"content_type":"text/plain","revpos":3,"digest":"md5-XUFAKrxLKna5cZ2REBfFkg==","length":5,"follows":true}}}
--INNER
Content-Disposition: attachment; filename="note"
Content-Type: text/plain
Content-Length: 5

hello
--INNER--
--OUTER
Content-Type: application/json; error="true"

{"missing":"9-z"}
--OUTER--"#;
    assert_eq!(
        mixed.text().replace(outer, "OUTER").replace(inner, "INNER"),
        expected.replace('\n', "\r\n")
    );
}

#[test]
fn revisions_for_a_former_instance_are_refused() {
    let node = home_in_memory();
    let instance = || text(&node.couch("home")["instance_start_time"]).to_owned();
    let documents = json!({"docs": [{"_id": "lamp", "_rev": "5-a"}], "new_edits": false});
    let push = |instance| {
        node.couch_call(
            "POST",
            &format!("home/_bulk_docs?instance_start_time={instance}"),
            &documents,
        )
    };
    let former = instance();
    node.couch_call("DELETE", "home", &json!({})).ok();
    node.create("home", &json!({}));
    push(former).is_error(409, "conflict");
    assert_eq!(node.payload("home/lamp"), None);
    assert_eq!(push(instance()).ok(), json!([]));
}
