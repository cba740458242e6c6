//! Decides which messages a sink leaves out, and counts them. In doubt a message is sent.
//!
//! | the message | evidence |
//! |---|---|
//! | came from the broker, and a source would receive it again | its publisher, and the filters of the sources there |
//! | has passed this sink before | a mark of the sink |
//! | came from the other Banyan | a mark of its cluster id, and its answer that the mark is its own |

use std::collections::BTreeSet;

use banyan_core::publisher::SOURCE_PREFIX;
use banyan_core::topic::TopicName;
use banyan_mqtt::packet::Ack;
use banyan_service::jobs::sinks::{Item, ItemKey};
use banyan_service::read::feeds::Message;

use super::Broker;
use crate::link::Session;
use crate::link::loop_detection::{self, LinkTopics};
use crate::link::marks::Marks;

/// A message that has passed a sink this often, under other topics, is in a loop that renames it.
const PASSES_MAX: usize = 2;

/// The fate of one message.
pub(super) enum Passage {
    Send,
    /// It is sent with these ids of marks. The other Banyan refuses it if one of them is its own.
    Ask(String),
    LeaveOut,
}

/// The messages of the last request that were left out.
#[derive(Default)]
pub(in crate::sinks) struct LeftOut {
    keys: BTreeSet<ItemKey>,
    unlogged_count: u64,
    /// The sources at the broker's address, or that have received this sink's messages. It is read once for each request.
    sources: Option<Vec<LinkTopics>>,
    /// The ids that the other Banyan has confirmed as its own, each with the start of its node.
    of_peer: BTreeSet<(u64, u32)>,
}

impl LeftOut {
    /// Begins the request that follows `previous`.
    pub(super) fn begin(&mut self, previous: ItemKey) {
        self.keys.retain(|key| *key > previous);
        (self.unlogged_count, self.sources) = (0, None);
    }

    fn set(&mut self, item: &Item, is_left_out: bool) {
        match item.key {
            Some(key) if is_left_out => drop(self.keys.insert(key)),
            Some(key) => drop(self.keys.remove(&key)),
            None => self.unlogged_count += u64::from(is_left_out),
        }
    }

    /// Whether `ack` answers that `item` came from there. It then counts as left out.
    pub(super) fn take_answer(&mut self, session: &Session, item: &Item, ack: &Ack) -> bool {
        let id = ack
            .reason_string
            .as_deref()
            .and_then(|text| text.strip_prefix("came-from-here: "));
        let Some(own) = session.peer_start().zip(id.and_then(|id| id.parse().ok())) else {
            return false;
        };
        self.of_peer.retain(|(start, _)| *start == own.0);
        self.of_peer.insert(own);
        self.set(item, true);
        true
    }

    /// Whether `item` of the last request is in the log, and was left out.
    pub(in crate::sinks) fn contains(&self, item: &Item) -> bool {
        item.key.is_some_and(|key| self.keys.contains(&key))
    }

    /// The number of left-out messages of the last request that are not in the log.
    pub(in crate::sinks) const fn unlogged_count(&self) -> u64 {
        self.unlogged_count
    }
}

impl Broker {
    /// Decides about `message` of `item`, which would be sent to `topic`.
    pub(super) fn passage_of(
        &mut self,
        session: &Session,
        (item, message): (&Item, &Message),
        marks: &Marks,
        topic: &str,
    ) -> Passage {
        let source = message.publisher().strip_prefix(SOURCE_PREFIX.as_bytes());
        let passage = match source.is_some_and(|source| self.would_return(session, source, topic))
            || self.has_passed(marks, topic)
        {
            true => Passage::LeaveOut,
            // The topic of a message that a sink has brought differs from that of its mark only if a keep rule has copied it.
            false => self.passage_to_peer(
                session,
                item,
                marks,
                [topic, source.map_or(message.topic().as_str(), |_| topic)],
            ),
        };
        self.left_out.set(item, matches!(passage, Passage::LeaveOut));
        passage
    }

    /// Whether `source` subscribes to the topics among which this sink publishes, and any source there matches `topic`.
    fn would_return(&mut self, session: &Session, source: &[u8], topic: &str) -> bool {
        let (node, own) = (&self.node, &self.own);
        let sources = self.left_out.sources.get_or_insert_with(|| {
            let is_near = |source: &LinkTopics| source.broker.is_same(&own.broker) || source.hears(self.link_id);
            loop_detection::subscribers(node).filter(is_near).collect()
        });
        let Ok(topic) = TopicName::parse(topic) else {
            return false;
        };
        let would_return = |is_there: &dyn Fn(&LinkTopics) -> bool| {
            let there = || sources.iter().filter(|source| is_there(source));
            there().any(|other| other.name.as_bytes() == source)
                && there().any(|other| other.filters.iter().any(|filter| filter.matches(&topic)))
        };
        // The users of a Banyan share their topics. Another broker may give each account its own.
        if would_return(&|source| session.peer.is_some() || source.account == own.account || source.hears(self.link_id))
        {
            return true;
        }
        let is_looping = self.loops.found_at_us.is_some() && would_return(&|_| true);
        if is_looping {
            self.loops.note(node.log_time_us());
        }
        is_looping
    }

    fn has_passed(&mut self, marks: &Marks, topic: &str) -> bool {
        let cluster = self.node.cluster_id();
        let passes = Vec::from_iter(marks.short_of(cluster).filter(|mark| mark.link == self.link_id));
        if passes.len() >= PASSES_MAX {
            self.loops.note(self.node.log_time_us());
        }
        passes.len() >= PASSES_MAX || passes.iter().any(|mark| mark.has_topic(topic)) || marks.has_long(cluster)
    }

    fn passage_to_peer(&self, session: &Session, item: &Item, marks: &Marks, topics: [&str; 2]) -> Passage {
        let Some(peer) = session.peer else {
            return Passage::Send;
        };
        let of_peer = marks
            .short_of(peer)
            .filter(|mark| topics.iter().any(|topic| mark.has_topic(topic)));
        let ids = Vec::from_iter(of_peer.map(|mark| mark.link));
        if ids.is_empty() && !marks.has_long(peer) {
            return Passage::Send;
        }
        // An older Banyan cannot answer, and a message without a key gets no answer.
        match session
            .peer_start()
            .filter(|_| (item.key.is_some() || item.is_resent) && !ids.is_empty())
        {
            Some(start) if !ids.iter().any(|id| self.left_out.of_peer.contains(&(start, *id))) => {
                Passage::Ask(Vec::from_iter(ids.iter().map(u32::to_string)).join(","))
            }
            _ => Passage::LeaveOut,
        }
    }
}
