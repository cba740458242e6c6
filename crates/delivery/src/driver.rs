//! Sends messages on one connection.
//!
//! ```text
//! outbox, replays ──► collect ─┬──► PUBLISH
//!                              └──► Progress{cursor, sent} ──► committed ──► PUBLISH
//! PUBACK, PUBCOMP ──► Progress{done}, with the next one, or within 1 s; from a member of a group within 100 ms, or once it has 32
//! PUBREC ──► Progress{received} at once ──► committed ──► PUBREL
//! ```
//!
//! [`Recording`] and [`crate::unrecorded`] decide which messages are recorded before they are sent, and [`crate::progress`] builds the commands.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::{Delivery, Item, Message, Outbox, Workload};
use banyan_core::command::{Progress, ReplayFrom, Verdict};
use banyan_core::delivery_outcome::DropCause;
use banyan_core::gap::Gap;
use banyan_core::planted::{Bug, planted};
use banyan_core::position::MessagePosition;
use banyan_core::state::Session;
use banyan_core::store::StoreError;
use banyan_core::topic::SubscriptionFilter;
use banyan_mqtt::connection::deliver::DeliverResult;
use banyan_mqtt::connection::effect::AckKind;
use banyan_mqtt::connection::{Connection, NewSubscription, packet_ids};
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::blocking;
use bytes::BytesMut;
use tokio::time::Instant;

use crate::batch::{Batch, Outgoing, Recording};
use crate::conditions::Conditions;
use crate::copies::Copies;
use crate::gaps::GapNotice;
use crate::member::{Member, Recorded};
use crate::progress::{Acknowledged, Pending};
use crate::replay::Replay;
use crate::replays::Replays;
use crate::resume::Resend;
use crate::room::Room;
use crate::rules::Authorization;
use crate::unrecorded::Unrecorded;
use crate::views::ViewSubscription;
use crate::{Context, DeliverySettings};

/// Actions for the caller after [`Driver::pump`].
#[derive(Debug, Default)]
pub struct Step {
    /// Propose this command, and call [`Driver::committed`] after its commit.
    pub propose: Option<Progress>,
    /// There is more to read: call again after other tasks have run.
    pub yields: bool,
    /// Shared subscriptions that the client may not have any more: the cluster must remove them, and
    /// [`Driver::read_assigned`] follows.
    pub lost: Vec<SubscriptionFilter>,
    /// Subscriptions with which the client may read more than before, or that must be reset: store them as if the client had
    /// subscribed anew, and call [`Driver::subscribe_anew`].
    pub grown: Vec<NewSubscription>,
}

/// Whether to continue after a step.
pub(crate) enum Collected {
    More,
    /// The client, the rate limit or the outbox has nothing more for now.
    Blocked,
    /// Many rows were read and few matched: yield to other tasks.
    Yield,
}

/// The positions of the replays of some subscriptions; `None`: finished.
pub(crate) type Replayed = BTreeMap<SubscriptionFilter, Option<ReplayFrom>>;

/// The sending half of a connection.
pub struct Driver {
    pub(crate) context: Arc<Context>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) recording: Recording,
    /// Whether its session outlives the connection, and so gets messages before the state records them.
    pub(crate) sends_unrecorded: bool,
    pub(crate) unrecorded: Unrecorded,
    pub(crate) snapshot_lease: Duration,
    /// Messages in flight on the previous connection, to be sent again before anything else.
    resends: VecDeque<Resend>,
    pub(crate) replays: Replays,
    /// The subscriptions to views, in the order of their turns.
    pub(crate) views: VecDeque<ViewSubscription>,
    /// Whether views are sent before the outbox. Alternates, so that neither can keep the client's window to itself.
    views_go_first: bool,
    /// The conditions of the subscriptions; `None` until the client uses `where`.
    pub(crate) conditions: Option<Box<Conditions>>,
    pub(crate) copies: Copies,
    pub(crate) room: Room,
    /// The next `Progress`, and the messages that it records.
    pub(crate) next: Batch,
    /// The `Progress` that is proposed and not committed yet.
    pub(crate) pending: Option<Box<Pending>>,
    pub(crate) acknowledged: Option<Acknowledged>,
    /// The state as a member of groups; `None` until one assigns a message that must be acknowledged.
    pub(crate) member: Option<Box<Member>>,
    pub(crate) gap_notice: Option<Box<GapNotice>>,
    pub(crate) authorization: Authorization,
}

