//! Acknowledgements from the client (§4.3): PUBACK, PUBREC and PUBCOMP for messages sent to it, PUBREL for messages it
//! published.

use banyan_core::command::{Operation, Release};
use banyan_core::limits::GROUP_WINDOW_MAX;

use super::Connection;
use super::acks::Answer;
use super::effect::{AckKind, Effect};
use super::inbound::Stage;
use super::inflight::{AckError, PubRec};
use crate::packet::{Ack, Packet};
use crate::reason::ReasonCode;

/// Number of acknowledgements with unknown packet identifiers that are ignored; the next one closes the connection. A
/// worker may still acknowledge the whole window of its former connection.
pub(super) const UNKNOWN_ACKS_MAX: u64 = 2 * GROUP_WINDOW_MAX as u64;

impl Connection {
    /// PUBACK: frees a slot in the window, also with a failure code. The message is not sent again under its identifier [MQTT-4.4.0-2].
    pub(super) fn on_puback(&mut self, ack: &Ack, out: &mut Vec<Effect>) {
        match self.inflight.puback(ack.packet_id) {
            Ok(()) if ack.reason.is_failure() => self.refused(ack, out),
            Ok(()) => self.acknowledged(ack.packet_id, AckKind::Done, out),
            Err(error) => self.on_ack_error(error, out),
        }
    }

    /// PUBREC: the client has received the message and must not receive it again. After this is replicated the server
    /// sends PUBREL, and never another PUBLISH [MQTT-4.3.3-4], [MQTT-4.3.3-6].
    pub(super) fn on_pubrec(&mut self, ack: &Ack, out: &mut Vec<Effect>) {
        let packet_id = ack.packet_id;
        match self.inflight.pubrec(packet_id, ack.reason.is_failure()) {
            Ok(PubRec::First) if ack.reason.is_failure() => self.refused(ack, out),
            Ok(PubRec::First) if self.session.replicated => self.acknowledged(packet_id, AckKind::Received, out),
            Ok(PubRec::First) => self.release(packet_id, out),
            Ok(PubRec::Repeated) => {}
            Ok(PubRec::AfterPubRel) => self.send_pubrel(packet_id, ReasonCode::Success, out),
            Err(AckError::Unknown) => {
                // A PUBREC with a failure ends the exchange: no PUBREL follows (§4.3.3).
                if !ack.reason.is_failure() {
                    self.send_pubrel(packet_id, ReasonCode::PacketIdentifierNotFound, out);
                }
                self.on_ack_error(AckError::Unknown, out);
            }
            Err(error) => self.on_ack_error(error, out),
        }
    }

    /// Called when the receipt reported by [`Effect::Acknowledged`] is replicated: sends PUBREL [MQTT-4.3.3-4]. No
    /// effect on other packet identifiers.
    pub fn release(&mut self, packet_id: u16, out: &mut Vec<Effect>) {
        if self.is_connected() && self.inflight.release(packet_id) {
            self.send_pubrel(packet_id, ReasonCode::Success, out);
        }
    }

    pub(super) fn send_pubrel(&mut self, packet_id: u16, reason: ReasonCode, out: &mut Vec<Effect>) {
        let pubrel = Packet::PubRel(self.plain_ack(packet_id, reason));
        self.send(pubrel, out);
    }

    /// PUBCOMP: the exchange is complete.
    pub(super) fn on_pubcomp(&mut self, ack: &Ack, out: &mut Vec<Effect>) {
        match self.inflight.pubcomp(ack.packet_id) {
            Ok(()) => self.acknowledged(ack.packet_id, AckKind::Done, out),
            Err(error) => self.on_ack_error(error, out),
        }
    }

    /// PUBREL: removes the packet identifier, also from the replicated session if there is one, then sends PUBCOMP
    /// [MQTT-4.3.3-11].
    pub(super) fn on_pubrel(&mut self, ack: &Ack, out: &mut Vec<Effect>) {
        let packet_id = ack.packet_id;
        match self.inbound.stage(packet_id) {
            Some(Stage::Received { replicated: true }) => {
                self.inbound.advance(packet_id, Stage::Releasing);
                self.propose(
                    Answer::PubComp(packet_id),
                    Operation::Release(Release { packet_id }),
                    out,
                );
            }
            Some(Stage::Received { replicated: false }) => {
                self.inbound.remove(packet_id);
                let pubcomp = Packet::PubComp(self.plain_ack(packet_id, ReasonCode::Success));
                self.send(pubcomp, out);
            }
            Some(Stage::Releasing) => {} // PUBCOMP is to come.
            // [MQTT-4.3.3-4]
            Some(Stage::Deciding) => self.disconnect(ReasonCode::ProtocolError, "PUBREL before PUBREC", out),
            None => {
                // Valid if the session was lost in a failure, so it is answered.
                let pubcomp = Packet::PubComp(self.plain_ack(packet_id, ReasonCode::PacketIdentifierNotFound));
                self.send(pubcomp, out);
                self.on_ack_error(AckError::Unknown, out);
            }
        }
    }

    fn acknowledged(&mut self, packet_id: u16, kind: AckKind, out: &mut Vec<Effect>) {
        out.push(Effect::Acknowledged { packet_id, kind });
    }

    fn refused(&mut self, ack: &Ack, out: &mut Vec<Effect>) {
        self.counters.deliveries_refused += 1;
        let (packet_id, reason) = (ack.packet_id, ack.reason_string.clone().unwrap_or_default());
        out.push(Effect::Refused { packet_id, reason });
    }

    /// An acknowledgement with only packet identifier and reason code; for 3.1.1 without the code.
    fn plain_ack(&self, packet_id: u16, reason: ReasonCode) -> Ack {
        Ack {
            packet_id,
            reason: self.for_version_5(reason),
            ..Ack::default()
        }
    }

    /// Ignores a limited number of unknown packet identifiers; an acknowledgement that is not the next step of its
    /// exchange is a protocol error.
    fn on_ack_error(&mut self, error: AckError, out: &mut Vec<Effect>) {
        self.counters.unknown_acks += 1;
        self.unknown_acks += 1;
        match error {
            AckError::Unexpected => {
                let detail = "unexpected acknowledgement: wrong type for the QoS, or out of order";
                self.disconnect(ReasonCode::ProtocolError, detail, out);
            }
            AckError::Unknown if self.unknown_acks > UNKNOWN_ACKS_MAX => {
                let detail = "too many acknowledgements of packet identifiers not in flight";
                self.disconnect(ReasonCode::ProtocolError, detail, out);
            }
            AckError::Unknown => {}
        }
    }
}
