//! The subscriber, and the rules for everything it receives.

use std::collections::{BTreeMap, VecDeque};

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Ack, Packet, Publish, QoS, RetainHandling, Subscribe, SubscribeFilter};
use bytes::Bytes;

use super::{Name, PUBLISHERS, RECEIVE_MAXIMUM, Wire};

/// A message received under a packet identifier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Held {
    name: Name,
    qos: QoS,
    /// Position of its first arrival among all messages.
    at: usize,
}

pub struct Subscriber {
    pub wire: Wire,
    is_subscribed: bool,
    /// Every message, as often as it arrived as new, in order of first arrival.
    received: Vec<Name>,
    times: BTreeMap<Name, usize>,
    /// The last message of each publisher, separately for QoS 0 and the others.
    last: BTreeMap<(usize, bool), u32>,
    /// Not acknowledged: QoS 1 without PUBACK, QoS 2 without PUBREL. Kept across connections.
    unacknowledged: BTreeMap<u16, Held>,
    /// The last message of each packet identifier: acknowledged, but the acknowledgement may have been lost.
    former: BTreeMap<u16, Held>,
    /// Sent on this connection, with an incomplete exchange.
    window: BTreeMap<u16, Name>,
    /// First-arrival position of the message that was resent last on this connection.
    again_at: Option<usize>,
    /// Number of messages resent with their packet identifiers.
    again_count: usize,
    /// Acknowledgements that the client has yet to send.
    owed: VecDeque<Packet>,
}

impl std::fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "received {:?}, not acknowledged {:?}",
            self.received, self.unacknowledged
        )
    }
}

impl Subscriber {
    pub fn new(wire: Wire) -> Self {
        Self {
            wire,
            is_subscribed: false,
            received: Vec::new(),
            times: BTreeMap::new(),
            last: BTreeMap::new(),
            unacknowledged: BTreeMap::new(),
            former: BTreeMap::new(),
            window: BTreeMap::new(),
            again_at: None,
            again_count: 0,
            owed: VecDeque::new(),
        }
    }

    /// Starts a new connection.
    pub fn begin(&mut self) {
        self.window.clear();
        self.owed.clear();
        self.again_at = None;
    }

    /// Whether it is subscribed, and has no acknowledgement left to send.
    pub fn is_done(&self) -> bool {
        self.is_subscribed && self.owed.is_empty() && self.window.is_empty() && self.unacknowledged.is_empty()
    }

    /// Sends up to `count` acknowledgements, in the order of their messages.
    pub fn acknowledge(&mut self, count: usize) -> Vec<Packet> {
        let packets: Vec<Packet> = self.owed.drain(..count.min(self.owed.len())).collect();
        for packet in &packets {
            match packet {
                Packet::PubAck(ack) => {
                    self.unacknowledged.remove(&ack.packet_id);
                    self.window.remove(&ack.packet_id);
                }
                Packet::PubComp(ack) => drop(self.window.remove(&ack.packet_id)),
                _ => {}
            }
        }
        packets
    }

    /// Handles received packets.
    pub fn read(&mut self, answers: &mut Vec<Packet>) {
        while let Some(packet) = self.wire.read() {
            match packet {
                Packet::ConnAck(connack) if connack.reason == ReasonCode::Success => {
                    assert!(!std::mem::replace(&mut self.wire.is_connected, true));
                    assert!(connack.session_present || !self.wire.has_session, "the session is gone");
                    self.wire.has_session = true;
                    if !self.is_subscribed {
                        answers.push(subscribe());
                    }
                }
                // The command was too late: the client retries.
                Packet::ConnAck(_) | Packet::Disconnect(_) => {
                    assert!(self.wire.inbox.is_empty(), "a packet after the end");
                    return self.wire.forget();
                }
                Packet::SubAck(suback) => {
                    assert_eq!(suback.reasons, [ReasonCode::GrantedQoS2]);
                    self.is_subscribed = true;
                }
                Packet::Publish(publish) => self.publish(&publish),
                Packet::PubRel(ack) => {
                    let held = self.unacknowledged.remove(&ack.packet_id);
                    assert!(held.is_none_or(|held| held.qos == QoS::ExactlyOnce));
                    self.owed.push_back(Packet::PubComp(of(ack.packet_id)));
                }
                other => panic!("{other:?} for a subscriber"),
            }
        }
    }

