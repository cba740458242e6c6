//! Output for which the node has no room waits, is produced again, and arrives complete.

use std::thread;

use banyan_core::party::Party;
use banyan_testing::client::{ANSWER_TIMEOUT, SubscribeOptions};
use banyan_testing::packets::{payload_of, topic_of};
use banyan_testing::wait;

use crate::in_process::Node;

/// Leaves room for small reservations only.
const TAKEN_BYTES: usize = 100 * 1024 * 1024;

/// A node with small and large values in turn, and a view of the former. Returns the values too.
fn filled() -> (Node, Vec<(String, String)>) {
    let node = Node::start();
    let sizes = [10, 50_000, 300_000, 300_000, 50_000, 10, 300_000, 50_000];
    let value = |(number, bytes)| (format!("t/{number}"), format!(r#"{{"text":"{}"}}"#, ".".repeat(bytes)));
    let values: Vec<_> = sizes.into_iter().enumerate().map(value).collect();
    for (topic, value) in &values {
        assert!(node.put(&format!("/v1/topics/{topic}"), value).0 < 300);
    }
    let (status, body) = node.put("/v1/views/v", r#"{"filter":"t/#","key":"topic","value":"$.text"}"#);
    assert!(status < 300, "{body}");
    wait::until("the index", ANSWER_TIMEOUT, || {
        (node.get("/v1/views/v/rows").0 == 200).then_some(())
    });
    (node, values)
}

/// Runs `read` while the output budget is taken until `read` has to wait for it.
fn without_room<T: Send>(node: &Node, read: impl FnOnce() -> T + Send) -> T {
    let output = &node.service().budgets().output;
    let taken = output.count(TAKEN_BYTES);
    thread::scope(|scope| {
        let reading = scope.spawn(read);
        wait::until("a client to wait", ANSWER_TIMEOUT, || {
            output.has_waiting().then_some(())
        });
        drop(taken);
        reading.join().unwrap()
    })
}

#[test]
fn responses_are_the_same_after_waiting_for_room() {
    let (node, _) = filled();
    let address = node.server().http_addresses()[0];
    let (json, lines) = ("application/json", "application/x-ndjson");
    for (path, accept) in [
        ("/v1/topics/t/2", json),
        ("/v1/topics?filter=t/%23", json),
        ("/v1/topics?filter=t/%23", lines),
        ("/v1/topics?filter=t/%23&order=desc&value_contains=text&limit=6", lines),
        ("/v1/children/t", json),
        ("/v1/changes?feed=longpoll", json),
        ("/v1/changes?feed=continuous&limit=8", json),
        ("/v1/views/v/rows", json),
        ("/v1/views/v/rows", lines),
        ("/v1/views/v/changes?feed=continuous&limit=5", json),
    ] {
        let get = || {
            let response = ureq::get(format!("http://{address}{path}"))
                .header("accept", accept)
                .call();
            response.unwrap().body_mut().read_to_string().unwrap()
        };
        let expected = get();
        assert!(without_room(&node, get) == expected, "{path} as {accept}");
    }
}

#[test]
fn open_feeds_hold_their_ids_within_a_budget() {
    let node = Node::start();
    wait::until("the database", ANSWER_TIMEOUT, || {
        (node.put("/v1/sync/databases/home", "{}").0 < 300).then_some(())
    });
    let address = node.server().http_addresses()[0];
    let ids: Vec<_> = (0..4_000).map(|number| format!("{number:0200}")).collect();
    let post = |path: &str, name: &str| {
        let request = ureq::post(format!("http://{address}/couch/home/{path}"));
        request.send_json(serde_json::json!({ name: ids }))
    };
    let follow = || post("_changes?feed=continuous&heartbeat=100&filter=_doc_ids", "doc_ids");
    // Leaves room for one such feed, and for none in the reserve.
    let _taken = node.service().budgets().parameters.count(94 * 1024 * 1024);
    let reserve = &node.service().budgets().parameters_reserve;
    let take = |number| reserve.try_take_many(&Party::User(number), 256 * 1024);
    let _of_others = Vec::from_iter((0..).map_while(take));
    let first = follow().unwrap();
    assert!(matches!(follow(), Err(ureq::Error::StatusCode(429))));
    post("_all_docs", "keys").expect("feeds leave room for other requests");
    drop(first);
    wait::until("room for a feed", ANSWER_TIMEOUT, || follow().ok());
}

#[test]
fn retained_messages_are_complete_after_waiting_for_room() {
    let (node, values) = filled();
    let all = || SubscribeOptions::new("t/#");
    for options in [
        all(),
        all().property("banyan-since", "0"),
        all().property("banyan-where", "$.text"),
    ] {
        let mut client = node.client("reader");
        let received = without_room(&node, || {
            client.subscribe(&options).unwrap();
            let messages = values.iter().map(|_| client.next_message(ANSWER_TIMEOUT).unwrap());
            messages
                .map(|message| (topic_of(&message), payload_of(&message)))
                .collect::<Vec<_>>()
        });
        assert!(
            received == values,
            "{:?}",
            Vec::from_iter(received.iter().map(|(topic, _)| topic))
        );
    }
}
