//! Histories: one journal of all their topics, late values, and reverts.
//!
//! The model trims nothing. So clients repeat a late write only in a history that stays within its bounds.

use std::collections::BTreeMap;

use banyan_core::command::{ChangeHistory, Condition, Delete, HistoryDefinition, Operation, Put, Revert};
use banyan_core::feature::CORRECTS_READINGS;
use banyan_core::metadata::Metadata;
use banyan_core::topic::TopicName;

use super::replay::ANONYMOUS;
use super::rules::Principal;
use super::topic::TopicState;
use super::{Outcome, Replay, filter};
use crate::history::{Moment, PastItem};

/// The beginning of all topics that get a history.
pub const HISTORY_PREFIX: &str = "kept/";

#[derive(Debug, Clone, Default)]
pub(super) struct Histories {
    definitions: BTreeMap<String, HistoryDefinition>,
    /// Changes and late values with their log time, also those before the definitions.
    journal: Vec<(u64, PastItem)>,
    /// Number of topics that have changed between the comparison of a revert and its commit.
    overtaken: u64,
    /// While a write of a session is applied: its user, if it has one.
    session_user: Option<Option<String>>,
}

impl Replay {
    pub(super) fn change_history(&mut self, change: ChangeHistory) {
        let definition = *change.definition.expect("no client deletes a history");
        let former = self.histories.definitions.insert(change.name, definition.clone());
        self.revision += u64::from(former != Some(definition));
    }

    /// Applies a write or will of a session that belongs to `who`.
    pub(super) fn operation_of(
        &mut self,
        index: u64,
        who: Option<&Principal>,
        operation: Operation,
    ) -> (Outcome, Option<u64>) {
        self.histories.session_user = Some(who.map(|who| who.user.clone()));
        let applied = self.operation(index, operation);
        self.histories.session_user = None;
        applied
    }

    /// The user that a value of `topic` contains.
    pub(super) fn user_for(&self, topic: &TopicName, publisher: &[u8]) -> Option<String> {
        let mut definitions = self.histories.definitions.values();
        let is_stored = definitions.any(|definition| definition.covers(topic));
        let of_request = || Some(String::from_utf8_lossy(publisher).into_owned()).filter(|user| user != ANONYMOUS);
        let user = self.histories.session_user.clone().unwrap_or_else(of_request);
        // A publisher with a zero byte names its user itself.
        user.filter(|_| is_stored && !publisher.contains(&0))
    }

    /// Records that `topic` gets `state`. An expiry is a deletion at `expires_at`.
    pub(super) fn record_change(&mut self, topic: &TopicName, state: &TopicState, is_expiry: bool) {
        if topic.as_str().starts_with(HISTORY_PREFIX) {
            let expired_at_us = self
                .value_of(topic)
                .and_then(|value| value.expires_at_us)
                .filter(|_| is_expiry);
            let item = PastItem {
                topic: topic.to_string(),
                revision: self.revision,
                timestamp_us: state.timestamp_us().max(expired_at_us.unwrap_or(0)),
                number: state.value().and_then(|value| PastItem::number_of(&value.payload)),
                expires_at_us: state.value().and_then(|value| value.expires_at_us),
                is_late: false,
            };
            self.histories.journal.push((self.log_time_us, item));
        }
    }

    /// Gives a revision to a write or delete that has lost by its timestamp, if a history covers its topic and lacks it.
    pub(super) fn record_late(
        &mut self,
        outcome: Outcome,
        topic: &TopicName,
        timestamp_us: Option<u64>,
        payload: &[u8],
    ) {
        let Histories {
            definitions, journal, ..
        } = &mut self.histories;
        if let (Outcome::Superseded { .. }, Some(timestamp_us)) = (outcome, timestamp_us)
            && definitions.values().any(|definition| definition.covers(topic))
        {
            let (topic, number) = (topic.to_string(), PastItem::number_of(payload));
            let rivals = journal.iter().map(|(_, item)| item).rev();
            let rivals = rivals.filter(|item| (&item.topic, item.timestamp_us) == (&topic, timestamp_us));
            let compared_count = if self.feature_level >= CORRECTS_READINGS {
                1
            } else {
                usize::MAX
            };
            if !rivals.take(compared_count).any(|item| item.number == number) {
                self.revision += 1;
                let item = PastItem {
                    topic,
                    revision: self.revision,
                    timestamp_us,
                    number,
                    expires_at_us: None,
                    is_late: true,
                };
                journal.push((self.log_time_us, item));
            }
        }
    }

    pub(super) fn revert(&mut self, index: u64, revert: Revert) {
        let first_change = self.changes.len();
        for (topic, value) in revert.topics {
            let ordinal = (self.changes.len() - first_change) as u32;
            let (publisher, timestamp_us, condition) = (revert.publisher.clone(), None, Condition::None);
            if self
                .state_of(&topic)
                .is_some_and(|state| state.revision() > revert.unchanged_since)
            {
                self.histories.overtaken += 1;
            } else if let Some(value) = value.filter(|value| value.expires_at_us.is_none_or(|at| at > self.log_time_us))
            {
                let put = Put {
                    topic,
                    payload: value.payload,
                    metadata: value.metadata,
                    publisher,
                    timestamp_us,
                    expiry_s: None,
                    never_expires: false,
                    condition,
                    qos: value.qos,
                };
                self.put_until(index, put, ordinal, value.expires_at_us);
            } else {
                let delete = Delete {
                    topic,
                    publisher,
                    timestamp_us,
                    condition,
                    metadata: Metadata::empty(),
                    qos: 2,
                    is_publish: false,
                };
                self.delete(index, &delete, ordinal);
            }
        }
    }

    /// The changes and late values that match `filter`, up to `moment`.
    pub fn journal<'a>(&'a self, filter: &'a str, moment: Moment) -> impl Iterator<Item = &'a PastItem> {
        let reached = self
            .histories
            .journal
            .iter()
            .take_while(move |(committed_at_us, item)| match moment {
                Moment::Revision(revision) => item.revision <= revision,
                Moment::Time(time_us) => *committed_at_us <= time_us,
            });
        reached
            .map(|(_, item)| item)
            .filter(|item| filter::matches(filter, &item.topic))
    }

    /// Number of topics that reverts have proposed, and then had to keep.
    #[must_use]
    pub const fn overtaken_reverts(&self) -> u64 {
        self.histories.overtaken
    }
}
