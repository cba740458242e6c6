//! Slow subscribers: what they lose, which reason they receive, and that other clients are not affected.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_mqtt::packet::{Packet, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, ConnectOptions, SubscribeOptions};
use banyan_testing::packets::{event, payload_of, state, topic_of};
use banyan_testing::wait;

use crate::in_process::Node;

/// Maximum bytes queued for one client.
const OUTBOUND_BYTES_MAX: usize = 64 * 1024;

fn node() -> Node {
    Node::start_with(|settings| settings.outbound_bytes_max = OUTBOUND_BYTES_MAX)
}

fn numbered(serial: u32) -> String {
    format!("{serial:08}{}", "x".repeat(16 * 1024))
}

/// A client that reads too slowly skips values but stays connected, and ends with the latest value of every topic.
#[test]
fn slow_client_ends_with_latest_values() {
    const TOPICS: u32 = 10;
    for (qos, session_expiry_s) in [
        (QoS::AtMostOnce, None),
        (QoS::AtLeastOnce, None),
        (QoS::AtLeastOnce, Some(60)),
    ] {
        let node = node();
        let mut options = ConnectOptions::v5("slow");
        options.connect.session_expiry_s = session_expiry_s;
        let mut slow = node.connect(&options);
        let subscribe = SubscribeOptions::new("s/#").property("banyan-deliver", "latest");
        slow.subscribed(&subscribe.each_filter(|filter| filter.qos = qos));
        let mut writer = node.client("writer");
        let mut written = BTreeMap::new();
        let mut after_limit = 0;
        // The client reads nothing: first its socket buffers fill, then its outbox.
        for serial in 0.. {
            assert!(serial < 20_000, "the client never falls behind");
            let (topic, payload) = (format!("s/{}", serial % TOPICS), numbered(serial));
            writer.put(state(&topic, payload.clone()));
            written.insert(topic, payload);
            after_limit += u32::from(node.server().broker().fallen_behind_count() > 0);
            if after_limit > 2 * TOPICS {
                break;
            }
        }
        let mut copy = BTreeMap::new();
        let mut received = 0;
        while copy != written {
            let publish = slow.next();
            copy.insert(topic_of(&publish), payload_of(&publish));
            received += 1;
        }
        let last = written.values().max().expect("a value")[..8]
            .parse::<u32>()
            .expect("a number");
        assert!(received <= last, "{received} of {last} values: nothing was skipped");
        writer.put(state("s/end", "end"));
        slow.expect("s/end", "end");
        assert_eq!(node.server().broker().dropped_count(), 0);
    }
}

/// Exceeding the limit at QoS 1 closes the slow client with 0x97; the others receive every message.
#[test]
fn qos_1_queue_overflow_closes_connection() {
    let node = node();
    let mut slow = node.connect(&ConnectOptions::v5("slow").receive_maximum(2));
    slow.follow("b/#");
    let mut quick = node.client("quick");
    quick.follow("b/#");
    let mut writer = node.client("writer");
    for serial in 0..20 {
        writer.put(event("b/1", numbered(serial)));
        quick.expect("b/1", &numbered(serial));
    }
    // It acknowledges nothing, so it received two messages, then the DISCONNECT.
    for serial in 0..2 {
        match slow.receive(ANSWER_TIMEOUT) {
            Ok(Packet::Publish(publish)) => assert_eq!(payload_of(&publish), numbered(serial)),
            other => panic!("{other:?}"),
        }
    }
    match slow.receive(ANSWER_TIMEOUT) {
        Ok(Packet::Disconnect(disconnect)) => assert_eq!(disconnect.reason, ReasonCode::QuotaExceeded),
        other => panic!("{other:?}"),
    }
    wait::until("end of the slow client", Duration::from_secs(20), || {
        (node.server().broker().client_count() == 2).then_some(())
    });
    assert_eq!(node.server().broker().dropped_count(), 0);
}

/// Exceeding the limit at QoS 0 drops and counts messages. The client stays connected and receives the rest in order;
/// the others receive every message.
#[test]
fn qos_0_queue_overflow_drops_messages() {
    let node = node();
    let mut slow = node.client("slow");
    slow.subscribed(&SubscribeOptions::new("b/#").each_filter(|filter| filter.qos = QoS::AtMostOnce));
    let mut quick = node.client("quick");
    quick.follow("b/#");
    quick.follow("fence");
    let mut writer = node.client("writer");
    // The client reads nothing: first its socket buffers fill, then its outbox.
    let mut serial = 0;
    while node.server().broker().dropped_count() < 10 {
        assert!(serial < 20_000, "nothing is dropped");
        writer.put(event("b/1", numbered(serial)));
        quick.expect("b/1", &numbered(serial));
        serial += 1;
    }
    // Dropped messages are counted after the fan-out, and before anything that is published later.
    writer.put(event("fence", ""));
    quick.expect("fence", "");
    let dropped = node.server().broker().dropped_count();
    let mut received = Vec::new();
    let expected = u64::from(serial) - dropped;
    while (received.len() as u64) < expected {
        let publish = slow.next();
        received.push(payload_of(&publish)[..8].parse::<u32>().expect("a number"));
    }
    assert!(received.is_sorted_by(|one, next| one < next));
    writer.put(event("b/end", "end"));
    slow.expect("b/end", "end");
    quick.expect("b/end", "end");
}

/// A client that neither reads nor acknowledges is disconnected, its queue is freed, and its identifier can be used
/// again.
#[test]
fn client_that_stops_reading_is_disconnected() {
    let node = node();
    let mut stuck = node.client("stuck");
    stuck.follow("b/#");
    let mut writer = node.client("writer");
    let mut serial = 0;
    while node.server().broker().client_count() > 1 {
        assert!(serial < 20_000, "it is not cut");
        writer.put(event("b/1", numbered(serial)));
        serial += 1;
    }
    let mut again = node.client("stuck");
    again.follow("b/#");
    writer.put(event("b/1", "back"));
    again.expect("b/1", "back");
}
