//! The priority queue of an origin: the order in which waiting commands are packed.
//!
//! Commands wait in the order of their arrival, which is also that of their deadlines, with two exceptions:
//!
//! - A *heavy* command, which writes or replaces a large value, waits in a queue of its own. So do the later commands that share
//!   an [`OrderingKey`] with one in that queue. All others overtake it, and it overtakes none. It gives way for half of its time at
//!   most, so that it does not time out for their sake.
//! - A busy subscriber has one `Progress` under way, and gets its next messages only after that. Behind the writes of thousands of
//!   publishers it would receive less, the more they publish. So it goes ahead, but never of a command of its own connection: a
//!   worker's acknowledgement must not take effect without the result that it has published before.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use banyan_consensus::Replica;
use banyan_core::command::{Operation, Step};
use banyan_core::limits::{BATCH_BYTES_TARGET, BATCH_COMMANDS_MAX};
use banyan_core::topic::TopicName;
use smallvec::SmallVec;
use tokio::task;
use tokio::time::Instant;

use crate::queued::Queued;

/// The *weight* of a command is the size of what it writes and replaces. From this weight on it is heavy, bytes.
const HEAVY_BYTES_MIN: usize = 8 * 1024;
/// No further heavy command is packed while this weight is in flight. A light one waits for no more than that, and the last one.
const WEIGHT_IN_FLIGHT_MAX: usize = 1024 * 1024;
/// While storage slows writers down, a command of this weight waits: apply would have to stop all writes for it.
const PATIENT_BYTES_MIN: usize = 512 * 1024;

/// The `Progress` commands that go ahead take half of each batch at most, on average, so that writes always advance. Bytes.
const OVERTAKING_BYTES_PER_BATCH: usize = BATCH_BYTES_TARGET / 2;
/// The most that they take at once: the members of a group get their messages from the same entry, and answer at the same time.
const OVERTAKING_BYTES_MAX: usize = 4 * OVERTAKING_BYTES_PER_BATCH;

/// The facts of this node's state that decide the order.
pub trait StateView: Send {
    /// See [`Replica::large_value_bytes`].
    fn value_bytes(&self, topic: &TopicName) -> usize;
    /// The fence of the client's current connection.
    fn fence_of(&self, client_id: &[u8]) -> Option<u64>;
    /// See [`Replica::is_storage_braking`].
    fn is_storage_braking(&self) -> bool;
}

impl StateView for Arc<Replica> {
    fn value_bytes(&self, topic: &TopicName) -> usize {
        self.large_value_bytes(topic)
    }

    fn fence_of(&self, client_id: &[u8]) -> Option<u64> {
        Replica::fence_of(self, client_id)
    }

    fn is_storage_braking(&self) -> bool {
        Replica::is_storage_braking(self)
    }
}

/// Commands that have one of these in common keep their order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum OrderingKey {
    /// The connection with this fence has sent the command, or is taken over by it.
    Connection(u64),
    /// The command has no connection, and this task has proposed it, as for the items of one request.
    Task(Option<task::Id>),
    /// The command publishes to this topic. A client of QoS 0 may have left long before its write is applied.
    Topic(TopicName),
}

/// The class of a command, which has its own queue. A batch takes from one class first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    Light,
    Heavy,
}

/// A command in the heavy queue.
struct Held {
    queued: Queued,
    weight: usize,
    keys: SmallVec<OrderingKey, 2>,
}

/// The commands that wait to be packed.
pub struct PriorityQueue {
    state_view: Box<dyn StateView>,
    light: VecDeque<Queued>,
    heavy: VecDeque<Held>,
    /// The ordering keys in the heavy queue, each with its number of commands.
    keys: BTreeMap<OrderingKey, usize>,
    /// Size of the commands that have gone ahead of others, less their share of the batches since.
    overtaking_bytes: usize,
    /// The class of the last batch.
    last: Class,
}

/// Visits the topic of each put, delete, patch or event of `operation`, and tells whether its value is replaced.
fn for_each_target(operation: &Operation, visit: &mut impl FnMut(&TopicName, bool)) {
    match operation {
        Operation::Put(put) => visit(&put.topic, true),
        Operation::Delete(delete) => visit(&delete.topic, true),
        Operation::Event(event) => visit(&event.topic, false),
        Operation::Attributed(attributed) => for_each_target(&attributed.message, visit),
        Operation::Transaction(transaction) => {
            for step in transaction.then.iter().chain(&transaction.otherwise) {
                match step {
                    Step::Write(write) => for_each_target(write, visit),
                    Step::Patch(patch) => visit(&patch.topic, true),
                    Step::Get(_) | Step::List(_) => {}
                }
            }
        }
        _ => {}
    }
}

impl PriorityQueue {
    pub fn new(state_view: Box<dyn StateView>) -> Self {
        Self {
            state_view,
            light: VecDeque::new(),
            heavy: VecDeque::new(),
            keys: BTreeMap::new(),
            overtaking_bytes: 0,
            last: Class::Light,
        }
    }

    pub fn count(&self) -> usize {
        self.light.len() + self.heavy.len()
    }

