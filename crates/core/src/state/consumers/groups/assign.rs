//! Shared subscriptions: each message of a group goes to exactly one of its members (§4.8.2).
//!
//! `apply` selects the member, so all nodes agree without further communication. The message is assigned to the
//! member's session ([`Session::assigned`](crate::state::Session::assigned)) until it is in flight or finished, and the node
//! that holds the connection receives it as [`Assigned`].
//!
//! - If no messages wait and a member has room, the message is assigned to that member.
//! - Otherwise it waits after the group's cursor, as for a disconnected session, until a member has room. Waiting
//!   messages are assigned after an acknowledgement, when a member joins, or by the leader's `Assign` if one command
//!   could not assign them all.
//! - If a member is lost, its unacknowledged messages are returned and assigned to others first. QoS 2 messages in
//!   flight are the exception, because they may have arrived and must not arrive twice: they stay with the session
//!   [MQTT-4.8.2-4] and end with it [MQTT-4.8.2-5].
//! - A message that is returned repeatedly is [sent alone, and pauses](super::retries).
//! - Messages that a member receives with QoS 0 are not tracked. If no member is connected, they are dropped.
//!
//! Code that changes a session calls this module to update its groups. Only [`Consumers::assign_to`] changes sessions from
//! here. Rows of groups are written once per entry, however many messages it contains ([`super::rows`]).

use std::collections::BTreeSet;

use bytes::Bytes;

use super::group::Group;
use super::order::MovingKeys;
use super::receiver::receiver;
use super::retries::Blame;
use crate::counter;
use crate::delivery_outcome::{DeliveryOutcome, DropCause};
use crate::keyspace::FormatError;
use crate::keyspace::group::RevisionGap;
use crate::limits::{
    ASSIGN_CHUNK_MESSAGES_MAX, ENTRY_SERVE_ROWS_MAX, GROUP_OWNERS_MAX, GROUP_SERVE_BYTES_MAX, GROUP_SERVE_REVISIONS,
    GROUP_SERVE_ROW_BYTES, GROUP_SERVE_ROWS,
};
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::state::consumers::Consumers;
use crate::state::consumers::retention::Wants;
use crate::state::former::{COUNTS_MESSAGES, HAS_GROUP_WINDOWS, SCOPES_POLICIES, SERVES_GROUPS_ALIKE};
use crate::state::rows::{ROW_WORK, Rows, SMALL_WORK};
use crate::state::snapshot::Waiting;
use crate::state::{ApplyError, Assigned, Change, ChangeKind, Session, State};
use crate::store::StoreError;
use crate::topic::SharedFilter;

/// Groups that need attention, by the texts of their subscriptions.
#[derive(Debug, Default)]
pub(in crate::state::consumers) struct GroupMarks {
    /// Groups with waiting messages; derived from the groups.
    pub(in crate::state::consumers) behind: BTreeSet<Bytes>,
    /// Groups with messages that pause; derived from the groups.
    pub(super) pausing: BTreeSet<Bytes>,
    /// Groups without members; derived from the groups.
    pub(super) idle: BTreeSet<Bytes>,
    /// Groups that the current command has changed, so that a member may have room.
    pub(super) touched: BTreeSet<Bytes>,
    /// With debug assertions: the groups whose count of unread messages must be exact, because they have fallen behind since the state
    /// was opened, at a feature level that counts. Other groups may have waiting messages of a lower level.
    counted: BTreeSet<Bytes>,
    /// Groups whose rows may have changed in the current entry.
    pub(in crate::state::consumers) changed: BTreeSet<Bytes>,
}

impl Consumers {
    /// Adds a session to the group, or changes its QoS.
    pub(in crate::state::consumers) fn group_join(
        &mut self,
        rows: &Rows,
        filter: &SharedFilter,
        session: &Session,
        qos: u8,
    ) {
        let unacknowledged = session.unacknowledged_of(filter.as_bytes());
        let group = self.groups.open(filter);
        // While it has a cursor, its backlog counts for the party that it had then.
        if rows.level() >= SCOPES_POLICIES && group.book.party.is_none() && group.cursor.is_none() {
            group.book.party = session.credential.as_ref().map(Credential::party);
        }
        group.join(&session.client_id, qos, session.open_window(), unacknowledged);
        self.set_idle(filter.as_bytes(), None);
        self.touch_group(filter.as_bytes());
    }

