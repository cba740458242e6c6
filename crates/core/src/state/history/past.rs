//! Reads the versions and journals of a snapshot.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::iter::Peekable;
use std::ops::Range;
use std::sync::Arc;

use super::filter_index::FilterIndex;
use super::table::StoredHistory;
use crate::keyspace::TopicRecord;
use crate::keyspace::history::{History, JournalChange, Stamp, Version, journal_range, parse_page};
use crate::position::MessagePosition;
use crate::security::{is_covered, meet};
use crate::state::StateSnapshot;
use crate::state::snapshot::damaged;
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// The histories of a snapshot that have some of the topics of a read.
#[derive(Clone)]
pub struct Past {
    pub(super) snapshot: StateSnapshot,
    /// At least one.
    pub(super) histories: Vec<Arc<StoredHistory>>,
    filters: Arc<FilterIndex>,
    is_partial: bool,
}

/// The moment after which all changes are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Horizon {
    /// The revision of that moment.
    pub revision: u64,
    /// The log time of that moment, microseconds since the Unix epoch.
    pub time_us: u64,
}

/// Why the past cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// None of the topics has a history.
    #[error(
        "none of these topics that you may read has a history; `banyanctl history set` keeps their changes from now on"
    )]
    NoHistory,
    /// The moment is before the horizon.
    #[error("the history is complete only from revision {} on; choose a later moment", .0.revision)]
    TooOld(Horizon),
    /// The revision is one of a former cluster, after its backup.
    #[error(
        "the cluster was restored, and has lost the changes after revision {1}; choose that revision or an earlier one"
    )]
    Lost(Horizon, u64),
    /// The moment is after this revision, the latest.
    #[error("this moment is in the future; the latest revision is {0}")]
    Future(u64),
    /// The store cannot be read, or is damaged.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A change, as a feed of all changes has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalEntry {
    /// Topic, position and time.
    pub change: JournalChange,
    /// `None` if the reader does not want it, or it is skipped or erased.
    pub version: Option<Version>,
}

impl StateSnapshot {
    /// The histories of the topics that match one of `filters`; with `None`, of all topics.
    ///
    /// # Errors
    /// [`HistoryError::NoHistory`].
    pub fn past(&self, filters: Option<&[TopicFilter]>) -> Result<Past, HistoryError> {
        let all = TopicFilter::parse("#").ok();
        let filters = filters.unwrap_or(all.as_slice());
        let is_met = |history: &&Arc<StoredHistory>| {
            !history.is_deleted
                && filters
                    .iter()
                    .any(|filter| history.definition.part_of(filter).is_some())
        };
        let histories: Vec<_> = self.definitions.histories.rows().filter(is_met).cloned().collect();
        match histories.is_empty() {
            true => Err(HistoryError::NoHistory),
            false => Ok(Past {
                snapshot: self.clone(),
                is_partial: !filters.iter().all(|filter| have_all(&histories, filter)),
                histories,
                filters: Arc::default(),
            }),
        }
    }
}

/// Whether one history has all topics of `filter`, except skipped ones for which the same holds. Each step narrows the filter.
fn have_all(histories: &[Arc<StoredHistory>], filter: &TopicFilter) -> bool {
    let mut definitions = histories.iter().map(|history| &history.definition);
    let widest = definitions.find(|definition| {
        is_covered(filter, std::slice::from_ref(&definition.filter)) && !is_covered(filter, &definition.skip)
    });
    widest.is_some_and(|definition| {
        definition
            .skip
            .iter()
            .filter_map(|skipped| meet(skipped, filter))
            .all(|part| have_all(histories, &part))
    })
}

/// The place of the next change of `journal` in a heap, with its index `at`. An error comes first.
fn front_of(
    journal: &mut Peekable<impl Iterator<Item = Result<JournalChange, StoreError>>>,
    at: usize,
) -> Option<Reverse<(Option<MessagePosition>, usize)>> {
    let position = journal.peek()?.as_ref().ok().map(|change| change.stamp.position);
    Some(Reverse((position, at)))
}

impl Past {
    /// The present state.
    #[must_use]
    pub const fn now(&self) -> &StateSnapshot {
        &self.snapshot
    }

    /// Whether the filters also match topics without a history.
    #[must_use]
    pub const fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// The latest horizon.
    #[must_use]
    pub fn horizon(&self) -> Horizon {
        let horizons = self.histories.iter().map(|history| Horizon {
            revision: history.horizon(),
            time_us: history.horizon_us,
        });
        horizons.max().unwrap_or_default()
    }

    /// The history of `topic`.
    #[must_use]
    pub fn history_of(&self, topic: &TopicName) -> Option<&History> {
        let at = self.filters.find(&self.histories, |stored| &stored.history, topic)?;
        Some(&self.histories[at].history)
    }

    /// Checks that all changes after `position` are kept.
    ///
    /// # Errors
    /// Some changes were trimmed, or the state has not reached `position`.
    pub fn check(&self, position: MessagePosition) -> Result<(), HistoryError> {
        let (horizon, revision) = (self.horizon(), position.revision);
        let mut gaps = self.histories.iter().flat_map(|history| &history.gaps);
        match gaps.find(|gap| gap.after < revision && revision < gap.through) {
            _ if revision > self.snapshot.revision => Err(HistoryError::Future(self.snapshot.revision)),
            _ if self.histories.iter().any(|history| position < history.trimmed_through) => {
                Err(HistoryError::TooOld(horizon))
            }
            Some(gap) => Err(HistoryError::Lost(horizon, gap.after)),
            None => Ok(()),
        }
    }

