//! Transactions: tests select a branch, whose steps run in order at one revision.

use std::collections::BTreeSet;

use super::Visibility;
use super::Writer;
use super::put::MissingExpiry;
use crate::command::{Condition, Delete, Expectation, ListStep, Operation, Patch, Put, Step, Test, Transaction};
use crate::json::Json;
use crate::keyspace::{TopicRecord, topic_key};
use crate::limits::{
    DELETE_FILTER_TOPICS_MAX, ENTRY_READ_BYTES_MAX, TRANSACTION_COPIED_BYTES_MAX, TRANSACTION_DELETE_WORK_MAX,
    TRANSACTION_EXAMINED_BYTES_MAX, TRANSACTION_READ_BYTES_MAX, TRANSACTION_SCAN_BYTES,
};
use crate::metadata::Metadata;
use crate::state::former::{BOUNDS_WORK, DELETES_WHOLE};
use crate::state::rows::{Rows, TopicKey};
use crate::state::subtrees::Planned;
use crate::state::topics::{Current, Search};
use crate::state::{Applied, ApplyError, Outcome};
use crate::topic::TopicName;

/// The outcome of a transaction that has run one of its branches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transacted {
    /// Whether all tests held.
    pub succeeded: bool,
    /// The revision of its changes; without any, that of the state that it has read.
    pub revision: u64,
    /// One result for each step of the branch.
    pub results: Vec<StepResult>,
}

/// The result of one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepResult {
    /// The outcome that the write has by itself.
    Written(Outcome),
    /// The records that a get or a list has found.
    Read {
        /// In the requested order.
        rows: Vec<(TopicName, TopicRecord)>,
        /// Whether there may be others, beyond the limit of the list or beyond [`TRANSACTION_READ_BYTES_MAX`].
        more: bool,
    },
}

/// Why a value cannot be patched. The numbers are stored in receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PatchError {
    /// The topic holds no value.
    NotFound = 1,
    /// The value is not JSON.
    NotJson = 2,
    /// The result exceeds [`Patch::bytes_max`].
    TooLarge = 3,
}

/// A step that cannot fail any more.
enum ReadyStep {
    Write(Operation),
    Patched(Put),
    Get(TopicName),
    List(ListStep),
}

impl ReadyStep {
    fn planned(&self) -> Vec<Planned<'_>> {
        match self {
            Self::Write(write) => Planned::of(write),
            Self::Patched(put) => vec![Planned::value(&put.topic, &put.metadata, &put.payload)],
            Self::Get(_) | Self::List(_) => Vec::new(),
        }
    }
}

impl Patch {
    fn apply_to(self, record: Option<&TopicRecord>) -> Result<ReadyStep, PatchError> {
        let (former, metadata) = match record {
            Some(record) => (record.payload_bytes(), record.marked_metadata()),
            None if self.creates => (&b"{}"[..], Metadata::of_json()),
            None => return Err(PatchError::NotFound),
        };
        let both = Json::parse(former).zip(Json::parse(&self.changes));
        let payload = both
            .map(|(value, changes)| value.merged(&changes))
            .ok_or(PatchError::NotJson)?;
        if self.topic.len() + metadata.as_bytes().len() + payload.len() > self.bytes_max as usize {
            return Err(PatchError::TooLarge);
        }
        let put = Put {
            topic: self.topic,
            payload: payload.into(),
            metadata,
            publisher: self.publisher,
            timestamp_us: None,
            expiry_s: self.expiry_s,
            never_expires: false,
            condition: Condition::None,
            qos: self.qos,
        };
        Ok(ReadyStep::Patched(put))
    }
}

/// The bytes of records that a transaction may still return.
struct ReadBudget(usize);

impl ReadBudget {
    /// Takes the first rows of `found`: at most `limit`, and none after the budget is used up.
    fn take(&mut self, mut found: Vec<(TopicName, TopicRecord)>, limit: usize) -> StepResult {
        let mut count = 0;
        while count < found.len().min(limit) && self.0 > 0 {
            self.0 = self.0.saturating_sub(row_bytes(&found[count]));
            count += 1;
        }
        let more = count < found.len();
        found.truncate(count);
        StepResult::Read { rows: found, more }
    }
}

