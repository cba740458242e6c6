//! Reads the rows that a subscription replays from a snapshot, in chunks: retained messages by topic, or the latest change
//! of each topic after a revision.

use std::collections::VecDeque;

use banyan_broker::Message;
use banyan_budget::SMALL_BYTES_MAX;
use banyan_core::command::ReplayFrom;
use banyan_core::keyspace::{Scan, Selection};
use banyan_core::position::MessagePosition;
use banyan_core::state::{ChangeScan, MatchingChanges, StateSnapshot};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_runtime::blocking;
use banyan_security::Readable;

/// Rows per read.
const CHUNK_ROWS: usize = 64;
/// Approximate bytes per read.
const CHUNK_BYTES: usize = 32 * 1024;
/// Number of reads after which a chunk grows by [`CHUNK_ROWS`] and [`CHUNK_BYTES`]. Each read opens a range of the store, so larger
/// chunks are faster; only a client that takes its messages gets that far.
const READS_PER_GROWTH: usize = 256;
/// Largest chunk, as a multiple of the first.
const GROWTH_MAX: usize = 8;

/// The rows of one subscription.
pub struct Rows {
    /// What the client may read of the filter.
    readable: Readable,
    source: RowSource,
    changes: ChangeScan,
    /// Reads that have returned only small rows.
    read_count: usize,
    read: VecDeque<Message>,
    /// The source before the last chunk, if that is one large row.
    before_large: Option<RowSource>,
}

/// The source of the rows.
#[derive(Clone)]
enum RowSource {
    Scan(Box<Scan>),
    /// The changes of the filter's topics after this position.
    Changes(TopicFilter, MessagePosition),
    /// The value of one topic; `None` once it was read.
    Value(Option<TopicName>),
    /// The latest change of one topic, if it is after this position. A SUBSCRIBE may contain thousands of topics, and
    /// reading all changes for each would be too slow.
    Topic(TopicName, MessagePosition),
    Finished,
}

impl Rows {
    /// The rows of `filter` in `snapshot` after `from`, as far as they are `readable`.
    #[must_use]
    pub fn new(snapshot: &StateSnapshot, filter: &TopicFilter, readable: Readable, from: &ReplayFrom) -> Self {
        let selection = || Selection::Filter(filter.clone());
        // `None` if the filter contains wildcards.
        let topic = TopicName::parse(filter.as_str()).ok();
        let source = match (from, topic) {
            (ReplayFrom::Topics { after: None }, Some(topic)) => RowSource::Value(Some(topic)),
            (ReplayFrom::Topics { after: None }, None) => RowSource::Scan(Box::new(
                readable.narrow(snapshot.scan(selection(), Direction::Ascending)),
            )),
            (ReplayFrom::Topics { after: Some(last) }, _) => {
                let scan = snapshot.resume_scan(selection(), Direction::Ascending, last);
                RowSource::Scan(Box::new(readable.narrow(scan)))
            }
            (ReplayFrom::Changes { after }, Some(topic)) => RowSource::Topic(topic, *after),
            (ReplayFrom::Changes { after }, None) => RowSource::Changes(filter.clone(), *after),
        };
        Self {
            readable,
            source,
            changes: ChangeScan::default(),
            read_count: 0,
            read: VecDeque::new(),
            before_large: None,
        }
    }

    /// Reads only what is `readable` from now on.
    pub fn narrow(&mut self, readable: Readable) {
        self.read.retain(|message| readable.contains(message.topic()));
        if let RowSource::Scan(scan) = &mut self.source {
            **scan = readable.narrow(Scan::clone(scan));
        }
        (self.readable, self.before_large) = (readable, None);
    }

    /// The next row, if it was read already.
    #[must_use]
    pub fn front(&self) -> Option<&Message> {
        self.read.front()
    }

    /// Removes and returns the next row.
    pub fn pop(&mut self) -> Option<Message> {
        self.read.pop_front()
    }

    /// Discards the next row if it is large, so that the next chunk contains it again.
    pub fn put_back(&mut self) {
        if let Some(source) = self.before_large.take() {
            self.source = source;
            self.read.clear();
        }
    }

