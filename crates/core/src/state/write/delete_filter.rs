//! Deletes the topics of a filter, and searches them beforehand.

use std::collections::BTreeSet;

use super::Writer;
use crate::command::{DeleteFilter, Found};
use crate::keyspace::TopicRecord;
use crate::limits::{DELETE_FILTER_TOPICS_MAX, DELETE_WORK_MAX};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::state::rows::{ROW_WORK, StoredRecord, TopicKey};
use crate::state::topics::{Current, Matches, Search, name_work};
use crate::state::{ApplyError, Change, DeleteCause, Deletion, Outcome, StateSnapshot};
use crate::store::StoreError;
use crate::topic::TopicName;

/// The work of a delete that exceeds [`DELETE_WORK_MAX`]. Its client must repeat it in any case, and other writes wait less for small parts.
const PART_WORK: usize = DELETE_WORK_MAX / 4;

impl DeleteFilter {
    fn keeps(&self, revision: u64) -> bool {
        self.unchanged_since.is_some_and(|since| revision > since)
    }

    /// The work that a node expects of deleting `record`. Its value counts even if it is not copied, since apply may have to read it.
    #[must_use]
    pub fn expected_work(topic: &TopicName, record: &TopicRecord) -> usize {
        Self::work_of_name(topic) + record.as_bytes().len()
    }

    /// The work of deleting `topic`, apart from its value.
    #[must_use]
    pub fn work_of_name(topic: &TopicName) -> usize {
        2 * name_work(topic.len(), topic.levels().count())
    }
}

impl Writer<'_> {
    /// Adds the topics that `delete` would delete to `deleted`, which has those of earlier steps. Returns whether their names fit into
    /// `room`, which is work. Changes nothing.
    pub(super) fn weigh_delete(
        &mut self,
        delete: &DeleteFilter,
        deleted: &mut BTreeSet<TopicName>,
        room: &mut usize,
    ) -> Result<bool, ApplyError> {
        let mut left = delete.limit.min(DELETE_FILTER_TOPICS_MAX) as usize;
        let mut matches = self
            .rows
            .matches(Search::ascending(&delete.filter, None), delete.found.as_deref())?;
        while left > 0
            && let Some((topic, record)) = self.topics.next_match(self.rows, &mut matches, left)?
        {
            let written = match record {
                Some(record) => Some(record.revision()),
                None => self.topics.current(self.rows, &TopicKey::of(&topic))?.value_revision(),
            };
            if written.is_some_and(|written| !delete.keeps(written)) && deleted.insert(topic.clone()) {
                let (name_work, value_bytes) = self.weigh_copies(&topic)?;
                let Some(rest) = room.checked_sub(DeleteFilter::work_of_name(&topic) + name_work + value_bytes) else {
                    return Ok(false);
                };
                (*room, left) = (rest, left - 1);
            }
        }
        Ok(true)
    }

    pub(super) fn delete_filter(
        &mut self,
        delete: &DeleteFilter,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let limit = delete.limit.min(DELETE_FILTER_TOPICS_MAX);
        let mut matches = self
            .rows
            .matches(Search::ascending(&delete.filter, None), delete.found.as_deref())?;
        let (mut count, mut kept, mut more) = (0, 0, false);
        // One topic beyond the limit shows whether there are more.
        while !more
            && let Some((topic, record)) =
                self.topics
                    .next_match(self.rows, &mut matches, (limit - count) as usize + kept + 1)?
        {
            let key = TopicKey::of(&topic);
            let current = match record {
                Some(record) => Current::Record(StoredRecord::of(&key, &record)),
                None => self.topics.current(self.rows, &key)?,
            };
            match current.value_revision() {
                None => {}
                Some(written) if delete.keeps(written) => kept += 1,
                Some(_) if count == limit || self.rows.is_delete_full() => more = true,
                Some(_) => {
                    let ordinal = self.rows.take_ordinal(revision, changes);
                    let deletion = Deletion {
                        timestamp_us: self.rows.stamp(&current),
                        publisher: delete.publisher.clone(),
                        metadata: Metadata::empty(),
                        qos: 2,
                        cause: DeleteCause::Client,
                    };
                    // In advance: the copies are deleted after the last original.
                    let (name_work, value_bytes) = self.weigh_copies(&topic)?;
                    self.rows.add_work(name_work + value_bytes);
                    changes.push(self.bury(topic, &key, &current, MessagePosition { revision, ordinal }, deletion)?);
                    count += 1;
                }
            }
        }
        self.rows.add_work(kept * ROW_WORK);
        Ok(Outcome::DeletedMany {
            revision: self.rows.revision(),
            count,
            kept: kept as u64,
            more,
        })
    }
}

impl StateSnapshot {
    /// Returns `delete` with the topics that it finds here, and with a lower limit if they are too much work for one entry. `None` if
    /// it would keep more than `kept_max` topics.
    ///
    /// If `delete` contains an earlier search for its filter, this one continues it, and so passes no topic that was deleted before.
    ///
    /// # Errors
    /// The store cannot be read or is damaged.
    pub fn search_delete(&self, mut delete: DeleteFilter, kept_max: usize) -> Result<Option<DeleteFilter>, StoreError> {
        let search = Search::ascending(&delete.filter, None);
        let mut matches = self.positions(|reader| Matches::new(search, delete.found.as_deref(), reader))?;
        let (mut topics, mut count, mut kept, mut work) = (Vec::new(), 0, 0, 0);
        let mut is_complete = true;
        // The number of topics to delete within `PART_WORK`, and the same number with the kept ones.
        let (mut part_count, mut part_length) = (0, 0);
        while is_complete
            && let Some((topic, record)) =
                matches.next((delete.limit - count) as usize + kept + 1, |rest| rest.scan(self))?
        {
            let Some(record) = record.map_or_else(|| self.get(&topic), |record| Ok(Some(record)))? else {
                continue;
            };
            if delete.keeps(record.revision()) {
                kept += 1;
            } else if count == delete.limit {
                is_complete = false;
            } else if work >= DELETE_WORK_MAX {
                (delete.limit, is_complete) = (part_count, false);
                topics.push(topic);
                topics.truncate(part_length + 1);
                break;
            } else {
                if work < PART_WORK {
                    part_count += 1;
                }
                count += 1;
                work += DeleteFilter::expected_work(&topic, &record);
            }
            if kept > kept_max {
                return Ok(None);
            }
            topics.push(topic);
            if count == part_count {
                part_length = topics.len();
            }
        }
        delete.found = Some(Box::new(Found {
            revision: self.revision,
            topics,
            is_complete,
        }));
        Ok(Some(delete))
    }
}
