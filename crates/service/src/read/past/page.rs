//! Reads one page of earlier values, topic by topic.

use std::ops::Range;

use banyan_api::changes::ChangeItem;
use banyan_api::past::PastPage;
use banyan_core::keyspace::history::{Stamp, Version};
use banyan_core::keyspace::{self, TopicRecord};
use banyan_core::state::{HistoryError, Horizon, Past};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::{Condition, Path};
use banyan_index::meets;
use banyan_security::Readable;

use super::steps::Steps;
use crate::read::record::{Shown, weight};

/// Work after which a page ends, in small versions. It takes some tenths of a second.
const EXAMINED_MAX: usize = 200_000;
/// Work after which a page fails, because it cannot end within a step.
const STEP_EXAMINED_MAX: usize = 10 * EXAMINED_MAX;
/// The work of finding the versions of a topic, in the same unit.
const TOPIC_WORK: usize = 32;
/// Topics that are read at a time, and their approximate size.
const CHUNK_TOPICS: usize = 64;
const CHUNK_BYTES: usize = 256 * 1024;

/// The selected versions.
pub struct Selection {
    /// The topics.
    pub filter: TopicFilter,
    /// Timestamps, microseconds.
    pub times: Range<u64>,
    /// Only writes after this revision.
    pub since: u64,
    /// Only writes up to this revision.
    pub until: u64,
    /// On a later page, the revision of the first page's horizon.
    pub first_horizon: Option<u64>,
    /// The length of a step in microseconds, and the path of the numbers.
    pub steps: Option<(u64, Path)>,
    /// The beginning of the first whole step, microseconds since the epoch.
    pub step_offset_us: u64,
    /// Values must meet it.
    pub condition: Option<Condition>,
    /// The order of topics, and of the versions of each.
    pub direction: Direction,
}

impl Selection {
    /// Whether a history with this horizon may lack selected versions.
    fn begins_before(&self, horizon: Horizon) -> bool {
        if self.since > 0 || self.times.start > 0 {
            return self.since < horizon.revision && self.times.start < horizon.time_us;
        }
        // Without a beginning, the client has selected whatever the history had at the first page.
        self.first_horizon.is_some_and(|first| first < horizon.revision)
            || self.times.end <= horizon.time_us
            || self.until < horizon.revision
    }

    /// The beginning of the step that contains `time_us`, and the path of its numbers.
    fn step_of(&self, time_us: u64) -> Option<(u64, &Path)> {
        let (length_us, path) = self.steps.as_ref()?;
        let passed_us = time_us.checked_sub(self.step_offset_us);
        Some((passed_us.map_or(0, |passed_us| time_us - passed_us % length_us), path))
    }
}

/// The first version of a page. Without a stamp, it is the first of the topic.
pub type PageStart = (TopicName, Option<Stamp>);

/// Why a page cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    /// The storage has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The histories cannot be read.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// A page cannot end within a step.
    #[error("one step has too many values; choose a shorter one")]
    StepTooLarge,
}

/// The earlier values that a client has selected and may read.
pub struct Values {
    /// The selected versions.
    pub selection: Selection,
    /// The histories.
    pub past: Past,
    /// The part of the filter that the client may read.
    pub readable: Readable,
    /// The fields of each item.
    pub shown: Shown,
}

/// A page that is being read.
#[derive(Default)]
struct Draft {
    items: Vec<ChangeItem>,
    steps: Steps,
    rows_max: usize,
    bytes_left: usize,
    examined: usize,
}

impl Draft {
    fn is_full(&self) -> bool {
        self.items.len() + self.steps.steps.len() >= self.rows_max
            || self.bytes_left == 0
            || self.examined >= EXAMINED_MAX
    }
}

