//! Turns a PUBLISH of another broker into a write or an event of this cluster.

use banyan_core::command::{Condition, Delete, DeliveryProof, Event, Operation, PeerPosition, Put};
use banyan_core::control::{self, CURSOR_PROPERTIES, Control, ControlNames, USER_PROPERTY};
use banyan_core::limits::TIMESTAMP_AHEAD_MAX_US;
use banyan_core::metadata::{Metadata, MetadataError};
use banyan_core::timestamp::parse_timestamp_us;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_mqtt::QoS;
use banyan_mqtt::packet::Publish;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::short_id;
use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::echoes::{Echo, Echoes};
use crate::connection::excerpt;
use crate::link::Endpoint;
use crate::link::marks::Marks;

/// Precedes the name of a publisher's property that an annotation of the other Banyan has replaced.
const OWN_PREFIX: &str = "banyan-own-";
/// The annotations of a value that do not begin with `banyan-`.
const ANNOTATIONS: [&str; 5] = ["revision", "timestamp", "publisher", "reset", "reset-revision"];

/// What becomes of a message.
pub(super) enum Converted {
    /// A write or an event, with its position in the log of the other Banyan.
    Message(Operation, Option<PeerPosition>),
    /// The message came from this cluster.
    Echo(Echo),
    /// The other Banyan reports that it has dropped messages of the session.
    Gap,
    /// The message cannot be written, for this reason.
    Dropped(String),
}

/// Converts the messages of one connection.
pub(super) struct Converter<'a> {
    pub(super) node: &'a NodeHandle,
    pub(super) endpoint: &'a Endpoint,
    pub(super) peer: Option<u64>,
    pub(super) peer_start: Option<u64>,
    pub(super) echoes: Echoes,
    pub(super) publisher: Bytes,
    /// The subscriptions. A broker must not write other topics of this cluster.
    pub(super) filters: &'a [TopicFilter],
    /// Whether no subscription is shared. A group also passes on earlier messages, which another member has left.
    pub(super) is_in_order: bool,
    pub(super) record_bytes_max: usize,
}

/// The reason for dropping a message of `topic`.
pub(super) fn dropped(topic: &str, reason: impl std::fmt::Display) -> String {
    format!("a message of `{}` was dropped: {reason}", excerpt(topic))
}

