//! Turns an item into a PUBLISH for another broker.
//!
//! Another Banyan gets each value with its timestamp, and each message with a rising number, so that a repetition has no second
//! effect. A number that has been refused or overtaken cannot be used again, so the rest of that batch is sent without numbers.

use banyan_core::control::{self, Control, PropertyCarrier, SEQUENCE, WITHHELD};
use banyan_core::metadata::Metadata;
use banyan_core::timestamp::format_timestamp_us;
use banyan_mqtt::codec::encoded_len;
use banyan_mqtt::packet::Publish;
use banyan_mqtt::{Packet, ProtocolVersion, QoS};
use banyan_service::jobs::sinks::{CAME_FROM, Item};
use banyan_service::read::feeds::Message;

use super::Broker;
use super::left_out::Passage;
use super::numbers::number_of;
use crate::link::Session;
use crate::link::marks::Marks;

impl Broker {
    /// `None` if the message is left out.
    pub(super) fn publish_of(
        &mut self,
        session: &Session,
        item: &Item,
        message: &Message,
        packet_id: u16,
    ) -> Result<Option<Publish>, String> {
        let time_us = item.time_us().filter(|_| message.retain());
        let mut marks = Marks::of(message.metadata(), message.payload(), time_us);
        let topic = self.endpoint.renaming.rename(message.topic().as_str());
        let came_from = match self.passage_of(session, (item, message), &marks, &topic) {
            Passage::Send => None,
            Passage::Ask(ids) => Some(ids),
            Passage::LeaveOut => return Ok(None),
        };
        let needs_long = session.peer.is_some() && session.peer_start().is_none();
        marks.add(self.node.cluster_id(), self.link_id, &topic, needs_long);
        if topic.is_empty() {
            return Err("strip leaves no level of the topic; add a prefix, or skip the item".to_owned());
        }
        // Only Banyan can tell that a late write is not the latest value.
        let retain = message.retain()
            && !self.endpoint.settings.clear_retain
            && session.ack.retain_available != Some(false)
            && (!item.is_late || session.peer.is_some());
        // A message without a key is sent at most once.
        let has_ack = (item.key.is_some() || item.is_resent) && session.ack.maximum_qos != Some(0);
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
                ProtocolVersion::V5 => self.metadata_of(
                    session,
                    item,
                    message,
                    (&marks, came_from.as_deref()),
                    time_us.filter(|_| retain),
                )?,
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
        (marks, came_from): (&Marks, Option<&str>),
        time_us: Option<u64>,
    ) -> Result<Metadata, String> {
        let written = if session.peer.is_some() {
            // Stored properties are data, also if they have the name of a control property.
            let is_control = |name: &str| {
                // The other cluster refuses a condition without `banyan-`. One of version 0.6 acts on it, and on `write-id`.
                let is_bare = Control::named(name).is_some_and(|bare| bare.is_condition() || bare == Control::WriteId);
                let is_refused = control::check_name(name, PropertyCarrier::Event).is_err();
                is_bare || is_refused || Control::prefixed(name).is_some() || name == CAME_FROM
            };
            let number = item
                .key
                .filter(|key| Some(*key) > self.refused_through)
                .and_then(|key| {
                    let (sinks, sink) = (
                        self.node.definitions().sinks,
                        (self.sink_id.as_str(), self.node.cluster_id()),
                    );
                    Some(number_of(&sinks.get(&self.own.name)?.input, sink, self.link_id, key))
                });
            let time = time_us.map(format_timestamp_us);
            let further = [
                ("banyan-timestamp", time.as_deref()),
                (SEQUENCE, number.as_deref()),
                (CAME_FROM, came_from),
                (WITHHELD.0, time_us.and(message.is_withheld().then_some(WITHHELD.1))),
            ];
            let further = Vec::from_iter(further.into_iter().filter_map(|(name, value)| Some((name, value?))));
            marks.write(
                &message.metadata().without_user_properties(is_control),
                time_us,
                &further,
            )
        } else {
            marks.write(message.metadata(), None, &[])
        };
        written.map_err(|error| format!("the message has no room for the properties of a link: {error}; skip the item"))
    }
}
