//! Bounds on subtrees.

use banyan_api::record::encode_base64;
use banyan_mqtt::packet::{Packet, Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, message};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{A, ADMIN, B, Shared, with_will};

#[test]
fn no_way_to_write_passes_a_quota_and_deletes_always_do() {
    let shared = Shared::start(&[]);
    let put = |by, topic: &str, payload: &str| shared.ask(by, "PUT", &format!("/v1/topics/{topic}"), &json!(payload));
    let transact = |steps| shared.ask(B, "POST", "/v1/transactions", &json!({ "then": steps }));
    shared.ask(ADMIN, "PUT", "/couch/b", &json!({})).ok();
    put(B, "b/1", "{}").ok();
    shared.command("quota set b --topics 2");
    shared.command("quota set b --bytes 1K");
    put(B, "b/2", "{}").ok();

    let (kind, detail) = put(B, "b/3", "x").problem(507);
    assert!(
        kind == "quota-exceeded" && detail.contains("b may hold 2 topics"),
        "{detail}"
    );
    assert!(put(B, "b/2", &"x".repeat(1024)).problem(507).1.contains("1024 bytes"));
    shared
        .ask(B, "PATCH", "/v1/topics/b/1", &json!({ "a": "x".repeat(1024) }))
        .problem(507);
    assert_eq!(shared.ask(B, "PUT", "/couch/b/3", &json!({})).status, 507);
    let third = json!({ "put": { "topic": "b/3", "payload": "x" } });
    transact(json!([{ "put": { "topic": "b/1", "payload": "x" } }, third])).problem(507);
    let mut client = shared.connect(&with_will("c", "b/will"));
    assert_eq!(
        client
            .publish(message("b/3", "x", QoS::AtLeastOnce, true))
            .unwrap()
            .reason,
        ReasonCode::QuotaExceeded
    );
    let exact = Publish {
        packet_id: Some(9),
        ..message("b/3", "x", QoS::ExactlyOnce, true)
    };
    // A refusal leaves the identifier free, so the repetition is no duplicate.
    for _ in 0..2 {
        client.send(&Packet::Publish(exact.clone().into())).unwrap();
        let answer = client.receive(ANSWER_TIMEOUT).unwrap();
        assert!(
            matches!(&answer, Packet::PubRec(ack) if ack.reason == ReasonCode::QuotaExceeded),
            "{answer:?}"
        );
    }
    client.put(message("b/3", "an event", QoS::AtLeastOnce, false));
    client.cut();
    until("the refused will", ANSWER_TIMEOUT, || {
        (shared.get("/v1/quotas/b")["refused"] == 9).then_some(())
    });
    assert_eq!(shared.topics("b/#"), ["b/1", "b/2"]);
    put(A, "a/1", "x").ok();
    put(ADMIN, "bb", "x").ok();

    // A subtree above its quota can shrink.
    transact(json!([{ "delete": { "topic": "b/1" } }, third])).ok();
    shared.command("quota set b --topics 1 --bytes 1");
    shared.cluster.restart(0);
    put(B, "b/2", "x").ok();
    shared.ask(B, "DELETE", "/v1/topics/b/2", &Value::Null).ok();
    assert_eq!(shared.get("/v1/quotas/b")["used_topics"], 1);
    assert!(shared.command("quota list").contains("MAX-TOPICS"));
    shared.command("quota delete b");
    put(B, "b/4", "x").ok();
}

/// A cluster with the database `b`, which has a quota.
fn with_database(bytes: &str) -> Shared {
    let shared = Shared::start(&[]);
    shared.set("/couch/b", &json!({}));
    shared.command(&format!("quota set b --bytes {bytes}"));
    shared
}

fn used_bytes(shared: &Shared) -> u64 {
    shared.get("/v1/quotas/b")["used_bytes"].as_u64().unwrap()
}

/// A document with one attachment for each of the `sizes`, in KiB.
fn attached(fill: u8, sizes: &[usize]) -> Value {
    let attachments = sizes.iter().enumerate().map(|(at, size)| {
        let data = encode_base64(&vec![fill + at as u8; size << 10]);
        (at.to_string(), json!({ "content_type": "image/png", "data": data }))
    });
    json!({ "_attachments": Value::from_iter(attachments) })
}

