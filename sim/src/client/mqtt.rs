//! One MQTT 5 connection, packet by packet.
//!
//! Messages are published and received with QoS 1, unless a client manages a session and its identifiers itself. Every
//! connection requests annotations, so that acknowledgements and deliveries contain revisions.

use std::io;
use std::time::Duration;

use banyan_core::limits::RECEIVE_MAXIMUM;
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_mqtt::packet::{
    Ack, Connect, Disconnect, Packet, Publish, RetainHandling, SubAck, Subscribe, SubscribeFilter, UserProperties, Will,
};
use banyan_mqtt::{DecodeError, DecodeLimits, ProtocolVersion, QoS, ReasonCode, decode_as_client, encode};
use banyan_runtime::net::{BoxStream, Net};
use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::time::{Instant, timeout, timeout_at};

use super::Login;
use crate::history::{Answer, Call, Condition, Delivery, Serial, Time};

/// Buffer space reserved for one read.
const READ_BYTES: usize = 16 * 1024;

/// Reason why a connection failed or ended.
#[derive(Debug, thiserror::Error)]
pub enum MqttError {
    /// The stream failed.
    #[error("stream: {0}")]
    Io(#[from] io::Error),
    /// The node closed it without a DISCONNECT.
    #[error("closed by the node")]
    Closed,
    /// Nothing was received, or nothing could be sent, in time.
    #[error("no progress in time")]
    Timeout,
    /// CONNACK with an error code.
    #[error("CONNECT refused: {0}")]
    Refused(ReasonCode),
    /// DISCONNECT from the node.
    #[error("DISCONNECT: {0}")]
    Disconnected(ReasonCode),
    /// The received bytes are not MQTT.
    #[error("not MQTT: {0}")]
    Decode(#[from] DecodeError),
    /// A packet that is not allowed at this point.
    #[error("unexpected packet: {0}")]
    Unexpected(&'static str),
}

/// A retained message, or an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The topic.
    pub topic: String,
    /// Empty with `retain`: deletes the topic.
    pub payload: Vec<u8>,
    /// Whether it is state (retained) or an event.
    pub retain: bool,
    /// User property `timestamp`.
    pub timestamp_us: Option<u64>,
    /// User property `banyan-if-…`.
    pub condition: Condition,
    /// Message Expiry Interval.
    pub expiry_s: Option<u32>,
    /// The value of `banyan-sequence`.
    pub sequence: Option<String>,
}

/// Options of a SUBSCRIBE, beside its filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SubscribeOptions {
    /// Return only each topic's latest change after this revision.
    pub since: Option<u64>,
    /// Read the node's own state, without a round trip through the cluster.
    pub local: bool,
}

/// Options of CONNECT for a client that may have a will and a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionOptions {
    /// Clean Start.
    pub clean_start: bool,
    /// Session Expiry Interval, seconds.
    pub expiry_s: u32,
    /// The will.
    pub will: Option<Will>,
    /// Receive Maximum; `None`: the node's own.
    pub receive_maximum: Option<u16>,
}

/// An answer or message from the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Incoming {
    /// PUBACK.
    PubAck(Ack),
    /// PUBREC.
    PubRec(Ack),
    /// PUBREL.
    PubRel(Ack),
    /// PUBCOMP.
    PubComp(Ack),
    /// SUBACK.
    SubAck(SubAck),
    /// PUBLISH.
    Message(Box<Publish>),
    /// PINGRESP.
    PingResp,
}

/// One connection, after CONNACK.
pub struct MqttClient {
    reader: ReadHalf<BoxStream>,
    writer: WriteHalf<BoxStream>,
    received: BytesMut,
    unsent: BytesMut,
    last_packet_id: u16,
    receive_maximum: u16,
    accepts_numbers: bool,
}

impl MqttClient {
    /// Connects to `address` (`host:port`) with a clean session. `receive_maximum` is the number of messages that the
    /// node may have in flight to this client, `None` for the node's own maximum.
    ///
    /// # Errors
    /// [`MqttError::Refused`] if CONNACK contains an error; [`MqttError::Timeout`] after `deadline`; any other error if
    /// there is no CONNACK.
    pub async fn connect(
        net: &dyn Net,
        address: &str,
        client_id: &str,
        login: &Login,
        receive_maximum: Option<u16>,
        deadline: Duration,
    ) -> Result<Self, MqttError> {
        let packet = connect_packet(client_id, login.token(), receive_maximum);
        Ok(Self::open(net, address, &packet, deadline).await?.0)
    }

