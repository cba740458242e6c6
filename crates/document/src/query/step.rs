//! Takes a live result from one [table](Table) to a later one, in turns.
//!
//! It removes each changed object as the first table has it, and adds it as the second has it. An object is read only if a column lacks
//! its value, or if it is among the rows and the selected paths have no columns.

use std::sync::Arc;

use super::Evaluation;
use super::share::Place;
use crate::columns::{Position, Row, Table};
use crate::document::alone_if_large;
use crate::{Fit, Object};

/// See the module.
pub struct Step {
    tables: [Arc<Table>; 2],
    /// The objects that are left, each with whether the clock may have changed its share.
    changes: Vec<([Option<Position>; 2], bool)>,
    now_us: u64,
}

/// The table whose revision a read is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The first.
    Before,
    /// The second.
    After,
}

impl Step {
    /// Finds the objects whose roots match one of the topic `filters`, and whose shares may differ at `now_us`. Both `tables` must have
    /// all [inputs](super::Query::inputs) of the query.
    pub fn new(evaluation: &Evaluation, tables: [Arc<Table>; 2], filters: &[&str], now_us: u64) -> Self {
        let changed = tables[0]
            .changes(&tables[1], filters)
            .into_iter()
            .map(|both| (both, false));
        let due = evaluation
            .due(now_us)
            .map(|root| (tables.each_ref().map(|table| table.position_of(root)), true));
        let mut changes = Vec::from_iter(due);
        let is_mixed = !changes.is_empty();
        changes.extend(changed);
        if is_mixed {
            changes.sort_by_key(|(both, is_due)| (*both, !is_due));
            changes.dedup_by_key(|(both, _)| *both);
        }
        Self {
            tables,
            changes,
            now_us,
        }
    }

    /// The memory of the objects that are left, bytes.
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.changes)
    }

    /// Works until it has ended, or `is_due`. Returns whether it has ended. `read` passes the object with a root to its last argument.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn work<E>(
        &mut self,
        evaluation: &mut Evaluation,
        mut read: impl FnMut(Side, &str, &mut dyn FnMut(Object<'_>)) -> Result<(), E>,
        is_due: impl Fn() -> bool,
    ) -> Result<bool, E> {
        /// The objects between two looks at the clock.
        const STRIDE: usize = 64;
        let (query, now_us) = (Arc::clone(&evaluation.query), self.now_us);
        #[expect(clippy::expect_used, reason = "see `new`; no result is better than a wrong one")]
        let [(old, had_selected), (new, has_selected)] =
            (self.tables.each_ref()).map(|table| query.view(table).expect("the table has all inputs"));
        let deciding = 0..query.deciding_count;
        let mut key = Vec::new();
        while let Some(([before, after], is_reviewed)) = self.changes.pop() {
            let (before, after) = (before.map(|at| old.row(at)), after.map(|at| new.row(at)));
            if let Some((before, after)) = before.zip(after).filter(|_| !is_reviewed)
                && before.equals(after, deciding.clone())
            {
                let is_row = |row: Row<'_, '_>, key: &mut _| {
                    let horizon = evaluation.rows.horizon();
                    query
                        .share_of((&row, Fit::Needed), evaluation.now_us(), horizon, key)
                        .place
                        == Place::Row
                };
                let selects_alike =
                    had_selected && has_selected && before.equals(after, deciding.end..query.inputs.len());
                if query.limit() == 0 || selects_alike || !is_row(after, &mut key) {
                    continue;
                }
            }
            let mut has_read = false;
            let mut read = |side, root, take: &mut dyn FnMut(Object<'_>)| {
                has_read = true;
                read(side, root, take)
            };
            match before {
                Some(row) if row.knows(deciding.clone()) => evaluation.take_back(&query, (&row, Fit::Needed), &mut key),
                Some(row) => read(Side::Before, row.root(), &mut |object| {
                    evaluation.replace_unparsed([Some(object), None], now_us);
                })?,
                None => {}
            }
            match after {
                Some(row) if !row.knows(deciding.clone()) => read(Side::After, row.root(), &mut |object| {
                    evaluation.replace_unparsed([None, Some(object)], now_us);
                })?,
                Some(row) if evaluation.take(&query, (&row, Fit::Needed), now_us, &mut key) => {
                    match has_selected.then(|| query.select_row(row)).flatten() {
                        None => read(Side::After, row.root(), &mut |object| {
                            let _alone = alone_if_large(object.bytes());
                            evaluation.insert_object(key.clone(), object);
                        })?,
                        selected => evaluation.insert_row(key.clone(), row.root().to_owned(), selected),
                    }
                }
                _ => {}
            }
            if (has_read || self.changes.len().is_multiple_of(STRIDE)) && is_due() {
                break;
            }
        }
        Ok(self.changes.is_empty())
    }
}
