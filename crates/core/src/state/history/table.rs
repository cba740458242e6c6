//! The histories in memory: the [`Table`] that apply changes in place, and the [`Histories`] that it publishes after each entry.
//!
//! An entry visits only the histories that it changes. Snapshots share all others.

use std::ops::{Deref, Index};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;

use super::filter_index::FilterIndex;
use crate::keyspace::history::{HISTORIES_RANGE, History};
use crate::state::OpenError;
use crate::state::rows::Rows;
use crate::store::{Direction, StoreSnapshot};
use crate::topic::TopicName;

/// A history between two entries.
#[derive(Debug)]
pub(super) struct StoredHistory {
    pub(super) history: History,
    pub(super) row: Bytes,
    /// Its journal has no change after this revision. Differs between nodes, so apply must not read it.
    pub(super) changed_through: u64,
}

impl Deref for StoredHistory {
    type Target = History;

    fn deref(&self) -> &History {
        &self.history
    }
}

/// All histories, in the order of their creation. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Histories(OrdMap<u64, Arc<StoredHistory>>);

impl Histories {
    /// The histories that are not deleted.
    pub fn iter(&self) -> impl Iterator<Item = &History> {
        self.with_deleted().filter(|history| !history.is_deleted)
    }

    /// The history `name`.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&History> {
        self.iter().find(|history| *history.name == *name)
    }

    pub(super) fn with_deleted(&self) -> impl Iterator<Item = &History> {
        self.rows().map(|stored| &stored.history)
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &Arc<StoredHistory>> {
        self.0.values()
    }

    pub(super) fn row_count(&self) -> usize {
        self.0.len()
    }

    pub(in crate::state) fn have_no_rows(&self) -> bool {
        self.0.is_empty()
    }
}

/// All histories, also deleted ones, in the order of their creation. Their indexes change only between entries.
#[derive(Default)]
pub(super) struct Table {
    slots: Vec<Slot>,
    /// The indexes of the slots that are changed, each once.
    changed: Vec<usize>,
    filters: FilterIndex,
    published: Histories,
}

struct Slot {
    history: History,
    /// `None` during the entry that creates it.
    stored: Option<Arc<StoredHistory>>,
    is_changed: bool,
}

impl Index<usize> for Table {
    type Output = History;

    fn index(&self, at: usize) -> &History {
        &self.slots[at].history
    }
}

impl Table {
    /// Reads the rows of a state at `revision`.
    pub(super) fn read(store: &dyn StoreSnapshot, revision: u64) -> Result<Self, OpenError> {
        let mut table = Self::default();
        for row in store.range(&HISTORIES_RANGE.0, Some(&HISTORIES_RANGE.1), Direction::Ascending) {
            let history = History::parse(&row?.1)?;
            let stored = Arc::new(StoredHistory {
                history: history.clone(),
                row: history.encode(),
                changed_through: revision,
            });
            table.published.0.insert(history.id, Arc::clone(&stored));
            table.slots.push(Slot {
                history,
                stored: Some(stored),
                is_changed: false,
            });
        }
        Ok(table)
    }

    /// The histories as their rows have them.
    pub(super) const fn published(&self) -> &Histories {
        &self.published
    }

    pub(super) const fn len(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &History> {
        self.slots.iter().map(|slot| &slot.history)
    }

    /// The index of the history that covers `topic`.
    #[inline]
    pub(super) fn covering(&self, topic: &TopicName) -> Option<usize> {
        self.filters.find(&self.slots, |slot| &slot.history, topic)
    }

    /// The history with the index `at` as it was before this entry.
    pub(super) fn stored(&self, at: usize) -> Option<&History> {
        self.slots[at].stored.as_ref().map(|stored| &stored.history)
    }

    /// The indexes of the histories that this entry may have changed.
    pub(super) fn changed(&self) -> &[usize] {
        &self.changed
    }

    pub(super) fn change(&mut self, at: usize) -> &mut History {
        let slot = &mut self.slots[at];
        if !slot.is_changed {
            slot.is_changed = true;
            self.changed.push(at);
        }
        &mut slot.history
    }

    pub(super) fn push(&mut self, history: History) {
        self.changed.push(self.slots.len());
        self.slots.push(Slot {
            history,
            stored: None,
            is_changed: true,
        });
        self.filters = FilterIndex::default();
    }

    /// Writes and publishes the changed histories. Removes the deleted ones that have no changes left.
    pub(super) fn write_rows(&mut self, rows: &mut Rows) {
        let mut has_removed = false;
        while let Some(at) = self.changed.pop() {
            let slot = &mut self.slots[at];
            slot.is_changed = false;
            let (history, old) = (&slot.history, slot.stored.as_deref());
            if old.is_some_and(|old| old.history == *history) {
                continue;
            }
            let new = (!history.is_deleted || history.changes > 0).then(|| history.encode());
            if old.is_some() || new.is_some() {
                rows.replace_row(history.key(), old.map(|old| old.row.clone()), new.clone());
            }
            slot.stored = new.map(|row| {
                Arc::new(StoredHistory {
                    history: history.clone(),
                    row,
                    changed_through: rows.revision(),
                })
            });
            has_removed |= slot.stored.is_none();
            match &slot.stored {
                Some(stored) => self.published.0.insert(history.id, Arc::clone(stored)),
                None => self.published.0.remove(&history.id),
            };
        }
        if has_removed {
            self.slots.retain(|slot| slot.stored.is_some());
            self.filters = FilterIndex::default();
        }
    }
}
