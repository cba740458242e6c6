//! Sending packets of the server, and ending a connection.

use banyan_core::command;

use super::effect::{Effect, HandOver};
use super::{Connection, Phase};
use crate::codec::encoded_len;
use crate::packet::{ConnAck, Disconnect, Packet, ProtocolVersion};
use crate::reason::ReasonCode;

/// The reason for which a connection was closed, also if the client got no packet with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ending {
    /// The code that a client of 5.0 would get; [`ReasonCode::Success`] if the client has sent DISCONNECT.
    pub reason: ReasonCode,
    /// The reason string that it would get; may be empty.
    pub detail: String,
}

impl Connection {
    /// The reason for which the connection was closed. Returned once.
    pub fn take_ending(&mut self) -> Option<Box<Ending>> {
        self.ending.take()
    }

    /// Records the reason for the end that follows, unless there is one already.
    pub(super) fn note_ending(&mut self, reason: ReasonCode, detail: &str) {
        if self.ending.is_none() && !self.is_closed() {
            let detail = detail.to_owned();
            self.ending = Some(Box::new(Ending { reason, detail }));
        }
    }

    /// The reason code; for 3.1.1, whose packets have no reason code here, success.
    pub(super) fn for_version_5(&self, reason: ReasonCode) -> ReasonCode {
        match self.client.version {
            ProtocolVersion::V5 => reason,
            ProtocolVersion::V3 => ReasonCode::Success,
        }
    }

    /// Whether acknowledgements may carry reason strings and user properties [MQTT-3.1.2-29].
    pub(super) fn may_explain(&self) -> bool {
        self.client.version == ProtocolVersion::V5 && self.client.problem_information
    }

    /// Sends a packet that is not larger than the client's Maximum Packet Size [MQTT-3.1.2-24]. If it is too large, its
    /// reason string and user properties are removed. If it is still too large, the connection ends, since it cannot
    /// continue without the packet.
    pub(super) fn send(&mut self, mut packet: Packet, out: &mut Vec<Effect>) {
        if self.is_closed() {
            return;
        }
        let bytes_max = self.client.packet_bytes_max as usize;
        if bytes_max < u32::MAX as usize && encoded_len(&packet, self.client.version) > bytes_max {
            leave_out_explanation(&mut packet);
            if encoded_len(&packet, self.client.version) > bytes_max {
                let detail = "an answer exceeds the maximum packet size of the client";
                return self.close(ReasonCode::PacketTooLarge, detail, out);
            }
        }
        self.counters.packets_sent += 1;
        out.push(Effect::Send(packet));
    }

    /// Sends DISCONNECT with this code and text if the client's version supports it, and closes [MQTT-4.13.1-1].
    pub(super) fn disconnect(&mut self, reason: ReasonCode, reason_string: &str, out: &mut Vec<Effect>) {
        self.disconnect_to(
            HandOver {
                reason,
                detail: reason_string.to_owned(),
                server_reference: None,
            },
            out,
        );
    }

    /// As [`disconnect`](Self::disconnect), with a Server Reference if the reason code allows one (§4.11).
    pub(super) fn disconnect_to(&mut self, hand_over: HandOver, out: &mut Vec<Effect>) {
        let server_reference = self.server_reference(&hand_over);
        let HandOver { reason, detail, .. } = hand_over;
        self.note_ending(reason, &detail);
        if self.is_connected() && self.client.version == ProtocolVersion::V5 {
            let disconnect = Disconnect {
                reason,
                reason_string: Some(detail).filter(|detail| !detail.is_empty()),
                server_reference,
                ..Disconnect::default()
            };
            self.send(Packet::Disconnect(disconnect), out);
        }
        self.close(reason, "", out);
    }

    /// Server Reference of a packet that redirects the client (§3.2.2.3.16, §3.14.2.2.5).
    fn server_reference(&self, hand_over: &HandOver) -> Option<String> {
        let names_another = matches!(hand_over.reason, ReasonCode::UseAnotherServer | ReasonCode::ServerMoved);
        let given = hand_over.server_reference.as_ref();
        let reference = given.or(self.settings.server_reference.as_ref());
        reference.cloned().filter(|_| names_another)
    }

    /// Sends CONNACK with this code and text, and closes [MQTT-3.2.2-7].
    pub(super) fn refuse_connect(&mut self, reason: ReasonCode, reason_string: &str, out: &mut Vec<Effect>) {
        self.note_ending(reason, reason_string);
        let is_5 = self.client.version == ProtocolVersion::V5;
        let connack = ConnAck {
            reason,
            reason_string: is_5.then(|| reason_string.to_owned()),
            ..ConnAck::default()
        };
        self.send(Packet::ConnAck(Box::new(connack)), out);
        self.close(reason, reason_string, out);
    }

    /// Ends the connection without a DISCONNECT from the client: the will is published [MQTT-3.1.2-8].
    pub(super) fn close(&mut self, reason: ReasonCode, detail: &str, out: &mut Vec<Effect>) {
        self.note_ending(reason, detail);
        self.end(
            command::Disconnect {
                expiry_s: None,
                publishes_will: true,
                cause: None,
                sent_through: None,
            },
            out,
        );
    }

    /// Ends the connection, and the session if `disconnect` requires it.
    pub(super) fn end(&mut self, disconnect: command::Disconnect, out: &mut Vec<Effect>) {
        if !self.is_closed() {
            self.phase = Phase::Closed;
            self.held = None;
            out.push(Effect::Close(disconnect));
        }
    }
}

/// Removes reason string and user properties from a packet of the server.
fn leave_out_explanation(packet: &mut Packet) {
    let (reason_string, user_properties) = match packet {
        Packet::ConnAck(connack) => (&mut connack.reason_string, &mut connack.user_properties),
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            (&mut ack.reason_string, &mut ack.user_properties)
        }
        Packet::SubAck(suback) => (&mut suback.reason_string, &mut suback.user_properties),
        Packet::UnsubAck(unsuback) => (&mut unsuback.reason_string, &mut unsuback.user_properties),
        Packet::Disconnect(disconnect) => (&mut disconnect.reason_string, &mut disconnect.user_properties),
        _ => return,
    };
    *reason_string = None;
    user_properties.clear();
}
