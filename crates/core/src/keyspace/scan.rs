//! Reads topics by filter, subtree or range, in either direction and in chunks; a scan can be stopped and continued.
//!
//! A scan reads in two ways, with the same result. Where matches are dense, it reads *by range*: the records in their order, skipping
//! as its [plan](super::plan) allows. Where they are sparse, it reads *by name*: it finds them in the [index of names](super::name),
//! and looks up each record.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::KeyKind;
use super::alternatives::{Alternative, judge_any};
use super::name_search::{Effort, NameIndex, NameSearch, NextName};
use super::plan::{FilterPlan, Judgement, Next, STEPS_BEFORE_SEEK};
use super::record::TopicRecord;
use super::remaining::Remaining;
use super::topic::{STORED_SEPARATOR, branch_end, branch_key, subtree_range, topic_key, topic_of_key};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// Maximum cost of one call of [`Scan::next_chunk`], in rows read; opening a range costs as much as
/// [`STEPS_BEFORE_SEEK`] rows. This takes some milliseconds, so a scan with few matches does not block its thread.
pub const CHUNK_COST_MAX: u32 = 16_384;
/// Looking up a record costs as much as this many rows of a range.
const LOOKUP_COST: u32 = 8;
/// A scan changes to reading by name once the rows that did not match have cost this much more than lookups would have.
const WASTE_MAX: u32 = 2 * STEPS_BEFORE_SEEK;
/// Each this many bytes of such a row count as another row.
const WASTED_ROW_BYTES: usize = 4096;
/// Matches that are then read by name, before a range is tried again.
const MATCHES_BY_NAME: usize = 1_024;
/// The same at the start, for a filter with a literal after a wildcard.
const FIRST_MATCHES_BY_NAME: usize = 32;

/// The topics to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    /// Topics that match the filter.
    Filter(TopicFilter),
    /// Topics within all given bounds. `start` and `end` compare in key order; see [`super::topic`].
    Range {
        /// This topic and all topics below it.
        prefix: Option<TopicName>,
        /// At or after this topic.
        start: Option<TopicName>,
        /// Before this topic.
        end: Option<TopicName>,
    },
}

/// How to decide whether a row within the bounds matches.
#[derive(Debug, Clone)]
enum Mode {
    /// Every row matches.
    All,
    /// At most one row matches: the one at the lower bound.
    Exact(Bytes),
    /// The filter plan decides.
    Plan(Arc<FilterPlan>),
    /// One of the filters must match.
    AnyOf(Vec<Alternative>),
}

impl Mode {
    fn plans(&self) -> Vec<Arc<FilterPlan>> {
        match self {
            Self::All | Self::Exact(_) => Vec::new(),
            Self::Plan(plan) => vec![Arc::clone(plan)],
            Self::AnyOf(alternatives) => alternatives.iter().map(|one| Arc::clone(&one.plan)).collect(),
        }
    }
}

/// See [`Scan::limit_branches`].
#[derive(Debug, Clone)]
struct BranchLimit {
    levels: usize,
    rows_max: usize,
    /// The key of the current branch, and the number of its rows so far.
    branch: Vec<u8>,
    rows: usize,
}

impl BranchLimit {
    /// Counts the row with `key`, and returns whether its branch has enough.
    fn count(&mut self, key: &[u8]) -> bool {
        let branch = branch_key(key, self.levels);
        if self.branch != branch {
            branch.clone_into(&mut self.branch);
            self.rows = 0;
        }
        self.rows += 1;
        self.rows >= self.rows_max
    }
}

/// A read of the selected topics of one snapshot, in key order or its reverse. See [`super::plan`] for how wildcards are
/// read.
///
/// A scan holds its snapshot until it is dropped. To continue later, or on another snapshot of the same state, keep the last
/// topic and use [`Scan::resume_after`].
#[derive(Clone)]
pub struct Scan {
    snapshot: Arc<dyn StoreSnapshot>,
    mode: Mode,
    branch_limit: Option<BranchLimit>,
    remaining: Remaining,
    names: Option<NameIndex>,
    /// Begun when it is first needed.
    search: Option<NameSearch>,
    /// Matches to read by name before the next range.
    by_name: usize,
    /// See [`WASTE_MAX`].
    waste: u32,
    /// Buffer for the plan's target, reused to avoid an allocation per row.
    target: Vec<u8>,
    rows_touched: u64,
    seeks: u64,
}