    /// A revision at which the topics were as at the log time `time_us`: the one before their next change.
    ///
    /// # Errors
    /// The time is before the horizon, or the store cannot be read.
    pub fn revision_at(&self, time_us: u64) -> Result<u64, HistoryError> {
        let horizon = self.horizon();
        if time_us < horizon.time_us {
            return Err(HistoryError::TooOld(horizon));
        }
        let mut found = self.snapshot.revision;
        for history in &self.histories {
            // No change up to `low` is later than the time, and none is between `high` and `found`.
            let (mut low, mut high) = (horizon.revision, found);
            while low < high {
                let middle = low.midpoint(high);
                match self
                    .journal(history, MessagePosition::end_of(middle))
                    .next()
                    .transpose()?
                {
                    Some(change) if change.committed_at_us <= time_us => low = change.stamp.position.revision,
                    later => {
                        high = middle;
                        found = later.map_or(found, |change| found.min(change.stamp.position.revision - 1));
                    }
                }
            }
        }
        Ok(found)
    }

    pub(super) fn journal(
        &self,
        history: &StoredHistory,
        after: MessagePosition,
    ) -> impl Iterator<Item = Result<JournalChange, StoreError>> {
        // Most of many histories have no new change for a feed, and need no search.
        let rows = (after < MessagePosition::end_of(history.changed_through)).then(|| {
            let (lower, upper) = journal_range(history.id, after);
            self.snapshot.store.range(&lower, Some(&upper), Direction::Ascending)
        });
        let pages = rows
            .into_iter()
            .flatten()
            .map(|row| row.and_then(|(key, value)| parse_page(&key, &value).map_err(damaged)));
        pages.flat_map(move |page| {
            let error = page.as_ref().err().cloned();
            let later = page
                .into_iter()
                .flatten()
                .filter(move |change| change.stamp.position > after);
            let dated = later.map(move |change| JournalChange {
                committed_at_us: history.time_of(&change),
                ..change
            });
            dated.map(Ok).chain(error.map(Err))
        })
    }

    /// The next changes after `position`, which must pass [`check`](Self::check): at most `rows_max`, and about `bytes_max` bytes of the
    /// wanted ones. Empty only at the end.
    ///
    /// # Errors
    /// The store cannot be read, or is damaged.
    pub fn changes_after(
        &self,
        position: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
        is_wanted: impl Fn(&TopicName) -> bool,
    ) -> Result<Vec<JournalEntry>, StoreError> {
        let mut journals: Vec<_> = self
            .histories
            .iter()
            .map(|history| (history, self.journal(history, position).peekable()))
            .collect();
        let fronts = journals.iter_mut().enumerate();
        let mut fronts = BinaryHeap::from_iter(fronts.filter_map(|(at, (_, journal))| front_of(journal, at)));
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while entries.len() < rows_max
            && bytes < bytes_max
            && let Some(Reverse((_, at))) = fronts.pop()
            && let (history, journal) = &mut journals[at]
            && let Some(change) = journal.next().transpose()?
        {
            fronts.extend(front_of(journal, at));
            let version = (history.keeps(&change.topic, change.stamp.position.revision) && is_wanted(&change.topic))
                .then(|| self.version_of(history, &change))
                .transpose()?;
            bytes += version.as_ref().map_or(0, Version::bytes);
            entries.push(JournalEntry { change, version });
        }
        Ok(entries)
    }

    fn version_of(&self, history: &History, change: &JournalChange) -> Result<Version, StoreError> {
        if let Some(stored) = self.snapshot.versions().get(history, &change.topic, change.stamp)? {
            return Ok(stored);
        }
        let current = self
            .snapshot
            .get(&change.topic)?
            .map(Version::current)
            .filter(|version| version.stamp == change.stamp);
        current.ok_or_else(|| StoreError(format!("a value of {:?} is missing from its history", change.topic)))
    }

    /// The visible versions of `topic` within `stamps`, among them its `current` record.
    pub fn versions<'a>(
        &'a self,
        topic: &TopicName,
        current: Option<TopicRecord>,
        stamps: Range<Stamp>,
        direction: Direction,
    ) -> impl Iterator<Item = Result<Version, StoreError>> + use<'a> {
        let history = self.history_of(topic);
        let hidden_through = history.map(|history| history.hidden_through(topic));
        let mut current = current
            .map(Version::current)
            .filter(|version| history.is_some() && stamps.contains(&version.stamp));
        let stored = history.map(|history| self.snapshot.versions().of_topic(history, topic, stamps, direction));
        let mut stored = stored
            .into_iter()
            .flatten()
            .filter(move |row| {
                !row.as_ref()
                    .is_ok_and(|version| Some(version.stored_at()) <= hidden_through)
            })
            .peekable();
        std::iter::from_fn(move || {
            let is_next = |version: &mut Version| !matches!(stored.peek(), Some(Ok(next)) if (next.stamp < version.stamp) == (direction == Direction::Ascending));
            current.take_if(is_next).map(Ok).or_else(|| stored.next())
        })
    }

    /// Whether `topic`, which holds no value, was deleted after `revision`. That is not before the horizon.
    ///
    /// # Errors
    /// The store cannot be read, or is damaged.
    pub fn was_deleted_after(&self, topic: &TopicName, revision: u64) -> Result<bool, StoreError> {
        match self.snapshot.tombstone(topic)? {
            Some(tombstone) => Ok(tombstone.revision > revision),
            None if self.snapshot.compacted_revision <= revision => Ok(false),
            None => {
                let mut versions = self.versions(topic, None, Stamp::default()..Stamp::END, Direction::Descending);
                let later = versions.find(|row| {
                    !row.as_ref()
                        .is_ok_and(|version| version.is_late || version.stored_at() <= revision)
                });
                Ok(later.transpose()?.is_some())
            }
        }
    }
}