impl Values {
    /// Reads at most `rows_max` items or steps, and about `bytes_max` bytes, from `place` on.
    /// Also returns the next place, from which the caller makes the cursor.
    pub fn page(
        &self,
        place: Option<PageStart>,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<(PastPage, Option<PageStart>), PageError> {
        let mut draft = Draft {
            rows_max,
            bytes_left: bytes_max.max(1),
            ..Draft::default()
        };
        let next = self.fill(&mut draft, place)?;
        let page = PastPage {
            revision: self.selection.until,
            horizon: super::horizon(self.past.horizon()),
            partial: self.past.is_partial(),
            truncated: self.selection.begins_before(self.past.horizon()),
            items: draft.items,
            steps: self.selection.steps.is_some().then_some(draft.steps.steps),
            next: None,
        };
        Ok((page, next))
    }

    fn fill(&self, draft: &mut Draft, place: Option<PageStart>) -> Result<Option<PageStart>, PageError> {
        let filter = keyspace::Selection::Filter(self.selection.filter.clone());
        let direction = self.selection.direction;
        let now = self.past.with_deleted()?;
        let mut scan = self.readable.narrow(match &place {
            Some((topic, _)) => now.resume_scan(filter, direction, topic),
            None => now.scan(filter, direction),
        });
        // Cursors can be forged.
        if let Some((topic, first)) = place.filter(|(topic, _)| self.readable.contains(topic))
            && let Some(next) = self.add_topic(draft, &topic, now.get(&topic)?, first)?
        {
            return Ok(Some((topic, Some(next))));
        }
        loop {
            let mut topics = Vec::new();
            let more = scan.next_chunk_with_absent(CHUNK_TOPICS, CHUNK_BYTES, &mut topics)?;
            for (topic, current) in topics {
                if draft.is_full() {
                    return Ok(Some((topic, None)));
                }
                if let Some(next) = self.add_topic(draft, &topic, current, None)? {
                    return Ok(Some((topic, Some(next))));
                }
                draft.examined += TOPIC_WORK;
            }
            if !more {
                return Ok(None);
            }
        }
    }

    /// Adds the versions of `topic` from `first` on. Returns the first one for which the page has no room.
    fn add_topic(
        &self,
        draft: &mut Draft,
        topic: &TopicName,
        current: Option<TopicRecord>,
        first: Option<Stamp>,
    ) -> Result<Option<Stamp>, PageError> {
        let stamps = self.stamps(draft, topic, current.clone(), first)?;
        for version in self.past.versions(topic, current, stamps, self.selection.direction) {
            let version = version?;
            let step = self.selection.step_of(version.stamp.timestamp_us);
            if draft.is_full() && !step.is_some_and(|(at, _)| draft.steps.is_open(topic, at)) {
                return Ok(Some(version.stamp));
            }
            draft.examined += weight(1, version.bytes());
            if step.is_some() && draft.examined > STEP_EXAMINED_MAX {
                return Err(PageError::StepTooLarge);
            }
            match (step, version.record()) {
                _ if !self.selects(topic, &version) => {}
                (Some((at, path)), Some(record)) => draft.steps.add(topic, at, record, path),
                (Some(_), None) => {}
                (None, _) => {
                    draft.bytes_left = draft.bytes_left.saturating_sub(topic.len() + version.bytes());
                    draft.items.push(super::item(topic, &version, self.shown));
                }
            }
        }
        Ok(None)
    }

    /// The remaining stamps of `topic`. They begin with the value that held at the first selected time.
    fn stamps(
        &self,
        draft: &mut Draft,
        topic: &TopicName,
        current: Option<TopicRecord>,
        first: Option<Stamp>,
    ) -> Result<Range<Stamp>, StoreError> {
        let Selection {
            times,
            until,
            direction,
            ..
        } = &self.selection;
        let mut start = Stamp::before(times.start);
        let end = Stamp::before(times.end);
        if times.start > 0 {
            let before = Stamp::before(times.start.saturating_add(1));
            // The current value comes first: its predecessor may have expired after its timestamp.
            let holding = current.map(Version::current).filter(|version| version.stamp < before);
            for version in holding.map(Ok).into_iter().chain(self.past.versions(
                topic,
                None,
                Stamp::default()..before,
                Direction::Descending,
            )) {
                let version = version?;
                if version.revision() <= *until {
                    // After a deletion, no value held at that time.
                    if version.record().is_some() {
                        start = Stamp::before(version.stamp.timestamp_us);
                    }
                    break;
                }
                draft.examined += weight(1, version.bytes());
            }
        }
        Ok(match (first, direction) {
            (None, _) => start..end,
            (Some(first), Direction::Ascending) => start.max(first)..end,
            (Some(first), Direction::Descending) => {
                start..end.min(Stamp {
                    position: first.position.next().unwrap_or(first.position),
                    ..first
                })
            }
        })
    }

    /// As in a feed, deletions need not meet the condition.
    fn selects(&self, topic: &TopicName, version: &Version) -> bool {
        let Selection {
            since,
            until,
            condition,
            ..
        } = &self.selection;
        *since < version.revision()
            && version.revision() <= *until
            && condition
                .as_ref()
                .zip(version.record())
                .is_none_or(|(condition, record)| meets(condition, topic, record))
    }
}
