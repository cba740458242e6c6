//! Adds the objects of a [table](Table) to an evaluation, in turns.
//!
//! The columns decide about each object. It is read only if a column lacks its value, or if it is returned and the selected paths have no
//! columns. The result is the same as if all had been [added](Evaluation::add).

use std::collections::VecDeque;
use std::sync::Arc;

use super::firsts::Firsts;
use super::select::Selected;
use super::share::Place;
use super::sieve::{Sieve, each_bit};
use super::{Evaluation, Query, TooLarge};
use crate::columns::{Position, Span, Table, View};
use crate::document::alone_if_large;
use crate::input::Source;
use crate::{Fit, Object};

/// See the module.
pub struct Pass {
    evaluation: Evaluation,
    table: Arc<Table>,
    /// The objects that are left.
    spans: VecDeque<Span>,
    /// The rows of the first span's chunk that come before it, and that the sieve has left, as bits from a row on.
    left: (usize, u64),
    /// The rows that are not in the result yet, by rank.
    candidates: Firsts<Vec<u8>, Position>,
    has_further: bool,
    known: Option<Arc<dyn Known>>,
}

/// Returns the JSON of the whole object with the given root, if it has one from the given revision or a later one. The object has not
/// changed since that revision.
pub trait Known: Fn(&str, u64) -> Option<String> + Send + Sync {}

impl<F: Fn(&str, u64) -> Option<String> + Send + Sync> Known for F {}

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
            left: (0, 0),
            candidates: Firsts::default(),
            has_further: false,
            known: None,
        }
    }

    /// This pass, which does not read an object for its result if that is `known`.
    #[must_use]
    pub fn knowing(mut self, known: impl Known + 'static) -> Self {
        if self.evaluation.query.returns_whole() {
            self.known = Some(Arc::new(known));
        }
        self
    }

    /// Works until it has ended, or `is_due`. Returns whether it has ended.
    ///
    /// # Errors
    /// There are too many groups, or `read` has failed.
    pub fn work<E: From<TooLarge>>(&mut self, mut read: impl Read<E>, is_due: impl Fn() -> bool) -> Result<bool, E> {
        let (query, table) = (Arc::clone(&self.evaluation.query), Arc::clone(&self.table));
        #[expect(clippy::expect_used, reason = "see `new`; no result is better than a wrong one")]
        let deciding = table.view(query.inputs()).expect("the table has all inputs");
        let selected = query.inputs_with_selected().and_then(|inputs| table.view(inputs));
        let known = self.known.clone();
        let values_at = |position| match (&selected, &known) {
            (Some(view), _) => query.select_row(view.row(position)),
            (None, Some(known)) => Some((
                known(deciding.row(position).root(), table.revision_at(position)?)?,
                None,
            )),
            (None, None) => None,
        };
        let mut sieve = Sieve::of(&query);
        while let Some(span) = self.spans.pop_front() {
            let unread = self.visit(&query, (&deciding, values_at), &mut sieve, span);
            sieve.end_chunk(&mut self.evaluation);
            if let Some(root) = unread {
                let now_us = self.evaluation.now_us();
                read(root, &mut |object| {
                    self.evaluation.replace_unparsed([None, Some(object)], now_us);
                })?;
            }
            self.evaluation.check_groups()?;
            if is_due() {
                return Ok(false);
            }
        }
        while let Some((mut rank, position)) = self.candidates.held.pop_first() {
            if !self.evaluation.rows.admits(&rank) {
                break;
            }
            let root = deciding.row(position).root();
            if let Some(values) = values_at(position) {
                self.evaluation.insert_row(rank, root.to_owned(), Some(values));
                continue;
            }
            read(root, &mut |object| {
                let _alone = alone_if_large(object.bytes());
                self.evaluation.insert_object(std::mem::take(&mut rank), object);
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
    fn visit<'a>(
        &mut self,
        query: &'a Query,
        (deciding, values_at): (&View<'a>, impl Fn(Position) -> Option<Selected>),
        sieve: &mut Sieve<'a>,
        mut span: Span,
    ) -> Option<&'a str> {
        let Self {
            evaluation, candidates, ..
        } = self;
        let now_us = evaluation.now_us();
        let is_paged = evaluation.is_paged();
        let chunk = deciding.chunk(span.chunk)?;
        let mut key = Vec::with_capacity(64);
        // One more than the result holds, so that it learns its horizon.
        let candidates_max = evaluation.rows_max() + 1;
        loop {
            let (first, rows) = &mut self.left;
            let Some(bit) = each_bit(*rows).next() else {
                let word = span.next_word(&chunk)?;
                // A full page has a next one if any object follows, so its last object is not skipped.
                let last = word.1.checked_ilog2().filter(|_| is_paged).map_or(0, |bit| 1 << bit);
                self.left = (word.0, sieve.take(evaluation, &chunk, word) | last);
                continue;
            };
            if evaluation.is_full() {
                self.spans.clear();
                self.has_further = true;
                return None;
            }
            *rows ^= 1 << bit;
            let row = *first + bit;
            let (source, position) = (chunk.row(row), (span.chunk, row));
            if chunk.knows(row) {
                let share = query.share_of((&source, Fit::Needed), now_us, candidates.horizon(), &mut key);
                if share.place == Place::Beyond {
                    sieve.learn_beyond(&chunk, row);
                }
                let is_row = share.place == Place::Row;
                if !(is_row && is_paged) {
                    evaluation.insert(&share, || source.topic(), &key);
                    if is_row {
                        candidates.insert(key.clone(), position, candidates_max);
                    }
                    continue;
                }
                if let Some(values) = values_at(position) {
                    evaluation.insert(&share, || source.topic(), &key);
                    evaluation.insert_row(key.clone(), source.topic().to_owned(), Some(values));
                    continue;
                }
            }
            self.spans.push_front(span);
            return Some(source.topic());
        }
    }
}
