//! Applies [keep rules](crate::keep) to the single messages of clients, wills and sources. The steps of a transaction are written as
//! they stand, and a copy is not matched again.
//!
//! Rules run in apply, so a merge needs no read before its write, and a rule begins at one revision on all nodes. The receiving node
//! only decides that a matching message of QoS 0 goes through the log.
//!
//! Invariant: a rule never costs a message its delivery, and the publisher of an event learns nothing about the value that it replaces.
//! An event whose publisher has a `deny put` for its topic does not become the value of that topic.

use std::sync::Arc;

use bytes::Bytes;

use super::Subtrees;
use super::quotas::Planned;
use crate::command::{Condition, Event, Operation, OperationKind, Put, SetKeep};
use crate::feature::WITHHOLDS_KEPT_VALUES;
use crate::json::Json;
use crate::keep::{KeepCounts, KeepRule, KeepRules, KeptAs, TopicTemplate, Unkept};
use crate::keyspace::KeepMark;
use crate::keyspace::keep::KeepRow;
use crate::limits::MERGED_BYTES_MAX;
use crate::planted::{Bug, planted};
use crate::security::Subject;
use crate::state::former::MARKS_KEPT_VALUES;
use crate::state::rows::{ROW_WORK, Rows, TopicKey};
use crate::state::topics::{Current, Topics};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, DefinitionTable, OpenError, Outcome};
use crate::store::StoreSnapshot;
use crate::topic::TopicName;

/// The keep rules. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Keeps {
    /// The rules with their counts.
    pub table: DefinitionTable<KeepRow>,
    /// The rules of the table alone, for matching. Each change of a rule replaces the [`Arc`].
    pub rules: Arc<KeepRules>,
    /// Whether a rule follows deletes.
    pub(in crate::state) has_followers: bool,
}

/// The result of a rule for one message.
type KeepResult<T = ()> = Result<T, Unkept>;

impl Keeps {
    /// Reads the rows when a state is opened.
    pub(super) fn read(rows: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let mut keeps = Self {
            table: DefinitionTable::read(rows)?,
            ..Self::default()
        };
        keeps.derive_rules();
        Ok(keeps)
    }

    fn derive_rules(&mut self) {
        let rules = self
            .table
            .iter()
            .map(|(name, row)| (name.clone(), KeepRule::clone(&row.rule)));
        self.rules = Arc::new(KeepRules(rules.collect()));
        self.has_followers = self.rules.0.values().any(|rule| rule.follows_deletes);
    }
}

/// The write or event that `rule` makes of `message`.
fn kept_form(rule: &KeepRule, mut message: Event, timestamp_us: Option<u64>) -> Operation {
    (message.qos, message.expiry_s) = (message.qos.max(1), message.expiry_s.or(rule.expiry_s));
    match rule.form {
        KeptAs::Event => Operation::Event(message),
        KeptAs::Value | KeptAs::Merged => Operation::Put(Put {
            topic: message.topic,
            payload: message.payload,
            metadata: message.metadata,
            publisher: message.publisher,
            // A merged value has parts of several times.
            timestamp_us: timestamp_us.filter(|_| rule.form == KeptAs::Value),
            expiry_s: message.expiry_s,
            never_expires: false,
            condition: Condition::None,
            qos: message.qos,
        }),
    }
}

impl Subtrees {
    pub(in crate::state) fn set_keep(&mut self, rows: &mut Rows, SetKeep { name, rule }: SetKeep) -> Outcome {
        let Keeps { table, rules, .. } = &mut self.keeps;
        if rule.is_some() && rule.as_ref() == rules.0.get(&name) {
            let revision = rows.revision();
            return Outcome::Unchanged { revision };
        }
        let row = rule.map(|rule| KeepRow {
            rule: Arc::new(rule),
            counts: KeepCounts::default(),
            unmarked_through: table.get(&name).map_or(0, |former| former.unmarked_through),
        });
        let created = match table.set(&name, row) {
            Ok(former) => former.is_none(),
            Err(refusal) => return refusal,
        };
        self.keeps.derive_rules();
        let revision = rows.next_revision();
        Outcome::Applied { revision, created }
    }

    /// Records that the values of the existing rules have no marks up to `revision`.
    pub(in crate::state) fn begin_marks(&mut self, revision: u64) {
        for name in self.keeps.rules.0.keys() {
            if let Some(row) = self.keeps.table.get_mut(name) {
                row.unmarked_through = revision;
            }
        }
    }

    /// Counts messages of the rule `name` that the log could not take.
    pub(in crate::state) fn count_unstored(&mut self, name: &str, count: u64, last_topic: &TopicName) {
        if let Some(KeepRow { counts, .. }) = self.keeps.table.get_mut(name) {
            let sum = &mut counts.unkept[Unkept::NotStored as usize];
            (*sum, counts.last_unkept) = (sum.saturating_add(count), Some(last_topic.detach()));
        }
    }