impl Scan {
    /// Reads the topics of `selection` from `snapshot`, beginning with the first one in `direction`.
    pub fn new(snapshot: Arc<dyn StoreSnapshot>, selection: Selection, direction: Direction) -> Self {
        let (mode, range) = match selection {
            Selection::Filter(filter) => {
                let plan = FilterPlan::new(&filter);
                let range = plan.range();
                let mode = if plan.is_exact() {
                    Mode::Exact(range.0.clone())
                } else if plan.is_subtree() {
                    Mode::All
                } else {
                    Mode::Plan(Arc::new(plan))
                };
                (mode, range)
            }
            Selection::Range { prefix, start, end } => {
                (Mode::All, range_of(prefix.as_ref(), start.as_ref(), end.as_ref()))
            }
        };
        Self {
            snapshot,
            mode,
            remaining: Remaining::new(range, direction),
            names: None,
            search: None,
            by_name: 0,
            waste: 0,
            branch_limit: None,
            target: Vec::new(),
            rows_touched: 0,
            seeks: 0,
        }
    }

    /// Reads the topics of `selection` from `snapshot` that follow `last` in `direction`. `last` does not have to exist or
    /// to be selected.
    pub fn resume_after(
        snapshot: Arc<dyn StoreSnapshot>,
        selection: Selection,
        direction: Direction,
        last: &TopicName,
    ) -> Self {
        let mut scan = Self::new(snapshot, selection, direction);
        scan.remaining.pass(&topic_key(last));
        scan
    }

    /// Lets it use `names`, which must contain every topic that it is to return.
    pub(crate) fn with_names(mut self, names: Option<NameIndex>) -> Self {
        let may_be_sparse = |plan: &Arc<FilterPlan>| plan.later_literals().next().is_some();
        let begins_by_name = names.is_some() && self.mode.plans().iter().any(may_be_sparse);
        self.by_name = if begins_by_name { FIRST_MATCHES_BY_NAME } else { 0 };
        Self {
            names,
            search: None,
            ..self
        }
    }

    /// Reads only the topics that also match one of `filters`, each once.
    #[must_use]
    pub fn among(mut self, filters: &[TopicFilter]) -> Self {
        let alternatives: Vec<_> = filters.iter().map(Alternative::new).collect();
        let lower = alternatives.iter().map(|alternative| &alternative.lower).min();
        let upper = alternatives.iter().map(|alternative| &alternative.upper).max();
        match (lower, upper) {
            (Some(lower), Some(upper)) => self.remaining.restrict(lower, upper),
            _ => self.remaining.exhaust(),
        }
        self.mode = match self.mode {
            Mode::All => Mode::AnyOf(alternatives),
            // One filter or one topic: `filters` are parts of it.
            Mode::Plan(_) | Mode::AnyOf(_) => Mode::AnyOf(alternatives),
            Mode::Exact(key) => Mode::Exact(key),
        };
        let names = self.names.take();
        self.with_names(names)
    }

    /// Skips the rest of a branch: every topic whose first `levels` levels are those of `topic`. Only for scans in ascending order.
    pub fn skip_branch(&mut self, topic: &TopicName, levels: usize) {
        debug_assert_eq!(self.remaining.direction, Direction::Ascending);
        self.remaining.skip_to(&branch_end(topic, levels));
    }

    /// From now on, [skips](Self::skip_branch) the rest of each branch after `rows_max` rows, at least two. So one chunk can pass many
    /// large branches.
    pub fn limit_branches(&mut self, levels: usize, rows_max: usize) {
        debug_assert!(self.remaining.direction == Direction::Ascending && rows_max > 1);
        self.branch_limit = Some(BranchLimit {
            levels,
            rows_max,
            branch: Vec::new(),
            rows: 0,
        });
    }

