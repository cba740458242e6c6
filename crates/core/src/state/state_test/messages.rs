//! Which messages are stored, for how long, and how they are read.

use std::assert_matches;

use super::*;
use crate::command::Event;
use crate::state::consumers::Wants;
use crate::state::former;

const FOREVER: Retention = Retention {
    keep_bytes: u64::MAX,
    keep_us: u64::MAX,
};
const ALL: u32 = u32::MAX;

fn filter(text: &str) -> TopicFilter {
    TopicFilter::parse(text).unwrap()
}

fn at(revision: u64) -> MessagePosition {
    MessagePosition::first_of(revision)
}

/// Adds a persistent session that is disconnected since the beginning.
fn away(h: &mut Harness, text: &str, wants: Wants) {
    h.move_holder(&filter(text), wants, None, Some(MessagePosition::default()));
}

/// A state at the last level without backlogs, and one at the highest.
fn both_levels() -> [Harness; 2] {
    [without_backlogs(), Harness::new()]
}

fn without_backlogs() -> Harness {
    Harness::at(crate::feature::FeatureLevel::new(3).unwrap())
}

fn dropped_through(state: &mut State) -> MessagePosition {
    state.snapshot().dropped_through(&filter("#"))
}

/// Moves the only session, which has the filter `#`.
fn catch_up(h: &mut Harness, from: MessagePosition, to: MessagePosition) {
    h.move_holder(&filter("#"), Wants::Every, Some(from), Some(to));
}

fn trim(h: &mut Harness, retention: Retention) {
    h.state.consumers.trim(&mut h.state.rows, ALL, retention).unwrap();
    verify(&mut h.state);
}

fn qos(put: Put, qos: u8) -> Put {
    Put { qos, ..put }
}

/// Revisions of stored message rows.
fn kept(h: &mut Harness) -> Vec<u64> {
    rows(&mut h.state)
        .iter()
        .filter_map(|(key, _)| crate::keyspace::message::message_of_key(key).ok())
        .map(|position| position.revision)
        .collect()
}

/// All messages that wait after `revision`: revision, payload or `-` for a delete, QoS, whether it is the latest.
fn waiting(h: &mut Harness, revision: u64) -> Vec<(u64, String, u8, bool)> {
    let waiting = h
        .state
        .snapshot()
        .waiting_after(MessagePosition::end_of(revision), usize::MAX, usize::MAX)
        .unwrap();
    assert_eq!(waiting.next, None);
    waiting.rows.iter().map(said).collect()
}

fn said(row: &WaitingRow) -> (u64, String, u8, bool) {
    let payload = match &row.change.kind {
        ChangeKind::Put { record, .. } => record.payload(),
        ChangeKind::Delete(_) => Bytes::from_static(b"-"),
        ChangeKind::Event { event, .. } => event.payload.clone(),
    };
    let payload = String::from_utf8(payload.to_vec()).unwrap();
    (row.change.revision, payload, row.change.qos(), row.is_latest)
}

fn row(revision: u64, payload: &str, qos: u8, is_latest: bool) -> (u64, String, u8, bool) {
    (revision, payload.to_owned(), qos, is_latest)
}

#[test]
fn no_messages_are_stored_without_waiting_sessions() {
    let mut h = Harness::new();
    h.run(put("a", "1"));
    h.run(put("a", "2"));
    h.run(event("a"));
    h.run(delete("a"));
    assert_eq!(kept(&mut h), []);
    assert_eq!(h.state.low_water(), None);
    away(&mut h, "b/#", Wants::Every);
    h.run(put("a", "3"));
    h.run(put("a", "4"));
    h.run(event("a"));
    assert_eq!(kept(&mut h), []);
}

#[test]
fn a_record_is_the_message_until_it_is_superseded() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Every);
    h.run(put("a", "1"));
    assert_eq!(kept(&mut h), []);
    assert_eq!(waiting(&mut h, 0), [row(1, "1", 1, true)]);
    h.run(qos(put("a", "2"), 2));
    assert_eq!(kept(&mut h), [1]);
    h.run(delete("a"));
    assert_eq!(kept(&mut h), [1, 2, 3]);
    h.run(put("a", "4"));
    let all = [
        row(1, "1", 1, false),
        row(2, "2", 2, false),
        row(3, "-", 1, false),
        row(4, "4", 1, true),
    ];
    assert_eq!(waiting(&mut h, 0), all);
    assert_eq!(waiting(&mut h, 2), all[2..]);
    h.checkpoint();
    assert_eq!(waiting(&mut h, 0), all);
}

