//! Finds the objects that have changed between two snapshots, and reads each as it was and as it is.
//!
//! A new value of a topic that the query does not [need](Needs::include) does not count as a change.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_budget::PoolPermit;
use banyan_core::keyspace::{TopicRecord, topic_key};
use banyan_core::position::MessagePosition;
use banyan_core::state::{ChangeScan, StateSnapshot};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::query::Evaluation;
use banyan_document::{Folded, Reach};
use banyan_security::Readable;

use super::snapshots::TimedSnapshot;
use crate::objects::{Needs, ObjectRows, QueryError, Roots};
use crate::read::feeds::ChangeWatch;
use crate::read::lists::ListError;
use crate::read::record::weight;

/// Changes that are read at a time, and the approximate size of those, bytes.
const CHUNK_ROWS: usize = 256;
const CHUNK_BYTES: usize = 256 * 1024;
/// The changes and objects of one turn. A kibibyte counts as one more.
const TURN_WEIGHT: usize = 4_096;
/// A step that is shared may take this many turns at once. If each query read a long step by itself, many would never catch up.
const SHARED_TURNS_MAX: usize = 8;
/// While the watch has fewer changes than this, each is looked up, and the changes of other topics between them are not read.
const SPARSE_CHANGES_MAX: usize = 64;
/// With more changed objects, a scan is cheaper or not much dearer, and needs less memory.
const ROOTS_MAX: usize = 64 * 1024;
/// Size of the rows up to which an object is parsed once for all queries.
const SHARED_BYTES_MAX: usize = 16 * 1024;
/// Size of a changed record that is held until its object is read, and the memory of a change without its texts.
const WRITE_BYTES_MAX: usize = 2 * 1024;
const CHANGE_BYTES: usize = 384;

/// Queries with the same key see the same changed objects.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StepKey {
    subtrees: TopicFilter,
    /// The readable parts of the `subtrees`.
    among: Option<Vec<TopicFilter>>,
    /// What is parsed, and what is returned.
    deciding: Reach,
    returned: Reach,
}

/// The objects and topics that a query reads.
pub(super) struct Scope {
    pub roots: Roots,
    pub readable: Readable,
    pub watch: ChangeWatch,
    pub needs: Needs,
    pub step_key: Arc<StepKey>,
}

/// An object at two snapshots. At either it may not exist.
pub(super) struct Changed {
    pub root: String,
    before: Before,
    after: ObjectRows,
    memory_bytes: usize,
}

enum Before {
    /// Together with the object as it is.
    Parsed([Option<Folded>; 2]),
    /// One of the two is large, so it is parsed only while it is used.
    Rows(ObjectRows),
}

/// The new records of the changed topics of one object, or `None` for a deleted one. The whole is `None` if a record is large.
type NewRecords = Option<Vec<(TopicName, Option<TopicRecord>)>>;

/// The changed objects of one step, in the order of their roots.
#[derive(Clone)]
pub(super) struct ChangedReader {
    scope: Arc<Scope>,
    snapshots: [Arc<TimedSnapshot>; 2],
    /// The changes up to here are in `roots`; `None`: all of them.
    position: Option<MessagePosition>,
    /// The objects that are not read yet, and the size that they have had.
    roots: BTreeMap<String, NewRecords>,
    pub root_bytes: usize,
    /// Whether a scan is the better way, because so much has changed.
    pub is_flooded: bool,
    /// The topics of objects that it has read.
    pub row_count: u64,
}

impl Changed {
    pub fn apply_to(&self, evaluation: &mut Evaluation, now_us: u64) {
        let Self { root, after, .. } = self;
        match &self.before {
            Before::Parsed(both) => evaluation.replace(both.each_ref().map(Option::as_ref), now_us, |take| {
                after.with_object(root, |object| {
                    if let Some(object) = object {
                        take(object);
                    }
                });
            }),
            Before::Rows(before) => before.with_object(root, |before| {
                after.with_object(root, |after| evaluation.replace_unparsed([before, after], now_us));
            }),
        }
    }
}

