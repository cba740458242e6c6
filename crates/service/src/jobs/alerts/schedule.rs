//! Divides the roots of a fleet into ranges, and has the time at which each alert must judge each range although none of its topics has
//! changed.
//!
//! That time is the earliest of its objects: the end of a duration, or an age that reaches its bound. It may be too early, because the
//! object has changed since. A start and a failed command make ranges due as well. So an alert costs one time for each range, however many
//! of its objects wait for the clock.

use std::collections::BTreeMap;
use std::ops::Bound;

/// The objects of a range when it is made. One object that is due costs the reading of all.
pub(super) const RANGE_OBJECTS: usize = 64;
/// A range with fewer objects joins the one before it.
const RANGE_OBJECTS_MIN: usize = RANGE_OBJECTS / 4;
/// The memory of a range without its root, bytes.
const RANGE_BYTES: usize = 96;
pub(super) const NEVER: u64 = u64::MAX;

/// See the module. Times are log times, microseconds.
pub(super) struct Schedule {
    /// The times of each range, by the [key](key_of) at which it begins. Invariant: it has the empty key.
    due_us: BTreeMap<String, Times>,
    /// Invariant: no range is due earlier, except between [`judged`](Self::judged) and [`settle`](Self::settle).
    earliest_us: u64,
}

/// The time at which each judge of a fleet must judge something again.
#[derive(Clone)]
pub(super) struct Times {
    of_judges: Box<[u64]>,
    earliest_us: u64,
}

/// The roots from `start` on, and before `end`; `None` is no bound.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Range {
    pub start: Option<String>,
    pub end: Option<String>,
}

/// The text of `root` that sorts as the keys of topics do.
pub(super) fn key_of(root: &str) -> String {
    root.replace('/', "\0")
}

fn root_of(key: &str) -> String {
    key.replace('\0', "/")
}

impl Times {
    pub fn all_at(judge_count: usize, at_us: u64) -> Self {
        Self {
            of_judges: vec![at_us; judge_count].into(),
            earliest_us: at_us,
        }
    }

    pub const fn earliest_us(&self) -> u64 {
        self.earliest_us
    }

    pub fn note(&mut self, judge: usize, at_us: u64) {
        if let Some(due_us) = self.of_judges.get_mut(judge) {
            *due_us = at_us.min(*due_us);
            self.earliest_us = at_us.min(self.earliest_us);
        }
    }

    /// Returns the judges that are due at `now_us`, and forgets their times.
    pub fn take_due(&mut self, now_us: u64) -> Vec<usize> {
        let due = self
            .of_judges
            .iter_mut()
            .enumerate()
            .filter(|(_, due_us)| **due_us <= now_us);
        let due = Vec::from_iter(due.map(|(judge, due_us)| {
            *due_us = NEVER;
            judge
        }));
        self.earliest_us = self.of_judges.iter().copied().min().unwrap_or(NEVER);
        due
    }
}

impl Schedule {
    /// All objects are one range, which is due at `now_us`.
    pub fn new(judge_count: usize, now_us: u64) -> Self {
        Self {
            due_us: BTreeMap::from([(String::new(), Times::all_at(judge_count, now_us))]),
            earliest_us: now_us,
        }
    }

    /// No range is due before this time.
    pub const fn earliest_us(&self) -> u64 {
        self.earliest_us
    }

    /// The approximate memory of the schedule, in bytes.
    pub fn bytes(&self) -> usize {
        let of_last = |(key, times): (&String, &Times)| key.len() + size_of_val(&*times.of_judges);
        self.due_us.len() * (RANGE_BYTES + self.due_us.last_key_value().map_or(0, of_last))
    }

    /// The object at `root` must be judged at these `times`.
    pub fn note(&mut self, root: &str, times: &Times) {
        if times.earliest_us != NEVER
            && let Some((_, own)) = self.due_us.range_mut(..=key_of(root)).next_back()
        {
            for (judge, at_us) in times.of_judges.iter().enumerate() {
                own.note(judge, *at_us);
            }
            self.earliest_us = times.earliest_us.min(self.earliest_us);
        }
    }

