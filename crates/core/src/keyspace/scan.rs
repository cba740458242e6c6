//! Reads topics by filter, subtree or range, in either direction and in chunks; a scan can be stopped and continued.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::KeyKind;
use super::plan::{FilterPlan, Judgement, Next, STEPS_BEFORE_SEEK};
use super::record::TopicRecord;
use super::topic::{branch_end, branch_key, subtree_range, topic_key, topic_of_key};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// Maximum cost of one call of [`Scan::next_chunk`], in rows read; opening a range costs as much as
/// [`STEPS_BEFORE_SEEK`] rows. This takes some milliseconds, so a scan with few matches does not block its thread.
pub const CHUNK_COST_MAX: u32 = 16_384;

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
    Plan(FilterPlan),
    /// One of the filters must match.
    AnyOf(Vec<Alternative>),
}

/// One of several filters.
#[derive(Debug, Clone)]
struct Alternative {
    plan: FilterPlan,
    /// The keys that can match: `lower <= key < upper`.
    lower: Bytes,
    upper: Bytes,
}

impl Alternative {
    fn new(filter: &TopicFilter) -> Self {
        let plan = FilterPlan::new(filter);
        let (lower, upper) = plan.range();
        Self { plan, lower, upper }
    }

    /// As [`FilterPlan::judge`], also for keys outside of the bounds.
    fn judge(&self, key: &[u8], direction: Direction, target: &mut Vec<u8>) -> Judgement {
        let (is_before, is_behind) = match direction {
            Direction::Ascending => (*key < *self.lower, *key >= *self.upper),
            Direction::Descending => (*key >= *self.upper, *key < *self.lower),
        };
        if !is_before && !is_behind {
            return self.plan.judge(key, direction, target);
        }
        target.clear();
        target.extend_from_slice(match direction {
            Direction::Ascending => &self.lower,
            Direction::Descending => &self.upper,
        });
        Judgement {
            matches: false,
            next: if is_before { Next::Target } else { Next::End },
        }
    }
}

/// Judges `key` by all `alternatives`: it matches if one matches, and the next key is the nearest that one of them names.
fn judge_any(alternatives: &[Alternative], key: &[u8], direction: Direction, target: &mut Vec<u8>) -> Judgement {
    let mut judgement = Judgement {
        matches: false,
        next: Next::End,
    };
    let mut candidate = Vec::new();
    for alternative in alternatives {
        let Judgement { matches, next } = alternative.judge(key, direction, &mut candidate);
        judgement.matches |= matches;
        judgement.next = match (judgement.next, next) {
            (Next::Row, _) | (_, Next::Row) => Next::Row,
            (former, Next::End) => former,
            (Next::End, Next::Target) => {
                std::mem::swap(target, &mut candidate);
                Next::Target
            }
            (Next::Target, Next::Target) => {
                let is_nearer = match direction {
                    Direction::Ascending => candidate < *target,
                    Direction::Descending => candidate > *target,
                };
                if is_nearer {
                    std::mem::swap(target, &mut candidate);
                }
                Next::Target
            }
        };
    }
    judgement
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
    direction: Direction,
    mode: Mode,
    branch_limit: Option<BranchLimit>,
    /// The remaining range: `lower <= key < upper`.
    lower: Bytes,
    upper: Bytes,
    /// Buffer for the plan's target, reused to avoid an allocation per row.
    target: Vec<u8>,
    rows_touched: u64,
    seeks: u64,
}

