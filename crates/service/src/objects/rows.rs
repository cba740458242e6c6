//! The rows of one object, in bounded memory. A large object keeps only the topics that its query needs, and a [read](ObjectRows::read)
//! skips the others. So only the queries that name its large topics or return them cannot judge it.

use std::sync::Arc;

use banyan_core::keyspace::job::lapse::Lapses;
use banyan_core::keyspace::{Scan, Selection, TopicRecord};
use banyan_core::metadata::Metadata;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::columns::{Rows, compare_roots};
use banyan_document::query::Query;
use banyan_document::{Fields, Fit, Need, Object, Part, Reach};

use crate::read::lists::{Row, row_bytes};

/// An object up to this size is read whole, because each skip costs as much as several rows. Bytes.
pub(crate) const SMALL_OBJECT_BYTES: usize = 16 * 1024;
/// The approximate size of the rows that are read at a time after those, bytes.
const CHUNK_BYTES: usize = 256 * 1024;

/// The topics whose payloads an object keeps. It takes the next step whenever they exceed its limit.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Kept {
    #[default]
    All,
    Needed,
    Deciding,
    Nothing,
}

/// What decides about an object, and what is returned of it.
#[derive(Clone)]
pub(crate) struct Needs(Arc<[Reach; 2]>);

/// See the module.
#[derive(Default)]
pub(crate) struct ObjectRows {
    rows: Vec<Row>,
    kept: Kept,
    kept_bytes: usize,
    /// Of the other topics, those that show that the object exists, and give it its times.
    newest: Vec<Newest>,
    /// Whether a read has skipped topics.
    has_skipped: bool,
    /// They correct the timestamps.
    lapses: Lapses,
    /// The size and the number of all rows that it has got.
    pub read_bytes: usize,
    pub read_count: u64,
}

/// The newest of the topics that begin with the same `prefix_bytes`, without a long payload.
struct Newest {
    prefix_bytes: usize,
    topic: TopicName,
    timestamp_us: u64,
    publisher: String,
    content_type: Option<String>,
    payload: Vec<u8>,
    is_alert: bool,
}

impl Needs {
    pub fn of(query: &Query) -> Self {
        Self(Arc::new([query.deciding(), query.returned()].map(Reach::clone)))
    }

    pub fn only(reach: &Reach) -> Self {
        Self(Arc::new([reach.clone(), Reach::default()]))
    }

    pub fn deciding(&self) -> &Reach {
        let [deciding, _] = &*self.0;
        deciding
    }

    /// Whether a new value of `topic`, whose first `root_bytes` are its root, can change what is read.
    pub fn include(&self, root_bytes: usize, topic: &TopicName) -> bool {
        self.need(Kept::Needed, root_bytes, topic) != Need::Nothing
    }

    /// Whether the payload of `topic` is parsed.
    pub fn include_payload(&self, root_bytes: usize, topic: &TopicName) -> bool {
        self.need(Kept::Needed, root_bytes, topic) == Need::Value
    }

    fn reaches(&self, kept: Kept) -> impl Iterator<Item = &Reach> {
        self.0.iter().take(match kept {
            Kept::All | Kept::Needed => 2,
            Kept::Deciding => 1,
            Kept::Nothing => 0,
        })
    }

    fn need(&self, kept: Kept, root_bytes: usize, topic: &TopicName) -> Need {
        let needs = self.reaches(kept).map(|reach| reach.need(root_bytes, topic.as_str()));
        needs.max().unwrap_or(Need::Nothing)
    }
}

/// Calls `work` with a topic as a part of its object.
pub(super) fn with_part<T>(topic: &TopicName, record: &TopicRecord, work: impl FnOnce(Part<'_>) -> T) -> T {
    work(part_of(topic, record, &record.metadata()))
}

fn part_of<'a>(topic: &'a TopicName, record: &'a TopicRecord, metadata: &'a Metadata) -> Part<'a> {
    Part {
        fields: banyan_index::fields(topic, record, metadata),
        payload: record.payload_bytes(),
        is_alert: record.alert().is_some(),
        bytes: topic.len() + record.as_bytes().len(),
    }
}

impl ObjectRows {
    /// No rows. The timestamps of its object are [corrected](Lapses::corrected_us).
    pub fn after(lapses: &Lapses) -> Self {
        Self {
            lapses: lapses.clone(),
            ..Self::default()
        }
    }

    /// Reads the topics of the object at `root`.
    pub fn scan(snapshot: &StateSnapshot, root: &str) -> Scan {
        let subtree = match (TopicName::parse(root), TopicFilter::parse("/#")) {
            // An empty first level is no topic.
            (Err(_), Ok(filter)) => Selection::Filter(filter),
            (root, _) => Selection::Range {
                prefix: root.ok(),
                start: None,
                end: None,
            },
        };
        snapshot.scan(subtree, Direction::Ascending)
    }

    /// The object at `root`.
    pub fn at(snapshot: &StateSnapshot, root: &str, needs: &Needs) -> Result<Self, StoreError> {
        Self::default().read(Self::scan(snapshot, root), root, needs, |_| true)
    }

