//! Finds the topics of filters in the [index of names](super::name), in key order or its reverse, without reading values.
//!
//! Every match of a filter is in the list of each of its literals, and in that of its number of levels. So a search may read any of
//! these lists. It stays in one while that yields matches, and continues in the next after each topic that does not match. Each round
//! passes a topic of the shortest list, whose length therefore bounds the cost, although no lengths are stored.
//! Long topics are in no list of a literal, so a search examines each of them within its range.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::KeyKind;
use super::name::NameList;
use super::plan::{FilterPlan, STEPS_BEFORE_SEEK};
use super::remaining::Remaining;
use crate::limits::TOPIC_LEVELS_MAX;
use crate::store::{Direction, RangeIter, StoreError, StoreSnapshot};

/// Matches that each part reads at a time, at least, if so many are wanted.
const PART_MATCHES_MIN: usize = 4;
/// Above every stored topic: UTF-8 has no such byte.
const LIST_END: u8 = 0xFF;

/// A complete index of names.
#[derive(Clone)]
pub(crate) struct NameIndex {
    pub(crate) rows: Arc<dyn StoreSnapshot>,
    /// Whether searches also find the topics that have a tombstone.
    pub(crate) with_deleted: bool,
}

/// The result of a step of a search.
pub(crate) enum NextName {
    /// The key of the next matching topic.
    Key(Bytes),
    /// The step has used up its effort.
    Pending,
    End,
}

/// What a step may still spend, and has spent in vain.
pub(crate) struct Effort {
    /// Rows; opening a range counts as [`STEPS_BEFORE_SEEK`].
    pub(crate) left: u32,
    /// Names that were examined and did not match.
    pub(crate) misses: u64,
}

impl Effort {
    pub(crate) const fn new(rows: u32) -> Self {
        Self { left: rows, misses: 0 }
    }

    pub(crate) const fn spend(&mut self, rows: u32) {
        self.left = self.left.saturating_sub(rows);
    }
}

/// A search for the topics that match one of some filters.
#[derive(Clone)]
pub(crate) struct NameSearch {
    rows: Arc<dyn StoreSnapshot>,
    /// Those that may have further matches.
    parts: Vec<Part>,
}

/// The matches of one filter, or those of them with one kind of row, one number of levels, or a long name.
#[derive(Clone)]
struct Part {
    /// `None`: every topic matches.
    plan: Option<Arc<FilterPlan>>,
    /// The prefixes of lists that each contain all these matches.
    lists: Vec<Bytes>,
    /// The index of the list to read next.
    turn: usize,
    unread: Remaining,
    /// The keys of matches before `unread`.
    found: VecDeque<Bytes>,
}

impl NameSearch {
    /// Searches for the topics of `plans`; without any, for all.
    pub(crate) fn new(index: &NameIndex, plans: &[Arc<FilterPlan>], direction: Direction) -> Self {
        let kinds = [KeyKind::Topic]
            .into_iter()
            .chain(index.with_deleted.then_some(KeyKind::Tombstone));
        let mut parts = Vec::new();
        for kind in kinds {
            for plan in plans.iter().map(Some).chain(plans.is_empty().then_some(None)) {
                let unread = plan.map_or(Remaining::all(direction), |plan| {
                    Remaining::new(plan.range(), direction)
                });
                let all_lists = match plan {
                    // Rights often consist of many subtrees, and each would open a range for every number of levels.
                    Some(plan) if plans.len() > 1 && !plan.has_single_wildcard() => vec![vec![vec![kind as u8].into()]],
                    _ => lists_of(plan.map(Arc::as_ref), kind),
                };
                parts.extend(all_lists.into_iter().map(|lists| Part {
                    plan: plan.cloned(),
                    lists,
                    turn: 0,
                    unread: unread.clone(),
                    found: VecDeque::new(),
                }));
            }
        }
        Self {
            rows: Arc::clone(&index.rows),
            parts,
        }
    }