#[test]
fn attachments_count_until_their_document_is_deleted() {
    let shared = with_database("1M");
    let put = |path: &str, document: &Value| shared.ask(B, "PUT", &format!("/couch/b/{path}"), document);
    assert_eq!(put("large", &attached(1, &[2_048])).status, 507);
    assert_eq!(put("many", &attached(2, &[400, 400, 400])).status, 507);
    assert_eq!(used_bytes(&shared), 0);

    let first = put("one", &attached(5, &[700])).ok().json();
    assert_eq!(used_bytes(&shared) >> 10, 700);
    assert_eq!(put("two", &attached(6, &[700])).status, 507);
    let value = json!("x".repeat(400 << 10));
    shared.ask(B, "PUT", "/v1/topics/b/value", &value).problem(507);
    // The attachment that is replaced makes room.
    let path = format!("one?rev={}", first["rev"].as_str().unwrap());
    put(&path, &attached(7, &[900])).ok();
    assert_eq!(used_bytes(&shared) >> 10, 900);

    shared.command("quota delete b");
    shared.command("quota set b --bytes 1M");
    assert_eq!(used_bytes(&shared) >> 10, 900);
    shared.command("delete b/one");
    assert_eq!(used_bytes(&shared), 0);
    put("two", &attached(6, &[700])).ok();
    shared.command("sync delete b --yes");
    assert_eq!(used_bytes(&shared) >> 10, 0);
}

#[test]
fn losing_revisions_and_the_members_of_deletions_count() {
    let shared = with_database("3K");
    let merge = |id: &str, digit: &str, text_bytes: usize, is_deleted: bool| {
        let (rev, text) = (format!("1-{}", digit.repeat(32)), "x".repeat(text_bytes));
        let document = json!({ "_id": id, "_rev": rev, "_deleted": is_deleted, "text": text });
        let documents = json!({ "new_edits": false, "docs": [document] });
        shared.ask(B, "POST", "/couch/b/_bulk_docs", &documents).status
    };
    assert_eq!([merge("d", "c", 0, false), merge("d", "b", 2_000, false)], [201; 2]);
    assert_eq!([merge("d", "a", 2_000, false), merge("e", "a", 2_000, true)], [507; 2]);
    // The winner would push the present one among the losers.
    assert_eq!(merge("d", "d", 2_000, false), 507);

    // The loser takes the place of the winner, which adds nothing.
    shared.command("quota set b --bytes 1");
    for digit in ["c", "b"] {
        let path = format!("/couch/b/d?rev=1-{}", digit.repeat(32));
        shared.ask(B, "DELETE", &path, &Value::Null).ok();
    }
    assert_eq!(used_bytes(&shared), 0);
}

#[test]
fn the_names_and_types_of_attachments_count() {
    let shared = with_database("100K");
    let empty = json!({ "content_type": "t".repeat(300), "data": "" });
    let attachments = Value::from_iter((0..100).map(|number| (format!("{number:0300}"), empty.clone())));
    let deletion = json!({ "_deleted": true, "_attachments": attachments });
    let statuses = ["a", "b"].map(|id| shared.ask(B, "PUT", &format!("/couch/b/{id}"), &deletion).status);
    assert_eq!(statuses, [200, 507]);
}

#[test]
fn local_documents_count_but_a_full_quota_admits_checkpoints() {
    let shared = with_database("100K");
    let put = |path: &str, bytes: usize| {
        let document = json!({ "text": "x".repeat(bytes) });
        shared.ask(B, "PUT", &format!("/couch/{path}"), &document).status
    };
    let statuses = ["b/_local/1", "b%2Fsite/_local/2", "b/_local/3"].map(|path| put(path, 40 << 10));
    assert_eq!(statuses, [201, 201, 507]);
    let used = used_bytes(&shared);
    shared.command("quota delete b");
    shared.command("quota set b --bytes 70K");
    assert_eq!((used >> 10, used_bytes(&shared)), (80, used));

    let admitted = (0..100).take_while(|number| put(&format!("b/_local/c{number}"), 2_000) == 201);
    assert_eq!(admitted.count(), 31, "up to twice the quota");
    shared.command("sync delete b --yes");
    assert_eq!(used_bytes(&shared), 0);
}

#[test]
fn attachments_outlast_a_patch_and_a_write_but_no_deletion() {
    let shared = with_database("1M");
    shared.ask(B, "PUT", "/couch/b/d", &attached(1, &[1])).ok();
    for (command, member) in [(r#"patch b/d {"a":1}"#, "a"), (r#"put b/d {"b":1}"#, "b")] {
        shared.command(command);
        assert_eq!(shared.get("/couch/b/d")[member], 1);
        assert_eq!(shared.ask(B, "GET", "/couch/b/d/0", &Value::Null).status, 200);
    }
    shared.command("quota delete b");
    shared.command("delete b/d");
    shared.command(r#"put b/d {"c":1}"#);
    assert_eq!(shared.ask(B, "GET", "/couch/b/d/0", &Value::Null).status, 404);
}
