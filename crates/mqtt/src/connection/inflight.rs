//! Messages of QoS 1 and 2 in flight to the client: their packet identifiers, their stages, and the send window.
//!
//! ```text
//!        reserve               sent                PUBREC               PUBREL sent
//!  free ─────────► Reserved ───────► Published ───────────► Received ───────────────► Released
//!   ▲    of a former connection:        │ PUBACK, or                                     │
//!   │              Restored             │ PUBREC with a failure                          │ PUBCOMP
//!   └───────────────────────────────────┴────────────────────────────────────────────────┘
//! ```
//!
//! A PUBREC with a failure frees the identifier from `Received` and `Released` too.

use std::collections::{BTreeMap, BTreeSet};

use super::effect::InFlight;
use super::packet_ids::LOW_MAX;
use crate::packet::QoS;

/// The stage of a message (§4.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Not sent yet.
    Reserved,
    /// Sent on a former connection of the session, but not on this one yet.
    Restored,
    /// Sent; waiting for PUBACK or PUBREC.
    Published,
    /// PUBREC received; PUBREL is sent once this is replicated.
    Received,
    /// PUBREL sent; waiting for PUBCOMP.
    Released,
}

#[derive(Debug, Clone, Copy)]
struct Outgoing {
    /// 1 or 2.
    qos: QoS,
    stage: Stage,
    /// It was sent on a former connection, or may have been.
    is_repeated: bool,
    dup: bool,
}

/// A message that can be sent with its reserved packet identifier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Due {
    /// 1 or 2.
    pub(super) qos: QoS,
    /// It was sent on a former connection.
    pub(super) dup: bool,
}

/// The reason why a message cannot be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NotDue {
    /// The packet identifier is not reserved for an unsent message.
    Unknown,
    /// The window is full.
    WindowFull,
}

/// The meaning of a PUBREC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PubRec {
    /// The first PUBREC for this message, with or without a failure code.
    First,
    /// A repeated PUBREC; PUBREL will follow.
    Repeated,
    /// A repeated PUBREC; PUBREL is already sent.
    AfterPubRel,
}

/// The reason why an acknowledgement is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AckError {
    /// No message with this packet identifier is in flight.
    Unknown,
    /// The acknowledgement is not the one that the message waits for (§4.3).
    Unexpected,
}

/// Initial window: a client that never acknowledges is sent at most this many messages.
const WINDOW_AT_FIRST: u16 = 64;

/// The send quota and the packet identifiers of §4.9 and §2.2.1. Each acknowledgement widens the window by one message,
/// which doubles it every round trip (slow start, RFC 5681 §3.1).
#[derive(Debug)]
pub(super) struct Inflight {
    messages: BTreeMap<u16, Outgoing>,
    /// Number of messages sent on this connection: stage `Published` or later.
    sent_count: usize,
    /// Send quota: the lower of the client's Receive Maximum and our own limit, 1 to 65,535 [MQTT-4.9.0-1].
    count_max: u16,
    /// The client's Receive Maximum.
    receive_maximum: u16,
    /// The part of the quota that is in use; grows with acknowledgements.
    window: u16,
    /// The last packet identifier that was counted.
    last_packet_id: u16,
    /// The high identifiers of repeated messages that have one acknowledgement. A second one may follow, so each is skipped once.
    resting: BTreeSet<u16>,
}

impl Inflight {
    /// Creates a window for at most `receive_maximum` messages, and `own_max`; 0 counts as 1.
    pub(super) fn new(receive_maximum: u16, own_max: u16) -> Self {
        let count_max = receive_maximum.min(own_max).max(1);
        Self {
            messages: BTreeMap::new(),
            sent_count: 0,
            count_max,
            receive_maximum,
            window: count_max.min(WINDOW_AT_FIRST),
            last_packet_id: 0,
            resting: BTreeSet::new(),
        }
    }

    /// Continues the counted identifiers after `packet_id`.
    pub(super) const fn count_after(&mut self, packet_id: u16) {
        self.last_packet_id = packet_id;
    }

