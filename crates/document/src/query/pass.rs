//! Adds the objects of a [table](Table) to an evaluation, in turns.
//!
//! The columns decide about each object. Only those that the result returns are read, and those for which a column has no value. The
//! result is the same as if all had been [added](Evaluation::add).

use std::collections::VecDeque;
use std::sync::Arc;

use super::firsts::Firsts;
use super::share::{Place, Share};
use super::sieve::Sieve;
use super::{Evaluation, TooLarge};
use crate::columns::{Span, Table};
use crate::document::alone_if_large;
use crate::input::Source;
use crate::{Fit, Object};

/// See the module.
pub struct Pass {
    evaluation: Evaluation,
    table: Arc<Table>,
    /// The objects that are left.
    spans: VecDeque<Span>,
    /// The roots of the rows that are not read yet, by rank.
    candidates: Firsts<Vec<u8>, String>,
    has_further: bool,
}

/// Passes the object with the given root to its second argument.
pub trait Read<E>: FnMut(&str, &mut dyn FnMut(Object<'_>)) -> Result<(), E> {}

impl<E, F: FnMut(&str, &mut dyn FnMut(Object<'_>)) -> Result<(), E>> Read<E> for F {}

impl Pass {
    /// Visits the objects of `table` whose roots match one of the topic `filters`, and follow `after`. The table must have all
    /// [inputs](super::Query::inputs) of the query.
    pub fn new(evaluation: Evaluation, table: Arc<Table>, filters: &[&str], after: Option<&str>) -> Self {
        Self {
            spans: table.spans(filters, after).into(),
            evaluation,
            table,
            candidates: Firsts::default(),
            has_further: false,
        }
    }

    /// Works until it has ended, or `is_due`. Returns whether it has ended.
    ///
    /// # Errors
    /// There are too many groups, or `read` has failed.
    pub fn work<E: From<TooLarge>>(&mut self, mut read: impl Read<E>, is_due: impl Fn() -> bool) -> Result<bool, E> {
        while let Some(span) = self.spans.pop_front() {
            if let Some(root) = self.visit(span) {
                let now_us = self.evaluation.now_us();
                read(&root, &mut |object| {
                    self.evaluation.replace_unparsed([None, Some(object)], now_us);
                })?;
            }
            self.evaluation.check_groups()?;
            if is_due() {
                return Ok(false);
            }
        }
        while let Some((mut rank, root)) = self.candidates.held.pop_first() {
            if !self.evaluation.rows.admits(&rank) {
                break;
            }
            read(&root, &mut |object| {
                let _alone = alone_if_large(object.bytes());
                self.evaluation.insert_row(std::mem::take(&mut rank), object);
            })?;
            if is_due() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The result, and whether it is a page that is full before the last object.
    pub fn finish(self) -> (Evaluation, bool) {
        (self.evaluation, self.has_further)
    }

    /// Ends at the first object that must be read, returns its root, and leaves the rest of `span` for the next call.
    fn visit(&mut self, mut span: Span) -> Option<String> {
        let Self {
            evaluation, candidates, ..
        } = self;
        let query = Arc::clone(&evaluation.query);
        let now_us = evaluation.now_us();
        let is_paged = evaluation.is_paged();
        #[expect(clippy::expect_used, reason = "see `new`; no result is better than a wrong one")]
        let chunk = self
            .table
            .chunk(span.chunk, query.inputs())
            .expect("the table has all inputs");
        let mut key = Vec::with_capacity(64);
        // One more than the result holds, so that it learns its horizon.
        let candidates_max = evaluation.rows_max() + 1;
        let is_full = evaluation.is_full();
        let mut sieve = Sieve::of(&query);
        while let Some(row) = span.next_row(&chunk) {
            if is_full {
                self.spans.clear();
                self.has_further = true;
                break;
            }
            let source = chunk.row(row);
            if chunk.knows(row) {
                if let Some(place) = sieve.place_of(&chunk, row) {
                    evaluation.insert(&Share::at(place), || source.topic(), &[]);
                    continue;
                }
                let share = query.share_of((&source, Fit::Needed), now_us, candidates.horizon(), &mut key);
                if share.place == Place::Beyond {
                    sieve.learn_beyond(&chunk, row);
                }
                let is_row = share.place == Place::Row;
                if !(is_row && is_paged) {
                    evaluation.insert(&share, || source.topic(), &key);
                    if is_row {
                        candidates.insert(key.clone(), source.topic().to_owned(), candidates_max);
                    }
                    continue;
                }
            }
            self.spans.push_front(span);
            return Some(source.topic().to_owned());
        }
        None
    }
}