    /// Like [`connect`](Self::connect), with the options of `session`; also returns whether the session was present.
    ///
    /// # Errors
    /// As [`connect`](Self::connect).
    pub async fn resume(
        net: &dyn Net,
        address: &str,
        client_id: &str,
        token: Option<String>,
        session: SessionOptions,
        deadline: Duration,
    ) -> Result<(Self, bool), MqttError> {
        Self::resume_with(net, address, (client_id, token), session, &[], deadline).await
    }

    /// As [`resume`](Self::resume), with the user properties `controls` switched on.
    ///
    /// # Errors
    /// As [`connect`](Self::connect).
    pub async fn resume_with(
        net: &dyn Net,
        address: &str,
        (client_id, token): (&str, Option<String>),
        session: SessionOptions,
        controls: &[&'static str],
        deadline: Duration,
    ) -> Result<(Self, bool), MqttError> {
        let mut packet = connect_packet(client_id, token, session.receive_maximum);
        if let Packet::Connect(connect) = &mut packet {
            connect.clean_start = session.clean_start;
            connect.session_expiry_s = Some(session.expiry_s);
            connect.will = session.will;
            connect
                .user_properties
                .extend(controls.iter().map(|name| property(name, "on")));
        }
        Self::open(net, address, &packet, deadline).await
    }

    async fn open(
        net: &dyn Net,
        address: &str,
        connect: &Packet,
        deadline: Duration,
    ) -> Result<(Self, bool), MqttError> {
        let handshake = async {
            let (reader, writer) = tokio::io::split(net.connect(address).await?);
            let mut client = Self {
                reader,
                writer,
                received: BytesMut::new(),
                unsent: BytesMut::new(),
                last_packet_id: 0,
                receive_maximum: u16::MAX,
                accepts_numbers: false,
            };
            client.queue(connect);
            match client.next_packet().await? {
                Packet::ConnAck(connack) if connack.reason.is_failure() => Err(MqttError::Refused(connack.reason)),
                Packet::ConnAck(connack) => {
                    client.receive_maximum = connack.receive_maximum.unwrap_or(u16::MAX);
                    client.accepts_numbers = number_property(&connack.user_properties, "sequence-window") > Some(0);
                    Ok((client, connack.session_present))
                }
                Packet::Disconnect(Disconnect { reason, .. }) => Err(MqttError::Disconnected(reason)),
                _ => Err(MqttError::Unexpected("instead of CONNACK")),
            }
        };
        timeout(deadline, handshake).await.map_err(|_| MqttError::Timeout)?
    }

    /// Number of PUBLISH packets that this client may have in flight.
    #[must_use]
    pub const fn receive_maximum(&self) -> u16 {
        self.receive_maximum
    }

    /// Whether the cluster supports `banyan-sequence`.
    #[must_use]
    pub const fn accepts_numbers(&self) -> bool {
        self.accepts_numbers
    }

    /// Queues a PUBLISH and returns its packet identifier. [`flush`](Self::flush) or [`next`](Self::next) sends it.
    pub fn publish(&mut self, message: &Message) -> u16 {
        let packet_id = self.next_packet_id();
        self.queue(&Packet::Publish(Box::new(Publish {
            dup: false,
            qos: QoS::AtLeastOnce,
            retain: message.retain,
            topic: Bytes::copy_from_slice(message.topic.as_bytes()),
            packet_id: Some(packet_id),
            message_expiry_s: message.expiry_s,
            topic_alias: None,
            subscription_ids: Vec::new(),
            metadata: metadata(message),
            payload: Bytes::copy_from_slice(&message.payload),
        })));
        packet_id
    }

    /// Queues a SUBSCRIBE of one filter with QoS 1, Retain As Published and a marker after the retained messages; returns
    /// its packet identifier.
    pub fn subscribe(&mut self, filter: &str, options: SubscribeOptions) -> u16 {
        let mut user_properties = vec![property("banyan-marker", "on")];
        if let Some(since) = options.since {
            user_properties.push(property("banyan-since", &since.to_string()));
        }
        if options.local {
            user_properties.push(property("banyan-consistency", "local"));
        }
        self.subscribe_with(filter, user_properties)
    }

    /// Queues the SUBSCRIBE of a live query.
    pub fn query(&mut self, topic: &str, parameters: &str) -> u16 {
        self.subscribe_with(topic, vec![property("banyan-query", parameters)])
    }

    fn subscribe_with(&mut self, filter: &str, user_properties: UserProperties) -> u16 {
        let packet_id = self.next_packet_id();
        self.queue(&Packet::Subscribe(Box::new(Subscribe {
            packet_id,
            subscription_id: None,
            user_properties,
            filters: vec![SubscribeFilter {
                filter: Bytes::copy_from_slice(filter.as_bytes()),
                qos: QoS::AtLeastOnce,
                no_local: false,
                retain_as_published: true,
                retain_handling: RetainHandling::Send,
            }],
        })));
        packet_id
    }

    /// Queues the PUBACK of a message that was received.
    pub fn acknowledge(&mut self, packet_id: u16) {
        self.queue(&Packet::PubAck(Ack {
            packet_id,
            ..Ack::default()
        }));
    }

    /// Queues a packet of any kind; the caller chooses its identifier.
    pub fn send(&mut self, packet: &Packet) {
        self.queue(packet);
    }

    /// Queues a PINGREQ.
    pub fn ping(&mut self) {
        self.queue(&Packet::PingReq);
    }

    /// Sends the queued packets.
    ///
    /// # Errors
    /// [`MqttError::Timeout`] if some are unsent after `deadline`; errors of the stream.
    pub async fn flush(&mut self, deadline: Duration) -> Result<(), MqttError> {
        let send = async {
            while !self.unsent.is_empty() {
                if self.writer.write_buf(&mut self.unsent).await? == 0 {
                    return Err(MqttError::Closed);
                }
            }
            Ok(self.writer.flush().await?)
        };
        timeout(deadline, send).await.map_err(|_| MqttError::Timeout)?
    }

    /// Returns the next answer or message, and sends queued packets meanwhile. Cancelling loses nothing.
    ///
    /// # Errors
    /// [`MqttError::Timeout`] at `until`; the connection remains usable. Every other error ends it.
    pub async fn next(&mut self, until: Instant) -> Result<Incoming, MqttError> {
        let packet = timeout_at(until, self.next_packet())
            .await
            .map_err(|_| MqttError::Timeout)??;
        match packet {
            Packet::PubAck(ack) => Ok(Incoming::PubAck(ack)),
            Packet::PubRec(ack) => Ok(Incoming::PubRec(ack)),
            Packet::PubRel(ack) => Ok(Incoming::PubRel(ack)),
            Packet::PubComp(ack) => Ok(Incoming::PubComp(ack)),
            Packet::SubAck(suback) => Ok(Incoming::SubAck(suback)),
            Packet::Publish(publish) => Ok(Incoming::Message(publish)),
            Packet::PingResp => Ok(Incoming::PingResp),
            Packet::Disconnect(Disconnect { reason, .. }) => Err(MqttError::Disconnected(reason)),
            _ => Err(MqttError::Unexpected("after CONNACK")),
        }
    }

    /// As [`next`](Self::next). After a silence of `patience` it sends a PINGREQ, and waits as long again.
    ///
    /// # Errors
    /// The connection has ended, or the node does not answer.
    pub async fn next_or_ping(&mut self, patience: Duration) -> Result<Incoming, MqttError> {
        match self.next(Instant::now() + patience).await {
            Err(MqttError::Timeout) => self.ping(),
            other => return other,
        }
        self.next(Instant::now() + patience).await
    }

    /// Sends DISCONNECT, as far as the stream accepts it within a second.
    pub async fn disconnect(self) {
        self.leave(ReasonCode::Success).await;
    }

    /// Like [`disconnect`](Self::disconnect), with another reason code.
    pub async fn leave(mut self, reason: ReasonCode) {
        self.queue(&Packet::Disconnect(Disconnect {
            reason,
            ..Disconnect::default()
        }));
        let _gone_either_way = self.flush(Duration::from_secs(1)).await;
        let _closed_either_way = timeout(Duration::from_secs(1), self.writer.shutdown()).await;
        // Closing with unread bytes would reset the connection, and discard the DISCONNECT.
        tokio::spawn(timeout(Duration::from_secs(1), async move {
            while self.next_packet().await.is_ok() {}
        }));
    }

    async fn next_packet(&mut self) -> Result<Packet, MqttError> {
        loop {
            let version = ProtocolVersion::V5;
            if let Some(packet) = decode_as_client(&mut self.received, version, &DecodeLimits::default())? {
                return Ok(packet);
            }
            self.received.reserve(READ_BYTES);
            tokio::select! {
                biased;
                written = self.writer.write_buf(&mut self.unsent), if !self.unsent.is_empty() => {
                    if written? == 0 {
                        return Err(MqttError::Closed);
                    }
                }
                read = self.reader.read_buf(&mut self.received) => {
                    if read? == 0 {
                        return Err(MqttError::Closed);
                    }
                }
            }
        }
    }

    fn queue(&mut self, packet: &Packet) {
        encode(packet, ProtocolVersion::V5, &mut self.unsent);
    }

    /// Uses each of the 65,535 identifiers once before the first repeats.
    fn next_packet_id(&mut self) -> u16 {
        self.last_packet_id = self.last_packet_id.checked_add(1).unwrap_or(1);
        self.last_packet_id
    }
}

/// The value of the first user property `name` as a number.
#[must_use]
pub fn number_property(properties: &UserProperties, name: &str) -> Option<u64> {
    let (_, value) = properties.iter().find(|(candidate, _)| candidate == name.as_bytes())?;
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// The message that executes `call`, with a payload of at least `payload_bytes` bytes; `None` if MQTT has no such call.
#[must_use]
pub fn message_of(call: &Call, payload_bytes: usize) -> Option<Message> {
    match call {
        Call::Put {
            topic,
            serial,
            timestamp_us,
            condition,
            expiry_s,
        } => Some(Message {
            topic: topic.clone(),
            payload: serial.payload(payload_bytes),
            retain: true,
            timestamp_us: *timestamp_us,
            condition: *condition,
            expiry_s: *expiry_s,
            sequence: None,
        }),
        Call::Delete {
            topic,
            timestamp_us,
            condition,
        } => Some(Message {
            topic: topic.clone(),
            payload: Vec::new(),
            retain: true,
            timestamp_us: *timestamp_us,
            condition: *condition,
            expiry_s: None,
            sequence: None,
        }),
        Call::Event { topic, serial } => Some(Message {
            topic: topic.clone(),
            payload: serial.payload(payload_bytes),
            retain: false,
            timestamp_us: None,
            condition: Condition::None,
            expiry_s: None,
            sequence: None,
        }),
        Call::DeleteFilter { .. } | Call::Get { .. } | Call::List { .. } => None,
    }
}

/// Translates a PUBACK into the answer to `call`.
#[must_use]
pub fn answer_of(call: &Call, ack: &Ack) -> Answer {
    let reason_string = ack.reason_string.as_deref().unwrap_or_default();
    if let Some(current) = reason_string.strip_prefix("condition-failed: current revision ") {
        return match current.parse() {
            Ok(current) => Answer::ConditionFailed { current },
            Err(_) => Answer::Refused(reason_string.to_owned()),
        };
    }
    if ack.reason.is_failure() {
        return Answer::Refused(format!("{}: {reason_string}", ack.reason));
    }
    let revision = number_property(&ack.user_properties, "revision");
    let superseded_by = number_property(&ack.user_properties, "superseded");
    match (call, revision) {
        (Call::Put { .. }, Some(revision)) => Answer::Written {
            revision,
            superseded_by,
        },
        (Call::Delete { .. }, _) => Answer::Deleted {
            revision: revision.filter(|_| superseded_by.is_none()),
        },
        (Call::Event { .. }, _) => Answer::Event { revision },
        _ => Answer::Unknown("an acknowledgement without a revision".to_owned()),
    }
}

/// Translates a received PUBLISH for the history.
#[must_use]
pub fn delivery(publish: &Publish, at: Time) -> Delivery {
    Delivery {
        at,
        topic: String::from_utf8_lossy(&publish.topic).into_owned(),
        serial: Serial::of_payload(&publish.payload),
        revision: publish
            .metadata
            .user_property("revision")
            .and_then(|revision| revision.parse().ok()),
        retain: publish.retain,
    }
}

fn property(name: &str, value: &str) -> (Bytes, Bytes) {
    (
        Bytes::copy_from_slice(name.as_bytes()),
        Bytes::copy_from_slice(value.as_bytes()),
    )
}

fn metadata(message: &Message) -> Metadata {
    let mut builder = MetadataBuilder::new();
    if let Some(timestamp_us) = message.timestamp_us {
        builder.user_property("banyan-timestamp", &seconds(timestamp_us));
    }
    match message.condition {
        Condition::None => {}
        Condition::Absent => drop(builder.user_property("banyan-if-absent", "on")),
        Condition::Present => drop(builder.user_property("banyan-if-present", "on")),
        Condition::Revision(revision) => drop(builder.user_property("banyan-if-revision", &revision.to_string())),
    }
    if let Some(sequence) = &message.sequence {
        builder.user_property("banyan-sequence", sequence);
    }
    // These short properties never exceed a limit.
    builder.build().unwrap_or_default()
}

/// Formats microseconds as Unix seconds with six decimal places.
pub(super) fn seconds(time_us: u64) -> String {
    format!("{}.{:06}", time_us / 1_000_000, time_us % 1_000_000)
}

/// A token is sent as the user name.
fn connect_packet(client_id: &str, token: Option<String>, receive_maximum: Option<u16>) -> Packet {
    Packet::Connect(Box::new(Connect {
        keep_alive_s: KEEP_ALIVE_S,
        receive_maximum: Some(receive_maximum.unwrap_or(RECEIVE_MAXIMUM)),
        user_properties: vec![property("banyan-annotate", "on")],
        user_name: token.map(Bytes::from),
        ..Connect::new(ProtocolVersion::V5, Bytes::copy_from_slice(client_id.as_bytes()))
    }))
}

/// Keep Alive, seconds: a client without other traffic must send a PINGREQ more often than this.
pub const KEEP_ALIVE_S: u16 = 10;

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn call(payload: bool) -> Call {
        let (topic, timestamp_us, condition) = ("a".to_owned(), None, Condition::None);
        match payload {
            true => Call::Put {
                topic,
                serial: Serial { client: 1, counter: 2 },
                timestamp_us,
                condition,
                expiry_s: None,
            },
            false => Call::Delete {
                topic,
                timestamp_us,
                condition,
            },
        }
    }

    fn ack(reason: ReasonCode, reason_string: &str, properties: &[(&str, &str)]) -> Ack {
        Ack {
            packet_id: 1,
            reason,
            reason_string: (!reason_string.is_empty()).then(|| reason_string.to_owned()),
            user_properties: properties.iter().map(|(name, value)| property(name, value)).collect(),
        }
    }

    #[test]
    fn acknowledgements_become_answers() {
        let success = |properties: &[(&str, &str)]| ack(ReasonCode::Success, "", properties);
        let superseded = [("revision", "9"), ("superseded", "9")];
        let written = |superseded_by| Answer::Written {
            revision: 9,
            superseded_by,
        };
        assert_eq!(answer_of(&call(true), &success(&[("revision", "9")])), written(None));
        assert_eq!(answer_of(&call(true), &success(&superseded)), written(Some(9)));
        assert_matches!(answer_of(&call(true), &success(&[])), Answer::Unknown(_));
        let deleted = |revision| Answer::Deleted { revision };
        assert_eq!(
            answer_of(&call(false), &success(&[("revision", "9")])),
            deleted(Some(9))
        );
        assert_eq!(answer_of(&call(false), &success(&superseded)), deleted(None));
        assert_eq!(answer_of(&call(false), &success(&[])), deleted(None));
        let failed = |text| answer_of(&call(true), &ack(ReasonCode::ImplementationSpecificError, text, &[]));
        let current = Answer::ConditionFailed { current: 4 };
        assert_eq!(failed("condition-failed: current revision 4"), current);
        assert_matches!(failed("timestamp-ahead: 6 s"), Answer::Refused(_));
    }

    #[test]
    fn what_a_write_says_is_in_its_user_properties() {
        let message = Message {
            timestamp_us: Some(1_500_000),
            condition: Condition::Revision(3),
            ..message_of(&call(true), 0).unwrap()
        };
        let metadata = metadata(&message);
        let properties: Vec<_> = metadata.user_properties().collect();
        assert_eq!(
            properties,
            [("banyan-timestamp", "1.500000"), ("banyan-if-revision", "3")]
        );
        assert!(message_of(&call(false), 9).unwrap().payload.is_empty());
    }
}