fn row_bytes((topic, record): &(TopicName, TopicRecord)) -> usize {
    topic.len() + record.as_bytes().len()
}

impl Rows {
    /// The value of `topic`, counted towards the limit of the entry.
    pub(in crate::state) fn read_value(&mut self, topic: &TopicName) -> Result<Option<TopicRecord>, ApplyError> {
        Ok(self.read(&topic_key(topic))?.map(TopicRecord::parse).transpose()?)
    }
}

impl Writer<'_> {
    pub(super) fn transact(
        &mut self,
        transaction: Transaction,
        visibility: Visibility,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        if self.rows.read_bytes() >= ENTRY_READ_BYTES_MAX {
            return Ok(Outcome::Deferred);
        }
        if transaction.scans() {
            self.rows.add_read_bytes(TRANSACTION_SCAN_BYTES);
        }
        let read_bytes_max = self.rows.read_bytes() + TRANSACTION_EXAMINED_BYTES_MAX;
        let mut succeeded = true;
        for test in &transaction.tests {
            succeeded = succeeded && self.holds(test)?;
            if self.rows.read_bytes() > read_bytes_max {
                return Ok(Outcome::TooCostly);
            }
        }
        let branch = if succeeded {
            transaction.then
        } else {
            transaction.otherwise
        };
        if self.rows.level() >= BOUNDS_WORK && self.changes_too_much(&branch)? {
            return Ok(Outcome::TooCostly);
        }
        let mut steps = Vec::with_capacity(branch.len());
        for (index, step) in branch.into_iter().enumerate() {
            steps.push(match step {
                Step::Write(write) => ReadyStep::Write(write),
                Step::Get(topic) => ReadyStep::Get(topic),
                Step::List(list) => ReadyStep::List(list),
                Step::Patch(patch) => {
                    let record = self.rows.read_value(&patch.topic)?;
                    if self.rows.read_bytes() > read_bytes_max {
                        return Ok(Outcome::TooCostly);
                    }
                    match patch.apply_to(record.as_ref()) {
                        Ok(patched) => patched,
                        Err(reason) => {
                            return Ok(Outcome::Aborted {
                                succeeded,
                                step: index as u16,
                                reason,
                            });
                        }
                    }
                }
            });
        }
        if let Some(refusal) = self.subtrees.quota_refusal(self.rows, self.topics, || {
            steps.iter().flat_map(ReadyStep::planned).collect()
        })? {
            return Ok(refusal);
        }
        self.rows.set_weighed(self.rows.level() >= DELETES_WHOLE);
        let results = self.run_steps(steps, visibility, applied)?;
        self.rows.set_weighed(false);
        Ok(Outcome::Transacted(Box::new(Transacted {
            succeeded,
            revision: self.rows.revision(),
            results,
        })))
    }

    /// Whether `branch` would delete too many topics by filter, or histories and sessions would keep too many bytes of the values that it
    /// replaces.
    fn changes_too_much(&mut self, branch: &[Step]) -> Result<bool, ApplyError> {
        let (mut topics, mut room) = (BTreeSet::new(), TRANSACTION_DELETE_WORK_MAX);
        for step in branch {
            match step {
                Step::Write(Operation::Put(Put { topic, .. })) => {
                    topics.insert(topic.clone());
                }
                Step::Write(Operation::Delete(Delete { topic, .. })) => {
                    let (name_work, value_bytes) = self.weigh_copies(topic)?;
                    let Some(rest) = room.checked_sub(name_work + value_bytes) else {
                        return Ok(true);
                    };
                    room = rest;
                    topics.insert(topic.clone());
                }
                Step::Write(Operation::DeleteFilter(delete))
                    if self.rows.level() >= DELETES_WHOLE && !self.weigh_delete(delete, &mut topics, &mut room)? =>
                {
                    return Ok(true);
                }
                _ => {}
            }
        }
        let mut bytes = 0;
        for topic in &topics {
            let key = TopicKey::of(topic);
            if let Current::Record(stored) = self.topics.current(self.rows, &key)?
                && (self.histories.covers(topic) || self.consumers.is_awaited(self.rows, topic, &stored.head))
            {
                bytes += self.topics.record(self.rows, &key)?.payload_bytes().len();
                if bytes > TRANSACTION_COPIED_BYTES_MAX {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn run_steps(
        &mut self,
        steps: Vec<ReadyStep>,
        visibility: Visibility,
        applied: &mut Applied,
    ) -> Result<Vec<StepResult>, ApplyError> {
        let revision = self.rows.revision() + 1;
        let first_change = applied.changes.len();
        let mut budget = ReadBudget(TRANSACTION_READ_BYTES_MAX);
        let mut results = Vec::with_capacity(steps.len());
        for step in steps {
            results.push(match step {
                ReadyStep::Write(mut write) => {
                    if let Operation::DeleteFilter(delete) = &mut write {
                        let changed = (applied.changes.len() - first_change) as u32;
                        delete.limit = delete.limit.min(DELETE_FILTER_TOPICS_MAX.saturating_sub(changed));
                    }
                    StepResult::Written(self.write_at(revision, write, visibility, applied)?)
                }
                ReadyStep::Patched(put) => {
                    let from = applied.changes.len();
                    let outcome = self.put(put, MissingExpiry::Stays, revision, &mut applied.changes)?;
                    self.consumers
                        .published(self.rows, &applied.changes[from..], &mut applied.assigned)?;
                    StepResult::Written(outcome)
                }
                ReadyStep::Get(_) | ReadyStep::List(_) if budget.0 == 0 => StepResult::Read {
                    rows: Vec::new(),
                    more: true,
                },
                ReadyStep::Get(topic) => {
                    let record = self.rows.read_value(&topic)?;
                    budget.take(Vec::from_iter(record.map(|record| (topic, record))), 1)
                }
                ReadyStep::List(list) => self.list(&list, &mut budget)?,
            });
        }
        Ok(results)
    }

    fn holds(&mut self, Test { topic, expects }: &Test) -> Result<bool, ApplyError> {
        let Current::Record(stored) = self.topics.current(self.rows, &TopicKey::of(topic))? else {
            return Ok(*expects == Expectation::Revision(0));
        };
        Ok(match expects {
            Expectation::Revision(revision) => stored.head.revision == *revision,
            Expectation::Present => true,
            Expectation::TimestampBefore(time_us) => stored.head.timestamp_us < *time_us,
            Expectation::TimestampAfter(time_us) => stored.head.timestamp_us > *time_us,
            Expectation::Payload(bytes) => self
                .rows
                .read_value(topic)?
                .is_some_and(|record| record.payload_bytes() == bytes),
            Expectation::Json(json) => self.rows.read_value(topic)?.is_some_and(|record| {
                let value = Json::parse(record.payload_bytes());
                value.is_some() && value == Json::parse(json)
            }),
        })
    }

    fn list(&mut self, list: &ListStep, budget: &mut ReadBudget) -> Result<StepResult, ApplyError> {
        let limit = list.limit as usize;
        let mut matches = self.rows.matches(Search::of_list(list), list.found.as_deref())?;
        let (mut found, mut bytes, mut is_full) = (Vec::new(), 0, false);
        while !is_full
            && let Some((topic, record)) = self
                .topics
                .next_match(self.rows, &mut matches, limit + 1 - found.len())?
        {
            let record = match record {
                Some(record) => record,
                None => match self.rows.get(&topic_key(&topic))? {
                    Some(row) => TopicRecord::parse(row)?,
                    None => continue,
                },
            };
            // One further row shows whether there are more.
            is_full = found.len() == limit || bytes >= budget.0;
            let row = (topic, record);
            bytes += row_bytes(&row);
            found.push(row);
        }
        let before = budget.0;
        let result = budget.take(found, limit);
        self.rows.add_read_bytes(before - budget.0);
        Ok(result)
    }
}
