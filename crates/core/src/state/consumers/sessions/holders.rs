//! The subscriptions of a session as [holders](crate::state::consumers::retention) of their filters.

use super::replace::for_each_difference;
use crate::keyspace::{Session, SubscriptionRow};
use crate::limits::EXACT_CURSOR_SUBSCRIPTIONS_MAX;
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::state::consumers::retention::{Interest, Wants};
use crate::topic::{SubscriptionFilter, TopicFilter};

/// The filter for which this subscription makes the session wait for messages, and which messages it needs.
pub(super) fn waits_for(row: &SubscriptionRow) -> Option<(&TopicFilter, Wants)> {
    let subscription = &row.subscription;
    match &subscription.filter {
        SubscriptionFilter::Plain(filter) if subscription.options.qos > 0 => {
            let wants = if subscription.latest {
                Wants::Latest
            } else {
                Wants::Every
            };
            Some((filter, wants))
        }
        SubscriptionFilter::Plain(_) | SubscriptionFilter::Shared(_) => None,
    }
}

/// The cursor of a session as its filters count it. Moving it takes time for each subscription, so with many it is rounded down to a
/// multiple of about as many revisions.
pub(super) fn hold_cursor(session: &Session) -> MessagePosition {
    let count = session.subscriptions.len();
    if count <= EXACT_CURSOR_SUBSCRIPTIONS_MAX {
        return session.cursor;
    }
    let revision = session.cursor.revision;
    MessagePosition::first_of(revision - revision % count.next_power_of_two() as u64).previous()
}

pub(super) fn holder(
    row: &SubscriptionRow,
    hold_cursor: MessagePosition,
) -> Option<(&TopicFilter, Wants, MessagePosition)> {
    let (filter, wants) = waits_for(row)?;
    Some((filter, wants, hold_cursor.max(MessagePosition::end_of(row.since))))
}

fn name_of(credential: Option<&Credential>) -> Option<(&str, u64, Option<&str>)> {
    credential.map(|credential| (&*credential.user, credential.created, credential.tenant.as_deref()))
}

impl Interest {
    /// Replaces the holders of the session `old` by those of `new`.
    pub(super) fn replace_holders(&mut self, old: Option<&Session>, new: Option<&Session>) {
        let (old, new) = (old.filter(|old| old.waits), new.filter(|new| new.waits));
        let [old_user, new_user] = [old, new].map(|session| session.map(|session| session.credential.as_ref()));
        if old_user
            .zip(new_user)
            .is_some_and(|(old, new)| name_of(old) != name_of(new))
        {
            self.replace_holders(None, new);
            return self.replace_holders(old, None);
        }
        let party = || old_user.or(new_user).flatten().map(Credential::party);
        self.replace_cursor(old.map(|old| old.cursor), new.map(|new| new.cursor));
        let [old_cursor, new_cursor] = [old.or(new), new].map(|session| session.map(hold_cursor).unwrap_or_default());
        for_each_difference(old, new, |_, old, new| {
            // Added first, so that the filter stays in its tree.
            if let Some((filter, wants, position)) = new.and_then(|new| holder(new, old_cursor)) {
                self.subscribe(filter, wants, position, party());
            }
            if let Some((filter, wants, position)) = old.and_then(|old| holder(old, old_cursor)) {
                self.unsubscribe(filter, wants, position, party());
            }
        });
        let moved = new.filter(|_| old_cursor != new_cursor);
        for row in moved.iter().flat_map(|new| new.subscriptions.values()) {
            if let (Some((filter, _, from)), Some((_, _, to))) = (holder(row, old_cursor), holder(row, new_cursor)) {
                self.move_holder(filter, from, to);
            }
        }
    }
}
