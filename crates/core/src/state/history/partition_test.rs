//! The partitions of histories: when they begin and go, and what crashes and restores leave of them.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::history_test::{define, versions};
use crate::command::{ChangeHistory, HistoryDefinition, Item, Operation, Put};
use crate::keyspace::history::History;
use crate::state::former::{HAS_NAMES, PARTITIONS_HISTORIES};
use crate::state::testing::{Harness, delete, open, put, verify_image};
use crate::state::*;
use crate::store::{Direction, PARTITION_KIND, PartitionId, Store};

const LARGE: usize = 1 << 20;

/// The history `h` of all topics but `skip`, with room for many large values.
fn roomy(skip: &[&str], keep_changes: u64) -> Operation {
    let history = define("h", "#", skip, keep_changes);
    let definition = history.definition.map(|small| HistoryDefinition {
        keep_bytes: 1 << 30,
        ..*small
    });
    ChangeHistory {
        definition: definition.map(Box::new),
        ..history
    }
    .into()
}

/// A node whose history has partitions at any size.
fn partitioned(keep_changes: u64) -> Harness {
    force_partitions(true);
    let mut node = Harness::new();
    node.batch(&[roomy(&[], keep_changes)]);
    node
}

fn write(node: &mut Harness, name: &str, values: std::ops::Range<u32>) {
    node.batch(&Vec::from_iter(
        values.map(|value| put(name, &value.to_string()).into()),
    ));
}

fn history(node: &Harness) -> &History {
    node.state.histories().named("h").unwrap()
}

/// The keys of partitions in the store, after a checkpoint.
fn stored_keys(node: &mut Harness) -> Vec<Bytes> {
    node.checkpoint();
    let rows = node.store.snapshot();
    let rows = rows.range(&[PARTITION_KIND], None, Direction::Ascending);
    rows.map(|row| row.unwrap().0).collect()
}

fn trim(node: &mut Harness) {
    while node.state.definitions().histories.need_trim(node.now_us, true) {
        node.items(&[Item::TrimHistories]);
    }
}

#[test]
fn only_a_large_history_at_the_level_has_partitions() {
    let mut node = Harness::at(HAS_NAMES);
    node.verifies = false;
    node.batch(&[roomy(&[], 999)]);
    let write_large = |node: &mut Harness, count| {
        (0..count).for_each(|_| drop(node.batch(&[put("a", &"x".repeat(LARGE)).into()])));
        stored_keys(node).len()
    };
    assert_eq!(write_large(&mut node, 35), 0);
    node.items(&[Item::RaiseLevel(PARTITIONS_HISTORIES)]);
    assert_eq!((write_large(&mut node, 2), versions(&mut node, "a").len()), (2, 37));
    node.batch(&[roomy(&[], 8)]);
    trim(&mut node);
    assert_eq!((write_large(&mut node, 8), versions(&mut node, "a").len()), (2, 17));
    trim(&mut node);
    assert_eq!((write_large(&mut node, 0), versions(&mut node, "a").len()), (0, 9));
    assert_eq!(node.state.snapshot().full_digest().unwrap(), node.state.digest());
}

#[test]
fn the_horizon_is_exact_and_the_store_has_at_most_one_partition_more() {
    let mut node = partitioned(80);
    for round in 0..30 {
        write(&mut node, "a", 7 * round..7 * (round + 1));
        trim(&mut node);
        let (keys, written) = (stored_keys(&mut node), 7 * (round as usize + 1));
        let partitions = BTreeSet::from_iter(keys.iter().map(|key| PartitionId::of_key(key).unwrap()));
        assert!(partitions.iter().copied().eq(history(&node).partition_ids()));
        assert!(keys.len() < 90 && partitions.len() <= 9, "{} rows", keys.len());
        assert_eq!(versions(&mut node, "a").len(), written.min(81));
    }
    verify_image(&mut node.state, 200);
    node.now_us += 3_600_000_000;
    trim(&mut node);
    assert_eq!(stored_keys(&mut node).len(), 0);
}

