//! The alerts of this node that have one filter. They share the reading and parsing of their objects, and one schedule.
//!
//! Each transition follows from an object as the store has it. A [table](super::table) only shows which objects need not be read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_core::keyspace::Selection;
use banyan_core::keyspace::job::alert::alert_topic;
use banyan_core::state::{ChangeRow, StateSnapshot};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::columns::Table;
use banyan_document::{Fit, Folded, Input, Reach};

use super::judge::{Judge, Stored, Turn, Written};
use super::schedule::{NEVER, RANGE_OBJECTS, Range, Schedule, Times, key_of};
use crate::objects::{Follower, Needs, ObjectRows, Roots, SMALL_OBJECT_BYTES};
use crate::read::lists::Row;
use crate::read::record::weight;

/// Topics that are read at a time.
const CHUNK_ROWS: usize = 128;
/// The memory of one object that a judge remembers, bytes.
const ROOT_BYTES: usize = 16;

/// See the module.
pub(super) struct Fleet {
    pub roots: Roots,
    pub judges: Vec<Judge>,
    pub schedule: Schedule,
    /// The log time at which it was made, microseconds.
    pub made_us: u64,
    /// The columns for the inputs of all judges, in their order.
    pub inputs: Vec<Input>,
    pub needs: Needs,
    /// The place in `judges` by the topic below the root.
    by_topic: BTreeMap<String, usize>,
    /// The objects that it has judged so far. A kibibyte that it has read counts as one more.
    pub work: usize,
    pub follower: Option<Follower>,
    /// The objects as they were last judged, while it follows a table.
    pub table: Option<Arc<Table>>,
    /// The ranges that are due by this time must be read from the store, because their alert topics may be wrong.
    pub unchecked_us: u64,
}

/// One object, with the topics of alerts apart.
struct Gathered {
    root: String,
    rows: ObjectRows,
    /// The judges of the fleet whose topics have a value.
    written: Vec<(usize, Written)>,
}

/// The levels of `topic` that follow the root of its object.
fn below<'a>(topic: &'a TopicName, root: &str) -> &'a str {
    topic.as_str().get(root.len() + 1..).unwrap_or_default()
}

/// Whether conditions see `row` of the object at `root`.
fn is_seen(by_topic: &BTreeMap<String, usize>, (topic, record): &Row, root: &str) -> bool {
    record.alert().is_none() && !by_topic.contains_key(below(topic, root))
}

/// Reads the object at `root`, with the rows that are `is_part`.
pub(super) fn read(
    snapshot: &StateSnapshot,
    root: &str,
    needs: &Needs,
    is_part: impl FnMut(&Row) -> bool,
) -> Result<ObjectRows, StoreError> {
    ObjectRows::after(&snapshot.definitions().lapses).read(ObjectRows::scan(snapshot, root), root, needs, is_part)
}

impl Fleet {
    /// All its objects are due at `now_us`.
    pub fn new(roots: Roots, judges: Vec<Judge>, now_us: u64) -> Self {
        let read = judges.iter().flat_map(|judge| judge.rule.inputs());
        let inputs = Vec::from_iter(read.clone().cloned().map(Input::into_column));
        Self {
            by_topic: (judges.iter().map(|judge| judge.below.clone()).zip(0..)).collect(),
            needs: Needs::only(&Reach::of(read)),
            schedule: Schedule::new(judges.len(), now_us),
            follower: Follower::of_node(&roots, inputs.clone()),
            table: None,
            work: 0,
            made_us: now_us,
            unchecked_us: now_us,
            inputs,
            roots,
            judges,
        }
    }

    /// The approximate memory of the fleet, in bytes.
    pub fn bytes(&self) -> usize {
        self.schedule.bytes() + ROOT_BYTES * self.judges.iter().map(Judge::root_count).sum::<usize>()
    }

    /// No judge is due.
    pub fn never(&self) -> Times {
        Times::all_at(self.judges.len(), NEVER)
    }

    /// The object at `root` must be read from the store, as soon as its range has its turn.
    pub fn defer(&mut self, root: &str, now_us: u64) {
        self.schedule.note(root, &Times::all_at(self.judges.len(), now_us));
        self.unchecked_us = now_us;
    }

    /// Whether conditions see `row` of the object at `root`.
    pub fn sees(&self, row: &Row, root: &str) -> bool {
        is_seen(&self.by_topic, row, root)
    }