impl ChangedReader {
    /// `None` if the changes since the first snapshot are not all known.
    pub fn new(scope: &Arc<Scope>, snapshots: [Arc<TimedSnapshot>; 2]) -> Option<Self> {
        let [from, to] = snapshots
            .each_ref()
            .map(|snapshot| MessagePosition::end_of(snapshot.state.revision));
        let position = scope
            .watch
            .after(from)
            .map_or(from, |upcoming| upcoming.skip_through.min(to).max(from));
        if !snapshots[1].state.has_deletions_after(position) {
            return None;
        }
        Some(Self {
            scope: Arc::clone(scope),
            position: Some(position).filter(|position| *position < to),
            snapshots,
            roots: BTreeMap::new(),
            root_bytes: 0,
            is_flooded: false,
            row_count: 0,
        })
    }

    /// Whether it has changes to find.
    pub const fn has_changes(&self) -> bool {
        self.position.is_some()
    }

    pub fn has_more(&self) -> bool {
        self.has_changes() || !self.roots.is_empty()
    }

    /// Also returns these objects, whether they have changed or not.
    pub fn include(&mut self, roots: impl Iterator<Item = String>) {
        self.roots.extend(roots.map(|root| (root, Some(Vec::new()))));
    }

    /// Continues after `objects`, which are all that have changed.
    pub fn pass(&mut self, objects: &[Changed]) {
        self.position = None;
        self.roots
            .retain(|root, _| objects.binary_search_by(|object| object.root.cmp(root)).is_err());
    }

    /// All objects that have changed, if each is small and `memory` can grow to hold them. An error is left to [`read`](Self::read).
    pub fn read_all(&mut self, mut memory: PoolPermit) -> Option<(Vec<Changed>, PoolPermit)> {
        let mut all = self.clone();
        let mut objects = Vec::new();
        let mut object_bytes = 0;
        all.roots.clear();
        let mut is_shareable = true;
        let mut turns = 0..SHARED_TURNS_MAX;
        while is_shareable && all.has_more() && turns.next().is_some() {
            let root_bytes = all.root_bytes;
            let read = all.read(|object| {
                object_bytes += object.memory_bytes;
                is_shareable &=
                    matches!(object.before, Before::Parsed(_)) && memory.try_resize(root_bytes + object_bytes);
                if is_shareable {
                    objects.push(object);
                }
            });
            is_shareable &= read.is_ok() && !all.is_flooded && memory.try_resize(all.root_bytes + object_bytes);
        }
        self.row_count = all.row_count;
        (is_shareable && !all.has_more() && memory.try_resize(object_bytes)).then_some((objects, memory))
    }

    /// Does the work of one turn, and blocks. No object is returned before all changes are found, so each is returned once.
    pub fn read(&mut self, mut take: impl FnMut(Changed)) -> Result<(), QueryError> {
        let mut done = self.find_roots()?;
        assert!(
            done >= TURN_WEIGHT || !self.has_changes(),
            "objects are read only after the last change"
        );
        self.is_flooded = self.roots.len() > ROOTS_MAX;
        while done < TURN_WEIGHT
            && !self.is_flooded
            && let Some((root, writes)) = self.roots.pop_first()
        {
            let (before, after) = self.read_both(&root, writes)?;
            done += weight(1, before.read_bytes + after.read_bytes);
            let parse = |rows: &ObjectRows| {
                rows.with_object(&root, |object| Some(object?.parse(&self.scope.step_key.deciding)))
            };
            let before = match before.read_bytes.max(after.read_bytes) > SHARED_BYTES_MAX {
                true => Before::Rows(before),
                false => Before::Parsed([&before, &after].map(parse)),
            };
            let before_bytes = match &before {
                Before::Parsed(both) => both.iter().flatten().map(Folded::bytes).sum(),
                Before::Rows(rows) => rows.read_bytes,
            };
            let memory_bytes = size_of::<Changed>() + root.len() + before_bytes + 2 * after.read_bytes;
            take(Changed {
                root,
                before,
                after,
                memory_bytes,
            });
        }
        Ok(())
    }

