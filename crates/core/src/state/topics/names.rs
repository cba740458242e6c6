//! Keeps the [index of names](crate::keyspace::name), and builds it for a state that has none.
//!
//! From its feature level on, every record and tombstone enters and leaves the index with its row. Rows of a lower level, or from a
//! backup, are added by the leader's housekeeping, in key order. Reads use the index once that is done.

use std::sync::Arc;

use bytes::Bytes;

use super::Topics;
use crate::keyspace::KeyKind;
use crate::keyspace::meta::NAMES_KEY;
use crate::keyspace::name::NameList;
use crate::keyspace::name_search::NameIndex;
use crate::keyspace::topic::STORED_SEPARATOR;
use crate::state::former::HAS_NAMES;
use crate::state::rows::{ROW_WORK, Rows, SMALL_WORK};
use crate::state::{ApplyError, State, StateSnapshot};
use crate::store::{Direction, LayeredSnapshot, RowState, StoreError, StoreSnapshot};

/// The first key whose name may be missing from the index; `None` if the index is complete.
pub(super) fn read_unindexed(snapshot: &dyn StoreSnapshot) -> Result<Option<Bytes>, StoreError> {
    let next = snapshot
        .get(&NAMES_KEY)?
        .unwrap_or(Bytes::from_static(&[KeyKind::Topic as u8]));
    Ok(Some(next).filter(|next| !next.is_empty()))
}

/// The work of adding or removing a record or tombstone, without its value.
pub(in crate::state) fn name_work(topic_bytes: usize, level_count: usize) -> usize {
    ROW_WORK + (NameList::count_of(topic_bytes, level_count) + 2) * (topic_bytes + SMALL_WORK)
}

impl Topics {
    /// See [`State::names_due`].
    fn names_due(&self, rows: &Rows) -> bool {
        rows.level() >= HAS_NAMES && self.unindexed.is_some()
    }

    /// Completes the index at once if the level permits and there is nothing to add.
    pub(in crate::state) fn begin_names(&mut self, rows: &mut Rows) {
        if self.names_due(rows) && self.topic_count + self.tombstone_count == 0 {
            self.set_unindexed(rows, None);
        }
    }

    /// Adds the next records and tombstones.
    pub(in crate::state) fn index_names(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        let Some(lower) = self.unindexed.clone().filter(|_| self.names_due(rows)) else {
            return Ok(());
        };
        let (snapshot, (_, upper)) = (rows.sorted_snapshot(), KeyKind::Tombstone.range());
        for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            if rows.is_item_full() {
                self.set_unindexed(rows, Some(Bytes::copy_from_slice(&key)));
                return Ok(());
            }
            let kind = KeyKind::of_key(&key).expect("the range has records and tombstones");
            index_name(rows, kind, &key[1..], true);
            rows.add_work(value.len());
        }
        self.set_unindexed(rows, None);
        Ok(())
    }

    fn set_unindexed(&mut self, rows: &mut Rows, next: Option<Bytes>) {
        rows.put_undigested(&NAMES_KEY, next.clone().unwrap_or_default());
        self.unindexed = next;
    }

    /// The index in `rows`, a snapshot of the current state, if it is complete.
    pub(super) fn names_in(&self, rows: &Arc<LayeredSnapshot>) -> Option<NameIndex> {
        self.unindexed.is_none().then(|| NameIndex {
            rows: rows.clone(),
            with_deleted: false,
        })
    }
}

impl State {
    /// Whether an [`IndexNames`](crate::command::Item::IndexNames) has work.
    #[must_use]
    pub fn names_due(&self) -> bool {
        self.topics.names_due(&self.rows)
    }
}

impl StateSnapshot {
    /// Whether reads use the index of names.
    #[must_use]
    pub const fn has_names(&self) -> bool {
        self.has_names
    }

    pub(in crate::state) fn names(&self, with_deleted: bool) -> Option<NameIndex> {
        self.has_names.then(|| NameIndex {
            rows: Arc::new(self.store.clone()),
            with_deleted,
        })
    }
}

/// Adds or removes the name of a stored topic whose row has the kind `row`.
pub(super) fn index_name(rows: &mut Rows, row: KeyKind, stored_topic: &[u8], is_present: bool) {
    if rows.level() < HAS_NAMES {
        return;
    }
    let state = if is_present { RowState::Value } else { RowState::Removed };
    for list in NameList::all_of(stored_topic) {
        list.with_key(row, stored_topic, |key| rows.append(&key.concat(), state, &[]));
    }
    let level_count = stored_topic.split(|byte| *byte == STORED_SEPARATOR).count();
    rows.add_work(name_work(stored_topic.len(), level_count));
}
