//! Messages that are sent once the replicated state has recorded them.

use banyan_broker::{Delivery, Marker, send_retained};
use banyan_core::command::{Progress, Sent};
use banyan_core::delivery_outcome::DropCause;
use banyan_core::position::MessagePosition;
use banyan_core::topic::TopicName;
use banyan_mqtt::connection::Connection;
use banyan_mqtt::connection::deliver::{DeliverResult, OutgoingMessage};
use banyan_mqtt::packet::QoS;
use bytes::BytesMut;

/// Largest number of messages in one `Progress` unless a group's window is wider, and of subscriptions whose replay it advances.
const MESSAGES_MAX: usize = 1_024;
/// Size that the messages of a `Progress` may have for each of that number, bytes.
const MESSAGE_BYTES: usize = 256;

/// The messages that the state records before they are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recording {
    /// A persistent session: every message that went through the log, so that the session can continue on any node. Most messages of
    /// QoS 1 are exempt: its own are recorded later (`unrecorded`), and those of groups are sent as to any other session.
    All,
    /// A session that ends with its connection: those of QoS 2 that a shared subscription has assigned to it, so that no
    /// other member ever receives them as well [MQTT-4.8.2-5]. Those of QoS 1 are recorded when they are acknowledged, so
    /// that another member receives them if this one is lost. One that is sent alone is recorded before, so that only it is blamed then.
    SharedExactlyOnce,
}

/// A message to send after the commit.
pub(crate) enum Outgoing {
    /// From the outbox, with its packet identifier if its QoS is above 0.
    Message(Delivery, Option<u16>),
    /// From a replay; `reset` is the revision from which the replay starts again, if the client must learn of it.
    Retained {
        delivery: Delivery,
        packet_id: Option<u16>,
        reset: Option<u64>,
    },
    Marker(Marker),
}

impl Outgoing {
    /// The topic; `None` for a marker.
    pub(crate) fn topic(&self) -> Option<&TopicName> {
        match self {
            Self::Message(delivery, _) | Self::Retained { delivery, .. } => Some(delivery.message.topic()),
            Self::Marker(_) => None,
        }
    }

    /// Whether a shared subscription has assigned it to this session.
    pub(crate) const fn is_shared(&self) -> bool {
        matches!(self, Self::Message(delivery, _) if delivery.shared)
    }

    /// Does not send the message. Returns its packet identifier, which is free.
    pub(crate) fn cancel(self, connection: &mut Connection) -> Option<u16> {
        let (Self::Message(_, packet_id) | Self::Retained { packet_id, .. }) = self else {
            return None;
        };
        packet_id.into_iter().for_each(|packet_id| connection.cancel(packet_id));
        packet_id
    }

    /// Sends the message. Returns its packet identifier, with the cause, if there is nothing left to send under it.
    pub(crate) fn send(
        self,
        connection: &mut Connection,
        log_time_us: impl Fn() -> u64,
        out: &mut BytesMut,
    ) -> Option<(u16, DropCause)> {
        let (delivery, packet_id, retained) = match self {
            Self::Message(delivery, packet_id) => (delivery, packet_id, None),
            Self::Retained {
                delivery,
                packet_id,
                reset,
            } => (delivery, packet_id, Some(reset)),
            Self::Marker(marker) => {
                marker.send(connection, out);
                return None;
            }
        };
        let Delivery {
            message,
            qos,
            retain,
            subscription_ids,
            ..
        } = &delivery;
        let outgoing = message.outgoing(*qos, *retain, subscription_ids, log_time_us);
        let Some(outgoing) = outgoing.filter(|_| message.is_for(connection)) else {
            // The message has expired. A reset removes its topic from the copy without a message.
            let is_of_reset = retained.flatten().is_some();
            if !delivery.shared && !is_of_reset {
                message.send_expired(*retain, subscription_ids, connection, out);
            }
            packet_id.into_iter().for_each(|packet_id| connection.cancel(packet_id));
            return packet_id.zip(Some(DropCause::Expired));
        };
        let mut deliver = |message: &OutgoingMessage<'_>| match packet_id {
            Some(packet_id) => connection.deliver_reserved(packet_id, message, out),
            None => connection.deliver(message, out),
        };
        let result = match retained {
            None => deliver(&outgoing),
            Some(reset) => send_retained(outgoing, reset, deliver),
        };
        packet_id.zip((result == DeliverResult::TooLarge).then_some(DropCause::TooLarge))
    }
}

/// A command, and the messages to send after its commit.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) progress: Progress,
    pub(crate) messages: Vec<Outgoing>,
    pub(crate) bytes: usize,
}

impl Batch {
    /// Whether it contains as much as one command should; `replayed` is the number of subscriptions whose replay it
    /// advances. A member of a group may fill its `window`: otherwise a few members would receive less during one commit than
    /// thousands of devices publish, and never catch up.
    pub(crate) fn is_full(&self, replayed: usize, window: usize) -> bool {
        let messages_max = window.max(MESSAGES_MAX);
        replayed >= MESSAGES_MAX || self.messages.len() >= messages_max || self.bytes >= messages_max * MESSAGE_BYTES
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes == 0 && self.messages.is_empty() && self.progress.is_empty()
    }

    /// Counts `bytes` towards the size of the batch.
    pub(crate) fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Advances the cursor of the session.
    pub(crate) fn pass(&mut self, position: MessagePosition) {
        self.progress.cursor = self.progress.cursor.max(Some(position));
    }

    /// Keeps the place of an expired message, for [`Message::send_expired`](banyan_broker::Message::send_expired).
    pub(crate) fn push_expired(&mut self, connection: &Connection, delivery: Delivery) {
        if delivery.message.is_state() && connection.keeps_copy() {
            self.grow(delivery.message.bytes());
            let qos = QoS::AtMostOnce;
            self.messages
                .push(Outgoing::Message(Delivery { qos, ..delivery }, None));
        }
    }

    /// Records a message that went through the log as in flight, if it has a `packet_id`.
    pub(crate) fn put_in_flight(&mut self, delivery: &Delivery, packet_id: Option<u16>) {
        let sent = delivery
            .message
            .position()
            .zip(packet_id)
            .map(|(position, packet_id)| Sent {
                position,
                packet_id,
                qos: delivery.qos as u8,
                shared: delivery.shared,
            });
        self.progress.sent.extend(sent);
    }
}
