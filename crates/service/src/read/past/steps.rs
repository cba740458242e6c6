//! Reads the steps of one topic. [`banyan_steps`] has their arithmetic.

use std::collections::BTreeMap;
use std::ops::Range;

use banyan_api::object::DOUBTS_MAX;
use banyan_core::keyspace::TopicRecord;
use banyan_core::keyspace::history::{Stamp, Version, VersionContent};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::TopicName;
use banyan_document::Measure;
use banyan_index::fields;
use banyan_steps::{Calendar, Change, ChangeKind, Figures, Fold, Numbers};

use super::page::{EXAMINED_MAX, PageError, Values};
use crate::read::record::weight;

/// Work after which a topic fails, because it cannot end within a step.
const STEP_EXAMINED_MAX: usize = 10 * EXAMINED_MAX;

/// How values become steps.
pub struct Steps {
    /// The steps.
    pub calendar: Calendar,
    /// The numbers of a value.
    pub measure: Measure,
    /// The levels in which the topics of a group agree; negative ones count from the end. Without any, each topic has its own steps.
    pub group_by: Vec<i64>,
    /// The time of the first page, microseconds.
    pub now_us: u64,
}

/// Reads the steps of one topic.
pub(super) struct TopicSteps<'a> {
    pub values: &'a Values,
    pub steps: &'a Steps,
    pub topic: &'a TopicName,
    pub current: Option<TopicRecord>,
    /// Its work so far, in small versions.
    pub examined: usize,
    /// The cause of the first value that is no number, by the start of its step.
    pub doubts: BTreeMap<u64, String>,
}

/// Some steps by their starts, and a time within the next step in the order of the report, if more may follow.
pub(super) type Part = (BTreeMap<u64, Figures>, Option<u64>);

impl<'a> TopicSteps<'a> {
    /// At most `steps_max` steps within `times`, from the end at which the report begins.
    pub fn read(&mut self, mut times: Range<u64>, steps_max: usize) -> Result<Part, PageError> {
        let calendar = &self.steps.calendar;
        times.end = times.end.min(calendar.step_at(self.steps.now_us).end);
        // Otherwise a value that nobody has written for a year would fill a year of steps.
        if self.values.selection.times == (0..u64::MAX) {
            let last_us = self.last_change_us(u64::MAX)?;
            times.end = times
                .end
                .min(last_us.map_or(0, |last_us| calendar.step_at(last_us).end));
        }
        match self.values.selection.direction {
            _ if times.is_empty() => Ok(Part::default()),
            Direction::Ascending => self.fold(times, steps_max, true),
            Direction::Descending => self.read_back(times, steps_max),
        }
    }

    /// A fold runs forward. So this finds the start of the last steps, and goes further back while it has too few.
    fn read_back(&mut self, mut times: Range<u64>, steps_max: usize) -> Result<Part, PageError> {
        let mut all = BTreeMap::new();
        loop {
            let start_us = self.start_of_last(times.clone(), steps_max - all.len())?;
            let (mut steps, _) = self.fold(start_us..times.end, usize::MAX, false)?;
            let first_us = self.steps.calendar.step_at(start_us).start;
            let rest_us = match start_us > times.start {
                false => None,
                true if steps.contains_key(&first_us) => Some(start_us - 1),
                // No value and no gain reaches into the first step, so the steps since the last change have none either.
                true => (self.last_change_us(start_us + 1)?)
                    .filter(|last_us| *last_us >= times.start)
                    .map(|last_us| last_us.min(start_us - 1)),
            };
            all.append(&mut steps);
            match rest_us {
                Some(rest_us) if all.len() < steps_max && self.examined < EXAMINED_MAX => {
                    times.end = self.steps.calendar.step_at(rest_us).end;
                }
                _ => return Ok((all, rest_us)),
            }
        }
    }

