//! All changes of a run, as the reference replica has made them, and the values and quotas at any revision.

use std::collections::BTreeMap;
use std::ops::Range;

use banyan_core::command::{Operation, Quota, SetQuota};
use banyan_core::state::{Change, ChangeKind, DeleteCause, Digest, Outcome, State};
use serde_json::Value;

use crate::history::{CommittedLog, RunSettings};
use crate::model::matches;
use crate::reference::{Connection, Effects, Reference};

/// The kind of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Value,
    Event,
    Deletion,
    Expiry,
}

/// One change of one topic.
#[derive(Debug, Clone)]
pub(super) struct Logged {
    pub(super) revision: u64,
    pub(super) topic: String,
    pub(super) form: Form,
    /// The payload without its padding; `null` if it is no JSON.
    pub(super) body: Value,
    /// The size of the topic, the properties and the payload of a value; otherwise 0.
    pub(super) bytes: u64,
    pub(super) qos: u8,
    pub(super) expires: bool,
    /// Whether `keep clean` has made the deletion.
    pub(super) is_withdrawal: bool,
    /// Whether a keep rule has made the value, and no ordinary subscription gets it.
    pub(super) is_withheld: bool,
    /// Whether an alert has written the value.
    pub(super) is_alert: bool,
    /// The user that a value names.
    pub(super) user: Option<String>,
    /// If the value is a dead letter, the topic of its message.
    pub(super) dead_topic: Option<String>,
}

/// A log entry that the journal has just added.
pub(super) struct Entry {
    pub(super) effects: Effects,
    /// The places of its changes in [`Journal::changes`].
    pub(super) changes: Range<usize>,
}

/// The bytes and the number of the values in a subtree.
pub(super) type Usage = [u64; 2];

pub(super) struct Journal {
    reference: Reference,
    /// The digest after each entry, by log index.
    digests: Vec<Digest>,
    pub(super) changes: Vec<Logged>,
    /// The places of the values and deletions of each topic in `changes`.
    versions: BTreeMap<String, Vec<usize>>,
    /// The quota of each subtree, by the revision from which it applies.
    quotas: BTreeMap<String, BTreeMap<u64, Option<Quota>>>,
    /// See [`surplus`](Self::surplus).
    surpluses: [BTreeMap<String, u64>; 2],
}

/// The member `n` of a JSON payload.
pub(super) fn number_in(payload: &[u8]) -> Option<u64> {
    body_of(payload)["n"].as_u64()
}

/// A JSON payload without its padding; `null` for another payload.
pub(super) fn body_of(payload: &[u8]) -> Value {
    let mut body: Value = serde_json::from_slice(payload).unwrap_or_default();
    body.as_object_mut().map(|members| members.remove("padding"));
    body
}

