//! Messages that members of a group fail to acknowledge.
//!
//! A member that crashes returns all its messages, and any of them may be the cause. So each counts a failed delivery, and after
//! [`GROUP_SUSPECT_DELIVERIES`] it is a *suspect*: its connection sends it [alone](Assignment::is_alone). An innocent suspect is then
//! acknowledged. One that fails alone pauses, longer each time, and may become a [dead letter](crate::state::consumers::dead_letters) when the pause ends.
//! A member can also report the failure of one message, which then pauses at once.
//!
//! A message of a group is in one place: after the cursor, returned, paused, or with a session.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;

use crate::dead_letter::{Failure, LetterCause};
use crate::feature::LIMITS_FAILURES;
use crate::keyspace::group::{Retry, retry_key};
use crate::limits::{GROUP_PAUSE_MAX_US, GROUP_PAUSE_MIN_US, GROUP_REPORTED_FAILURES_MAX, GROUP_SUSPECT_DELIVERIES};
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::former::{HAS_GROUP_POLICIES, SENDS_UNRECORDED};
use crate::state::rows::{ROW_WORK, Rows};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, Assignment, Group, Session, State, StateSnapshot};

/// The evidence that a message has caused a failed delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Blame {
    /// The member with the message was lost, and may have had others.
    Suspected,
    /// The member with the message has reported the failure.
    Certain,
}

/// A message that a group has assigned at least once, and that no member has acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unacknowledged {
    /// The message.
    pub position: MessagePosition,
    /// The client that has it now.
    pub holder: Option<Bytes>,
    /// The failed deliveries of the message.
    pub retry: Retry,
}

impl Unacknowledged {
    /// The number of its deliveries, including the one in progress.
    #[must_use]
    pub fn deliveries(&self) -> u32 {
        self.retry.deliveries.saturating_add(self.holder.is_some().into())
    }

    /// Whether it has failed although it was sent alone.
    #[must_use]
    pub const fn has_failed_alone(&self) -> bool {
        self.retry.deliveries > GROUP_SUSPECT_DELIVERIES
    }
}

impl Group {
    /// How the message at `position` must be sent.
    #[must_use]
    pub fn assignment_of(&self, position: MessagePosition) -> Assignment {
        let failure_count = self.retry_of(position).deliveries;
        Assignment {
            is_alone: failure_count >= GROUP_SUSPECT_DELIVERIES,
            delivery: NonZeroU32::new(failure_count.saturating_add(1)),
            deliveries_max: self.policy().and_then(|policy| policy.max_deliveries),
            key_levels: self.key_levels(),
        }
    }

    pub(in crate::state::consumers) fn retry_of(&self, position: MessagePosition) -> Retry {
        self.retries.get(&position).copied().unwrap_or_default()
    }

    /// Whether the group itself holds the message at `position`: it is returned, or pauses.
    pub(in crate::state::consumers) fn holds(&self, position: MessagePosition) -> bool {
        self.returned.contains(&position) || self.retry_of(position).due_us.is_some()
    }

    fn is_exhausted(&self, deliveries: u32) -> bool {
        let limit = self.policy().and_then(|policy| policy.max_deliveries);
        limit.is_some_and(|limit| deliveries >= limit.get())
    }

    /// Whether a further report of a failure gives up the message at `position`, because no policy limits its deliveries. Crashes do not
    /// count: any other message may have caused them.
    fn is_last_report(&self, position: MessagePosition) -> bool {
        let has_limit = self.policy().is_some_and(|policy| policy.max_deliveries.is_some());
        !has_limit
            && !planted(Bug::EndlessFailures)
            && self.retry_of(position).reported >= GROUP_REPORTED_FAILURES_MAX - 1
    }

    /// A message whose pause has ended at `now_us`, or began before log time was set back.
    fn pause_ending(&self, now_us: u64) -> Option<MessagePosition> {
        let first = self.paused.get_min().filter(|(due_us, _)| *due_us <= now_us);
        // The leader calls this with its own time, which may be a little behind the log's.
        let latest_us = now_us.saturating_add(2 * GROUP_PAUSE_MAX_US);
        let last = self.paused.get_max().filter(|(due_us, _)| *due_us > latest_us);
        first.or(last).map(|(_, position)| *position)
    }
}

