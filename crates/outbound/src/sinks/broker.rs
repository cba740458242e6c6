//! Publishes batches to another broker. Its acknowledgements confirm a batch.
//!
//! Another Banyan gets each value with its timestamp, and each message with a rising number, so that a repetition has no second
//! effect. A number that has been refused or overtaken cannot be used again, so the rest of that batch is sent without numbers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_api::url::BrokerUrl;
use banyan_core::control::{self, Control, ControlNames, PropertyCarrier, SEQUENCE};
use banyan_core::metadata::Metadata;
use banyan_core::timestamp::format_timestamp_us;
use banyan_core::topic::TopicName;
use banyan_mqtt::codec::encoded_len;
use banyan_mqtt::packet::{Ack, Publish};
use banyan_mqtt::{Packet, ProtocolVersion, QoS, ReasonCode};
use banyan_service::feeds::Message;
use banyan_service::local_node::NodeHandle;
use banyan_service::sinks::{Item, ItemKey, Secrets, SinkDefinition};
use banyan_service::sources::PUBLISHER_PREFIX;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use xxhash_rust::xxh3::xxh3_64;

use super::Permitted;
use super::target::{Blame, TargetError};
use crate::link::loop_detection::{self, LinkTopics, Marks};
use crate::link::{End, Endpoint, Incoming, Session, SessionKind, client_id_of, explained};

/// The messages in flight with 3.1.1, where a broker cannot state its limit. AWS IoT accepts no more.
const V3_WINDOW: u16 = 100;

/// Another Banyan remembers the outcomes of a writer's last 32 numbers. Among this many writers, each has far fewer in one batch. Only
/// one batch is ever repeated, so a number without an outcome has never taken effect.
const WRITER_COUNT: u64 = 64;

pub(super) struct Broker {
    node: NodeHandle,
    endpoint: Endpoint,
    own: LinkTopics,
    sink_id: String,
    /// The lock only makes the runner `Sync`.
    session: Mutex<Option<Session>>,
    /// The acknowledged items of batches that have failed. They are not sent again.
    acknowledged: BTreeSet<ItemKey>,
    /// Messages up to this one have no number.
    pub(super) refused_through: Option<ItemKey>,
    /// How the broker has ended the last connection, if another client may be the cause.
    pub(super) end: Option<End>,
    /// The earliest time for the next message, if there is a rate.
    next_at: Instant,
}

/// The state of one batch.
#[derive(Default)]
struct Flight<'a> {
    /// By packet identifier.
    unacknowledged: BTreeMap<u16, &'a Item>,
    /// The first refusal; nothing is sent after it.
    refusal: Option<TargetError>,
    /// The topics of refused messages. Later ones of these topics are sent again, behind the refused one.
    refused_topics: BTreeSet<&'a TopicName>,
    awaits_pong: bool,
}

impl Broker {
    pub(super) fn new(
        node: &NodeHandle,
        permitted: &Permitted,
        name: &str,
        definition: &SinkDefinition,
        secrets: Secrets,
    ) -> Result<Self, String> {
        let settings = &definition.settings;
        let url = BrokerUrl::parse(&settings.to).map_err(|advice| format!("to: {advice}"))?;
        if settings.table.is_some() || settings.single || !settings.headers.is_empty() {
            return Err("table, single and headers have no effect with a broker; omit them".to_owned());
        }
        let link = settings.mqtt.clone().unwrap_or_default();
        let client_id = link.client_id.clone().unwrap_or_else(|| client_id_of(&definition.id));
        let endpoint = Endpoint::new(
            node,
            permitted,
            url.clone(),
            (&link, settings.ca.as_deref()),
            client_id,
            secrets,
        )?;
        let broker = Self {
            node: Arc::clone(node),
            own: LinkTopics {
                name: name.to_owned(),
                broker: url,
                filters: endpoint.renaming.filters(&settings.filters)?,
                is_v3: link.version == Some(MqttVersion::V3),
            },
            endpoint,
            sink_id: definition.id.clone(),
            session: Mutex::default(),
            acknowledged: BTreeSet::new(),
            refused_through: None,
            end: None,
            next_at: Instant::now(),
        };
        broker.refuse_loops().map(|()| broker)
    }

    fn refuse_loops(&self) -> Result<(), String> {
        loop_detection::subscribers(&self.node).try_for_each(|source| loop_detection::refuse_loops(&self.own, &source))
    }

