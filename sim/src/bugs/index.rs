//! Planted bugs of the checkpoints of indexes. `crates/index/src/format.rs` describes the keys.

use banyan_core::store::{Direction, Store, WriteBatch};
use bytes::Bytes;

const POSITION: u8 = 0;
const ROW: u8 = 2;
/// A kind that indexes do not use: a key of the last checkpoint, with its former value.
const UNDO: u8 = 0xFF;

/// Keeps the rows that `batch` removes. They get another emission number, because an index asserts that a new row does not exist.
pub(super) fn keep_removed_rows(store: &dyn Store, mut batch: WriteBatch) -> WriteBatch {
    let removed = batch.iter().filter(|(key, value)| key[0] == ROW && value.is_none());
    let kept: Vec<_> = removed
        .map(|(key, _)| ([&key[..key.len() - 1], &[0xFF]].concat().into(), stored(store, key)))
        .collect();
    batch.extend(kept);
    batch.sort();
    batch.dedup_by(|one, other| one.0 == other.0);
    batch
}

/// The batches that let [`lose_last_rows`] undo all of `batch` but its position.
pub(super) fn with_undo(store: &dyn Store, batch: WriteBatch) -> Vec<WriteBatch> {
    let outdated = undo_rows(store).into_iter().map(|(key, _)| (key, None));
    let rows = batch.iter().filter(|(key, _)| key[0] != POSITION);
    let undo = rows.map(|(key, _)| {
        (
            [&[UNDO], &key[..]].concat().into(),
            Some(stored(store, key).unwrap_or_default()),
        )
    });
    vec![outdated.collect(), undo.collect(), batch]
}

/// Leaves the position of the last checkpoint with the rows of the one before.
pub(super) fn lose_last_rows(store: &dyn Store) {
    let former = undo_rows(store)
        .into_iter()
        .map(|(key, value)| (key.slice(1..), (!value.is_empty()).then_some(value)));
    store.write(former.collect()).expect("writes to memory do not fail");
}

fn undo_rows(store: &dyn Store) -> Vec<(Bytes, Bytes)> {
    store
        .snapshot()
        .range(&[UNDO], None, Direction::Ascending)
        .flatten()
        .collect()
}

fn stored(store: &dyn Store, key: &[u8]) -> Option<Bytes> {
    store.get(key).expect("memory can be read")
}
