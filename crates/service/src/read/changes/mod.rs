//! Reads the changes that one client requests and may read, and waits for further ones.
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

#[cfg(test)]
mod changes_test;
mod cursor;

use std::sync::Arc;
use std::time::Duration;

use banyan_api::changes::ChangeItem;
use banyan_api::record::Record;
use banyan_core::keyspace::TopicRecord;
use banyan_core::keyspace::history::Version;
use banyan_core::position::MessagePosition;
use banyan_core::state::{ChangeRow, ChangeScan, HistoryError, JournalEntry, MatchingChanges, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_core::topic::{FilterTrie, TopicFilter, TopicName};
use banyan_document::Condition;
use banyan_index::meets;
use banyan_runtime::blocking;
use banyan_security::{Access, Permissions, Readable};

pub use self::cursor::FeedCursor;
use crate::read::feeds::{ChangeWatch, Feeds};
use crate::read::past::{self, Coverage};
use crate::read::record::{self, Shown};

/// Rows read before the task yields to others.
const CHUNK_ROWS: usize = 256;
/// Approximate size of a chunk, bytes.
const CHUNK_BYTES: usize = 256 * 1024;
/// Other tasks continue on another thread while more than this is rendered, bytes.
const INLINE_BYTES_MAX: usize = 64 * 1024;
/// Interval at which a reader of every change looks for late values, of which no watch is notified.
const LATE_INTERVAL: Duration = Duration::from_secs(1);

/// With more filters than this, a tree tests a topic.
const FEW_FILTERS_MAX: usize = 128;

fn tree_of(readable: &Readable) -> Option<FilterTrie<(), ()>> {
    let filters = readable.filters().filter(|filters| filters.len() > FEW_FILTERS_MAX)?;
    let mut tree = FilterTrie::new();
    for filter in filters {
        tree.insert(filter, (), ());
    }
    Some(tree)
}

/// The size at which a read ends.
#[derive(Clone, Copy)]
pub struct Bounds {
    /// Returned changes.
    pub rows: usize,
    /// Approximate bytes of those.
    pub bytes: usize,
    /// Changes that are examined, matching or not. A kibibyte of records counts as one more.
    pub examined: usize,
}

/// Reads changes from a position onwards.
pub struct ChangeReader {
    /// The filters that the client has requested.
    filters: Vec<TopicFilter>,
    /// The rights of the client.
    access: Arc<Access>,
    /// The part of `filters` that the client could read at the last read.
    readable: Readable,
    /// `readable` as a tree, if it has many filters.
    many: Option<FilterTrie<(), ()>>,
    /// The revision of the rules from which `readable` follows, once it has read.
    rules: Option<u64>,
    /// The parts of a record that an item contains.
    shown: Shown,
    /// The condition that values must meet; deletions need not.
    pub condition: Option<Condition>,
    /// The coverage of the histories, if it reads every change from them.
    pub every: Option<Coverage>,
    /// The watch of `readable`, opened when it first waits. It remains sufficient, because `readable` only shrinks.
    watch: Option<ChangeWatch>,
    /// The way to its next changes.
    scan: ChangeScan,
    /// The cursor after the changes that it has read.
    pub cursor: FeedCursor,
}

impl ChangeReader {
    /// Starts after `cursor`. `readable` is the part of `filters` that `access` permits.
    pub fn new(
        access: Arc<Access>,
        filters: Vec<TopicFilter>,
        readable: Readable,
        shown: Shown,
        cursor: FeedCursor,
    ) -> Self {
        Self {
            filters,
            access,
            many: tree_of(&readable),
            readable,
            rules: None,
            shown,
            condition: None,
            every: None,
            watch: None,
            scan: ChangeScan::default(),
            cursor,
        }
    }

    /// Waits until there may be a change to read, or the reader may [have ended](Self::has_ended).
    pub async fn wait(&mut self, feeds: &Feeds) {
        let position = self.cursor.after;
        let watch = self.watch.get_or_insert_with(|| feeds.watch_changes(&self.readable));
        let change = feeds.wait_for_change(&self.access, watch, position);
        match self.every {
            Some(_) => drop(tokio::time::timeout(LATE_INTERVAL, change).await),
            None => change.await,
        }
    }

    /// Whether `snapshot` still contains all changes that the reader needs, including deletions. For histories, `read` checks it.
    pub fn can_continue_in(&mut self, snapshot: &StateSnapshot) -> bool {
        if self.every.is_some() {
            return true;
        }
        self.advance(snapshot);
        self.cursor.is_complete_in(snapshot)
    }

    /// Advances over the changes in `snapshot` that the watch excludes.
    fn advance(&mut self, snapshot: &StateSnapshot) {
        let upcoming = self.watch.as_ref().and_then(|watch| watch.after(self.cursor.after));
        self.scan.skip_unmatched(snapshot, &mut self.cursor.after, upcoming);
    }

    /// Whether the reader may not read anything any more, or may read more than when it began: then it continues with its cursor,
    /// and gets everything again.
    pub fn has_ended(&self) -> bool {
        matches!(self.access.permissions(), Permissions::Ended(_))
            || self.rules != Some(self.access.revision())
                && self.access.readable_of_any(&self.filters).is_wider_than(&self.readable)
    }

    /// Resolves when its credentials have expired.
    pub fn expired(&self) -> impl Future<Output = ()> + use<> {
        Arc::clone(&self.access).expired()
    }

    /// Appends the next matching changes in `snapshot` to `out`, within `bounds`. Returns their size, and whether there may be
    /// more; if not, the position is after everything in `snapshot`.
    pub async fn read(
        &mut self,
        snapshot: &StateSnapshot,
        bounds: Bounds,
        out: &mut Vec<ChangeItem>,
    ) -> Result<(usize, bool), HistoryError> {
        let mut bytes = 0;
        let mut examined = 0;
        if !self.follow_rules() {
            // The reader begins again: it has skipped something that it may read now.
            return Ok((0, false));
        }
        if self.every.is_some() {
            return blocking::read(true, || self.read_every(snapshot, bounds, out));
        }
        // The names of the topics that were deleted with an earlier tenant are not for a new one of that name.
        let removed_at = self.access.tenant_removed_at().unwrap_or(0);
        let is_shown = |row: &ChangeRow| row.record.is_some() || row.position.revision > removed_at;
        let mut unyielded_rows = 0;
        loop {
            self.advance(snapshot);
            if self.cursor.after >= MessagePosition::end_of(snapshot.revision) {
                break;
            }
            if examined >= bounds.examined {
                return Ok((bytes, true));
            }
            let may_block = self.may_block(snapshot);
            let (rows, next) = blocking::read(may_block, || {
                let MatchingChanges {
                    rows,
                    next,
                    passed_count,
                } = self.read_chunk(snapshot)?;
                examined += passed_count;
                unyielded_rows += passed_count;
                let rows = Vec::from_iter(
                    rows.into_iter()
                        .map(|row| (is_shown(&row) && self.selects(&row.topic, row.record.as_ref()), row)),
                );
                Ok::<_, StoreError>((rows, next))
            })?;
            for (is_selected, row) in rows {
                if out.len() >= bounds.rows || bytes >= bounds.bytes {
                    return Ok((bytes, true));
                }
                self.cursor.after = row.position;
                let row_bytes = row.topic.len() + row.record.as_ref().map_or(0, |record| record.as_bytes().len());
                examined += record::weight(1, row_bytes);
                if is_selected {
                    bytes += row_bytes;
                    out.push(blocking::read(row_bytes > INLINE_BYTES_MAX, || self.item(&row)));
                }
            }
            let Some(next) = next else { break };
            self.cursor.after = next;
            unyielded_rows += self.scan.chunk_rows(CHUNK_ROWS);
            if unyielded_rows >= CHUNK_ROWS {
                unyielded_rows = 0;
                tokio::task::yield_now().await;
            }
        }
        if snapshot.revision >= self.cursor.after.revision {
            self.cursor = FeedCursor {
                rules: self.cursor.rules,
                ..FeedCursor::behind(snapshot.revision)
            };
        }
        Ok((bytes, false))
    }

    /// A feed may stay open for days: the rules of the moment apply. Returns `false` if they permit more than before.
    fn follow_rules(&mut self) -> bool {
        let rules = Some(self.access.revision());
        // A credential expires without a change of the rules.
        if rules == self.rules && !matches!(self.access.permissions(), Permissions::Ended(_)) {
            return true;
        }
        let readable = self.access.readable_of_any(&self.filters);
        if readable.is_wider_than(&self.readable) {
            return false;
        }
        if readable != self.readable {
            self.cursor.rules = readable.mark();
            self.many = tree_of(&readable);
            self.readable = readable;
        }
        self.rules = rules;
        true
    }

    fn may_read(&self, topic: &TopicName) -> bool {
        match &self.many {
            Some(tree) => tree.any_match(topic, &mut |(), ()| true),
            None => self.readable.contains(topic),
        }
    }

    /// The filters to test while it reads the store. With a watch or with many filters, it is cheaper to test the changes afterwards.
    fn searched_filters(&self) -> Option<&[TopicFilter]> {
        if self.scan.is_watched() || self.many.is_some() {
            return None;
        }
        self.readable.filters()
    }

    /// As [`read`](Self::read), from the journals of histories.
    fn read_every(
        &mut self,
        snapshot: &StateSnapshot,
        bounds: Bounds,
        out: &mut Vec<ChangeItem>,
    ) -> Result<(usize, bool), HistoryError> {
        let past = snapshot.past(self.readable.filters())?;
        let former = self.every.replace(Coverage::of(&past));
        // A stream cannot report that some of its topics have lost their history, so it ends.
        if past.is_partial() && former.is_some_and(|former| !former.partial) {
            return Err(HistoryError::NoHistory);
        }
        let mut bytes = 0;
        let mut examined = 0;
        self.cursor.after = self.cursor.in_history(&past)?;
        self.cursor.base = 0;
        while out.len() < bounds.rows && bytes < bounds.bytes && examined < bounds.examined {
            let entries =
                past.changes_after(self.cursor.after, CHUNK_ROWS, CHUNK_BYTES, |topic| self.may_read(topic))?;
            if entries.is_empty() {
                self.cursor.after = MessagePosition::end_of(snapshot.revision);
                return Ok((bytes, false));
            }
            for JournalEntry { change, version } in entries {
                if out.len() == bounds.rows {
                    break;
                }
                self.cursor.after = change.stamp.position;
                examined += record::weight(1, version.as_ref().map_or(0, Version::bytes));
                if let Some(version) = version.filter(|version| self.selects(&change.topic, version.record())) {
                    bytes += change.topic.len() + version.bytes();
                    out.push(ChangeItem {
                        cursor: self.cursor.to_string(),
                        committed_at: Some(change.committed_at_us),
                        ..past::item(&change.topic, &version, self.shown)
                    });
                }
            }
        }
        Ok((bytes, true))
    }

    /// Whether reading and selecting its next changes can block.
    fn may_block(&self, snapshot: &StateSnapshot) -> bool {
        // Such a filter may be read through the index of names, which is in the store however recent the changes are.
        let mut filters = self.searched_filters().into_iter().flatten();
        let reads_names = filters.any(|filter| filter.as_str().contains('+'));
        self.condition.is_some() || reads_names && snapshot.may_block() || snapshot.changes_may_block(self.cursor.after)
    }

    /// The next changes of its topics. While its watch has their positions, few others are among them.
    fn read_chunk(&mut self, snapshot: &StateSnapshot) -> Result<MatchingChanges, StoreError> {
        let after = self.cursor.after;
        let is_searched = self.searched_filters().is_some();
        match self.readable.filters() {
            Some(filters) if is_searched => self.scan.read(snapshot, filters, after, CHUNK_ROWS, CHUNK_BYTES),
            _ => self.scan.read_unfiltered(snapshot, after, CHUNK_ROWS, CHUNK_BYTES),
        }
    }

    fn selects(&self, topic: &TopicName, record: Option<&TopicRecord>) -> bool {
        let tested = self.condition.as_ref().zip(record);
        self.may_read(topic) && tested.is_none_or(|(condition, record)| meets(condition, topic, record))
    }

    fn item(&self, row: &ChangeRow) -> ChangeItem {
        let deleted_at = row.tombstone.as_ref().map_or(0, |tombstone| tombstone.timestamp_us);
        let record = match &row.record {
            Some(record) => record::item(&row.topic, record, self.shown),
            None => Record {
                topic: row.topic.as_str().to_owned(),
                revision: row.position.revision,
                timestamp: deleted_at,
                ..Record::default()
            },
        };
        let expired_at = row.tombstone.and_then(|tombstone| tombstone.expired_at_us);
        // A withdrawn value has not expired.
        let expired_at = expired_at.filter(|at_us| *at_us > 0);
        ChangeItem {
            cursor: self.cursor.to_string(),
            deleted: row.record.is_none(),
            expired: expired_at.is_some(),
            expired_at,
            record,
            ..ChangeItem::default()
        }
    }
}