    /// The start of the last `count` steps of `times`, or of fewer if they have too many versions.
    fn start_of_last(&mut self, times: Range<u64>, count: usize) -> Result<u64, PageError> {
        let calendar = &self.steps.calendar;
        let mut start_us = times.end;
        for _ in 0..count {
            start_us = calendar.step_at(start_us - 1).start.max(times.start);
            if start_us == times.start {
                break;
            }
        }
        for version in self.versions(start_us..times.end, Direction::Descending) {
            let version = version?;
            if self.count(&version)?
                && let end_us = calendar.step_at(version.stamp.timestamp_us).end
                && end_us < times.end
            {
                return Ok(end_us);
            }
        }
        Ok(start_us)
    }

    fn fold(&mut self, times: Range<u64>, steps_max: usize, mut may_end_early: bool) -> Result<Part, PageError> {
        let mut fold = Fold::new(&self.steps.calendar, times.clone(), self.steps.now_us, steps_max);
        let earlier = self.versions(0..times.start, Direction::Descending);
        fold.look_back(earlier.map(|version| {
            let version = version?;
            self.examined += weight(1, version.bytes());
            Ok::<_, StoreError>(self.change_of(&version).0)
        }))?;
        // The step of the last doubt.
        let mut doubted = 0..0;
        for version in self.versions(times.start..u64::MAX, Direction::Ascending) {
            let version = version?;
            let at_us = version.stamp.timestamp_us;
            if !may_end_early {
                self.examined += weight(1, version.bytes());
            } else if self.count(&version)? && fold.end_before(at_us) {
                may_end_early = false;
            }
            if !fold.needs(at_us) {
                break;
            }
            let (change, doubt) = self.change_of(&version);
            if let Some(cause) = doubt.filter(|_| !doubted.contains(&at_us) && self.doubts.len() < DOUBTS_MAX) {
                doubted = self.steps.calendar.step_at(at_us);
                self.doubts.insert(doubted.start, cause);
            }
            fold.push(change);
        }
        Ok(fold.finish())
    }

    /// Adds the work for `version`, and returns whether the topic should end with its step.
    fn count(&mut self, version: &Version) -> Result<bool, PageError> {
        self.examined += weight(1, version.bytes());
        if self.examined > STEP_EXAMINED_MAX {
            return Err(PageError::StepTooLarge);
        }
        Ok(self.examined > EXAMINED_MAX)
    }

    /// The timestamp of the last version before `end_us`.
    fn last_change_us(&self, end_us: u64) -> Result<Option<u64>, StoreError> {
        let last = self.versions(0..end_us, Direction::Descending).next().transpose()?;
        Ok(last.map(|version| version.stamp.timestamp_us))
    }

    /// Those of the selected revisions.
    fn versions(
        &self,
        times: Range<u64>,
        direction: Direction,
    ) -> impl Iterator<Item = Result<Version, StoreError>> + use<'a> {
        let Values { past, selection, .. } = self.values;
        let stamps = Stamp::before(times.start)..Stamp::before(times.end);
        let versions = past.versions(self.topic, self.current.clone(), stamps, direction);
        versions.filter(|version| {
            version
                .as_ref()
                .ok()
                .is_none_or(|version| selection.has_revision_of(version))
        })
    }

    /// With the cause, if it is unreadable.
    fn change_of(&self, version: &Version) -> (Change, Option<String>) {
        let mut doubt = None;
        let kind = match &version.content {
            VersionContent::Deleted { .. } => ChangeKind::Deleted,
            VersionContent::Expired => ChangeKind::Expired,
            VersionContent::Value(record) if !self.values.selection.admits(self.topic, record) => ChangeKind::Missing,
            VersionContent::Value(record) => {
                let (metadata, mut numbers) = (record.metadata(), None::<Numbers>);
                let add = |number| numbers = Some(numbers.map_or(Numbers::of(number), |numbers| numbers.and(number)));
                let fields = fields(self.topic, record, &metadata);
                doubt = self.steps.measure.read(fields, record.payload_bytes(), add).err();
                match numbers {
                    Some(numbers) => ChangeKind::Reading(numbers),
                    None if doubt.is_some() => ChangeKind::Unreadable,
                    None => ChangeKind::Missing,
                }
            }
        };
        let change = Change {
            at_us: version.stamp.timestamp_us,
            revision: version.revision(),
            kind,
        };
        (change, doubt)
    }
}
