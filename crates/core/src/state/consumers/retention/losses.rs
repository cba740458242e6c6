//! Finds the consumers that lose a message, because retention drops it or because it is late.
//!
//! Sinks and groups are found by topic, and count at once. Sessions are not: 100,000 of them may wait for one filter. So the filter gets
//! a row with the [`Loss`] of all sessions that are before some position, and a session counts that loss when it passes the position.
//! Two rows are merged unless a session lies between them, so there are about as many rows as distinct cursors, at most.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use super::backlog::has_entry;
use super::interest::BacklogIndex;
use super::messages::message_of;
use crate::command::CountUnstored;
use crate::delivery_outcome::{ConsumerKind, DeliveryOutcome, DropCause};
use crate::gap::Gap;
use crate::keyspace::backlog::BacklogName;
use crate::keyspace::group::POLICY_PREFIX;
use crate::keyspace::job::own_backlog;
use crate::keyspace::loss::{LOSS_PREFIX, Loss, loss_key};
use crate::keyspace::message::message_key;
use crate::keyspace::{Audience, Message, MessageContent};
use crate::position::MessagePosition;
use crate::state::consumers::{Consumers, backlogs_at};
use crate::state::rows::{ROW_WORK, Rows};
use crate::state::snapshot::{PositionReader, change_of};
use crate::state::{ApplyError, Change, ChangeKind, OpenError};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// The losses by the messages that leave one backlog, collected in the order of their positions.
#[derive(Default)]
pub(super) struct Losses {
    /// By filter: runs of messages without a session between them, each with its last position.
    sessions: BTreeMap<TopicFilter, Vec<(MessagePosition, Loss)>>,
    /// By the text of a group: the last message, and their number.
    groups: BTreeMap<Bytes, (MessagePosition, u64)>,
    /// By the name of a sink: the last message, and the number of messages.
    sinks: BTreeMap<String, (MessagePosition, u64)>,
}

impl BacklogIndex {
    /// The losses of the sessions of `filter` whose positions are after `after`, up to `through`.
    pub(in crate::state::consumers) fn losses_between(
        &self,
        filter: &TopicFilter,
        after: MessagePosition,
        through: MessagePosition,
    ) -> impl DoubleEndedIterator<Item = (MessagePosition, Loss)> + use<'_> {
        let bounds = (Excluded((filter.clone(), after)), Included((filter.clone(), through)));
        let rows = (after < through).then(|| self.losses.range(bounds));
        rows.into_iter()
            .flatten()
            .map(|((_, position), loss)| (*position, *loss))
    }
}

impl Consumers {
    /// Adds the consumers that lose the message in `row`, whose entry retention has removed from the backlog `name`. Returns the number
    /// of filters, groups and sinks that it has examined.
    pub(super) fn note_loss(
        &self,
        rows: &Rows,
        losses: &mut Losses,
        name: &BacklogName,
        position: MessagePosition,
        row: &Bytes,
    ) -> Result<usize, ApplyError> {
        let (change, audience) = change_of(position, Message::parse(row)?);
        let is_of = |filter: &TopicFilter| name.as_ref().is_none_or(|name| name == filter);
        let add = |(last, count): &mut (MessagePosition, u64)| (*last, *count) = (position, *count + 1);
        for (sink_name, sink) in self.sinks.iter().filter(|(_, sink)| sink.input.cursor < position) {
            let queue = &sink.input;
            let has_waited = match &audience {
                Some(audience) => {
                    audience.sinks.contains(sink_name) && own_backlog(sink_name).is_some_and(|own| is_of(&own))
                }
                None => queue
                    .filters_at(position)
                    .iter()
                    .any(|filter| is_of(filter) && filter.matches(&change.topic)),
            };
            if has_waited
                && !change.is_letter_of_sink(sink_name)
                && !has_entry(backlogs_at(sink_name, queue, position), position, |key| rows.get(key))?
            {
                add(losses.sinks.entry(sink_name.clone()).or_default());
            }
        }
        if audience.is_some() {
            return Ok(0);
        }
        let texts = self.groups.matching(&change.topic);
        for (text, group) in texts.iter().filter_map(|text| Some((text, self.groups.get(text)?))) {
            if is_of(group.filter.filter())
                && group.cursor.is_some_and(|cursor| cursor < position)
                && !group.is_withheld(rows, &change)
            {
                add(losses.groups.entry(text.clone()).or_default());
            }
        }
        let is_superseded = matches!(change.kind, ChangeKind::Put { .. });
        let (filters, filter_count) = match name {
            Some(filter) => (vec![filter.clone()], 0),
            None => self.interest.session_filters(&change.topic, position, is_superseded),
        };
        let loss = Loss {
            events: (!is_superseded).into(),
            superseded: is_superseded.into(),
            late: 0,
        };
        for filter in filters {
            let backlog = self.interest.backlog_of(&filter);
            let Some(backlog) = backlog.filter(|backlog| backlog.has_session_for(position, is_superseded)) else {
                continue;
            };
            let runs = losses.sessions.entry(filter).or_default();
            match runs
                .last_mut()
                .filter(|(last, _)| !backlog.has_session_between(*last, position))
            {
                Some((last, sum)) => {
                    *last = position;
                    sum.add(loss);
                }
                None => runs.push((position, loss)),
            }
        }
        Ok(texts.len() + filter_count)
    }

