//! The state of a connection that several links use: it orders their packets, and routes those of the broker to their owners.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::LinkWill;
use banyan_budget::JobMemory;
use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Ack, ConnAck, Publish, UnsubAck, Unsubscribe};
use banyan_mqtt::{Packet, ProtocolVersion, QoS, codec};
use banyan_service::jobs::links::LinkName;
use bytes::BytesMut;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::inboxes::Inboxes;
use super::plan::Plan;
use super::requests::{Request, Requests};
use super::wire::{End, Ending, Incoming, explained};

/// The messages in flight with 3.1.1, where a broker cannot state its limit. AWS IoT accepts no more.
const V3_WINDOW: u16 = 100;
/// Leaves packet identifiers for subscriptions.
const WINDOW_MAX: u16 = 60_000;
/// The messages of sinks that may stand before an acknowledgement, bytes.
const OUTPUT_BYTES: usize = 16 * 1024;
/// Time for the links to finish their batches before the connection is replaced.
const RENEWAL_TIME: Duration = Duration::from_secs(5);

/// The error of a link whose connection is replaced. It is no failure, and the link connects again at once.
pub(crate) const RENEWED: &str =
    "the connection is replaced, because another link with this client identifier needs that";

/// A link that uses the connection.
pub(super) struct Member {
    pub(super) name: LinkName,
    /// Each with the number of messages that have arrived before it.
    pub(super) answers: VecDeque<(u64, Packet)>,
    pub(super) wake: Arc<Notify>,
}

type Queued = (Option<u64>, Packet);

pub(super) struct Exchange {
    version: ProtocolVersion,
    window: usize,
    pub(super) plan: Plan,
    pub(super) members: BTreeMap<u64, Member>,
    member_count: u64,
    pub(super) inboxes: Inboxes,
    pub(super) requests: Requests,
    /// The packets that need not wait for the messages of sinks.
    urgent: VecDeque<Queued>,
    /// The messages of sinks, and the pings that must follow them.
    ordered: VecDeque<Queued>,
    /// The number of bytes that were encoded.
    encoded: u64,
    /// Whether an urgent packet has yet to reach the system.
    pub(super) is_flushing: bool,
    /// When the connection ends, if it is being replaced.
    pub(super) renew_at: Option<Instant>,
    pub(super) ending: Option<Ending>,
}

/// The most messages that may await the broker's acknowledgement.
pub(crate) fn window_of(version: ProtocolVersion, ack: &ConnAck) -> u16 {
    match version {
        ProtocolVersion::V3 => V3_WINDOW,
        ProtocolVersion::V5 => ack.receive_maximum.unwrap_or(u16::MAX).min(WINDOW_MAX),
    }
}

impl Exchange {
    pub(super) fn new(plan: Plan, version: ProtocolVersion, ack: &ConnAck, memory: JobMemory) -> Self {
        let keep_alive_s = ack.server_keep_alive_s.filter(|seconds| *seconds > 0);
        let mut inboxes = Inboxes::new(memory);
        inboxes.adopt(&plan, &[]);
        Self {
            version,
            window: window_of(version, ack).into(),
            requests: Requests::new(keep_alive_s.unwrap_or(plan.terms.keep_alive_s)),
            plan,
            members: BTreeMap::new(),
            member_count: 0,
            inboxes,
            urgent: VecDeque::new(),
            ordered: VecDeque::new(),
            encoded: 0,
            is_flushing: false,
            renew_at: None,
            ending: None,
        }
    }

    /// Publishes the message that replaces the will.
    pub(super) fn announce(&mut self, will: &LinkWill, ack: &ConnAck) {
        let has_ack = ack.maximum_qos != Some(0);
        let birth = Publish {
            dup: false,
            qos: if has_ack { QoS::AtLeastOnce } else { QoS::AtMostOnce },
            retain: true,
            topic: will.topic.clone().into(),
            packet_id: has_ack.then_some(u16::MAX),
            message_expiry_s: None,
            topic_alias: None,
            subscription_ids: Vec::new(),
            metadata: Metadata::empty(),
            payload: will.birth_payload.clone().into(),
        };
        self.ordered.push_back((None, Packet::Publish(Box::new(birth))));
    }

