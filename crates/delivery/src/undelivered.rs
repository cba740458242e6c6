//! Messages that a connection finishes without delivering them. Each is named in a `Progress`, so that the state counts it, or gives it
//! to another member.

use banyan_core::command::{Undelivered, Verdict, failure_text};
use banyan_core::delivery_outcome::DropCause;
use banyan_core::limits::GROUP_WINDOW_MAX;
use banyan_core::position::MessagePosition;
use banyan_mqtt::connection::Connection;
use banyan_mqtt::connection::effect::AckKind;
use banyan_mqtt::packet::QoS;

use crate::Driver;

/// A member returns its unsent messages if they would take its client more intervals than this.
const WAITING_INTERVALS_MAX: u64 = 4;

impl Driver {
    /// Handles an acknowledgement of `packet_id` with an error code, and with this `reason`.
    pub fn refuse(&mut self, packet_id: u16, reason: &str, connection: &Connection) {
        let has_failed =
            connection.reports_failures() && self.member.as_ref().is_some_and(|member| member.may_fail(packet_id));
        let verdict = match has_failed {
            true => Verdict::Failed(failure_text(reason)),
            false => Verdict::Dropped(DropCause::Refused),
        };
        self.finish(packet_id, AckKind::Done, Some(verdict));
    }

    /// Finishes a message of a group that was not in flight.
    pub(crate) fn drop_assigned(&mut self, position: MessagePosition, cause: DropCause) {
        let progress = self.record_soon();
        progress.settled.push(position);
        progress
            .undelivered
            .push(Undelivered::Assigned(position, Verdict::Dropped(cause)));
    }

    /// Counts a message of the session's own subscriptions that the next `Progress` passes.
    pub(crate) fn drop_passed(&mut self, position: MessagePosition, cause: DropCause) {
        self.next.grow(size_of::<Undelivered>());
        self.next
            .progress
            .undelivered
            .push(Undelivered::Passed(position, cause));
    }

    /// Returns the assigned messages that would wait long for the client, if other members could have them. No `Progress` may be pending.
    pub(crate) fn return_unsent(&mut self, connection: &Connection) {
        let Some(member) = &mut self.member else { return };
        let is_blocked = !connection.can_deliver(QoS::AtLeastOnce) && self.outbox.has_assigned();
        let Some(answered_count) = member.answered_while_blocked(is_blocked) else {
            return;
        };
        let snapshot = self.context.state.snapshot();
        let Some(session) = snapshot.session(self.outbox.client_id()) else {
            return;
        };
        let sent_count = connection.inflight_count();
        let unsent_count = session.shared_texts().count().saturating_sub(sent_count);
        // In an ordered group, the key selects the member. The only member would get them back, in another order.
        let has_others = |text: &[u8]| {
            let group = str::from_utf8(text).ok().and_then(|text| snapshot.group(text));
            group.is_some_and(|group| group.key_levels().is_none() && group.connected_count() > 1)
        };
        if unsent_count as u64 <= WAITING_INTERVALS_MAX * answered_count
            || !session.assigned.keys().all(|(_, text)| has_others(text))
        {
            return;
        }
        member.window.narrow(sent_count);
        for position in self.outbox.take_assigned(GROUP_WINDOW_MAX.into()) {
            self.next.progress.settled.push(position);
            self.next
                .progress
                .undelivered
                .push(Undelivered::Assigned(position, Verdict::Unsent));
        }
    }
}