    /// Makes room for `count` messages at once, beyond our own limit but within the client's.
    pub(super) fn widen(&mut self, count: u16) {
        self.window = self.window.max(count.min(self.receive_maximum));
        self.count_max = self.count_max.max(self.window);
    }

    /// Restores the messages in flight of the session's former connection. They can exceed the current window. Entries
    /// with a packet identifier or QoS of 0 are ignored.
    ///
    /// Counting does not continue after them. Two connections with the same messages in flight would then give one
    /// identifier to different notices of a gap, and a late acknowledgement of the first would finish the second.
    pub(super) fn restore(&mut self, in_flight: &[InFlight]) {
        for message in in_flight {
            let is_known = self.messages.contains_key(&message.packet_id);
            if message.packet_id == 0 || message.qos == QoS::AtMostOnce || is_known {
                continue;
            }
            let stage = match message.received && message.qos == QoS::ExactlyOnce {
                true => Stage::Released,
                false => Stage::Restored,
            };
            let (qos, is_repeated) = (message.qos, true);
            self.messages.insert(
                message.packet_id,
                Outgoing {
                    qos,
                    stage,
                    is_repeated,
                    dup: true,
                },
            );
            self.sent_count += usize::from(stage == Stage::Released);
        }
    }

    /// Whether one more message can be sent [MQTT-3.3.4-9], [MQTT-4.9.0-2].
    pub(super) fn has_room(&self) -> bool {
        self.messages.len() < usize::from(self.window)
    }

    /// Reserves the next counted packet identifier for a message of QoS 1 or 2. `None` if the window is full.
    pub(super) fn reserve(&mut self, qos: QoS) -> Option<u16> {
        self.last_packet_id = self.reserve_from(self.last_packet_id % self.counted_max() + 1, qos)?;
        Some(self.last_packet_id)
    }

    /// As [`reserve`](Self::reserve), for a message of QoS 1 that should have the identifier `derived`.
    pub(super) fn reserve_derived(&mut self, derived: u16) -> Option<u16> {
        match derived > LOW_MAX && (self.messages.contains_key(&derived) || self.resting.remove(&derived)) {
            true => self.reserve(QoS::AtLeastOnce),
            false => self.reserve_from(derived, QoS::AtLeastOnce),
        }
    }

    /// Identifiers are counted up to here. The high ones join only when so many are in flight that the low ones may run out.
    fn counted_max(&self) -> u16 {
        match self.messages.len() < usize::from(LOW_MAX / 2) {
            true => LOW_MAX,
            false => u16::MAX,
        }
    }

    /// Reserves the first identifier from `first` on that is not in flight [MQTT-2.2.1-4].
    fn reserve_from(&mut self, first: u16, qos: QoS) -> Option<u16> {
        if !self.has_room() {
            return None;
        }
        let mut candidates = (first..=first.max(self.counted_max())).chain(1..first);
        let packet_id = candidates.find(|packet_id| !self.messages.contains_key(packet_id))?;
        let (stage, is_repeated) = (Stage::Reserved, false);
        self.messages.insert(
            packet_id,
            Outgoing {
                qos,
                stage,
                is_repeated,
                dup: false,
            },
        );
        Some(packet_id)
    }

    /// Marks a reserved message as one that a former connection may have sent.
    pub(super) fn repeat(&mut self, packet_id: u16, dup: bool) {
        self.messages
            .entry(packet_id)
            .and_modify(|message| (message.is_repeated, message.dup) = (true, dup));
    }

    /// Checks whether the message with this packet identifier can be sent now.
    pub(super) fn due(&self, packet_id: u16) -> Result<Due, NotDue> {
        let message = self.messages.get(&packet_id).ok_or(NotDue::Unknown)?;
        let dup = match message.stage {
            Stage::Reserved | Stage::Restored => message.dup,
            Stage::Published | Stage::Received | Stage::Released => return Err(NotDue::Unknown),
        };
        if self.sent_count >= usize::from(self.window) {
            return Err(NotDue::WindowFull);
        }
        Ok(Due { qos: message.qos, dup })
    }

