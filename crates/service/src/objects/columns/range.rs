//! Reads one range of a pass over the store into a table. It decodes only the topics that the columns need.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use banyan_core::keyspace::{Scan, StoredRow};
use banyan_core::party::Party;
use banyan_core::store::StoreError;
use banyan_document::columns::{Rows, Table};
use banyan_runtime::blocking;
use parking_lot::Mutex;

use super::Columns;
use super::sets::SetId;
use crate::objects::{Needs, ObjectRows};
use crate::read::lists::{ListError, branch};

/// The topics of one turn, and their approximate size in bytes.
const TURN_ROWS: usize = 8_192;
const TURN_BYTES: usize = 2 * 1024 * 1024;

/// The result of a pass so far.
pub(super) struct Parts {
    pub columns: Arc<Columns>,
    pub id: SetId,
    /// That of the snapshot which is read.
    pub revision: u64,
    /// The table of each range; `None` once the pass is given up.
    pub tables: Mutex<Option<Vec<Table>>>,
    /// Whether it is given up if further columns are wanted, so that the next pass fills all. That ends with its first range.
    pub may_restart: AtomicBool,
}

/// See the module.
pub(super) struct RangeReader {
    parts: Arc<Parts>,
    /// The place of its range among the tables.
    place: usize,
    levels: u16,
    /// The objects that are not in the table yet; `None` once the pass is given up.
    rows: Option<Rows>,
    needs: Needs,
    /// The object that may continue, its root as it is stored, and the length of that as a name.
    open: ObjectRows,
    stored_root: Vec<u8>,
    root_bytes: usize,
    /// Whether it has a topic that no alert has written.
    exists: bool,
}

impl Parts {
    /// Adds `rows` to the table at `place`. Returns empty rows of the columns that are still wanted.
    fn append(&self, place: usize, rows: Option<Rows>) -> Option<Rows> {
        let mut guard = self.tables.lock();
        let columns = &self.columns;
        let tables = guard.as_mut()?;
        let table = tables.get_mut(place)?;
        let count = table.inputs().count();
        if let Some(rows) = rows {
            table.append(rows);
        }
        let mut sets = columns.sets.lock();
        let is_of_use = sets.count_pass(self.id, tables);
        let table = tables.get(place)?;
        let is_of_use =
            is_of_use && !(self.may_restart.load(Ordering::Relaxed) && sets.wants_more_than(self.id, table));
        drop(sets);
        if table.inputs().count() < count {
            // The queries that wait for a dropped column read the store instead.
            columns.changed.notify_waiters();
        }
        if !is_of_use {
            // The readers of the other ranges end when they find no tables.
            *guard = None;
            return None;
        }
        Some(table.new_rows(self.revision))
    }
}

impl RangeReader {
    /// Each turn takes a permit for pages on behalf of `party`. Roots have so many `levels`.
    pub async fn read(
        parts: Arc<Parts>,
        place: usize,
        mut scan: Scan,
        levels: u16,
        party: Party,
    ) -> Result<(), ListError> {
        let Some(rows) = parts.append(place, None) else {
            return Ok(());
        };
        let budgets = Arc::clone(&parts.columns.budgets);
        let mut reader = Self {
            needs: Needs::only(rows.reach()),
            rows: Some(rows),
            parts,
            place,
            levels,
            open: ObjectRows::default(),
            stored_root: Vec::new(),
            root_bytes: 0,
            exists: false,
        };
        while reader.rows.is_some() {
            let _permit = budgets.pages.take(&party).await;
            let worked;
            (worked, reader, scan) = blocking::run_in_background(move || (reader.work(&mut scan), reader, scan)).await;
            worked?;
        }
        Ok(())
    }

    fn work(&mut self, scan: &mut Scan) -> Result<(), StoreError> {
        let mut row_count = 0;
        let has_more = scan.visit_chunk(TURN_ROWS, TURN_BYTES, &mut |row| {
            row_count += 1;
            self.take(row)
        })?;
        self.parts.columns.counts.add_rows(row_count);
        if !has_more {
            self.close();
            self.parts.may_restart.store(false, Ordering::Relaxed);
            self.parts.append(self.place, self.rows.take());
        }
        Ok(())
    }

    fn take(&mut self, row: StoredRow<'_>) -> Result<(), StoreError> {
        let (root, level) = row.split(self.levels.into());
        if root != self.stored_root {
            self.close();
            root.clone_into(&mut self.stored_root);
        } else if self.exists && level.is_some_and(|level| !self.needs.deciding().needs_level(level)) {
            return Ok(());
        }
        let row = row.decode()?;
        self.exists |= row.1.alert().is_none();
        if self.open.topic().is_none() {
            self.root_bytes = branch(&row.0, self.levels).len();
        }
        self.open.push(row, self.root_bytes, &self.needs);
        Ok(())
    }

    fn close(&mut self) {
        let root = (self.open.topic()).and_then(|topic| topic.as_str().get(..self.root_bytes));
        if let Some((root, rows)) = root.zip(self.rows.as_mut()) {
            self.open.add_to(rows, root);
            if rows.is_full() {
                self.rows = self.parts.append(self.place, self.rows.take());
            }
        }
        self.open.clear();
        self.exists = false;
    }
}
