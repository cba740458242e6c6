//! Wills are published at most once.

use super::*;
use crate::command::Redirect;

fn will(delay_s: u32) -> Will {
    Will {
        topic: topic("gone"),
        payload: Bytes::from_static(b"x"),
        metadata: Metadata::empty(),
        qos: 1,
        retain: false,
        delay_s,
        expiry_s: Some(7),
    }
}

/// Number of events of the will that the applied entry published.
fn published(applied: &Applied) -> usize {
    for change in &applied.changes {
        assert_eq!(change.topic, topic("gone"));
        if let ChangeKind::Event { event, .. } = &change.kind {
            assert_eq!(event.publisher, "a");
            assert_eq!((event.qos, event.expiry_s), (1, Some(7)));
        }
    }
    applied.changes.len()
}

fn lost(node: &mut Harness, connection: Connection, publishes_will: bool) -> usize {
    let disconnect = Disconnect {
        expiry_s: None,
        publishes_will,
        cause: None,
        sent_through: None,
    };
    published(&node.commands(&[Command::of(connection.fence, disconnect)]).1)
}

#[test]
fn a_will_is_published_on_connection_loss_and_never_after_disconnect() {
    for (expiry_s, publishes_will) in [(0, true), (60, true), (0, false), (60, false)] {
        let mut node = Harness::new();
        let connection = node.connect_as("a", false, expiry_s, Some(will(0))).0;
        assert_eq!(lost(&mut node, connection, publishes_will), usize::from(publishes_will));
        node.now_us += 100_000_000;
        assert_eq!(published(&node.items(&[Item::EndDue { limit: 9 }])), 0);
    }
}

#[test]
fn the_delay_ends_with_the_session_or_by_time_whichever_is_first() {
    for (delay_s, expiry_s, due_s) in [(5, 60, 5), (60, 5, 5), (5, u32::MAX, 5)] {
        let mut node = Harness::new();
        let connection = node.connect_as("a", false, expiry_s, Some(will(delay_s))).0;
        assert_eq!(lost(&mut node, connection, true), 0);
        assert_eq!(node.state.next_due_us(), Some(START_US + due_s * 1_000_000));
        node.now_us += due_s * 1_000_000 - 1;
        assert_eq!(published(&node.items(&[Item::EndDue { limit: 9 }])), 0);
        node.now_us += 1;
        assert_eq!(published(&node.items(&[Item::EndDue { limit: 9 }])), 1);
        assert_eq!(published(&node.items(&[Item::EndDue { limit: 9 }])), 0);
        assert_eq!(node.session("a").is_some(), due_s < u64::from(expiry_s));
    }
}

#[test]
fn reconnecting_within_the_delay_discards_the_will() {
    let mut node = Harness::new();
    let connection = node.connect_as("a", false, 60, Some(will(5))).0;
    lost(&mut node, connection, true);
    node.now_us += 4_999_999;
    let (connection, applied) = node.connect_as("a", false, 60, None);
    assert!(connection.present);
    assert_eq!(published(&applied), 0);
    assert_eq!(lost(&mut node, connection, true), 0, "the new connection has no will");
}

#[test]
fn reconnecting_after_the_delay_publishes_the_will() {
    let mut node = Harness::new();
    let connection = node.connect_as("a", false, 60, Some(will(5))).0;
    lost(&mut node, connection, true);
    node.now_us += 5_000_000;
    // No `EndDue` has published the will yet.
    let (connection, applied) = node.connect_as("a", false, 60, None);
    assert!(connection.present);
    assert_eq!(published(&applied), 1);
}

#[test]
fn a_takeover_publishes_it_unless_a_delay_meets_a_resumed_session() {
    for (delay_s, clean_start, expiry_s, expected) in [
        (0, false, 60, 1),
        (5, false, 60, 0),
        (0, true, 60, 1),
        (5, true, 60, 1),
        (5, false, 0, 1),
    ] {
        let mut node = Harness::new();
        node.connect_as("a", false, expiry_s, Some(will(delay_s)));
        let (connection, applied) = node.connect_as("a", clean_start, 60, Some(will(1)));
        assert_eq!(published(&applied), expected, "{delay_s} {clean_start} {expiry_s}");
        // The new connection has its own will.
        assert_eq!(lost(&mut node, connection, true), 0);
        node.now_us += 1_000_000;
        assert_eq!(published(&node.items(&[Item::EndDue { limit: 9 }])), 1);
    }
}

