//! Shared subscriptions over three nodes: each message goes to exactly one subscriber.

use std::collections::BTreeSet;
use std::time::Duration;

use banyan_api::group::Groups;
use banyan_mqtt::packet::{Ack, Packet, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{event, payload_of, topic_of};
use banyan_testing::wait::until;

use super::{expect_silence, next_unacknowledged, publish_all, resume, session};
use crate::in_process::Node;

/// Timeout of a poll for a subscriber without messages.
const LOOK: Duration = Duration::from_millis(100);

/// The messages on `topic` that each of `members` has already received, without waiting for more.
fn take(members: &mut [Client], topic: &str) -> Vec<Vec<u64>> {
    let mut take_one = |member: &mut Client| {
        let mut got = Vec::new();
        loop {
            match member.next_message(LOOK) {
                Ok(publish) if topic_of(&publish) == topic => got.push(payload_of(&publish).parse().unwrap()),
                Ok(_) => {}
                Err(ClientError::Timeout) => return got,
                Err(error) => panic!("{error}"),
            }
        }
    };
    members.iter_mut().map(&mut take_one).collect()
}

/// The messages on `topic` that each of `members` receives until they have `count` in total; asserts that no more
/// arrive.
fn all_of(members: &mut [Client], topic: &str, count: u64) -> Vec<Vec<u64>> {
    let mut got = vec![Vec::new(); members.len()];
    until("messages for the members", Duration::from_secs(60), || {
        for (got, more) in got.iter_mut().zip(take(members, topic)) {
            got.extend(more);
        }
        (got.iter().map(Vec::len).sum::<usize>() as u64 >= count).then_some(())
    });
    members.iter_mut().for_each(expect_silence);
    got
}

#[test]
fn shared_message_goes_to_one_subscriber() {
    const MESSAGES: u64 = 90;
    let nodes = Node::three();
    // Clean and persistent sessions.
    let mut members = [
        resume(nodes[0].mqtt(), &session("m0"), false),
        resume(nodes[1].mqtt(), &session("m1"), false),
        Client::connect_soon(nodes[2].mqtt(), &ConnectOptions::v5("m2")),
    ];
    members
        .iter_mut()
        .for_each(|member| drop(member.follow("$share/g/a/#")));
    let mut publisher = Client::connect_soon(nodes[0].mqtt(), &ConnectOptions::v5("p"));
    for count in 0..MESSAGES {
        publisher.put(event("a/b", count.to_string()));
    }
    let got = all_of(&mut members, "a/b", MESSAGES);
    assert!(got.iter().all(|got| got.len() >= 20), "round robin: {got:?}");
    let mut all = got.concat();
    all.sort_unstable();
    assert_eq!(all, (0..MESSAGES).collect::<Vec<_>>());

    // The nodes may not have connected the channel for QoS 0 messages yet. Messages sent on it earlier arrive before
    // the counted ones.
    let mut has_met = [false; 3];
    until("subscriber reached by a QoS 0 message", Duration::from_secs(60), || {
        let probe = message("a/probe", "0", QoS::AtMostOnce, false);
        publisher.publish_unacknowledged(probe).unwrap();
        for (has_met, got) in has_met.iter_mut().zip(take(&mut members, "a/probe")) {
            *has_met |= !got.is_empty();
        }
        has_met.iter().all(|has_met| *has_met).then_some(())
    });
    for count in 0..30_u64 {
        let publish = message("a/b", count.to_string(), QoS::AtMostOnce, false);
        publisher.publish_unacknowledged(publish).unwrap();
    }
    let got = all_of(&mut members, "a/b", 30);
    let mut all = got.concat();
    all.sort_unstable();
    assert_eq!(all, (0..30).collect::<Vec<_>>(), "QoS 0, outside of the log: {got:?}");
}

#[test]
fn fast_member_gets_a_wider_window() {
    const WAITING: usize = 3_000;
    let node = Node::start();
    let mut member = node.client("member");
    member.follow("$share/g/a");
    publish_all(
        &mut node.client("p"),
        (0..WAITING).map(|count| event("a", count.to_string())),
    );
    let unacknowledged = || {
        let groups: Groups = serde_json::from_str(&node.get("/v1/groups").1).unwrap();
        groups.items[0].members[0].unacknowledged
    };
    assert_eq!(unacknowledged(), 128);
    let first: Vec<_> = (0..64).map(|_| next_unacknowledged(&mut member)).collect();
    for publish in first {
        member.queue(&Packet::PubAck(Ack {
            packet_id: publish.packet_id.unwrap(),
            ..Ack::default()
        }));
    }
    member.flush().unwrap();
    until("a wider window", ANSWER_TIMEOUT, || {
        (unacknowledged() > 128).then_some(())
    });
    (64..WAITING).for_each(|count| drop(member.expect("a", &count.to_string())));
}

#[test]
fn messages_of_a_stalled_member_wait_in_storage() {
    const OUTBOX_BYTES: usize = 64 * 1024;
    let node = Node::start_with(|settings| settings.outbound_bytes_max = OUTBOX_BYTES);
    let payload = |count: usize| format!("{count:0>30000}");
    for options in [ConnectOptions::v5("clean"), session("persistent")] {
        let mut member = node.connect(&options.receive_maximum(1));
        // Each message is assigned to it twice.
        member.follow("$share/g/a");
        member.follow("$share/h/a");
        publish_all(&mut node.client("p"), (0..40).map(|count| event("a", payload(count))));
        let queued: usize = node
            .server()
            .broker()
            .connections()
            .iter()
            .map(|outbox| outbox.bytes())
            .sum();
        assert!(queued < 2 * OUTBOX_BYTES, "{queued} bytes are queued");
        for count in 0..80 {
            assert!(payload_of(&member.next()) == payload(count / 2), "message {count}");
        }
        expect_silence(&mut member);
        member.unsubscribe(&["$share/g/a", "$share/h/a"]);
    }
}

/// Messages that a subscriber had not acknowledged when its node died go to another one.
#[test]
fn messages_of_lost_shared_subscriber_are_redelivered() {
    const MESSAGES: u64 = 60;
    let cluster = Cluster::start(3, &[("node_lost_s", "5")]);
    let mut lost = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("m0"));
    lost.follow("$share/g/a");
    let mut members: Vec<_> = (1..3)
        .map(|node| resume(cluster.mqtt(node), &session(&format!("m{node}")), false))
        .collect();
    members.iter_mut().for_each(|member| drop(member.follow("$share/g/a")));
    let mut publisher = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("p"));
    for count in 0..MESSAGES {
        publisher.put(event("a", count.to_string()));
    }
    // The third subscriber has received this one, and keeps it.
    let unacknowledged: u64 = payload_of(&next_unacknowledged(&mut lost)).parse().unwrap();
    let mut got: BTreeSet<u64> = take(&mut members, "a").concat().into_iter().collect();
    assert!(!got.contains(&unacknowledged), "one subscriber at a time has it");
    cluster.kill(0);
    until("message of the lost subscriber", Duration::from_secs(60), || {
        got.extend(take(&mut members, "a").concat());
        (got.len() as u64 == MESSAGES).then_some(())
    });
    assert!(got.contains(&unacknowledged));
    drop(lost);
}

/// If all subscribers of a group are offline, messages are kept for their persistent sessions.
#[test]
fn shared_messages_wait_for_offline_subscribers() {
    let node = Node::start();
    let mut member = resume(node.mqtt(), &session("m"), false);
    member.follow("$share/g/a");
    member.disconnect();
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    for count in 0..300 {
        publisher.put(event("a", count.to_string()));
    }
    let mut member = resume(node.mqtt(), &session("m"), true);
    for count in 0..300 {
        member.expect("a", &count.to_string());
    }
    expect_silence(&mut member);
}

/// A node that has delivered a QoS 0 message to a group keeps the group's round-robin position only until the group
/// ends.
#[test]
fn ended_shared_groups_leave_no_state() {
    let node = Node::start();
    let mut member = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("m"));
    member.follow("$share/g/a");
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    let publish = message("a", "1", QoS::AtMostOnce, false);
    publisher.publish_unacknowledged(publish).unwrap();
    member.expect("a", "1");
    assert_eq!(node.service().events().last_receiver_count(), 1);
    member.disconnect();
    until("end of the group", Duration::from_secs(60), || {
        (node.service().events().last_receiver_count() == 0).then_some(())
    });
}
