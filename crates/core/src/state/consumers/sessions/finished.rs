//! Decides the delivery outcomes of the messages that a connection has finished.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::command::{Progress, Undelivered, Verdict};
use crate::delivery_outcome::{DeliveryCounters, DeliveryOutcome, DropCause};
use crate::keyspace::Session;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError};

/// The messages that one `Progress` takes from a session.
#[derive(Default)]
pub(super) struct Finished {
    /// The delivery outcomes of those of its own subscriptions.
    pub(super) own: DeliveryCounters,
    /// Runs of delivered messages of one group: its text, and their number.
    delivered: Vec<(Bytes, u64)>,
    /// The other messages of groups.
    undelivered: Vec<(Bytes, MessagePosition, Verdict)>,
}

impl Finished {
    /// Finds the messages that `progress` takes from `session`. `is_answered` selects its packet identifiers. One of QoS 2 counts at
    /// its PUBREC.
    pub(super) fn of(session: &Session, progress: &Progress, is_answered: impl Fn(u16) -> bool) -> Self {
        let mut finished = Self::default();
        let is_new = |position: &&MessagePosition| **position > session.cursor || planted(Bug::CountedTwice);
        let delivered_count = progress.delivered.iter().filter(is_new).count();
        finished.own.add(DeliveryOutcome::Delivered, delivered_count as u64);
        let (mut by_packet_id, mut by_position) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for undelivered in &progress.undelivered {
            match undelivered {
                Undelivered::InFlight(packet_id, verdict) => drop(by_packet_id.insert(*packet_id, verdict)),
                Undelivered::Assigned(position, verdict) => by_position.entry(*position).or_default().push(verdict),
                Undelivered::Passed(_, cause) => finished.own.add(DeliveryOutcome::Dropped(*cause), 1),
            }
        }
        for message in session
            .in_flight
            .iter()
            .filter(|message| !message.received && is_answered(message.packet_id))
        {
            let verdict = by_packet_id.get(&message.packet_id).copied();
            match (&message.shared, verdict) {
                (Some(text), verdict) => finished.add_shared(text, message.position, verdict),
                (None, None) => finished.own.add(DeliveryOutcome::Delivered, 1),
                (None, Some(Verdict::Dropped(cause))) => finished.own.add(DeliveryOutcome::Dropped(*cause), 1),
                (None, Some(_)) => finished.own.add(DeliveryOutcome::Dropped(DropCause::Refused), 1),
            }
        }
        // Several groups may have assigned one message. Each mention takes the first that is left.
        let mut settled = progress.settled.clone();
        settled.sort_unstable();
        let mut settled = settled.into_iter().peekable();
        for (position, text) in session.assigned.keys() {
            while settled.next_if(|other| other < position).is_some() {}
            if settled.next_if_eq(position).is_some() {
                finished.add_shared(text, *position, by_position.get_mut(position).and_then(Vec::pop));
            } else if settled.peek().is_none() {
                break;
            }
        }
        finished
    }

    fn add_shared(&mut self, text: &Bytes, position: MessagePosition, verdict: Option<&Verdict>) {
        match (verdict, self.delivered.last_mut()) {
            (Some(verdict), _) => self.undelivered.push((text.clone(), position, verdict.clone())),
            (None, Some((last, count))) if last == text => *count += 1,
            (None, _) => self.delivered.push((text.clone(), 1)),
        }
    }
}

impl Writer<'_> {
    /// Counts the messages of groups in `finished`, or returns them. The session must still hold them.
    pub(super) fn finish_shared(&mut self, finished: Finished, applied: &mut Applied) -> Result<(), ApplyError> {
        for (text, count) in finished.delivered {
            self.consumers
                .count_for_group(self.rows, &text, DeliveryOutcome::Delivered, count);
        }
        for (text, position, verdict) in finished.undelivered {
            match verdict {
                Verdict::Dropped(cause) => {
                    self.consumers
                        .count_for_group(self.rows, &text, DeliveryOutcome::Dropped(cause), 1);
                }
                Verdict::Failed(error) => self.fail_delivery(&text, position, &error, applied)?,
                Verdict::Unsent => self.consumers.take_back(self.rows, &text, position),
            }
        }
        Ok(())
    }
}
