//! Dead letters: a group gives up a message by writing it as a value, in the same step.

use bytes::Bytes;

use super::history::Author;
use super::work::ROW_WORK;
use super::{Applied, ApplyError, Change, ChangeKind, Group, Outcome, State};
use crate::command::{Condition, Put};
use crate::feature::HAS_GROUP_POLICIES;
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::tally::Fate;
use crate::timestamp::format_timestamp_us;
use crate::topic::SHARED_PREFIX;

const CURSOR: &str = "dead-cursor";

/// The reason why a message was given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LetterCause {
    /// A worker has reported that it failed.
    Failed,
    /// Its workers were lost, or exceeded their timeout.
    Unacknowledged,
    /// An operator has skipped it.
    Skipped,
}

/// The end of the deliveries of a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Failure<'a> {
    pub(super) cause: LetterCause,
    /// The receiver's description; may be empty.
    pub(super) error: &'a str,
    pub(super) deliveries: u32,
}

impl Group {
    /// Whether `change` writes a dead letter of a group with this name.
    #[must_use]
    pub fn has_given_up(&self, change: &Change) -> bool {
        matches!(&change.kind, ChangeKind::Put { record, .. }
            if record.publisher().strip_prefix(SHARED_PREFIX) == Some(self.filter.group())
                && record.metadata().user_property(CURSOR).is_some())
    }
}

impl State {
    /// Whether `group` must not receive `change`, although its filter may match.
    pub(super) fn is_withheld(&self, group: &Group, change: &Change) -> bool {
        self.position.feature_level >= HAS_GROUP_POLICIES && group.has_given_up(change)
    }

    /// Makes a dead letter of a message at an operator's request. The connection of a member that has the message ends: its client may
    /// still be working on it.
    pub(super) fn skip(
        &mut self,
        text: &Bytes,
        position: MessagePosition,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let Some(group) = self.groups.get(text) else {
            return Ok(Outcome::NotFound);
        };
        let holder = (group.holders().chain(self.groups.leavers_of(text)))
            .filter_map(|client_id| self.sessions.get(client_id))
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
            error: "",
            deliveries,
        };
        let Some(outcome) = self.give_up_for_group(text, position, failure, applied)? else {
            return Ok(Outcome::NotFound);
        };
        if is_held {
            self.drop_held(text, position)?;
        }
        if let Some(holder) = holder {
            self.take_from_member(&holder.client_id, text, position, applied)?;
        }
        Ok(outcome)
    }

    /// Writes the dead letter of a message; the caller then takes the message from the group. Returns the outcome of the write, or `None`
    /// if the message is not stored any more, or the group's name leaves no room for the topic.
    pub(super) fn give_up_for_group(
        &mut self,
        text: &Bytes,
        position: MessagePosition,
        failure: Failure<'_>,
        applied: &mut Applied,
    ) -> Result<Option<Outcome>, ApplyError> {
        let change = self.read_positions(|reader| reader.message_at(position))?;
        let letter = self.groups.get(text).zip(change);
        let has_cause = self.counts();
        let Some(put) = letter.and_then(|(group, change)| letter_of(group, &change, failure, has_cause)) else {
            return Ok(None);
        };
        self.scratch.work.add(ROW_WORK + put.payload.len());
        self.count_for_group(text, Fate::DeadLetter, 1);
        applied.dead_letters.push(put.topic.clone());
        self.by_author(Author::User(None), |state| state.write(put.into(), applied))
            .map(Some)
    }
}

fn letter_of(group: &Group, change: &Change, failure: Failure<'_>, has_cause: bool) -> Option<Put> {
    let (kind, payload, metadata, publisher, time_us) = match &change.kind {
        ChangeKind::Put { record, .. } => (
            "value",
            record.payload(),
            record.metadata(),
            record.publisher_bytes(),
            record.timestamp_us(),
        ),
        ChangeKind::Delete(deletion) => (
            "deletion",
            Bytes::new(),
            deletion.metadata.clone(),
            deletion.publisher.clone(),
            deletion.timestamp_us,
        ),
        ChangeKind::Event {
            event, received_at_us, ..
        } => (
            "event",
            event.payload.clone(),
            event.metadata.clone(),
            event.publisher.clone(),
            *received_at_us,
        ),
    };
    let (cursor, time, deliveries) = (
        change.position().to_string(),
        format_timestamp_us(time_us),
        failure.deliveries.to_string(),
    );
    let publisher = String::from_utf8_lossy(&publisher).replace('\0', "\u{FFFD}");
    let mut own = vec![
        ("dead-topic", change.topic.as_str()),
        ("dead-kind", kind),
        (CURSOR, cursor.as_str()),
        ("dead-time", time.as_str()),
        ("dead-publisher", publisher.as_str()),
        ("dead-deliveries", deliveries.as_str()),
    ];
    if has_cause {
        own.push((
            "dead-cause",
            match failure.cause {
                LetterCause::Failed => "failed",
                LetterCause::Unacknowledged => "unacknowledged",
                LetterCause::Skipped => "skipped",
            },
        ));
        own.extend((!failure.error.is_empty()).then_some(("dead-error", failure.error)));
    }
    // A value cannot be empty.
    own.extend(payload.is_empty().then_some(("dead-empty", "on")));
    let metadata = metadata.with_user_properties(&own).or_else(|_| {
        own.push(("dead-omitted", "properties"));
        let shorter = metadata.without_user_properties(|_| true).with_user_properties(&own);
        shorter.or_else(|_| Metadata::empty().with_user_properties(&own))
    });
    let name = group.filter.group();
    Some(Put {
        topic: group
            .policy()
            .cloned()
            .unwrap_or_default()
            .dead_letter_topic(name, change.position())?,
        payload: if payload.is_empty() {
            Bytes::from_static(b"null")
        } else {
            payload
        },
        metadata: metadata.ok()?,
        publisher: format!("{SHARED_PREFIX}{name}").into(),
        timestamp_us: None,
        expiry_s: None,
        never_expires: false,
        condition: Condition::None,
        qos: 1,
    })
}