    /// Marks a message as sent.
    pub(super) fn published(&mut self, packet_id: u16) {
        if let Some(message) = self.messages.get_mut(&packet_id) {
            message.stage = Stage::Published;
            self.sent_count += 1;
        }
    }

    /// Releases a packet identifier whose message will not be sent on this connection. No effect if it is already sent.
    pub(super) fn cancel(&mut self, packet_id: u16) {
        if self.due(packet_id) != Err(NotDue::Unknown) {
            self.messages.remove(&packet_id);
        }
    }

    /// As [`cancel`](Self::cancel), but keeps a message that was restored.
    pub(super) fn cancel_new(&mut self, packet_id: u16) {
        if self
            .messages
            .get(&packet_id)
            .is_some_and(|message| message.stage == Stage::Reserved)
        {
            self.messages.remove(&packet_id);
        }
    }

    /// Handles PUBACK: completes a message of QoS 1.
    pub(super) fn puback(&mut self, packet_id: u16) -> Result<(), AckError> {
        let message = self.messages.get(&packet_id).ok_or(AckError::Unknown)?;
        match (message.qos, message.stage) {
            (QoS::AtLeastOnce, Stage::Published | Stage::Restored) => {
                self.done(packet_id);
                Ok(())
            }
            (_, Stage::Reserved) => Err(AckError::Unknown),
            _ => Err(AckError::Unexpected),
        }
    }

    /// Handles PUBREC. With a failure code it completes a message of QoS 2; otherwise PUBREL must follow.
    pub(super) fn pubrec(&mut self, packet_id: u16, is_failure: bool) -> Result<PubRec, AckError> {
        let message = self.messages.get_mut(&packet_id).ok_or(AckError::Unknown)?;
        match (message.qos, message.stage) {
            (_, Stage::Reserved) => Err(AckError::Unknown),
            (QoS::ExactlyOnce, _) if is_failure => {
                self.done(packet_id);
                Ok(PubRec::First)
            }
            (QoS::ExactlyOnce, Stage::Published | Stage::Restored) => {
                self.sent_count += usize::from(message.stage == Stage::Restored);
                message.stage = Stage::Received;
                Ok(PubRec::First)
            }
            (QoS::ExactlyOnce, Stage::Received) => Ok(PubRec::Repeated),
            (QoS::ExactlyOnce, Stage::Released) => Ok(PubRec::AfterPubRel),
            _ => Err(AckError::Unexpected),
        }
    }

    /// Marks PUBREL as sent. Returns false if no message with this packet identifier waits for it.
    pub(super) fn release(&mut self, packet_id: u16) -> bool {
        match self.messages.get_mut(&packet_id) {
            Some(message) if message.stage == Stage::Received => {
                message.stage = Stage::Released;
                true
            }
            _ => false,
        }
    }

    /// Handles PUBCOMP: completes a message of QoS 2.
    pub(super) fn pubcomp(&mut self, packet_id: u16) -> Result<(), AckError> {
        let message = self.messages.get(&packet_id).ok_or(AckError::Unknown)?;
        match message.stage {
            Stage::Released => {
                self.done(packet_id);
                Ok(())
            }
            Stage::Reserved => Err(AckError::Unknown),
            Stage::Restored | Stage::Published | Stage::Received => Err(AckError::Unexpected),
        }
    }

    /// Removes an acknowledged message and widens the window.
    fn done(&mut self, packet_id: u16) {
        self.window = self.window.saturating_add(1).min(self.count_max);
        if let Some(message) = self.messages.remove(&packet_id) {
            let was_sent = matches!(message.stage, Stage::Published | Stage::Received | Stage::Released);
            self.sent_count -= usize::from(was_sent);
            self.resting
                .extend((message.is_repeated && packet_id > LOW_MAX).then_some(packet_id));
        }
    }

    /// Number of packet identifiers in use: messages in flight and reserved ones.
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }
}

#[cfg(test)]
#[path = "inflight_test.rs"]
mod inflight_test;
