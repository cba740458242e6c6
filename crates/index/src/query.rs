//! Reads rows, groups or errors of a snapshot, in chunks. Queries and chunks are plain data: cursors contain them, and nodes exchange
//! them.

use std::ops::ControlFlow;

use banyan_api::view::RecordError;
use banyan_core::keyspace::Selection;
use banyan_core::store::{Direction, MemoryStore, Store, StoreError, StoreSnapshot, WriteBatch};
use banyan_core::topic::TopicFilter;
use banyan_document::key;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::format::{self, Emitted, Kind, RecordFault};
use crate::range::KeyRange;
use crate::snapshot::IndexSnapshot;
use crate::summary::{Summary, Totals};

/// A chunk takes no further item once it has this many bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// A group with more rows is summed from runs, and skipped.
const SMALL_GROUP_ROWS: u64 = 32;
/// The most topics, and bytes of their records and rows, that a read by topic examines.
const FEW_TOPICS_MAX: usize = 4_096;
const FEW_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The kind of items that a query returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    /// Rows.
    Rows,
    /// Rows with their records.
    Records,
    /// Groups of the keys that agree in this many elements; `usize::MAX`: equal keys.
    Groups(usize),
    /// Records that cannot be indexed, by topic.
    Errors,
}

/// The part of a query that is still to be read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The kind of items.
    pub subject: Subject,
    /// The next range is the last.
    ranges: Vec<KeyRange>,
    is_descending: bool,
}

/// Consecutive items.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// The items.
    pub items: Vec<Item>,
    /// Whether further ones may follow.
    pub more: bool,
}

/// An item with its position in the query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Item {
    range_index: usize,
    /// Of a group: the encoded elements that its keys share.
    pub place: Bytes,
    /// The row, group or error.
    pub content: Content,
}

/// The content of an [`Item`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Content {
    /// A row.
    Row {
        /// The topic of its record.
        topic: String,
        /// Its key and value.
        row: Emitted,
        /// The record as it is stored, if it was requested.
        record: Option<Bytes>,
    },
    /// A group.
    Group(Totals),
    /// A record that cannot be indexed.
    Error(RecordError),
}

impl Item {
    /// Approximate size, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.place.len()
            + match &self.content {
                Content::Row { row, record, .. } => row.bytes() + record.as_ref().map_or(0, Bytes::len),
                Content::Group(_) => size_of::<Totals>(),
                Content::Error(error) => error.message.len(),
            }
    }
}

/// Takes the place and content of the next item, and breaks when it wants no more.
type Sink<'a> = dyn FnMut(Bytes, Content) -> ControlFlow<()> + 'a;

impl Query {
    /// Reads `ranges` one after the other; descending, it returns the same items backwards.
    #[must_use]
    pub fn new(subject: Subject, mut ranges: Vec<KeyRange>, direction: Direction) -> Self {
        let is_descending = direction == Direction::Descending;
        if !is_descending {
            ranges.reverse();
        }
        Self {
            subject,
            ranges,
            is_descending,
        }
    }

    /// Continues after `item`, which this query has returned.
    pub fn skip_through(&mut self, item: &Item) {
        let direction = self.direction();
        self.ranges.truncate(item.range_index + 1);
        if let Some(range) = self.ranges.last_mut() {
            *range = range.after(&item.place, direction);
        }
    }

    /// Reads the first items: at most `items_max`, and at least one unless there is none.
    ///
    /// # Errors
    /// The index or the state cannot be read.
    pub fn read(&self, snapshot: &IndexSnapshot, items_max: usize) -> Result<Chunk, StoreError> {
        self.read_from(snapshot, None, items_max)
    }

    /// As [`read`](Self::read), for the rows of the topics that match one of `filters`, at a cost that follows their number. `None`
    /// if they are many, or the query is for errors.
    ///
    /// # Errors
    /// The index or the state cannot be read.
    pub fn read_by_topic(
        &self,
        snapshot: &IndexSnapshot,
        filters: &[TopicFilter],
        items_max: usize,
    ) -> Result<Option<Chunk>, StoreError> {
        if self.subject == Subject::Errors {
            return Ok(None);
        }
        let selection = Selection::Filter(snapshot.filter.clone());
        let mut scan = snapshot.state.scan(selection, Direction::Ascending).among(filters);
        let (mut rows, mut bytes, mut more) = (WriteBatch::new(), 0, true);
        while more {
            let mut records = Vec::new();
            more = scan.next_chunk(FEW_TOPICS_MAX / 4, CHUNK_BYTES, &mut records)?;
            if scan.rows_touched() > FEW_TOPICS_MAX as u64 {
                return Ok(None);
            }
            for (topic, record) in records {
                let topic_place = format::topic_place(&topic);
                bytes += record.as_bytes().len();
                for (emission, row) in format::rows_of(&snapshot.index, &topic)?.into_iter().enumerate() {
                    bytes += row.bytes() + topic_place.len();
                    rows.push((format::row_key(&row, &topic_place, emission).into(), Some(row.value)));
                }
                if bytes > FEW_BYTES_MAX {
                    return Ok(None);
                }
            }
        }
        let few = MemoryStore::new();
        few.write(rows)?;
        self.read_from(snapshot, Some(&*few.snapshot()), items_max).map(Some)
    }

