//! Connected clients that are too slow: a persistent session is served from storage.

use std::thread;
use std::time::Duration;

use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions};
use banyan_testing::packets::{event, payload_of, puback};
use banyan_testing::wait::until;

use super::{expect_silence, next_unacknowledged, resume, session};
use crate::in_process::Node;

#[test]
#[ignore = "slow"]
fn slow_session_misses_nothing_and_stays_connected() {
    const MESSAGES: usize = 3_000;
    let node = Node::start_with(|settings| settings.outbound_bytes_max = 64 * 1024);
    let mut subscriber = resume(node.mqtt(), &session("s").receive_maximum(20), false);
    subscriber.follow("a");
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    for count in 0..MESSAGES {
        publisher.put(event("a", format!("{count:0>256}")));
    }
    assert!(node.server().broker().fallen_behind_count() > 0, "it has fallen behind");
    for count in 0..MESSAGES {
        let publish = subscriber.next();
        assert_eq!(payload_of(&publish).parse::<usize>().unwrap(), count);
        assert!(!publish.dup);
        if count % 500 == 0 {
            // Other messages continue while the session catches up.
            publisher.put(event("other", "not for it"));
            thread::sleep(Duration::from_millis(50));
        }
    }
    publisher.put(event("a", "7"));
    subscriber.expect("a", "7");
    expect_silence(&mut subscriber);
}

/// The smaller message is less than half of the outbound limit, and both together exceed it.
#[test]
fn large_queued_message_keeps_its_order() {
    const BYTES_MAX: usize = 64 * 1024;
    let node = Node::start_with(|settings| settings.outbound_bytes_max = BYTES_MAX);
    let mut subscriber = resume(node.mqtt(), &session("s").receive_maximum(1), false);
    subscriber.follow("a");
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    publisher.put(event("a", "not acknowledged for a while"));
    let first = next_unacknowledged(&mut subscriber);
    let sizes = [BYTES_MAX / 3, BYTES_MAX * 3 / 4, 1];
    for size in sizes {
        publisher.put(event("a", vec![b'x'; size]));
    }
    until("session that has fallen behind", ANSWER_TIMEOUT, || {
        (node.server().broker().fallen_behind_count() > 0).then_some(())
    });
    subscriber.send(&puback(&first)).expect("sent");
    assert_eq!(sizes.map(|_| subscriber.next().payload.len()), sizes);
    publisher.put(event("a", "live again"));
    subscriber.expect("a", "live again");
}
