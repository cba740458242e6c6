//! Lists of the topics whose name or value contains a text, or that meet a condition.
//!
//! There is no index: the node that answers examines each topic of the list.

use banyan_budget::Reservation;
use banyan_document::Condition;
use banyan_index::meets;
use banyan_runtime::blocking;

use super::page::row_bytes;
use super::{List, ListError, PAGE_BYTES_MAX, Row};
use crate::read::needle::Needle;

/// Number of examined topics at which a page ends.
const SCANNED_ROWS_MAX: usize = 100_000;
/// Size of examined topics at which a page ends, bytes.
const SCANNED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Topics examined at a time.
const CHUNK_ROWS: usize = 2_048;
/// Approximate size of those, bytes.
const CHUNK_BYTES: usize = 256 * 1024;
/// Other tasks continue on another thread while more than this is searched, bytes.
const INLINE_BYTES_MAX: usize = 64 * 1024;

/// The texts that a listed topic must contain, and its condition. The default matches every topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Search {
    /// In its name.
    pub name: Needle,
    /// In its payload.
    pub value: Needle,
    /// On its record.
    pub condition: Option<Condition>,
}

impl Search {
    /// Whether every topic matches.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn matches(&self, (topic, record): &Row) -> bool {
        self.is_empty()
            || self.name.is_in(topic.as_bytes())
                && self.value.is_in(&record.payload())
                && self
                    .condition
                    .as_ref()
                    .is_none_or(|condition| meets(condition, topic, record))
    }
}

/// The result of examining a part of a list.
#[derive(Debug, Default)]
pub struct Found {
    /// The matching rows.
    pub rows: Vec<Row>,
    /// Number of examined rows.
    pub scanned: usize,
    scanned_bytes: usize,
    /// The last examined row, if more follow.
    pub continues_after: Option<Row>,
}

impl List {
    /// Restricts [`find_page`](Self::find_page), [`find_chunk`](Self::find_chunk) and the list's cursors to `search`.
    #[must_use]
    pub fn with_search(self, search: Search) -> Self {
        Self { search, ..self }
    }

    /// Whether the list is restricted to a search.
    #[must_use]
    pub fn is_search(&self) -> bool {
        !self.search.is_empty()
    }

    /// Returns a page of at most `rows_max` matches; it may be empty without being the last. Only a cursor continues
    /// the list afterwards.
    ///
    /// # Errors
    /// See [`ListError`].
    pub async fn find_page(&mut self, rows_max: usize, permit: &mut Reservation) -> Result<Found, ListError> {
        if !self.is_search() {
            return self.examine(rows_max, PAGE_BYTES_MAX, rows_max, Some(permit)).await;
        }
        let mut page = Found::default();
        let mut bytes = 0;
        loop {
            let chunk_rows = CHUNK_ROWS.min(SCANNED_ROWS_MAX - page.scanned);
            let permit = page.rows.is_empty().then_some(&mut *permit);
            let chunk = self
                .examine(chunk_rows, CHUNK_BYTES, rows_max - page.rows.len(), permit)
                .await?;
            bytes += chunk.rows.iter().map(row_bytes).sum::<usize>();
            page.rows.extend(chunk.rows);
            page.scanned += chunk.scanned;
            page.scanned_bytes += chunk.scanned_bytes;
            page.continues_after = chunk.continues_after;
            let is_full = page.rows.len() >= rows_max || bytes >= PAGE_BYTES_MAX;
            let is_exhausted = page.scanned >= SCANNED_ROWS_MAX || page.scanned_bytes >= SCANNED_BYTES_MAX;
            if is_full || is_exhausted || self.is_cut_short() || page.continues_after.is_none() {
                return Ok(page);
            }
        }
    }

    /// Returns the matches among the next few topics. After `rows_max` matches only a cursor continues the list.
    ///
    /// # Errors
    /// See [`ListError`].
    pub async fn find_chunk(&mut self, rows_max: usize, permit: &mut Reservation) -> Result<Found, ListError> {
        self.examine(CHUNK_ROWS, CHUNK_BYTES, rows_max, Some(permit)).await
    }

    /// Reads rows as [`next`](Self::next) does, and examines them until `matches_max` match.
    async fn examine(
        &mut self,
        rows_max: usize,
        bytes_max: usize,
        matches_max: usize,
        permit: Option<&mut Reservation>,
    ) -> Result<Found, ListError> {
        let page = self.next(rows_max, bytes_max, permit).await?;
        let scanned_bytes = page.rows.iter().map(row_bytes).sum();
        let mut found = Found {
            scanned_bytes,
            ..Found::default()
        };
        blocking::read(
            self.search.condition.is_some() || self.is_search() && scanned_bytes > INLINE_BYTES_MAX,
            || {
                let count = page.rows.len();
                for row in page.rows {
                    found.scanned += 1;
                    let matches = self.search.matches(&row);
                    let is_last = found.scanned == count || matches && found.rows.len() + 1 >= matches_max;
                    if is_last && (page.more || found.scanned < count) {
                        found.continues_after = Some(row.clone());
                    }
                    if matches {
                        found.rows.push(row);
                    }
                    if is_last {
                        break;
                    }
                }
            },
        );
        Ok(found)
    }
}
