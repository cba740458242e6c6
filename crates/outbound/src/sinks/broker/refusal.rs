//! Tells from a broker's answer whether it has refused a message, and what is to blame.

use std::time::Duration;

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::Ack;
use banyan_service::jobs::sinks::Item;

use super::evidence::{Cause, Traits};
use super::{Broker, Flight, text};
use crate::link::{End, Session, explained};
use crate::sinks::target::{Blame, TargetError};

pub(super) fn refusal_of(ack: &Ack, is_banyan: bool) -> Option<TargetError> {
    let text = ack.reason_string.as_deref();
    let is_answer = |start| is_banyan && text.is_some_and(|text| text.starts_with(start));
    let (advice, blame) = match ack.reason {
        reason if !reason.is_failure() => return None,
        _ if is_answer("sequence-overtaken") || is_answer("sequence-reused") => ("it is sent again", Blame::Connection),
        // Any other message would be refused too.
        ReasonCode::QuotaExceeded => ("make room there, or lower --rate", Blame::Connection),
        reason if is_passing(reason) => ("it is sent again; if that repeats, lower --rate", Blame::Connection),
        ReasonCode::TopicNameInvalid => ("check --prefix, or skip the message", Blame::Unproven),
        reason if !blames_message(reason) => (
            "check the rights of the user there, or skip the message",
            Blame::Unproven,
        ),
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

/// Whether `reason` names a fault of the message itself. An invalid topic may be due to the prefix, which all messages have.
const fn blames_message(reason: ReasonCode) -> bool {
    use ReasonCode::{PacketTooLarge, PayloadFormatInvalid};
    matches!(reason, PacketTooLarge | PayloadFormatInvalid)
}

/// Whether `reason` is about load, the server or the connection, and never about a message.
const fn is_passing(reason: ReasonCode) -> bool {
    matches!(
        reason as u8,
        0x88 | 0x89 | 0x8B | 0x8D | 0x8E | 0x91 | 0x93 | 0x96..=0x98 | 0x9C | 0x9D | 0x9F | 0xA0
    )
}

/// How the broker has ended `session`, if a message may be the cause.
pub(super) fn cause_of_end(session: &Session, flight: &Flight<'_>) -> Option<Cause> {
    match session.disconnect {
        // AWS IoT reports a message above its limit this way. A real quota refuses the witness too.
        Some(reason @ ReasonCode::QuotaExceeded) => Some(Cause::Code(reason)),
        Some(reason) => (!is_passing(reason)).then_some(Cause::Code(reason)),
        None if session.end == Some(End::Closed) => Some(Cause::Closed),
        // Banyan answers each message, unless it has no quorum.
        None => (flight.is_ignored && session.peer.is_none()).then_some(Cause::Ignored),
    }
}

impl Broker {
    /// Judges the end of a connection with `error`, `took` after the sink began to send `items`.
    pub(super) fn judge_end(
        &mut self,
        error: &str,
        cause: Option<Cause>,
        items: &[Item],
        took: Duration,
    ) -> TargetError {
        let messages = || items.iter().filter_map(Item::message);
        let unclear = TargetError::new(format!("{error}; check the log of the broker")).blaming(Blame::Unknown);
        let Some(cause) = cause else {
            self.evidence.note_outage();
            return unclear;
        };
        if !self.cleans_properties && messages().any(|message| text::cleaned(message.metadata()).is_some()) {
            tracing::warn!(
                sink = self.own.name,
                "sink replaces control characters in properties by spaces from now on"
            );
            self.cleans_properties = true;
            return unclear;
        }
        let Some(message) = items.first().filter(|_| items.len() == 1).and_then(Traits::of) else {
            return unclear;
        };
        let is_spoilt = messages().any(text::spoils_response_topic);
        let blame = match cause {
            Cause::Code(reason) if blames_message(reason) => Blame::Content,
            Cause::Code(ReasonCode::MalformedPacket | ReasonCode::ProtocolError) if is_spoilt => Blame::Content,
            Cause::Ignored => self.evidence.note_end(message, cause, Duration::ZERO),
            _ => self.evidence.note_end(message, cause, took),
        };
        let advice = match cause {
            _ if blame == Blame::Unknown => return unclear,
            _ if is_spoilt => "its response topic has a control character, so skip it",
            Cause::Code(ReasonCode::RetainNotSupported) => "add --clear-retain",
            _ => "check its size, its topic and the rights of the user there, or skip it",
        };
        TargetError::new(format!("the broker refuses a message: {error}; {advice}")).blaming(blame)
    }
}
