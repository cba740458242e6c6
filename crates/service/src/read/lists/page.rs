//! Reads lists page by page from a scan on this node.
//!
//! A short list is read in the task of its request. A longer one is read and rendered on low-priority threads.

use std::sync::Arc;

use banyan_budget::SMALL_BYTES_MAX;
use banyan_core::keyspace::{Scan, TopicRecord};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use banyan_runtime::blocking;
use parking_lot::Mutex;

use super::children;

/// Size of keys and records at which a page ends, bytes. A single record may exceed it.
pub const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Rows that a scan reads in the task of its request. They take some tenths of a millisecond.
const SHORT_SCAN_ROWS: usize = 256;

/// Rows after which a page ends, however few of them its filter has selected. Reading them takes some tenths of a second.
const EXAMINED_ROWS_MAX: u64 = 100_000;

/// A topic and its record.
pub type Row = (TopicName, TopicRecord);

/// Rows of a list, and whether more follow.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The rows, in the order of the list.
    pub rows: Vec<Row>,
    /// Whether the list continues after them. Exact, unless the page was cut short.
    pub more: bool,
}

impl Page {
    /// Whether the scan has passed many rows without selecting one. Such a page is not returned to a client: its cursor would
    /// have to name a topic that the client may not read, and programs take an empty first page for an empty list.
    pub(super) fn is_fruitless(&self) -> bool {
        self.rows.is_empty() && self.more
    }
}

/// Reads the pages of a scan.
pub(super) struct LocalPages {
    /// Stores the position between chunks.
    scan: Arc<Mutex<Scan>>,
    /// A row that was read in advance to determine [`Page::more`].
    ahead: Option<Row>,
    /// Whether the last page ended at [`EXAMINED_ROWS_MAX`].
    pub(super) is_cut_short: bool,
}

impl LocalPages {
    /// Starts at the position of `scan`.
    pub(super) fn new(scan: Scan) -> Self {
        Self {
            scan: Arc::new(Mutex::new(scan)),
            ahead: None,
            is_cut_short: false,
        }
    }

    /// Whether the row that was read in advance is too large to be kept while a client does not read.
    pub(super) fn holds_large_row(&self) -> bool {
        self.ahead.as_ref().is_some_and(|row| row_bytes(row) > SMALL_BYTES_MAX)
    }

    /// Skips every topic whose first `levels` levels are those of `topic`, which precedes the position.
    pub(super) fn skip_branch(&mut self, topic: &TopicName, levels: u16) {
        self.scan.lock().skip_branch(topic, levels.into());
        let branch = children::branch(topic, levels);
        self.ahead
            .take_if(|(ahead, _)| children::branch(ahead, levels) == branch);
    }

    /// See [`Scan::limit_branches`].
    pub(super) fn limit_branches(&self, levels: u16, rows_max: usize) {
        self.scan.lock().limit_branches(levels.into(), rows_max);
    }

    /// Reads a page of at most `rows_max` rows and about `bytes_max` bytes, and one more row to determine `more`.
    /// Yields to other tasks in between. A page that is cut short may be empty.
    pub(super) async fn next(&mut self, rows_max: usize, bytes_max: usize) -> Result<Page, StoreError> {
        let mut rows: Vec<Row> = self.ahead.take().into_iter().collect();
        let mut bytes: usize = rows.iter().map(row_bytes).sum();
        // The row after the page comes with the same chunk: each chunk opens a range of the store, which takes milliseconds if a
        // checkpoint has added many rows since the snapshot.
        let is_full = |rows: &[Row], bytes| rows.len() > rows_max || (bytes >= bytes_max && rows.len() > 1);
        let mut rows_left = true;
        let examined_max = self.scan.lock().rows_touched() + EXAMINED_ROWS_MAX;
        // A chunk may be short or empty without being the last: a scan that finds few rows returns early to yield.
        while rows_left && !is_full(&rows, bytes) && self.scan.lock().rows_touched() < examined_max {
            let read = rows.len();
            let rows_wanted = (rows_max - read).saturating_add(1);
            let bytes_wanted = bytes_max.saturating_sub(bytes).max(1);
            rows_left = self.read_chunk(rows_wanted, bytes_wanted, &mut rows).await?;
            bytes += rows.iter().skip(read).map(row_bytes).sum::<usize>();
        }
        if is_full(&rows, bytes) {
            self.ahead = rows.pop();
        }
        self.is_cut_short = rows_left && self.ahead.is_none();
        Ok(Page {
            rows,
            more: self.ahead.is_some() || self.is_cut_short,
        })
    }

    /// Passes at most `rows_max` rows, which is not 0, without returning them. Returns their number, and whether more may follow.
    pub(super) async fn count(&mut self, rows_max: usize) -> Result<(usize, bool), StoreError> {
        assert!(rows_max > 0, "the row that was read in advance must fit");
        if self.ahead.take().is_some() {
            return Ok((1, true));
        }
        let scan = Arc::clone(&self.scan);
        blocking::run_in_background(move || scan.lock().count_chunk(rows_max, PAGE_BYTES_MAX)).await
    }

    /// As [`Scan::next_chunk`]. Once a scan has proved long, it leaves the threads that serve writes.
    async fn read_chunk(&mut self, rows_max: usize, bytes_max: usize, out: &mut Vec<Row>) -> Result<bool, StoreError> {
        if self.scan.lock().rows_touched() < SHORT_SCAN_ROWS as u64 {
            let may_block = self.scan.lock().may_block();
            let more = blocking::read(may_block, || {
                self.scan
                    .lock()
                    .next_chunk(rows_max.min(SHORT_SCAN_ROWS), bytes_max, out)
            });
            tokio::task::yield_now().await;
            return more;
        }
        let scan = Arc::clone(&self.scan);
        let mut rows = std::mem::take(out);
        let more;
        (more, *out) =
            blocking::run_in_background(move || (scan.lock().next_chunk(rows_max, bytes_max, &mut rows), rows)).await;
        more
    }
}

/// Size of the topic and the record.
#[must_use]
pub fn row_bytes((topic, record): &Row) -> usize {
    topic.len() + record.as_bytes().len()
}

#[cfg(test)]
mod tests {
    use banyan_core::keyspace::{Selection, topic_key};
    use banyan_core::store::{Direction, MemoryStore, Store};
    use banyan_core::topic::TopicFilter;
    use bytes::Bytes;

    use super::super::node_topics::record;
    use super::*;

    #[tokio::test]
    async fn page_of_a_filter_with_few_matches_ends_after_bounded_work() {
        let (store, record) = (MemoryStore::new(), record(1, &Bytes::from_static(b"1")));
        let others = (0..3 * EXAMINED_ROWS_MAX).map(|number| format!("m{number}/other"));
        let rows = others.chain(["a/lamp", "z/lamp"].map(String::from)).map(|topic| {
            let key = topic_key(&TopicName::parse(&topic).unwrap());
            (key, Some(record.as_bytes().clone()))
        });
        store.write(rows.collect()).unwrap();
        let filter = Selection::Filter(TopicFilter::parse("+/lamp").unwrap());
        let mut pages = LocalPages::new(Scan::new(store.snapshot(), filter, Direction::Ascending));
        let mut seen = Vec::new();
        while seen.last().is_none_or(|(_, more)| *more) {
            let page = pages.next(10, PAGE_BYTES_MAX).await.unwrap();
            seen.push((page.rows.len(), page.more));
        }
        assert_eq!(seen, [(1, true), (0, true), (1, false)]);
    }
}
