//! The alerts of this node that have one filter. They share the reading and parsing of their objects, and one schedule.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::keyspace::Selection;
use banyan_core::keyspace::job::alert::alert_topic;
use banyan_core::state::{ChangeRow, StateSnapshot};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::TopicName;
use banyan_document::alert::Parser;
use banyan_document::{Children, Fit, Folded, Object};

use super::judge::{Judge, Stored, Turn, Written};
use super::schedule::{NEVER, RANGE_OBJECTS, Range, Schedule, key_of};
use crate::objects::{Needs, ObjectRows, Roots};
use crate::read::lists::Row;

/// Topics that are read at a time, and their approximate size in bytes.
const CHUNK_ROWS: usize = 128;
const CHUNK_BYTES: usize = 256 * 1024;
/// An object whose topics exceed this is not read further, and cannot be judged. Bytes.
const READ_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The memory of one doubt, bytes.
const DOUBT_BYTES: usize = 16;

/// See the module.
pub(super) struct Fleet {
    pub roots: Roots,
    pub judges: Vec<Judge>,
    pub schedule: Schedule,
    /// The place in `judges` by the topic below the root.
    by_topic: BTreeMap<String, usize>,
    parser: Parser,
    needs: Needs,
    /// The children whose new values can change a verdict.
    watched: Children,
}

/// One object, with the topics of alerts apart.
#[derive(Default)]
pub(super) struct Gathered {
    root: String,
    rows: ObjectRows,
    /// The judges of the fleet whose topics have a value.
    written: Vec<(usize, Written)>,
}

impl Gathered {
    fn at(root: &str) -> Self {
        Self {
            root: root.to_owned(),
            ..Self::default()
        }
    }

    const fn is_cut(&self) -> bool {
        self.rows.read_bytes > READ_BYTES_MAX
    }

    /// Calls `work` with the object; `None` if it has no topics.
    pub fn with_object<T>(&self, work: impl FnOnce(Option<Object<'_>>) -> T) -> T {
        self.rows.with_object(&self.root, |object| match self.is_cut() {
            true => work(object.map(|object| object.cut_to(Fit::Nothing))),
            false => work(object),
        })
    }

    /// Reads the object at `root`. `is_apart` takes the rows that do not belong to it.
    fn read(
        snapshot: &StateSnapshot,
        root: &str,
        needs: &Needs,
        mut is_apart: impl FnMut(&Row) -> bool,
    ) -> Result<Self, StoreError> {
        let mut scan = ObjectRows::scan(snapshot, root);
        let mut object = Self::at(root);
        let mut chunk = Vec::new();
        let mut has_more = true;
        while has_more && !object.is_cut() {
            has_more = scan.next_chunk(usize::MAX, CHUNK_BYTES, &mut chunk)?;
            for row in chunk.drain(..).filter(|row| !is_apart(row)) {
                object.rows.push(row, root.len(), needs);
            }
        }
        Ok(object)
    }
}

/// The levels of `topic` that follow the root of its object.
fn below<'a>(topic: &'a TopicName, root: &str) -> &'a str {
    topic.as_str().get(root.len() + 1..).unwrap_or_default()
}

impl Fleet {
    /// All its objects are due at `now_us`.
    pub fn new(roots: Roots, judges: Vec<Judge>, now_us: u64) -> Self {
        let parser = Parser::of(judges.iter().map(|judge| &judge.rule));
        Self {
            by_topic: (judges.iter().map(|judge| judge.below.clone()).zip(0..)).collect(),
            needs: Needs::only(parser.children()),
            watched: parser.children().influencing(&Children::default()),
            schedule: Schedule::new(now_us),
            parser,
            roots,
            judges,
        }
    }

    /// The approximate memory of the fleet, in bytes.
    pub fn bytes(&self) -> usize {
        let doubt_count: usize = self.judges.iter().map(|judge| judge.doubts.len()).sum();
        self.schedule.bytes() + DOUBT_BYTES * doubt_count
    }

