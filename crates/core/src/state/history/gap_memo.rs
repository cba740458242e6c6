//! Lets consecutive ranges of one snapshot pass the same deleted rows only once.
//!
//! A merge of two ranges reads ahead in each, and opens both again for every chunk. If the next row of one is far away, each chunk
//! would pass all deleted rows before it.

use std::sync::{Mutex, PoisonError};

use crate::store::{Direction, RangeIter};

/// The keys that the last range has passed before its first row: no row has `lower <= key < upper`.
#[derive(Default)]
pub(super) struct GapMemo(Mutex<(Vec<u8>, Vec<u8>)>);

impl GapMemo {
    /// The rows with `lower <= key < upper`. `read` returns those within two such bounds, from the same snapshot in each call.
    pub(super) fn range<'a>(
        &self,
        lower: &[u8],
        upper: &[u8],
        direction: Direction,
        read: impl FnOnce((&[u8], &[u8])) -> RangeIter<'a>,
    ) -> RangeIter<'a> {
        let gap = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (start, end) = gap().clone();
        let (from, to) = match direction {
            Direction::Ascending if *start <= *lower => (lower.max(&end), upper),
            Direction::Descending if *upper <= *end => (lower, upper.min(&start)),
            _ => (lower, upper),
        };
        if from >= to {
            return Box::new(std::iter::empty());
        }
        let mut rows = read((from, to)).peekable();
        *gap() = match (rows.peek(), direction) {
            (None, _) => (lower.to_vec(), upper.to_vec()),
            (Some(Ok((first, _))), Direction::Ascending) => (lower.to_vec(), first.to_vec()),
            (Some(Ok((first, _))), Direction::Descending) => ([first, &[0][..]].concat(), upper.to_vec()),
            (Some(Err(_)), _) => Default::default(),
        };
        Box::new(rows)
    }
}