    /// Removes a session from the group. Its messages must have been returned before.
    pub(in crate::state::consumers) fn group_leave(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        client_id: &Bytes,
    ) -> Result<(), ApplyError> {
        if let Some(group) = self.groups.get_mut(text) {
            let was_patient = group.is_patient();
            group.leave(client_id);
            if group.is_empty() {
                if !(was_patient && self.begin_idle(rows, text)) {
                    self.end_group(rows, text)?;
                }
            } else if group.key_levels().is_some() {
                // It may have waited for this member.
                self.touch_group(text);
            }
        }
        Ok(())
    }

    /// Updates the group when the connection of a member begins or ends, or its window changes.
    pub(in crate::state::consumers) fn group_set_window(
        &mut self,
        text: &Bytes,
        client_id: &Bytes,
        window: Option<u16>,
    ) {
        if let Some(group) = self.groups.get_mut(text) {
            group.set_window(client_id, window);
            self.touch_group(text);
        }
    }

    /// Updates the group after the session has finished `count` messages that were assigned or in flight.
    pub(in crate::state::consumers) fn group_acknowledged(&mut self, text: &Bytes, client_id: &Bytes, count: u32) {
        if let Some(group) = self.groups.get_mut(text) {
            group.finished(client_id, count);
            self.touch_group(text);
        }
    }

    /// Returns the message at `position`, which the member will not finish and which was removed from its session, to
    /// the group for another member. The group holds the message instead of the session. `has_failed`: the member has had
    /// the message, and has lost its connection.
    pub(in crate::state::consumers) fn group_return(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        client_id: &Bytes,
        position: MessagePosition,
        has_failed: bool,
    ) -> Result<(), ApplyError> {
        let Some(group) = self.groups.get_mut(text) else {
            // The group ended while the message was in flight.
            self.count_for_group(rows, text, DeliveryOutcome::Dropped(DropCause::Ended), 1);
            return self.release(rows, position);
        };
        group.finished(client_id, 1);
        if group.holds(position) {
            // Both a member that left with the message in flight and its next receiver have returned it: hold it only
            // once.
            self.release(rows, position)?;
        } else if !(has_failed && self.count_failure(rows, text, position, Blame::Suspected)) {
            self.put_returned(rows, text, position);
        }
        self.touch_group(text);
        Ok(())
    }

    /// Returns the message at `position` to the group with `text`, while its member still holds it.
    pub(in crate::state::consumers) fn take_back(&mut self, rows: &mut Rows, text: &Bytes, position: MessagePosition) {
        match self.groups.get(text).map(|group| group.holds(position)) {
            None => self.count_for_group(rows, text, DeliveryOutcome::Dropped(DropCause::Ended), 1),
            Some(true) => {}
            Some(false) => {
                rows.add_work(ROW_WORK);
                self.hold(position);
                self.put_returned(rows, text, position);
            }
        }
    }

    pub(super) fn touch_group(&mut self, text: &Bytes) {
        self.group_marks.touched.insert(text.clone());
        self.group_marks.changed.insert(text.clone());
    }

    pub(super) fn mark_behind(&mut self, text: &Bytes) {
        if self.groups.get(text).is_some_and(Group::is_behind) {
            self.group_marks.behind.insert(text.clone());
        } else {
            self.group_marks.behind.remove(text);
        }
    }

    /// Offers a new message to the group with `text`: assigns it or lets it wait. Returns whether the message must be
    /// stored.
    pub(in crate::state::consumers) fn offer(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        change: &Change,
        assigned: &mut Vec<Assigned>,
    ) -> Result<bool, ApplyError> {
        let Some(group) = self.groups.get(text).filter(|group| !group.is_withheld(rows, change)) else {
            return Ok(false);
        };
        let must_wait = group.is_behind() || group.is_paused() || group.is_handing_over;
        let next = if change.qos() == 0 {
            group.next_connected(&group.latest, &change.topic)
        } else if must_wait {
            None
        } else {
            group.next_ready(&change.topic, &MovingKeys::new())
        };
        if let Some(client_id) = next.cloned() {
            let is_tracked = self.assign_to(rows, text, &client_id, change, assigned)?;
            if is_tracked {
                self.hold(change.position());
            }
            return Ok(is_tracked);
        }
        let waits = change.qos() > 0 && (must_wait || group.is_patient());
        if waits && group.cursor.is_none() {
            self.set_group_cursor(text, Some(change.position().previous()));
            if cfg!(debug_assertions) && rows.counts_messages() {
                self.group_marks.counted.insert(text.clone());
            }
        }
        if waits && !must_wait {
            self.await_owner(text, &change.topic);
        }
        match self.groups.get_mut(text).filter(|_| waits) {
            Some(group) if rows.level() >= COUNTS_MESSAGES => {
                group.book.unread_count += 1;
                self.group_marks.changed.insert(text.clone());
            }
            Some(_) => {}
            None => self.count_for_group(rows, text, DeliveryOutcome::Dropped(DropCause::Qos0), 1),
        }
        Ok(waits)
    }