    /// The root of the object that must be judged after `change`. All changes through `seen_revision` were considered.
    pub fn concerned<'a>(&self, change: &'a ChangeRow, seen_revision: u64) -> Option<&'a str> {
        let root = (self.roots.subtrees.matches(&change.topic)).then(|| self.roots.root_of(&change.topic))?;
        let own = self.by_topic.get(below(&change.topic, root));
        let matters = match (&change.record, own.and_then(|at| self.judges.get(*at))) {
            (None, _) => true,
            (Some(record), Some(judge)) => judge.written(record) != Written::Alert,
            (Some(record), None) if record.alert().is_some() => false,
            (Some(record), None) => {
                record.created_revision() > seen_revision || self.watched.need(root.len(), change.topic.as_str())
            }
        };
        matters.then_some(root)
    }

    /// Judges the object at `root`, and returns the number of bytes that it has read.
    pub fn judge_changed(&mut self, turn: &mut Turn, root: &str) -> Result<usize, StoreError> {
        let mut written = Vec::new();
        let is_apart = |row: &Row| self.set_apart(row, root, &mut written);
        let mut object = Gathered::read(&turn.snapshot, root, &self.needs, is_apart)?;
        object.written = written;
        let next_us = self.judge(turn, &mut object, true)?;
        self.schedule.note(root, next_us);
        Ok(object.rows.read_bytes)
    }

    /// Judges the first objects of `range`, at least one, until `is_done` with the bytes of the last. Returns the root from which the others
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
        let mut open = None::<Gathered>;
        let mut chunk = Vec::new();
        let mut has_more = true;
        let mut count = 0;
        let mut next_us = NEVER;
        let mut rest = end.filter(|end| range.end.as_ref() != Some(end));
        'scan: while has_more {
            has_more = scan.next_chunk(CHUNK_ROWS, CHUNK_BYTES, &mut chunk)?;
            for row in chunk.drain(..) {
                let root = self.roots.root_of(&row.0);
                if let Some(mut object) = open.take_if(|open| open.root != root) {
                    let may_have_rows = with_rows.remove(&key_of(&object.root)).is_some();
                    next_us = next_us.min(self.judge(turn, &mut object, may_have_rows)?);
                    count += 1;
                    if is_done(turn, object.rows.read_bytes) || count == RANGE_OBJECTS {
                        rest = Some(root.to_owned());
                        break 'scan;
                    }
                }
                let object = open.get_or_insert_with(|| Gathered::at(root));
                if object.is_cut() {
                    scan.skip_branch(&row.0, self.roots.levels.into());
                } else if !self.set_apart(&row, &object.root, &mut object.written) {
                    object.rows.push(row, object.root.len(), &self.needs);
                }
            }
        }
        if let Some(last) = &open {
            with_rows.remove(&key_of(&last.root));
        }
        // The rows that are left belong to objects without topics.
        with_rows.retain(|key, _| rest.as_ref().is_none_or(|rest| *key < key_of(rest)));
        for mut object in open
            .into_iter()
            .chain(with_rows.values().map(|root| Gathered::at(root)))
        {
            next_us = next_us.min(self.judge(turn, &mut object, true)?);
            count += 1;
            // These objects are judged in any case, but their work counts.
            is_done(turn, object.rows.read_bytes);
        }
        self.schedule.judged(range, rest.as_deref(), count, next_us);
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
        for judge in self.judges.iter().filter(|judge| has_objects(snapshot, judge)) {
            let found = snapshot.alert_roots(&judge.name, self.roots.levels.into(), bounds, RANGE_OBJECTS + 1)?;
            roots.extend(found.into_iter().map(|root| (key_of(&root), root)));
        }
        let mut roots = roots.into_iter();
        let first = roots.by_ref().take(RANGE_OBJECTS).collect();
        Ok((first, roots.next().map(|(_, root)| root).or_else(|| range.end.clone())))
    }

    /// Whether `row` is the topic of an alert, which conditions do not see. The topic of a judge is added to `written`.
    fn set_apart(&self, (topic, record): &Row, root: &str, written: &mut Vec<(usize, Written)>) -> bool {
        let own = self.by_topic.get(below(topic, root));
        if let Some(&at) = own
            && let Some(judge) = self.judges.get(at)
        {
            written.push((at, judge.written(record)));
        }
        own.is_some() || record.alert().is_some()
    }

    /// Lets each judge decide about `object`. Returns when it must be judged again.
    fn judge(&mut self, turn: &mut Turn, object: &mut Gathered, may_have_rows: bool) -> Result<u64, StoreError> {
        let root = &object.root;
        if object.is_cut() {
            // The reading has ended early, perhaps before the topics of the alerts.
            object.written.clear();
            for (at, judge) in self.judges.iter().enumerate() {
                if let Some(topic) = alert_topic(root, &judge.below)
                    && let Some(record) = turn.snapshot.get(&topic)?
                {
                    object.written.push((at, judge.written(&record)));
                }
            }
        }
        let read = |snapshot: &StateSnapshot, needs: &Needs| {
            let is_apart =
                |(topic, record): &Row| record.alert().is_some() || self.by_topic.contains_key(below(topic, root));
            Gathered::read(snapshot, root, needs, is_apart)
        };
        let decide = |turn: &mut Turn, judge: &mut Judge, at: usize, parsed: Option<&Folded>| {
            let written = object.written.iter().find(|(own, _)| *own == at);
            let stored = Stored {
                may_have_row: may_have_rows && has_objects(&turn.snapshot, judge),
                written: written.map_or(Written::Nobody, |(_, written)| *written),
            };
            judge.decide(turn, (root, parsed), stored, read)
        };
        let mut judges = self.judges.iter_mut().zip(0..);
        object.with_object(|whole| match whole {
            // The topics that one alert needs may be too large, and those of the others not.
            Some(whole) if whole.fit() != Fit::Needed && !object.is_cut() => {
                judges.try_fold(NEVER, |next_us, (judge, at)| {
                    let parser = Parser::of([&judge.rule].into_iter());
                    let own = read(&turn.snapshot, &Needs::only(parser.children()))?;
                    let parsed = own.with_object(|own| own.map(|own| parser.parse(own)));
                    Ok(next_us.min(decide(turn, judge, at, parsed.as_ref())?))
                })
            }
            whole => {
                let parsed = whole.map(|whole| self.parser.parse(whole));
                judges.try_fold(NEVER, |next_us, (judge, at)| {
                    Ok(next_us.min(decide(turn, judge, at, parsed.as_ref())?))
                })
            }
        })
    }
}

fn has_objects(snapshot: &StateSnapshot, judge: &Judge) -> bool {
    let alert = snapshot.definitions().alerts.get(&judge.name);
    alert.is_some_and(|alert| alert.input.has_objects())
}