    /// Follows a change of the links. `abandoned` has the subscriptions of removed sources.
    pub(super) fn adopt(&mut self, plan: Plan, abandoned: &[String]) {
        if plan.terms != self.plan.terms {
            return self.renew();
        }
        self.inboxes.adopt(&plan, abandoned);
        self.plan = plan;
        for filter in abandoned {
            let unsubscribe = Unsubscribe {
                packet_id: u16::MAX,
                user_properties: Vec::new(),
                filters: vec![filter.clone().into()],
            };
            self.urgent.push_back((None, Packet::Unsubscribe(unsubscribe)));
        }
    }

    pub(super) fn renew(&mut self) {
        self.renew_at.get_or_insert_with(|| Instant::now() + RENEWAL_TIME);
        self.wake_all();
    }

    pub(super) fn end(&mut self, ending: Ending) {
        self.ending.get_or_insert(ending);
        self.wake_all();
    }

    fn wake_all(&self) {
        self.members.values().for_each(|member| member.wake.notify_one());
    }

    /// Adds a member, in place of a former runner of the same link.
    pub(super) fn join(&mut self, name: &LinkName, wake: &Arc<Notify>) -> u64 {
        let former = self.members.iter().find(|(_, member)| member.name == *name);
        former.map(|(id, _)| *id).into_iter().for_each(|id| self.leave(id));
        self.inboxes.set_active(name, true);
        self.member_count += 1;
        let member = Member {
            name: name.clone(),
            answers: VecDeque::new(),
            wake: Arc::clone(wake),
        };
        self.members.insert(self.member_count, member);
        self.member_count
    }

    pub(super) fn leave(&mut self, id: u64) {
        if let Some(member) = self.members.remove(&id) {
            self.inboxes.set_active(&member.name, false);
            self.ordered.retain(|(owner, _)| *owner != Some(id));
            member.wake.notify_one();
        }
    }

    /// The end of the connection, as far as it concerns the member `id`. A broker also ends it to refuse the request of another link.
    pub(super) fn ending_for(&self, id: u64) -> Option<Ending> {
        let is_of_other = |request: &Request| request.member.is_some_and(|member| member != id);
        let ending = self.ending.clone()?;
        Some(
            match ending.end != Some(End::TakenOver) && self.requests.all().any(is_of_other) {
                true => ending.text.into(),
                false => ending,
            },
        )
    }

    /// Takes a packet of the member `id`.
    pub(super) fn queue(&mut self, id: u64, mut packet: Packet) {
        let Some(member) = self.members.get_mut(&id) else {
            return;
        };
        match &mut packet {
            Packet::Publish(_) | Packet::PingReq if !member.name.is_source() => {
                return self.ordered.push_back((Some(id), packet));
            }
            Packet::PubAck(ack) | Packet::PubRec(ack) if !self.inboxes.acknowledge(&member.name, ack.packet_id) => {
                return;
            }
            // The session has one subscription for all sources with the same filter.
            Packet::Unsubscribe(unsubscribe) => {
                let others = self.plan.sources.iter().filter(|(name, _)| **name != member.name);
                let needed = Vec::from_iter(others.flat_map(|(_, filters)| filters));
                for filter in needed {
                    if let Some(at) = unsubscribe.filters.iter().position(|own| own == filter.as_bytes()) {
                        unsubscribe.filters.remove(at);
                        self.inboxes.unsubscribe(&member.name, std::slice::from_ref(filter));
                    }
                }
                if unsubscribe.filters.is_empty() {
                    return member.push(
                        self.inboxes.count,
                        Packet::UnsubAck(UnsubAck {
                            packet_id: unsubscribe.packet_id,
                            ..UnsubAck::default()
                        }),
                    );
                }
            }
            _ => {}
        }
        self.is_flushing = true;
        self.urgent.push_back((Some(id), packet));
    }

    /// Encodes the packets that may be sent now. `is_written`: the system has all earlier bytes.
    pub(super) fn encode(&mut self, output: &mut BytesMut, is_written: bool) {
        if is_written && self.urgent.is_empty() && std::mem::take(&mut self.is_flushing) {
            self.wake_all();
        }
        for (packet_id, qos) in std::mem::take(&mut self.inboxes.unwanted) {
            let answer = if qos == QoS::ExactlyOnce {
                Packet::PubRec
            } else {
                Packet::PubAck
            };
            self.urgent.push_back((None, answer(ack_of(packet_id))));
        }
        while let Some(queued) = self.urgent.pop_front() {
            self.encode_one(queued, output);
        }
        while output.len() < OUTPUT_BYTES
            && self.requests.publish_count < self.window
            && let Some(queued) = self.ordered.pop_front()
        {
            self.encode_one(queued, output);
        }
    }