    /// Finds and passes the first match within `remaining`, which must only shrink from call to call. Reads about `wanted` matches at a time.
    pub(crate) fn next(
        &mut self,
        remaining: &mut Remaining,
        wanted: usize,
        effort: &mut Effort,
    ) -> Result<NextName, StoreError> {
        // Never more than are wanted: the way to a further match may be long.
        let wanted = (wanted / self.parts.len().max(1)).max(wanted.clamp(1, PART_MATCHES_MIN));
        for part in &mut self.parts {
            while part.found.pop_front_if(|key| !remaining.contains(key)).is_some() {}
            if part.found.is_empty() {
                part.unread.restrict(&remaining.lower, &remaining.upper);
                part.read(&*self.rows, wanted, effort)?;
                if part.found.is_empty() && !part.unread.is_empty() {
                    return Ok(NextName::Pending);
                }
            }
        }
        self.parts.retain(|part| !part.found.is_empty());
        let heads = self.parts.iter_mut().map(|part| &mut part.found);
        let first = match remaining.direction {
            Direction::Ascending => heads.min_by(|one, other| one.front().cmp(&other.front())),
            Direction::Descending => heads.max_by(|one, other| one.front().cmp(&other.front())),
        };
        let key = first.and_then(VecDeque::pop_front).inspect(|key| remaining.pass(key));
        Ok(key.map_or(NextName::End, NextName::Key))
    }
}

/// The lists of each [`Part`] of a filter.
fn lists_of(plan: Option<&FilterPlan>, row: KeyKind) -> Vec<Vec<Bytes>> {
    let prefix = |list: NameList<'_>| list.with_key(row, &[], |parts| Bytes::from(parts.concat()));
    let literals = plan.into_iter().flat_map(FilterPlan::later_literals);
    let mut lists: Vec<_> = literals
        .map(|(depth, level)| prefix(NameList::Level(depth, level)))
        .collect();
    let counts = plan.map_or(1..=TOPIC_LEVELS_MAX, FilterPlan::level_counts);
    if lists.is_empty() {
        return counts.map(|count| vec![prefix(NameList::Levels(count))]).collect();
    }
    if counts.start() == counts.end() {
        lists.push(prefix(NameList::Levels(*counts.start())));
    }
    vec![lists, vec![prefix(NameList::Long)]]
}

impl Part {
    /// Reads until it has `wanted` matches, or the effort is used up.
    fn read(&mut self, rows: &dyn StoreSnapshot, wanted: usize, effort: &mut Effort) -> Result<(), StoreError> {
        let mut ranges: Vec<Option<RangeIter<'_>>> = self.lists.iter().map(|_| None).collect();
        while self.found.len() < wanted && effort.left > 0 && !self.unread.is_empty() {
            let Some(key) = self.next_of_list(rows, &mut ranges[self.turn], effort)? else {
                self.unread.exhaust();
                break;
            };
            self.unread.pass(&key);
            if self.plan.as_ref().is_none_or(|plan| plan.matches(&key[1..])) {
                self.found.push_back(key);
            } else {
                effort.misses += 1;
                self.turn = (self.turn + 1) % self.lists.len();
            }
        }
        Ok(())
    }

    /// The key of the first unread topic in the list whose turn it is. `range` is that list, if it is open.
    fn next_of_list<'a>(
        &self,
        rows: &'a dyn StoreSnapshot,
        range: &mut Option<RangeIter<'a>>,
        effort: &mut Effort,
    ) -> Result<Option<Bytes>, StoreError> {
        let list = &self.lists[self.turn][..];
        let bound = |key: &[u8]| [list, key.strip_prefix(&[KeyKind::Topic as u8]).unwrap_or(&[LIST_END])].concat();
        loop {
            let names = range.get_or_insert_with(|| {
                effort.spend(STEPS_BEFORE_SEEK);
                rows.range(
                    &bound(&self.unread.lower),
                    Some(&bound(&self.unread.upper)),
                    self.unread.direction,
                )
            });
            for _ in 0..STEPS_BEFORE_SEEK {
                let Some((name, _)) = names.next().transpose()? else {
                    return Ok(None);
                };
                effort.spend(1);
                let key = [&[KeyKind::Topic as u8], &name[list.len()..]].concat();
                if self.unread.contains(&key) {
                    return Ok(Some(key.into()));
                }
            }
            *range = None;
        }
    }
}