#[test]
fn a_stored_message_is_complete() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Every);
    let metadata = MetadataBuilder::new().content_type("text/plain").build().unwrap();
    let write = Put {
        metadata: metadata.clone(),
        timestamp_us: Some(START_US),
        expiry_s: Some(60),
        ..put("a", "1")
    };
    let removal = Delete {
        metadata: metadata.clone(),
        qos: 2,
        ..delete("a")
    };
    let event = Operation::Event(Event {
        topic: topic("a/b"),
        payload: Bytes::new(),
        metadata,
        publisher: Bytes::from_static(b"writer"),
        qos: 2,
        expiry_s: Some(7),
    });
    h.now_us += 5;
    let (_, mut changes) = h.run_changes(write);
    changes.extend(h.run_changes(removal).1);
    changes.extend(h.run_changes(event).1);
    h.checkpoint();
    let snapshot = h.state.snapshot();
    let waiting = snapshot
        .waiting_after(MessagePosition::default(), 10, 1_000_000)
        .unwrap();
    let found: Vec<_> = waiting.rows.iter().map(|row| row.change.clone()).collect();
    assert_eq!(found, changes);
    for change in changes {
        assert_eq!(snapshot.message_at(change.position()).unwrap(), Some(change));
    }
    assert_eq!(snapshot.message_at(at(4)).unwrap(), None);
}

#[test]
fn topics_of_one_revision_differ_by_ordinal() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Every);
    for text in ["a", "a/b", "a/c"] {
        h.run(put(text, "x"));
    }
    h.run(delete_filter("a/#", 10));
    let waiting = h.state.snapshot().waiting_after(at(4), 10, 1_000_000).unwrap();
    let positions: Vec<_> = waiting.rows.iter().map(|row| row.change.position()).collect();
    assert_eq!(
        positions,
        [at(4).next().unwrap(), at(4).next().unwrap().next().unwrap()]
    );
    assert_eq!(kept(&mut h), [1, 2, 3, 4, 4, 4]);
}

#[test]
fn qos_0_is_not_kept_and_its_latest_state_is_found() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Every);
    h.run(qos(put("a", "1"), 0));
    h.run(qos(put("a", "2"), 0));
    h.run(Delete { qos: 0, ..delete("a") });
    h.run(qos(put("b", "3"), 0));
    assert_eq!(kept(&mut h), []);
    assert_eq!(waiting(&mut h, 0), [row(3, "-", 0, true), row(4, "3", 0, true)]);
}

#[test]
fn deliver_latest_needs_no_superseded_state() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Latest);
    for payload in ["1", "2", "3"] {
        h.run(put("a", payload));
    }
    h.run(event("a"));
    h.run(put("b", "5"));
    h.run(delete("b"));
    assert_eq!(kept(&mut h), [4, 6]);
    let latest = [row(3, "3", 1, true), row(4, "now", 1, true), row(6, "-", 1, true)];
    assert_eq!(waiting(&mut h, 0), latest);
    h.run(put("b", "7"));
    assert_eq!(waiting(&mut h, 4), [row(6, "-", 1, false), row(7, "7", 1, true)]);
}

#[test]
fn a_deletion_is_waited_for_after_its_tombstone_is_forgotten() {
    let mut h = Harness::new();
    h.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 0,
        revisions: 0,
    });
    away(&mut h, "#", Wants::Every);
    h.run(put("a", "1"));
    h.run(delete("a"));
    h.items(&[Item::Compact { limit: 10 }]);
    assert_eq!(h.tombstone("a"), None);
    assert_eq!(waiting(&mut h, 0), [row(1, "1", 1, false), row(2, "-", 1, true)]);
}

#[test]
fn at_level_5_expired_records_are_moved_only_if_held() {
    let mut h = Harness::at(former::level(5));
    away(&mut h, "#", Wants::Every);
    let short = |text| Put {
        expiry_s: Some(1),
        ..put(text, "x")
    };
    h.run(short("a"));
    h.run(short("b"));
    h.state.consumers.hold(at(2));
    h.now_us += 1_000_000;
    h.items(&[Item::Expire { limit: 10 }]);
    assert_eq!(kept(&mut h), [2, 3, 3]);
    assert_matches!(h.state.snapshot().message_at(at(3)).unwrap().unwrap().kind,
        ChangeKind::Delete(deletion) if matches!(deletion.cause, DeleteCause::Expired { .. }));
}