    /// The topics whose changes it must [consider](Self::concerned). A table has all but those of its alerts.
    pub fn watched(&self) -> Vec<TopicFilter> {
        if self.table.is_none() {
            return vec![self.roots.subtrees.clone()];
        }
        // Each change is matched with each filter, so the topics beneath one level share theirs.
        let widened = |below: &String| match below.rsplit_once('/') {
            Some((parent, _)) => format!("{}/{parent}/+", self.roots.filter()),
            None => format!("{}/{below}", self.roots.filter()),
        };
        let filters = BTreeSet::from_iter(self.by_topic.keys().map(widened));
        filters
            .iter()
            .filter_map(|text| TopicFilter::parse(text).ok())
            .collect()
    }

    /// The root of the object that must be judged after `change`. All changes through `seen_revision` were considered.
    pub fn concerned<'a>(&self, change: &'a ChangeRow, seen_revision: u64) -> Option<&'a str> {
        let root = (self.roots.subtrees.matches(&change.topic)).then(|| self.roots.root_of(&change.topic))?;
        let own = self.by_topic.get(below(&change.topic, root));
        let matters = match (&change.record, own.and_then(|at| self.judges.get(*at))) {
            (_, None) if self.table.is_some() => false,
            (None, _) => true,
            (Some(record), Some(judge)) => judge.written(record) != Written::Alert,
            (Some(record), None) if record.alert().is_some() => false,
            (Some(record), None) => {
                record.created_revision() > seen_revision || self.needs.include(root.len(), &change.topic)
            }
        };
        matters.then_some(root)
    }

    /// Judges the object at `root`, and returns the weight of that work.
    pub fn judge_object(&mut self, turn: &mut Turn, root: &str) -> Result<usize, StoreError> {
        let mut next = self.never();
        let object = self.gather(&turn.snapshot, root)?;
        let work = self.judge(turn, &object, true, &mut next)?;
        self.schedule.note(root, &next);
        Ok(work)
    }

    /// Judges the first objects of `range`, at least one, until `is_done` with the weight of the last. Returns the root from which the others
    /// stay due.
    pub fn judge_range(
        &mut self,
        turn: &mut Turn,
        range: &Range,
        mut is_done: impl FnMut(&Turn, usize) -> bool,
    ) -> Result<Option<String>, StoreError> {
        let (mut with_rows, end) = self.roots_with_rows(&turn.snapshot, range)?;
        let bound = |root: Option<&String>| root.and_then(|root| TopicName::parse(root).ok());
        let selection = Selection::Range {
            prefix: None,
            start: bound(range.start.as_ref()),
            end: bound(end.as_ref()),
        };
        let scan = turn.snapshot.scan(selection, Direction::Ascending);
        let mut scan = scan.among(std::slice::from_ref(&self.roots.subtrees));
        // With whether the object is complete, because it was read by itself.
        let mut open = None::<(Gathered, bool)>;
        let mut chunk = Vec::new();
        let mut has_more = true;
        let mut count = 0;
        let mut next = self.never();
        let mut rest = end.filter(|end| range.end.as_ref() != Some(end));
        'scan: while has_more {
            has_more = scan.next_chunk(CHUNK_ROWS, SMALL_OBJECT_BYTES, &mut chunk)?;
            let last = chunk.last().map(|(topic, _)| topic.clone());
            for row in chunk.drain(..) {
                let root = self.roots.root_of(&row.0);
                if let Some((object, _)) = open.take_if(|(open, _)| open.root != root) {
                    let may_have_rows = with_rows.remove(&key_of(&object.root)).is_some();
                    let work = self.judge(turn, &object, may_have_rows, &mut next)?;
                    count += 1;
                    if is_done(turn, work) || count == RANGE_OBJECTS {
                        rest = Some(root.to_owned());
                        break 'scan;
                    }
                }
                let (object, is_complete) = open.get_or_insert_with(|| (Gathered::empty(&turn.snapshot, root), false));
                if !*is_complete && !self.set_apart(&row, &object.root, &mut object.written) {
                    object.rows.push(row, object.root.len(), &self.needs);
                }
            }
            if let Some(((object, is_complete), last)) = open.as_mut().zip(last)
                && has_more
                && object.rows.read_bytes > SMALL_OBJECT_BYTES
            {
                (*object, *is_complete) = (self.gather(&turn.snapshot, &object.root)?, true);
                scan.skip_branch(&last, self.roots.levels.into());
            }
        }
        let open = open.map(|(object, _)| object);
        if let Some(last) = &open {
            with_rows.remove(&key_of(&last.root));
        }
        // The rows that are left belong to objects without topics.
        with_rows.retain(|key, _| rest.as_ref().is_none_or(|rest| *key < key_of(rest)));
        let gone = Vec::from_iter(with_rows.values().map(|root| Gathered::empty(&turn.snapshot, root)));
        for object in open.into_iter().chain(gone) {
            let work = self.judge(turn, &object, true, &mut next)?;
            count += 1;
            // These objects are judged in any case, but their work counts.
            is_done(turn, work);
        }
        self.schedule.judged(range, rest.as_deref(), count, next);
        Ok(rest)
    }

    /// The first roots of `range` for which an alert is pending or raised, by their keys, and the end of the part that has them all.
    fn roots_with_rows(
        &self,
        snapshot: &StateSnapshot,
        range: &Range,
    ) -> Result<(BTreeMap<String, String>, Option<String>), StoreError> {
        let mut roots = BTreeSet::new();
        let bounds = [&range.start, &range.end].map(Option::as_deref);
        for judge in self.judges.iter().filter(|judge| judge.has_objects(snapshot)) {
            let found = snapshot.alert_objects(&judge.name, self.roots.levels.into(), bounds, RANGE_OBJECTS + 1)?;
            roots.extend(found.into_iter().map(|(root, _)| (key_of(&root), root)));
        }
        let mut roots = roots.into_iter();
        let first = roots.by_ref().take(RANGE_OBJECTS).collect();
        Ok((first, roots.next().map(|(_, root)| root).or_else(|| range.end.clone())))
    }

    /// Reads the object at `root` by itself.
    fn gather(&self, snapshot: &StateSnapshot, root: &str) -> Result<Gathered, StoreError> {
        let mut written = Vec::new();
        let rows = read(snapshot, root, &self.needs, |row| {
            !self.set_apart(row, root, &mut written)
        })?;
        if rows.all_rows().is_none() {
            // The topics of the alerts may have been skipped.
            written.clear();
            for (at, judge) in self.judges.iter().enumerate() {
                if let Some(topic) = alert_topic(root, &judge.below)
                    && let Some(record) = snapshot.get(&topic)?
                {
                    written.push((at, judge.written(&record)));
                }
            }
        }
        let root = root.to_owned();
        Ok(Gathered { root, rows, written })
    }

    /// Whether `row` is the topic of an alert, which conditions do not see. The topic of a judge is added to `written`.
    fn set_apart(&self, row: &Row, root: &str, written: &mut Vec<(usize, Written)>) -> bool {
        let own = self.by_topic.get(below(&row.0, root));
        if let Some(&at) = own
            && let Some(judge) = self.judges.get(at)
        {
            written.push((at, judge.written(&row.1)));
        }
        own.is_some() || row.1.alert().is_some()
    }

    /// Lets each judge decide about `object`, and notes in `next` when it must judge it again. Returns the weight of the object.
    fn judge(
        &mut self,
        turn: &mut Turn,
        object: &Gathered,
        may_have_rows: bool,
        next: &mut Times,
    ) -> Result<usize, StoreError> {
        let root = &object.root;
        let read = |snapshot: &StateSnapshot, needs: &Needs| {
            read(snapshot, root, needs, |row| is_seen(&self.by_topic, row, root))
        };
        let mut decide = |turn: &mut Turn, judge: &mut Judge, at: usize, parsed: Option<&Folded>| {
            let written = object.written.iter().find(|(own, _)| *own == at);
            let stored = Stored {
                may_have_row: may_have_rows && judge.has_objects(&turn.snapshot),
                written: written.map_or(Written::Nobody, |(_, written)| *written),
            };
            (judge.decide(turn, (root, parsed), stored, read)).map(|at_us| next.note(at, at_us))
        };
        let mut judges = self.judges.iter_mut().zip(0..);
        object.rows.with_object(root, |whole| match whole {
            // The topics that one alert needs may be too large, and those of the others not.
            Some(whole) if whole.fit() != Fit::Needed => judges.try_for_each(|(judge, at)| {
                let needs = Needs::only(&Reach::of(judge.rule.inputs()));
                let own = read(&turn.snapshot, &needs)?;
                let parsed = own.with_object(root, |own| own.map(|own| own.parse_alone(needs.deciding())));
                decide(turn, judge, at, parsed.as_ref())
            }),
            whole => {
                let parsed = whole.map(|whole| whole.parse_alone(self.needs.deciding()));
                judges.try_for_each(|(judge, at)| decide(turn, judge, at, parsed.as_ref()))
            }
        })?;
        let work = weight(1, object.rows.read_bytes);
        self.work += work;
        Ok(work)
    }
}

impl Gathered {
    fn empty(snapshot: &StateSnapshot, root: &str) -> Self {
        Self {
            root: root.to_owned(),
            rows: ObjectRows::after(&snapshot.definitions().lapses),
            written: Vec::new(),
        }
    }
}