impl Scan {
    /// Reads the topics of `selection` from `snapshot`, beginning with the first one in `direction`.
    pub fn new(snapshot: Arc<dyn StoreSnapshot>, selection: Selection, direction: Direction) -> Self {
        let (mode, (lower, upper)) = match selection {
            Selection::Filter(filter) => {
                let plan = FilterPlan::new(&filter);
                let range = plan.range();
                let mode = if plan.is_exact() {
                    Mode::Exact(range.0.clone())
                } else if plan.is_subtree() {
                    Mode::All
                } else {
                    Mode::Plan(plan)
                };
                (mode, range)
            }
            Selection::Range { prefix, start, end } => {
                (Mode::All, range_of(prefix.as_ref(), start.as_ref(), end.as_ref()))
            }
        };
        Self {
            snapshot,
            direction,
            mode,
            lower,
            upper,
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
        let key = topic_key(last);
        match direction {
            Direction::Ascending => scan.lower = scan.lower.max(successor(&key)),
            Direction::Descending => scan.upper = scan.upper.min(key),
        }
        scan
    }

    /// Reads only the topics that also match one of `filters`, each once.
    #[must_use]
    pub fn among(mut self, filters: &[TopicFilter]) -> Self {
        let alternatives: Vec<_> = filters.iter().map(Alternative::new).collect();
        let lower = alternatives.iter().map(|alternative| &alternative.lower).min();
        let upper = alternatives.iter().map(|alternative| &alternative.upper).max();
        match (lower, upper) {
            (Some(lower), Some(upper)) => {
                self.lower = self.lower.max(lower.clone());
                self.upper = self.upper.min(upper.clone());
            }
            _ => self.exhaust(),
        }
        self.mode = match self.mode {
            Mode::All => Mode::AnyOf(alternatives),
            // One filter or one topic: `filters` are parts of it.
            Mode::Plan(_) | Mode::AnyOf(_) => Mode::AnyOf(alternatives),
            Mode::Exact(key) => Mode::Exact(key),
        };
        self
    }

    /// Skips the rest of a branch: every topic whose first `levels` levels are those of `topic`. Only for scans in ascending order.
    pub fn skip_branch(&mut self, topic: &TopicName, levels: usize) {
        debug_assert_eq!(self.direction, Direction::Ascending);
        self.lower = self.lower.clone().max(branch_end(topic, levels));
    }

    /// From now on, [skips](Self::skip_branch) the rest of each branch after `rows_max` rows, at least two. So one chunk can pass many
    /// large branches.
    pub fn limit_branches(&mut self, levels: usize, rows_max: usize) {
        debug_assert!(self.direction == Direction::Ascending && rows_max > 1);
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

    fn read(&mut self, rows_max: usize, bytes_max: usize, take: &mut impl Take) -> Result<bool, StoreError> {
        if self.is_exhausted() || rows_max == 0 {
            return Ok(!self.is_exhausted());
        }
        if let Mode::Exact(key) = &self.mode {
            let key = key.clone();
            self.exhaust();
            if let Some(value) = self.snapshot.get(&key)? {
                self.rows_touched += 1;
                take(&key, value)?;
            }
            return Ok(false);
        }
        let mut chunk = Chunk {
            rows_left: rows_max,
            bytes_left: bytes_max,
            cost_left: CHUNK_COST_MAX,
        };
        while !self.is_exhausted() {
            if self.read_range(&mut chunk, take)? == Reading::Chunk {
                return Ok(!self.is_exhausted());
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

    /// Opens one range at the current position and reads until the chunk is full, the range is exhausted, or opening
    /// another range is cheaper than skipping rows.
    fn read_range(&mut self, chunk: &mut Chunk, take: &mut impl Take) -> Result<Reading, StoreError> {
        let snapshot = Arc::clone(&self.snapshot);
        let mut rows = snapshot.range(&self.lower, Some(&self.upper), self.direction);
        self.seeks += 1;
        chunk.cost_left = chunk.cost_left.saturating_sub(STEPS_BEFORE_SEEK);
        // While this is set, `self.target` is the key to skip to.
        let mut jumping = false;
        let mut stepped = 0;
        loop {
            let Some(next) = rows.next() else {
                self.exhaust();
                return Ok(Reading::Range);
            };
            let (key, value) = next?;
            self.rows_touched += 1;
            chunk.cost_left = chunk.cost_left.saturating_sub(1);
            if jumping && self.is_before_target(&key) {
                stepped += 1;
                if chunk.cost_left == 0 || stepped == STEPS_BEFORE_SEEK {
                    self.move_to_target();
                    return Ok(if chunk.cost_left == 0 {
                        Reading::Chunk
                    } else {
                        Reading::Range
                    });
                }
                continue;
            }
            let (matches, mut next) = match &self.mode {
                Mode::Plan(plan) => {
                    let judgement = plan.judge(&key, self.direction, &mut self.target);
                    (judgement.matches, judgement.next)
                }
                Mode::AnyOf(alternatives) => {
                    let judgement = judge_any(alternatives, &key, self.direction, &mut self.target);
                    (judgement.matches, judgement.next)
                }
                Mode::All | Mode::Exact(_) => (true, Next::Row),
            };
            let bytes = key.len() - 1 + value.len();
            if matches && take(&key, value)? {
                chunk.rows_left -= 1;
                chunk.bytes_left = chunk.bytes_left.saturating_sub(bytes);
                if let Some(limit) = &mut self.branch_limit
                    && limit.count(&key)
                    && next != Next::End
                {
                    self.target = branch_end(&topic(&key)?, limit.levels).into();
                    next = Next::Target;
                }
            }
            jumping = next == Next::Target;
            stepped = 0;
            if next == Next::End {
                self.exhaust();
                return Ok(Reading::Range);
            }
            if chunk.is_over() {
                if jumping {
                    self.move_to_target();
                } else {
                    self.move_beyond(&key);
                }
                return Ok(Reading::Chunk);
            }
        }
    }

    fn is_before_target(&self, key: &[u8]) -> bool {
        match self.direction {
            Direction::Ascending => *key < *self.target,
            Direction::Descending => *key >= *self.target,
        }
    }

    fn move_to_target(&mut self) {
        let target = Bytes::copy_from_slice(&self.target);
        match self.direction {
            Direction::Ascending => self.lower = target,
            Direction::Descending => self.upper = target,
        }
    }

    fn move_beyond(&mut self, key: &Bytes) {
        match self.direction {
            Direction::Ascending => self.lower = successor(key),
            Direction::Descending => self.upper = Bytes::copy_from_slice(key),
        }
    }

    fn is_exhausted(&self) -> bool {
        self.lower >= self.upper
    }

    fn exhaust(&mut self) {
        self.upper = self.lower.clone();
    }
}

impl fmt::Debug for Scan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Scan")
            .field("direction", &self.direction)
            .field("mode", &self.mode)
            .field("lower", &self.lower)
            .field("upper", &self.upper)
            .field("rows_touched", &self.rows_touched)
            .field("seeks", &self.seeks)
            .finish_non_exhaustive()
    }
}

/// Receives key and value of a matching row, and returns whether it counts towards the chunk.
trait Take: FnMut(&Bytes, Bytes) -> Result<bool, StoreError> {}

impl<F: FnMut(&Bytes, Bytes) -> Result<bool, StoreError>> Take for F {}

/// The remaining limits of one call.
struct Chunk {
    rows_left: usize,
    bytes_left: usize,
    cost_left: u32,
}

impl Chunk {
    fn is_over(&self) -> bool {
        self.rows_left == 0 || self.bytes_left == 0 || self.cost_left == 0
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

/// The smallest key greater than `key`.
fn successor(key: &[u8]) -> Bytes {
    Bytes::from([key, &[0]].concat())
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
