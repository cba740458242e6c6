//! Topics that are read before their entry is applied.

use super::*;
use crate::command::Entry;

/// `value` has a value and `deleted` a tombstone, both only in the store.
fn cold_node() -> Harness {
    let mut node = Harness::new();
    node.state.set_topic_cache_bytes(0);
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 0,
        revisions: 0,
    });
    node.batch(&[
        put("deleted", "1").into(),
        delete("deleted").into(),
        put("value", "1").into(),
    ]);
    node.checkpoint();
    node
}

/// An entry with `first`, and the second batch of the origin.
fn entry_of(first: &[Item], operations: &[Operation]) -> Bytes {
    let id = BatchId {
        node_id: NODE,
        incarnation: 1,
        sequence: 2,
    };
    let batch = Item::Batch(batch(id, u64::MAX, operations));
    entry(START_US + 1_000_000, &[first, &[batch]].concat())
}

fn lookups(state: &State, entry: &Bytes) -> Option<Lookups> {
    state.lookups(&Entry::parse(entry.clone()).unwrap())
}

/// Checks that reading ahead changes no result of `entry`. Returns how many reads it saves apply.
fn reads_saved(entry: &Bytes) -> u64 {
    let (mut plain, mut prepared) = (cold_node().state, cold_node().state);
    let mut rest = lookups(&prepared, entry).unwrap();
    for mut part in [rest.split_off(1), rest] {
        while part.pending() > 0 {
            part.read_next().unwrap();
        }
        prepared.accept_lookups(part);
    }
    let [without, with] = [&mut plain, &mut prepared].map(|state| {
        let snapshot = state.rows.layer().settled_snapshot();
        let before = snapshot.rows_read();
        let applied = state.apply(next_id(state), entry).unwrap();
        (applied, snapshot.rows_read() - before)
    });
    assert_eq!(with.0, without.0);
    assert_eq!(prepared.position(), plain.position());
    assert!(prepared.topics.read_ahead().is_empty());
    verify(&mut prepared);
    without.1 - with.1
}

#[test]
fn apply_does_not_read_again_what_was_read_ahead() {
    for (text, rows) in [("value", 1), ("deleted", 2), ("new", 2)] {
        for operation in [put(text, "2").into(), delete(text).into()] {
            assert_eq!(reads_saved(&entry_of(&[], &[operation])), rows, "{text}");
        }
    }
}

#[test]
fn a_topic_that_changes_within_the_entry_is_read_again() {
    for text in ["value", "deleted", "new"] {
        let (written, deleted) = (Operation::from(put(text, "2")), Operation::from(delete(text)));
        reads_saved(&entry_of(&[], &[written.clone(), written.clone()]));
        reads_saved(&entry_of(&[], &[deleted, written.clone()]));
        // Reading in order ends the notes of hot rows.
        let in_order = delete_filter("other/#", 1);
        reads_saved(&entry_of(&[], &[written.clone(), in_order, written]));
    }
}

#[test]
fn a_tombstone_that_is_dropped_within_the_entry_no_longer_wins() {
    let older = Put {
        timestamp_us: Some(1),
        ..put("deleted", "2")
    };
    let entry = entry_of(&[Item::Compact { limit: 1 }], &[older.into()]);
    assert_eq!(reads_saved(&entry), 0);
}

#[test]
fn a_topic_is_read_ahead_once_and_only_if_it_is_not_in_memory() {
    let entry = entry_of(&[], &[put("a", "2").into(), delete("a").into(), event("b")]);
    let pending = |node: &Harness| lookups(&node.state, &entry).map(|lookups| lookups.pending());
    let mut node = cold_node();
    node.verifies = false;
    assert_eq!(pending(&node), Some(1));
    node.batch(&[put("a", "1").into()]);
    assert_eq!(pending(&node), None, "its row is hot");
    node.state.set_topic_cache_bytes(1 << 20);
    node.batch(&[put("a", "1").into()]);
    node.checkpoint();
    assert_eq!(pending(&node), None, "its note is cached");
}