impl Driver {
    pub(crate) fn new(
        context: &Arc<Context>,
        outbox: Arc<Outbox>,
        recording: Recording,
        settings: &DeliverySettings,
    ) -> Self {
        Self {
            context: Arc::clone(context),
            outbox,
            recording,
            sends_unrecorded: false,
            unrecorded: Unrecorded::default(),
            snapshot_lease: settings.snapshot_lease,
            resends: VecDeque::new(),
            replays: Replays::new(settings.replay_rate_max),
            views: VecDeque::new(),
            views_go_first: false,
            conditions: None,
            copies: Copies::default(),
            room: Room::new(context.broker.budgets(), &settings.queued),
            next: Batch::default(),
            pending: None,
            acknowledged: None,
            member: None,
            gap_notice: None,
            authorization: Authorization::default(),
        }
    }

    /// As [`new`](Self::new), for a stored `session`: first sends `resends` again. `replays` have positions in the outbox.
    pub(crate) fn resume(
        mut self,
        session: &Session,
        resends: VecDeque<Resend>,
        replays: BTreeMap<u64, Replay>,
    ) -> Self {
        self.replays.resume(replays);
        self.sends_unrecorded = session.expiry_s > 0;
        self.unrecorded = Unrecorded::after(session.sent_through);
        Self { resends, ..self }
    }

    /// The messages to send.
    #[must_use]
    pub fn outbox(&self) -> &Arc<Outbox> {
        &self.outbox
    }

    /// Whether the cluster stores this session's subscription to `filter`.
    #[must_use]
    pub fn is_stored(&self, filter: &SubscriptionFilter) -> bool {
        self.outbox.is_persistent() || matches!(filter, SubscriptionFilter::Shared(_))
    }

    /// Number of unfinished replays.
    #[must_use]
    pub fn replay_count(&self) -> usize {
        self.replays.count()
    }

