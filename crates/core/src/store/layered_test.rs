//! The layered map compared with an ordinary map: every operation, both directions, and unchanged snapshots.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::store::Replacement;
use crate::store::ordered_row::{PACKED_BYTES_MAX, PACKED_OVERHEAD_BYTES};

type Model = BTreeMap<Bytes, Bytes>;

fn key(number: u8) -> Bytes {
    // Keys of different lengths, so that some are prefixes of others.
    Bytes::from(match number % 3 {
        0 => vec![number / 3],
        1 => vec![number / 3, 0],
        _ => vec![number / 3, 0, 1],
    })
}

fn value(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn rows(snapshot: &dyn StoreSnapshot, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> Vec<(Bytes, Bytes)> {
    snapshot.range(lower, upper, direction).map(Result::unwrap).collect()
}

fn expected(model: &Model, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> Vec<(Bytes, Bytes)> {
    let inside = |key: &Bytes| key[..] >= *lower && upper.is_none_or(|upper| key[..] < *upper);
    let mut rows: Vec<_> = model
        .iter()
        .filter(|(key, _)| inside(key))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    if direction == Direction::Descending {
        rows.reverse();
    }
    rows
}

/// The value of `active_bytes`, computed from scratch.
fn counted_bytes<N>(layered: &Layered<N>) -> usize {
    let keys: Vec<_> = (0..40).map(key).collect();
    let hot = layered.hot.rows().iter();
    let ordered = Layer::Ordered(layered.ordered.clone());
    let sealed = &layered.below[..layered.below.len() - layered.frozen_count.unwrap_or(0)];
    // By key, because a range would sort.
    let in_layers = (sealed.iter().chain([&ordered]))
        .flat_map(|layer| keys.iter().filter_map(|key| layer.get(key, hash_of_key(key))));
    let bytes = |row| match row {
        LayerRow::Ordered(row) => row.bytes(),
        LayerRow::Hot(row) => hot_bytes(&row.key, row.value.as_ref()),
        LayerRow::Strip(_) | LayerRow::Run(_) => 0,
    };
    let strip_bytes = sealed.iter().map(|layer| match layer {
        Layer::Strips(strips) => strips.bytes(),
        _ => 0,
    });
    let row_bytes = in_layers.chain(hot.map(LayerRow::Hot)).map(bytes);
    let run_bytes = layered.open_run.bytes() + layered.runs.counted_bytes();
    row_bytes.chain(strip_bytes).sum::<usize>() + layered.strips.bytes() + run_bytes
}

/// The note of a row is its value, so that tests can compare it.
fn layered() -> Layered<Bytes> {
    let mut layered = Layered::new(Arc::new(MemoryStore::new()));
    layered.cache_notes(1 << 20);
    layered
}

fn put_hot(layered: &mut Layered<Bytes>, key: Bytes, value: Bytes) -> Bytes {
    let hash = hash_of_key(&key);
    layered.put_hot(key, hash, value.clone(), value)
}

fn note(layered: &Layered<Bytes>, key: &Bytes) -> Option<Bytes> {
    layered.note(key, hash_of_key(key)).cloned()
}

#[test]
fn the_uppermost_layer_decides() {
    let mut layered = layered();
    for (number, text) in [(0, "base"), (3, "base"), (6, "base"), (9, "base")] {
        layered.put(&key(number), value(text));
    }
    let batch = layered.freeze().to_batch();
    layered.base().write(batch).unwrap();
    layered.thaw();
    layered.put(&key(3), value("frozen"));
    layered.delete(&key(6));
    layered.put(&key(9), value("frozen"));
    layered.freeze();
    layered.put(&key(6), value("active"));
    layered.delete(&key(9));
    let expected = [
        (key(0), value("base")),
        (key(3), value("frozen")),
        (key(6), value("active")),
    ];
    assert_eq!(rows(&layered.snapshot(), &[], None, Direction::Ascending), expected);
    assert_eq!(layered.get(&key(9)).unwrap(), None);
    assert_eq!(layered.get(&key(6)).unwrap(), Some(value("active")));
}

#[test]
fn hot_rows_are_above_the_ordered_ones_until_a_snapshot_folds_them() {
    let mut layered = layered();
    layered.put(&key(0), value("ordered"));
    put_hot(&mut layered, key(0), value("hot"));
    put_hot(&mut layered, key(3), value("hot"));
    assert_eq!(layered.get(&key(0)).unwrap(), Some(value("hot")));
    assert_eq!(note(&layered, &key(0)), Some(value("hot")));
    let settled = layered.settled_snapshot();
    assert_eq!(
        rows(&settled, &[], None, Direction::Ascending),
        [(key(0), value("ordered"))]
    );
    let expected = [(key(0), value("hot")), (key(3), value("hot"))];
    assert_eq!(rows(&layered.snapshot(), &[], None, Direction::Ascending), expected);
    assert!(layered.hot.rows().is_empty());
    put_hot(&mut layered, key(0), value("hotter"));
    layered.put(&key(0), value("put"));
    assert_eq!(note(&layered, &key(0)), None, "a row written by `put` has no note");
    put_hot(&mut layered, key(3), value("hotter"));
    layered.delete(&key(3));
    assert_eq!(
        rows(&layered.snapshot(), &[], None, Direction::Ascending),
        [(key(0), value("put"))]
    );
}

#[test]
fn a_note_outlasts_snapshots_and_checkpoints_but_not_its_value() {
    let mut layered = layered();
    for number in 0..4 {
        put_hot(&mut layered, key(number), value("old"));
    }
    let batch = layered.freeze().to_batch();
    layered.base().write(batch).unwrap();
    layered.thaw();
    layered.delete(&key(1));
    put_hot(&mut layered, key(2), value("between"));
    put_hot(&mut layered, key(2), value("new"));
    put_hot(&mut layered, key(3), value("new"));
    layered.delete(&key(3));
    let expected = [Some(value("old")), None, Some(value("new")), None];
    assert_eq!([0, 1, 2, 3].map(|number| note(&layered, &key(number))), expected);
    layered.snapshot();
    assert_eq!([0, 1, 2, 3].map(|number| note(&layered, &key(number))), expected);
}

#[test]
fn only_rows_that_are_written_again_take_their_notes_out_of_the_cache() {
    let mut layered = layered();
    for number in [0, 1, 2, 1] {
        put_hot(&mut layered, key(number), value("x"));
    }
    assert_eq!((layered.hot_note_count, layered.notes.count()), (1, 2));
    layered.snapshot();
    assert_eq!((layered.hot_note_count, layered.notes.count()), (0, 3));
}

#[test]
fn a_hot_key_is_kept_once() {
    let mut layered = layered();
    let first = put_hot(&mut layered, key(1), value("x"));
    let second = put_hot(&mut layered, key(1), value("y"));
    assert_eq!(first.as_ptr(), second.as_ptr());
}

#[test]
fn many_hot_rows_are_sorted_only_by_a_range_that_may_contain_them() {
    let mut layered = layered();
    let key = |number: usize| Bytes::from([&[5][..], &number.to_be_bytes()].concat());
    let count = HOT_LIMITS.folded + 1;
    for number in (0..count).rev() {
        put_hot(&mut layered, key(number), value("x"));
    }
    let (snapshot, other) = (layered.snapshot(), layered.snapshot());
    assert_eq!(snapshot.get(&key(7)).unwrap(), Some(value("x")));
    assert_eq!(rows(&snapshot, &[4], Some(&key(0)), Direction::Ascending), []);
    assert_eq!(rows(&snapshot, &key(count), None, Direction::Ascending), []);
    assert!(snapshot.may_block(), "nothing is sorted yet");
    let keys = rows(&snapshot, &[5], None, Direction::Ascending).into_iter();
    assert!(keys.map(|(key, _)| key).eq((0..count).map(key)));
    assert!(!other.may_block(), "all views share the order");
    (0..count).for_each(|number| drop(put_hot(&mut layered, key(number), value("y"))));
    assert!(!layered.sorted_snapshot().may_block());
}

#[test]
fn appended_rows_that_come_and_go_are_not_written() {
    let mut layered = layered();
    for number in 0..9 {
        layered.append(&key(number), RowState::New, b"x");
    }
    layered.append(&key(0), RowState::Removed, b"");
    layered.close_run();
    layered.append(&key(1), RowState::Removed, b"");
    layered.append(&key(20), RowState::Removed, b"");
    layered.append(&key(20), RowState::New, b"x");
    layered.append(&key(20), RowState::Removed, b"");
    layered.merge_runs();
    let kept = (2..9).map(|number| (key(number), Some(value("x"))));
    let expected = Vec::from_iter(kept.chain([(key(20), None)]));
    assert_eq!(layered.freeze().to_batch(), expected);
}

#[test]
fn runs_stay_few_with_a_snapshot_after_each_row_and_small_without() {
    let mut layered = layered();
    let mut append = |numbers: std::ops::Range<u32>, value: &[u8], has_snapshots: bool| {
        for number in numbers {
            layered.append(&number.reverse_bits().to_be_bytes(), RowState::New, value);
            has_snapshots.then(|| layered.snapshot());
        }
        (layered.runs.within(&[], None).len(), layered.active_bytes())
    };
    assert!(append(0..1_000, b"", true).0 <= 10);
    let (count, bytes) = append(1_000..1_500, &[0; 40_000], false);
    assert!((bytes / MERGED_BYTES_MAX + 1..=2 * bytes / MERGED_BYTES_MAX + 10).contains(&count));
}

#[test]
fn many_sealed_layers_call_for_a_checkpoint() {
    let mut layered = layered();
    layered.limits.folded = 0;
    for _ in 0..SEALED_LAYERS_MANY {
        assert!(!layered.has_many_layers());
        put_hot(&mut layered, key(0), value("x"));
        layered.snapshot();
    }
    assert!(layered.has_many_layers());
    layered.freeze();
    assert!(!layered.has_many_layers());
}

#[test]
fn a_full_table_of_hot_rows_is_sealed() {
    let mut layered = layered();
    layered.limits.rows = 2;
    for number in [0, 1, 0, 2] {
        put_hot(&mut layered, key(number), value("x"));
    }
    assert_eq!((layered.hot.rows().len(), layered.below.len()), (1, 1));
    assert_eq!(layered.freeze().to_batch().len(), 3);
}

#[test]
fn rows_deleted_before_the_next_checkpoint_are_not_written() {
    let mut layered = layered();
    layered.put_new(&key(0), value("short"));
    layered.put_new(&key(3), value("long"));
    assert_eq!(layered.get(&key(0)).unwrap(), Some(value("short")));
    layered.delete(&key(0));
    assert_eq!(layered.get(&key(0)).unwrap(), None);
    assert_eq!(layered.freeze().to_batch(), [(key(3), Some(value("long")))]);
    // The checkpoint in progress contains the row, so its deletion must be written too, even if the row is written
    // again.
    layered.delete(&key(3));
    layered.put_new(&key(3), value("again"));
    layered.delete(&key(3));
    layered.base().write(vec![(key(3), Some(value("long")))]).unwrap();
    layered.thaw();
    assert_eq!(layered.freeze().to_batch(), [(key(3), None)]);
}

#[test]
fn delete_old_leaves_a_removal_unless_the_row_is_new() {
    let mut layered = layered();
    layered.put_new(&key(0), value("new"));
    layered.put(&key(3), value("changed"));
    for number in [0, 3, 3] {
        layered.delete_old(&key(number));
    }
    assert_eq!(layered.active_bytes(), key(3).len() + PACKED_OVERHEAD_BYTES);
    assert_eq!(layered.freeze().to_batch(), [(key(3), None)]);
}

#[test]
fn byte_count_matches_the_rows() {
    let mut layered = layered();
    layered.put(&key(0), value("12345"));
    assert_eq!(layered.active_bytes(), 1 + 5 + PACKED_OVERHEAD_BYTES);
    layered.put(&key(0), value("1"));
    assert_eq!(layered.active_bytes(), 1 + 1 + PACKED_OVERHEAD_BYTES);
    layered.delete(&key(0));
    assert_eq!(layered.active_bytes(), 1 + PACKED_OVERHEAD_BYTES);
    assert_eq!(layered.freeze().bytes(), 1 + PACKED_OVERHEAD_BYTES);
    assert_eq!(layered.active_bytes(), 0);
}

#[test]
fn replaced_large_values_count_while_the_tree_holds_them() {
    let mut layered = layered();
    let values: Vec<_> = (0..200).map(|_| Bytes::from(vec![0; 100 * PACKED_BYTES_MAX])).collect();
    (0..200).for_each(|number| layered.put(&key(number), values[usize::from(number)].clone()));
    (0..200).for_each(|number| layered.put(&key(number), Bytes::new()));
    let held = values.iter().filter(|value| !value.is_unique()).count();
    assert!((1..50).contains(&held), "{held}");
    assert_eq!(layered.active_bytes() / values[0].len(), held);
}

#[test]
fn a_new_row_stays_new_when_it_is_changed() {
    let mut layered = layered();
    layered.put_new(&key(0), value("first"));
    layered.put(&key(0), value("second"));
    assert_eq!(layered.get(&key(0)).unwrap(), Some(value("second")));
    layered.delete(&key(0));
    assert_eq!(layered.freeze().to_batch(), []);
}

/// Rows with these numbers, which must give keys of one length.
fn strip(numbers: &[u8], content: u8) -> Strip {
    let rows = numbers
        .iter()
        .flat_map(|number| [&key(*number)[..], &[content]].concat());
    Strip::new(&rows.collect::<Vec<_>>(), key(numbers[0]).len(), 1)
}

#[test]
fn rows_deleted_from_the_front_of_a_strip_are_not_written() {
    let mut layered = layered();
    layered.put_strip(strip(&[0, 3, 6, 9], b'x'));
    assert!(layered.ordered.is_empty());
    [0, 3, 9].iter().for_each(|number| layered.delete(&key(*number)));
    let expected = [(key(6), Some(value("x"))), (key(9), None)];
    assert_eq!(layered.freeze().to_batch(), expected);
    layered.put_strip(strip(&[12, 15, 18, 21], b'x'));
    [12, 15, 18, 21].iter().for_each(|number| layered.delete(&key(*number)));
    assert_eq!(layered.active_bytes(), 0);
}

#[test]
#[should_panic(expected = "already frozen")]
fn only_one_layer_is_frozen() {
    let mut layered = layered();
    layered.freeze();
    layered.freeze();
}

#[test]
fn nothing_follows_an_error_of_the_base() {
    struct Failing;
    impl StoreSnapshot for Failing {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
            Err(StoreError(String::from("lost")))
        }
        fn range<'a>(&'a self, _: &[u8], _: Option<&[u8]>, _: Direction) -> RangeIter<'a> {
            let failure = std::iter::once(Err(StoreError(String::from("lost"))));
            Box::new(std::iter::once(Ok((key(3), Bytes::new()))).chain(failure))
        }
    }
    let mut layered = layered();
    for number in [0, 6, 9] {
        layered.put(&key(number), Bytes::new());
    }
    let snapshot = LayeredSnapshot {
        base: Arc::new(Failing),
        ..layered.snapshot()
    };
    let keys: Vec<_> = snapshot
        .range(&[], None, Direction::Ascending)
        .map(|row| row.map(|(key, _)| key))
        .collect();
    assert_eq!(keys, [Ok(key(0)), Ok(key(3)), Err(StoreError(String::from("lost")))]);
}

