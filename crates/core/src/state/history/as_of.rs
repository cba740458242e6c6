//! The topics at an earlier revision, as a store on which lists, searches and rights work unchanged.
//!
//! That store has a row for each topic with a record or versions: the current record if that is old enough, else the version that held. If there
//! is none, the row is empty. So a scan bounds its work as usual, however many topics did not exist yet.

use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;

use super::gap_memo::GapMemo;
use super::past::{HistoryError, Past};
use crate::keyspace::history::{Stamp, Version, past_bound, topic_key_of_past};
use crate::keyspace::meta::StatePosition;
use crate::keyspace::plan::{FilterPlan, STEPS_BEFORE_SEEK};
use crate::keyspace::{TopicRecord, scan};
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::position::MessagePosition;
use crate::state::StateSnapshot;
use crate::state::snapshot::damaged;
use crate::store::{Direction, RangeIter, StoreError, StoreSnapshot};
use crate::topic::TopicName;

struct AsOf {
    past: Past,
    revision: u64,
    /// Nearly all values of that revision have a lower stamp; `None` if nothing has changed since.
    ceiling: Option<Stamp>,
    /// The keys of the records that histories may cover: `lower <= key < upper`, in order and disjoint.
    ranges: Vec<(Bytes, Bytes)>,
    records: GapMemo,
    versions: GapMemo,
}

impl Past {
    /// The topics with a history, as they were at `revision`. Only `revision`, `get` and the scans of the result are of that moment.
    ///
    /// # Errors
    /// As [`check`](Self::check), or the store cannot be read.
    pub fn as_of(&self, revision: u64) -> Result<StateSnapshot, HistoryError> {
        let position = MessagePosition::end_of(revision);
        self.check(position)?;
        let next_changes = self
            .histories
            .iter()
            .filter_map(|history| self.journal(history, position).next());
        let times: Vec<_> = next_changes
            .map(|read| read.map(|change| change.committed_at_us))
            .collect::<Result<_, _>>()?;
        let ceiling = times
            .iter()
            .min()
            .map(|time_us| Stamp::before(time_us.saturating_add(TIMESTAMP_AHEAD_MAX_US + 1)));
        let mut ranges: Vec<_> = self
            .histories
            .iter()
            .map(|history| FilterPlan::new(&history.definition.filter).range())
            .collect();
        ranges.sort();
        ranges.dedup_by(|(lower, upper), (_, end)| {
            let overlaps = *lower <= *end;
            if overlaps && *upper > *end {
                end.clone_from(upper);
            }
            overlaps
        });
        let earlier = AsOf {
            past: self.clone(),
            revision,
            ceiling,
            ranges,
            records: GapMemo::default(),
            versions: GapMemo::default(),
        };
        Ok(StateSnapshot {
            position: StatePosition {
                revision,
                ..self.snapshot.position
            },
            earlier: Some(Arc::new(earlier)),
            // Each topic of that moment has a record or a tombstone now, unless that was dropped.
            has_names: self.snapshot.has_names && self.snapshot.compacted_revision <= revision,
            ..self.snapshot.clone()
        })
    }

    /// The present state, whose scans also return each deleted topic that has versions, as an absent one.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn with_deleted(&self) -> Result<StateSnapshot, HistoryError> {
        let mut state = self.as_of(self.snapshot.revision)?;
        // Versions can outlast the tombstone of their topic, and so its name.
        state.has_names &= self.snapshot.compacted_revision == 0;
        Ok(state)
    }
}

impl StateSnapshot {
    /// Whether it is the result of [`Past::as_of`].
    #[must_use]
    pub const fn is_earlier(&self) -> bool {
        self.earlier.is_some()
    }
}

impl AsOf {
    /// The row of the topic with `key` and the record `current`. `find` returns its version of the revision.
    fn row(
        &self,
        key: &Bytes,
        current: Option<Bytes>,
        find: impl FnOnce(&TopicName) -> Result<Option<Version>, StoreError>,
    ) -> Result<Bytes, StoreError> {
        let topic = scan::topic(key)?;
        let current = current.map(TopicRecord::parse).transpose().map_err(damaged)?;
        let record = match (self.past.history_of(&topic), current) {
            (None, _) => None,
            (_, Some(record)) if record.revision() <= self.revision => Some(record),
            (Some(history), _) => find(&topic)?
                .filter(|version| version.stored_at() > history.erased_through(&topic))
                .and_then(|version| version.record().cloned()),
        };
        Ok(record.map(|record| record.as_bytes().clone()).unwrap_or_default())
    }

    fn held(&self, version: &Version) -> bool {
        version.revision() <= self.revision && version.replaced_by > Some(self.revision)
    }

