//! Reads one page of earlier values, topic by topic.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use banyan_api::changes::ChangeItem;
use banyan_api::past::PastPage;
use banyan_core::keyspace::history::{Stamp, Version};
use banyan_core::keyspace::{self, Scan, TopicRecord};
use banyan_core::state::{HistoryError, Horizon, Past};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Condition;
use banyan_index::meets;
use banyan_security::Readable;

use super::steps::Steps;
use crate::read::record::{Shown, weight};

/// Work after which a page ends, in small versions. It takes some tenths of a second.
pub(super) const EXAMINED_MAX: usize = 200_000;
/// The work of finding the versions of a topic, in the same unit.
pub(super) const TOPIC_WORK: usize = 32;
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
    /// Returns steps instead of values.
    pub steps: Option<Arc<Steps>>,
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

    pub(super) fn has_revision_of(&self, version: &Version) -> bool {
        self.since < version.revision() && version.revision() <= self.until
    }

    pub(super) fn admits(&self, topic: &TopicName, record: &TopicRecord) -> bool {
        (self.condition.as_ref()).is_none_or(|condition| meets(condition, topic, record))
    }
}

/// The topic or group with which a page begins, and its first version, or a time within its first step. Without a stamp, it begins with
/// all of them.
pub type PageStart = (String, Option<Stamp>);

/// The selected topics in their order, also the deleted ones, each with its current record.
pub(super) struct Topics {
    scan: Scan,
    chunk: VecDeque<(TopicName, Option<TopicRecord>)>,
    has_more: bool,
}

impl Topics {
    pub(super) fn next(&mut self) -> Result<Option<(TopicName, Option<TopicRecord>)>, StoreError> {
        while self.chunk.is_empty() && self.has_more {
            let mut chunk = Vec::new();
            self.has_more = self
                .scan
                .next_chunk_with_absent(CHUNK_TOPICS, CHUNK_BYTES, &mut chunk)?;
            self.chunk = chunk.into();
        }
        Ok(self.chunk.pop_front())
    }
}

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
    /// The cursor names no topic.
    #[error("the cursor is invalid")]
    InvalidCursor,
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
    rows_max: usize,
    bytes_left: usize,
    examined: usize,
}

impl Draft {
    fn is_full(&self) -> bool {
        self.items.len() >= self.rows_max || self.bytes_left == 0 || self.examined >= EXAMINED_MAX
    }
}

impl Values {
    /// Reads at most `rows_max` values, and about `bytes_max` bytes, from `place` on.
    /// Also returns the next place, from which the caller makes the cursor.
    pub fn page(
        &self,
        place: Option<&PageStart>,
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
            items: draft.items,
            ..self.empty_page()
        };
        Ok((page, next))
    }

    /// The fields that all pages have in common.
    #[must_use]
    pub fn empty_page(&self) -> PastPage {
        PastPage {
            revision: self.selection.until,
            horizon: super::horizon(self.past.horizon()),
            partial: self.past.is_partial(),
            truncated: self.selection.begins_before(self.past.horizon()),
            ..PastPage::default()
        }
    }

    /// The topics from `first` on.
    pub(super) fn topics_from(&self, first: Option<&str>) -> Result<Topics, PageError> {
        let filter = keyspace::Selection::Filter(self.selection.filter.clone());
        let (direction, now) = (self.selection.direction, self.past.with_deleted()?);
        let first = first
            .map(TopicName::parse)
            .transpose()
            .map_err(|_| PageError::InvalidCursor)?;
        let scan = self.readable.narrow(match &first {
            Some(topic) => now.resume_scan(filter, direction, topic),
            None => now.scan(filter, direction),
        });
        let mut chunk = VecDeque::new();
        // Cursors can be forged.
        if let Some(topic) = first.filter(|topic| self.readable.contains(topic)) {
            let current = now.get(&topic)?;
            chunk.push_back((topic, current));
        }
        Ok(Topics {
            scan,
            chunk,
            has_more: true,
        })
    }

    fn fill(&self, draft: &mut Draft, place: Option<&PageStart>) -> Result<Option<PageStart>, PageError> {
        let mut topics = self.topics_from(place.map(|(name, _)| name.as_str()))?;
        while let Some((topic, current)) = topics.next()? {
            if draft.is_full() {
                return Ok(Some((topic.to_string(), None)));
            }
            let first = place.filter(|(name, _)| name == topic.as_str());
            if let Some(next) = self.add_topic(draft, &topic, current, first.and_then(|(_, stamp)| *stamp))? {
                return Ok(Some((topic.to_string(), Some(next))));
            }
            draft.examined += TOPIC_WORK;
        }
        Ok(None)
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
            if draft.is_full() {
                return Ok(Some(version.stamp));
            }
            draft.examined += weight(1, version.bytes());
            // As in a feed, deletions need not meet the condition.
            let is_admitted = || {
                version
                    .record()
                    .is_none_or(|record| self.selection.admits(topic, record))
            };
            if self.selection.has_revision_of(&version) && is_admitted() {
                draft.bytes_left = draft.bytes_left.saturating_sub(topic.len() + version.bytes());
                draft.items.push(super::item(topic, &version, self.shown));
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
}