    /// The operation that replaces `event`. It stays an event if it cannot be kept.
    fn in_place(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        rule: &KeepRule,
        event: Event,
        is_event_only: bool,
    ) -> Result<(Operation, KeepResult), ApplyError> {
        Ok(match self.payload_to_keep(rows, topics, rule, &event, is_event_only)? {
            Ok(payload) => (kept_form(rule, Event { payload, ..event }, None), Ok(())),
            Err(cause) => (
                Event {
                    qos: event.qos.max(1),
                    ..event
                }
                .into(),
                Err(cause),
            ),
        })
    }

    /// The payload that `rule` gives the topic of `message`.
    fn payload_to_keep(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        rule: &KeepRule,
        message: &Event,
        is_denied: bool,
    ) -> Result<KeepResult<Bytes>, ApplyError> {
        let payload = match rule.form {
            KeptAs::Event => return Ok(Ok(message.payload.clone())),
            _ if message.payload.is_empty() => Err(Unkept::Empty),
            _ if is_denied && !planted(Bug::KeepDespiteDeny) => Err(Unkept::Denied),
            KeptAs::Value => Ok(message.payload.clone()),
            KeptAs::Merged => merged(rows, topics, message)?,
        };
        if let Ok(payload) = &payload
            && !planted(Bug::KeepOverQuota)
            && self
                .quota_refusal(rows, topics, || {
                    vec![Planned::value(&message.topic, &message.metadata, payload)]
                })?
                .is_some()
        {
            return Ok(Err(Unkept::Quota));
        }
        Ok(payload)
    }

    fn count_kept(&mut self, name: &str, kept: KeepResult, topic: &TopicName) {
        let Some(KeepRow { counts, .. }) = self.keeps.table.get_mut(name) else {
            return;
        };
        match kept {
            Ok(()) => counts.kept += 1,
            Err(cause) => counts.unkept[cause as usize] += 1,
        }
        if kept.is_err_and(|cause| cause != Unkept::Empty) {
            counts.last_unkept = Some(topic.detach());
        }
    }
}

