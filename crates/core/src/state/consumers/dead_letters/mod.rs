//! A group or a sink gives up a message by writing it as a [dead letter](crate::dead_letter), in the same step. A retry takes the
//! letter back, and stores its message at a new position for that consumer alone.

mod cancelled;
mod format;
mod readers;

use bytes::Bytes;

use self::format::{LetterDraft, Opened};
use super::Consumers;
use crate::command::{Condition, Delete, GiveUp, Put, RetryLetters};
use crate::dead_letter::{Failure, LetterCause, LetterOwner};
use crate::delivery_outcome::{DeliveryOutcome, DropCause};
use crate::keyspace::message::message_key;
use crate::keyspace::{Audience, Message, TopicRecord};
use crate::metadata::Metadata;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::former::{HAS_GROUP_POLICIES, RETRIES_LETTERS};
use crate::state::rows::{ROW_WORK, Rows, TopicKey};
use crate::state::topics::Topics;
use crate::state::write::{Author, Writer};
use crate::state::{Applied, ApplyError, Change, CloseReason, Group, Outcome};
use crate::tenant::Qualified;
use crate::topic::TopicName;

impl Group {
    /// Whether the group must not receive `change`, although its filter may match.
    pub(super) fn is_withheld(&self, rows: &Rows, change: &Change) -> bool {
        rows.level() >= HAS_GROUP_POLICIES && self.has_given_up(change)
    }

    /// Whether `change` writes a dead letter of a group with this name.
    #[must_use]
    pub fn has_given_up(&self, change: &Change) -> bool {
        change.is_letter_of_group(self.filter.group())
    }
}

impl Consumers {
    /// The text of the group that gets the message of a letter: the one that has given it up, or else the first of that name whose
    /// filter matches.
    fn group_for(&self, rows: &mut Rows, owner: &LetterOwner, opened: &Opened) -> Option<Bytes> {
        let LetterOwner::Group(name) = owner else { return None };
        let texts = self.groups.matching(&opened.message.topic);
        rows.add_work(texts.len() * ROW_WORK);
        let groups = texts.iter().filter_map(|text| self.groups.get(text));
        let is_namesake = |own: &str| planted(Bug::RetryAcrossTenants) && own.ends_with(Qualified::of(name).name);
        let is_named = |own: &str| own == name || is_namesake(own);
        let named = groups.filter(|group| is_named(group.filter.group()) && group.is_patient());
        let best = named.min_by_key(|group| Some(group.filter.filter().as_str()) != opened.filter.as_deref());
        best.map(|group| group.filter.as_bytes().clone())
    }
}