    /// Reads the index of `snapshot`, or only a `part` of its rows.
    fn read_from(
        &self,
        snapshot: &IndexSnapshot,
        part: Option<&dyn StoreSnapshot>,
        items_max: usize,
    ) -> Result<Chunk, StoreError> {
        let rows = part.unwrap_or(&snapshot.index);
        let (mut chunk, mut bytes) = (Chunk::default(), 0);
        for (range_index, range) in self.ranges.iter().enumerate().rev() {
            let mut sink = |place, content| {
                let item = Item {
                    range_index,
                    place,
                    content,
                };
                bytes += item.bytes();
                chunk.items.push(item);
                chunk.more = chunk.items.len() >= items_max || bytes >= CHUNK_BYTES;
                if chunk.more {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            };
            match self.subject {
                Subject::Groups(level) => self.read_groups(snapshot, part, range, level, &mut sink)?,
                Subject::Rows | Subject::Records => self.read_each(snapshot, rows, range, Kind::Row, &mut sink)?,
                Subject::Errors => self.read_each(snapshot, rows, range, Kind::Error, &mut sink)?,
            }
            if chunk.more {
                break;
            }
        }
        Ok(chunk)
    }

    const fn direction(&self) -> Direction {
        if self.is_descending {
            Direction::Descending
        } else {
            Direction::Ascending
        }
    }

    fn read_each(
        &self,
        snapshot: &IndexSnapshot,
        rows: &dyn StoreSnapshot,
        range: &KeyRange,
        kind: Kind,
        sink: &mut Sink<'_>,
    ) -> Result<(), StoreError> {
        for row in range.read(rows, kind, self.direction()) {
            let (place, value) = row?;
            let content = self.content(snapshot, &place, value)?;
            if sink(place, content).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn content(&self, snapshot: &IndexSnapshot, place: &Bytes, value: Bytes) -> Result<Content, StoreError> {
        if self.subject == Subject::Errors {
            return Ok(Content::Error(
                format::decode::<RecordFault>(&value)?.render(&format::parse_topic(place)?),
            ));
        }
        let key = format::key_of(place)?;
        let topic = format::parse_topic(&place[key.len()..])?;
        let record = match self.subject {
            Subject::Records => Some(
                snapshot
                    .state
                    .get(&topic)?
                    .ok_or_else(format::damaged)?
                    .as_bytes()
                    .clone(),
            ),
            _ => None,
        };
        Ok(Content::Row {
            topic: topic.as_str().to_owned(),
            row: Emitted { key, value },
            record,
        })
    }

    fn read_groups(
        &self,
        snapshot: &IndexSnapshot,
        part: Option<&dyn StoreSnapshot>,
        range: &KeyRange,
        level: usize,
        sink: &mut Sink<'_>,
    ) -> Result<(), StoreError> {
        let open = |range: &KeyRange| range.read(part.unwrap_or(&snapshot.index), Kind::Row, self.direction());
        let mut rows = open(range);
        let mut next = rows.next().transpose()?;
        while let Some((first, _)) = &next {
            let prefix = Bytes::copy_from_slice(key::group(&format::key_of(first)?, level));
            let mut summary = Summary::default();
            while let Some((_, value)) = next.take_if(|(place, _)| place.starts_with(&prefix)) {
                summary.add(&value);
                if summary.count > SMALL_GROUP_ROWS && part.is_none() {
                    summary = snapshot.summarize(&range.intersection(&KeyRange::beginning_with(prefix.clone())))?;
                    rows = open(&range.after(&prefix, self.direction()));
                }
                next = rows.next().transpose()?;
            }
            if sink(prefix, Content::Group(summary.totals())).is_break() {
                break;
            }
        }
        Ok(())
    }
}
