//! Empty retained messages of topics without a value: delivered, not stored [MQTT-3.3.1-10, MQTT-3.3.1-11 of 3.1.1].

use std::assert_matches;

use super::*;
use crate::feature::FeatureLevel;
use crate::state::former::DELIVERS_EMPTY_RETAINED;

fn publish(text: &str, qos: u8) -> Delete {
    let metadata = MetadataBuilder::new().user_property("why", "sold").build().unwrap();
    Delete {
        metadata,
        qos,
        is_publish: true,
        ..delete(text)
    }
}

/// QoS of the empty retained messages that an entry delivers. The entry must deliver nothing else.
fn delivered(applied: &Applied) -> Vec<u8> {
    let events = applied.changes.iter().map(|change| match &change.kind {
        ChangeKind::Event {
            event, retain: true, ..
        } if event.payload.is_empty() => event.qos,
        other => panic!("{other:?}"),
    });
    events.collect()
}

#[test]
fn subscribers_receive_it_and_nothing_is_stored() {
    for qos in 0..=2 {
        let mut node = Harness::new();
        let away = node.connect("away", false, 60);
        node.subscribe(away, "a/#", 2);
        node.leave(away);
        let member = node.connect("member", false, 60);
        node.subscribe(member, "$share/g/a/b", 2);

        let (outcomes, applied) = node.batch(&[publish("a/b", qos).into()]);
        assert!(matches!(outcomes[..], [Outcome::Published { .. }]), "{outcomes:?}");
        assert_eq!(delivered(&applied), [qos]);
        assert_eq!(
            (applied.assigned[0].fence, applied.assigned[0].qos),
            (member.fence, qos)
        );
        assert!(node.get("a/b").is_none() && node.tombstone("a/b").is_none());
        assert_eq!(node.state.topic_count(), 0);

        // A disconnected session receives the message when it reconnects, as it was published.
        let waiting = node
            .state
            .snapshot()
            .waiting_after(MessagePosition::default(), 9, usize::MAX);
        let waiting: Vec<_> = waiting.unwrap().rows.into_iter().map(|row| row.change).collect();
        let kept = if qos > 0 { &applied.changes[..] } else { &[] };
        assert_eq!(waiting, kept);
    }
}

#[test]
fn only_the_first_deletes_and_each_is_delivered() {
    let mut node = Harness::new();
    node.run(put("a", "1"));
    let (outcomes, applied) = node.batch(&[publish("a", 1).into()]);
    assert_eq!(outcomes, [Outcome::Deleted { revision: 2 }]);
    assert_matches!(applied.changes[0].kind, ChangeKind::Delete(_));
    let tombstone = node.tombstone("a");
    let (outcomes, applied) = node.batch(&[publish("a", 1).into()]);
    assert_eq!(outcomes, [Outcome::Published { revision: 3 }]);
    assert_eq!(delivered(&applied), [1]);
    assert_eq!(node.tombstone("a"), tombstone);
    assert_eq!(
        node.run(delete("a")),
        Outcome::NotFound,
        "HTTP DELETE must not publish a message"
    );
}

#[test]
fn a_will_is_delivered_from_its_level_on() {
    let below = FeatureLevel::new(DELIVERS_EMPTY_RETAINED.number() - 1).unwrap();
    for (level, expected) in [(below, &[][..]), (DELIVERS_EMPTY_RETAINED, &[2])] {
        let mut node = Harness::at(level);
        let will = Will {
            topic: topic("gone"),
            payload: Bytes::new(),
            metadata: Metadata::empty(),
            qos: 2,
            retain: true,
            delay_s: 0,
            expiry_s: None,
        };
        let (connection, _) = node.connect_as("a", false, 0, Some(will));
        let lost = Disconnect {
            expiry_s: None,
            publishes_will: true,
            cause: None,
            sent_through: None,
        };
        let (_, applied) = node.commands(&[Command::of(connection.fence, lost)]);
        assert_eq!(delivered(&applied), expected, "at level {level}");
    }
}
