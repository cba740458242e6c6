//! Follows rows: first those that exist, in the order of keys, then the topics that have changed since that began.
//!
//! The changed topics come from the history of the index while it suffices. Otherwise they come from the state, which does not show
//! whether their rows have changed too: the reader then also receives rows that it has, and empty lists for topics that it never had.

use std::collections::BTreeSet;

use banyan_core::planted::{Bug, planted};
use banyan_core::position::MessagePosition;
use banyan_core::store::Direction::Ascending;
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use bytes::Bytes;

use super::{Change, CopyState, FeedCursor, FeedItem, FollowError, Ranges};
use crate::format::{self, Emitted, Kind};
use crate::history::Difference;
use crate::snapshot::IndexSnapshot;

/// One call returns no further topic once it has read this many bytes.
const READ_BYTES_MAX: usize = 1024 * 1024;

#[derive(Debug)]
pub(super) struct RowFollower {
    ranges: Ranges,
    /// The last row that loading has examined. It may be invisible, so the cursor must not contain it.
    examined: Option<Bytes>,
    /// Whether the copy was made from snapshots of this index, and differs from the latest only by its history.
    is_in_history: bool,
}

/// The arguments and the remaining budget of one call.
pub(super) struct Reading<'a> {
    snapshot: &'a IndexSnapshot,
    visible: &'a dyn Fn(&TopicName) -> bool,
    topics_left: usize,
    bytes: usize,
    cursor: &'a mut FeedCursor,
    out: &'a mut Vec<FeedItem>,
}

impl<'a> Reading<'a> {
    pub(super) fn new(
        snapshot: &'a IndexSnapshot,
        visible: &'a dyn Fn(&TopicName) -> bool,
        topics_left: usize,
        cursor: &'a mut FeedCursor,
        out: &'a mut Vec<FeedItem>,
    ) -> Self {
        Self {
            snapshot,
            visible,
            topics_left,
            bytes: 0,
            cursor,
            out,
        }
    }

    const fn is_full(&self) -> bool {
        self.topics_left == 0 || self.bytes >= READ_BYTES_MAX
    }

    fn rows_of(&mut self, topic: &TopicName) -> Result<Vec<Emitted>, StoreError> {
        let rows = format::rows_of(&self.snapshot.index, topic)?;
        self.bytes += rows.iter().map(Emitted::bytes).sum::<usize>();
        Ok(rows)
    }

    fn push<'r>(&mut self, copy: CopyState, revision: u64, topic: TopicName, rows: impl Iterator<Item = &'r Emitted>) {
        self.topics_left -= 1;
        self.cursor.copy = copy;
        self.out.push(FeedItem {
            cursor: self.cursor.clone(),
            revision,
            change: Change::Rows(topic, rows.cloned().collect()),
        });
    }
}

const fn behind(MessagePosition { revision, ordinal }: MessagePosition) -> CopyState {
    CopyState::Behind { revision, ordinal }
}

impl RowFollower {
    pub(super) const fn new(ranges: Ranges) -> Self {
        Self {
            ranges,
            examined: None,
            is_in_history: false,
        }
    }

    pub(super) fn read(&mut self, mut reading: Reading<'_>) -> Result<(), FollowError> {
        let snapshot = reading.snapshot;
        if reading.cursor.copy == CopyState::Empty {
            *reading.cursor = FeedCursor {
                revision: snapshot.revision(),
                copy: CopyState::Loading {
                    base: snapshot.revision(),
                    last: None,
                },
            };
        }
        let former = std::mem::replace(&mut reading.cursor.revision, snapshot.revision());
        let position = match reading.cursor.copy.clone() {
            CopyState::Loading { base, last } => {
                self.is_in_history |= base == former && snapshot.history.has_stopped_at(base);
                if !self.load(&mut reading, base, last)? {
                    return Ok(());
                }
                MessagePosition::end_of(base)
            }
            CopyState::Behind { revision, ordinal } => MessagePosition { revision, ordinal },
            CopyState::Exact => {
                self.is_in_history = snapshot.history.has_stopped_at(former);
                MessagePosition::end_of(former)
            }
            CopyState::Empty | CopyState::Groups { .. } => return Err(FollowError::TooOld),
        };
        reading.cursor.copy = behind(position);
        match snapshot.history.after(position).filter(|_| self.is_in_history) {
            Some(differences) => self.read_history(&mut reading, differences),
            None if position < MessagePosition::end_of(snapshot.state.compacted_revision) => {
                return Err(FollowError::TooOld);
            }
            None => self.read_state(&mut reading, position)?,
        }
        Ok(())
    }

