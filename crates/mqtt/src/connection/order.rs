//! Makes the packets of a connection take effect in their order, although they take different ways.
//!
//! Writes go through the log, which keeps their order. An event of QoS 0, and the SUBSCRIBE of a clean session, bypass it.
//!
//! | packet | while this is pending | it |
//! |---|---|---|
//! | PUBLISH | a SUBSCRIBE or UNSUBSCRIBE | stays in the buffer |
//! | SUBSCRIBE, UNSUBSCRIBE | a write | stays in the buffer |
//! | event of QoS 0 | a write | follows that through the log |

use banyan_core::command::{Command, Event, Operation};

use super::Connection;
use super::acks::Answer;
use super::effect::{Effect, Token};

/// The packet at the front of the read buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum NextPacket {
    Publish,
    /// SUBSCRIBE or UNSUBSCRIBE.
    Subscription,
    /// Another one, or none.
    #[default]
    Other,
}

impl NextPacket {
    /// By the packet type (§2.1.2).
    pub(super) fn of(buf: &[u8]) -> Self {
        match buf.first().map(|first| first >> 4) {
            Some(3) => Self::Publish,
            Some(8 | 10) => Self::Subscription,
            _ => Self::Other,
        }
    }

    /// Whether the driver must execute `effects` first, because it may log one of their events.
    pub(super) fn awaits(self, effects: &[Effect]) -> bool {
        self == Self::Subscription && effects.iter().any(|effect| matches!(effect, Effect::PublishEvent(_)))
    }
}

impl Connection {
    /// Whether the next packet would overtake an earlier one.
    pub(super) fn would_overtake(&self) -> bool {
        match self.next_packet {
            NextPacket::Publish => self.subscriptions.are_changing(),
            NextPacket::Subscription => self.has_pending_writes(),
            NextPacket::Other => false,
        }
    }

    /// The parts of an [`Effect::Propose`] for the event of an [`Effect::PublishEvent`], if a consumer needs that in the log.
    pub fn log_event(&mut self, event: Event) -> (Token, Command) {
        let (token, command) = self.command_of(event);
        self.last_write = token;
        (token, command)
    }

    /// As [`log_event`](Self::log_event), for an event that only follows [pending writes](Self::has_pending_writes).
    ///
    /// Such events are pending writes themselves. Once only they are left, the connection stops reading until they are decided.
    /// Otherwise a steady stream of events would never leave the log again.
    pub fn queue_event(&mut self, event: Event) -> (Token, Command) {
        self.awaits_outcomes |= self.acks.waiting(self.last_write).is_none();
        self.command_of(event)
    }

    fn command_of(&mut self, event: Event) -> (Token, Command) {
        let operation = Operation::Event(event);
        let token = self.acks.wait(Answer::None, operation.written_bytes());
        (token, Command::of(self.session.fence, operation))
    }
}
