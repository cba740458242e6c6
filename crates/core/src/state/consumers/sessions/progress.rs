//! Messages to the client (§4.3, §4.4).

use std::collections::BTreeSet;

use bytes::Bytes;

use super::finished::Finished;
use super::subscribe::copied;
use crate::command::{CaughtUp, Delivered, Progress, Sent};
use crate::delivery_outcome::{DeliveryCounters, DeliveryOutcome};
use crate::gap::Gap;
use crate::keyspace::{InFlight, Session};
use crate::limits::{EXACT_CURSOR_SUBSCRIPTIONS_MAX, GROUP_WINDOW_MAX, GROUP_WINDOW_MIN};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::former::HAS_VERDICTS;
use crate::state::rows::Rows;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, Outcome};

impl Consumers {
    /// Adds `gap` to that of a session.
    pub(in crate::state::consumers) fn session_missed(&mut self, client_id: &Bytes, gap: Gap) {
        self.touch_session(client_id);
        if let Some(session) = self.sessions.get_mut(client_id) {
            session.gap = Some(gap.with(session.gap));
        }
    }

    /// Advances the cursors of idle sessions. In a full entry, those with many subscriptions wait for the next such command.
    pub(in crate::state) fn caught_up(&mut self, rows: &mut Rows, caught_up: &CaughtUp) -> Result<Outcome, ApplyError> {
        let cursor = caught_up.cursor.min(MessagePosition::end_of(rows.revision()));
        for fence in &caught_up.fences {
            let session = self.sessions.client_of(*fence).and_then(|id| self.sessions.get(id));
            if let Some(old) = session
                && old.cursor < cursor
                && (old.subscriptions.len() <= EXACT_CURSOR_SUBSCRIPTIONS_MAX || !rows.is_item_full())
            {
                let session = Session::clone(&old);
                self.replace_session(rows, Some(&old), Some(Session { cursor, ..session }))?;
            }
        }
        Ok(Outcome::SessionChanged)
    }
}

impl Writer<'_> {
    /// Records the first sessions of `delivered`, as far as the entry has room.
    pub(in crate::state) fn delivered(
        &mut self,
        delivered: Delivered,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let mut count = 0;
        for session in delivered.0 {
            if let Some(client_id) = self.consumers.sessions.client_of(session.fence).cloned() {
                let progress = Progress {
                    cursor: Some(session.cursor),
                    delivered: session.messages,
                    ..Progress::default()
                };
                self.progress(&client_id, &progress, applied)?;
            }
            count += 1;
            if self.rows.is_item_full() {
                break;
            }
        }
        Ok(Outcome::Counted { count })
    }

    /// Records messages that a connection has finished, and those it has sent or is about to send.
    ///
    /// A shared message that is not assigned to the session is not put in flight. Only the session's own commands, and
    /// the end of its connection, remove an assigned message, so its node knows.
    pub(in crate::state) fn progress(
        &mut self,
        client_id: &Bytes,
        progress: &Progress,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let end = MessagePosition::end_of(self.rows.revision());
        let mark = (!progress.sent.is_empty())
            .then(|| self.consumers.mark_of(self.rows, client_id))
            .flatten();
        let done: BTreeSet<u16> = progress.done.iter().copied().collect();
        let received: BTreeSet<u16> = progress.received.iter().copied().collect();
        let mut own = DeliveryCounters::default();
        let finishes =
            !(done.is_empty() && received.is_empty() && progress.settled.is_empty() && progress.undelivered.is_empty());
        if (finishes || !progress.delivered.is_empty())
            && self.rows.counts_messages()
            && let Some(session) = self.consumers.sessions.get(client_id)
        {
            let finished = Finished::of(&session, progress, |packet_id| {
                done.contains(&packet_id) || received.contains(&packet_id)
            });
            if session.expiry_s > 0 {
                own = finished.own;
                self.consumers.report_for_session(client_id, &own);
            }
            drop(session);
            self.finish_shared(finished, applied)?;
        }
        if !(progress.sent.is_empty() && progress.undelivered.is_empty() && progress.delivered.is_empty()) {
            own.add(
                DeliveryOutcome::Rescued,
                self.consumers.count_rescued(self.rows, client_id, progress)?,
            );
        }
        let window_min = if self.rows.level() >= HAS_VERDICTS {
            1
        } else {
            GROUP_WINDOW_MIN
        };
        self.rows.add_work(size_of_val(&progress.delivered[..]));
        self.consumers
            .change_session(self.rows, client_id, Outcome::SessionChanged, |session| {
                session.counters.add_all(&own);
                session.in_flight.retain(|message| !done.contains(&message.packet_id));
                for message in &mut session.in_flight {
                    message.received |= message.qos == 2 && received.contains(&message.packet_id);
                }
                for position in &progress.settled {
                    take_assigned(session, *position);
                }
                put_in_flight(session, &progress.sent, mark);
                if let Some(window) = progress.window {
                    session.window = window.clamp(window_min, GROUP_WINDOW_MAX);
                }
                session
                    .gap
                    .take_if(|gap| progress.noticed.is_some_and(|noticed| noticed.contains(*gap)));
                session.gap = progress.gap.map(|gap| gap.with(session.gap)).or(session.gap);
                session.reads = progress.reads.unwrap_or(session.reads);
                if let Some(credential) = &progress.credential {
                    session.credential = Some(credential.for_session(session.has_will));
                }
                if let Some(cursor) = progress.cursor {
                    session.cursor = session.cursor.max(cursor.min(end));
                }
                for (filter, replay) in &progress.replayed {
                    let filter = filter.as_bytes();
                    if let Some(row) = session.subscriptions.get(filter) {
                        let mut row = row.clone();
                        row.subscription.replay.clone_from(replay);
                        session.subscriptions.insert(copied(&row)?);
                    }
                }
                Ok(())
            })
    }
}

fn put_in_flight(session: &mut Session, sent: &[Sent], mark: Option<MessagePosition>) {
    if sent.is_empty() {
        return;
    }
    let mut in_use: BTreeSet<u16> = session.in_flight.iter().map(|message| message.packet_id).collect();
    for sent in sent {
        let text = sent.shared.then(|| take_assigned(session, sent.position));
        if text == Some(None) {
            continue;
        }
        // An identifier is reused only when it is free; this guarantees that it never refers to two messages.
        if !in_use.insert(sent.packet_id) {
            session.in_flight.retain(|message| message.packet_id != sent.packet_id);
        }
        session.in_flight.push(InFlight {
            position: sent.position,
            packet_id: sent.packet_id,
            qos: sent.qos,
            shared: text.flatten(),
            received: false,
            overdue: !sent.shared && Some(sent.position) <= mark,
        });
    }
}

/// Removes the message at `position` from the assigned ones; if there are several, the one of the first filter. Returns
/// the filter.
fn take_assigned(session: &mut Session, position: MessagePosition) -> Option<Bytes> {
    let from = (position, Bytes::new());
    let (found, text) = session.assigned.range(from..).next().map(|(key, _)| key.clone())?;
    if found != position {
        return None;
    }
    session.assigned.remove(&(position, text.clone()));
    Some(text)
}
