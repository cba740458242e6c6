//! The rows of one object, in bounded memory. A large object keeps only the topics that its query needs, so only the queries that name its
//! large topics or return them cannot judge it.

use std::sync::Arc;

use banyan_api::object::OBJECT_BYTES_MAX;
use banyan_core::keyspace::{Scan, Selection};
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::columns::Rows;
use banyan_document::query::Query;
use banyan_document::{Children, Fit, Object, Part};

use crate::read::lists::{Row, row_bytes};

/// Columns assume that each row may have grown to this size, so that they need not follow the topics that they do not read. Bytes.
pub(super) const SMALL_ROW_BYTES: usize = 1024;
/// The approximate size of the rows that are read at a time, bytes.
const CHUNK_BYTES: usize = 256 * 1024;

/// The topics that an object keeps. It takes the next step whenever they exceed its limit.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Kept {
    #[default]
    All,
    Needed,
    Deciding,
    Nothing,
}

/// The children that decide about an object, and those that are returned.
#[derive(Clone)]
pub(crate) struct Needs(Arc<[Children; 2]>);

/// See the module.
#[derive(Default)]
pub(crate) struct ObjectRows {
    rows: Vec<Row>,
    kept: Kept,
    /// The size of `rows`, without the one at `newest_at`.
    kept_bytes: usize,
    /// The index of the newest row among the others. It shows that the object exists, and gives it its `timestamp`.
    newest_at: Option<usize>,
    /// The size and the number of all rows that it has got.
    pub read_bytes: usize,
    pub read_count: u64,
    /// The size of those rows, if none were smaller than [`SMALL_ROW_BYTES`].
    padded_bytes: usize,
}

impl Needs {
    pub fn of(query: &Query) -> Self {
        Self(Arc::new([query.deciding(), query.returned()].map(Children::clone)))
    }

    pub fn only(children: &Children) -> Self {
        Self(Arc::new([children.clone(), Children::default()]))
    }
}

impl ObjectRows {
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

    /// The object at `root`, from its [`scan`](Self::scan). Ends early once it has read more than `bytes_max`.
    pub fn read(mut scan: Scan, root: &str, needs: &Needs, bytes_max: usize) -> Result<Self, StoreError> {
        let mut rows = Self::default();
        let mut chunk = Vec::new();
        let mut has_more = true;
        while has_more && rows.read_bytes <= bytes_max {
            has_more = scan.next_chunk(usize::MAX, CHUNK_BYTES, &mut chunk)?;
            for row in chunk.drain(..) {
                rows.push(row, root.len(), needs);
            }
        }
        Ok(rows)
    }

    /// The kept rows, which are all unless it is large.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// One of its topics.
    pub fn topic(&self) -> Option<&TopicName> {
        self.rows.first().map(|(topic, _)| topic)
    }

    /// Counts a row of so many `bytes` without taking it.
    pub fn pass(&mut self, bytes: usize) {
        self.read_bytes += bytes;
        self.padded_bytes += bytes.max(SMALL_ROW_BYTES);
        self.read_count += 1;
    }

    /// Takes the next row in key order. Its first `root_bytes` are the root.
    pub fn push(&mut self, row: Row, root_bytes: usize, needs: &Needs) {
        self.pass(row_bytes(&row));
        self.keep(row, root_bytes, needs);
        while self.kept_bytes > OBJECT_BYTES_MAX {
            self.kept = match self.kept {
                Kept::All => Kept::Needed,
                Kept::Needed => Kept::Deciding,
                Kept::Deciding | Kept::Nothing => Kept::Nothing,
            };
            // The rows that were kept so far pass the stricter rule.
            self.kept_bytes = 0;
            self.newest_at = None;
            for row in std::mem::take(&mut self.rows) {
                self.keep(row, root_bytes, needs);
            }
        }
    }

    fn keep(&mut self, row: Row, root_bytes: usize, needs: &Needs) {
        let [deciding, returned] = &*needs.0;
        let is_in = |children: &Children| children.need(root_bytes, row.0.as_str());
        let is_kept = match self.kept {
            Kept::All => true,
            Kept::Needed => is_in(deciding) || is_in(returned),
            Kept::Deciding => is_in(deciding),
            Kept::Nothing => false,
        };
        if is_kept {
            self.kept_bytes += row_bytes(&row);
            return self.rows.push(row);
        }
        let newest = self.newest_at.and_then(|at| self.rows.get(at));
        let rank = |(_, record): &Row| (record.alert().is_none(), record.timestamp_us());
        if newest.is_none_or(|newest| rank(newest) <= rank(&row)) {
            if let Some(at) = self.newest_at {
                self.rows.remove(at);
            }
            self.newest_at = Some(self.rows.len());
            self.rows.push(row);
        }
    }

    /// Makes it ready for another object.
    pub fn clear(&mut self) {
        let mut rows = std::mem::take(&mut self.rows);
        rows.clear();
        *self = Self {
            rows,
            ..Self::default()
        };
    }

    /// Calls `work` with the object; `None` if it has no topics.
    pub fn with_object<T>(&self, root: &str, work: impl FnOnce(Option<Object<'_>>) -> T) -> T {
        let metadata = Vec::from_iter(self.rows.iter().map(|(_, record)| record.metadata()));
        let parts = Vec::from_iter(self.rows.iter().zip(&metadata).map(|((topic, record), metadata)| Part {
            fields: banyan_index::fields(topic, record, metadata),
            payload: record.payload_bytes(),
            is_alert: record.alert().is_some(),
        }));
        let fit = match self.kept {
            Kept::All | Kept::Needed => Fit::Needed,
            Kept::Deciding => Fit::Deciding,
            Kept::Nothing => Fit::Nothing,
        };
        work(Object::new(root, &parts).map(|object| object.cut_to(fit)))
    }

    /// Adds the object, or its absence, to `rows` of columns.
    pub fn add_to(&self, rows: &mut Rows, root: &str) {
        if self.padded_bytes > OBJECT_BYTES_MAX {
            return rows.push_large(root);
        }
        self.with_object(root, |object| match object {
            Some(object) => rows.push(object),
            None => rows.push_deleted(root),
        });
    }
}
