//! Positions of recent changes by filter, for readers of the state's change index.
//!
//! Such a reader sleeps until a change matches its filters, and skips the changes that do not. A watch contains no
//! changes itself, and a reader that is further behind than its watch reaches scans the index. Readers with the same
//! filters share one watch, so the dispatcher's work per change does not grow with their number.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use banyan_consensus::changes::{ChangeBatch, is_event};
use banyan_core::position::MessagePosition;
use banyan_core::state::Upcoming;
use banyan_core::topic::{FilterTrie, TopicFilter};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::message::position_of;

/// Number of positions that a watch keeps.
const POSITIONS_MAX: usize = 256;

/// Whether a watch includes events, and its filters; `None`: all topics, also those that `#` does not match.
type Filters = (bool, Option<Vec<TopicFilter>>);

/// All watches of a node.
#[derive(Default)]
pub struct Watches(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    ids: BTreeMap<Filters, u64>,
    trie: FilterTrie<u64, ()>,
    matches: BTreeMap<u64, Matches>,
    last_id: u64,
    /// Changes up to this revision were matched.
    revision: u64,
}

/// The recent matches of one set of filters.
struct Matches {
    /// Invariant: ascending, and contains every match after `complete_after`.
    positions: VecDeque<MessagePosition>,
    complete_after: MessagePosition,
    changed: Arc<Notify>,
    readers: usize,
    has_events: bool,
}

impl Matches {
    fn push(&mut self, position: MessagePosition) {
        // Several filters may match one change.
        if self.positions.back() == Some(&position) {
            return;
        }
        if self.positions.len() == POSITIONS_MAX
            && let Some(oldest) = self.positions.pop_front()
        {
            self.complete_after = oldest;
        }
        self.positions.push_back(position);
        self.changed.notify_waiters();
    }
}

impl Watches {
    /// Watches the topics that match one of `filters`; `None`: all topics.
    #[must_use]
    pub fn watch(&self, filters: Option<&[TopicFilter]>) -> ChangeWatch {
        self.open((false, filters.map(<[_]>::to_vec)))
    }

    /// As [`watch`](Self::watch), and also the events in the log.
    #[must_use]
    pub fn watch_messages(&self, filters: &[TopicFilter]) -> ChangeWatch {
        self.open((true, Some(filters.to_vec())))
    }

    fn open(&self, filters: Filters) -> ChangeWatch {
        let inner = &mut *self.0.lock();
        let id = *inner.ids.entry(filters.clone()).or_insert_with(|| {
            inner.last_id += 1;
            for filter in filters.1.iter().flatten() {
                inner.trie.insert(filter, inner.last_id, ());
            }
            inner.last_id
        });
        let matches = inner.matches.entry(id).or_insert_with(|| Matches {
            positions: VecDeque::new(),
            complete_after: MessagePosition::end_of(inner.revision),
            changed: Arc::default(),
            readers: 0,
            has_events: filters.0,
        });
        matches.readers += 1;
        ChangeWatch {
            watches: Arc::clone(&self.0),
            changed: Arc::clone(&matches.changed),
            filters,
            id,
        }
    }

    /// Matches the changes of one log entry.
    pub(crate) fn dispatch(&self, batch: &ChangeBatch) {
        let inner = &mut *self.0.lock();
        inner.revision = batch.revision;
        // Those that include events come last.
        let Some(((has_events, _), _)) = inner.ids.last_key_value() else {
            return;
        };
        let of_all_topics = inner.ids.get(&(false, None));
        for change in batch.changes.iter().filter(|change| *has_events || !is_event(change)) {
            let mut push = |id: &u64| {
                if let Some(matches) = inner.matches.get_mut(id)
                    && (matches.has_events || !is_event(change))
                {
                    matches.push(position_of(change));
                }
            };
            of_all_topics.into_iter().for_each(&mut push);
            inner.trie.for_each_match(&change.topic, &mut |id, ()| push(id));
        }
    }

    /// Records that the changes up to `revision` cannot be matched, and wakes all readers.
    pub(crate) fn skip_through(&self, revision: u64) {
        let mut inner = self.0.lock();
        inner.revision = revision;
        for matches in inner.matches.values_mut() {
            matches.positions.clear();
            matches.complete_after = MessagePosition::end_of(revision);
            matches.changed.notify_waiters();
        }
    }
}

/// One reader's share of a watch.
pub struct ChangeWatch {
    watches: Arc<Mutex<Inner>>,
    changed: Arc<Notify>,
    filters: Filters,
    id: u64,
}

impl ChangeWatch {
    /// The changes after `position`; `None` if the watch does not reach back so far.
    #[must_use]
    pub fn after(&self, position: MessagePosition) -> Option<Upcoming> {
        let inner = self.watches.lock();
        let matches = inner.matches.get(&self.id)?;
        let next = matches.positions.partition_point(|matched| *matched <= position);
        (position >= matches.complete_after).then(|| Upcoming {
            skip_through: match matches.positions.get(next) {
                Some(matched) => matched.previous(),
                None => MessagePosition::end_of(inner.revision),
            },
            count: matches.positions.len() - next,
        })
    }

    /// Completes when a change after `position` may match.
    pub async fn changed_after(&self, position: MessagePosition) {
        loop {
            // Before the check, so that no notification is missed.
            let changed = self.changed.notified();
            if self.after(position).is_none_or(|upcoming| upcoming.count > 0) {
                return;
            }
            changed.await;
        }
    }
}

impl Drop for ChangeWatch {
    fn drop(&mut self) {
        let mut inner = self.watches.lock();
        let Some(matches) = inner.matches.get_mut(&self.id) else {
            return;
        };
        matches.readers -= 1;
        if matches.readers == 0 {
            inner.matches.remove(&self.id);
            inner.ids.remove(&self.filters);
            for filter in self.filters.1.iter().flatten() {
                inner.trie.remove(filter, &self.id);
            }
        }
    }
}
