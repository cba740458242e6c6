//! The topics that match the filters of a command: first those that were [found](Found) before, then those of a scan.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Topics;
use crate::command::{Found, ListStep};
use crate::keyspace::plan::FilterPlan;
use crate::keyspace::remaining::Remaining;
use crate::keyspace::topic::topic_of_stored;
use crate::keyspace::{Scan, Selection, TopicRecord, topic_key};
use crate::position::MessagePosition;
use crate::state::StateSnapshot;
use crate::state::rows::{Rows, TopicKey};
use crate::state::snapshot::PositionReader;
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// A search is not used after more changes than this: examining them would take longer than most scans.
const CHANGES_SINCE_MAX: usize = 250_000;
/// Topics that a scan reads at a time, at most, and their size.
const CHUNK_TOPICS: usize = 256;
const CHUNK_BYTES: usize = 1024 * 1024;
/// Topics whose notes are loaded into the processor's cache together.
const PRELOADED_TOPICS: usize = 64;

/// The filters of a command, with the order and the start of its matches.
#[derive(Debug, Clone)]
pub struct Search {
    filters: Vec<TopicFilter>,
    after: Option<TopicName>,
    direction: Direction,
}

impl Search {
    /// The topics of `filter` after the topic `after`, in key order.
    #[must_use]
    pub fn ascending(filter: &TopicFilter, after: Option<TopicName>) -> Self {
        Self {
            filters: vec![filter.clone()],
            after,
            direction: Direction::Ascending,
        }
    }

    /// The topics of a list in a transaction.
    #[must_use]
    pub fn of_list(list: &ListStep) -> Self {
        Self {
            filters: list.filters.clone(),
            after: list.after.clone(),
            direction: list.direction,
        }
    }

    /// Reads these topics in `snapshot`.
    #[must_use]
    pub fn scan(&self, snapshot: &StateSnapshot) -> Scan {
        self.scan_by_range(snapshot).with_names(snapshot.names(false))
    }

    /// As [`scan`](Self::scan), without the index of names.
    #[must_use]
    pub fn scan_by_range(&self, snapshot: &StateSnapshot) -> Scan {
        self.scan_rows(Arc::new(snapshot.store.clone()))
    }

    fn scan_rows(&self, rows: Arc<dyn StoreSnapshot>) -> Scan {
        let all = Selection::Range {
            prefix: None,
            start: None,
            end: None,
        };
        let scan = match &self.after {
            Some(after) => Scan::resume_after(rows, all, self.direction, after),
            None => Scan::new(rows, all, self.direction),
        };
        scan.among(&self.filters)
    }

    fn remaining_after(&self, topic: Option<&TopicName>) -> Remaining {
        let mut remaining = Remaining::all(self.direction);
        topic.inspect(|topic| remaining.pass(&topic_key(topic)));
        remaining
    }
}

/// A topic that matches, with its record if that was read. Otherwise it may hold no value.
pub(super) type Match = (TopicName, Option<TopicRecord>);

/// The matches of a [`Search`], in its order.
pub(in crate::state) struct Matches {
    ready: VecDeque<Match>,
    /// The search for those that follow; `None` if there are none.
    rest: Option<Search>,
    scan: Option<Scan>,
}

impl Matches {
    /// `found` is the result of `search` in the state of `reader`, or in an earlier one.
    pub(in crate::state) fn new(
        mut search: Search,
        found: Option<&Found>,
        reader: &PositionReader<'_>,
    ) -> Result<Self, StoreError> {
        let (mut ready, mut is_complete) = (VecDeque::new(), false);
        if let Some(found) = found
            && let Some(topics) = update(&search, found, reader)?
        {
            search.after = topics.last().cloned().or(search.after);
            ready = topics.into_iter().map(|topic| (topic, None)).collect();
            is_complete = found.is_complete;
        }
        Ok(Self {
            ready,
            rest: (!is_complete).then_some(search),
            scan: None,
        })
    }

    /// The next one, of about `wanted`. `open` is called once, if a scan is needed.
    pub(in crate::state) fn next(
        &mut self,
        wanted: usize,
        mut open: impl FnMut(&Search) -> Scan,
    ) -> Result<Option<Match>, StoreError> {
        while self.ready.is_empty()
            && let Some(rest) = &self.rest
        {
            let (scan, mut rows) = (self.scan.get_or_insert_with(|| open(rest)), Vec::new());
            if !scan.next_chunk(wanted.clamp(1, CHUNK_TOPICS), CHUNK_BYTES, &mut rows)? {
                self.rest = None;
            }
            self.ready
                .extend(rows.into_iter().map(|(topic, record)| (topic, Some(record))));
        }
        Ok(self.ready.pop_front())
    }
}

/// The topics of `found`, and the matches among them that have changed since, in order. `None` if too much has changed.
fn update(search: &Search, found: &Found, reader: &PositionReader<'_>) -> Result<Option<Vec<TopicName>>, StoreError> {
    let plans: Vec<_> = search.filters.iter().map(FilterPlan::new).collect();
    let matches = |stored: &[u8]| plans.iter().any(|plan| plan.matches(stored));
    let mut topics = found.topics.clone();
    let first = MessagePosition::first_of(found.revision.saturating_add(1));
    for (count, change) in reader.index_between(first, MessagePosition::END).enumerate() {
        let (_, stored) = change?;
        if count == CHANGES_SINCE_MAX {
            return Ok(None);
        }
        topics.extend(matches(&stored).then(|| topic_of_stored(&stored)).flatten());
    }
    let wanted = search.remaining_after(search.after.as_ref());
    let unsearched = search.remaining_after(found.topics.last());
    let mut topics: Vec<_> = topics.into_iter().map(|topic| (topic_key(&topic), topic)).collect();
    topics.retain(|(key, _)| {
        matches(&key[1..]) && wanted.contains(key) && (found.is_complete || !unsearched.contains(key))
    });
    topics.sort_by(|(one, _), (other, _)| one.cmp(other));
    topics.dedup();
    if search.direction == Direction::Descending {
        topics.reverse();
    }
    Ok(Some(topics.into_iter().map(|(_, topic)| topic).collect()))
}

impl Rows {
    /// The matches of `search` in the current state.
    pub(in crate::state) fn matches(&self, search: Search, found: Option<&Found>) -> Result<Matches, StoreError> {
        self.read_positions(|reader| Matches::new(search, found, reader))
    }
}

impl Topics {
    /// The next of `matches`. Only topics that it has returned may have changed meanwhile.
    pub(in crate::state) fn next_match(
        &self,
        rows: &mut Rows,
        matches: &mut Matches,
        wanted: usize,
    ) -> Result<Option<Match>, StoreError> {
        if matches.ready.len().is_multiple_of(PRELOADED_TOPICS) {
            let next = matches.ready.iter().take(PRELOADED_TOPICS);
            rows.layer()
                .preload(next.map(|(topic, _)| TopicKey::of(topic).hash).collect());
        }
        matches.next(wanted, |search| {
            let snapshot = Arc::new(rows.sorted_snapshot());
            search.scan_rows(snapshot.clone()).with_names(self.names_in(&snapshot))
        })
    }
}
