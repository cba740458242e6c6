//! Routes the messages of a connection to its sources, and holds them until those have acknowledged them.
//!
//! A source that is paused or blocked gets its messages when it returns, while the sinks go on. Beyond a bound, its messages are
//! discarded without an acknowledgement, so the broker sends them again on the next connection.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use banyan_budget::{JobBuffer, JobMemory};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_mqtt::{Packet, QoS};
use banyan_service::jobs::links::LinkName;
use tokio::time::Instant;

use super::loop_detection::plain_filters;
use super::plan::Plan;
use super::wire::Incoming;

/// The messages that are held for one source if the budget of jobs has room, bytes.
const HELD_BYTES_MAX: usize = 4 << 20;
/// The memory of a message apart from its topic, properties and payload, bytes.
const MESSAGE_BYTES: usize = 512;
/// The time for which the other links wait for a source whose inbox is full.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone)]
struct Held {
    message: Incoming,
    packet_id: Option<u16>,
    bytes: usize,
    /// Its place among the messages of the connection.
    number: u64,
    at: Instant,
}

struct Inbox {
    filters: Vec<TopicFilter>,
    waiting: VecDeque<Held>,
    /// The messages that the source has taken, and not acknowledged.
    taken: VecDeque<Held>,
    buffer: JobBuffer,
    /// Whether a message was discarded. So are all later ones, which keeps the order.
    has_missed: bool,
    /// When the source has last taken a message; `None` while it does not use the connection.
    active_at: Option<Instant>,
}

#[derive(Default)]
pub(super) struct Inboxes {
    memory: JobMemory,
    inboxes: BTreeMap<LinkName, Inbox>,
    /// The number of messages that have arrived.
    pub(super) count: u64,
    /// The number of sources that have yet to acknowledge each packet identifier.
    unsettled: BTreeMap<u16, usize>,
    /// The filters of the sources that have the identifier, and cannot share the connection.
    foreign: Vec<TopicFilter>,
    /// The filters of removed sources.
    abandoned: Vec<TopicFilter>,
    /// Whether a message was discarded that belongs to no inbox.
    has_missed: bool,
    /// The messages that no source needs, and that are not acknowledged yet.
    pub(super) unwanted: Vec<(u16, QoS)>,
}

impl Held {
    fn qos(&self) -> QoS {
        match &self.message {
            Incoming::Packet(Packet::Publish(publish)) => publish.qos,
            Incoming::Unreadable { qos, .. } => *qos,
            Incoming::Packet(_) => QoS::AtMostOnce,
        }
    }

    /// The message with the rest of its expiry; `None` if it has expired here.
    fn aged(&self) -> Option<Incoming> {
        let (mut message, held_s) = (self.message.clone(), self.at.elapsed().as_secs() as u32);
        if let Incoming::Packet(Packet::Publish(publish)) = &mut message
            && let Some(left_s) = publish.message_expiry_s.as_mut().filter(|_| held_s > 0)
        {
            *left_s = left_s.checked_sub(held_s).filter(|left_s| *left_s > 0)?;
        }
        Some(message)
    }
}

impl Inbox {
    fn bytes_max(&self) -> usize {
        HELD_BYTES_MAX.min(self.buffer.room())
    }

    fn release(&mut self, held: &Held) {
        self.buffer.set(self.buffer.bytes() - held.bytes);
    }
}

impl Inboxes {
    pub(super) fn new(memory: JobMemory) -> Self {
        Self {
            memory,
            ..Self::default()
        }
    }