    /// Appends the next rows to `out`: at most `rows_max`, and no more once the appended topics and records have
    /// `bytes_max` bytes or more, so at least one row is returned. Returns whether more rows can follow: `false` once
    /// all are read. After [`CHUNK_COST_MAX`] it returns `true` with fewer rows than requested, or none.
    ///
    /// # Errors
    /// The store cannot be read or contains an invalid record. Some rows may have been appended; do not continue the
    /// scan.
    pub fn next_chunk(
        &mut self,
        rows_max: usize,
        bytes_max: usize,
        out: &mut Vec<(TopicName, TopicRecord)>,
    ) -> Result<bool, StoreError> {
        self.read(rows_max, bytes_max, &mut |key, value| {
            let is_record = !value.is_empty();
            if is_record {
                out.push(row(key, value)?);
            }
            Ok(is_record)
        })
    }

    /// As [`next_chunk`](Self::next_chunk), but passes each row to `visit`, which decodes only those that it needs.
    ///
    /// # Errors
    /// As `next_chunk`.
    pub fn visit_chunk(
        &mut self,
        rows_max: usize,
        bytes_max: usize,
        visit: &mut dyn FnMut(StoredRow<'_>) -> Result<(), StoreError>,
    ) -> Result<bool, StoreError> {
        self.read(rows_max, bytes_max, &mut |key, value| match value.is_empty() {
            true => Ok(false),
            false => visit(StoredRow { key, value }).map(|()| true),
        })
    }

    /// As [`next_chunk`](Self::next_chunk), but also returns the topics that an earlier state lacks, and presents as empty rows.
    ///
    /// # Errors
    /// As `next_chunk`.
    pub fn next_chunk_with_absent(
        &mut self,
        rows_max: usize,
        bytes_max: usize,
        out: &mut Vec<(TopicName, Option<TopicRecord>)>,
    ) -> Result<bool, StoreError> {
        self.read(rows_max, bytes_max, &mut |key, value| {
            out.push(match value.is_empty() {
                true => (topic(key)?, None),
                false => row(key, value).map(|(topic, record)| (topic, Some(record)))?,
            });
            Ok(true)
        })
    }

    /// Passes the next topics as [`next_chunk`](Self::next_chunk) does, if possible without reading their values. Returns their number,
    /// and whether more can follow.
    ///
    /// # Errors
    /// As `next_chunk`.
    pub fn count_chunk(&mut self, rows_max: usize, bytes_max: usize) -> Result<(usize, bool), StoreError> {
        let mut count = 0;
        if self.names.as_ref().is_none_or(|names| names.with_deleted) {
            let more = self.read(rows_max, bytes_max, &mut |_, value| {
                count += usize::from(!value.is_empty());
                Ok(!value.is_empty())
            })?;
            return Ok((count, more));
        }
        let mut effort = Effort::new(CHUNK_COST_MAX);
        while count < rows_max && self.next_name(rows_max - count, &mut effort)?.is_some() {
            count += 1;
        }
        Ok((count, !self.remaining.is_empty()))
    }

    fn read(&mut self, rows_max: usize, bytes_max: usize, take: &mut impl Take) -> Result<bool, StoreError> {
        if self.remaining.is_empty() || rows_max == 0 {
            return Ok(!self.remaining.is_empty());
        }
        if let Mode::Exact(key) = &self.mode {
            let key = key.clone();
            self.remaining.exhaust();
            if let Some(value) = self.snapshot.get(&key)? {
                self.rows_touched += 1;
                take(&key, value)?;
            }
            return Ok(false);
        }
        let mut chunk = Chunk {
            rows_left: rows_max,
            bytes_left: bytes_max,
            effort: Effort::new(CHUNK_COST_MAX),
        };
        while !self.remaining.is_empty() {
            let reading = match self.by_name {
                0 => self.read_range(&mut chunk, take)?,
                _ => self.read_by_name(&mut chunk, take)?,
            };
            if reading == Reading::Chunk {
                return Ok(!self.remaining.is_empty());
            }
        }
        Ok(false)
    }

    /// Whether the next chunk can block on disk reads.
    #[must_use]
    pub fn may_block(&self) -> bool {
        self.snapshot.may_block()
    }

    /// Number of rows read, including those that did not match.
    pub fn rows_touched(&self) -> u64 {
        self.rows_touched
    }

    /// Number of ranges opened.
    pub fn seeks(&self) -> u64 {
        self.seeks
    }

    /// Passes the next match in the index of names. `None` at the end, and if the effort is used up.
    fn next_name(&mut self, wanted: usize, effort: &mut Effort) -> Result<Option<Bytes>, StoreError> {
        let names = self.names.as_ref().expect("only a scan with an index reads by name");
        let begin = || NameSearch::new(names, &self.mode.plans(), self.remaining.direction);
        let next = self
            .search
            .get_or_insert_with(begin)
            .next(&mut self.remaining, wanted, effort)?;
        self.rows_touched += std::mem::take(&mut effort.misses);
        match next {
            NextName::Key(key) => {
                self.rows_touched += 1;
                return Ok(Some(key));
            }
            NextName::Pending => {}
            NextName::End => self.remaining.exhaust(),
        }
        Ok(None)
    }

    /// Reads one match by name.
    fn read_by_name(&mut self, chunk: &mut Chunk, take: &mut impl Take) -> Result<Reading, StoreError> {
        let Some(key) = self.next_name(chunk.rows_left.min(self.by_name), &mut chunk.effort)? else {
            return Ok(Reading::Chunk);
        };
        self.by_name -= 1;
        chunk.effort.spend(LOOKUP_COST);
        let missing = || StoreError(format!("the index of names contains {key:?}, which has no record"));
        let value = self.snapshot.get(&key)?.ok_or_else(missing)?;
        if let Some(end) = self.take_match(&key, value, chunk, take)? {
            self.remaining.skip_to(&end);
        }
        Ok(chunk.reading())
    }

    /// Passes a matching row to `take`. Returns the end of its branch if that has enough rows now.
    fn take_match(
        &mut self,
        key: &Bytes,
        value: Bytes,
        chunk: &mut Chunk,
        take: &mut impl Take,
    ) -> Result<Option<Bytes>, StoreError> {
        let bytes = key.len() - 1 + value.len();
        if take(key, value)? {
            chunk.rows_left -= 1;
            chunk.bytes_left = chunk.bytes_left.saturating_sub(bytes);
            if let Some(limit) = &mut self.branch_limit
                && limit.count(key)
            {
                return Ok(Some(branch_end(&topic(key)?, limit.levels)));
            }
        }
        Ok(None)
    }

    /// Counts a row that did not match, and changes to reading by name after too many.
    fn count_waste(&mut self, value: &[u8]) {
        if self.names.is_some() && !matches!(self.mode, Mode::All) {
            self.waste += 1 + (value.len() / WASTED_ROW_BYTES) as u32;
            if self.waste >= WASTE_MAX {
                (self.waste, self.by_name) = (0, MATCHES_BY_NAME);
            }
        }
    }

    /// Opens one range at the current position and reads until the chunk is full, the range is exhausted, or opening
    /// another range or reading by name is cheaper than skipping rows.
    fn read_range(&mut self, chunk: &mut Chunk, take: &mut impl Take) -> Result<Reading, StoreError> {
        let (snapshot, direction) = (Arc::clone(&self.snapshot), self.remaining.direction);
        self.seeks += 1;
        chunk.effort.spend(STEPS_BEFORE_SEEK);
        // While this is set, `self.target` is the key to skip to.
        let mut jumping = false;
        let mut stepped = 0;
        for row in snapshot.range(&self.remaining.lower, Some(&self.remaining.upper), direction) {
            let (key, value) = row?;
            self.rows_touched += 1;
            chunk.effort.spend(1);
            if jumping && self.is_before_target(&key) {
                stepped += 1;
                self.count_waste(&value);
            } else {
                let Judgement { matches, next } = match &self.mode {
                    Mode::Plan(plan) => plan.judge(&key, direction, &mut self.target),
                    Mode::AnyOf(alternatives) => judge_any(alternatives, &key, direction, &mut self.target),
                    Mode::All | Mode::Exact(_) => Judgement::MATCH,
                };
                (jumping, stepped) = (next == Next::Target, 0);
                if matches {
                    self.waste = self.waste.saturating_sub(LOOKUP_COST);
                    if let Some(end) = self.take_match(&key, value, chunk, take)? {
                        (self.target, jumping) = (end.into(), true);
                    }
                } else {
                    self.count_waste(&value);
                }
                if next == Next::End {
                    break;
                }
            }
            if chunk.reading() == Reading::Chunk || stepped == STEPS_BEFORE_SEEK || self.by_name > 0 {
                match jumping {
                    true => self.remaining.skip_to(&self.target),
                    false => self.remaining.pass(&key),
                }
                return Ok(chunk.reading());
            }
        }
        self.remaining.exhaust();
        Ok(Reading::Range)
    }

    fn is_before_target(&self, key: &[u8]) -> bool {
        match self.remaining.direction {
            Direction::Ascending => *key < *self.target,
            Direction::Descending => *key >= *self.target,
        }
    }
}

impl fmt::Debug for Scan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Scan")
            .field("mode", &self.mode)
            .field("remaining", &self.remaining)
            .field("rows_touched", &self.rows_touched)
            .field("seeks", &self.seeks)
            .finish_non_exhaustive()
    }
}