    /// Searches from the ceiling down, and then up. The timestamps of replaced values grow with their revisions, unless a tombstone
    /// between them was dropped, or log time was set back.
    fn seek(&self, topic: &TopicName) -> Result<Option<Version>, StoreError> {
        let Some((ceiling, history)) = self.ceiling.zip(self.past.history_of(topic)) else {
            return Ok(None);
        };
        let (snapshot, is_ordered) = (&self.past.snapshot, history.unordered_through < history.horizon());
        for (stamps, direction) in [
            (Stamp::default()..ceiling, Direction::Descending),
            (ceiling..Stamp::END, Direction::Ascending),
        ] {
            for version in snapshot.versions().of_topic(history, topic, stamps, direction) {
                let version = version?;
                if self.held(&version) {
                    return Ok(Some(version));
                }
                let is_beyond = |replaced_by| match direction {
                    Direction::Descending => snapshot.compacted_revision < replaced_by && replaced_by <= self.revision,
                    Direction::Ascending => version.revision() > self.revision,
                };
                if is_ordered && version.replaced_by.is_some_and(is_beyond) {
                    break;
                }
            }
        }
        Ok(None)
    }

    fn versions(&self, lower: &[u8], upper: &[u8], direction: Direction) -> Peekable<RangeIter<'_>> {
        let rows: RangeIter<'_> = match lower < upper {
            true => self
                .versions
                .range(&past_bound(lower), &past_bound(upper), direction, |bounds| {
                    let histories = self.past.histories.iter().map(|stored| &stored.history);
                    self.past.snapshot.versions().range(histories, bounds, direction)
                }),
            false => Box::new(std::iter::empty()),
        };
        rows.peekable()
    }
}

impl StoreSnapshot for AsOf {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let current = self.past.snapshot.store.get(key)?;
        self.row(&Bytes::copy_from_slice(key), current, |topic| self.seek(topic))
            .map(Some)
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        let within =
            |(first, end): &(Bytes, Bytes)| (lower.max(first).to_vec(), upper.unwrap_or(end).min(end).to_vec());
        let mut ranges: Vec<_> = self
            .ranges
            .iter()
            .filter(|(first, end)| lower < &end[..] && upper.is_none_or(|upper| &first[..] < upper))
            .map(within)
            .filter(|(lower, upper)| lower < upper)
            .collect();
        if direction == Direction::Descending {
            ranges.reverse();
        }
        Box::new(ranges.into_iter().flat_map(move |(lower, upper)| {
            let mut merge = Merge {
                view: self,
                records: self
                    .records
                    .range(&lower, &upper, direction, |(from, to)| {
                        self.past.snapshot.store.range(from, Some(to), direction)
                    })
                    .peekable(),
                versions: self.versions(&lower, &upper, direction),
                lower,
                upper,
                direction,
            };
            std::iter::from_fn(move || merge.next_row().transpose())
        }))
    }

    fn may_block(&self) -> bool {
        true
    }
}

/// Reads records and versions side by side, topic by topic.
struct Merge<'a> {
    view: &'a AsOf,
    records: Peekable<RangeIter<'a>>,
    versions: Peekable<RangeIter<'a>>,
    lower: Vec<u8>,
    upper: Vec<u8>,
    direction: Direction,
}

impl Merge<'_> {
    fn next_row(&mut self) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let of_record = peek_key(&mut self.records)?.cloned();
        let keys = of_record
            .clone()
            .into_iter()
            .chain(peek_key(&mut self.versions)?.map(|key| topic_key_of_past(key).collect()));
        let first = if self.direction == Direction::Ascending {
            keys.min()
        } else {
            keys.max()
        };
        let Some(key) = first else { return Ok(None) };
        let current = self.records.next_if(|_| of_record.as_ref() == Some(&key)).transpose()?;
        let (held, has_more) = self.pass_versions(&key)?;
        let find = |topic: &TopicName| {
            if held.is_none() && has_more {
                self.view.seek(topic)
            } else {
                Ok(held)
            }
        };
        let row = self.view.row(&key, current.map(|(_, record)| record), find)?;
        Ok(Some((key, row)))
    }

    /// Moves beyond the versions of the topic with `key`. Returns the one that held, if it is among the first few, and whether others
    /// were skipped.
    fn pass_versions(&mut self, key: &[u8]) -> Result<(Option<Version>, bool), StoreError> {
        let is_other = |row: &Result<(Bytes, Bytes), _>| {
            row.as_ref()
                .is_ok_and(|(past, _)| topic_key_of_past(past).ne(key.iter().copied()))
        };
        let mut held = None;
        for _ in 0..STEPS_BEFORE_SEEK {
            let Some((past, value)) = self.versions.next_if(|row| !is_other(row)).transpose()? else {
                return Ok((held, false));
            };
            held = Some(Version::parse(&past, &value).map_err(damaged)?)
                .filter(|version| self.view.held(version))
                .or(held);
        }
        self.versions = match self.direction {
            Direction::Ascending => self.view.versions(&[key, &[0]].concat(), &self.upper, self.direction),
            Direction::Descending => self.view.versions(&self.lower, key, self.direction),
        };
        Ok((held, true))
    }
}

fn peek_key<'a>(rows: &'a mut Peekable<RangeIter<'_>>) -> Result<Option<&'a Bytes>, StoreError> {
    rows.peek()
        .map(|row| row.as_ref().map(|(key, _)| key).map_err(Clone::clone))
        .transpose()
}