#[test]
fn a_lowered_bound_does_not_give_each_change_a_partition() {
    let mut node = partitioned(800);
    node.verifies = false;
    (0..4).for_each(|_| write(&mut node, "a", 0..200));
    node.batch(&[roomy(&[], 10)]);
    write(&mut node, "a", 0..200);
    assert!(history(&node).changes == 1_000 && history(&node).partitions.list.len() <= 10);
}

#[test]
fn a_value_leaves_the_store_soon_after_its_time_although_writes_go_on() {
    let mut node = partitioned(u64::MAX);
    write(&mut node, "secret", 0..2);
    let is_stored = |node: &mut Harness| {
        node.now_us += 60_000_000;
        write(node, "other", 0..1);
        trim(node);
        stored_keys(node)
            .iter()
            .any(|key| key.windows(6).any(|part| part == b"secret"))
    };
    let minutes = (1..100).find(|_| !is_stored(&mut node)).unwrap();
    assert!((60..=68).contains(&minutes), "{minutes}");
}

#[test]
fn skipped_topics_are_erased_by_copying_also_across_a_restore() {
    for is_restored in [false, true] {
        let mut node = partitioned(999);
        node.verifies = false;
        // More than one entry can copy.
        for _ in 0..12 {
            node.batch(&[put("a", &"x".repeat(LARGE)).into(), put("secret", "x").into()]);
        }
        let before = versions(&mut node, "a");
        node.batch(&[roomy(&["secret"], 999)]);
        node.items(&[Item::TrimHistories]);
        assert!(history(&node).partitions.copy.is_some() && versions(&mut node, "a") == before);
        node.checkpoint();
        match is_restored {
            true => node.restore(),
            false => node.state = open(&node.store),
        }
        trim(&mut node);
        assert!(versions(&mut node, "a") == before);
        assert_eq!(stored_keys(&mut node).len(), 11);
        assert_eq!(node.state.snapshot().full_digest().unwrap(), node.state.digest());
    }
}

/// A checkpoint has written its partitions, and the node has crashed before the rest.
#[test]
fn rows_of_a_lost_checkpoint_are_unseen_until_their_entries_are_applied_again() {
    let late = |timestamp_us| Put {
        timestamp_us: Some(timestamp_us),
        ..put("a", "late")
    };
    let run = |node: &mut Harness| {
        let (outcomes, _) = node.batch(&[late(5).into(), late(5).into(), put("a", "9").into(), delete("a").into()]);
        node.batch(&[roomy(&["b"], 999)]);
        trim(node);
        (outcomes, versions(node, "a"), node.state.position())
    };
    let [mut lost, mut crashed] = [(); 2].map(|()| {
        let mut node = partitioned(999);
        write(&mut node, "a", 0..3);
        write(&mut node, "b", 0..3);
        node.checkpoint();
        node
    });
    let before = versions(&mut crashed, "a");
    let mut ahead = partitioned(999);
    write(&mut ahead, "a", 0..3);
    write(&mut ahead, "b", 0..3);
    ahead.batch(&[late(5).into(), put("a", "9").into(), delete("a").into()]);
    let expected = run(&mut lost);
    for node in [&mut ahead, &mut lost] {
        let mut rows = node.state.freeze().to_batch();
        rows.retain(|(key, _)| PartitionId::of_key(key).is_some());
        crashed.store.write(rows).unwrap();
    }
    crashed.state = open(&crashed.store);
    assert_eq!(versions(&mut crashed, "a"), before);
    verify_image(&mut crashed.state, 200);
    assert_eq!(run(&mut crashed), expected);
}

#[test]
fn a_store_with_partitions_alone_is_empty() {
    let mut node = partitioned(999);
    write(&mut node, "a", 0..3);
    let mut rows = node.state.freeze().to_batch();
    rows.retain(|(key, _)| PartitionId::of_key(key).is_some());
    node.store.write(rows).unwrap();
    assert_eq!(open(&node.store).applied(), None);
}
