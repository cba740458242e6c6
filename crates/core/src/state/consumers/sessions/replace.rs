//! Replaces a session: its rows, the digest, and all derived data.
//!
//! Every change of a session goes through [`Consumers::replace_session`], which processes only the differences. Derived
//! data is therefore correct after each change, and after opening a store, which adds each session without an old one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::holders::hold_cursor;
use crate::counter;
use crate::keyspace::session::session_key;
use crate::keyspace::subscription::subscription_key;
use crate::keyspace::{Session, SubscriptionRow, Subscriptions};
use crate::position::MessagePosition;
use crate::state::ApplyError;
use crate::state::consumers::Consumers;
use crate::state::former::HAS_GROUP_POLICIES;
use crate::state::rows::{ROW_WORK, Rows, SMALL_WORK};
use crate::topic::SubscriptionFilter;

impl Consumers {
    /// Replaces the session `old` of a client with `new`. `None` means no session.
    pub(super) fn replace_session(
        &mut self,
        rows: &mut Rows,
        old: Option<&Session>,
        mut new: Option<Session>,
    ) -> Result<(), ApplyError> {
        let passed = match old.filter(|_| rows.counts_messages()) {
            Some(old) => self.count_losses(rows, old, new.as_mut())?,
            None => Vec::new(),
        };
        if let Some(new) = &mut new {
            new.sent_through.take_if(|sent| *sent <= new.cursor || !new.waits);
        }
        let new = new.map(Arc::new);
        let Some(client_id) = old.or(new.as_deref()).map(|session| session.client_id.clone()) else {
            return Ok(());
        };
        self.scratch
            .touched_sessions
            .entry(client_id.clone())
            .or_insert_with(|| old.map(Session::encode));
        rows.add_work(old.map_or(0, |old| visiting_work(old, new.as_deref())));
        for_each_difference(old, new.as_deref(), |filter, old, new| {
            // Each level is a branch in a tree of filters.
            rows.add_work(filter.len() + (1 + filter.split(|byte| *byte == b'/').count()) * ROW_WORK);
            let (old, new) = (old.map(SubscriptionRow::encode), new.map(SubscriptionRow::encode));
            rows.replace_row(subscription_key(&client_id, filter), old, new);
        });
        let returned = returned(old, continued(rows, old, new.as_deref()));
        let let_go = self.index_session(old, new.as_ref());
        passed
            .iter()
            .for_each(|filter| self.remove_counted_losses(rows, filter));
        // The group continues to hold messages that are returned to it.
        let mut kept: BTreeMap<MessagePosition, usize> = BTreeMap::new();
        for (position, _) in &returned {
            *kept.entry(*position).or_default() += 1;
        }
        for position in let_go {
            match kept.get_mut(&position).filter(|count| **count > 0) {
                Some(count) => *count -= 1,
                None => self.release(rows, position)?,
            }
        }
        self.replace_member(rows, &client_id, old, new.as_deref(), returned)
    }

    /// Updates the data derived from the rows; does not change the rows. Returns the positions of messages that the
    /// session no longer holds; the caller must release them.
    pub(super) fn index_session(&mut self, old: Option<&Session>, new: Option<&Arc<Session>>) -> Vec<MessagePosition> {
        self.sessions.replace(old, new);
        let new = new.map(Arc::as_ref);
        self.interest.replace_holders(old, new);
        // Hold before release: a message in both sessions must not be removed in between.
        let (held, let_go) = held_differences(old, new);
        held.into_iter().for_each(|position| self.hold(position));
        let_go
    }

    /// Updates the groups of shared subscriptions after a change of a member.
    fn replace_member(
        &mut self,
        rows: &mut Rows,
        client_id: &Bytes,
        old: Option<&Session>,
        new: Option<&Session>,
        returned: Vec<(MessagePosition, Bytes)>,
    ) -> Result<(), ApplyError> {
        let failing = match old {
            Some(old) if !returned.is_empty() && continued(rows, Some(old), new).is_none() => {
                self.failing(rows, old, new)
            }
            _ => BTreeSet::new(),
        };
        let mut unreturned = old.map(Session::shared_counts).unwrap_or_default();
        for message in returned {
            let (position, text) = &message;
            if let Some(count) = unreturned.get_mut(text) {
                *count = counter::subtract(*count, 1);
            }
            self.group_return(rows, text, client_id, *position, failing.contains(&message))?;
        }
        let remaining = new.map(Session::shared_counts).unwrap_or_default();
        for (text, count) in unreturned {
            let remaining = remaining.get(text).copied().unwrap_or(0);
            if let Some(old) = old.filter(|_| count > remaining) {
                self.group_acknowledged(text, client_id, count - remaining);
                self.end_retries(rows, text, old, new);
            }
            self.note_leaver(text, client_id, new.filter(|_| remaining > 0));
        }
        let mut left = Vec::new();
        for_each_difference(old, new, |text, _, row| match row.map(|row| &row.subscription) {
            Some(subscription) => {
                if let (SubscriptionFilter::Shared(filter), Some(session)) = (&subscription.filter, new) {
                    self.group_join(rows, filter, session, subscription.options.qos);
                }
            }
            None => left.push(text.clone()),
        });
        for text in left {
            self.group_leave(rows, &text, client_id)?;
        }
        if let Some(session) = new
            && session.open_window() != old.and_then(Session::open_window)
        {
            for text in session.subscriptions.keys() {
                self.group_set_window(text, client_id, session.open_window());
            }
        }
        Ok(())
    }