    /// The starts of the ranges that are due at `now_us`, the most urgent first.
    pub fn due(&self, now_us: u64) -> Vec<Option<String>> {
        if self.earliest_us > now_us {
            return Vec::new();
        }
        let mut due = Vec::from_iter(self.due_us.iter().filter(|(_, times)| times.earliest_us <= now_us));
        due.sort_by_key(|(_, times)| times.earliest_us);
        if let Some((_, first)) = due.first() {
            assert!(
                first.earliest_us >= self.earliest_us,
                "no range is due before the earliest time"
            );
        }
        due.iter()
            .map(|(key, _)| (!key.is_empty()).then(|| root_of(key)))
            .collect()
    }

    /// The range that begins at `start`.
    pub fn range(&self, start: Option<String>) -> Range {
        let after = (
            Bound::Excluded(key_of(start.as_deref().unwrap_or_default())),
            Bound::Unbounded,
        );
        let end = self.due_us.range(after).next().map(|(key, _)| root_of(key));
        Range { start, end }
    }

    pub fn times_of(&self, range: &Range) -> Option<&Times> {
        self.due_us.get(&key_of(range.start.as_deref().unwrap_or_default()))
    }

    /// Records that `count` objects of `range` were judged, and are due again at `next`. Those from `rest` on were left, and stay due.
    pub fn judged(&mut self, range: &Range, rest: Option<&str>, count: usize, next: Times) {
        let start = range.start.as_deref().unwrap_or_default();
        if rest.is_none() && count < RANGE_OBJECTS_MIN && !start.is_empty() {
            // The range before takes over its objects, and their times.
            self.due_us.remove(&key_of(start));
            self.note(start, &next);
        } else if let Some((rest, former)) = rest.zip(self.due_us.insert(key_of(start), next)) {
            self.due_us.insert(key_of(rest), former);
        }
        assert!(self.due_us.contains_key(""), "each root is in a range");
    }

    /// Finds the earliest time again, after some ranges were [judged](Self::judged).
    pub fn settle(&mut self) {
        self.earliest_us = self
            .due_us
            .values()
            .map(|times| times.earliest_us)
            .min()
            .unwrap_or(NEVER);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(at_us: u64) -> Times {
        Times::all_at(1, at_us)
    }

    /// The ranges begin at the start, at `a/m` and at `a-b/a`, which follows all of `a/`.
    fn three_ranges() -> Schedule {
        let mut schedule = Schedule::new(1, 5);
        for (start, rest) in [(None, Some("a/m")), (Some("a/m"), Some("a-b/a")), (Some("a-b/a"), None)] {
            let start = start.map(str::to_owned);
            assert_eq!(schedule.due(5), std::slice::from_ref(&start));
            schedule.judged(&schedule.range(start), rest, RANGE_OBJECTS, at(NEVER));
        }
        schedule.settle();
        assert_eq!(schedule.earliest_us(), NEVER);
        schedule
    }

    #[test]
    fn an_object_makes_only_its_range_due() {
        let mut schedule = three_ranges();
        schedule.note("a/z", &at(20));
        schedule.note("a/n", &at(30));
        schedule.note("b/a", &at(10));
        assert!(schedule.due(9).is_empty());
        let due = schedule.due(20);
        assert_eq!(due, [Some("a-b/a".to_owned()), Some("a/m".to_owned())]);
        assert_eq!(schedule.range(due[1].clone()).end, due[0]);
    }

    #[test]
    fn a_small_range_passes_its_time_to_the_one_before() {
        let mut schedule = three_ranges();
        schedule.judged(&schedule.range(Some("a/m".to_owned())), None, 1, at(40));
        assert_eq!(schedule.due(40), [None]);
        assert_eq!(schedule.range(None).end.as_deref(), Some("a-b/a"));
    }
}