#[test]
fn a_kick_and_the_loss_of_a_node_publish_it() {
    let mut node = Harness::new();
    node.connect_as("a", false, 60, Some(will(5)));
    let kick = Kick::of(Bytes::from_static(b"a"));
    assert_eq!(published(&node.batch(&[kick.into()]).1), 1);
    node.connect_as("a", false, 0, Some(will(5)));
    let lose = Item::LoseNode {
        node_id: NODE,
        through_fence: u64::MAX,
        limit: 9,
    };
    assert_eq!(published(&node.items(&[lose])), 1);
}

#[test]
fn a_retained_will_is_a_write_and_an_empty_one_a_delete() {
    let mut node = Harness::new();
    let retained = |payload: &'static [u8]| {
        Some(Will {
            retain: true,
            payload: Bytes::from_static(payload),
            ..will(0)
        })
    };
    let connection = node.connect_as("a", false, 0, retained(b"dead")).0;
    lost(&mut node, connection, true);
    let record = node.get("gone").unwrap();
    assert_eq!((&record.payload()[..], record.publisher()), (&b"dead"[..], "a"));
    assert_eq!(record.expires_at_us(), Some(START_US + 7_000_000));
    let connection = node.connect_as("a", false, 0, retained(b"")).0;
    lost(&mut node, connection, true);
    assert!(node.get("gone").is_none() && node.tombstone("gone").is_some());
}

#[test]
fn it_may_be_for_the_very_session_that_is_taken_over() {
    let mut node = Harness::new();
    let former = node.connect_as("a", false, 60, Some(will(0))).0;
    node.subscribe(former, "$share/g/#", 1);
    let (connection, applied) = node.connect_as("a", false, 60, None);
    assert_eq!((connection.present, published(&applied)), (true, 1));
    assert_eq!(applied.assigned[0].fence, connection.fence);
    assert_eq!(node.session("a").unwrap().assigned.len(), 1);
    verify_interest(&mut node.state);
}

#[test]
fn a_redirected_client_that_returns_in_time_causes_no_will() {
    for (clean_start, expiry_s) in [(true, 0), (false, 0), (true, 60), (false, 60), (false, 2)] {
        // Without a time, the new connection overtakes the end of the old one.
        for (away_s, expected) in [(None, 0), (Some(0), 0), (Some(9), 0), (Some(10), 1)] {
            let mut node = Harness::new();
            let connection = node.connect_as("a", clean_start, expiry_s, Some(will(0))).0;
            node.send(connection, Redirect { will_grace_s: 10 });
            if let Some(away_s) = away_s {
                assert_eq!(lost(&mut node, connection, true), 0);
                node.now_us += away_s * 1_000_000;
            }
            let (again, applied) = node.connect_as("a", clean_start, expiry_s, Some(will(0)));
            let case = (clean_start, expiry_s, away_s);
            assert_eq!(published(&applied), expected, "{case:?}");
            assert_eq!(
                again.present,
                !clean_start && away_s.unwrap_or(0) < expiry_s.into(),
                "{case:?}"
            );
            assert_eq!(
                lost(&mut node, again, true),
                1,
                "the next connection has no grace period"
            );
        }
    }
}

#[test]
fn the_will_of_a_redirected_client_that_stays_away_is_published_once() {
    for (delay_s, expiry_s, due_s) in [(0, 0, 10), (30, 0, 10), (0, 2, 10), (0, 60, 10), (30, 60, 30)] {
        let mut node = Harness::new();
        let connection = node.connect_as("a", false, expiry_s, Some(will(delay_s))).0;
        node.send(connection, Redirect { will_grace_s: 10 });
        assert_eq!(lost(&mut node, connection, true), 0);
        for (step_us, expected) in [(due_s * 1_000_000 - 1, 0), (1, 1), (0, 0)] {
            node.now_us += step_us;
            assert_eq!(published(&node.items(&[Item::EndDue { limit: 9 }])), expected);
        }
        assert_eq!(node.session("a").is_some(), expiry_s == 60);
    }
}