    /// Assigns a message of a shared subscription to the session. The group has already recorded this and holds the
    /// message for the session.
    pub(in crate::state::consumers) fn session_assigned(
        &mut self,
        client_id: &Bytes,
        message: (MessagePosition, Bytes),
        qos: u8,
    ) {
        self.touch_session(client_id);
        if let Some(session) = self.sessions.get_mut(client_id) {
            session.assigned.insert(message, qos);
        }
    }

    /// Marks the session as changed: its row is written once, at the end of the log entry.
    pub(super) fn touch_session(&mut self, client_id: &Bytes) {
        if !self.scratch.touched_sessions.contains_key(client_id) {
            let row = self.sessions.get(client_id).map(|session| session.encode());
            self.scratch.touched_sessions.insert(client_id.clone(), row);
        }
    }

    /// Writes the rows of the sessions changed by this log entry.
    pub(in crate::state::consumers) fn settle_sessions(&mut self, rows: &mut Rows) {
        while let Some((client_id, old)) = self.scratch.touched_sessions.pop_first() {
            let new = self.sessions.get(&client_id).map(|session| session.encode());
            if old != new {
                rows.replace_row(session_key(&client_id), old, new);
            }
        }
    }
}

/// The work of replacing the session `old`, apart from the subscriptions that change.
fn visiting_work(old: &Session, new: Option<&Session>) -> usize {
    let visits_all =
        new.is_some_and(|new| hold_cursor(old) != hold_cursor(new) || old.open_window() != new.open_window());
    let subscriptions = if visits_all { old.subscriptions.len() } else { 0 };
    subscriptions * ROW_WORK + (old.in_flight.len() + old.assigned.len() + old.inbound.len()) * SMALL_WORK
}

/// Messages of shared subscriptions that the session will not complete and that go to another member. Messages in
/// flight stay while the connection is open. With QoS 2 they stay longer: until the exchange is complete [MQTT-4.8.2-4]
/// or the session ends [MQTT-4.8.2-5]. `connected` is the new session if its connection goes on.
pub(super) fn returned(old: Option<&Session>, connected: Option<&Session>) -> Vec<(MessagePosition, Bytes)> {
    let Some(old) = old else { return Vec::new() };
    let assigned = old.assigned.keys().filter(|message| {
        let is_member = |session: &Session| session.subscriptions.get(&message.1).is_some();
        connected.is_none_or(|new| !is_member(new) && is_member(old) && !new.assigned.contains_key(*message))
    });
    let in_flight = old
        .in_flight
        .iter()
        .filter(|message| connected.is_none() && message.qos == 1);
    let in_flight = in_flight.filter_map(|message| Some((message.position, message.shared.clone()?)));
    assigned.cloned().chain(in_flight).collect()
}

/// Calls `visit` for each filter whose subscription differs, with the text of the filter and both subscriptions.
pub(super) fn for_each_difference(
    old: Option<&Session>,
    new: Option<&Session>,
    visit: impl FnMut(&Bytes, Option<&SubscriptionRow>, Option<&SubscriptionRow>),
) {
    let none = Subscriptions::default();
    let old = old.map_or(&none, |session| &session.subscriptions);
    let new = new.map_or(&none, |session| &session.subscriptions);
    old.for_each_difference(new, visit);
}

/// Positions that only the new session holds, and positions that only the old one holds. A position that is held
/// several times occurs several times.
fn held_differences(old: Option<&Session>, new: Option<&Session>) -> (Vec<MessagePosition>, Vec<MessagePosition>) {
    let [old_held, new_held] = [old, new].map(|session| {
        let messages = session.map_or(&[][..], |session| &session.in_flight).iter();
        // Of received messages only the packet identifier is needed.
        messages
            .filter(|message| !message.received)
            .map(|message| message.position)
    });
    let [old_assigned, new_assigned] = [old, new].map(|session| {
        let messages = session.into_iter().flat_map(|session| session.assigned.keys());
        messages.map(|(position, _)| *position)
    });
    let mut differences = (Vec::new(), Vec::new());
    add_differences(old_held, new_held, &mut differences);
    add_differences(old_assigned, new_assigned, &mut differences);
    differences
}

/// Both lists keep their order and grow mostly at the end, so one pass is enough. A position can be reported as
/// both added and removed if the order differs; this is correct, since callers hold before they release.
fn add_differences<I: Iterator<Item = MessagePosition>>(
    old: I,
    new: I,
    (added, removed): &mut (Vec<MessagePosition>, Vec<MessagePosition>),
) {
    let mut rest = new.peekable();
    removed.extend(old.filter(|position| rest.next_if_eq(position).is_none()));
    added.extend(rest);
}

/// `new`, if it keeps the messages of groups that `old` has: its connection goes on. At lower levels, one that takes over keeps them too.
fn continued<'a>(rows: &Rows, old: Option<&Session>, new: Option<&'a Session>) -> Option<&'a Session> {
    let fence = |session: Option<&Session>| Some(session?.connection?.fence);
    let is_replaced = rows.level() >= HAS_GROUP_POLICIES && fence(old) != fence(new);
    new.filter(|new| new.connection.is_some() && !is_replaced)
}