    pub(super) fn adopt(&mut self, plan: &Plan, abandoned: &[String]) {
        let has_left = |name: &LinkName| !plan.members.contains(name);
        for name in Vec::from_iter(self.inboxes.keys().filter(|name| has_left(name)).cloned()) {
            let Some(inbox) = self.inboxes.remove(&name) else {
                continue;
            };
            if plan.sources.contains_key(&name) {
                self.has_missed = true;
            } else {
                inbox
                    .taken
                    .iter()
                    .chain(&inbox.waiting)
                    .for_each(|held| self.give_up(held));
            }
        }
        (self.abandoned, self.foreign) = (plain_filters(abandoned), Vec::new());
        for (name, texts) in &plan.sources {
            let filters = match has_left(name) {
                true => &mut self.foreign,
                false => {
                    let new = Inbox {
                        filters: Vec::new(),
                        waiting: VecDeque::new(),
                        taken: VecDeque::new(),
                        buffer: self.memory.buffer(),
                        has_missed: self.has_missed,
                        active_at: None,
                    };
                    &mut self.inboxes.entry(name.clone()).or_insert(new).filters
                }
            };
            for filter in plain_filters(texts) {
                if !filters.contains(&filter) {
                    filters.push(filter);
                }
            }
        }
    }

    pub(super) fn unsubscribe(&mut self, name: &LinkName, texts: &[String]) {
        if let Some(inbox) = self.inboxes.get_mut(name) {
            let former = plain_filters(texts);
            inbox.filters.retain(|filter| !former.contains(filter));
        }
    }

    /// Records whether the source uses the connection. It gets its unacknowledged messages again.
    pub(super) fn set_active(&mut self, name: &LinkName, is_active: bool) {
        if let Some(inbox) = self.inboxes.get_mut(name) {
            inbox.active_at = is_active.then(Instant::now);
            // Their commit may have taken effect, and only a message with DUP is compared with those that the source has had.
            for held in &mut inbox.taken {
                if let Incoming::Packet(Packet::Publish(publish)) = &mut held.message {
                    publish.dup = true;
                }
            }
            inbox.taken.append(&mut inbox.waiting);
            inbox.waiting = std::mem::take(&mut inbox.taken);
            // A source that is away must not hold the memory for large messages.
            while !is_active
                && inbox.buffer.bytes() > inbox.buffer.room()
                && let Some(held) = inbox.waiting.pop_back()
            {
                inbox.release(&held);
                inbox.has_missed = true;
            }
        }
    }

    /// Takes a PUBLISH of the broker. `is_urgent`: a link waits for an answer.
    pub(super) fn put(&mut self, message: Incoming, is_urgent: bool) {
        let (topic, packet_id, bytes) = match &message {
            Incoming::Packet(Packet::Publish(publish)) => (
                publish.topic.clone(),
                publish.packet_id,
                publish.metadata.as_bytes().len() + publish.payload.len(),
            ),
            Incoming::Unreadable { topic, packet_id, .. } => (topic.clone().into(), *packet_id, 0),
            Incoming::Packet(_) => return,
        };
        // A broker of 3.1.1 may repeat a message on the same connection.
        if packet_id.is_some_and(|packet_id| self.unsettled.contains_key(&packet_id)) {
            return;
        }
        let held = Held {
            message,
            packet_id,
            bytes: MESSAGE_BYTES + topic.len() + bytes,
            number: self.count,
            at: Instant::now(),
        };
        self.count += 1;
        let (is_gap, topic) = (topic.starts_with(b"$SYS/gap"), TopicName::from_utf8(topic).ok());
        let matches = |filters: &[TopicFilter]| {
            let topic = topic.as_ref();
            is_gap || topic.is_some_and(|topic| filters.iter().any(|filter| filter.matches(topic)))
        };
        let has_owner = self.inboxes.values().any(|inbox| matches(&inbox.filters));
        if !has_owner && (self.inboxes.is_empty() || matches(&self.foreign)) {
            self.has_missed = true;
            return;
        }
        if !has_owner && matches(&self.abandoned) {
            return self.unwanted.extend(packet_id.map(|packet_id| (packet_id, held.qos())));
        }
        // The first source reports a message that none has subscribed to.
        let inboxes = self.inboxes.values_mut().enumerate();
        for (_, inbox) in inboxes.filter(|(at, inbox)| if has_owner { matches(&inbox.filters) } else { *at == 0 }) {
            if let Some(packet_id) = packet_id {
                *self.unsettled.entry(packet_id).or_default() += 1;
            } else if inbox.active_at.is_none() {
                // As for a client that is not connected.
                continue;
            }
            let bytes = inbox.buffer.bytes() + held.bytes;
            // For a source that is reading, the connection waits instead, unless other links need it.
            inbox.has_missed |= match inbox.active_at {
                Some(at) => at.elapsed() >= PATIENCE && is_urgent && inbox.buffer.bytes() >= inbox.bytes_max(),
                None => inbox.buffer.bytes() >= HELD_BYTES_MAX || bytes > inbox.buffer.room(),
            };
            if !inbox.has_missed {
                inbox.buffer.set(bytes);
                inbox.waiting.push_back(held.clone());
            }
        }
    }