impl Consumers {
    /// The messages of groups whose delivery fails if `session` loses its connection now, and becomes `new`.
    pub(in crate::state::consumers) fn failing(
        &self,
        rows: &Rows,
        session: &Session,
        new: Option<&Session>,
    ) -> BTreeSet<(MessagePosition, Bytes)> {
        if rows.level() < HAS_GROUP_POLICIES {
            return BTreeSet::new();
        }
        let is_alone = |(position, text): &(MessagePosition, Bytes)| {
            let group = self.groups.get(text);
            group.is_some_and(|group| group.assignment_of(*position).is_alone)
        };
        let in_flight = session.in_flight.iter();
        let mut failing =
            BTreeSet::from_iter(in_flight.filter_map(|message| Some((message.position, message.shared.clone()?))));
        let unrecorded_count = match session.expiry_s {
            _ if failing.iter().any(is_alone) => 0,
            // Such a session records only suspects as in flight. It may have received any other message.
            0 => usize::MAX,
            // A persistent one records the others when its connection ends, which is too late if its client is back already. Only the
            // oldest is blamed then: the later ones may not have been sent, and must not use up their deliveries.
            _ => usize::from(rows.level() >= SENDS_UNRECORDED && new.is_none_or(|new| new.connection.is_some())),
        };
        let unrecorded = session.assigned.keys().filter(|message| !is_alone(message));
        failing.extend(unrecorded.take(unrecorded_count).cloned());
        failing
    }

    /// Counts a failed delivery of a message that is being returned. Returns whether it pauses.
    pub(super) fn count_failure(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        position: MessagePosition,
        blame: Blame,
    ) -> bool {
        let Some(group) = self.groups.get(text) else {
            return false;
        };
        let former = group.retry_of(position);
        let deliveries = former.deliveries.saturating_add(1);
        let is_reported = blame == Blame::Certain && rows.level() >= LIMITS_FAILURES;
        let reported = former.reported.saturating_add(is_reported.into());
        let without_pause = if blame == Blame::Certain {
            0
        } else {
            GROUP_SUSPECT_DELIVERIES
        };
        let due_us = deliveries.checked_sub(without_pause + 1).map(|doublings| {
            let pause_us = GROUP_PAUSE_MIN_US.saturating_mul(2_u64.saturating_pow(doublings));
            let pause_us = if group.is_exhausted(deliveries) {
                0
            } else {
                pause_us.min(GROUP_PAUSE_MAX_US)
            };
            rows.log_time_us().saturating_add(pause_us).max(1)
        });
        self.set_retry(
            rows,
            text,
            position,
            Some(Retry {
                deliveries,
                reported,
                due_us,
            }),
        );
        due_us.is_some()
    }

    /// Removes the counts of the messages of the group with `text` that `old` has and `new` has not, unless they were returned.
    pub(in crate::state::consumers) fn end_retries(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        old: &Session,
        new: Option<&Session>,
    ) {
        let Some(group) = self.groups.get(text).filter(|group| !group.retries.is_empty()) else {
            return;
        };
        let is_retried = |position: &MessagePosition| group.retries.contains_key(position) && !group.holds(*position);
        let mut ended = BTreeSet::from_iter(old.positions_of(text).filter(is_retried));
        for position in new.iter().flat_map(|new| new.positions_of(text)) {
            ended.remove(&position);
        }
        for position in ended {
            self.set_retry(rows, text, position, None);
        }
    }

    /// Replaces the count of a message, in its group and in its row.
    pub(super) fn set_retry(&mut self, rows: &mut Rows, text: &Bytes, position: MessagePosition, retry: Option<Retry>) {
        let former = self.index_retry(text, position, retry);
        if former != retry {
            rows.add_work(ROW_WORK);
            rows.replace_row(
                retry_key(text, position),
                former.map(Retry::encode),
                retry.map(Retry::encode),
            );
        }
    }

    /// As [`set_retry`](Self::set_retry), without the row. Returns the former count.
    pub(super) fn index_retry(
        &mut self,
        text: &Bytes,
        position: MessagePosition,
        retry: Option<Retry>,
    ) -> Option<Retry> {
        let group = self.groups.get_mut(text)?;
        let former = match retry {
            Some(retry) => group.retries.insert(position, retry),
            None => group.retries.remove(&position),
        };
        let [old, new] = [former, retry].map(|retry| Some((retry?.due_us?, position)));
        if let Some(old) = old {
            group.paused.remove(&old);
        }
        group.paused.extend(new);
        match group.paused.is_empty() {
            true => self.group_marks.pausing.remove(text),
            false => self.group_marks.pausing.insert(text.clone()),
        };
        former
    }

    /// Ends the pauses of the messages that have used up their deliveries under a new policy.
    pub(super) fn cut_exhausted_pauses(&mut self, rows: &mut Rows, text: &Bytes) {
        let Some(group) = self.groups.get(text) else { return };
        let paused = group
            .paused
            .iter()
            .map(|(_, position)| (*position, group.retry_of(*position)));
        let exhausted = Vec::from_iter(paused.filter(|(_, retry)| group.is_exhausted(retry.deliveries)));
        let due_us = Some(rows.log_time_us().max(1));
        for (position, retry) in exhausted {
            self.set_retry(rows, text, position, Some(Retry { due_us, ..retry }));
        }
    }

