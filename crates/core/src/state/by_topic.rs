//! Reads the messages of a few filters by topic, at a cost that does not depend on the traffic of other topics.
//!
//! The latest change of each topic is its record or tombstone, and all other messages of a filter are in its
//! [backlog](super::backlog). Filters with many topics are left to the [read by position](super::waiting).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::backlog::entries_of;
use super::waiting::damaged;
use super::{ChangeRow, MatchingChanges, StateSnapshot, Waiting};
use crate::keyspace::message::message_key;
use crate::keyspace::plan::FilterPlan;
use crate::keyspace::topic::topic_of_stored;
use crate::keyspace::{FormatError, KeyKind, Tombstone, TopicRecord};
use crate::position::MessagePosition;
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::TopicFilter;

/// The most records and tombstones that one read examines.
const TOPICS_MAX: usize = 1_024;
/// The most bytes of those.
const TOPIC_BYTES_MAX: usize = 1024 * 1024;
/// The most filters of one read.
const FILTERS_MAX: usize = 128;

/// Latest changes by position.
type Changes = BTreeMap<MessagePosition, ChangeRow>;

impl StateSnapshot {
    /// As [`waiting_after`](Self::waiting_after), with at least the messages that a session with these `filters` waits for. `None` if
    /// they cannot be read cheaply in this way.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub fn waiting_by_topic(
        &self,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Waiting>, StoreError> {
        let has_backlogs = self.position.trimmed_through == MessagePosition::END;
        let Some(first) = after.next().filter(|_| has_backlogs) else {
            return Ok(None);
        };
        let Some(mut changes) = self.latest_changes(filters, after)? else {
            return Ok(None);
        };
        let mut found: Vec<_> = changes.keys().copied().collect();
        let names = filters.iter().cloned().map(Some).chain([None]);
        for name in names.filter(|_| !self.backlogs.by_size.is_empty()) {
            // Starting at the mark skips the deleted rows before it.
            let first = self.backlogs.marks.get(&name).map_or(first, |mark| first.max(*mark));
            for entry in entries_of(&self.store, &name, first).take(rows_max.max(1)) {
                found.push(entry?.0);
            }
        }
        found.sort();
        found.dedup();
        let (mut waiting, mut bytes) = (Waiting::default(), 0);
        for position in found {
            let latest = changes.remove(&position);
            let record = latest.as_ref().and_then(|latest| latest.record.as_ref());
            // The row of a deletion contains more than its tombstone.
            let row = match record {
                Some(_) => None,
                None => self.store.get(&message_key(position))?,
            };
            bytes += row.as_ref().or(record.map(TopicRecord::as_bytes)).map_or(0, Bytes::len);
            waiting.rows.push(match (row, latest) {
                (Some(row), _) => self.positions(|reader| reader.kept(position, &row))?,
                (None, Some(latest)) => latest.into(),
                (None, None) => {
                    return Err(damaged(FormatError::new(
                        "backlog",
                        "contains a message that is not stored",
                    )));
                }
            });
            if waiting.rows.len() >= rows_max || bytes >= bytes_max {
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
    pub fn changes_by_topic(
        &self,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<MatchingChanges>, StoreError> {
        let Some(changes) = self.latest_changes(filters, after)? else {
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

    /// The latest changes after `after` of the topics that match one of `filters`; `None` if too many would have to be examined.
    fn latest_changes(&self, filters: &[TopicFilter], after: MessagePosition) -> Result<Option<Changes>, StoreError> {
        if filters.len() > FILTERS_MAX {
            return Ok(None);
        }
        let rows = self.rows_changed_after(after);
        let (mut changes, mut count, mut bytes) = (Changes::new(), 0, 0);
        for filter in filters {
            let plan = FilterPlan::new(filter);
            for kind in [KeyKind::Topic, KeyKind::Tombstone] {
                let (lower, upper) = plan.range();
                // The keys of tombstones are those of topics with the next kind.
                let [lower, upper] = [lower, upper].map(|bound| {
                    let mut bound = bound.to_vec();
                    bound[0] += kind as u8 - KeyKind::Topic as u8;
                    Bytes::from(bound)
                });
                let exact = plan.is_exact().then(|| rows.get(&lower)).transpose()?.flatten();
                let range = (!plan.is_exact()).then(|| rows.range(&lower, Some(&upper), Direction::Ascending));
                let is_found = exact.is_some();
                let exact = exact.map(|value| Ok((lower.clone(), value)));
                for row in exact.into_iter().chain(range.into_iter().flatten()) {
                    let (key, value) = row?;
                    (count, bytes) = (count + 1, bytes + value.len());
                    if count > TOPICS_MAX || bytes > TOPIC_BYTES_MAX {
                        return Ok(None);
                    }
                    let row = change_row(kind, &key[1..], value).map_err(damaged)?;
                    if row.position() > after && filter.matches(&row.topic) {
                        changes.insert(row.position(), row);
                    }
                }
                // A topic with a record has no tombstone.
                if is_found {
                    break;
                }
            }
        }
        Ok(Some(changes))
    }
}

/// Decodes a record or a tombstone.
fn change_row(kind: KeyKind, stored: &[u8], value: Bytes) -> Result<ChangeRow, FormatError> {
    let topic = topic_of_stored(stored).ok_or_else(|| FormatError::new("topic", "has an invalid name"))?;
    let (revision, ordinal, record, tombstone) = if kind == KeyKind::Topic {
        let record = TopicRecord::parse(value)?;
        (record.revision(), record.ordinal(), Some(record), None)
    } else {
        let tombstone = Tombstone::parse(&value)?;
        (tombstone.revision, tombstone.ordinal, None, Some(tombstone))
    };
    Ok(ChangeRow {
        revision,
        ordinal,
        topic,
        record,
        tombstone,
    })
}