/// A topic and its record, as they are stored.
pub struct StoredRow<'a> {
    key: &'a Bytes,
    value: Bytes,
}

impl StoredRow<'_> {
    /// The first `levels` levels of its topic, in a form that is equal for equal ones, and the next level if it has one.
    #[must_use]
    pub fn split(&self, levels: usize) -> (&[u8], Option<&[u8]>) {
        let branch = branch_key(self.key, levels);
        let rest = self.key.get(branch.len() + 1..);
        (
            branch,
            rest.and_then(|rest| rest.split(|byte| *byte == STORED_SEPARATOR).next()),
        )
    }

    /// The size of both.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() - 1 + self.value.len()
    }

    /// # Errors
    /// It is damaged.
    pub fn decode(self) -> Result<(TopicName, TopicRecord), StoreError> {
        row(self.key, self.value)
    }
}

/// Receives key and value of a matching row, and returns whether it counts towards the chunk.
trait Take: FnMut(&Bytes, Bytes) -> Result<bool, StoreError> {}

impl<F: FnMut(&Bytes, Bytes) -> Result<bool, StoreError>> Take for F {}

/// The remaining limits of one call.
struct Chunk {
    rows_left: usize,
    bytes_left: usize,
    effort: Effort,
}

impl Chunk {
    fn reading(&self) -> Reading {
        match self.rows_left == 0 || self.bytes_left == 0 || self.effort.left == 0 {
            true => Reading::Chunk,
            false => Reading::Range,
        }
    }
}