    /// The next time at which [`pump`](Self::pump) must be called even without an event.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        if self.authorization.is_paused() {
            return self.room.deadline();
        }
        let acks = self.acknowledgements_due().filter(|_| self.pending.is_none());
        let blocked = self
            .member
            .as_deref()
            .and_then(Member::deadline)
            .filter(|_| self.pending.is_none());
        let report = self.unrecorded.report_deadline();
        [acks, blocked, report, self.replays.deadline(), self.room.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// After [`count_output`](Self::count_output): whether [`pump`](Self::pump) has nothing to do before the
    /// [deadline](Self::deadline), unless the outbox wakes the connection, or another method changes the driver.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.room.is_idle()
            && self.resends.is_empty()
            && self.views.is_empty()
            && !self.unrecorded.has_answers()
            && self.replay_count() == 0
            && !self.owes_gap_notice()
            && self.outbox.is_empty()
    }

    fn check_invariants(&self) {
        assert!(
            self.resends.is_empty() || self.next.messages.is_empty(),
            "no new message overtakes those of the previous connection"
        );
    }

    /// Drops snapshots that were not read for the duration of their lease.
    pub fn end_leases(&mut self, now: Instant) {
        self.replays.end_leases(now, &self.context.broker.budgets().memory);
    }

    /// Writes the messages that can be sent now to `out`, up to `bytes_target`.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn pump(
        &mut self,
        connection: &mut Connection,
        out: &mut BytesMut,
        bytes_target: usize,
    ) -> Result<Step, StoreError> {
        let mut step = Step::default();
        self.pass_on_delivered(connection);
        match self.follow_rules() {
            Some(lost) => step.lost = lost,
            None => return Ok(step),
        }
        step.grown = self.authorization.take_grown();
        self.replays.rest();
        // The state contains all messages that were taken from the outbox, unless a `Progress` is pending.
        if self.pending.is_none() && self.outbox.take_missed_assigned() {
            self.outbox.stop_assigned();
            self.read_assigned()?;
        }
        let awaits_report = self.unrecorded.awaits_report(connection);
        let is_sent_again = self.send_again(connection, out, bytes_target)? && !awaits_report;
        // Acknowledgements are proposed even before everything was sent again: the client's receive window may depend
        // on them.
        if is_sent_again && (self.pending.is_none() || self.recording == Recording::SharedExactlyOnce) {
            let before = (out.len(), connection.inflight_count());
            if self.views_go_first {
                self.send_views(connection, out, bytes_target);
            }
            step.yields = self.collect(connection, out, bytes_target)?;
            if !self.views_go_first {
                self.send_views(connection, out, bytes_target);
            }
            self.views_go_first ^= before != (out.len(), connection.inflight_count());
        } else if is_sent_again && self.member.is_some() {
            self.send_assigned(connection, out, bytes_target);
        }
        self.check_invariants();
        if self.pending.is_some() {
            return Ok(step);
        }
        self.return_unsent(connection);
        let mut positions = self.take_view_positions(false);
        self.next.progress.replayed.append(&mut positions);
        if self.next.progress.is_empty() && !self.has_urgent_acknowledgements(out.len() >= bytes_target) {
            // Without a `Progress`, the batch contains only messages that are not in the log.
            let messages = std::mem::take(&mut self.next.messages);
            self.next.bytes = 0;
            self.send(messages, connection, out);
            if self.outbox.is_persistent()
                && self.resends.is_empty()
                && self.replay_count() == 0
                && !self.owes_gap_notice()
                && (!self.unrecorded.is_open() || planted(Bug::IdleInFlight))
            {
                self.outbox.settle();
            }
            return Ok(step);
        }
        step.propose = Some(self.begin_progress(connection));
        Ok(step)
    }

    /// Returns whether all messages of the previous connection were sent again.
    fn send_again(
        &mut self,
        connection: &mut Connection,
        out: &mut BytesMut,
        bytes_target: usize,
    ) -> Result<bool, StoreError> {
        if self.resends.is_empty() {
            return Ok(true);
        }
        let snapshot = self.context.state.snapshot();
        let permissions = self.outbox.access().permissions();
        while let Some(resend) = self.resends.front() {
            if out.len() >= bytes_target || self.room.is_waiting() {
                return Ok(false);
            }
            let packet_id = resend.packet_id;
            let message = blocking::read(snapshot.may_block(), || snapshot.message_at(resend.position))?;
            let revision = resend.position.revision;
            let gap = (resend.overdue && message.is_none()).then_some(Gap {
                from: revision,
                through: revision,
            });
            let cause = message
                .as_ref()
                .map_or(resend.cause_of_loss(), |_| DropCause::NotAuthorized);
            let finished = match message.filter(|change| permissions.may_receive(&change.topic)) {
                Some(change) => {
                    let message = Message::of_change(&change, snapshot.log_time_us);
                    if !self.room.admit(message.bytes(), None) {
                        return Ok(false);
                    }
                    let (retain, subscription_ids) = resend.options_for(&message);
                    let now_us = self.context.state.log_time_us();
                    let outgoing = message.resent(resend.qos, retain, &subscription_ids, now_us);
                    match connection.deliver_reserved(packet_id, &outgoing, out) {
                        // The previous connection had more messages in flight than this one accepts at a time.
                        DeliverResult::WindowFull => return Ok(false),
                        DeliverResult::TooLarge => {
                            Some((connection.abandon(packet_id, resend.qos), DropCause::TooLarge))
                        }
                        _ => None,
                    }
                }
                None => Some((connection.abandon(packet_id, resend.qos), cause)),
            };
            if let Some((kind, cause)) = finished {
                self.finish(packet_id, kind, Some(Verdict::Dropped(cause)));
            }
            if let Some(gap) = gap {
                // Stored by the command that forgets the message.
                let progress = self.record_soon();
                progress.gap = Some(gap.with(progress.gap));
                self.notify_of(gap);
            }
            self.resends.pop_front();
        }
        Ok(true)
    }

    /// Takes messages as long as the client accepts them, `out` contains less than `bytes_target`, and the next
    /// `Progress` has room. Returns whether there is more to read.
    fn collect(
        &mut self,
        connection: &mut Connection,
        out: &mut BytesMut,
        bytes_target: usize,
    ) -> Result<bool, StoreError> {
        let mut replayed = Replayed::new();
        let mut collected = Ok(Collected::More);
        while let Ok(Collected::More) = collected
            && out.len() < bytes_target
            && self.is_up_to_date()
            && !self.room.is_waiting()
            && !self.next.is_full(
                replayed.len(),
                self.member.as_ref().map_or(0, |member| member.window.size()),
            )
        {
            if self.conditions.as_deref_mut().is_some_and(Conditions::ends_turn) {
                collected = Ok(Collected::Yield);
                break;
            }
            collected = match self.replays.current.take() {
                Some(replay) => self.replay(replay, connection, out, &mut replayed),
                None => Ok(self.take_next(connection, out)),
            };
        }
        // Only the last position of each subscription is needed.
        self.next.progress.replayed.extend(replayed);
        Ok(matches!(collected?, Collected::Yield))
    }

    /// Sends the next messages of a persistent session as long as groups have assigned them, and they need no record.
    fn send_assigned(&mut self, connection: &mut Connection, out: &mut BytesMut, bytes_target: usize) {
        while out.len() < bytes_target && self.may_skip_batch() && !self.room.is_waiting() && !self.owes_gap_notice() {
            let may_send = |delivery: &Delivery| {
                needs_no_record(delivery)
                    && self.authorization.is_current(self.outbox.access())
                    && connection.can_deliver(delivery.qos)
                    && self.room.admit(delivery.message.bytes(), None)
            };
            let workload = self.member.as_deref().map_or(Workload::Idle, Member::workload);
            let Some(Item::Message(delivery)) = self.outbox.pop_message(workload, may_send) else {
                return;
            };
            self.take(delivery, connection, out);
        }
    }

    /// Whether a persistent session may get a message of a group at once, because that overtakes no other.
    fn may_skip_batch(&self) -> bool {
        self.sends_unrecorded && self.next.messages.is_empty() && !self.has_pending_messages()
    }

    /// Takes the next item of the outbox.
    fn take_next(&mut self, connection: &mut Connection, out: &mut BytesMut) -> Collected {
        if let Some(collected) = self.take_gap_notice(connection) {
            return collected;
        }
        let (room, tested_for) = (&mut self.room, self.conditions.as_ref().map(|_| self.outbox.access()));
        // Since the caller's check, the rules may have changed, and a later message may have arrived.
        let may_send = |delivery: &Delivery| {
            self.authorization.is_current(self.outbox.access())
                && connection.can_deliver(delivery.qos)
                && room.admit(delivery.message.bytes(), tested_for)
        };
        let workload = self.member.as_deref().map_or(Workload::Idle, Member::workload);
        match self.outbox.pop(workload, may_send) {
            None => return Collected::Blocked,
            Some(Item::Message(delivery)) => {
                let admitted = match &mut self.conditions {
                    Some(conditions) => conditions.narrow(delivery, self.outbox.client_id()),
                    None => Some(delivery),
                };
                if let Some(delivery) = admitted.and_then(|delivery| self.copies.without_superseded(delivery)) {
                    self.take(delivery, connection, out);
                }
            }
            Some(Item::Gap(gap)) => self.notify_of(gap),
            Some(Item::Replay(number)) => {
                self.replays.start(number);
                self.copies.reach(number);
                if let Some(replay) = self
                    .replays
                    .current
                    .as_ref()
                    .filter(|_| self.recording == Recording::All)
                {
                    self.next.pass(replay.moment());
                }
            }
        }
        Collected::More
    }

    /// Sends a message, or adds it to the next `Progress`.
    fn take(&mut self, delivery: Delivery, connection: &mut Connection, out: &mut BytesMut) {
        let Delivery {
            message,
            qos,
            retain,
            subscription_ids,
            shared,
            ..
        } = &delivery;
        let position = message.position();
        let assigned = position.filter(|_| *shared && *qos > QoS::AtMostOnce);
        if assigned.is_some() {
            self.member.get_or_insert_with(Member::new);
        }
        let own = position.filter(|_| self.recording == Recording::All && !shared);
        let log_time_us = || self.context.state.log_time_us();
        let outgoing = message.outgoing(*qos, *retain, subscription_ids, log_time_us);
        let Some(outgoing) = outgoing.filter(|_| message.is_for(connection)) else {
            // The message has expired.
            match assigned {
                Some(position) => self.drop_assigned(position, DropCause::Expired),
                None if *shared => {}
                None if self.recording == Recording::All => {
                    own.into_iter().for_each(|position| self.next.pass(position));
                    if let Some(position) = position.filter(|_| *qos > QoS::AtMostOnce) {
                        self.drop_passed(position, DropCause::Expired);
                    }
                    self.next.push_expired(connection, delivery);
                }
                None => message.send_expired(*retain, subscription_ids, connection, out),
            }
            return;
        };
        let packet_id = match (*qos, assigned, own) {
            (QoS::AtLeastOnce, Some(position), _) => connection.reserve_derived(packet_ids::of_shared(position)),
            (QoS::AtLeastOnce, _, Some(position)) => self.unrecorded.reserve(position, connection),
            _ => position.and_then(|_| connection.reserve(*qos)),
        };
        let is_sent_now = match self.recording {
            Recording::SharedExactlyOnce => assigned.is_none() || needs_no_record(&delivery),
            Recording::All if needs_no_record(&delivery) => self.may_skip_batch(),
            Recording::All => (own.filter(|_| *qos == QoS::AtLeastOnce).zip(packet_id))
                .is_some_and(|(position, packet_id)| self.leave_unrecorded(position, packet_id)),
        };
        if !is_sent_now {
            own.into_iter().for_each(|position| self.next.pass(position));
            return self.record_first(delivery, assigned, packet_id);
        }
        let result = match packet_id {
            Some(packet_id) => connection.deliver_reserved(packet_id, &outgoing, out),
            None => connection.deliver(&outgoing, out),
        };
        assert_ne!(
            result,
            DeliverResult::WindowFull,
            "messages are taken only if they can be delivered"
        );
        match (result, assigned, packet_id, &mut self.member) {
            (DeliverResult::Sent { .. }, Some(position), Some(packet_id), Some(member)) => {
                member.begin(packet_id, Recorded::Assigned(position), &delivery);
            }
            (DeliverResult::TooLarge, Some(position), ..) => self.drop_assigned(position, DropCause::TooLarge),
            (DeliverResult::TooLarge, None, Some(packet_id), _) => {
                self.finish_unrecorded(packet_id, Some(&Verdict::Dropped(DropCause::TooLarge)));
            }
            // It is sent, or the connection has ended.
            _ => {}
        }
    }

    /// Adds a message to the next `Progress`. `assigned` is its position if a group waits for its acknowledgement.
    fn record_first(&mut self, delivery: Delivery, assigned: Option<MessagePosition>, packet_id: Option<u16>) {
        match assigned {
            Some(position) if self.recording == Recording::SharedExactlyOnce && delivery.qos == QoS::ExactlyOnce => {
                self.next.progress.settled.push(position);
            }
            _ => {
                self.next.put_in_flight(&delivery, packet_id);
                if let (Some(member), Some(packet_id), Some(_)) = (&mut self.member, packet_id, assigned) {
                    member.begin(packet_id, Recorded::InFlight, &delivery);
                }
                self.next.grow(delivery.message.bytes());
            }
        }
        self.next.messages.push(Outgoing::Message(delivery, packet_id));
    }

    pub(crate) fn send(&mut self, messages: Vec<Outgoing>, connection: &mut Connection, out: &mut BytesMut) {
        if messages.is_empty() {
            return;
        }
        let state = Arc::clone(&self.context.state);
        let permissions = self.outbox.access().permissions();
        for outgoing in messages {
            // The rules may have changed since it was collected.
            let finished = match outgoing.topic().is_none_or(|topic| permissions.may_receive(topic)) {
                true => outgoing.send(connection, || state.log_time_us(), out),
                false if outgoing.is_shared() => {
                    // Its group gives it to another member once this connection has ended.
                    self.outbox.close(ReasonCode::NotAuthorized);
                    None
                }
                false => outgoing.cancel(connection).zip(Some(DropCause::NotAuthorized)),
            };
            if let Some((packet_id, cause)) = finished {
                self.finish(packet_id, AckKind::Done, Some(Verdict::Dropped(cause)));
            }
        }
    }
}

/// Whether a group has assigned `delivery`, and takes it back if the connection ends without its acknowledgement.
fn needs_no_record(delivery: &Delivery) -> bool {
    delivery.shared && delivery.qos == QoS::AtLeastOnce && delivery.message.position().is_some() && !delivery.is_alone()
}