    pub fn push(&mut self, queued: Queued) {
        let operation = &queued.command.operation;
        let mut weight = operation.written_bytes();
        for_each_target(operation, &mut |topic, replaces| {
            weight += if replaces {
                self.state_view.value_bytes(topic)
            } else {
                0
            };
        });
        if weight < HEAVY_BYTES_MIN && self.heavy.is_empty() {
            return self.push_light(queued);
        }
        let mut keys: SmallVec<OrderingKey, 2> = SmallVec::from([queued
            .fence()
            .map_or(OrderingKey::Task(queued.task), OrderingKey::Connection)]);
        for_each_target(operation, &mut |topic, _| keys.push(OrderingKey::Topic(topic.clone())));
        if let Operation::Connect(connect) = operation {
            keys.extend(
                self.state_view
                    .fence_of(&connect.client_id)
                    .map(OrderingKey::Connection),
            );
        }
        if weight < HEAVY_BYTES_MIN && !keys.iter().any(|key| self.keys.contains_key(key)) {
            return self.push_light(queued);
        }
        for key in &keys {
            *self.keys.entry(key.clone()).or_default() += 1;
        }
        self.heavy.push_back(Held { queued, weight, keys });
    }

    fn push_light(&mut self, mut queued: Queued) {
        let has_room = self.overtaking_bytes < OVERTAKING_BYTES_MAX;
        let Some(bytes) = queued.overtaking_bytes().filter(|_| has_room) else {
            return self.light.push_back(queued);
        };
        let own = self.light.iter().rposition(|earlier| earlier.fence() == queued.fence());
        let place = own.map_or(0, |own| own + 1);
        if let Some(overtaken) = self.light.get(place) {
            queued.deadline = queued.deadline.min(overtaken.deadline);
            self.overtaking_bytes += bytes;
        }
        self.light.insert(place, queued);
    }

    /// Puts `returned` commands before all others. Their deadlines may become earlier, since the order of deadlines is that of the queues.
    pub fn push_first(&mut self, returned: VecDeque<Queued>) {
        for mut queued in returned.into_iter().rev() {
            let next = self
                .heavy
                .front()
                .map(|held| &held.queued)
                .into_iter()
                .chain(self.light.front());
            queued.deadline = next.fold(queued.deadline, |least, next| least.min(next.deadline));
            self.light.push_front(queued);
        }
    }

    /// Whether the first command of the heavy queue may be packed at `now`, with `weight` in flight.
    fn is_heavy_ready(&self, now: Instant, weight: usize) -> bool {
        self.heavy.front().is_some_and(|held| {
            let Queued { received, deadline, .. } = held.queued;
            let should_wait = weight >= WEIGHT_IN_FLIGHT_MAX
                || held.weight >= PATIENT_BYTES_MIN && self.state_view.is_storage_braking();
            let has_time = now < received + (deadline - received) / 2;
            !(should_wait && has_time) && self.light.front().is_none_or(|light| light.deadline > deadline)
        })
    }

    /// Chooses the class of the next batch; if both are ready, they take turns. Also returns the deadline of its first command.
    pub fn begin_batch(&mut self, now: Instant, weight_in_flight: usize) -> Option<(Class, Instant)> {
        let is_heavy =
            (self.light.is_empty() || self.last == Class::Light) && self.is_heavy_ready(now, weight_in_flight);
        let (class, first) = match is_heavy {
            true => (Class::Heavy, &self.heavy.front()?.queued),
            false => (Class::Light, self.light.front()?),
        };
        self.last = class;
        self.overtaking_bytes = self.overtaking_bytes.saturating_sub(OVERTAKING_BYTES_PER_BATCH);
        Some((class, first.deadline))
    }

    /// The approximate size of a batch from `class`, bytes.
    pub fn batch_bytes(&self, class: Class) -> usize {
        let light = self
            .light
            .iter()
            .take(BATCH_COMMANDS_MAX)
            .map(|queued| queued.reserved.bytes());
        match class {
            Class::Light => light.sum::<usize>().min(BATCH_BYTES_TARGET),
            Class::Heavy => BATCH_BYTES_TARGET,
        }
    }

    /// The next command for a batch of `class`, unless its deadline is after `latest`. Adds a heavy one to `weight_in_flight`.
    pub fn pop(&mut self, class: Class, now: Instant, latest: Instant, weight_in_flight: &mut usize) -> Option<Queued> {
        if class == Class::Heavy
            && self.is_heavy_ready(now, *weight_in_flight)
            && let Some(held) = self.heavy.pop_front_if(|held| held.queued.deadline <= latest)
        {
            *weight_in_flight += held.weight;
            return Some(self.release(held));
        }
        // Otherwise a trickle of heavy commands would take every second batch.
        self.light.pop_front_if(|queued| queued.deadline <= latest)
    }

    /// A command whose deadline has passed at `now`.
    pub fn pop_expired(&mut self, now: Instant) -> Option<Queued> {
        self.light.pop_front_if(|queued| queued.deadline <= now).or_else(|| {
            let held = self.heavy.pop_front_if(|held| held.queued.deadline <= now)?;
            Some(self.release(held))
        })
    }

    /// Removes all commands that `must_go`.
    pub fn take_all(&mut self, must_go: impl Fn(&Queued) -> bool) -> VecDeque<Queued> {
        let (mut taken, held): (VecDeque<_>, VecDeque<_>);
        (taken, self.light) = std::mem::take(&mut self.light).into_iter().partition(&must_go);
        (held, self.heavy) = std::mem::take(&mut self.heavy)
            .into_iter()
            .partition(|held| must_go(&held.queued));
        taken.extend(held.into_iter().map(|held| self.release(held)));
        taken
    }

    fn release(&mut self, Held { queued, keys, .. }: Held) -> Queued {
        for key in keys {
            if let Entry::Occupied(mut count) = self.keys.entry(key) {
                match count.get() {
                    1 => drop(count.remove()),
                    _ => *count.get_mut() -= 1,
                }
            }
        }
        queued
    }
}
