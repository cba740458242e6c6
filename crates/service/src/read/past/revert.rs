//! Compares an earlier state with the present one.
//!
//! Apply checks again that each topic is unchanged, and that its earlier value has not expired. Topics that have that
//! value are no difference, so a repetition continues.

use std::collections::VecDeque;

use banyan_api::past::{RevertAnswer, RevertedTopic};
use banyan_core::command::EarlierValue;
use banyan_core::command::Presence;
use banyan_core::control::{self, Control, ControlNames};
use banyan_core::keyspace::{Scan, Selection, TopicRecord};
use banyan_core::state::{HistoryError, Past, Reverted, StateSnapshot};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};

use super::Moment;

/// Changed topics in one request, and at one revision.
const REQUEST_TOPICS_MAX: usize = 10_000;
const STEP_TOPICS_MAX: usize = 256;
/// Topics that a dry run shows, and the bytes of each value.
const SHOWN_TOPICS_MAX: usize = 20;
const SHOWN_BYTES_MAX: usize = 120;
/// Topics that are compared at a time, and their approximate size.
const CHUNK_TOPICS: usize = 1_024;
const CHUNK_BYTES: usize = 256 * 1024;

/// The state to bring back.
pub struct Target {
    /// The topics.
    pub filter: TopicFilter,
    /// The moment of their values.
    pub moment: Moment,
    /// Topics that have changed after this revision are kept; `None` is the present one.
    pub unchanged_since: Option<u64>,
    /// The last topic of the preceding request.
    pub after: Option<TopicName>,
    /// The differences are only counted.
    pub is_dry_run: bool,
}

/// Finds the topics that differ.
pub struct Comparison {
    past: Past,
    /// The scan of the earlier state; `None` at its end.
    scan: Option<Scan>,
    unchanged_since: u64,
    is_dry_run: bool,
    now_us: u64,
    names: ControlNames,
    /// The topics of presence and of alerts. They show the present, so they are left out.
    derived: Vec<TopicFilter>,
    /// Changes that are not proposed yet, each with the size of its larger value: the history copies the replaced one.
    changes: VecDeque<((TopicName, Option<EarlierValue>), usize)>,
    /// Further changes that this request may make.
    room: usize,
    answer: RevertAnswer,
}

impl Comparison {
    /// `estimate_us` is the log time as this node estimates it.
    pub fn begin(
        now: &StateSnapshot,
        target: Target,
        estimate_us: u64,
        names: ControlNames,
    ) -> Result<Self, HistoryError> {
        let past = now.past(Some(std::slice::from_ref(&target.filter)))?;
        let earlier = target.moment.state_in(&past, estimate_us)?;
        let unchanged_since = target.unchanged_since.unwrap_or(now.revision);
        if unchanged_since > now.revision {
            return Err(HistoryError::Future(now.revision));
        }
        let selection = Selection::Filter(target.filter);
        let of_alerts = (now.definitions().alerts.values()).filter_map(|alert| alert.input.place.topics());
        Ok(Self {
            answer: RevertAnswer {
                revision: unchanged_since,
                to: earlier.revision,
                partial: past.is_partial(),
                ..RevertAnswer::default()
            },
            past,
            scan: Some(match &target.after {
                Some(after) => earlier.resume_scan(selection, Direction::Ascending, after),
                None => earlier.scan(selection, Direction::Ascending),
            }),
            unchanged_since,
            is_dry_run: target.is_dry_run,
            // The estimate may be ahead of the leader's clock, so it only serves for a forecast.
            now_us: if target.is_dry_run {
                estimate_us
            } else {
                now.log_time_us
            },
            names,
            derived: of_alerts.chain(now.presence().and_then(Presence::filter)).collect(),
            changes: VecDeque::new(),
            room: REQUEST_TOPICS_MAX,
        })
    }

    /// The revision after which changed topics are kept.
    pub const fn unchanged_since(&self) -> u64 {
        self.unchanged_since
    }

    /// Whether this request has no further topics to compare.
    pub const fn is_complete(&self) -> bool {
        self.scan.is_none()
    }

    /// Adds the outcome of a step to the answer.
    pub fn count(&mut self, step: &Reverted) {
        self.answer.revision = step.revision;
        self.answer.written += u64::from(step.written);
        self.answer.deleted += u64::from(step.deleted);
        self.answer.kept += u64::from(step.kept);
        self.answer.expired += u64::from(step.expired);
    }

