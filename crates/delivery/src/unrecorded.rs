//! Messages of QoS 1 that a persistent session gets before the state records them.
//!
//! Such a message follows the session's cursor, so it stays stored, and its packet identifier follows from its position. If the
//! connection is lost, the next one therefore sends it again under the same identifier.
//!
//! ```text
//! sent ──► acknowledged, as are all before it ──► outbox ──► Delivered, for many sessions at once
//!   └────► any Progress of the connection: in flight, delivered or dropped
//! ```
//!
//! No message is sent this way while a `Progress` is pending: if that failed, `Delivered` could pass the messages that it records.
//!
//! A repetition has DUP only if the message is known to have been sent, because some consumers skip messages with that flag. A
//! connection that ends reports what it has sent. Only the death of its node leaves that unknown.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::{Progress, Sent, Undelivered, Verdict};
use banyan_core::delivery_outcome::DropCause;
use banyan_core::position::MessagePosition;
use banyan_mqtt::connection::{Connection, packet_ids};
use tokio::time::Instant;

use crate::Driver;
use crate::progress::ACK_DELAY;
use crate::session::takeover::Takeover;

/// The most messages that the state may lack.
const MESSAGES_MAX: usize = 1_024;
/// The time after which unacknowledged messages are put in flight, so that retention cannot drop them.
const UNACKNOWLEDGED_DELAY: Duration = Duration::from_secs(10);
/// The longest wait for the report of a displaced connection. Its node may have died.
const REPORT_TIME: Duration = Duration::from_secs(2);

/// The client's answer to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    None,
    Delivered,
    Dropped(DropCause),
}

/// The unrecorded messages of one connection.
#[derive(Default)]
pub(crate) struct Unrecorded {
    /// The messages that were not passed to the outbox, with their identifiers, in the order of sending.
    open: VecDeque<(MessagePosition, u16, Answer)>,
    /// The time since which there are such messages.
    open_since: Option<Instant>,
    /// The time since which some of them have an answer.
    answered_since: Option<Instant>,
    /// Whether the outbox may have messages of a subscription that has changed. No subscription would keep them stored.
    has_former_messages: bool,
    /// The identifiers of all messages that the state may lack. Another message with one of them could not be told apart later.
    packet_ids: Vec<u16>,
    /// The last message that the connection has sent unrecorded.
    last: Option<MessagePosition>,
    /// A former connection may have sent so many further messages, up to this position.
    repeated: Option<(usize, MessagePosition)>,
    /// The last message that a former connection is known to have sent.
    known: Option<MessagePosition>,
    /// The report that may name a later one, and the end of the wait for it.
    awaited: Option<(Arc<Takeover>, Instant)>,
}

/// Whether `position` names a message that was sent. Where the state knows no such message, it has the end of a revision.
fn is_exact(position: MessagePosition) -> bool {
    position != MessagePosition::end_of(position.revision)
}

impl Unrecorded {
    /// For a session whose former connection may have sent the messages up to `sent_through`.
    pub(crate) fn after(sent_through: Option<MessagePosition>) -> Self {
        Self {
            repeated: sent_through.map(|position| (MESSAGES_MAX, position)),
            known: sent_through.filter(|position| is_exact(*position)),
            ..Self::default()
        }
    }

    /// Whether new messages must wait for the report of the displaced connection.
    pub(crate) fn awaits_report(&mut self, connection: &Connection) -> bool {
        let is_over = |(takeover, until): &mut (Arc<Takeover>, Instant)| {
            takeover.sent_through().is_some() || connection.is_link() || Instant::now() >= *until
        };
        if let Some((takeover, _)) = self.awaited.take_if(is_over) {
            let reported = takeover.sent_through().copied().flatten();
            self.known = self.known.max(reported.filter(|position| is_exact(*position)));
        }
        self.awaited.is_some()
    }

    /// The end of that wait.
    pub(crate) fn report_deadline(&self) -> Option<Instant> {
        self.awaited.as_ref().map(|(_, until)| *until)
    }

    /// Whether a message is not acknowledged, or must be recorded by the connection itself.
    pub(crate) fn is_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// The time at which the connection must record its open messages.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let of_answers = self.answered_since.map(|since| since + ACK_DELAY);
        of_answers.or(self.open_since.map(|since| since + UNACKNOWLEDGED_DELAY))
    }

    /// Whether an open message has an answer.
    pub(crate) const fn has_answers(&self) -> bool {
        self.answered_since.is_some()
    }

    /// Lets the messages that wait in the outbox now be recorded before they are sent.
    pub(crate) const fn follow_change(&mut self) {
        self.has_former_messages = true;
    }

    /// Reserves the identifier of the message at `position`, whether it is recorded first or not.
    pub(crate) fn reserve(&mut self, position: MessagePosition, connection: &mut Connection) -> Option<u16> {
        let packet_id = connection.reserve_derived(packet_ids::of_own(position))?;
        self.repeated.take_if(|(count, last)| *count == 0 || position > *last);
        if let Some((count, _)) = &mut self.repeated {
            *count -= 1;
            connection.repeat(packet_id, Some(position) <= self.known);
        }
        Some(packet_id)
    }
}