/// Whether `topic` is `root`, or lies beneath it.
pub(super) fn is_within(root: &str, topic: &str) -> bool {
    let rest = topic.strip_prefix(root);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Logged {
    fn of(change: &Change) -> Self {
        let plain = Self {
            revision: change.revision,
            topic: change.topic.to_string(),
            form: Form::Deletion,
            body: Value::Null,
            bytes: 0,
            qos: 0,
            expires: false,
            is_withdrawal: false,
            is_withheld: false,
            is_alert: false,
            user: None,
            dead_topic: None,
        };
        match &change.kind {
            ChangeKind::Put { record, qos } => Self {
                form: Form::Value,
                body: body_of(record.payload_bytes()),
                bytes: (plain.topic.len() + record.metadata_bytes().len() + record.payload_bytes().len()) as u64,
                qos: *qos,
                expires: record.expires_at_us().is_some(),
                is_withheld: record.is_withheld(),
                is_alert: record.alert().is_some(),
                user: record.user().map(str::to_owned),
                dead_topic: record.metadata().user_property("dead-topic").map(str::to_owned),
                ..plain
            },
            ChangeKind::Event { event, .. } => Self {
                form: Form::Event,
                body: body_of(&event.payload),
                qos: event.qos,
                expires: event.expiry_s.is_some(),
                ..plain
            },
            ChangeKind::Delete(deletion) => Self {
                form: deletion.cause.expired_at_us().map_or(Form::Deletion, |_| Form::Expiry),
                qos: deletion.qos,
                is_withdrawal: deletion.cause == DeleteCause::Withdrawn,
                ..plain
            },
        }
    }

    /// The number of the write. Deletions and presence have none.
    pub(super) fn number(&self) -> Option<u64> {
        self.body["n"].as_u64()
    }
}

impl Journal {
    pub(super) fn new(settings: &RunSettings) -> Self {
        Self {
            reference: Reference::new(settings),
            digests: Vec::new(),
            changes: Vec::new(),
            versions: BTreeMap::new(),
            quotas: BTreeMap::new(),
            surpluses: Default::default(),
        }
    }

    /// Adds the next entry, if `committed` has it.
    pub(super) fn follow(&mut self, committed: &CommittedLog) -> Option<Entry> {
        let (effects, first) = (self.reference.apply_next(committed)?, self.changes.len());
        self.digests.push(self.state().digest());
        for logged in effects.applied.changes.iter().map(Logged::of) {
            if logged.form != Form::Event {
                let places = self.versions.entry(logged.topic.clone()).or_default();
                places.push(self.changes.len());
            }
            self.changes.push(logged);
        }
        for (command, outcome) in &effects.commands {
            if let Operation::SetQuota(SetQuota { topic, quota }) = &command.operation
                && let Outcome::Applied { revision, .. } | Outcome::Deleted { revision } = outcome
            {
                let versions = self.quotas.entry(topic.to_string()).or_default();
                versions.insert(*revision, *quota);
            }
        }
        self.surpluses = [
            self.surpluses_at(*effects.revisions.end()),
            std::mem::take(&mut self.surpluses[0]),
        ];
        let changes = first..self.changes.len();
        Some(Entry { effects, changes })
    }

    /// The bytes that the quotas above databases count beside the values. The tests of the core check them against the documents.
    fn surpluses_at(&self, revision: u64) -> BTreeMap<String, u64> {
        let definitions = self.state().definitions();
        let has_database = |root: &str| {
            definitions
                .databases
                .iter()
                .any(|one| is_within(root, one.name.as_str()))
        };
        let rows = definitions.quotas.iter().filter(|(root, _)| has_database(root));
        rows.map(|(root, row)| {
            (
                root.to_string(),
                row.bytes.saturating_sub(self.usage_at(root, revision)[0]),
            )
        })
        .collect()
    }

    /// The bytes that the quota of `root` counts beside the values, after the last entry and before it.
    pub(super) fn surplus(&self, root: &str) -> [u64; 2] {
        (self.surpluses.each_ref()).map(|all| all.get(root).copied().unwrap_or(0))
    }

    /// The state of the reference replica after the last entry.
    pub(super) const fn state(&self) -> &State {
        self.reference.state()
    }

    pub(super) fn connection(&self, fence: u64) -> Option<&Connection> {
        self.reference.connection(fence)
    }

    pub(super) fn digest_at(&self, index: u64) -> Option<Digest> {
        self.digests.get(index as usize).copied()
    }

    pub(super) fn changes_of(&self, entry: &Entry) -> &[Logged] {
        &self.changes[entry.changes.clone()]
    }

    /// The changes that have `revision`.
    pub(super) fn changes_at(&self, revision: u64) -> &[Logged] {
        let [first, end] =
            [revision, revision + 1].map(|bound| self.changes.partition_point(|one| one.revision < bound));
        &self.changes[first..end]
    }

    /// The value that `topic` had at `revision`.
    pub(super) fn value_at(&self, topic: &str, revision: u64) -> Option<&Logged> {
        let versions = self.versions.get(topic)?.iter().map(|place| &self.changes[*place]);
        let last = versions.rev().find(|version| version.revision <= revision);
        last.filter(|version| version.form == Form::Value)
    }

    /// The values that matched `filter` at `revision`, by topic.
    pub(super) fn values_at<'a>(&'a self, filter: &'a str, revision: u64) -> impl Iterator<Item = &'a Logged> {
        let topics = self.versions.keys().filter(|topic| matches(filter, topic));
        topics.filter_map(move |topic| self.value_at(topic, revision))
    }

    pub(super) fn usage_at(&self, root: &str, revision: u64) -> Usage {
        let topics = self.versions.keys().filter(|topic| is_within(root, topic));
        let values = topics.filter_map(|topic| self.value_at(topic, revision));
        values.fold([0, 0], |[bytes, count], value| [bytes + value.bytes, count + 1])
    }

    /// The roots and limits of the quotas that applied to `topic` at `revision`.
    pub(super) fn quotas_at<'a>(&'a self, topic: &'a str, revision: u64) -> impl Iterator<Item = (&'a str, Usage)> {
        let above = self.quotas.iter().filter(|(root, _)| is_within(root, topic));
        above.filter_map(move |(root, versions)| {
            let quota = (*versions.range(..=revision).next_back()?.1)?;
            let limits = [quota.bytes, quota.topics].map(|limit| limit.map_or(u64::MAX, u64::from));
            Some((root.as_str(), limits))
        })
    }

    /// Whether a value of `bytes` on `topic` would have added to an exceeded quota, if it had followed `revision` of the last entry.
    pub(super) fn lacks_room(&self, topic: &str, bytes: u64, revision: u64) -> bool {
        let old = self.value_at(topic, revision).map_or([0, 0], |value| [value.bytes, 1]);
        self.quotas_at(topic, revision).any(|(root, limits)| {
            let (mut used, new, [after, before]) = (self.usage_at(root, revision), [bytes, 1], self.surplus(root));
            used[0] += after.max(before);
            (0..2).any(|unit| new[unit] > old[unit] && used[unit] + new[unit] - old[unit] > limits[unit])
        })
    }
}

/// The operation of a client, without the wrappers that its node has added.
pub(super) fn unwrapped(operation: &Operation) -> &Operation {
    match operation {
        Operation::WriteOnly(within) => unwrapped(within),
        Operation::Attributed(attributed) => unwrapped(&attributed.message),
        other => other,
    }
}

/// Whether the node of `operation` has found that no keep rule may store it under its topic.
pub(super) fn is_event_only(operation: &Operation) -> bool {
    matches!(operation, Operation::Attributed(attributed) if attributed.is_event_only)
}

/// A put or an event, as its client has sent it.
pub(super) struct Published {
    pub(super) topic: String,
    pub(super) body: Value,
    /// The size of the topic, the properties and the payload.
    pub(super) bytes: u64,
    pub(super) is_retained: bool,
}

impl Published {
    pub(super) fn of(operation: &Operation) -> Option<Self> {
        let (topic, metadata, payload, is_retained) = match unwrapped(operation) {
            Operation::Put(put) => (&put.topic, &put.metadata, &put.payload, true),
            Operation::Event(event) => (&event.topic, &event.metadata, &event.payload, false),
            _ => return None,
        };
        Some(Self {
            topic: topic.to_string(),
            body: body_of(payload),
            bytes: (topic.len() + metadata.as_bytes().len() + payload.len()) as u64,
            is_retained,
        })
    }
}