#[test]
fn reading_is_bounded_and_goes_on_where_it_stopped() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Every);
    for payload in ["1", "2", "3"] {
        h.run(put("a", payload));
        h.run(event("a"));
        h.run(qos(put("b", payload), 0));
    }
    let all = waiting(&mut h, 0);
    assert_eq!(all.len(), 7);
    for (rows_max, bytes_max) in [
        (0, usize::MAX),
        (1, usize::MAX),
        (2, usize::MAX),
        (4, usize::MAX),
        (9, 1),
        (9, 60),
    ] {
        let (mut found, mut position, mut reads) = (Vec::new(), MessagePosition::default(), 0);
        loop {
            let snapshot = h.state.snapshot();
            let waiting = snapshot.waiting_after(position, rows_max, bytes_max).unwrap();
            assert!(waiting.rows.len() <= rows_max.max(1));
            found.extend(waiting.rows.iter().map(said));
            reads += 1;
            match waiting.next {
                Some(next) => position = next,
                None => break,
            }
            if reads == 3 {
                h.checkpoint();
            }
        }
        assert_eq!(found, all);
        assert!(reads >= 7 / rows_max.max(1), "{reads} reads of {rows_max}");
    }
}

#[test]
fn stale_rows_of_the_index_count_as_effort() {
    let mut h = Harness::new();
    for payload in ["1", "2", "3", "4"] {
        h.run(put("a", payload));
    }
    let read = |snapshot: &StateSnapshot| {
        snapshot
            .waiting_after(MessagePosition::default(), 3, usize::MAX)
            .unwrap()
    };
    let waiting = read(&h.state.snapshot());
    assert_eq!((waiting.rows.len(), waiting.next), (0, Some(at(3))));
    // The next checkpoint removes them.
    h.checkpoint();
    let waiting = read(&h.state.snapshot());
    assert_eq!((waiting.rows.len(), waiting.next), (1, None));
}

#[test]
fn a_record_that_moves_between_two_reads_is_read_once() {
    let mut h = Harness::new();
    away(&mut h, "#", Wants::Every);
    for text in ["a", "b", "c"] {
        h.run(put(text, "1"));
    }
    let first = h
        .state
        .snapshot()
        .waiting_after(MessagePosition::default(), 2, usize::MAX)
        .unwrap();
    assert_eq!(first.next, Some(at(2)));
    for text in ["a", "b", "c"] {
        h.run(put(text, "2"));
    }
    assert_eq!(kept(&mut h), [1, 2, 3]);
    let rest = h.state.snapshot().waiting_after(at(2), 10, usize::MAX).unwrap();
    let revisions: Vec<_> = rest.rows.iter().map(|row| row.change.revision).collect();
    assert_eq!(revisions, [3, 4, 5, 6]);
}

/// Only a leader asks whether a trim is due, and it does not ask below the floor.
#[track_caller]
fn assert_trim_due(h: &Harness, retention: Retention, is_due: bool) {
    if h.state.feature_level() >= crate::feature::FeatureLevel::FLOOR {
        assert_eq!(h.state.trim_due(retention), is_due);
    }
}

#[test]
fn rows_go_when_the_last_cursor_has_passed() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        for payload in ["1", "2", "3"] {
            h.run(put("a", payload));
        }
        assert_trim_due(&h, FOREVER, false);
        catch_up(&mut h, MessagePosition::default(), at(1));
        assert_trim_due(&h, FOREVER, true);
        trim(&mut h, FOREVER);
        assert_eq!(kept(&mut h), [2]);
        assert_trim_due(&h, FOREVER, false);
        // A record that all cursors have passed is not moved into a row.
        catch_up(&mut h, at(1), at(3));
        h.run(put("a", "4"));
        assert_eq!(kept(&mut h), [2]);
        h.move_holder(&filter("#"), Wants::Every, Some(at(3)), None);
        h.run(put("a", "5"));
        trim(&mut h, FOREVER);
        assert_eq!(kept(&mut h), []);
        assert_eq!(dropped_through(&mut h.state), MessagePosition::default());
    }
}

#[test]
fn a_trim_ends_at_its_limit() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        for _ in 0..5 {
            h.run(event("a"));
        }
        catch_up(&mut h, MessagePosition::default(), at(4));
        h.state.consumers.trim(&mut h.state.rows, 3, FOREVER).unwrap();
        assert_eq!(kept(&mut h), [4, 5]);
        h.state.consumers.trim(&mut h.state.rows, 3, FOREVER).unwrap();
        assert_eq!(kept(&mut h), [5]);
    }
}