/// A panic would prevent the repair of the store.
#[test]
fn new_keys_are_written_over_a_damaged_base() {
    struct Damaged;
    impl Store for Damaged {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
            Err(StoreError(String::from("damaged")))
        }
        fn snapshot(&self) -> Arc<dyn StoreSnapshot> {
            MemoryStore::new().snapshot()
        }
        fn write(&self, _: WriteBatch) -> Result<(), StoreError> {
            unreachable!("no checkpoint")
        }
        fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
            unreachable!("no snapshot")
        }
    }
    let mut layered = Layered::<Bytes>::new(Arc::new(Damaged));
    layered.put_new(&key(0), value("put"));
    layered.append(&key(1), RowState::New, b"appended");
    assert_eq!(layered.get(&key(0)), Ok(Some(value("put"))));
    assert_eq!(layered.get(&key(1)), Ok(Some(value("appended"))));
}

/// One step of the model test.
#[derive(Debug, Clone)]
enum Step {
    Put(u8, u8),
    PutHot(u8, u8),
    /// Puts a value if the key has none.
    PutNew(u8, u8),
    PutStrip(u8, usize, u8),
    Delete(u8),
    /// Appends a value, or a removal, of a key that no other step writes.
    Append(u8, Option<u8>),
    Freeze,
    Write,
    Thaw,
    Snapshot,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0..40_u8, any::<u8>()).prop_map(|(key, value)| Step::Put(key, value)),
        8 => (0..40_u8, any::<u8>()).prop_map(|(key, value)| Step::PutHot(key, value)),
        8 => (0..40_u8, any::<u8>()).prop_map(|(key, value)| Step::PutNew(key, value)),
        8 => (0..40_u8).prop_map(Step::Delete),
        6 => (0..40_u8, 1..7_usize, any::<u8>()).prop_map(|(key, count, value)| Step::PutStrip(key, count, value)),
        16 => (40..52_u8, any::<Option<u8>>()).prop_map(|(key, value)| Step::Append(key, value)),
        1 => Just(Step::Freeze),
        1 => Just(Step::Write),
        1 => Just(Step::Thaw),
        2 => Just(Step::Snapshot),
    ];
    prop::collection::vec(step, 0..120)
}