    fn publish(&mut self, publish: &Publish) {
        let name = name_of(&publish.payload);
        let Some(packet_id) = publish.packet_id else {
            return self.note_new(name, QoS::AtMostOnce);
        };
        let twice = self.window.insert(packet_id, name);
        assert_eq!(twice, None, "{packet_id} was sent twice on a connection");
        assert!(self.window.len() <= usize::from(RECEIVE_MAXIMUM), "{:?}", self.window);

        let is_it = |held: &&Held| held.name == name && held.qos == publish.qos;
        let unacknowledged = self.unacknowledged.get(&packet_id);
        if let Some(held) = unacknowledged {
            // The report of a displaced connection may be lost, and with it the knowledge that a message of QoS 1 was sent.
            let is_marked = publish.dup || publish.qos == QoS::AtLeastOnce;
            assert!(is_marked && is_it(&held), "{publish:?} instead of {held:?}");
        }
        // A released QoS 2 message is never resent; at QoS 1 the acknowledgement may have been lost.
        let again = match publish.qos {
            QoS::ExactlyOnce => unacknowledged,
            _ => self.former.get(&packet_id).filter(is_it),
        };
        let at = match again.map(|held| held.at) {
            Some(at) => {
                assert!(
                    self.again_at.is_none_or(|last| last < at),
                    "{publish:?} was resent out of order"
                );
                self.again_at = Some(at);
                self.again_count += 1;
                at
            }
            None => {
                let at = self.received.len();
                self.note_new(name, publish.qos);
                at
            }
        };
        let qos = publish.qos;
        let held = Held { name, qos, at };
        self.unacknowledged.insert(packet_id, held);
        self.former.insert(packet_id, held);
        self.owed.push_back(match publish.qos {
            QoS::ExactlyOnce => Packet::PubRec(of(packet_id)),
            _ => Packet::PubAck(of(packet_id)),
        });
    }

    /// Records a message that arrived as new.
    fn note_new(&mut self, name: Name, qos: QoS) {
        let (publisher, number) = name;
        let times = self.times.entry(name).or_default();
        *times += 1;
        self.received.push(name);
        if *times > 1 {
            // At QoS 1 the publisher may have resent it: then it is another message in the log.
            assert_eq!(qos, QoS::AtLeastOnce, "{name:?} twice");
            return;
        }
        let last = self.last.entry((publisher, qos == QoS::AtMostOnce)).or_default();
        assert!(*last < number, "{name:?} after {last}");
        *last = number;
    }

    /// Number of messages that arrived as new.
    pub fn received_count(&self) -> usize {
        self.received.len()
    }

    /// Number of resent messages.
    pub fn again_count(&self) -> usize {
        self.again_count
    }

    /// How often a message arrived as new.
    pub fn times(&self, name: Name) -> usize {
        self.times.get(&name).copied().unwrap_or_default()
    }
}

fn subscribe() -> Packet {
    Packet::Subscribe(Box::new(Subscribe {
        packet_id: 1,
        subscription_id: None,
        user_properties: Vec::new(),
        filters: vec![SubscribeFilter {
            filter: Bytes::from_static(b"t/+"),
            qos: QoS::ExactlyOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::DoNotSend,
        }],
    }))
}

fn of(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}

fn name_of(payload: &[u8]) -> Name {
    let text = std::str::from_utf8(payload).expect("text");
    let (publisher, number) = text.split_once(' ').expect("two numbers");
    let publisher = publisher.parse().expect("a number");
    assert!(PUBLISHERS.contains(&publisher));
    (publisher, number.parse().expect("a number"))
}