impl Writer<'_> {
    /// Applies the write or event of a client, with the keep rules and within the quotas.
    pub(in crate::state) fn publish_message(
        &mut self,
        operation: Operation,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        if self.subtrees.keeps.rules.0.is_empty() {
            return self.write_within_quotas(operation, applied);
        }
        // A revert restores originals and copies independently.
        let follows = self.subtrees.keeps.has_followers && operation.kind() != OperationKind::Revert;
        let first_change = applied.changes.len();
        let outcome = self.write_with_rules(operation, applied)?;
        if follows {
            self.follow_deletes(first_change, applied)?;
        }
        Ok(outcome)
    }

    /// Runs `write`, and gives the value that it stores `mark`.
    fn marking<T>(&mut self, mark: KeepMark, write: impl FnOnce(&mut Self) -> T) -> T {
        if self.rows.level() >= MARKS_KEPT_VALUES {
            self.keep_mark = mark;
        }
        let written = write(self);
        self.keep_mark = KeepMark::None;
        written
    }

    fn write_with_rules(&mut self, operation: Operation, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        let (is_write_only, operation) = match operation {
            Operation::WriteOnly(within) => (true, *within),
            other => (false, other),
        };
        let (subject, is_event_only, operation) = match operation {
            Operation::Attributed(attributed) => (attributed.subject, attributed.is_event_only, attributed.message),
            other => (Subject::default(), false, other),
        };
        let rules = Arc::clone(&self.subtrees.keeps.rules);
        let matching = match &operation {
            Operation::Put(Put { topic, .. }) | Operation::Event(Event { topic, .. }) => {
                rules.matching(topic).collect()
            }
            _ => Vec::new(),
        };
        let in_place = matching.iter().filter(|(_, rule)| rule.to.is_none());
        let in_place = in_place.min_by_key(|(_, rule)| rule.form).map(|(_, rule)| *rule);
        let is_event = matches!(operation, Operation::Event(_));
        let has_copies = matching.iter().any(|(_, rule)| rule.to.is_some());
        let original = has_copies.then(|| original_of(&operation)).flatten();
        let (operation, kept) = match (in_place, operation) {
            (Some(rule), Operation::Event(event)) => {
                let (write, kept) = (self.subtrees).in_place(self.rows, self.topics, rule, event, is_event_only)?;
                (self.with_former_expiry(rule, write)?, kept)
            }
            (Some(rule), Operation::Put(put)) => (
                Put {
                    qos: put.qos.max(1),
                    expiry_s: put.expiry_s.or(rule
                        .expiry_s
                        .filter(|_| !put.never_expires && rule.form != KeptAs::Event)),
                    ..put
                }
                .into(),
                Ok(()),
            ),
            (_, other) => (other, Ok(())),
        };
        let first_change = applied.changes.len();
        let operation = match is_write_only {
            true => Operation::WriteOnly(Box::new(operation)),
            false => operation,
        };
        // One rule that replays is enough: its owner has a device that needs the value.
        let mut storing = matching.iter().filter(|(_, rule)| rule.stores_in_place());
        let mark = match is_event {
            true if storing.all(|(_, rule)| rule.withholds) && !planted(Bug::ReplayedCommand) => KeepMark::Withheld,
            true => KeepMark::Kept,
            false => KeepMark::None,
        };
        let outcome = self.marking(mark, |writer| writer.write_within_quotas(operation, applied))?;
        if applied.changes.len() == first_change {
            // The write was refused, or has lost by its timestamp.
            return Ok(outcome);
        }
        for (name, rule) in matching {
            let kept = match (&rule.to, &original) {
                (Some(to), Some(original)) => self.copy(rule, to, original, (&subject, is_event_only), applied)?,
                _ if rule.form == KeptAs::Event => Ok(()),
                _ => kept,
            };
            self.subtrees
                .count_kept(name, kept, &applied.changes[first_change].topic);
        }
        let revision = applied.changes[first_change].revision;
        Ok(if is_event {
            Outcome::Published { revision }
        } else {
            outcome
        })
    }

    /// Like a patch, a merge gives a value that does not expire no default expiry.
    fn with_former_expiry(&mut self, rule: &KeepRule, mut write: Operation) -> Result<Operation, ApplyError> {
        if let Operation::Put(put) = &mut write
            && rule.form == KeptAs::Merged
            && put.expiry_s.is_none()
            && self.rows.level() >= WITHHOLDS_KEPT_VALUES
            && let Current::Record(stored) = self.topics.current(self.rows, &TopicKey::of(&put.topic))?
        {
            put.never_expires = stored.head.expires_at_us.is_none();
        }
        Ok(write)
    }

    fn copy(
        &mut self,
        rule: &KeepRule,
        to: &TopicTemplate,
        (message, timestamp_us): &(Event, Option<u64>),
        (subject, is_event_only): (&Subject, bool),
        applied: &mut Applied,
    ) -> Result<KeepResult, ApplyError> {
        self.rows.add_work(ROW_WORK + message.payload.len());
        let Some(topic) = to.fill(&message.topic, subject) else {
            return Ok(Err(Unkept::NoTopic));
        };
        let is_denied = is_event_only && topic == message.topic;
        let copy = Event {
            topic,
            ..message.clone()
        };
        let payload = match self
            .subtrees
            .payload_to_keep(self.rows, self.topics, rule, &copy, is_denied)?
        {
            Ok(payload) => payload,
            Err(cause) => return Ok(Err(cause)),
        };
        let write = self.with_former_expiry(rule, kept_form(rule, Event { payload, ..copy }, *timestamp_us))?;
        self.marking(KeepMark::Kept, |writer| writer.write(write, applied))?;
        Ok(Ok(()))
    }
}

/// The message of a put or an event as it was published, with its timestamp.
fn original_of(operation: &Operation) -> Option<(Event, Option<u64>)> {
    match operation.clone() {
        Operation::Event(event) => Some((event, None)),
        Operation::Put(put) => {
            let message = Event {
                topic: put.topic,
                payload: put.payload,
                metadata: put.metadata,
                publisher: put.publisher,
                qos: put.qos,
                expiry_s: put.expiry_s,
            };
            Some((message, put.timestamp_us))
        }
        _ => None,
    }
}

/// A value that is missing, or is no JSON object, counts as an empty object (RFC 7396).
fn merged(rows: &mut Rows, topics: &Topics, message: &Event) -> Result<KeepResult<Bytes>, ApplyError> {
    let key = TopicKey::of(&message.topic);
    let record = match topics.current(rows, &key)? {
        _ if message.payload.len() > MERGED_BYTES_MAX => return Ok(Err(Unkept::TooLarge)),
        Current::Record(stored) if stored.head.content_bytes() > 2 * MERGED_BYTES_MAX as u64 => {
            return Ok(Err(Unkept::TooLarge));
        }
        Current::Record(_) => Some(topics.record(rows, &key)?),
        Current::Missing | Current::Tombstone(_) => None,
    };
    let former = record.as_ref().map_or(&[][..], |record| record.payload_bytes());
    rows.add_work(former.len() + message.payload.len());
    let merged = Json::parse(&message.payload).and_then(|patch| patch.merged_into(Json::parse(former).as_ref()));
    Ok(match merged {
        None => Err(Unkept::NotObject),
        Some(merged) if merged.len() > MERGED_BYTES_MAX => Err(Unkept::TooLarge),
        Some(merged) => Ok(merged.into()),
    })
}
