//! Quotas of subtrees: their use, and the writes that would exceed them. Each quota above a topic applies to it.
//!
//! The use is that of the values, and the [surplus](super::surplus) of their documents.
//!
//! Only the writes of clients are refused, and only those that add to what is exceeded. Presence and dead letters count, and always pass.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use bytes::Bytes;

use super::Subtrees;
use super::defaults::roots_of;
use crate::command::{Condition, Operation, SetQuota};
use crate::counter;
use crate::feature::COUNTS_DOCUMENTS;
use crate::keyspace::quota::QuotaRow;
use crate::keyspace::sync::Table;
use crate::keyspace::topic::subtree_range;
use crate::keyspace::{RecordHead, TopicRecord};
use crate::metadata::Metadata;
use crate::state::rows::{Rows, SMALL_WORK, TopicKey};
use crate::state::topics::{Current, Topics};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, Outcome, OverQuota, State};
use crate::store::{Direction, StoreSnapshot};
use crate::topic::TopicName;

/// A change that a command may make to a topic.
pub(in crate::state) struct Planned<'a> {
    topic: &'a TopicName,
    /// The size of the metadata and the payload; `None` for a deletion.
    content_bytes: Option<u64>,
    /// Whether the topic cannot keep its value instead.
    is_certain: bool,
    /// The bytes by which the surplus of its document grows.
    surplus_growth: i64,
}

impl<'a> Planned<'a> {
    /// A write that may have no effect.
    pub(in crate::state) fn value(topic: &'a TopicName, metadata: &Metadata, payload: &[u8]) -> Self {
        Self {
            topic,
            content_bytes: Some((metadata.as_bytes().len() + payload.len()) as u64),
            is_certain: false,
            surplus_growth: 0,
        }
    }

    /// A change of the surplus at `topic` that leaves its value as it is.
    pub(in crate::state) const fn surplus(topic: &'a TopicName, surplus_growth: i64) -> Self {
        Self {
            topic,
            content_bytes: None,
            is_certain: false,
            surplus_growth,
        }
    }

    /// A write, or a deletion for `None`, that is certain to take effect.
    pub(in crate::state) const fn certain(topic: &'a TopicName, content_bytes: Option<u64>) -> Self {
        Self {
            topic,
            content_bytes,
            is_certain: true,
            surplus_growth: 0,
        }
    }

    /// The changes of `operation`, unless it is a transaction or a delete by filter.
    pub(in crate::state) fn of(operation: &'a Operation) -> Vec<Self> {
        match operation {
            Operation::Put(put) => vec![Self {
                is_certain: put.condition == Condition::None && put.timestamp_us.is_none(),
                ..Self::value(&put.topic, &put.metadata, &put.payload)
            }],
            Operation::Delete(delete) => vec![Self {
                is_certain: delete.condition == Condition::None && delete.timestamp_us.is_none(),
                ..Self::certain(&delete.topic, None)
            }],
            Operation::Revert(revert) => {
                let values = revert
                    .topics
                    .iter()
                    .filter_map(|(topic, value)| Some((topic, value.as_ref()?)));
                values
                    .map(|(topic, value)| Self::value(topic, &value.metadata, &value.payload))
                    .collect()
            }
            Operation::WriteOnly(operation) => Self::of(operation),
            Operation::Attributed(attributed) => Self::of(&attributed.message),
            _ => Vec::new(),
        }
    }
}

/// The bytes and the topics that are added when the content of `topic` changes from `old` to `new`.
fn growth(topic: &TopicName, old: Option<u64>, new: Option<u64>) -> [i64; 2] {
    let bytes = |content: Option<u64>| content.map_or(0, |bytes| (topic.len() as u64 + bytes).cast_signed());
    [
        bytes(new) - bytes(old),
        i64::from(new.is_some()) - i64::from(old.is_some()),
    ]
}

impl Current {
    const fn content_bytes(&self) -> Option<u64> {
        match self {
            Self::Record(record) => Some(record.head.content_bytes()),
            Self::Missing | Self::Tombstone(_) => None,
        }
    }
}

impl Subtrees {
    pub(in crate::state) fn set_quota(
        &mut self,
        rows: &mut Rows,
        SetQuota { topic, quota }: SetQuota,
    ) -> Result<Outcome, ApplyError> {
        let (root, quotas) = (topic.as_str(), &mut self.quotas);
        let row = quota.map(|quota| match quotas.get(root) {
            Some(former) => QuotaRow {
                quota,
                ..former.clone()
            },
            None => QuotaRow {
                quota,
                uncounted: Some(subtree_range(&topic).0),
                ..QuotaRow::default()
            },
        });
        let created = match quotas.set(root, row) {
            Ok(former) => former.is_none(),
            Err(refusal) => return Ok(refusal),
        };
        self.count_for_quota(rows, &topic)?;
        let revision = rows.next_revision();
        Ok(quota.map_or(Outcome::Deleted { revision }, |_| Outcome::Applied {
            revision,
            created,
        }))
    }

    fn uncounted_quotas(&self) -> impl Iterator<Item = TopicName> {
        let uncounted = self.quotas.iter().filter(|(_, row)| row.uncounted.is_some());
        uncounted.filter_map(|(root, _)| TopicName::parse(root).ok())
    }

    /// Counts the next values and documents that are older than their quota.
    pub(in crate::state) fn count_quotas(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        for root in Vec::from_iter(self.uncounted_quotas()) {
            if !rows.is_item_full() {
                self.count_for_quota(rows, &root)?;
            }
        }
        Ok(())
    }