#[test]
fn held_messages_stay_until_released() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        for payload in ["1", "2", "3"] {
            h.run(put("a", payload));
        }
        h.state.consumers.hold(at(1));
        h.state.consumers.hold(at(1));
        h.state.consumers.hold(at(3));
        catch_up(&mut h, MessagePosition::default(), at(3));
        trim(&mut h, FOREVER);
        assert_eq!(kept(&mut h), [1]);
        // The message is held, although no cursor needs it and its topic has no subscription.
        h.move_holder(&filter("#"), Wants::Every, Some(at(3)), None);
        h.run(put("a", "4"));
        assert_eq!(kept(&mut h), [1, 3]);
        h.state.consumers.release(&mut h.state.rows, at(1)).unwrap();
        assert_eq!(kept(&mut h), [1, 3]);
        h.state.consumers.release(&mut h.state.rows, at(1)).unwrap();
        assert_eq!(kept(&mut h), [3]);
        trim(&mut h, FOREVER);
        h.checkpoint();
        h.state.consumers.release(&mut h.state.rows, at(3)).unwrap();
        verify(&mut h.state);
        assert_eq!(kept(&mut h), []);
    }
}

#[test]
fn retention_drops_the_oldest_and_records_the_position() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        for _ in 0..5 {
            h.run(event("a"));
        }
        h.state.consumers.hold(at(2));
        let row_bytes = h.state.message_bytes() / 5;
        let retention = Retention {
            keep_bytes: 2 * row_bytes + 1,
            ..FOREVER
        };
        assert_trim_due(&h, retention, true);
        trim(&mut h, retention);
        assert_eq!(kept(&mut h), [2, 4, 5]);
        assert_eq!(dropped_through(&mut h.state), at(3));
        // Without backlogs, one mark moves all sessions on. With them, each filter has its own.
        let has_one_mark = h.state.position().feature_level.number() == 3;
        assert_eq!(h.state.low_water() == Some(at(3)), has_one_mark);
        assert_trim_due(&h, retention, false);
        let nothing = Retention {
            keep_bytes: 0,
            ..FOREVER
        };
        trim(&mut h, nothing);
        assert_eq!(kept(&mut h), [2]);
        h.state.consumers.release(&mut h.state.rows, at(2)).unwrap();
        assert_eq!(h.state.message_count(), 0);
        // A session behind the dropped messages still receives the topic's latest value, from its record.
        h.run(put("a", "6"));
        assert_eq!(waiting(&mut h, 0), [row(6, "6", 1, true)]);
    }
}

#[test]
fn age_counts_from_when_a_message_was_kept() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        let retention = Retention { keep_us: 10, ..FOREVER };
        h.run(put("a", "1"));
        h.run(event("b"));
        h.now_us += 9;
        h.run(put("a", "3"));
        assert_eq!(kept(&mut h), [1, 2]);
        trim(&mut h, retention);
        assert_eq!(kept(&mut h), [1, 2]);
        // The first message was moved to a row later, but still has the lower position.
        h.now_us += 1;
        h.run(event("b"));
        assert_trim_due(&h, retention, true);
        trim(&mut h, retention);
        assert_eq!(kept(&mut h), [4]);
        assert_eq!(dropped_through(&mut h.state), at(2));
    }
}

#[test]
fn messages_that_come_and_go_between_checkpoints_are_not_written() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        h.checkpoint();
        h.run(event("a"));
        catch_up(&mut h, MessagePosition::default(), at(1));
        trim(&mut h, FOREVER);
        let batch = h.state.freeze().to_batch();
        let of_messages = |(key, _): &&(Bytes, Option<Bytes>)| key[0] == crate::keyspace::KeyKind::Message as u8;
        assert_eq!(batch.iter().filter(of_messages).count(), 0);
    }
}

#[test]
fn counts_and_bounds_survive_a_restart() {
    for mut h in both_levels() {
        away(&mut h, "#", Wants::Every);
        for _ in 0..4 {
            h.run(event("a"));
        }
        h.state
            .consumers
            .trim(
                &mut h.state.rows,
                2,
                Retention {
                    keep_bytes: 0,
                    ..FOREVER
                },
            )
            .unwrap();
        h.checkpoint();
        let mut reopened = open(&h.store);
        assert_eq!(reopened.message_count(), 2);
        assert_eq!(reopened.message_bytes(), h.state.message_bytes());
        assert_eq!(dropped_through(&mut reopened), at(2));
        assert_eq!(reopened.digest(), h.state.digest());
        assert_eq!(reopened.snapshot().full_digest().unwrap(), h.state.digest());
    }
}
