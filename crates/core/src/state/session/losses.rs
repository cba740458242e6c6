//! Counts the messages that a session loses: those that its filters have [lost](crate::state::losses), and those that wait when it
//! unsubscribes or ends. A message counts once for each subscription that it matches.

use super::holders::{hold_cursor, holder, waits_for};
use super::replace::for_each_difference;
use crate::keyspace::{Session, SubscriptionRow};
use crate::position::MessagePosition;
use crate::state::interest::{BacklogIndex, Wants};
use crate::state::work::SMALL_WORK;
use crate::state::{ApplyError, State, StateSnapshot};
use crate::tally::{DropCause, Fate, Tally};
use crate::topic::TopicFilter;

impl BacklogIndex {
    /// Adds the losses of the subscription `row` after `cursor`, up to `through`, to `tally`. Returns whether there are any.
    fn add_losses(
        &self,
        tally: &mut Tally,
        row: &SubscriptionRow,
        cursor: MessagePosition,
        through: MessagePosition,
    ) -> bool {
        let Some((filter, wants, position)) = holder(row, cursor) else {
            return false;
        };
        let mut has_losses = false;
        for (_, loss) in self.losses_between(filter, position, through) {
            has_losses = true;
            tally.add(Fate::Dropped(DropCause::Retention), loss.events);
            if wants == Wants::Every {
                tally.add(Fate::Dropped(DropCause::Retention), loss.superseded);
                tally.add(Fate::Dropped(DropCause::Late), loss.late);
            }
        }
        has_losses
    }
}

impl State {
    /// Counts the messages that a session loses by changing from `old` to `new`. Returns the filters whose losses it has passed.
    pub(super) fn count_losses(
        &mut self,
        old: &Session,
        new: Option<&mut Session>,
    ) -> Result<Vec<TopicFilter>, ApplyError> {
        if new.is_none() {
            self.count_in_flight(old);
        }
        if !old.waits {
            return Ok(Vec::new());
        }
        let (cursor, mut passed, mut tally, mut ended) = (hold_cursor(old), Vec::new(), Tally::default(), Vec::new());
        let index = &self.interest.index;
        let mut pass = |row: &SubscriptionRow, through| {
            if index.add_losses(&mut tally, row, cursor, through) {
                passed.extend(waits_for(row).map(|(filter, _)| filter.clone()));
            }
        };
        for_each_difference(Some(old), new.as_deref(), |_, old_row, new_row| {
            if let Some(row) = old_row.filter(|_| new_row.and_then(waits_for).is_none()) {
                pass(row, MessagePosition::END);
                ended.extend(holder(row, old.cursor).map(|(filter, _, position)| (filter.clone(), position)));
            }
        });
        if let Some(new) = new
            .as_deref()
            .filter(|new| !index.losses.is_empty() && hold_cursor(new) > cursor)
        {
            self.scratch.work.add(new.subscriptions.len() * SMALL_WORK);
            let stays = |row: &&SubscriptionRow| new.subscriptions.get(row.text()).and_then(waits_for).is_some();
            old.subscriptions
                .values()
                .filter(stays)
                .for_each(|row| pass(row, hold_cursor(new)));
        }
        let cause = if new.is_some() {
            DropCause::Unsubscribed
        } else {
            DropCause::Ended
        };
        let mut left = Tally::default();
        left.add(Fate::Dropped(cause), self.count_stored(&ended)?);
        self.report_for_session(&old.client_id, &left);
        if let Some(new) = new {
            new.tally.add_all(&tally);
            new.tally.add_all(&left);
        }
        Ok(passed)
    }

    /// Counts the messages in flight of a session that ends. Those of groups with QoS 1 go to other members.
    fn count_in_flight(&mut self, session: &Session) {
        let mut own = Tally::default();
        for message in &session.in_flight {
            let fate = if message.received {
                Fate::Delivered
            } else {
                Fate::Dropped(DropCause::Ended)
            };
            match &message.shared {
                Some(text) if message.qos == 2 => self.count_for_group(text, fate, 1),
                Some(_) => {}
                None => own.add(fate, 1),
            }
        }
        self.report_for_session(&session.client_id, &own);
    }
}

impl StateSnapshot {
    /// The fates of the messages of `session`, including the losses that it has not passed yet.
    #[must_use]
    pub fn tally_of(&self, session: &Session) -> Tally {
        let (mut tally, cursor) = (session.tally, hold_cursor(session));
        for row in session
            .subscriptions
            .values()
            .filter(|_| !self.backlogs.losses.is_empty())
        {
            self.backlogs.add_losses(&mut tally, row, cursor, MessagePosition::END);
        }
        tally
    }
}