    /// Opening a range is most of the cost of a small object. So its later rows are the earlier ones with the `writes`.
    fn read_both(&mut self, root: &str, writes: NewRecords) -> Result<(ObjectRows, ObjectRows), QueryError> {
        let [from, to] = &self.snapshots;
        let mut read = |snapshot: &TimedSnapshot| self.scope.read(&snapshot.state, root, &mut self.row_count);
        let before = read(from)?;
        let Some((earlier, writes)) = before.all_rows().zip(writes) else {
            return Ok((before, read(to)?));
        };
        let earlier = earlier
            .iter()
            .map(|(topic, record)| (topic.clone(), Some(record.clone())));
        let mut latest = BTreeMap::new();
        latest.extend(earlier.chain(writes).map(|row| (topic_key(&row.0), row)));
        let mut after = ObjectRows::default();
        for (topic, record) in latest.into_values() {
            if let Some(record) = record {
                after.push((topic, record), root.len(), &self.scope.needs);
            }
        }
        Ok((before, after))
    }

    /// Returns the weight of its work, which is less than a turn's only after the last change.
    fn find_roots(&mut self) -> Result<usize, ListError> {
        let Scope {
            roots, readable, watch, ..
        } = &*self.scope;
        let [former, snapshot] = self.snapshots.each_ref().map(|snapshot| &snapshot.state);
        let mut scan = ChangeScan::default();
        let mut done = 0;
        while done < TURN_WEIGHT
            && let Some(mut position) = self.position
        {
            let upcoming = watch.after(position);
            scan.skip_unmatched(snapshot, &mut position, upcoming);
            let is_sparse = upcoming.is_some_and(|upcoming| (1..SPARSE_CHANGES_MAX).contains(&upcoming.count));
            let filters = readable.filters().unwrap_or_default();
            let rows_max = if is_sparse { 1 } else { CHUNK_ROWS };
            let changes = scan.read(snapshot, filters, position, rows_max, CHUNK_BYTES)?;
            done += 1 + changes.passed_count / 8;
            for change in changes.rows {
                let record_bytes = change.record.as_ref().map_or(0, |record| record.as_bytes().len());
                done += weight(1, record_bytes);
                if !readable.contains(&change.topic) {
                    continue;
                }
                let root = roots.root_of(&change.topic);
                let is_overwritten =
                    (change.record.as_ref()).is_some_and(|record| record.created_revision() <= former.revision);
                if is_overwritten && !self.scope.needs.include(root.len(), &change.topic) {
                    continue;
                }
                let writes = self.roots.entry(root.to_owned()).or_insert(Some(Vec::new()));
                if record_bytes > WRITE_BYTES_MAX {
                    // The object is then read from the later snapshot.
                    *writes = None;
                }
                self.root_bytes += CHANGE_BYTES + 2 * change.topic.len();
                if let Some(writes) = writes {
                    self.root_bytes += record_bytes;
                    writes.push((change.topic, change.record));
                }
            }
            self.position = changes.next;
        }
        Ok(done)
    }
}

impl Scope {
    pub fn new(roots: Roots, (readable, watch): (Readable, ChangeWatch), evaluation: &Evaluation) -> Self {
        Self {
            step_key: Arc::new(StepKey {
                subtrees: roots.subtrees.clone(),
                among: readable.among().map(<[_]>::to_vec),
                deciding: evaluation.query().deciding().clone(),
                returned: evaluation.query().returned().clone(),
            }),
            needs: Needs::of(evaluation.query()),
            roots,
            readable,
            watch,
        }
    }

    /// Adds the number of its topics to `row_count`.
    pub fn read(&self, snapshot: &StateSnapshot, root: &str, row_count: &mut u64) -> Result<ObjectRows, QueryError> {
        let scan = self.readable.narrow(ObjectRows::scan(snapshot, root));
        let rows = ObjectRows::default().read(scan, root, &self.needs, |(topic, _)| self.readable.contains(topic));
        let rows = rows.map_err(ListError::from)?;
        *row_count += rows.read_count;
        Ok(rows)
    }
}