    /// The next message for a source among the first `count` ones.
    pub(super) fn take(&mut self, name: &LinkName, count: u64) -> Option<Incoming> {
        loop {
            let inbox = self.inboxes.get_mut(name)?;
            inbox.waiting.front().filter(|held| held.number < count)?;
            let held = inbox.waiting.pop_front()?;
            inbox.active_at = Some(Instant::now());
            match held.aged() {
                Some(message) if held.packet_id.is_some() => {
                    inbox.taken.push_back(held);
                    return Some(message);
                }
                Some(message) => {
                    inbox.release(&held);
                    return Some(message);
                }
                None => {
                    inbox.release(&held);
                    self.give_up(&held);
                }
            }
        }
    }

    /// Records the acknowledgement of a source. Returns whether the broker may have it.
    pub(super) fn acknowledge(&mut self, name: &LinkName, packet_id: u16) -> bool {
        let Some(inbox) = self.inboxes.get_mut(name) else {
            return false;
        };
        let at = inbox.taken.iter().position(|held| held.packet_id == Some(packet_id));
        let Some(held) = at.and_then(|at| inbox.taken.remove(at)) else {
            return false;
        };
        inbox.release(&held);
        self.settle(packet_id)
    }

    fn give_up(&mut self, held: &Held) {
        let settled = held.packet_id.filter(|packet_id| self.settle(*packet_id));
        self.unwanted.extend(settled.map(|packet_id| (packet_id, held.qos())));
    }

    fn settle(&mut self, packet_id: u16) -> bool {
        let count = self.unsettled.remove(&packet_id).unwrap_or(1) - 1;
        if count > 0 {
            self.unsettled.insert(packet_id, count);
        }
        count == 0
    }

    pub(super) fn has_missed(&self, name: &LinkName) -> bool {
        self.inboxes.get(name).is_some_and(|inbox| inbox.has_missed)
    }

    pub(super) fn has_waiting(&self, name: &LinkName) -> bool {
        self.inboxes.get(name).is_some_and(|inbox| !inbox.waiting.is_empty())
    }

    /// Whether a source has acknowledged all that is held, and gets its further messages only on a new connection.
    pub(super) fn need_new_connection(&self) -> bool {
        let is_due = |inbox: &Inbox| inbox.has_missed && inbox.buffer.bytes() == 0 && inbox.active_at.is_some();
        self.inboxes.values().any(is_due)
    }

    /// Whether reading must wait for a source. `is_urgent`: a link waits for an answer.
    pub(super) fn are_full(&self, is_urgent: bool) -> bool {
        let is_worth_waiting = |at: Instant| !is_urgent || at.elapsed() < PATIENCE;
        let mut full = self
            .inboxes
            .values()
            .filter(|inbox| inbox.buffer.bytes() >= inbox.bytes_max());
        full.any(|inbox| !inbox.has_missed && inbox.active_at.is_some_and(is_worth_waiting))
    }
}
