//! Adds and removes subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::holders::waits_for;
use crate::command::{SessionSubscription, Subscribe, Unsubscribe};
use crate::keyspace::{Session, SubscriptionRow};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::former::SENDS_UNRECORDED;
use crate::state::rows::Rows;
use crate::state::{ApplyError, Outcome};

impl Consumers {
    /// Adds subscriptions, or replaces those with the same filter; replacing loses no messages [MQTT-3.8.4-4].
    pub(in crate::state) fn subscribe(
        &mut self,
        rows: &mut Rows,
        client_id: &Bytes,
        subscribe: &Subscribe,
    ) -> Result<Outcome, ApplyError> {
        let revision = rows.revision();
        self.change_session(rows, client_id, Outcome::Subscribed { revision }, |session| {
            let waited = session.waits;
            let mut may_wait = waited;
            for subscription in &subscribe.subscriptions {
                may_wait |= add_subscription(session, subscription, revision)?;
            }
            session.waits = may_wait && has_waiting(session);
            if session.waits && !waited {
                // The session needs no message up to this revision, so its cursor must not retain older ones.
                session.cursor = session.cursor.max(MessagePosition::end_of(revision));
            }
            Ok(())
        })
    }

    /// Removes subscriptions. Messages in flight are still completed (§3.10.4).
    pub(in crate::state) fn unsubscribe(
        &mut self,
        rows: &mut Rows,
        client_id: &Bytes,
        unsubscribe: &Unsubscribe,
    ) -> Result<Outcome, ApplyError> {
        let filters = BTreeSet::from_iter(unsubscribe.filters.iter().map(|filter| &filter.as_bytes()[..]));
        let ordered = BTreeSet::from_iter(filters.iter().copied().filter(|text| self.is_ordered(text)));
        let sends_unrecorded = rows.level() >= SENDS_UNRECORDED;
        self.change_session(rows, client_id, Outcome::SessionChanged, |session| {
            let keeps_sent = sends_unrecorded && session.expiry_s > 0;
            for filter in &filters {
                session.subscriptions.remove(filter);
            }
            // Several groups may have assigned one message. Those that remain are taken for the ones that have sent it.
            let mut sending = BTreeMap::<_, i32>::new();
            for position in &unsubscribe.sending {
                *sending.entry(*position).or_default() += 1;
            }
            for (position, _) in session.assigned.keys().filter(|(_, text)| !filters.contains(&**text)) {
                sending.entry(*position).and_modify(|count| *count -= 1);
            }
            session.assigned.retain(|(position, text), _| {
                let is_sent = |count: &mut i32| std::mem::replace(count, *count - 1) > 0;
                !filters.contains(&**text)
                    || (keeps_sent || ordered.contains(&**text)) && sending.get_mut(position).is_some_and(is_sent)
            });
            session.waits = session.waits && has_waiting(session);
            Ok(())
        })
    }

    /// Changes the session of a client. The caller has checked the fence of its connection.
    pub(in crate::state::consumers) fn change_session(
        &mut self,
        rows: &mut Rows,
        client_id: &Bytes,
        outcome: Outcome,
        change: impl FnOnce(&mut Session) -> Result<(), ApplyError>,
    ) -> Result<Outcome, ApplyError> {
        let Some(old) = self.sessions.get(client_id) else {
            return Ok(Outcome::Fenced);
        };
        let mut session = Session::clone(&old);
        change(&mut session)?;
        self.replace_session(rows, Some(&old), Some(session))?;
        Ok(outcome)
    }
}

/// Whether the session waits for messages with any of its subscriptions. Stops at the first one.
fn has_waiting(session: &Session) -> bool {
    session.subscriptions.values().any(|row| waits_for(row).is_some())
}

/// Adds or replaces a subscription. Returns whether the session waits for messages with it.
fn add_subscription(
    session: &mut Session,
    subscription: &SessionSubscription,
    revision: u64,
) -> Result<bool, ApplyError> {
    let filter = subscription.filter.as_bytes();
    let since = session
        .subscriptions
        .get(filter)
        .map_or(revision, |former| former.since);
    let row = SubscriptionRow {
        subscription: subscription.clone(),
        since,
    };
    let row = copied(&row)?;
    let waits = waits_for(&row).is_some();
    session.subscriptions.insert(row);
    Ok(waits)
}

/// A copy of exact size: a slice would keep the whole log entry in memory.
pub(super) fn copied(row: &SubscriptionRow) -> Result<SubscriptionRow, ApplyError> {
    Ok(SubscriptionRow::parse(&row.encode())?)
}