    /// Counts `losses`, and gives exactly their consumers a gap.
    pub(super) fn record_losses(
        &mut self,
        rows: &mut Rows,
        Losses {
            sessions,
            groups,
            sinks,
        }: Losses,
    ) {
        let outcome = DeliveryOutcome::Dropped(DropCause::Retention);
        for (name, (last, count)) in sinks {
            self.count_for_sink(rows, &name, outcome, count);
            self.annotate_sink(rows, &name, |queue| queue.lost_through = queue.lost_through.max(last));
        }
        for (text, (last, count)) in groups {
            self.count_read(&text, count);
            self.count_for_group(rows, &text, outcome, count);
            let Some(group) = self.groups.get(&text).cloned() else {
                continue;
            };
            self.raise_mark(rows, group.filter.filter(), last);
            let gap = Gap {
                from: group.cursor.unwrap_or(last).revision,
                through: last.revision,
            };
            group.client_ids().for_each(|member| self.session_missed(member, gap));
        }
        for (filter, runs) in sessions {
            for (position, loss) in runs {
                self.report_outcome(
                    ConsumerKind::Session,
                    filter.as_bytes(),
                    outcome,
                    loss.events + loss.superseded,
                );
                self.raise_mark(rows, &filter, position);
                self.add_loss(rows, &filter, position, loss);
            }
        }
    }

    /// Counts a write of `topic` that has lost by its timestamp, or stores it for the sinks that send such writes. It then takes
    /// `revision`, which it has for itself: the steps of a transaction have no timestamps.
    pub(in crate::state) fn count_late(
        &mut self,
        rows: &mut Rows,
        topic: &TopicName,
        qos: u8,
        revision: u64,
        content: impl FnOnce(MessagePosition) -> MessageContent,
    ) {
        if !rows.counts_messages() {
            return;
        }
        let (position, outcome) = (
            MessagePosition::first_of(revision),
            DeliveryOutcome::Dropped(DropCause::Late),
        );
        for text in self.groups.matching(topic) {
            rows.add_work(ROW_WORK);
            self.count_for_group(rows, &text, outcome, 1);
        }
        if qos > 0 {
            for filter in self.interest.session_filters(topic, position, true).0 {
                self.report_outcome(ConsumerKind::Session, filter.as_bytes(), outcome, 1);
                self.add_loss(
                    rows,
                    &filter,
                    position,
                    Loss {
                        late: 1,
                        ..Loss::default()
                    },
                );
            }
        }
        let (sinks, others): (Vec<_>, _) =
            (self.sinks_of(topic, position).into_iter()).partition(|name| self.sinks[name].input.sends_late);
        others
            .iter()
            .for_each(|name| self.count_for_sink(rows, name, outcome, 1));
        if !sinks.is_empty() {
            rows.take_revision(revision);
            let message = message_of(rows, topic, content(position));
            self.store_unannounced(rows, position, message, Audience { sinks, is_late: true });
        }
    }

