//! Bounds on subtrees.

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

#[test]
fn a_revision_that_has_lost_cannot_become_a_value_beyond_the_quota() {
    let shared = Shared::start(&[]);
    shared.set("/couch/b", &json!({}));
    shared.command("quota set b --bytes 1K");
    let [loser, winner] = ["a", "b"].map(|digit| format!("1-{}", digit.repeat(32)));
    for (rev, text) in [(&winner, String::new()), (&loser, "x".repeat(2_000))] {
        let documents = json!({ "new_edits": false, "docs": [{ "_id": "d", "_rev": rev, "text": text }] });
        shared.ask(B, "POST", "/couch/b/_bulk_docs", &documents).ok();
    }
    let delete = |rev: &str| {
        shared
            .ask(B, "DELETE", &format!("/couch/b/d?rev={rev}"), &Value::Null)
            .status
    };
    assert_eq!([delete(&winner), delete(&loser), delete(&winner)], [507, 200, 200]);
    assert_eq!(shared.get("/v1/quotas/b")["used_bytes"], 0);
}