    /// Takes the object at `root` from its [`scan`](Self::scan), apart from the rows that are not `is_part`. The work follows what is
    /// needed of the object, not its size.
    pub fn read(
        mut self,
        mut scan: Scan,
        root: &str,
        needs: &Needs,
        mut is_part: impl FnMut(&Row) -> bool,
    ) -> Result<Self, StoreError> {
        let (mut chunk, mut chunk_bytes) = (Vec::new(), SMALL_OBJECT_BYTES);
        let (mut exists, mut narrowed_to) = (false, None);
        loop {
            let has_more = scan.next_chunk(usize::MAX, chunk_bytes, &mut chunk)?;
            for row in chunk.drain(..).filter(&mut is_part) {
                exists |= row.1.alert().is_none();
                self.push(row, root.len(), needs);
            }
            if !has_more {
                return Ok(self);
            }
            if self.kept == Kept::Nothing {
                self.has_skipped = true;
                return Ok(self);
            }
            if exists && narrowed_to.replace(self.kept) != Some(self.kept) {
                let texts = needs.reaches(self.kept).flat_map(|reach| reach.filters(root));
                if let Ok(filters) = texts
                    .map(|text| TopicFilter::parse(&text))
                    .collect::<Result<Vec<_>, _>>()
                {
                    (scan, self.has_skipped) = (scan.among(&filters), true);
                }
                chunk_bytes = CHUNK_BYTES;
            }
        }
    }

    /// All its rows; `None` if it is too large for that.
    pub fn all_rows(&self) -> Option<&[Row]> {
        (self.kept == Kept::All && !self.has_skipped).then_some(&self.rows)
    }

    /// One of its topics.
    pub fn topic(&self) -> Option<&TopicName> {
        let newest = || self.newest.first().map(|newest| &newest.topic);
        self.rows.first().map(|(topic, _)| topic).or_else(newest)
    }

    /// Takes the next row in key order. Its first `root_bytes` are the root.
    pub fn push(&mut self, row: Row, root_bytes: usize, needs: &Needs) {
        self.read_bytes += row_bytes(&row);
        self.read_count += 1;
        self.keep(row, root_bytes, needs);
        let [deciding, returned] = &*needs.0;
        while self.kept_bytes > deciding.bytes_max(returned) {
            self.kept = match self.kept {
                Kept::All => Kept::Needed,
                Kept::Needed => Kept::Deciding,
                Kept::Deciding | Kept::Nothing => Kept::Nothing,
            };
            // The rows that were kept so far pass the stricter rule.
            self.kept_bytes = 0;
            for row in std::mem::take(&mut self.rows) {
                self.keep(row, root_bytes, needs);
            }
        }
    }

    fn keep(&mut self, row: Row, root_bytes: usize, needs: &Needs) {
        let need = match self.kept {
            Kept::All => Need::Value,
            kept => needs.need(kept, root_bytes, &row.0),
        };
        match need {
            Need::Value => {
                self.kept_bytes += row_bytes(&row);
                self.rows.push(row);
            }
            Need::Time(prefix_bytes) => self.keep_if_newest(&row, prefix_bytes),
            Need::Nothing => self.keep_if_newest(&row, 0),
        }
    }

    fn keep_if_newest(&mut self, (topic, record): &Row, prefix_bytes: usize) {
        let timestamp_us = self.lapses.corrected_us(record.timestamp_us(), record.revision());
        let prefix = topic.as_bytes().get(..prefix_bytes);
        let is_rival =
            |other: &Newest| other.prefix_bytes == prefix_bytes && other.topic.as_bytes().get(..prefix_bytes) == prefix;
        if let Some((at, other)) = self.newest.iter().enumerate().find(|(_, other)| is_rival(other)) {
            let order = (record.alert().is_none(), timestamp_us).cmp(&(!other.is_alert, other.timestamp_us));
            if order
                .then_with(|| compare_roots(topic.as_str(), other.topic.as_str()))
                .is_lt()
            {
                return;
            }
            self.newest.swap_remove(at);
        }
        self.newest.push(with_part(topic, record, |part| Newest {
            prefix_bytes,
            topic: topic.detach(),
            timestamp_us,
            publisher: part.fields.publisher.to_owned(),
            content_type: part.fields.content_type.map(str::to_owned),
            payload: part.short_payload().to_vec(),
            is_alert: part.is_alert,
        }));
    }

    /// Makes it ready for another object.
    pub fn clear(&mut self) {
        self.rows.clear();
        self.newest.clear();
        (self.kept, self.has_skipped) = (Kept::All, false);
        (self.kept_bytes, self.read_bytes, self.read_count) = (0, 0, 0);
    }

    /// Calls `work` with the object; `None` if it has no topics.
    pub fn with_object<T>(&self, root: &str, work: impl FnOnce(Option<Object<'_>>) -> T) -> T {
        let metadata = Vec::from_iter(self.rows.iter().map(|(_, record)| record.metadata()));
        let mut parts = Vec::from_iter(self.rows.iter().zip(&metadata).map(|((topic, record), metadata)| {
            let mut part = part_of(topic, record, metadata);
            part.fields.timestamp_us = self.lapses.corrected_us(record.timestamp_us(), record.revision());
            part
        }));
        if !self.newest.is_empty() {
            parts.extend(self.newest.iter().map(Newest::part));
            parts.sort_by(|one, other| compare_roots(one.fields.topic, other.fields.topic));
        }
        let fit = match self.kept {
            Kept::All | Kept::Needed => Fit::Needed,
            Kept::Deciding => Fit::Deciding,
            Kept::Nothing => Fit::Nothing,
        };
        work(Object::new(root, &parts).map(|object| object.cut_to(fit)))
    }

    /// Adds the object, or its absence, to `rows` of columns.
    pub fn add_to(&self, rows: &mut Rows, root: &str) {
        self.with_object(root, |object| match object {
            Some(object) => rows.push(object),
            None => rows.push_deleted(root),
        });
    }
}

impl Newest {
    fn part(&self) -> Part<'_> {
        Part {
            fields: Fields {
                topic: self.topic.as_str(),
                timestamp_us: self.timestamp_us,
                publisher: &self.publisher,
                content_type: self.content_type.as_deref(),
            },
            payload: &self.payload,
            is_alert: self.is_alert,
            bytes: 0,
        }
    }
}