    /// The counts, and the first differences.
    pub fn into_answer(mut self) -> RevertAnswer {
        if !self.answer.more {
            self.answer.after = None;
        }
        self.answer
    }

    /// Compares the next topics.
    pub fn compare_chunk(&mut self) -> Result<(), StoreError> {
        let Some(mut scan) = self.scan.take() else {
            return Ok(());
        };
        let mut rows = Vec::new();
        let more = scan.next_chunk_with_absent(CHUNK_TOPICS, CHUNK_BYTES, &mut rows)?;
        for (topic, then) in rows {
            // The alert may have been deleted since.
            let is_derived = self.derived.iter().any(|filter| filter.matches(&topic))
                || then.as_ref().is_some_and(|record| record.alert().is_some());
            if !self.answer.more && !is_derived && self.past.history_of(&topic).is_some() {
                self.compare(topic, then.as_ref())?;
            }
        }
        self.scan = (more && !self.answer.more).then_some(scan);
        Ok(())
    }

    fn compare(&mut self, topic: TopicName, then: Option<&TopicRecord>) -> Result<(), StoreError> {
        let current = self.past.now().get(&topic)?;
        let [now, mut then] = [current.as_ref(), then].map(|record| record.map(|record| self.value_of(record)));
        if now == then {
            return Ok(());
        }
        let has_expired = then.take_if(|value| value.has_expired(self.now_us)).is_some();
        let is_changed = match &current {
            Some(record) => record.revision() > self.unchanged_since,
            None => !has_expired && self.past.was_deleted_after(&topic, self.unchanged_since)?,
        };
        let is_reverted = !is_changed && now != then;
        if is_reverted && self.room == 0 {
            self.answer.more = true;
            return Ok(());
        }
        self.answer.after = Some(topic.to_string());
        self.answer.kept += u64::from(is_changed);
        self.answer.expired += u64::from(has_expired && !is_changed);
        if is_reverted {
            if self.answer.topics.len() < SHOWN_TOPICS_MAX {
                self.answer.topics.push(RevertedTopic {
                    topic: topic.to_string(),
                    now: now.as_ref().map(excerpt),
                    then: then.as_ref().map(excerpt),
                });
            }
            self.room -= 1;
            let bytes = topic.len() + now.iter().chain(&then).map(EarlierValue::bytes).max().unwrap_or(0);
            match (self.is_dry_run, then) {
                (true, Some(_)) => self.answer.written += 1,
                (true, None) => self.answer.deleted += 1,
                (false, then) => self.changes.push_back(((topic, then), bytes)),
            }
        }
        Ok(())
    }

    fn value_of(&self, record: &TopicRecord) -> EarlierValue {
        let is_of_write =
            |name: &str| self.names.meaning(name) == Some(Control::Timestamp) || !control::is_delivered(name);
        EarlierValue {
            payload: record.payload(),
            metadata: record.marked_metadata().without_user_properties(is_of_write),
            qos: record.qos(),
            expires_at_us: record.expires_at_us(),
        }
    }

    /// The changes of the next revision, once no further one can join them.
    pub fn next_step(&mut self, bytes_max: usize) -> Option<Vec<(TopicName, Option<EarlierValue>)>> {
        let mut bytes = 0;
        let fitting = self.changes.iter().take(STEP_TOPICS_MAX).take_while(|(_, size)| {
            bytes += size;
            bytes <= bytes_max
        });
        let count = fitting.count().max(1);
        let is_full = count < self.changes.len();
        let is_last = count == self.changes.len() && self.scan.is_none();
        if !is_full && !is_last {
            return None;
        }
        Some(self.changes.drain(..count).map(|(change, _)| change).collect())
    }
}

fn excerpt(value: &EarlierValue) -> String {
    if value.payload.len() <= SHOWN_BYTES_MAX {
        return String::from_utf8_lossy(&value.payload).into_owned();
    }
    let shown = String::from_utf8_lossy(value.payload.get(..SHOWN_BYTES_MAX).unwrap_or_default());
    // The cut may have divided a character.
    format!("{}…", shown.strip_suffix(char::REPLACEMENT_CHARACTER).unwrap_or(&shown))
}
