//! The rows of a table whose roots match some topic filters. The levels before a filter's first wildcard bound a range of rows.

use std::ops::Range;
use std::sync::Arc;

use super::cells::WORD_ROWS;
use super::roots::compare;
use super::table::Table;
use super::view::Chunk;

/// Some rows of one chunk.
pub(crate) struct Span {
    pub chunk: usize,
    pub rows: Range<usize>,
    /// A root must match one of them; `None`: all do.
    filters: Option<Arc<[String]>>,
}

/// The rows that can match a filter, by chunk and row.
pub(super) struct Bounds<'a> {
    pub rows: Range<(usize, usize)>,
    filter: &'a str,
    /// Whether all of them match.
    is_exact: bool,
}

impl Span {
    /// Takes its next rows, at most [`WORD_ROWS`]. Returns the first, and those from there on that match, as bits.
    #[inline]
    pub fn next_word(&mut self, chunk: &Chunk<'_>) -> Option<(usize, u64)> {
        let (first, count) = (self.rows.start, self.rows.len().min(WORD_ROWS));
        let mut bits = u64::MAX.checked_shr((WORD_ROWS - count) as u32)?;
        self.rows.start += count;
        if let Some(filters) = &self.filters {
            for bit in 0..count {
                let root = chunk.roots.get(first + bit);
                bits ^= u64::from(!filters.iter().any(|filter| matches(filter, root))) << bit;
            }
        }
        Some((first, bits))
    }
}

impl Table {
    /// The most objects whose roots match one of `filters`.
    pub fn count_within(&self, filters: &[&str]) -> usize {
        self.spans(filters, None).iter().map(|span| span.rows.len()).sum()
    }

    /// In the order of the rows. `filters` have as many levels as the roots.
    pub(crate) fn spans(&self, filters: &[&str], after: Option<&str>) -> Vec<Span> {
        let mut bounds = Vec::from_iter(filters.iter().map(|filter| self.bounds(filter)));
        // Two ranges are apart, or one contains the other.
        bounds.sort_by_key(|bounds| (bounds.rows.start, std::cmp::Reverse(bounds.rows.end), !bounds.is_exact));
        let first = after.map_or((0, 0), |after| self.locate(|root| compare(root, after).is_le()));
        let mut bounds = bounds.into_iter().peekable();
        let mut spans = Vec::new();
        while let Some(outer) = bounds.next() {
            let within = std::iter::from_fn(|| bounds.next_if(|inner| inner.rows.start < outer.rows.end));
            let filters: Arc<[String]> = within
                .map(|inner| inner.filter)
                .chain([outer.filter])
                .map(str::to_owned)
                .collect();
            let (first_chunk, start_row) = outer.rows.start.max(first);
            let (last_chunk, end_row) = outer.rows.end;
            for (chunk, roots) in self.roots.all.iter().enumerate().take(last_chunk + 1).skip(first_chunk) {
                let start = if chunk == first_chunk { start_row } else { 0 };
                let end = if chunk == last_chunk { end_row } else { roots.len() };
                spans.push(Span {
                    chunk,
                    rows: start..end,
                    filters: (!outer.is_exact).then(|| Arc::clone(&filters)),
                });
            }
        }
        spans
    }

    pub(super) fn bounds<'a>(&self, filter: &'a str) -> Bounds<'a> {
        let prefix = Vec::from_iter(filter.split('/').take_while(|level| *level != "+"));
        let order = |root: &str| root.split('/').take(prefix.len()).cmp(prefix.iter().copied());
        Bounds {
            rows: self.locate(|root| order(root).is_lt())..self.locate(|root| order(root).is_le()),
            filter,
            is_exact: self.is_exact(filter),
        }
    }

    /// Whether all rows within the [`bounds`](Self::bounds) of `filter` match it.
    pub(super) fn is_exact(&self, filter: &str) -> bool {
        let first_from = |text| self.locate(|root| compare(root, text).is_lt());
        let has_reserved = || first_from("$") != first_from("%");
        (filter.split('/').skip_while(|level| *level != "+")).all(|level| level == "+")
            && !(filter.starts_with('+') && has_reserved())
    }
}

pub(super) fn matches(filter: &str, root: &str) -> bool {
    let mut levels = filter.split('/').zip(root.split('/'));
    // [MQTT-4.7.2-1]
    !(filter.starts_with('+') && root.starts_with('$'))
        && levels.all(|(wanted, level)| wanted == "+" || wanted == level)
}
