//! Turns the changes of one topic into the figures of its steps.
//!
//! A value holds until the next change. The figures of a step do not depend on the range that contains it, because the fold also takes
//! the few changes before and after the range that reach into it. So a report can be read in pages.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::counter::{Counter, Finding};
use crate::figures::add;
use crate::{Calendar, Figures, Numbers};

/// One version of a topic.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Change {
    /// Its timestamp.
    pub at_us: u64,
    /// The revision of its write. Of the changes with one timestamp, the last one corrects the others.
    pub revision: u64,
    /// What it is.
    pub kind: ChangeKind,
}

/// All kinds but a reading end the value that has held. Only a deletion also ends a counter.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ChangeKind {
    /// A value with numbers.
    Reading(Numbers),
    /// A value that has none at the path, or that a condition leaves out.
    Missing,
    /// A value that has something else than a number there.
    Unreadable,
    /// The expiry of the value that an earlier revision has written.
    Expired,
    /// A client's deletion.
    Deleted,
}

/// See the module.
pub struct Fold<'a> {
    calendar: &'a Calendar,
    /// It ends earlier once it has too many steps.
    times: Range<u64>,
    is_cut: bool,
    /// The start of the step whose average ends with the last change, because that step is still running.
    running_from_us: u64,
    steps_max: usize,
    /// By their starts.
    steps: BTreeMap<u64, Figures>,
    /// The last change but for expiries, which a correction can still replace, and the expiry of its value.
    last: Option<Change>,
    expired_at_us: Option<u64>,
    counter: Counter,
}

impl<'a> Fold<'a> {
    /// Begins the first `steps_max` steps within `times`. No step begins after `now_us`.
    #[must_use]
    pub fn new(calendar: &'a Calendar, times: Range<u64>, now_us: u64, steps_max: usize) -> Self {
        let running = calendar.step_at(now_us);
        Self {
            calendar,
            running_from_us: if times.end > now_us { running.start } else { u64::MAX },
            times: times.start..times.end.min(if times.start > now_us { 0 } else { running.end }),
            is_cut: false,
            steps_max,
            steps: BTreeMap::new(),
            last: None,
            expired_at_us: None,
            counter: Counter::default(),
        }
    }

    /// Takes as many of the changes before its range as it needs. They come with the latest first.
    ///
    /// # Errors
    /// The first of `earlier`.
    pub fn look_back<E>(&mut self, earlier: impl Iterator<Item = Result<Change, E>>) -> Result<(), E> {
        let (mut needed, mut reading_count) = (Vec::new(), 0);
        let mut last_us = None;
        for change in earlier {
            let change = change?;
            let is_first = last_us.is_none();
            if change.kind != ChangeKind::Expired && last_us.replace(change.at_us) == Some(change.at_us) {
                continue;
            }
            match change.kind {
                ChangeKind::Deleted => break,
                ChangeKind::Reading(_) => reading_count += 1,
                _ if is_first => {}
                _ => continue,
            }
            needed.push(change);
            // The second reading shows whether the first is low.
            if reading_count == 2 {
                break;
            }
        }
        needed.into_iter().rev().for_each(|change| self.push(change));
        Ok(())
    }

    /// Whether a change at `at_us` or later can still alter a figure.
    #[must_use]
    pub fn needs(&self, at_us: u64) -> bool {
        let is_open = |last: Change| matches!(last.kind, ChangeKind::Reading(_)) && last.at_us < self.times.end;
        at_us < self.times.end || self.counter.is_open_before(self.times.end) || self.last.is_some_and(is_open)
    }

    /// Takes the next change in the order of timestamps, and then of revisions.
    pub fn push(&mut self, change: Change) {
        match self.last {
            // A value that was written after an expiry can have an earlier timestamp.
            Some(last) if change.kind == ChangeKind::Expired && change.revision > last.revision => {
                self.expired_at_us.get_or_insert(change.at_us);
            }
            _ if change.kind == ChangeKind::Expired => {}
            last => {
                if let Some(last) = last.filter(|last| last.at_us < change.at_us) {
                    self.settle(last, Some(change.at_us));
                }
                self.last = Some(change);
                self.expired_at_us = None;
            }
        }
    }