    fn count_for_quota(&mut self, rows: &mut Rows, root: &TopicName) -> Result<(), ApplyError> {
        self.count_values(rows, root)?;
        self.count_documents(rows, root)
    }

    fn count_values(&mut self, rows: &mut Rows, root: &TopicName) -> Result<(), ApplyError> {
        let (row, (_, upper)) = (self.quotas.get(root.as_str()), subtree_range(root));
        let Some(lower) = row.and_then(|row| row.uncounted.clone()).filter(|key| *key < upper) else {
            return Ok(());
        };
        let (mut bytes, mut topics) = (0, 0);
        let mut uncounted = (rows.level() >= COUNTS_DOCUMENTS).then(|| Table::Document.key_of(root));
        let snapshot = rows.sorted_snapshot();
        for stored in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = stored?;
            if rows.is_item_full() {
                uncounted = Some(Bytes::copy_from_slice(&key));
                break;
            }
            rows.add_work(SMALL_WORK + key.len() + value.len());
            // A key is its topic after the byte of its kind.
            bytes += key.len() as u64 - 1 + TopicRecord::parse(value)?.head().content_bytes();
            topics += 1;
        }
        if let Some(row) = self.quotas.get_mut(root.as_str()) {
            (row.bytes, row.topics, row.uncounted) = (row.bytes + bytes, row.topics + topics, uncounted);
        }
        Ok(())
    }

    /// Records that the value with `head`, or a deletion, replaces the `current` state of `topic`.
    pub(in crate::state) fn use_quotas(
        &mut self,
        topic: &TopicName,
        key: &TopicKey,
        current: &Current,
        head: Option<&RecordHead>,
    ) {
        if self.quotas.is_empty() {
            return;
        }
        let growth @ [bytes, topics] = growth(topic, current.content_bytes(), head.map(RecordHead::content_bytes));
        for root in roots_of(topic).filter(|_| growth != [0; 2]) {
            if self.quotas.get(root).is_some_and(|row| row.has_counted(&key.bytes))
                && let Some(row) = self.quotas.get_mut(root)
            {
                row.bytes = counter::add_signed(row.bytes, bytes);
                row.topics = counter::add_signed(row.topics, topics);
            }
        }
    }

    /// The outcome of a command with the `planned` changes, if they may exceed a quota.
    pub(in crate::state) fn quota_refusal<'a>(
        &mut self,
        rows: &Rows,
        topics: &Topics,
        planned: impl FnOnce() -> Vec<Planned<'a>>,
    ) -> Result<Option<Outcome>, ApplyError> {
        let quotas = &self.quotas;
        if quotas.is_empty() {
            return Ok(None);
        }
        // The content of each topic now, the largest that it can have afterwards, and the growth of its surplus.
        let mut sizes = BTreeMap::new();
        for Planned {
            topic,
            content_bytes,
            is_certain,
            surplus_growth,
        } in planned()
        {
            if roots_of(topic).any(|root| quotas.contains_key(root)) {
                let old = topics.current(rows, &TopicKey::of(topic))?.content_bytes();
                let (_, new, surplus) = sizes.entry(topic).or_insert((old, old, 0));
                *surplus += surplus_growth;
                *new = if is_certain {
                    content_bytes
                } else {
                    content_bytes.max(*new)
                };
            }
        }
        let mut by_root: BTreeMap<&str, [i64; 2]> = BTreeMap::new();
        for (topic, (old, new, surplus)) in sizes {
            let [bytes, topic_count] = growth(topic, old, new);
            for root in roots_of(topic).filter(|root| quotas.contains_key(*root)) {
                let sum = by_root.entry(root).or_default();
                *sum = [sum[0] + bytes + surplus, sum[1] + topic_count];
            }
        }
        let over = by_root.into_iter().find_map(|(root, [bytes, topic_count])| {
            let row = quotas.get(root)?;
            let exceeded = |limit: Option<NonZeroU64>, used: u64, added: i64| {
                limit
                    .map(NonZeroU64::get)
                    .filter(|limit| added > 0 && used.saturating_add_signed(added) > *limit)
            };
            let of_topics = exceeded(row.quota.topics, row.topics, topic_count).map(|limit| (limit, "topics"));
            let (limit, unit) = of_topics.or_else(|| Some((exceeded(row.quota.bytes, row.bytes, bytes)?, "bytes")))?;
            Some(OverQuota {
                root: root.to_owned(),
                limit,
                unit,
            })
        });
        let Some(over) = over else { return Ok(None) };
        if let Some(row) = self.quotas.get_mut(&over.root) {
            row.refusals += 1;
        }
        Ok(Some(Outcome::OverQuota(Box::new(over))))
    }
}

impl Writer<'_> {
    /// Applies the write of a client, unless it would exceed a quota.
    pub(in crate::state) fn write_within_quotas(
        &mut self,
        operation: Operation,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        match self
            .subtrees
            .quota_refusal(self.rows, self.topics, || Planned::of(&operation))?
        {
            Some(refusal) => Ok(refusal),
            None => self.write(operation, applied),
        }
    }
}

impl State {
    /// Whether a [`CountQuotas`](crate::command::Item::CountQuotas) has work.
    #[must_use]
    pub fn quotas_due(&self) -> bool {
        self.subtrees.uncounted_quotas().next().is_some()
    }
}