    /// The position after `message`, which this reader has returned.
    #[must_use]
    pub fn behind(&self, message: &Message) -> ReplayFrom {
        match self.source {
            RowSource::Scan(_) | RowSource::Value(_) => ReplayFrom::Topics {
                after: Some(message.topic().clone()),
            },
            RowSource::Changes(..) | RowSource::Topic(..) | RowSource::Finished => ReplayFrom::Changes {
                after: message.position().unwrap_or_default(),
            },
        }
    }

    /// Reads further rows from the same snapshot; `false` if there are no more. A chunk may be empty. A large row is
    /// a chunk of its own, so that a client that does not take the rows before it does not hold its memory.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn read_chunk(&mut self, snapshot: &StateSnapshot) -> Result<bool, StoreError> {
        let before = self.source.clone();
        self.before_large = None;
        let growth = (1 + self.read_count / READS_PER_GROWTH).min(GROWTH_MAX);
        let more = self.read_rows(snapshot, growth * CHUNK_ROWS, growth * CHUNK_BYTES)?;
        match self.read.iter().position(|message| message.bytes() > SMALL_BYTES_MAX) {
            None => self.read_count += usize::from(!self.read.is_empty()),
            // Only in a chunk of the first size is a large row always the last.
            Some(_) if growth > 1 => {
                (self.source, self.read_count) = (before, 0);
                self.read.clear();
                return self.read_chunk(snapshot);
            }
            Some(0) => self.before_large = Some(before),
            Some(count) => {
                self.read.truncate(count);
                if let RowSource::Changes(_, after) = &mut self.source {
                    *after = self.read.back().and_then(Message::position).unwrap_or(*after);
                } else {
                    self.read.clear();
                    self.source = before;
                    self.read_rows(snapshot, count, CHUNK_BYTES)?;
                }
            }
        }
        Ok(more)
    }

    fn read_rows(&mut self, snapshot: &StateSnapshot, rows_max: usize, bytes_max: usize) -> Result<bool, StoreError> {
        let log_time_us = snapshot.log_time_us;
        match &mut self.source {
            RowSource::Finished => Ok(false),
            RowSource::Value(topic) => {
                let Some(topic) = topic.take().filter(|topic| self.readable.contains(topic)) else {
                    return Ok(false);
                };
                let record = blocking::read(snapshot.may_block(), || snapshot.get(&topic))?;
                self.read
                    .extend(record.map(|record| Message::of_record(&topic, &record, log_time_us)));
                Ok(true)
            }
            RowSource::Topic(topic, after) => {
                let is_new = |message: &Message| message.position() > Some(*after);
                if self.readable.contains(topic) {
                    self.read.extend(latest_change(snapshot, topic)?.filter(is_new));
                }
                self.source = RowSource::Finished;
                Ok(true)
            }
            RowSource::Scan(scan) => {
                let mut found = Vec::with_capacity(CHUNK_ROWS);
                let more = blocking::read(scan.may_block(), || scan.next_chunk(rows_max, bytes_max, &mut found))?;
                let messages = found
                    .iter()
                    .map(|(topic, record)| Message::of_record(topic, record, log_time_us));
                self.read.extend(messages);
                Ok(more || !self.read.is_empty())
            }
            RowSource::Changes(filter, after) => {
                let filters = self.readable.among().unwrap_or(std::slice::from_ref(filter));
                let read = || self.changes.read(snapshot, filters, *after, rows_max, bytes_max);
                let MatchingChanges {
                    rows: changes, next, ..
                } = blocking::read(snapshot.may_block(), read)?;
                if changes.is_empty() && next.is_none() {
                    return Ok(false);
                }
                *after = next.unwrap_or(MessagePosition::end_of(snapshot.revision));
                for change in changes.iter().filter(|change| self.readable.contains(&change.topic)) {
                    self.read.push_back(match &change.record {
                        Some(record) => Message::of_record(&change.topic, record, log_time_us),
                        None => Message::of_tombstone(&change.topic, change.position, change.tombstone.as_ref()),
                    });
                }
                Ok(true)
            }
        }
    }
}

/// The latest value or deletion of `topic`.
fn latest_change(snapshot: &StateSnapshot, topic: &TopicName) -> Result<Option<Message>, StoreError> {
    if let Some(record) = snapshot.get(topic)? {
        return Ok(Some(Message::of_record(topic, &record, snapshot.log_time_us)));
    }
    let tombstone = snapshot.tombstone(topic)?;
    Ok(tombstone.map(|tombstone| Message::of_tombstone(topic, tombstone.position(), Some(&tombstone))))
}
