//! Reads lists page by page from a scan on this node.

use banyan_core::keyspace::{Scan, TopicRecord};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;

use super::children;
use crate::blocking;

/// Size of keys and records at which a page ends, bytes. The last record may exceed it.
pub const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A topic and its record.
pub type Row = (TopicName, TopicRecord);

/// Rows of a list, and whether more follow.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The rows, in the order of the list.
    pub rows: Vec<Row>,
    /// Whether the list continues after them. Exact: a list never ends with an empty page.
    pub more: bool,
}

/// Reads the pages of a scan.
pub(super) struct LocalPages {
    /// Stores the position between chunks.
    scan: Scan,
    /// A row that was read in advance to determine [`Page::more`].
    ahead: Option<Row>,
}

impl LocalPages {
    /// Starts at the position of `scan`.
    pub(super) fn new(scan: Scan) -> Self {
        Self { scan, ahead: None }
    }

    /// Skips every topic whose first `levels` levels are those of `topic`, which precedes the position.
    pub(super) fn skip_branch(&mut self, topic: &TopicName, levels: u16) {
        self.scan.skip_branch(topic, levels.into());
        let branch = children::branch(topic, levels);
        self.ahead
            .take_if(|(ahead, _)| children::branch(ahead, levels) == branch);
    }

    /// Reads a page of at most `rows_max` rows and about `bytes_max` bytes, and one more row to determine `more`.
    /// Yields to other tasks in between.
    pub(super) async fn next(&mut self, rows_max: usize, bytes_max: usize) -> Result<Page, StoreError> {
        let Self { scan, ahead } = self;
        let mut rows: Vec<Row> = ahead.take().into_iter().collect();
        let mut bytes: usize = rows.iter().map(row_bytes).sum();
        let mut more = true;
        // A chunk may be short or empty without being the last: a scan that finds few rows returns early to yield.
        while more && rows.len() < rows_max && bytes < bytes_max {
            let read = rows.len();
            more = blocking::read(scan.may_block(), || {
                scan.next_chunk(rows_max - read, bytes_max - bytes, &mut rows)
            })?;
            bytes += rows.iter().skip(read).map(row_bytes).sum::<usize>();
            tokio::task::yield_now().await;
        }
        let mut further = Vec::new();
        while more && further.is_empty() {
            more = blocking::read(scan.may_block(), || scan.next_chunk(1, 1, &mut further))?;
            tokio::task::yield_now().await;
        }
        *ahead = further.pop();
        Ok(Page {
            rows,
            more: ahead.is_some(),
        })
    }
}

pub(super) fn row_bytes((topic, record): &Row) -> usize {
    topic.len() + record.as_bytes().len()
}