    /// Assigns waiting messages of the groups that this command has touched.
    pub(in crate::state) fn serve_groups(
        &mut self,
        rows: &mut Rows,
        assigned: &mut Vec<Assigned>,
    ) -> Result<(), ApplyError> {
        while let Some(text) = self.group_marks.touched.pop_first() {
            let moving = self.settle_handover(rows, &text)?;
            match rows.level() >= HAS_GROUP_WINDOWS {
                true => self.fill_windows(rows, &text, &moving, assigned)?,
                false => drop(self.serve(rows, &text, &moving, GROUP_SERVE_ROWS, assigned)?),
            }
        }
        Ok(())
    }

    /// Assigns waiting messages until the members have no room, or the entry has read its share.
    fn fill_windows(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        moving: &MovingKeys,
        assigned: &mut Vec<Assigned>,
    ) -> Result<(), ApplyError> {
        while let Some(group) = self.groups.get(text).filter(|group| group.is_due(rows.level())) {
            // Returned messages are read one by one, without a limit of bytes.
            let rows_max = match group.returned.is_empty() {
                true => group.room(ENTRY_SERVE_ROWS_MAX.saturating_sub(self.scratch.served_rows)),
                false => 0,
            };
            let first = assigned.len();
            let row_count = self.serve(rows, text, moving, rows_max.max(GROUP_SERVE_ROWS), assigned)?;
            let bytes: usize = assigned[first..].iter().map(|one| payload_bytes(&one.change)).sum();
            self.scratch.served_rows += row_count + bytes / GROUP_SERVE_ROW_BYTES;
            if self.scratch.served_rows >= ENTRY_SERVE_ROWS_MAX || rows.is_item_full() {
                break;
            }
        }
        Ok(())
    }

    /// Assigns waiting messages of groups that have members with room, reading up to `limit` messages.
    pub(in crate::state) fn assign(
        &mut self,
        rows: &mut Rows,
        limit: u32,
        assigned: &mut Vec<Assigned>,
    ) -> Result<(), ApplyError> {
        let mut left = limit.min(ASSIGN_CHUNK_MESSAGES_MAX) as usize;
        let behind: Vec<_> = self.group_marks.behind.iter().cloned().collect();
        for text in behind {
            let is_due = |group: &Group| left > 0 && group.is_handing_over && group.is_due(rows.level());
            let moving = match self.groups.get(&text).is_some_and(is_due) {
                true => self.settle_handover(rows, &text)?,
                false => MovingKeys::new(),
            };
            left -= self.serve(rows, &text, &moving, left, assigned)?;
        }
        Ok(())
    }

    /// Assigns waiting messages while a member has room, reading up to `rows_max` messages. Returns an upper bound of
    /// the number of messages read.
    fn serve(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        moving: &MovingKeys,
        rows_max: usize,
        assigned: &mut Vec<Assigned>,
    ) -> Result<usize, ApplyError> {
        let mut row_count = 0;
        while row_count < rows_max && !rows.is_item_full() {
            let Some(group) = self.groups.get(text).filter(|group| group.is_due(rows.level())) else {
                return Ok(row_count);
            };
            match (group.returned.get_min().copied(), group.cursor) {
                (Some(position), _) => {
                    self.serve_returned(rows, text, moving, position, assigned)?;
                    row_count += 1;
                }
                (None, Some(cursor)) => {
                    self.serve_waiting(rows, text, moving, cursor, rows_max - row_count, assigned)?;
                    return Ok(rows_max);
                }
                (None, None) => return Ok(row_count),
            }
        }
        Ok(row_count)
    }