    /// Sends each topic at its first row. Returns whether all rows were examined.
    fn load(&mut self, reading: &mut Reading<'_>, base: u64, last: Option<Bytes>) -> Result<bool, StoreError> {
        let (snapshot, after) = (reading.snapshot, self.examined.clone().or(last));
        let remaining = self.ranges.0.iter().map(|range| {
            after
                .as_ref()
                .map_or_else(|| range.clone(), |after| range.after(after, Ascending))
        });
        for row in remaining.flat_map(|range| range.read(&snapshot.index, Kind::Row, Ascending)) {
            if reading.is_full() {
                return Ok(false);
            }
            let place: &Bytes = self.examined.insert(row?.0);
            reading.bytes += place.len();
            let topic = format::parse_topic(&place[format::key_of(place)?.len()..])?;
            if !(reading.visible)(&topic) {
                continue;
            }
            let rows = reading.rows_of(&topic)?;
            let first = rows
                .iter()
                .enumerate()
                .filter(|(_, row)| self.ranges.contain(row))
                .min_by_key(|(_, row)| &row.key);
            if first.is_some_and(|(emission, row)| {
                format::row_key(row, &format::topic_place(&topic), emission)[1..] == place[..]
            }) {
                let copy = CopyState::Loading {
                    base,
                    last: Some(place.clone()),
                };
                reading.push(copy, snapshot.revision(), topic, self.ranges.select(&rows));
            }
        }
        Ok(true)
    }

    fn read_history<'a>(&self, reading: &mut Reading<'_>, newest_first: impl Iterator<Item = &'a Difference>) {
        let mut topics = BTreeSet::new();
        let latest = newest_first.filter(|&Difference { topic, old, new, .. }| {
            self.ranges.select(old).ne(self.ranges.select(new))
                && (reading.visible)(topic)
                && topics.insert(topic.as_str())
        });
        for Difference {
            position, topic, new, ..
        } in Vec::from_iter(latest).into_iter().rev()
        {
            if reading.is_full() {
                return;
            }
            reading.bytes += new.iter().map(Emitted::bytes).sum::<usize>();
            reading.push(
                behind(*position),
                position.revision,
                topic.clone(),
                self.ranges.select(new),
            );
        }
        reading.cursor.copy = CopyState::Exact;
    }

    fn read_state(&mut self, reading: &mut Reading<'_>, after: MessagePosition) -> Result<(), StoreError> {
        self.is_in_history = false;
        let (IndexSnapshot { state, filter, .. }, visible) = (reading.snapshot, reading.visible);
        let changes = state.changes_of(
            std::slice::from_ref(filter),
            after,
            reading.topics_left.saturating_add(1),
            READ_BYTES_MAX,
        )?;
        for change in changes.rows.into_iter().filter(|change| visible(&change.topic)) {
            if reading.is_full() {
                return Ok(());
            }
            if planted(Bug::P37) && change.record.is_none() {
                continue;
            }
            let rows = reading.rows_of(&change.topic)?;
            reading.push(
                behind(change.position),
                change.position.revision,
                change.topic,
                self.ranges.select(&rows),
            );
        }
        reading.cursor.copy = changes.next.map_or(CopyState::Exact, behind);
        Ok(())
    }
}
