//! Reads the topics of an entry before it is applied.
//!
//! A put or delete needs the state of its topic. Apply would read those that are not cached one after another, and wait for the disk each
//! time. [`Lookups`] read them beforehand, without the [`State`] and on any number of threads. This affects only speed.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::records::{Current, PossibleRows, for_each_key};
use crate::command::{Batch, Entry, Item};
use crate::state::rows::TopicKey;
use crate::state::{AppliedId, ApplyError, State};
use crate::store::{LayeredSnapshot, StoreSnapshot};

/// Topics to be read for the next entry. Keeps no values, so its memory does not depend on their size.
pub struct Lookups {
    snapshot: LayeredSnapshot,
    possible: PossibleRows,
    /// The last entry in `snapshot`.
    applied: Option<AppliedId>,
    /// In the order of the entry, in which neighbours often share a block of the store.
    pending: std::vec::IntoIter<TopicKey>,
    /// By topic in stored form.
    found: Vec<(Bytes, Current)>,
}

impl Lookups {
    /// The number of topics that are not read yet.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Reads the next topic, if there is one. May block.
    ///
    /// # Errors
    /// The store cannot be read, or is damaged. This is as final as an error of [`State::apply`].
    pub fn read_next(&mut self) -> Result<(), ApplyError> {
        if let Some(key) = self.pending.next() {
            let current = self.possible.read(&key, |key| self.snapshot.get(key))?;
            self.found.push((key.bytes.slice(1..), current));
        }
        Ok(())
    }

    /// Moves the next `count` pending topics to lookups of their own.
    #[must_use]
    pub fn split_off(&mut self, count: usize) -> Self {
        let pending: Vec<_> = self.pending.by_ref().take(count).collect();
        Self {
            snapshot: self.snapshot.clone(),
            found: Vec::with_capacity(pending.len()),
            pending: pending.into_iter(),
            ..*self
        }
    }
}

impl State {
    /// Whether reading a topic can wait for a disk.
    #[must_use]
    pub fn store_may_block(&self) -> bool {
        self.rows.layer().base_snapshot().may_block()
    }

    /// The topics that the puts and deletes of `entry` would have to read, each once; `None` if there are none.
    #[must_use]
    pub fn lookups(&self, entry: &Entry) -> Option<Lookups> {
        let possible = self.topics.possible_rows(&self.rows);
        if !possible.record && !possible.tombstone {
            return None;
        }
        let batches = entry.items().map_while(Result::ok).filter_map(|item| match item {
            Item::Batch(bytes) => Batch::parse(bytes).ok(),
            _ => None,
        });
        let (mut pending, mut hashes) = (Vec::new(), BTreeSet::new());
        for batch in batches {
            self.topics.preload(&self.rows, &batch);
            for_each_key(&batch, |key, hash| {
                if !self.rows.layer().is_hot_or_noted(key, hash) && hashes.insert(hash) {
                    let bytes = Bytes::copy_from_slice(key);
                    pending.push(TopicKey { bytes, hash });
                }
            });
        }
        (!pending.is_empty()).then(|| Lookups {
            snapshot: self.rows.layer().settled_snapshot(),
            possible,
            applied: self.rows.applied(),
            pending: pending.into_iter(),
            found: Vec::new(),
        })
    }

    /// Keeps what `lookups` have read for the next entry.
    ///
    /// # Panics
    /// If an entry was applied since they were created.
    pub fn accept_lookups(&mut self, lookups: Lookups) {
        assert_eq!(lookups.applied, self.rows.applied(), "the lookups are outdated");
        self.topics.read_ahead.extend(lookups.found);
    }
}
