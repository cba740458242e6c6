//! Builds the `Progress` commands of a connection from its next batch and its acknowledgements.
//!
//! Only one `Progress` is pending at a time. Otherwise, if one was refused, a later one could move the cursor past messages that were
//! never recorded as in flight. Acknowledgements that arrive meanwhile are added to the next `Progress`. If one fails, the connection
//! ends, and the next connection continues from the state.

use std::time::Duration;

use banyan_core::command::{Progress, Undelivered, Verdict};
use banyan_core::limits::GROUP_WINDOW_MIN;
use banyan_core::position::MessagePosition;
use banyan_mqtt::connection::Connection;
use banyan_mqtt::connection::effect::{AckKind, Effect};
use bytes::BytesMut;
use tokio::time::Instant;

use crate::Driver;
use crate::batch::{Batch, Outgoing, Recording};
use crate::member::{Member, Recorded};

/// Longest delay of an acknowledgement, to record it with others or with the next message. What a client has acknowledged this
/// shortly before its node dies is sent again.
pub(crate) const ACK_DELAY: Duration = Duration::from_secs(1);
/// Longest delay of an acknowledgement from a member of a group, whose window opens only when its acknowledgements are recorded.
const MEMBER_ACK_DELAY: Duration = Duration::from_millis(100);

/// An idle session records its cursor when it disconnects, if that is more revisions behind than one read of storage covers.
const CURSOR_LAG_MAX: u64 = 256;

/// Acknowledgements that are not in the state yet.
pub(crate) struct Acknowledged {
    /// The command that records them.
    progress: Progress,
    /// The arrival of the first one, from which their delay is measured.
    since: Instant,
}

/// The parts of the pending `Progress` that are needed after its commit.
pub(crate) struct Pending {
    /// The messages that it records.
    messages: Vec<Outgoing>,
    /// Their size.
    bytes: usize,
    /// The packet identifiers whose PUBREL it allows.
    received: Vec<u16>,
    /// The messages that it takes from the assigned ones.
    unassigned: Vec<MessagePosition>,
}

impl Driver {
    /// Handles an acknowledgement of `packet_id` from the client.
    pub fn acknowledge(&mut self, packet_id: u16, kind: AckKind) {
        self.finish(packet_id, kind, None);
    }

    /// As [`acknowledge`](Self::acknowledge). `verdict` is present if the message was not delivered.
    pub(crate) fn finish(&mut self, packet_id: u16, kind: AckKind, verdict: Option<Verdict>) {
        if self.finish_unrecorded(packet_id, verdict.as_ref()) || self.acknowledge_view(packet_id) {
            return;
        }
        let of_group = self.member.as_mut().and_then(|member| member.finish(packet_id));
        match (of_group, kind) {
            _ if let Some(gap) = self.acknowledged_gap(packet_id) => self.record_soon().noticed = Some(gap),
            (Some(Recorded::Assigned(position)), _) => {
                let progress = self.record_soon();
                progress.settled.push(position);
                progress
                    .undelivered
                    .extend(verdict.map(|verdict| Undelivered::Assigned(position, verdict)));
            }
            (None, _) if self.recording == Recording::SharedExactlyOnce => {}
            (_, AckKind::Done) => {
                let progress = self.record_soon();
                progress.done.push(packet_id);
                progress
                    .undelivered
                    .extend(verdict.map(|verdict| Undelivered::InFlight(packet_id, verdict)));
            }
            (_, AckKind::Received) => {
                let progress = self.record_soon();
                progress.received.push(packet_id);
                progress
                    .undelivered
                    .extend(verdict.map(|verdict| Undelivered::InFlight(packet_id, verdict)));
            }
        }
    }

    /// The command of the acknowledgements, to add one. Starts their delay if it is the first.
    pub(crate) fn record_soon(&mut self) -> &mut Progress {
        let first = || Acknowledged {
            progress: Progress::default(),
            since: Instant::now(),
        };
        &mut self.acknowledged.get_or_insert_with(first).progress
    }

    /// Whether the state has a message in flight under `packet_id` that the client has acknowledged.
    pub(crate) fn has_finished(&self, packet_id: u16) -> bool {
        (self.acknowledged.as_ref()).is_some_and(|acknowledged| acknowledged.progress.done.contains(&packet_id))
    }

    /// Whether messages wait for the commit of the pending `Progress`.
    pub(crate) fn has_pending_messages(&self) -> bool {
        self.pending
            .as_ref()
            .is_some_and(|pending| !pending.messages.is_empty())
    }

    fn take_acknowledged(&mut self) -> Option<Progress> {
        self.acknowledged.take().map(|acknowledged| acknowledged.progress)
    }

    /// The time at which the acknowledgements and the unrecorded messages are proposed even without a further message.
    pub(crate) fn acknowledgements_due(&self) -> Option<Instant> {
        let delay = self.member.as_ref().map_or(ACK_DELAY, |_| MEMBER_ACK_DELAY);
        let due = self
            .acknowledged
            .as_ref()
            .map(|acknowledged| acknowledged.since + delay);
        due.into_iter().chain(self.unrecorded.deadline()).min()
    }

