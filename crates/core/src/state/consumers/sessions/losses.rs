//! Counts the messages that a session loses: those that its filters have [lost](crate::state::consumers::retention), and those that wait when it
//! unsubscribes or ends. A message counts once for each subscription that it matches.

use bytes::Bytes;

use super::holders::{hold_cursor, holder, waits_for};
use super::replace::for_each_difference;
use crate::command::{Progress, Undelivered};
use crate::delivery_outcome::{DeliveryCounters, DeliveryOutcome, DropCause};
use crate::keyspace::{Session, SubscriptionRow};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::consumers::retention::{BacklogIndex, Wants, is_waiting};
use crate::state::rows::{Rows, SMALL_WORK};
use crate::state::{ApplyError, StateSnapshot};
use crate::topic::TopicFilter;

/// The most entries of backlogs that one `Progress` reads to find its rescued messages.
const RESCUE_READS_MAX: usize = 32_768;

impl BacklogIndex {
    /// Adds the losses of the subscription `row` after `cursor`, up to `through`, to `counters`. Returns whether there are any.
    fn add_losses(
        &self,
        counters: &mut DeliveryCounters,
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
            counters.add(DeliveryOutcome::Dropped(DropCause::Retention), loss.events);
            if wants == Wants::Every {
                counters.add(DeliveryOutcome::Dropped(DropCause::Retention), loss.superseded);
                counters.add(DeliveryOutcome::Dropped(DropCause::Late), loss.late);
            }
        }
        has_losses
    }
}

impl Consumers {
    /// Counts the messages that a session loses by changing from `old` to `new`. Returns the filters whose losses it has passed.
    pub(super) fn count_losses(
        &mut self,
        rows: &mut Rows,
        old: &Session,
        new: Option<&mut Session>,
    ) -> Result<Vec<TopicFilter>, ApplyError> {
        if new.is_none() {
            self.count_in_flight(rows, old);
        }
        if !old.waits {
            return Ok(Vec::new());
        }
        let (cursor, mut passed, mut counters, mut ended) =
            (hold_cursor(old), Vec::new(), DeliveryCounters::default(), Vec::new());
        let index = &self.interest.index;
        let mut pass = |row: &SubscriptionRow, through| {
            if index.add_losses(&mut counters, row, cursor, through) {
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
            rows.add_work(new.subscriptions.len() * SMALL_WORK);
            let stays = |row: &&SubscriptionRow| new.subscriptions.get(row.text()).and_then(waits_for).is_some();
            old.subscriptions
                .values()
                .filter(stays)
                .for_each(|row| pass(row, hold_cursor(new)));
        }
        let cause = if new.is_some() {
            DropCause::Unsubscribed
        } else {
            self.end_cause()
        };
        let mut left = DeliveryCounters::default();
        left.add(DeliveryOutcome::Dropped(cause), self.count_stored(rows, &ended)?);
        self.report_for_session(&old.client_id, &left);
        if let Some(new) = new {
            new.counters.add_all(&counters);
            new.counters.add_all(&left);
        }
        Ok(passed)
    }

    /// The number of messages that `progress` begins to send or passes, although retention has counted them as lost for this session.
    pub(super) fn count_rescued(
        &mut self,
        rows: &mut Rows,
        client_id: &Bytes,
        progress: &Progress,
    ) -> Result<u64, ApplyError> {
        if self.interest.index.losses.is_empty() {
            return Ok(0);
        }
        self.write_appended(rows);
        let index = &self.interest.index;
        let Some(session) = self.sessions.get(client_id) else {
            return Ok(0);
        };
        let holders = Vec::from_iter(
            session
                .subscriptions
                .values()
                .filter_map(|row| holder(row, session.cursor)),
        );
        // The positions at which a filter has losses that the session has not passed.
        let ranges = Vec::from_iter(holders.iter().filter_map(|(filter, _, after)| {
            Some((
                *after,
                index
                    .losses_between(filter, *after, MessagePosition::END)
                    .next_back()?
                    .0,
            ))
        }));
        let sent = progress
            .sent
            .iter()
            .filter(|sent| !sent.shared)
            .map(|sent| sent.position);
        let passed = progress.undelivered.iter().filter_map(|undelivered| match undelivered {
            Undelivered::Passed(position, _) => Some(*position),
            Undelivered::InFlight(..) | Undelivered::Assigned(..) => None,
        });
        let (mut count, mut read_count) = (0, 0);
        for position in
            (sent.chain(passed).chain(progress.delivered.iter().copied())).take_while(|_| !ranges.is_empty())
        {
            read_count += ranges.len();
            if read_count > RESCUE_READS_MAX {
                break;
            }
            if !ranges
                .iter()
                .any(|(after, last)| *after < position && position <= *last)
            {
                continue;
            }
            read_count += holders.len();
            let names = holders.iter().map(|(filter, ..)| Some((*filter).clone())).chain([None]);
            count += u64::from(!rows.read_positions(|reader| is_waiting(reader, names, position))?);
        }
        rows.add_work((holders.len() + read_count) * SMALL_WORK);
        Ok(count)
    }

    const fn end_cause(&self) -> DropCause {
        match self.scratch.is_displacing {
            true => DropCause::Displaced,
            false => DropCause::Ended,
        }
    }

    /// Counts the messages in flight of a session that ends. Those of groups with QoS 1 go to other members.
    fn count_in_flight(&mut self, rows: &Rows, session: &Session) {
        let mut own = DeliveryCounters::default();
        let outcome = DeliveryOutcome::Dropped(self.end_cause());
        for message in session.in_flight.iter().filter(|message| !message.received) {
            match &message.shared {
                Some(text) if message.qos == 2 => self.count_for_group(rows, text, outcome, 1),
                Some(_) => {}
                None => own.add(outcome, 1),
            }
        }
        self.report_for_session(&session.client_id, &own);
    }
}

impl StateSnapshot {
    /// The delivery outcomes of the messages of `session`, including the losses that it has not passed yet.
    #[must_use]
    pub fn counters_of(&self, session: &Session) -> DeliveryCounters {
        let (mut counters, cursor) = (session.counters, hold_cursor(session));
        for row in session
            .subscriptions
            .values()
            .filter(|_| !self.backlogs.losses.is_empty())
        {
            self.backlogs
                .add_losses(&mut counters, row, cursor, MessagePosition::END);
        }
        counters.corrected()
    }
}
