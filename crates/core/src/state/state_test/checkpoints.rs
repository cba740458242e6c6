//! Checkpoints, recovery and copies.

use std::assert_matches;

use super::*;

fn busy_node() -> Harness {
    let mut node = Harness::new();
    node.state
        .set_membership(next_id(&node.state), Bytes::from_static(b"members"));
    for (text, expiry_s) in [("a", None), ("a/b", Some(5)), ("c", None)] {
        node.run(Put {
            expiry_s,
            ..put(text, "1")
        });
    }
    node.run(delete("c"));
    node.run(event("x"));
    node
}

fn assert_same(one: &mut State, mut other: State) {
    let other = &mut other;
    assert_eq!(one.position(), other.position());
    assert_eq!(one.cluster.origins(), other.cluster.origins());
    assert_eq!(one.membership(), other.membership());
    assert_eq!(rows(one), rows(other));
    verify(other);
}

#[test]
fn an_empty_store_opens_as_the_empty_state() {
    let mut state = open(&MemoryStore::new());
    assert_eq!((state.applied(), state.revision(), state.log_time_us()), (None, 0, 0));
    assert_eq!((state.digest(), state.membership()), (Digest::default(), None));
    assert_eq!(
        (state.next_expiry_us(u64::MAX), state.compaction_due()),
        (Ok(None), Ok(false))
    );
}

#[test]
fn the_topic_cache_saves_reads_and_changes_no_result() {
    let [(mut without, reads_without), (with, reads_with)] = [0, 1 << 20].map(|bytes| {
        let mut node = Harness::new();
        node.state.set_topic_cache_bytes(bytes);
        node.batch(&[put("a", "1").into(), put("a/b", "1").into()]);
        node.checkpoint();
        let snapshot = node.state.rows.layer().settled_snapshot();
        let before = snapshot.rows_read();
        node.batch(&[put("a", "2").into(), delete("a/b").into()]);
        (node, snapshot.rows_read() - before)
    });
    assert_eq!(reads_with + 2, reads_without);
    assert_same(&mut without.state, with.state);
}

#[test]
fn a_checkpoint_restores_everything() {
    let mut node = busy_node();
    assert_eq!(
        open(&node.store).applied(),
        None,
        "nothing is written before the checkpoint"
    );
    node.checkpoint();
    assert_same(&mut node.state, open(&node.store));
    // Repeat from this state, in which most rows have not changed.
    node.run(put("a", "2"));
    node.checkpoint();
    assert_same(&mut node.state, open(&node.store));
}

#[test]
fn entries_are_applied_while_a_checkpoint_is_written() {
    let mut node = busy_node();
    let frozen = node.state.freeze();
    assert!(node.state.is_frozen());
    assert_eq!(frozen.applied, node.state.applied());
    let at_freeze = node.state.position();
    node.run(put("a", "2"));
    node.run(delete("a/b"));
    node.store.write(frozen.to_batch()).unwrap();
    assert_eq!(open(&node.store).position(), at_freeze);
    node.run(put("d", "3"));
    node.state.thaw();
    verify(&mut node.state);
    node.checkpoint();
    assert_same(&mut node.state, open(&node.store));
}

#[test]
fn rewriting_a_topic_leaves_its_positions_and_nothing_else() {
    let written = |count: usize, payload: &str| {
        let mut node = Harness::new();
        for _ in 0..count {
            node.run(put("a", payload));
        }
        node.state.active_bytes()
    };
    let (small, large) = ("x", "x".repeat(1000));
    assert_eq!(
        written(50, &large) - written(1, &large),
        written(50, small) - written(1, small)
    );
}

#[test]
fn a_checkpoint_removes_what_earlier_ones_wrote_about_changed_topics() {
    let mut node = busy_node();
    node.checkpoint();
    node.run(put("a", "2"));
    node.run(delete("a/b"));
    node.run(put("c", "the topic was deleted"));
    // This includes rows that are frozen and not written yet.
    let frozen = node.state.freeze();
    node.run(put("a", "3"));
    node.run(put("a/b", "back"));
    node.store.write(frozen.to_batch()).unwrap();
    verify_store(&node.store);
    node.state.thaw();
    verify(&mut node.state);
    node.checkpoint();
    assert_same(&mut node.state, open(&node.store));
}

#[test]
fn rows_without_a_position_are_refused() {
    let store = MemoryStore::new();
    store
        .write(vec![(Bytes::from_static(b"\x10a"), Some(Bytes::from_static(b"?")))])
        .unwrap();
    assert_eq!(State::open(Arc::new(store.clone())).unwrap_err(), OpenError::NoPosition);
    store
        .write(vec![(Bytes::from_static(&[1, 1]), Some(Bytes::from_static(b"?")))])
        .unwrap();
    assert_matches!(State::open(Arc::new(store)), Err(OpenError::Format(_)));
}