impl Converter<'_> {
    pub(super) fn convert(&self, publish: Publish) -> Converted {
        if self.peer.is_some() && publish.topic.starts_with(b"$SYS/gap") {
            return Converted::Gap;
        }
        let topic = publish.topic.clone();
        self.try_convert(publish, false)
            .unwrap_or_else(|reason| Converted::Dropped(dropped(&String::from_utf8_lossy(&topic), reason)))
    }

    /// The write that an echo would be.
    pub(super) fn convert_echo(&self, publish: Publish) -> Option<Operation> {
        match self.try_convert(publish, true) {
            Ok(Converted::Message(operation, _)) => Some(operation),
            _ => None,
        }
    }

    /// At another kind of broker, the names of conditions without `banyan-` belong to its clients.
    fn foreign_names(&self) -> ControlNames {
        let conditions = [Control::IfRevision, Control::IfAbsent, Control::IfPresent];
        conditions
            .into_iter()
            .fold(self.node.control_names(), ControlNames::leaving)
    }

    fn try_convert(&self, publish: Publish, takes_echo: bool) -> Result<Converted, String> {
        let Publish { metadata, payload, .. } = &publish;
        let of_peer = |name| metadata.user_property(name).filter(|_| self.peer.is_some());
        let time_us = of_peer("banyan-time")
            .filter(|_| publish.retain)
            .and_then(|text| parse_timestamp_us(text).ok()?);
        let mut marks = Marks::of(metadata, payload, time_us);
        let theirs = String::from_utf8_lossy(&publish.topic);
        let ours = self.endpoint.renaming.rename(&theirs);
        if !takes_echo && let Some(echo) = self.echoes.find(self.node, &marks, &theirs, &ours) {
            return Ok(Converted::Echo(echo));
        }
        let topic = self.topic_of(&publish)?;
        let is_value = publish.retain && !self.endpoint.settings.clear_retain;
        let time_us = time_us.filter(|_| is_value);
        // An event of QoS 0 may pass those that wait for an acknowledgement.
        let position = of_peer("banyan-cursor")
            .filter(|_| self.is_in_order)
            .and_then(control::parse_cursor);
        let position = position.filter(|_| is_value || !publish.retain && publish.qos > QoS::AtMostOnce);
        let position = position.map(|position| PeerPosition {
            position,
            proof: (publish.qos > QoS::AtMostOnce).then(|| {
                let delivery = format!(
                    "{position} {:?} {:?} {theirs}",
                    of_peer("banyan-time"),
                    publish.packet_id
                );
                DeliveryProof {
                    fingerprint: xxh3_64_with_seed(delivery.as_bytes(), xxh3_64(payload)) as u32,
                    is_redelivery: publish.dup,
                }
            }),
        });
        let (mut metadata, time_us) = match self.peer {
            Some(peer) => {
                let link = self.peer_start.map_or(0, short_id);
                marks.add(peer, link, &theirs, self.peer_start.is_none());
                let written =
                    as_published(&publish, is_value).and_then(|metadata| marks.write(&metadata, time_us, &[]));
                (written.map_err(|error| error.to_string())?, time_us)
            }
            // Its timestamp counts as that of any client. A condition would name a revision of another system.
            None => match control::of_write(metadata, self.foreign_names(), || self.node.log_time_us()) {
                Ok(write) if is_value => (write.metadata, write.timestamp_us),
                _ => (metadata.clone(), None),
            },
        };
        control::take_write_id(&mut metadata);
        if topic.len() + metadata.as_bytes().len() + payload.len() > self.record_bytes_max {
            return Err("it exceeds the setting packet_bytes_max".to_owned());
        }
        // A wrong clock must not stop the source.
        let timestamp_us = time_us.filter(|time_us| *time_us < self.node.log_time_us() + TIMESTAMP_AHEAD_MAX_US);
        let (publisher, qos, expiry_s, condition) = (
            self.publisher.clone(),
            publish.qos as u8,
            publish.message_expiry_s,
            Condition::None,
        );
        let payload = publish.payload;
        let operation = match (is_value, payload.is_empty()) {
            (false, _) => Event {
                topic,
                payload,
                metadata,
                publisher,
                qos,
                expiry_s,
            }
            .into(),
            (true, true) => Delete {
                topic,
                publisher,
                timestamp_us,
                condition,
                metadata,
                qos,
                is_publish: true,
            }
            .into(),
            (true, false) => {
                let never_expires = false;
                Put {
                    topic,
                    payload,
                    metadata,
                    publisher,
                    timestamp_us,
                    expiry_s,
                    never_expires,
                    condition,
                    qos,
                }
                .into()
            }
        };
        Ok(Converted::Message(operation, position))
    }

    fn topic_of(&self, publish: &Publish) -> Result<TopicName, String> {
        let theirs = TopicName::from_utf8(publish.topic.clone()).map_err(|error| error.to_string())?;
        if !self.filters.iter().any(|filter| filter.matches(&theirs)) {
            return Err("it matches no filter of the source".to_owned());
        }
        let topic = self.endpoint.renaming.rename(theirs.as_str());
        self.node
            .ordinary_roots()
            .check(&topic)
            .map_err(|reserved| reserved.to_string())?;
        TopicName::from_utf8(topic.into()).map_err(|error| format!("after strip and prefix, {error}"))
    }
}

/// The properties of a message without the annotations of the other Banyan. A value keeps its marks.
fn as_published(publish: &Publish, is_value: bool) -> Result<Metadata, MetadataError> {
    let is_mark = |name: &str| is_value && [control::TIE, control::WITHHELD.0].contains(&name);
    let is_added = |name: &str| match publish.retain {
        true => name.starts_with("banyan-") && !is_mark(name) || ANNOTATIONS.contains(&name),
        false => CURSOR_PROPERTIES.contains(&name) || name == USER_PROPERTY,
    };
    let properties = publish.metadata.user_properties();
    let own = properties.filter_map(|(name, value)| Some((name.strip_prefix(OWN_PREFIX)?, value)));
    let own = Vec::from_iter(own.filter(|(name, _)| publish.retain && ANNOTATIONS.contains(name)));
    publish
        .metadata
        .without_user_properties(is_added)
        .with_user_properties(&own)
}
