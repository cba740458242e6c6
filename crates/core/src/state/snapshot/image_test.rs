//! The contents of an image, and rows that are refused.

use bytes::Bytes;

use crate::command::{BatchId, Connect, Item, Operation, Put};
use crate::keyspace::KeyKind;
use crate::state::testing::*;
use crate::state::*;

/// A state with rows of every kind: topics, one that expires, tombstones, sessions, a group, a stored message.
fn everything() -> Harness {
    let mut harness = Harness::new();
    for (name, payload) in [("a", "1"), ("a/b", "2"), ("a/b/c", "3"), ("b", "4"), ("gone", "5")] {
        harness.run(put(name, payload));
    }
    harness.checkpoint();
    harness.run(Put {
        expiry_s: Some(60),
        ..put("a/b", "later")
    });
    harness.run(delete("gone"));
    harness.run(delete("b"));
    let reader = harness.connect("reader", true, 3600);
    harness.subscribe(reader, "a/#", 1);
    harness.subscribe(reader, "$share/g/b/#", 1);
    harness.leave(reader);
    harness.run(put("a", "kept"));
    harness.run(put("a", "latest"));
    harness.run(event("b/event"));
    harness
}

#[test]
fn an_image_is_the_whole_state() {
    let mut harness = everything();
    let snapshot = harness.state.snapshot();
    assert!(snapshot.message_count > 0 && snapshot.tombstone_count == 2 && snapshot.session_count() == 1);
    for chunk_bytes in [1, 100, 1 << 20] {
        verify_image(&mut harness.state, chunk_bytes);
    }
    harness.checkpoint();
    verify_image(&mut harness.state, 100);
}

/// Its `banyanctl snapshot save` refuses rows of other kinds.
#[test]
fn waiting_messages_have_only_kinds_that_version_0_1_knows() {
    let snapshot = everything().state.snapshot();
    assert!(snapshot.largest_backlogs().len() > 0);
    for (key, _) in snapshot.image_after(None, usize::MAX).unwrap() {
        assert!(matches!(key[0], 0x02 | 0x08 | 0x10 | 0x11 | 0x20..=0x24), "{key:?}");
    }
}

#[test]
fn data_digest_ignores_origins_and_sessions() {
    let mut harness = everything();
    let before = harness.state.snapshot();
    harness.items(&[Item::OpenOrigin { node_id: 99, nonce: 7 }]);
    harness.connect("another", true, 60);
    let after = harness.state.snapshot();
    assert_eq!(after.data_digest(), before.data_digest());
    assert_ne!(after.topics_digest, before.topics_digest);
    assert_ne!(after.digest(), before.digest());
    harness.run(put("a", "changed"));
    assert_ne!(harness.state.snapshot().data_digest(), before.data_digest());
}

#[test]
fn a_subtree_is_a_state_of_its_own() {
    let mut harness = everything();
    let snapshot = harness.state.snapshot();
    let (lower, upper) = crate::keyspace::subtree_range(&topic("a"));
    let inside = |key: &Bytes| match KeyKind::of_key(key) {
        Some(KeyKind::Topic) => key[..] >= lower[..] && key[..] < upper[..],
        _ => false,
    };
    let (mut sum, mut batch) = (ImageSum::default(), Vec::new());
    for (key, value) in snapshot.image_after(None, usize::MAX).unwrap() {
        if inside(&key) {
            sum.add(&key, &value).unwrap();
            push_indexed(key, value, &mut batch).unwrap();
        }
    }
    let position = sum.position_of_data(snapshot.position());
    let mut state = founded(batch, position);
    assert_eq!((state.topic_count(), state.revision()), (3, harness.state.revision()));
    let read = state.snapshot();
    assert_eq!(read.get(&topic("a")).unwrap(), snapshot.get(&topic("a")).unwrap());
    assert_eq!((read.get(&topic("b")).unwrap(), read.session_count()), (None, 0));
    // The restored state continues like any other.
    let connect = Connect {
        client_id: Bytes::from_static(b"reader"),
        clean_start: false,
        expiry_s: 60,
        will: None,
        credential: None,
        reads: 0,
    };
    let item = Item::OpenOrigin { node_id: 1, nonce: 1 };
    state.apply(next_id(&state), &entry(START_US, &[item])).unwrap();
    let id = BatchId {
        node_id: 1,
        incarnation: 1,
        sequence: 1,
    };
    let batch = command_batch(id, u64::MAX, &[Operation::from(connect).into()]);
    let item = Item::Batch(batch);
    state.apply(next_id(&state), &entry(START_US, &[item])).unwrap();
    verify(&mut state);
    assert_eq!(state.snapshot().session_count(), 1);
}

#[test]
fn invalid_images_are_refused() {
    let snapshot = everything().state.snapshot();
    let rows = snapshot.image_after(None, usize::MAX).unwrap();
    let sum_of = |rows: &[(Bytes, Bytes)]| {
        let mut sum = ImageSum::default();
        rows.iter().try_for_each(|(key, value)| sum.add(key, value))?;
        sum.check(snapshot.position())
    };
    assert_eq!(sum_of(&rows), Ok(()));
    for missing in 0..rows.len() {
        let mut fewer = rows.clone();
        let (key, value) = fewer.remove(missing);
        assert!(sum_of(&fewer).is_err(), "without row {missing}");
        fewer.push((key, value));
        assert!(missing + 1 == rows.len() || sum_of(&fewer) == Err(ImageError::Order));
        let mut other = rows.clone();
        other[missing].1 = [&rows[missing].1[..], b"x"].concat().into();
        assert!(sum_of(&other).is_err(), "row {missing} changed");
    }
    for kind in [0x00, 0x01, 0x12, 0x13, 0x14, 0x7F] {
        let row = (Bytes::from(vec![kind, 1]), Bytes::new());
        assert_eq!(sum_of(&[row]), Err(ImageError::Kind(kind)));
    }
}