    fn encode_one(&mut self, (member, mut packet): Queued, output: &mut BytesMut) {
        let (mut filters, mut is_publish) = (Vec::new(), false);
        let packet_id = match &mut packet {
            Packet::Publish(publish) => {
                is_publish = true;
                publish.packet_id.as_mut()
            }
            Packet::Subscribe(subscribe) => Some(&mut subscribe.packet_id),
            Packet::Unsubscribe(unsubscribe) => {
                let texts = unsubscribe.filters.iter();
                filters.extend(texts.map(|text| String::from_utf8_lossy(text).into_owned()));
                Some(&mut unsubscribe.packet_id)
            }
            _ => None,
        };
        let ids = packet_id.map(|packet_id| {
            let wire_id = self.requests.free_id(*packet_id);
            (std::mem::replace(packet_id, wire_id), wire_id)
        });
        let before = output.len();
        codec::encode(&packet, self.version, output);
        self.encoded += (output.len() - before) as u64;
        if ids.is_some() || packet == Packet::PingReq {
            let request = Request {
                member,
                packet_id: ids.map_or(0, |(own, _)| own),
                is_publish,
                filters,
                end: self.encoded,
                at: Instant::now(),
            };
            self.requests.add(ids.map(|(_, wire_id)| wire_id), request);
        }
    }

    /// Whether the broker's packets must wait until a source has taken some.
    pub(super) fn is_full(&self) -> bool {
        self.inboxes.are_full(self.requests.publish_count > 0)
    }

    /// Passes a packet of the broker to its owner.
    pub(super) fn route(&mut self, incoming: Incoming) -> Result<(), String> {
        const UNREQUESTED: &str = "the broker has sent a packet that was not requested";
        let is_source = |member: &&mut Member| member.name.is_source();
        let mut packet = match incoming {
            Incoming::Packet(packet) if !matches!(packet, Packet::Publish(_)) => packet,
            message => {
                self.inboxes.put(message, self.requests.publish_count > 0);
                let sources = self.members.values_mut().filter(is_source);
                sources.for_each(|source| source.wake.notify_one());
                return Ok(());
            }
        };
        let packet_id = match &mut packet {
            Packet::PubAck(ack) => Some(&mut ack.packet_id),
            Packet::SubAck(ack) => Some(&mut ack.packet_id),
            Packet::UnsubAck(ack) => Some(&mut ack.packet_id),
            Packet::PingResp => None,
            // A PUBREL has no topic. Its message is committed, so any source can answer it, or none.
            Packet::PubRel(ack) => {
                match self.members.values_mut().find(is_source) {
                    Some(source) => source.push(self.inboxes.count, packet),
                    None => self.urgent.push_back((None, Packet::PubComp(ack_of(ack.packet_id)))),
                }
                return Ok(());
            }
            _ => return Err(UNREQUESTED.to_owned()),
        };
        let Some(request) = self.requests.answer(packet_id.as_deref().copied()) else {
            return packet_id.map_or(Ok(()), |_| Err(UNREQUESTED.to_owned()));
        };
        packet_id.into_iter().for_each(|id| *id = request.packet_id);
        match (request.member.map(|id| self.members.get_mut(&id)), &packet) {
            // The answer would show a source that it has all earlier messages.
            (Some(Some(member)), Packet::PingResp) if self.inboxes.has_missed(&member.name) => {}
            (Some(Some(member)), _) => {
                self.inboxes.unsubscribe(&member.name, &request.filters);
                member.push(self.inboxes.count, packet);
            }
            (None, Packet::PubAck(ack)) if ack.reason.is_failure() => {
                let reason = explained(ack.reason, ack.reason_string.as_deref());
                tracing::warn!(reason, "broker refused the message that replaces the will of a link");
            }
            _ => {}
        }
        Ok(())
    }

    /// Pings if that is due.
    ///
    /// # Errors
    /// The connection must end.
    pub(super) fn tick(&mut self) -> Result<(), String> {
        if self.renew_at.is_some_and(|at| Instant::now() >= at) {
            return Err(RENEWED.to_owned());
        }
        if self.is_full() {
            self.requests.read_at = Instant::now();
        }
        self.requests.check()?;
        if self.requests.take_ping() {
            self.urgent.push_back((None, Packet::PingReq));
        }
        Ok(())
    }
}

impl Member {
    fn push(&mut self, count: u64, answer: Packet) {
        self.answers.push_back((count, answer));
        self.wake.notify_one();
    }
}

fn ack_of(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}