    fn serve_returned(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        moving: &MovingKeys,
        position: MessagePosition,
        assigned: &mut Vec<Assigned>,
    ) -> Result<(), ApplyError> {
        let change = rows.read_positions(|reader| reader.message_at(position))?;
        rows.add_work(ROW_WORK + change.as_ref().map_or(0, payload_bytes));
        let mut is_tracked = false;
        let cause = change.as_ref().map_or(DropCause::Retention, |_| DropCause::Expired);
        if let Some(change) = change.filter(|change| !is_expired(rows, change)) {
            let next = self
                .groups
                .get(text)
                .and_then(|group| group.next_ready(&change.topic, moving));
            let Some(client_id) = next.cloned() else {
                self.await_owner(text, &change.topic);
                return Ok(());
            };
            is_tracked = self.assign_to(rows, text, &client_id, &change, assigned)?;
        } else {
            self.count_for_group(rows, text, DeliveryOutcome::Dropped(cause), 1);
        }
        self.take_returned(rows, text, position);
        // The session holds the message instead of the group; if it is not tracked, it is no longer held.
        if is_tracked {
            return Ok(());
        }
        self.set_retry(rows, text, position, None);
        self.release(rows, position)
    }

    fn serve_waiting(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        moving: &MovingKeys,
        cursor: MessagePosition,
        rows_max: usize,
        assigned: &mut Vec<Assigned>,
    ) -> Result<(), ApplyError> {
        let waiting = self.waiting_for_group(rows, text, cursor, rows_max)?;
        rows.add_work(
            waiting
                .rows
                .iter()
                .map(|row| ROW_WORK + payload_bytes(&row.change))
                .sum(),
        );
        for row in waiting.rows {
            let change = row.change;
            let Some(group) = self.groups.get(text) else {
                return Ok(());
            };
            let is_matched = change.qos() > 0 && group.filter.filter().matches(&change.topic);
            if !is_matched || group.is_withheld(rows, &change) {
                continue;
            }
            let (filter, next) = (
                group.filter.filter().clone(),
                group.next_ready(&change.topic, moving).cloned(),
            );
            if self.is_dropped_for(rows, &filter, change.position())? {
                continue;
            }
            if is_expired(rows, &change) {
                self.count_read(text, 1);
                self.count_for_group(rows, text, DeliveryOutcome::Dropped(DropCause::Expired), 1);
                continue;
            }
            let Some(client_id) = next else {
                self.set_group_cursor(text, Some(change.position().previous()));
                self.await_owner(text, &change.topic);
                return Ok(());
            };
            self.count_read(text, 1);
            if self.assign_to(rows, text, &client_id, &change, assigned)? {
                self.hold(change.position());
            }
        }
        self.set_group_cursor(text, waiting.next);
        Ok(())
    }

    /// Records that `count` messages after the cursor of the group with `text` wait no longer.
    pub(in crate::state::consumers) fn count_read(&mut self, text: &Bytes, count: u64) {
        if let Some(group) = self.groups.get_mut(text) {
            let unread_count = group.book.unread_count;
            group.book.unread_count = match self.group_marks.counted.contains(text) {
                true => counter::subtract(unread_count, count),
                false => unread_count.saturating_sub(count),
            };
        }
    }

    /// The waiting messages that the group may have to assign next, and the cursor after them.
    fn waiting_for_group(
        &self,
        rows: &Rows,
        text: &Bytes,
        cursor: MessagePosition,
        rows_max: usize,
    ) -> Result<Waiting, StoreError> {
        if rows.level() < SERVES_GROUPS_ALIKE {
            // The end of this read depends on the replica's checkpoints. Members of the first level support no other
            // way.
            return rows.read_positions(|reader| reader.waiting_after(cursor, None, rows_max, GROUP_SERVE_BYTES_MAX));
        }
        let revisions = rows_max as u64 * GROUP_SERVE_REVISIONS;
        let group = self.groups.get(text);
        let ahead = group.map_or(cursor.revision, |group| group.revision_ahead(cursor, revisions));
        let through = MessagePosition::end_of(ahead);
        let mut waiting =
            rows.read_positions(|reader| reader.waiting_through(cursor, through, rows_max, GROUP_SERVE_BYTES_MAX))?;
        if through.revision < rows.revision() {
            waiting.next = waiting.next.or(Some(through));
        }
        Ok(waiting)
    }

