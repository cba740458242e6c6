//! Reads the messages of a few filters by topic, at a cost that does not depend on the traffic of other topics.
//!
//! The latest change of each topic is its record or tombstone, and all other messages of a filter are in its
//! backlog. Filters with many topics are left to the [read by position](super::waiting).
//! A [`ChangeScan`](crate::state::ChangeScan) chooses between the two.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::waiting::damaged;
use crate::keyspace::job::own_backlog;
use crate::keyspace::message::message_key;
use crate::keyspace::name_search::{Effort, NameSearch, NextName};
use crate::keyspace::plan::FilterPlan;
use crate::keyspace::remaining::Remaining;
use crate::keyspace::tombstone::tombstone_key;
use crate::keyspace::topic::topic_of_stored;
use crate::keyspace::{FormatError, KeyKind, Tombstone, TopicRecord};
use crate::position::MessagePosition;
use crate::state::consumers::entries_of;
use crate::state::{ChangeRow, MatchingChanges, StateSnapshot, Waiting, WaitingRow};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::TopicFilter;

/// The fewest and the most records and tombstones that one read may examine.
const TOPICS_MAX: (u64, u64) = (1_024, 8_192);
/// The bytes that it may examine for each of those.
const TOPIC_BYTES: usize = 1024;
/// Examining a topic costs about as much as passing this many changes of others.
const TOPIC_COST: u64 = 16;
/// The effort that a search in the index of names may take for each topic, in rows.
const NAME_EFFORT: u32 = 8;
/// The most filters of one read.
const FILTERS_MAX: usize = 128;

/// Latest changes by position.
type Changes = BTreeMap<MessagePosition, ChangeRow>;

impl StateSnapshot {
    /// As [`waiting_after`](Self::waiting_after), with at least the messages that a session or `sink` with these `filters` waits for. `None` if
    /// they cannot be read cheaply in this way.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub(in crate::state) fn waiting_by_topic(
        &self,
        filters: &[TopicFilter],
        sink: Option<&str>,
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Waiting>, StoreError> {
        let has_backlogs = self.position.trimmed_through == MessagePosition::END;
        let Some(first) = after.next().filter(|_| has_backlogs) else {
            return Ok(None);
        };
        let Some(mut changes) = self.latest_changes(filters, after, rows_max, bytes_max)? else {
            return Ok(None);
        };
        let mut found: Vec<_> = changes.keys().copied().collect();
        let names = filters
            .iter()
            .cloned()
            .chain(sink.and_then(own_backlog))
            .map(Some)
            .chain([None]);
        for name in names.filter(|_| !self.backlogs.by_size.is_empty()) {
            for entry in entries_of(&self.store, &name, first).take(rows_max.max(1)) {
                found.push(entry?.0);
            }
        }
        found.sort();
        found.dedup();
        let (mut waiting, mut read_count, mut bytes) = (Waiting::default(), 0, 0);
        for position in found {
            let latest = changes.remove(&position);
            let record = latest.as_ref().and_then(|latest| latest.record.as_ref());
            // The row of a deletion contains more than its tombstone.
            let row = match record {
                Some(_) => None,
                None => self.store.get(&message_key(position))?,
            };
            bytes += row.as_ref().or(record.map(TopicRecord::as_bytes)).map_or(0, Bytes::len);
            if row.is_none() && latest.is_none() {
                return Err(damaged(FormatError::new(
                    "backlog",
                    "contains a message that is not stored",
                )));
            }
            let kept = row.map(|row| self.positions(|reader| reader.kept(position, &row, sink)));
            waiting
                .rows
                .extend(kept.transpose()?.flatten().or(latest.map(WaitingRow::from)));
            read_count += 1;
            if read_count >= rows_max || bytes >= bytes_max {
                waiting.next = Some(position);
                break;
            }
        }
        Ok(Some(waiting))
    }

    /// As [`changes_of`](Self::changes_of), for the topics that match one of `filters`; `None` if these are too many.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub(in crate::state) fn changes_by_topic(
        &self,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<MatchingChanges>, StoreError> {
        let Some(changes) = self.latest_changes(filters, after, rows_max, bytes_max)? else {
            return Ok(None);
        };
        let (mut matching, mut bytes) = (MatchingChanges::default(), 0);
        for (position, row) in changes {
            bytes += row.record.as_ref().map_or(0, |record| record.as_bytes().len());
            matching.rows.push(row);
            if matching.rows.len() >= rows_max || bytes >= bytes_max {
                matching.next = Some(position);
                break;
            }
        }
        Ok(Some(matching))
    }