    /// Whether the acknowledgements need a `Progress` of their own now. `is_buffer_full`: the socket must take bytes before further
    /// messages are collected.
    pub(crate) fn has_urgent_acknowledgements(&self, is_buffer_full: bool) -> bool {
        let is_urgent = |Acknowledged { progress, .. }: &Acknowledged| {
            // Messages that are recorded first would wait for the commit of these acknowledgements. They can be collected as soon as
            // the socket has taken the last ones.
            let awaits_socket = self.recording == Recording::All && is_buffer_full && progress.settled.is_empty();
            let fills_window = |member: &Member| finished_count(progress) >= member.window.urgent_count();
            !progress.received.is_empty() || self.member.as_deref().is_some_and(fills_window) && !awaits_socket
        };
        self.acknowledged.as_ref().is_some_and(is_urgent)
            || self.acknowledgements_due().is_some_and(|due| Instant::now() >= due)
    }

    /// Returns the `Progress` of the next batch and the acknowledgements, which is pending from now on.
    pub(crate) fn begin_progress(&mut self, connection: &mut Connection) -> Progress {
        assert!(self.pending.is_none(), "only one Progress is pending at a time");
        let Batch {
            mut progress,
            messages,
            bytes,
        } = std::mem::take(&mut self.next);
        if let Some(Progress {
            done,
            received,
            mut settled,
            gap,
            noticed,
            mut undelivered,
            ..
        }) = self.take_acknowledged()
        {
            (progress.done, progress.received) = (done, received);
            progress.settled.append(&mut settled);
            progress.undelivered.append(&mut undelivered);
            progress.gap = gap.map(|gap| gap.with(progress.gap)).or(progress.gap);
            progress.noticed = progress.noticed.or(noticed);
        }
        self.record_unrecorded(&mut progress);
        if let Some(member) = &self.member {
            self.outbox.activity().group_acknowledgements = member.answered_count as u16;
        }
        progress.window = self
            .member
            .as_mut()
            .map(|member| member.window.after(finished_count(&progress)));
        if let Some(window) = progress.window.filter(|window| *window > GROUP_WINDOW_MIN) {
            connection.widen_window(window);
        }
        self.pending = Some(Box::new(Pending {
            messages,
            bytes,
            received: progress.received.clone(),
            unassigned: self.unassigned_by(&progress).collect(),
        }));
        progress
    }

    /// Sends the messages of the pending `Progress` after its commit.
    pub fn committed(&mut self, connection: &mut Connection, effects: &mut Vec<Effect>, out: &mut BytesMut) {
        let Some(Pending { messages, received, .. }) = self.pending.take().map(|pending| *pending) else {
            return;
        };
        self.send(messages, connection, out);
        for packet_id in received {
            connection.release(packet_id, effects);
        }
    }

    /// Size of the messages that wait for the commit of a `Progress`.
    pub(crate) fn uncommitted_bytes(&self) -> usize {
        self.next.bytes + self.pending.as_ref().map_or(0, |pending| pending.bytes)
    }

    /// Shared messages that are being sent, or were sent, although the state still assigns them to this session.
    /// A message that several subscriptions have assigned may occur once for each.
    #[must_use]
    pub fn sending(&self) -> Vec<MessagePosition> {
        let pending = self.pending.iter().flat_map(|pending| &pending.unassigned);
        let sent = self
            .member
            .iter()
            .flat_map(|member| member.unrecorded())
            .map(|sent| sent.position);
        let settled = self
            .acknowledged
            .iter()
            .flat_map(|acknowledged| &acknowledged.progress.settled);
        let recorded = pending.chain(settled).copied();
        sent.chain(recorded)
            .chain(self.unassigned_by(&self.next.progress))
            .collect()
    }

    /// The messages that `progress` takes from the assigned ones, and that may still be there when those are read again.
    fn unassigned_by<'a>(&self, progress: &'a Progress) -> impl Iterator<Item = MessagePosition> + use<'a> {
        // A persistent session does not read them while a command with messages is pending.
        let sent = if self.recording == Recording::All {
            &[][..]
        } else {
            &progress.sent
        };
        progress
            .settled
            .iter()
            .copied()
            .chain(sent.iter().map(|sent| sent.position))
    }

    /// Returns the messages, the acknowledgements and the cursor that are not in the state yet, after the connection has ended.
    pub fn final_progress(&mut self) -> Option<Progress> {
        // A cursor before a gap would repeat its notice.
        let lag = if self.outbox.has_had_gap() { 0 } else { CURSOR_LAG_MAX };
        let idle = self
            .outbox
            .is_persistent()
            .then(|| self.context.broker.idle_revision(&self.outbox, lag));
        let mut progress = Progress {
            cursor: idle.flatten().map(MessagePosition::end_of),
            replayed: self.take_view_positions(true),
            ..self.take_acknowledged().unwrap_or_default()
        };
        self.record_unrecorded(&mut progress);
        // So that only these are blamed for the end of the connection.
        let member = self.member.as_ref().filter(|_| self.sends_unrecorded);
        progress
            .sent
            .extend(member.iter().flat_map(|member| member.unrecorded()));
        (!progress.is_empty()).then_some(progress)
    }
}

/// The number of messages that `progress` finishes.
fn finished_count(progress: &Progress) -> usize {
    progress.done.len() + progress.settled.len()
}