impl Writer<'_> {
    /// Makes a dead letter of a message at an operator's request. The connection of a member that has the message ends: its client may
    /// still be working on it.
    pub(super) fn skip(
        &mut self,
        text: &Bytes,
        position: MessagePosition,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let Some(group) = self.consumers.groups.get(text) else {
            return Ok(Outcome::NotFound);
        };
        let holder = (group.holders().chain(self.consumers.groups.leavers_of(text)))
            .filter_map(|client_id| self.consumers.sessions.get(client_id))
            .find(|session| session.positions_of(text).any(|held| held == position));
        let is_held = group.holds(position);
        let deliveries = group
            .retry_of(position)
            .deliveries
            .saturating_add(holder.is_some().into());
        if !is_held && holder.is_none() {
            return Ok(Outcome::NotFound);
        }
        let failure = Failure {
            cause: LetterCause::Skipped,
            error: String::new(),
            deliveries,
        };
        let Some(outcome) = self.give_up_for_group(text, position, &failure, applied)? else {
            return Ok(Outcome::NotFound);
        };
        if is_held {
            self.consumers.drop_held(self.rows, text, position)?;
        }
        if let Some(holder) = holder {
            let is_taken = |at, group: Option<&Bytes>| at == position && group == Some(text);
            self.take_from_session(&holder.client_id, is_taken, CloseReason::Skipped, applied)?;
        }
        Ok(outcome)
    }

    /// Writes the dead letter of a message; the caller then takes the message from the group. Returns the outcome of the write, or `None`
    /// if the message is not stored any more, or the group's name leaves no room for the topic. The message of a removed
    /// tenant is dropped, with the outcome `Done`.
    pub(super) fn give_up_for_group(
        &mut self,
        text: &Bytes,
        position: MessagePosition,
        failure: &Failure,
        applied: &mut Applied,
    ) -> Result<Option<Outcome>, ApplyError> {
        let change = self.rows.read_positions(|reader| reader.message_at(position))?;
        let Some((group, change)) = self.consumers.groups.get(text).zip(change) else {
            return Ok(None);
        };
        let shared = group.filter.clone();
        if self.consumers.is_cancelled(self.rows, &change) {
            self.consumers
                .count_for_group(self.rows, text, DeliveryOutcome::Dropped(DropCause::Refused), 1);
            return Ok(Some(Outcome::Done));
        }
        let (name, filter) = (shared.group(), shared.filter().as_str());
        let subtree = self.consumers.letter_subtree(self.rows, self.access, text, &change);
        let has_details = self.rows.level() >= RETRIES_LETTERS;
        let mut topic = TopicName::parse(&format!("{subtree}/{position}")).ok();
        // Groups of one name may have overlapping filters, and each has a letter of its own.
        for number in (2..).take_while(|_| has_details) {
            let Some(taken) = topic
                .as_ref()
                .map(|topic| letter_at(self.rows, self.topics, topic))
                .transpose()?
                .flatten()
            else {
                break;
            };
            if !format::is_of_other_filter(&taken, filter) {
                break;
            }
            topic = TopicName::parse(&format!("{subtree}/{position}-{number}")).ok();
        }
        let owner = &LetterOwner::Group(name.to_owned());
        let draft = LetterDraft {
            owner,
            change: &change,
            failure,
            filter: Some(filter),
            is_late: false,
            has_details,
        };
        let Some(put) = topic.and_then(|topic| draft.put(topic)) else {
            return Ok(None);
        };
        self.consumers
            .count_for_group(self.rows, text, DeliveryOutcome::DeadLetter, 1);
        self.write_letter(put, applied).map(Some)
    }

    /// Writes the dead letter of a message that the sink `name` passes over. `cursor` is that of the sink before this command.
    pub(super) fn give_up_for_sink(
        &mut self,
        name: &str,
        GiveUp {
            position,
            topic,
            failure,
        }: GiveUp,
        cursor: MessagePosition,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let change = self.rows.read_positions(|reader| reader.message_at(position))?;
        let keeps_latest = self
            .consumers
            .sinks
            .get(name)
            .is_some_and(|sink| sink.input.filters.is_empty());
        // An earlier copy of this command has counted it.
        if !keeps_latest && position <= cursor {
            return Ok(());
        }
        let Some(change) = change else {
            // Retention has dropped it meanwhile, and the report has counted it as rescued.
            self.consumers.count_for_sink(
                self.rows,
                name,
                DeliveryOutcome::Dropped(DropCause::Refused),
                (!keeps_latest).into(),
            );
            return Ok(());
        };
        let row = self.rows.get(&message_key(position))?;
        let audience = row
            .as_ref()
            .map(Message::parse)
            .transpose()?
            .and_then(|message| message.audience);
        let draft = LetterDraft {
            owner: &LetterOwner::Sink(name.to_owned()),
            change: &change,
            failure: &failure,
            filter: None,
            is_late: audience.is_some_and(|audience| audience.is_late),
            has_details: true,
        };
        // Two sinks that refuse each other's letters would write letters without end.
        let is_dropped = change.is_letter() || self.consumers.is_cancelled(self.rows, &change);
        match draft.put(topic).filter(|_| !is_dropped) {
            None => self
                .consumers
                .count_for_sink(self.rows, name, DeliveryOutcome::Dropped(DropCause::Refused), 1),
            Some(put) => {
                if let Outcome::Applied { created: true, .. } = self.write_letter(put, applied)? {
                    self.consumers
                        .count_for_sink(self.rows, name, DeliveryOutcome::DeadLetter, 1);
                }
            }
        }
        Ok(())
    }

    fn write_letter(&mut self, put: Put, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        self.rows.add_work(ROW_WORK + put.payload.len());
        applied.dead_letters.push(put.topic.clone());
        let write = [Self::write, Self::write_within_quotas][usize::from(planted(Bug::LetterOverQuota))];
        self.by_author(Author::User(None), |writer| write(writer, put.into(), applied))
    }

    /// Sends dead letters again, as far as the entry has room. A sink of the latest values begins a new pass instead.
    pub(in crate::state) fn retry_letters(
        &mut self,
        retry: &RetryLetters,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let sink = match &retry.owner {
            LetterOwner::Group(_) => None,
            LetterOwner::Sink(name) => match self.consumers.sinks.get(name) {
                Some(sink) => Some((name, sink.input.filters.is_empty())),
                None => return Ok(Outcome::NotFound),
            },
        };
        let (mut done_count, mut sent_count) = (0, 0);
        for topic in &retry.topics {
            if done_count > 0 && self.rows.is_item_full() {
                break;
            }
            done_count += 1;
            self.rows.add_work(ROW_WORK);
            let position = MessagePosition::first_of(self.rows.revision() + 1);
            let letter = letter_at(self.rows, self.topics, topic)?.filter(|letter| retry.owner.has_written(letter));
            let Some(opened) = letter.and_then(|letter| format::open(&letter, position)) else {
                continue;
            };
            match sink {
                Some((_, true)) => {}
                Some((name, false)) => {
                    let audience = Audience {
                        sinks: vec![name.clone()],
                        is_late: opened.is_late,
                    };
                    self.rows.next_revision();
                    self.consumers
                        .store_unannounced(self.rows, position, opened.message, audience);
                }
                None => {
                    let Some(text) = self.consumers.group_for(self.rows, &retry.owner, &opened) else {
                        continue;
                    };
                    self.rows.next_revision();
                    self.consumers.hold(position);
                    self.consumers
                        .store_unannounced(self.rows, position, opened.message, Audience::default());
                    self.consumers.put_returned(self.rows, &text, position);
                }
            }
            sent_count += 1;
            let delete = Delete {
                topic: topic.clone(),
                publisher: retry.owner.publisher(),
                timestamp_us: None,
                condition: Condition::None,
                metadata: Metadata::empty(),
                qos: 1,
                is_publish: false,
            };
            self.by_author(Author::User(None), |writer| writer.write(delete.into(), applied))?;
        }
        if let (Some((name, true)), 1..) = (sink, sent_count) {
            self.consumers.start_sink_over(self.rows, name);
        }
        Ok(Outcome::Retried { done_count, sent_count })
    }
}

fn letter_at(rows: &mut Rows, topics: &Topics, topic: &TopicName) -> Result<Option<TopicRecord>, ApplyError> {
    let key = TopicKey::of(topic);
    let revision = topics.current(rows, &key)?.value_revision();
    revision.map(|_| topics.record(rows, &key)).transpose()
}