    /// Counts the messages of sinks and groups that the log could not take.
    pub(in crate::state) fn count_unstored(&mut self, rows: &mut Rows, unstored: &CountUnstored) {
        let outcome = DeliveryOutcome::Dropped(DropCause::NotStored);
        for (name, count) in &unstored.sinks {
            self.count_for_sink(rows, name, outcome, *count);
        }
        for (text, count) in &unstored.groups {
            rows.add_work(ROW_WORK);
            self.count_for_group(rows, &Bytes::copy_from_slice(text.as_bytes()), outcome, *count);
        }
    }

    /// Adds `loss` for the sessions of `filter` that are before `position`.
    fn add_loss(&mut self, rows: &mut Rows, filter: &TopicFilter, position: MessagePosition, mut loss: Loss) {
        let Some(backlog) = self.interest.backlog_of(filter) else {
            return;
        };
        let losses = &self.interest.index.losses;
        let key = (filter.clone(), position);
        let earlier = losses
            .range(..=key.clone())
            .rev()
            .take_while(|((other, at), _)| other == filter && !backlog.has_session_between(*at, position));
        let later = losses.range(key..).next().filter(|((other, at), _)| {
            other == filter && *at > position && !backlog.has_session_between(position, *at)
        });
        let mut last = position;
        for (at, merged) in Vec::from_iter(earlier.chain(later).map(|((_, at), loss)| (*at, *loss))) {
            loss.add(merged);
            last = last.max(at);
            self.set_loss(rows, filter, at, None);
        }
        self.set_loss(rows, filter, last, Some(loss));
    }

    /// Removes the losses of `filter` that all of its sessions have counted.
    pub(in crate::state::consumers) fn remove_counted_losses(&mut self, rows: &mut Rows, filter: &TopicFilter) {
        let backlog = self.interest.backlog_of(filter);
        let all = self
            .interest
            .index
            .losses_between(filter, MessagePosition::default(), MessagePosition::END);
        let counted =
            all.take_while(|(position, _)| !backlog.is_some_and(|backlog| backlog.has_session_for(*position, false)));
        for (position, _) in Vec::from_iter(counted) {
            self.set_loss(rows, filter, position, None);
        }
    }

    fn set_loss(&mut self, rows: &mut Rows, filter: &TopicFilter, position: MessagePosition, loss: Option<Loss>) {
        let (losses, key) = (&mut self.interest.index.losses, (filter.detach(), position));
        let former = match loss {
            Some(loss) => losses.insert(key, loss),
            None => losses.remove(&key),
        };
        rows.add_work(ROW_WORK + filter.as_bytes().len());
        rows.replace_row(
            loss_key(filter, position),
            former.map(Loss::encode),
            loss.map(Loss::encode),
        );
    }

    /// Reads the losses of a state that is being opened.
    pub(super) fn open_losses(&mut self, rows: &dyn StoreSnapshot) -> Result<(), OpenError> {
        for row in rows.range(&LOSS_PREFIX, Some(&POLICY_PREFIX), Direction::Ascending) {
            let (key, value) = row?;
            self.interest.index.losses.extend([Loss::parse(&key, &value)?]);
        }
        Ok(())
    }
}

/// Whether the message at `position` still waits for a consumer with the backlogs `names`. If not, retention has counted it as dropped. A
/// node that has sent such a message nevertheless names its position, and it then counts as [rescued](DeliveryOutcome::Rescued).
pub(in crate::state::consumers) fn is_waiting(
    reader: &PositionReader<'_>,
    names: impl IntoIterator<Item = BacklogName>,
    position: MessagePosition,
) -> Result<bool, StoreError> {
    // A record has no entry until it is superseded.
    let is_record = |change: Change| matches!(change.kind, ChangeKind::Put { .. });
    Ok(has_entry(names, position, reader.get)?
        || (reader.get)(&message_key(position))?.is_none() && reader.message_at(position)?.is_some_and(is_record))
}