impl Driver {
    /// The last message that this or a former connection is known to have sent unrecorded.
    #[must_use]
    pub fn sent_through(&self) -> Option<MessagePosition> {
        self.unrecorded.last.max(self.unrecorded.known)
    }

    /// Holds new messages back until the connection that this one has displaced reports which of them it has sent.
    pub(crate) fn await_report(&mut self, takeover: Arc<Takeover>) {
        if self.unrecorded.repeated.is_some() {
            takeover.notify(&self.outbox);
            self.unrecorded.awaited = Some((takeover, Instant::now() + REPORT_TIME));
        }
    }

    /// Adds the message at `position` to the unrecorded ones, if it may be sent now under `packet_id`. Returns whether it has.
    pub(crate) fn leave_unrecorded(&mut self, position: MessagePosition, packet_id: u16) -> bool {
        if !self.sends_unrecorded
            || self.unrecorded.has_former_messages
            || !self.next.is_empty()
            || packet_id != packet_ids::of_own(position)
        {
            return false;
        }
        let is_finished = self.has_finished(packet_id);
        let unrecorded = &mut self.unrecorded;
        if !unrecorded.is_open() && !self.outbox.has_delivered() {
            unrecorded.packet_ids.clear();
        }
        if is_finished || unrecorded.packet_ids.len() >= MESSAGES_MAX || unrecorded.packet_ids.contains(&packet_id) {
            return false;
        }
        unrecorded.packet_ids.push(packet_id);
        unrecorded.open.push_back((position, packet_id, Answer::None));
        unrecorded.open_since.get_or_insert_with(Instant::now);
        unrecorded.last = Some(position);
        true
    }

    /// Handles the answer to `packet_id`. Returns false unless that is an unrecorded message.
    pub(crate) fn finish_unrecorded(&mut self, packet_id: u16, verdict: Option<&Verdict>) -> bool {
        let open = &mut self.unrecorded.open;
        let Some((.., answer)) = (open.iter_mut()).find(|(_, id, answer)| *id == packet_id && *answer == Answer::None)
        else {
            return false;
        };
        *answer = match verdict {
            None => Answer::Delivered,
            Some(Verdict::Dropped(cause)) => Answer::Dropped(*cause),
            Some(_) => Answer::Dropped(DropCause::Refused),
        };
        self.unrecorded.answered_since.get_or_insert_with(Instant::now);
        true
    }

    /// Passes the first open messages to the outbox if they are delivered.
    ///
    /// Not while a write of the client is pending. That may be the result of such a message, and the acknowledgement must not take
    /// effect without it.
    pub(crate) fn pass_on_delivered(&mut self, connection: &Connection) {
        let unrecorded = &mut self.unrecorded;
        unrecorded.has_former_messages = unrecorded.has_former_messages && !self.outbox.is_empty();
        if !unrecorded.has_answers() || connection.has_pending_writes() || !connection.is_connected() {
            return;
        }
        let open = &mut unrecorded.open;
        let count = open
            .iter()
            .take_while(|(.., answer)| *answer == Answer::Delivered)
            .count();
        if count == 0 {
            return;
        }
        let delivered = open.drain(..count).map(|(position, ..)| position);
        self.context.broker.add_delivered(&self.outbox, delivered);
        unrecorded
            .answered_since
            .take_if(|_| open.iter().all(|(.., answer)| *answer == Answer::None));
        if open.is_empty() {
            (*open, unrecorded.open_since) = (VecDeque::new(), None);
        }
    }

    /// Moves all unrecorded messages to `progress`, before those that it has.
    pub(crate) fn record_unrecorded(&mut self, progress: &mut Progress) {
        if self.unrecorded.packet_ids.is_empty() {
            return;
        }
        let mut sent = Vec::new();
        progress.delivered = self.outbox.take_delivered();
        for (position, packet_id, answer) in std::mem::take(&mut self.unrecorded.open) {
            match answer {
                Answer::None => sent.push(Sent {
                    position,
                    packet_id,
                    qos: 1,
                    shared: false,
                }),
                Answer::Delivered => progress.delivered.push(position),
                Answer::Dropped(cause) => progress.undelivered.push(Undelivered::Passed(position, cause)),
            }
        }
        if !(sent.is_empty() && progress.delivered.is_empty() && progress.undelivered.is_empty()) {
            progress.cursor = progress.cursor.max(self.unrecorded.last);
        }
        progress.sent.splice(..0, sent);
        let unrecorded = &mut self.unrecorded;
        (unrecorded.packet_ids, unrecorded.open_since, unrecorded.answered_since) = (Vec::new(), None, None);
    }

    /// Returns the `Progress` of the unrecorded messages, if there are any. It must precede a change of the stored subscriptions, which
    /// would take them for messages that wait.
    pub fn progress_before_change(&mut self, connection: &mut Connection) -> Option<Progress> {
        self.unrecorded.follow_change();
        let has_unrecorded = self.unrecorded.is_open() || self.outbox.has_delivered();
        has_unrecorded.then(|| self.begin_progress(connection))
    }
}