    /// Removes a message that the group [holds](Group::holds).
    pub(in crate::state::consumers) fn drop_held(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        position: MessagePosition,
    ) -> Result<(), ApplyError> {
        if self
            .groups
            .get(text)
            .is_some_and(|group| group.returned.contains(&position))
        {
            self.take_returned(rows, text, position);
        }
        self.set_retry(rows, text, position, None);
        self.touch_group(text);
        self.release(rows, position)
    }
}

impl Writer<'_> {
    /// Handles the report of a member that the message at `position`, which it still holds, has failed with `error`.
    pub(in crate::state::consumers) fn fail_delivery(
        &mut self,
        text: &Bytes,
        position: MessagePosition,
        error: &str,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let Some(group) = self.consumers.groups.get(text).filter(|group| !group.holds(position)) else {
            self.consumers.take_back(self.rows, text, position);
            return Ok(());
        };
        let deliveries = group.retry_of(position).deliveries.saturating_add(1);
        let failure = Failure {
            cause: LetterCause::Failed,
            error: error.to_owned(),
            deliveries,
        };
        let is_last = group.is_exhausted(deliveries) || group.is_last_report(position);
        if !(is_last && self.give_up_for_group(text, position, &failure, applied)?.is_some()) {
            self.consumers.hold(position);
            self.consumers.count_failure(self.rows, text, position, Blame::Certain);
            self.consumers.touch_group(text);
        }
        Ok(())
    }

    /// Returns the messages whose pauses have ended to their groups, or makes dead letters of them.
    pub(in crate::state) fn end_pauses(&mut self, applied: &mut Applied) -> Result<(), ApplyError> {
        for text in self.consumers.group_marks.pausing.clone() {
            while !self.rows.is_item_full()
                && let Some(group) = self.consumers.groups.get(&text)
                && let Some(position) = group.pause_ending(self.rows.log_time_us())
            {
                let retry @ Retry { deliveries, .. } = group.retry_of(position);
                let is_exhausted = group.is_exhausted(deliveries);
                self.consumers
                    .set_retry(self.rows, &text, position, Some(Retry { due_us: None, ..retry }));
                self.consumers.put_returned(self.rows, &text, position);
                let failure = Failure {
                    cause: LetterCause::Unacknowledged,
                    error: String::new(),
                    deliveries,
                };
                if is_exhausted && self.give_up_for_group(&text, position, &failure, applied)?.is_some() {
                    self.consumers.drop_held(self.rows, &text, position)?;
                }
            }
        }
        Ok(())
    }
}

impl State {
    /// Whether an `Assign` at `now_us` would end a pause.
    #[must_use]
    pub fn is_pause_ending(&self, now_us: u64) -> bool {
        let mut groups = self
            .consumers
            .group_marks
            .pausing
            .iter()
            .filter_map(|text| self.consumers.groups.get(text));
        groups.any(|group| group.pause_ending(now_us).is_some())
    }
}

impl StateSnapshot {
    /// The sessions that have unacknowledged messages of `group`.
    pub fn holders_of<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = Arc<Session>> {
        let leavers = self.groups.leavers_of(group.filter.as_bytes());
        group
            .holders()
            .chain(leavers)
            .filter_map(|client_id| self.session(client_id))
    }

    /// Whether `group` has assigned the message at `position`, and no member has acknowledged it.
    #[must_use]
    pub fn is_unacknowledged(&self, group: &Group, position: MessagePosition) -> bool {
        let has = |session: Arc<Session>| {
            session
                .positions_of(group.filter.as_bytes())
                .any(|held| held == position)
        };
        group.holds(position) || self.holders_of(group).any(has)
    }

    /// The first message that `group` has assigned and that is not acknowledged.
    #[must_use]
    pub fn oldest_of(&self, group: &Group) -> Option<Unacknowledged> {
        let held = self.holders_of(group).filter_map(|session| {
            let first = session.positions_of(group.filter.as_bytes()).min()?;
            Some((first, Some(session.client_id.clone())))
        });
        let paused = group.paused.iter().map(|(_, position)| position);
        let returned = paused.chain(group.returned.get_min()).map(|position| (*position, None));
        let (position, holder) = held.chain(returned).min()?;
        let retry = group.retry_of(position);
        Some(Unacknowledged {
            position,
            holder,
            retry,
        })
    }
}