proptest! {
    #[test]
    fn behaves_as_one_map(
        steps in steps(),
        bounds in prop::collection::vec((0..56_u8, prop::option::of(0..56_u8)), 1..6),
        notes_bytes_max in 0..2000_usize,
        (folded, hot_rows) in (0..8_usize, 1..12_usize),
        merged_bytes_max in 0..600_usize,
    ) {
        let store = MemoryStore::new();
        let mut layered = Layered::<Bytes>::new(Arc::new(store.clone()));
        layered.cache_notes(notes_bytes_max);
        layered.limits = HotLimits { folded, rows: hot_rows };
        layered.merge_runs_up_to(merged_bytes_max);
        let mut model = Model::new();
        let mut frozen: Option<(FrozenLayer, Model)> = None;
        let mut written = false;
        let mut snapshots = vec![(layered.snapshot(), model.clone())];
        for step in steps {
            match step {
                Step::Put(number, content) => {
                    layered.put(&key(number), Bytes::from(vec![content; usize::from(content % 5)]));
                    model.insert(key(number), Bytes::from(vec![content; usize::from(content % 5)]));
                }
                Step::PutHot(number, content) => {
                    put_hot(&mut layered, key(number), Bytes::from(vec![content; usize::from(content % 5)]));
                    model.insert(key(number), Bytes::from(vec![content; usize::from(content % 5)]));
                }
                Step::PutNew(number, content) if !model.contains_key(&key(number)) => {
                    layered.put_new(&key(number), Bytes::from(vec![content; usize::from(content % 5)]));
                    model.insert(key(number), Bytes::from(vec![content; usize::from(content % 5)]));
                }
                Step::PutStrip(first, count, content) => {
                    let is_new = |number: &u8| {
                        let key = key(*number);
                        !model.contains_key(&key) && !layered.is_hot_or_noted(&key, hash_of_key(&key))
                    };
                    let mut numbers: Vec<_> = (first..40).step_by(3).filter(is_new).take(count).collect();
                    if content % 8 == 0 {
                        numbers.reverse();
                    }
                    if !numbers.is_empty() {
                        layered.put_strip(strip(&numbers, content));
                    }
                    model.extend(numbers.iter().map(|number| (key(*number), Bytes::from(vec![content]))));
                }
                Step::Delete(number) if number % 2 == 0 && !layered.is_hot_or_noted(&key(number), hash_of_key(&key(number))) => {
                    layered.delete_old(&key(number));
                    model.remove(&key(number));
                }
                Step::Delete(number) => {
                    layered.delete(&key(number));
                    model.remove(&key(number));
                }
                Step::Append(number, Some(content)) => {
                    let is_new = model.insert(key(number), Bytes::from(vec![content])).is_none() && content % 4 > 0;
                    layered.append(&key(number), if is_new { RowState::New } else { RowState::Value }, &[content]);
                }
                Step::Append(number, None) => {
                    layered.append(&key(number), RowState::Removed, &[]);
                    model.remove(&key(number));
                }
                Step::Freeze if !layered.is_frozen() => {
                    frozen = Some((layered.freeze(), model.clone()));
                    written = false;
                }
                Step::Write => if let Some((layer, at)) = &frozen {
                    store.write(layer.to_batch()).unwrap();
                    written = true;
                    // The checkpoint alone contains the state at the moment of the freeze.
                    prop_assert_eq!(
                        rows(&*store.snapshot(), &[], None, Direction::Ascending),
                        expected(at, &[], None, Direction::Ascending)
                    );
                },
                Step::Thaw if written => {
                    layered.thaw();
                    frozen = None;
                    written = false;
                }
                Step::Snapshot => snapshots.push((layered.snapshot(), model.clone())),
                _ => {}
            }
            prop_assert_eq!(layered.is_frozen(), frozen.is_some());
            prop_assert_eq!(layered.active_bytes(), counted_bytes(&layered));
            let noted = (0..40).filter_map(|number| note(&layered, &key(number)));
            prop_assert_eq!(layered.note_count(), noted.count());
            for number in 0..52 {
                let noted = note(&layered, &key(number));
                prop_assert_eq!(layered.get(&key(number)).unwrap(), model.get(&key(number)).cloned());
                prop_assert!(noted.is_none() || noted.as_ref() == model.get(&key(number)));
            }
        }
        snapshots.push((layered.snapshot(), model.clone()));
        for (snapshot, model) in &snapshots {
            for number in 0..56 {
                prop_assert_eq!(snapshot.get(&key(number)).unwrap(), model.get(&key(number)).cloned());
            }
            for direction in [Direction::Ascending, Direction::Descending] {
                for (lower, upper) in &bounds {
                    let (lower, upper) = (key(*lower), upper.map(key));
                    prop_assert_eq!(
                        rows(snapshot, &lower, upper.as_deref(), direction),
                        expected(model, &lower, upper.as_deref(), direction)
                    );
                }
                prop_assert_eq!(rows(snapshot, &[], None, direction), expected(model, &[], None, direction));
            }
        }
    }
}

#[test]
fn lookups_and_the_rows_taken_from_ranges_are_counted() {
    let mut layered = layered();
    (0..9).for_each(|number| layered.put(&key(number), value("x")));
    let in_layer = layered.snapshot();
    let batch = layered.freeze().to_batch();
    layered.base().write(batch).unwrap();
    layered.thaw();
    for snapshot in [in_layer, layered.snapshot()] {
        let before = snapshot.rows_read();
        assert_eq!(snapshot.get(&key(0)), layered.get(&key(0)));
        assert_eq!(snapshot.range(&[], None, Direction::Ascending).take(5).count(), 5);
        assert_eq!(snapshot.rows_read() - before, 7);
    }
}