/// The reason why reading stopped.
#[derive(PartialEq, Eq)]
enum Reading {
    /// The chunk is full.
    Chunk,
    /// The range is exhausted or another one must be opened.
    Range,
}

fn range_of(prefix: Option<&TopicName>, start: Option<&TopicName>, end: Option<&TopicName>) -> (Bytes, Bytes) {
    let (mut lower, mut upper) = match prefix {
        Some(prefix) => subtree_range(prefix),
        None => {
            let (lower, upper) = KeyKind::Topic.range();
            (Bytes::copy_from_slice(&lower), Bytes::copy_from_slice(&upper))
        }
    };
    if let Some(start) = start {
        lower = lower.max(topic_key(start));
    }
    if let Some(end) = end {
        upper = upper.min(topic_key(end));
    }
    (lower, upper)
}

/// Decodes the key of a stored row.
pub(crate) fn topic(key: &Bytes) -> Result<TopicName, StoreError> {
    topic_of_key(key).ok_or_else(|| StoreError(format!("{key:?} is not a valid topic key")))
}

/// Decodes the topic and record of a stored row.
fn row(key: &Bytes, value: Bytes) -> Result<(TopicName, TopicRecord), StoreError> {
    let topic = topic(key)?;
    let record = TopicRecord::parse(value)
        .map_err(|error| StoreError(format!("the record of {topic:?} is damaged: {error}")))?;
    Ok((topic, record))
}

#[cfg(test)]
#[path = "scan_test.rs"]
mod scan_test;