    /// The time between two messages that the setting `rate` demands.
    pub(super) fn spacing(&self) -> Duration {
        self.endpoint
            .settings
            .rate
            .map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.get())
    }

    /// Without a message for the broker, it sends a ping. If it is cancelled, the connection ends.
    pub(super) async fn send(&mut self, previous: ItemKey, items: &[Item]) -> Result<(), TargetError> {
        self.acknowledged.retain(|key| *key > previous);
        let mut session = match self.session.get_mut().take() {
            Some(mut session) => {
                let checked = session.check_idle();
                self.end = session.end;
                checked.map_err(|error| TargetError::new(format!("{error}; check the log of the broker")))?;
                session
            }
            None => self.connect().await.map_err(TargetError::new)?,
        };
        let mut flight = Flight::default();
        let sent = self.publish_all(&mut session, items, &mut flight).await;
        if flight.refusal.is_some() {
            self.refused_through = self.refused_through.max(items.iter().rev().find_map(|item| item.key));
        }
        // A broker of 3.1.1 can refuse a message only by closing the connection.
        self.end = session.end.filter(|end| *end == End::TakenOver || items.is_empty());
        sent.map_err(|error| {
            TargetError::new(format!("{error}; check the log of the broker")).blaming(Blame::Unknown)
        })?;
        *self.session.get_mut() = Some(session);
        flight.refusal.map_or(Ok(()), Err)
    }

    async fn connect(&mut self) -> Result<Session, String> {
        let session = self.endpoint.connect(SessionKind::Clean).await?;
        self.own.is_v3 = session.version == ProtocolVersion::V3;
        self.refuse_loops().map(|()| session)
    }

    async fn publish_all<'a>(
        &mut self,
        session: &mut Session,
        items: &'a [Item],
        flight: &mut Flight<'a>,
    ) -> Result<(), String> {
        let window = match session.version {
            ProtocolVersion::V3 => V3_WINDOW,
            ProtocolVersion::V5 => session.ack.receive_maximum.unwrap_or(u16::MAX),
        };
        let is_of_source = |message: &Message| message.publisher().starts_with(PUBLISHER_PREFIX.as_bytes());
        let from_there = match items.iter().filter_map(Item::message).any(is_of_source) {
            true => loop_detection::publishers_from(&self.node, &self.endpoint.url),
            false => Vec::new(),
        };
        let mut needs_ping = true;
        for (packet_id, item) in (1..).zip(items) {
            let is_due = |message: &&Message| {
                item.key.is_none_or(|key| !self.acknowledged.contains(&key))
                    && !from_there.iter().any(|publisher| publisher == message.publisher())
            };
            let Some(message) = item.message().filter(is_due) else {
                continue;
            };
            while flight.unacknowledged.len() >= window.into() {
                self.receive(session, flight).await?;
            }
            match self.publish_of(session, item, message, packet_id) {
                _ if flight.refusal.is_some() => break,
                Ok(None) => {}
                Ok(Some(publish)) => {
                    self.pace(session).await?;
                    needs_ping = publish.packet_id.is_none();
                    flight
                        .unacknowledged
                        .extend(publish.packet_id.map(|packet_id| (packet_id, item)));
                    session.queue(&Packet::Publish(Box::new(publish)));
                }
                Err(reason) => flight.refusal = Some(TargetError::new(reason).blaming(Blame::Content)),
            }
        }
        // The answer shows that the broker has read the messages of QoS 0 before it.
        if needs_ping {
            session.queue(&Packet::PingReq);
            flight.awaits_pong = true;
        }
        while flight.awaits_pong || !flight.unacknowledged.is_empty() {
            self.receive(session, flight).await?;
        }
        Ok(())
    }

    async fn pace(&mut self, session: &mut Session) -> Result<(), String> {
        if !self.spacing().is_zero() {
            let now = Instant::now();
            if self.next_at > now {
                session.flush().await?;
                sleep_until(self.next_at).await;
            }
            // The timer is coarse, so the messages of one tick may catch up.
            self.next_at = self
                .next_at
                .max(now.checked_sub(Duration::from_millis(5)).unwrap_or(now))
                + self.spacing();
        }
        Ok(())
    }

    /// Sends the queued packets, and handles the next answers.
    async fn receive<'a>(&mut self, session: &mut Session, flight: &mut Flight<'a>) -> Result<(), String> {
        session.flush().await?;
        session.fill().await?;
        while let Some(incoming) = session.take()? {
            match incoming {
                Incoming::Packet(Packet::PingResp) => flight.awaits_pong = false,
                Incoming::Packet(Packet::PubAck(ack)) => {
                    let item = flight.unacknowledged.remove(&ack.packet_id);
                    let (item, message) = item
                        .zip(item.and_then(Item::message))
                        .ok_or("the broker has acknowledged no message of this sink")?;
                    if let Some(refusal) = refusal_of(&ack, session.peer.is_some()) {
                        flight.refusal.get_or_insert(refusal);
                        flight.refused_topics.insert(message.topic());
                    } else if !flight.refused_topics.contains(message.topic()) {
                        self.acknowledged.extend(item.key);
                    }
                }
                _ => return Err("the broker has sent a packet that this sink has not requested".to_owned()),
            }
        }
        Ok(())
    }

    /// `None` if the message has passed that broker, or has left this cluster before.
    fn publish_of(
        &self,
        session: &Session,
        item: &Item,
        message: &Message,
        packet_id: u16,
    ) -> Result<Option<Publish>, String> {
        let time_us = item.time_us().filter(|_| message.retain());
        let marks = Marks::of(message.metadata(), message.payload(), time_us);
        if marks.contain(self.node.cluster_id()) || session.peer.is_some_and(|peer| marks.contain(peer)) {
            return Ok(None);
        }
        let topic = self.endpoint.renaming.rename(message.topic().as_str());
        if topic.is_empty() {
            return Err("strip leaves no level of the topic; add a prefix, or skip the item".to_owned());
        }
        // Only Banyan can tell that a late write is not the latest value.
        let retain = message.retain()
            && !self.endpoint.settings.clear_retain
            && session.ack.retain_available != Some(false)
            && (!item.is_late || session.peer.is_some());
        // A message without a key is sent at most once.
        let has_ack = item.key.is_some() && session.ack.maximum_qos != Some(0);
        let left_us = message
            .expires_at_us()
            .map(|at_us| at_us.saturating_sub(self.node.log_time_us()));
        let publish = Publish {
            dup: false,
            qos: if has_ack { QoS::AtLeastOnce } else { QoS::AtMostOnce },
            retain,
            topic: topic.into(),
            packet_id: has_ack.then_some(packet_id),
            message_expiry_s: left_us.map(|left_us| left_us.div_ceil(1_000_000).clamp(1, u32::MAX.into()) as u32),
            topic_alias: None,
            subscription_ids: Vec::new(),
            metadata: match session.version {
                ProtocolVersion::V3 => Metadata::empty(),
                ProtocolVersion::V5 => self.metadata_of(session, item, message, &marks, time_us.filter(|_| retain))?,
            },
            payload: message.payload().clone(),
        };
        let bytes = session.ack.maximum_packet_size.map(|max| {
            (
                max,
                encoded_len(&Packet::Publish(Box::new(publish.clone())), session.version),
            )
        });
        match bytes.filter(|(max, bytes)| *bytes > *max as usize) {
            Some((max, bytes)) => Err(format!(
                "the packet has {bytes} bytes, and the broker accepts {max}; raise its limit, or skip the item"
            )),
            None => Ok(Some(publish)),
        }
    }

    fn metadata_of(
        &self,
        session: &Session,
        item: &Item,
        message: &Message,
        marks: &Marks,
        time_us: Option<u64>,
    ) -> Result<Metadata, String> {
        let own = self.node.cluster_id();
        let written = if session.peer.is_some() {
            // Stored properties are data, also if they have the name of a control property.
            let is_control = |name: &str| match ControlNames::default().meaning(name) {
                Some(Control::Timestamp) => name != Control::Timestamp.name(),
                Some(control) => control.is_condition() || matches!(control, Control::WriteId | Control::Sequence),
                None => false,
            } || control::check_name(name, PropertyCarrier::Event).is_err();
            let number = item
                .key
                .filter(|key| Some(*key) > self.refused_through)
                .map(|key| self.number_of(key));
            let time = time_us.map(format_timestamp_us);
            let further = [("banyan-timestamp", time.as_deref()), (SEQUENCE, number.as_deref())];
            let further = Vec::from_iter(further.into_iter().filter_map(|(name, value)| Some((name, value?))));
            marks.write(
                &message.metadata().without_user_properties(is_control),
                own,
                time_us,
                &further,
            )
        } else {
            marks.write(message.metadata(), own, None, &[])
        };
        written.map_err(|error| format!("the message has no room for the properties of a link: {error}; skip the item"))
    }

    /// The value of `banyan-sequence`. The writer has the parts of the key for which the number has no room.
    fn number_of(&self, key: ItemKey) -> String {
        let number = ((key.revision & 0x7FFF_FFFF) << 32 | u64::from(key.ordinal)) + 1;
        let writer = format!(
            "{}{}-{}-{}-{}",
            self.sink_id,
            self.node.cluster_id(),
            key.pass,
            key.revision >> 31,
            xxh3_64(&number.to_be_bytes()) % WRITER_COUNT
        );
        format!("{:016x}:{number}", xxh3_64(writer.as_bytes()))
    }
}

fn refusal_of(ack: &Ack, is_banyan: bool) -> Option<TargetError> {
    let text = ack.reason_string.as_deref();
    let is_answer = |start| is_banyan && text.is_some_and(|text| text.starts_with(start));
    let (advice, blame) = match ack.reason {
        // A repetition differs from its original in the remaining time of its expiry.
        reason if !reason.is_failure() || is_answer("sequence-reused") => return None,
        _ if is_answer("sequence-overtaken") => ("it is sent again", Blame::Connection),
        // Any other message would be refused too.
        ReasonCode::QuotaExceeded => ("make room there, or lower --rate", Blame::Connection),
        _ => ("make it accept the message, or skip that", Blame::Content),
    };
    Some(
        TargetError::new(format!(
            "the broker refuses a message: {}; {advice}",
            explained(ack.reason, text)
        ))
        .blaming(blame),
    )
}