    /// Ends its range before the step that contains `at_us`. Returns `false` if no step would be left.
    pub fn end_before(&mut self, at_us: u64) -> bool {
        let start_us = self.calendar.step_at(at_us).start;
        if start_us > self.times.start {
            self.cut(start_us);
        }
        start_us > self.times.start
    }

    /// The steps that have figures, by their starts, and the start of the next step if it has ended early.
    #[must_use]
    pub fn finish(mut self) -> (BTreeMap<u64, Figures>, Option<u64>) {
        if let Some(last) = self.last {
            self.settle(last, None);
        }
        let finding = self.counter.settle();
        self.note(finding);
        self.steps.values_mut().for_each(Figures::close);
        (self.steps, self.is_cut.then_some(self.times.end))
    }

    /// Adds a `change` that nothing corrects, and after which the next one is at `next_us`.
    fn settle(&mut self, change: Change, next_us: Option<u64>) {
        match change.kind {
            ChangeKind::Reading(numbers) => {
                if let Some((_, figures)) = self.step_at(change.at_us) {
                    figures.count(numbers);
                    figures.hold(numbers, change.at_us, 0);
                }
                self.hold(numbers, change.at_us, self.expired_at_us.or(next_us));
                for finding in self.counter.read(change.at_us, numbers.sum) {
                    self.note(finding);
                }
            }
            ChangeKind::Unreadable if let Some((_, figures)) = self.step_at(change.at_us) => figures.unreadable += 1,
            ChangeKind::Deleted => {
                let finding = std::mem::take(&mut self.counter).settle();
                self.note(finding);
            }
            _ => {}
        }
    }

    fn hold(&mut self, numbers: Numbers, from_us: u64, until_us: Option<u64>) {
        let unweighted_from_us = if until_us.is_none() {
            self.running_from_us
        } else {
            u64::MAX
        };
        self.spread(from_us..until_us.unwrap_or(u64::MAX), |part, figures| {
            let length_us = if part.start < unweighted_from_us {
                part.end - part.start
            } else {
                0
            };
            figures.hold(numbers, from_us, length_us);
        });
    }

    fn note(&mut self, finding: Option<Finding>) {
        match finding {
            Some(Finding::Dip { at_us }) if let Some((_, figures)) = self.step_at(at_us) => figures.dips += 1,
            Some(Finding::Gain {
                times,
                amount,
                is_reset,
            }) => {
                if is_reset && let Some((_, figures)) = self.step_at(times.end) {
                    figures.resets += 1;
                }
                if amount != 0.0 {
                    let length_us = (times.end - times.start) as f64;
                    self.spread(times, |part, figures| {
                        add(
                            &mut figures.increase,
                            amount * ((part.end - part.start) as f64 / length_us),
                        );
                    });
                }
            }
            _ => {}
        }
    }

    /// Calls `each` with the part of `times` in each step.
    fn spread(&mut self, times: Range<u64>, mut each: impl FnMut(Range<u64>, &mut Figures)) {
        let mut from_us = times.start.max(self.times.start);
        while from_us < times.end
            && let Some((end_us, figures)) = self.step_at(from_us)
        {
            each(from_us..end_us.min(times.end), figures);
            from_us = end_us;
        }
    }

    /// The step of `at_us` with its end within the range; `None` outside of the range.
    fn step_at(&mut self, at_us: u64) -> Option<(u64, &mut Figures)> {
        if !self.times.contains(&at_us) {
            return None;
        }
        let last = self.steps.range(..=at_us).next_back();
        if last.is_none_or(|(_, figures)| figures.end_us <= at_us) {
            let step = self.calendar.step_at(at_us);
            self.steps.insert(step.start, Figures::until(step.end));
            if self.steps.len() > self.steps_max
                && let Some((start_us, _)) = self.steps.pop_last()
            {
                self.cut(start_us);
            }
        }
        let (_, figures) = self.steps.range_mut(..=at_us).next_back()?;
        (at_us < self.times.end).then(|| (figures.end_us.min(self.times.end), figures))
    }

    fn cut(&mut self, start_us: u64) {
        self.is_cut |= start_us < self.times.end;
        self.times.end = self.times.end.min(start_us);
        self.steps.split_off(&start_us);
    }
}