    /// The latest changes after `after` of the topics that match one of `filters`, at least as far as they reach `rows_max` or
    /// `bytes_max`. `None` if too many would have to be examined.
    fn latest_changes(
        &self,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Changes>, StoreError> {
        if filters.len() > FILTERS_MAX {
            return Ok(None);
        }
        // Each chunk examines all topics again. Up to this many, all chunks together cost less than a read by position.
        let behind = self
            .revision
            .saturating_sub(after.revision)
            .min(self.topic_count + self.tombstone_count);
        let topics_max = (behind.saturating_mul(rows_max as u64) / TOPIC_COST)
            .isqrt()
            .clamp(TOPICS_MAX.0, TOPICS_MAX.1) as usize;
        let mut oldest = Oldest {
            after,
            rows_max,
            bytes_max,
            changes: Changes::new(),
            bytes: 0,
            topics_left: topics_max,
            bytes_left: topics_max * TOPIC_BYTES,
        };
        let rows = self.rows_changed_after(after);
        for filter in filters {
            let plan = Arc::new(FilterPlan::new(filter));
            let is_complete = match self.few_keys(&plan, oldest.topics_left)? {
                Some(keys) => oldest.look_up(&*rows, &keys)?,
                None => oldest.scan(&*rows, &plan)?,
            };
            if !is_complete {
                return Ok(None);
            }
        }
        Ok(Some(oldest.changes))
    }

    /// The keys of the topics of `plan` that may have a record or a tombstone. `None` if they are more than `count_max`, or if a range
    /// is the better way to them.
    fn few_keys(&self, plan: &Arc<FilterPlan>, count_max: usize) -> Result<Option<Vec<Bytes>>, StoreError> {
        if plan.is_exact() {
            return Ok(Some(vec![plan.range().0]));
        }
        let Some(names) = plan.has_single_wildcard().then(|| self.names(true)).flatten() else {
            return Ok(None);
        };
        let mut search = NameSearch::new(&names, std::slice::from_ref(plan), Direction::Ascending);
        let (mut remaining, mut keys) = (Remaining::all(Direction::Ascending), Vec::new());
        let mut effort = Effort::new(count_max as u32 * NAME_EFFORT);
        while keys.len() <= count_max {
            match search.next(&mut remaining, count_max - keys.len(), &mut effort)? {
                NextName::Key(key) => keys.push(key),
                NextName::Pending => break,
                NextName::End => return Ok(Some(keys)),
            }
        }
        Ok(None)
    }
}

/// Collects the oldest changes after a position. Its methods return `false` once it has examined too much.
struct Oldest {
    after: MessagePosition,
    rows_max: usize,
    bytes_max: usize,
    changes: Changes,
    /// Size of their records.
    bytes: usize,
    topics_left: usize,
    bytes_left: usize,
}

impl Oldest {
    fn look_up(&mut self, rows: &dyn StoreSnapshot, keys: &[Bytes]) -> Result<bool, StoreError> {
        for key in keys {
            let row = match rows.get(key)? {
                Some(record) => Some((KeyKind::Topic, record)),
                None => rows
                    .get(&tombstone_key(&key[1..]))?
                    .map(|row| (KeyKind::Tombstone, row)),
            };
            if !self.examine(row.as_ref().map_or(0, |(_, value)| value.len())) {
                return Ok(false);
            }
            if let Some((kind, value)) = row {
                self.add(change_row(kind, &key[1..], value).map_err(damaged)?);
            }
        }
        Ok(true)
    }

    fn scan(&mut self, rows: &dyn StoreSnapshot, plan: &FilterPlan) -> Result<bool, StoreError> {
        for kind in [KeyKind::Topic, KeyKind::Tombstone] {
            // The keys of tombstones are those of topics with the next kind.
            let [lower, upper] = <[Bytes; 2]>::from(plan.range()).map(|bound| {
                let mut bound = bound.to_vec();
                bound[0] += kind as u8 - KeyKind::Topic as u8;
                bound
            });
            for row in rows.range(&lower, Some(&upper), Direction::Ascending) {
                let (key, value) = row?;
                if !self.examine(value.len()) {
                    return Ok(false);
                }
                if plan.matches(&key[1..]) {
                    self.add(change_row(kind, &key[1..], value).map_err(damaged)?);
                }
            }
        }
        Ok(true)
    }

    fn examine(&mut self, bytes: usize) -> bool {
        let left = self.topics_left.checked_sub(1).zip(self.bytes_left.checked_sub(bytes));
        (self.topics_left, self.bytes_left) = left.unwrap_or_default();
        left.is_some()
    }

    fn add(&mut self, row: ChangeRow) {
        let bytes_of = |row: &ChangeRow| row.record.as_ref().map_or(0, |record| record.as_bytes().len());
        let bytes = bytes_of(&row);
        if row.position > self.after && self.changes.insert(row.position, row).is_none() {
            self.bytes += bytes;
        }
        while self.changes.len() > 1
            && let Some(last_bytes) = self.changes.values().next_back().map(bytes_of)
            && (self.changes.len() > self.rows_max || self.bytes - last_bytes >= self.bytes_max)
        {
            self.changes.pop_last();
            self.bytes -= last_bytes;
        }
    }
}

/// Decodes a record or a tombstone.
fn change_row(kind: KeyKind, stored: &[u8], value: Bytes) -> Result<ChangeRow, FormatError> {
    let topic = topic_of_stored(stored).ok_or_else(|| FormatError::new("topic", "has an invalid name"))?;
    let (position, record, tombstone) = if kind == KeyKind::Topic {
        let record = TopicRecord::parse(value)?;
        (record.position(), Some(record), None)
    } else {
        let tombstone = Tombstone::parse(&value)?;
        (tombstone.position(), None, Some(tombstone))
    };
    Ok(ChangeRow {
        position,
        topic,
        record,
        tombstone,
    })
}
