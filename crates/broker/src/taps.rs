//! Samples of the messages that this node dispatches, for observers without a session.
//!
//! A tap counts every matching message and keeps the first few of each period. Its reader never slows the dispatcher down.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_budget::JobBuffer;
use banyan_consensus::changes::ChangeBatch;
use banyan_core::command::Event;
use banyan_core::topic::{FilterTrie, TopicFilter, TopicName};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::Message;

/// Size of unread messages from which a sample only counts, bytes.
const QUEUE_BYTES_MAX: usize = 256 * 1024;

/// All taps of a node.
#[derive(Default)]
pub struct Taps(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    trie: FilterTrie<u64, ()>,
    queues: BTreeMap<u64, TapQueue>,
    last_id: u64,
    /// Number of the last offered message.
    offered: u64,
}

#[derive(Default)]
struct TapQueue {
    /// Messages up to this revision precede the tap.
    after_revision: u64,
    kept_max: u64,
    bytes_max: usize,
    counts: TapCounts,
    /// Number of the last counted message, which several filters may match.
    counted: u64,
    messages: Vec<Arc<Message>>,
    bytes: usize,
    /// For the tap of a sink.
    buffer: Option<JobBuffer>,
    filled: Arc<Notify>,
}

/// The counts of one period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TapCounts {
    /// Matching messages.
    pub seen: u64,
    /// Matching messages that were kept for the reader.
    pub kept: u64,
    /// Whether the dispatcher has skipped changes, which are not counted.
    pub is_partial: bool,
}

impl Inner {
    /// An event that is not in the log has no `revision`.
    fn offer(&mut self, topic: &TopicName, revision: Option<u64>, make: impl Fn() -> Message) {
        if self.queues.is_empty() {
            return;
        }
        self.offered += 1;
        let mut made = None;
        self.trie.for_each_match(topic, &mut |id, ()| {
            let Some(queue) = self.queues.get_mut(id) else { return };
            if queue.counted == self.offered || revision.is_some_and(|revision| revision <= queue.after_revision) {
                return;
            }
            queue.counted = self.offered;
            queue.counts.seen += 1;
            if queue.counts.kept < queue.kept_max && queue.bytes < queue.bytes_max {
                let message = made.get_or_insert_with(|| Arc::new(make().detach()));
                let bytes = queue.bytes + message.bytes();
                match &mut queue.buffer {
                    Some(buffer) if bytes > buffer.room() => return,
                    Some(buffer) => buffer.set(bytes),
                    None => {}
                }
                (queue.counts.kept, queue.bytes) = (queue.counts.kept + 1, bytes);
                queue.messages.push(Arc::clone(message));
                queue.filled.notify_one();
            }
        });
    }
}

impl Taps {
    /// Opens a tap for the messages after `after_revision` that match one of `filters`. It keeps `kept_max` per period.
    #[must_use]
    pub fn open(&self, filters: &[TopicFilter], after_revision: u64, kept_max: u64) -> Tap {
        let queue = TapQueue {
            after_revision,
            kept_max,
            bytes_max: QUEUE_BYTES_MAX,
            ..TapQueue::default()
        };
        self.add(filters, queue)
    }

    /// Opens a tap for the events that are not in the log. It keeps all of them until `bytes_max` are unread, or `buffer` is full.
    #[must_use]
    pub fn open_unlogged(&self, filters: &[TopicFilter], bytes_max: usize, buffer: JobBuffer) -> Tap {
        let queue = TapQueue {
            after_revision: u64::MAX,
            kept_max: u64::MAX,
            bytes_max,
            buffer: Some(buffer),
            ..TapQueue::default()
        };
        self.add(filters, queue)
    }

    fn add(&self, filters: &[TopicFilter], queue: TapQueue) -> Tap {
        let filled = Arc::clone(&queue.filled);
        let mut inner = self.0.lock();
        inner.last_id += 1;
        let id = inner.last_id;
        inner.queues.insert(id, queue);
        for filter in filters {
            inner.trie.insert(filter, id, ());
        }
        Tap {
            taps: Arc::clone(&self.0),
            filters: filters.to_vec(),
            filled,
            id,
        }
    }

    /// Offers the changes of one log entry.
    pub(crate) fn dispatch(&self, batch: &ChangeBatch) {
        let mut inner = self.0.lock();
        for change in &batch.changes {
            let make = || Message::of_change(change, batch.log_time_us);
            inner.offer(&change.topic, Some(change.revision), make);
        }
    }

    /// Offers an event that is not in the log.
    pub(crate) fn dispatch_event(&self, event: &Event, received_at_us: u64, is_for_sinks: bool) {
        let make = || Message::of_event(event.clone(), received_at_us);
        // Only the taps of sinks exclude the last revision.
        let revision = (!is_for_sinks).then_some(u64::MAX);
        self.0.lock().offer(&event.topic, revision, make);
    }

    /// Records that the dispatcher has skipped changes.
    pub(crate) fn skip(&self) {
        for queue in self.0.lock().queues.values_mut() {
            queue.counts.is_partial = true;
        }
    }
}

/// An open tap.
pub struct Tap {
    taps: Arc<Mutex<Inner>>,
    filters: Vec<TopicFilter>,
    filled: Arc<Notify>,
    id: u64,
}

impl Tap {
    /// Completes when there may be messages to take.
    pub async fn filled(&self) {
        self.filled.notified().await;
    }

    /// Takes the kept messages. With `ends_period`, also takes the counts and begins the next period.
    #[must_use]
    pub fn take(&self, ends_period: bool) -> (Vec<Arc<Message>>, Option<TapCounts>) {
        let mut inner = self.taps.lock();
        let Some(queue) = inner.queues.get_mut(&self.id) else {
            return (Vec::new(), None);
        };
        queue.bytes = 0;
        queue.buffer.iter_mut().for_each(|buffer| buffer.set(0));
        let counts = ends_period.then(|| std::mem::take(&mut queue.counts));
        (std::mem::take(&mut queue.messages), counts)
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        let mut inner = self.taps.lock();
        inner.queues.remove(&self.id);
        for filter in &self.filters {
            inner.trie.remove(filter, &self.id);
        }
    }
}
