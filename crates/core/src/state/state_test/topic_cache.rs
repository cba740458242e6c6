//! The topic cache: the reads that it saves, and loading it after a start.

use std::assert_matches;

use super::*;

/// More than two chunks.
const TOPICS: u64 = 2_100;

/// A node that has just opened a store with the topics `t/0000` and following.
fn restarted(cache_bytes: usize) -> Harness {
    let mut node = Harness::new();
    node.verifies = false;
    let puts: Vec<Operation> = (0..TOPICS).map(|at| put(&format!("t/{at:04}"), "1").into()).collect();
    puts.chunks(256).for_each(|puts| drop(node.batch(puts)));
    node.checkpoint();
    node.state = open(&node.store);
    node.state.set_topic_cache_bytes(cache_bytes);
    node
}

fn finish(node: &mut Harness, mut next: Option<CacheLoad>) {
    while let Some(load) = next {
        next = node.state.continue_cache_load(load.read().unwrap());
    }
    verify(&mut node.state);
}

fn loaded(cache_bytes: usize) -> Harness {
    let mut node = restarted(cache_bytes);
    let first = node.state.begin_cache_load();
    finish(&mut node, first);
    node
}

#[test]
fn a_loaded_cache_saves_reads_and_changes_no_result() {
    let operations = [
        put("t/0000", "2").into(),
        put("new", "1").into(),
        delete("t/2099").into(),
    ];
    let [without, with] = [restarted(0), loaded(1 << 20)].map(|mut node| {
        let snapshot = node.state.rows.layer().settled_snapshot();
        let before = snapshot.rows_read();
        let (_, applied) = node.batch(&operations);
        (snapshot.rows_read() - before, applied, node.state.position())
    });
    assert_eq!((with.0 + 3, with.1, with.2), without);
}

#[test]
fn topics_that_change_during_the_load_are_not_cached_as_they_were() {
    for has_checkpoint in [false, true] {
        let mut node = restarted(1 << 20);
        let first = node.state.begin_cache_load().unwrap().read().unwrap();
        let changes = ["t/0001", "t/2001"].map(|text| put(text, "2").into());
        node.batch(&[changes, ["t/0002", "t/2002"].map(|text| delete(text).into())].concat());
        if has_checkpoint {
            node.checkpoint();
        }
        let next = node.state.continue_cache_load(first);
        finish(&mut node, next);
        assert_eq!(node.state.cached_topic_count(), TOPICS - 2);
    }
}

#[test]
fn a_cache_that_cannot_hold_all_topics_is_left_to_those_that_are_written() {
    let mut node = loaded(100_000);
    assert_eq!(node.state.cached_topic_count(), 0);
    let outcome = node.run(put("t/0000", "2"));
    assert_matches!(outcome, Outcome::Applied { created: false, .. });
    assert_eq!(node.state.cached_topic_count(), 1);
}

#[test]
fn a_history_reads_no_value_that_was_written_since_the_start() {
    let [without, with] = [0, 1 << 20].map(|cache_bytes| {
        let mut node = Harness::new();
        node.state.set_topic_cache_bytes(cache_bytes);
        node.batch(&[crate::state::history::history_test::define("h", "t/#", &[], 99).into()]);
        node.batch(&["t/a", "t/b", "other"].map(|text| put(text, "1").into()));
        node.batch(&[delete("t/b").into()]);
        assert_eq!(node.state.topics.cached_records().count(), usize::from(cache_bytes > 0));
        node.verifies = false;
        let snapshot = node.state.rows.layer().settled_snapshot();
        let before = snapshot.rows_read();
        node.batch(&[put("t/a", "2").into()]);
        (snapshot.rows_read() - before, node.state.position())
    });
    // The note, and the record.
    assert_eq!((with.0 + 2, with.1), without);
}

#[test]
fn large_values_are_known_while_they_exist_and_may_be_copied() {
    let (mut node, large) = (Harness::new(), "v".repeat(100_000));
    let known = |node: &Harness| {
        let values = node.state.copied_large_values()?;
        Some(["t/a", "t/b", "t/c"].map(|text| values.bytes_of(&topic(text)) / 100_000))
    };
    node.batch(&["t/a", "t/b", "t/c"].map(|text| put(text, &large).into()));
    assert_eq!(known(&node), None);
    node.batch(&[crate::state::history::history_test::define("h", "other/#", &[], 99).into()]);
    assert_eq!(known(&node), Some([1, 1, 1]));
    node.checkpoint();
    node.state = open(&node.store);
    let load = node.state.begin_cache_load();
    node.batch(&[put("t/a", "small").into()]);
    finish(&mut node, load);
    assert_eq!(known(&node), Some([0, 1, 1]));
    node.batch(&[put("t/b", "small").into(), delete("t/c").into()]);
    assert_eq!(known(&node), None);
}