    /// Assigns a message to a connected member. Returns whether the session tracks it until it is acknowledged; the
    /// caller must then hold the message.
    fn assign_to(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        client_id: &Bytes,
        change: &Change,
        assigned: &mut Vec<Assigned>,
    ) -> Result<bool, ApplyError> {
        let session = self.sessions.get(client_id);
        let gap = session.as_ref().and_then(|session| session.gap);
        let receiver = session.and_then(|session| receiver(&session, text));
        let (Some(group), Some(receiver)) = (self.groups.get_mut(text), receiver) else {
            return Err(FormatError::new("shared group", "has a member that is not connected").into());
        };
        let mut qos = change.qos().min(group.qos_of(client_id).unwrap_or(0));
        let assignment = group.assignment_of(change.position()).at(rows.level());
        if assignment.key_levels.is_some() {
            // With QoS 2 it would stay with a lost member.
            qos = qos.min(1);
            rows.add_work(group.connected_count().min(GROUP_OWNERS_MAX) * SMALL_WORK);
        }
        group.latest = client_id.clone();
        self.group_marks.changed.insert(text.clone());
        if qos > 0 {
            group.awaited = None;
            group.assigned(client_id);
            self.session_assigned(client_id, (change.position(), text.clone()), qos);
        } else {
            self.count_for_group(rows, text, DeliveryOutcome::Delivered, 1);
        }
        assigned.push(Assigned {
            node_id: receiver.node_id,
            fence: receiver.fence,
            change: change.clone(),
            qos,
            subscription_id: receiver.subscription_id,
            retain_as_published: receiver.retain_as_published,
            gap,
            assignment,
        });
        Ok(qos > 0)
    }

    /// Moves the group's cursor. While the group has one, it counts as a disconnected session in the summary of
    /// interest.
    pub(super) fn set_group_cursor(&mut self, text: &Bytes, cursor: Option<MessagePosition>) {
        let Some(group) = self.groups.get_mut(text) else {
            return;
        };
        if cursor.is_none() && self.group_marks.counted.remove(text) {
            debug_assert_eq!(
                group.book.unread_count, 0,
                "a group has caught up with messages that it counts as unread"
            );
        }
        let former = group.set_cursor(cursor);
        if let Some(cursor) = cursor {
            self.interest
                .subscribe(group.filter.filter(), Wants::Queued, cursor, group.book.party);
        }
        if let Some(former) = former {
            self.interest
                .unsubscribe(group.filter.filter(), Wants::Queued, former, group.book.party);
        }
        self.interest.replace_cursor(former, cursor);
        self.group_marks.changed.insert(text.clone());
        self.mark_behind(text);
    }

    /// The revision skips `gap`. Waiting messages are before the gap, and groups must not search for messages in it.
    pub(in crate::state) fn groups_skip(&mut self, gap: RevisionGap) {
        for text in &self.group_marks.behind {
            if let Some(group) = self.groups.get_mut(text).filter(|group| group.cursor.is_some()) {
                group.gaps.push(gap);
                self.group_marks.changed.insert(text.clone());
            }
        }
    }

    /// Ends a group after its last member has left, and releases its messages.
    pub(super) fn end_group(&mut self, rows: &mut Rows, text: &Bytes) -> Result<(), ApplyError> {
        let waiting_count = self.groups.get(text).map_or(0, Group::waiting_count);
        self.count_for_group(rows, text, DeliveryOutcome::Dropped(DropCause::Ended), waiting_count);
        self.group_marks.counted.remove(text);
        self.set_idle(text, None);
        self.set_group_cursor(text, None);
        if let Some(group) = self.groups.get(text).cloned() {
            for position in group
                .returned
                .iter()
                .chain(group.paused.iter().map(|(_, position)| position))
            {
                self.drop_held(rows, text, *position)?;
            }
            for position in group.retries.keys() {
                self.set_retry(rows, text, *position, None);
            }
        }
        self.groups.remove(text);
        self.group_marks.changed.insert(text.clone());
        self.mark_behind(text);
        Ok(())
    }
}

impl State {
    /// Whether there are shared subscriptions.
    #[must_use]
    pub fn has_groups(&self) -> bool {
        !self.consumers.groups.is_empty()
    }

    /// Whether there are sinks, or policies of groups.
    #[must_use]
    pub fn has_defined_consumers(&self) -> bool {
        !self.consumers.sinks.is_empty() || !self.consumers.groups.policies.is_empty()
    }

    /// Whether an `Assign` would find a waiting message and a member with room.
    #[must_use]
    pub fn assign_due(&self) -> bool {
        let mut behind = self.consumers.group_marks.behind.iter();
        behind.any(|text| {
            self.consumers
                .groups
                .get(text)
                .is_some_and(|group| group.is_due(self.rows.level()))
        })
    }
}

pub(super) fn payload_bytes(change: &Change) -> usize {
    match &change.kind {
        ChangeKind::Put { record, .. } => record.as_bytes().len(),
        ChangeKind::Delete(_) => 0,
        ChangeKind::Event { event, .. } => event.payload.len(),
    }
}

fn is_expired(rows: &Rows, change: &Change) -> bool {
    change.expires_at_us().is_some_and(|time| time <= rows.log_time_us())
}
