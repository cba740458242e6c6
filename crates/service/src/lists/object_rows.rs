//! The rows of one object, in bounded memory. A large object keeps only the topics that its query needs, so one careless device fails
//! only the queries that name its large topics or return them.

use std::sync::Arc;

use banyan_api::object::OBJECT_BYTES_MAX;
use banyan_core::topic::TopicName;
use banyan_document::query::{Evaluation, TooLarge};
use banyan_document::{Members, Object, Part};

use super::{Row, row_bytes};

/// The topics that an object keeps. It takes the next step whenever they exceed its limit.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Kept {
    #[default]
    All,
    Needed,
    Deciding,
}

/// The members that decide about an object, and those that are returned.
#[derive(Clone)]
pub(crate) struct Needs([Arc<Members>; 2]);

/// See the module.
#[derive(Default)]
pub(crate) struct ObjectRows {
    rows: Vec<Row>,
    kept: Kept,
    /// Of `rows`, without the one at `newest_at`.
    kept_bytes: usize,
    /// The index of the newest row among the others. It shows that the object exists, and gives it its `timestamp`.
    newest_at: Option<usize>,
    /// Of all rows that it has got.
    pub read_bytes: usize,
}

impl Needs {
    pub fn of(evaluation: &Evaluation) -> Self {
        Self([evaluation.deciding(), evaluation.returned()].map(Arc::clone))
    }
}

impl ObjectRows {
    /// Its rows, which are all unless it is large.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// One of its topics.
    pub fn topic(&self) -> Option<&TopicName> {
        self.rows.first().map(|(topic, _)| topic)
    }

    /// Takes the next row in key order. Its first `root_bytes` are the root.
    pub fn push(&mut self, row: Row, root_bytes: usize, needs: &Needs) -> Result<(), TooLarge> {
        self.read_bytes += row_bytes(&row);
        self.keep(row, root_bytes, needs);
        while self.kept_bytes > OBJECT_BYTES_MAX {
            self.kept = match self.kept {
                Kept::All => Kept::Needed,
                Kept::Needed => Kept::Deciding,
                Kept::Deciding => {
                    let root = self.topic().and_then(|topic| topic.as_str().get(..root_bytes));
                    return Err(TooLarge::Object(root.unwrap_or_default().to_owned()));
                }
            };
            (self.kept_bytes, self.newest_at) = (0, None);
            for row in std::mem::take(&mut self.rows) {
                self.keep(row, root_bytes, needs);
            }
        }
        Ok(())
    }

    fn keep(&mut self, row: Row, root_bytes: usize, Needs([deciding, returned]): &Needs) {
        let is_in = |members: &Members| members.need(root_bytes, row.0.as_str());
        if self.kept == Kept::All || is_in(deciding) || self.kept == Kept::Needed && is_in(returned) {
            self.kept_bytes += row_bytes(&row);
            return self.rows.push(row);
        }
        let newest = self.newest_at.and_then(|at| self.rows.get(at));
        if newest.is_none_or(|(_, newest)| newest.timestamp_us() <= row.1.timestamp_us()) {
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
        }));
        work(Object::new(root, &parts).map(|object| object.cut_if(self.kept == Kept::Deciding)))
    }
}
