//! The payload of a log entry: batches and the leader's housekeeping under one log time.

use bytes::Bytes;

use super::{Batch, MemberChange};
use crate::feature::{FeatureLevel, RECORDS_LAPSES};
use crate::wire::{DecodeError, FieldReader, put_block};

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 8;

const BATCH: u8 = 1;
const OPEN_ORIGIN: u8 = 2;
const EXPIRE: u8 = 3;
const COMPACT: u8 = 4;
const END_DUE: u8 = 5;
const LOSE_NODE: u8 = 6;
const TRIM: u8 = 7;
const ASSIGN: u8 = 8;
const DROP_RECEIPTS: u8 = 9;
const TEND_DATABASES: u8 = 10;
const TRIM_HISTORIES: u8 = 11;
const SWEEP_PRESENCE: u8 = 12;
const INDEX_NAMES: u8 = 13;
const RESET_TIME: u8 = 14;
const COUNT_QUOTAS: u8 = 15;
const RAISE_LEVEL: u8 = 16;
const MEMBER_CHANGE: u8 = 17;
const RESUME: u8 = 18;
const REFUSE: u8 = 19;
const JUMP: u8 = 20;

/// One part of an entry. Parts are applied in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    /// An encoded [`super::Batch`].
    Batch(Bytes),
    /// Starts a new incarnation of a node as an origin of batches. Repeating it with the same nonce changes nothing.
    OpenOrigin {
        /// The node.
        node_id: u64,
        /// Random number that the node generates when it starts.
        nonce: u64,
    },
    /// Delete the records that have expired.
    Expire {
        /// Maximum number of records; capped at [`crate::limits::EXPIRY_CHUNK_TOPICS_MAX`].
        limit: u32,
    },
    /// Drop the tombstones that have passed both bounds.
    Compact {
        /// Maximum number of tombstones; capped at [`crate::limits::COMPACTION_CHUNK_TOMBSTONES_MAX`].
        limit: u32,
    },
    /// Publish the wills whose delay has passed, and end the sessions that have expired.
    EndDue {
        /// Maximum number of sessions; capped at [`crate::limits::SESSION_CHUNK_MAX`].
        limit: u32,
    },
    /// End the connections of a node that has failed.
    LoseNode {
        /// The node.
        node_id: u64,
        /// Only connections with this fence or a lower one: those that existed when the leader declared the node lost.
        through_fence: u64,
        /// Maximum number of connections; capped at [`crate::limits::SESSION_CHUNK_MAX`].
        limit: u32,
    },
    /// Drop the stored messages that no session waits for, and those that exceed the retention bounds.
    Trim {
        /// Maximum number of messages; capped at [`crate::limits::TRIM_CHUNK_MESSAGES_MAX`].
        limit: u32,
        /// Maximum total size of stored messages, bytes.
        keep_bytes: u64,
        /// Maximum age of stored messages, microseconds of log time.
        keep_us: u64,
    },
    /// Assign waiting messages of shared groups to members that have room.
    Assign {
        /// Maximum number of messages; capped at [`crate::limits::ASSIGN_CHUNK_MESSAGES_MAX`].
        limit: u32,
    },
    /// Do the work on documents that is due, as far as one entry allows.
    TendDatabases,
    /// Drop changes that are beyond the bounds of their history, or that no history covers any more.
    TrimHistories,
    /// Bring the topics of some connected clients in line with a changed setting of presence.
    SweepPresence,
    /// Add some of the topics that are older than the index of names to it.
    IndexNames,
    /// Count some of the values that are older than the quota of their subtree.
    CountQuotas,
    /// Set log time to the time of this entry, although that is earlier. The entry has no other item.
    ResetTime,
    /// Drop the receipts of idempotency keys that are old enough.
    DropReceipts {
        /// Maximum number of receipts; capped at [`crate::limits::RECEIPT_CHUNK_MAX`].
        limit: u32,
    },
    /// Raise the feature level of the cluster. A level below the current one changes nothing. This is the only item that a
    /// leader appends below the [floor](FeatureLevel::FLOOR).
    RaiseLevel(FeatureLevel),
    /// Change the desired membership.
    MemberChange(MemberChange),
    /// This entry may be the first after an outage of the cluster. Apply decides that, because the leader may not have applied the entries
    /// before it. Also ends the outage that [`Refuse`](Self::Refuse) has begun.
    Resume {
        /// The leader had contact with a quorum until this log time, although nothing was written.
        contact_until_us: u64,
    },
    /// Writes are refused for lack of disk space, until the next [`Resume`](Self::Resume).
    Refuse,
    /// Log time has jumped to the time of this entry, while the leader was running.
    Jump {
        /// The time that this entry would have had.
        from_us: u64,
    },
}

impl Item {
    /// The level that the cluster must have before this item is appended to the log. The commands of a batch have
    /// [levels of their own](super::Operation::feature_level).
    #[must_use]
    pub const fn feature_level(&self) -> FeatureLevel {
        match self {
            Self::RaiseLevel(_) => FeatureLevel::FIRST,
            Self::Refuse | Self::Jump { .. } => RECORDS_LAPSES,
            _ => FeatureLevel::FLOOR,
        }
    }
}

/// Collects items into the bytes of an entry.
#[derive(Debug, Clone)]
pub struct EntryBuilder {
    bytes: Vec<u8>,
}

impl EntryBuilder {
    /// An empty entry.
    #[must_use]
    pub fn new() -> Self {
        Self {
            bytes: vec![0; HEADER_BYTES],
        }
    }

    /// Appends an encoded batch, copied unchanged. The leader has [validated](super::Batch::validate) it.
    #[expect(clippy::needless_pass_by_value, reason = "the batch is used up")]
    pub fn push_batch(&mut self, batch: Bytes) {
        self.push_body(BATCH, |out| out.extend_from_slice(&batch));
    }

    /// Appends an item.
    pub fn push_item(&mut self, item: &Item) {
        match item {
            Item::Batch(batch) => self.push_body(BATCH, |out| out.extend_from_slice(batch)),
            Item::OpenOrigin { node_id, nonce } => self.push_body(OPEN_ORIGIN, |out| {
                out.extend_from_slice(&node_id.to_be_bytes());
                out.extend_from_slice(&nonce.to_be_bytes());
            }),
            Item::Expire { limit } => self.push_body(EXPIRE, |out| out.extend_from_slice(&limit.to_be_bytes())),
            Item::Compact { limit } => self.push_body(COMPACT, |out| out.extend_from_slice(&limit.to_be_bytes())),
            Item::EndDue { limit } => self.push_body(END_DUE, |out| out.extend_from_slice(&limit.to_be_bytes())),
            Item::LoseNode {
                node_id,
                through_fence,
                limit,
            } => self.push_body(LOSE_NODE, |out| {
                out.extend_from_slice(&node_id.to_be_bytes());
                out.extend_from_slice(&through_fence.to_be_bytes());
                out.extend_from_slice(&limit.to_be_bytes());
            }),
            Item::Trim {
                limit,
                keep_bytes,
                keep_us,
            } => self.push_body(TRIM, |out| {
                out.extend_from_slice(&limit.to_be_bytes());
                out.extend_from_slice(&keep_bytes.to_be_bytes());
                out.extend_from_slice(&keep_us.to_be_bytes());
            }),
            Item::Assign { limit } => self.push_body(ASSIGN, |out| out.extend_from_slice(&limit.to_be_bytes())),
            Item::TendDatabases => self.push_body(TEND_DATABASES, |_| {}),
            Item::TrimHistories => self.push_body(TRIM_HISTORIES, |_| {}),
            Item::SweepPresence => self.push_body(SWEEP_PRESENCE, |_| {}),
            Item::IndexNames => self.push_body(INDEX_NAMES, |_| {}),
            Item::CountQuotas => self.push_body(COUNT_QUOTAS, |_| {}),
            Item::ResetTime => self.push_body(RESET_TIME, |_| {}),
            Item::DropReceipts { limit } => {
                self.push_body(DROP_RECEIPTS, |out| out.extend_from_slice(&limit.to_be_bytes()));
            }
            Item::RaiseLevel(level) => {
                self.push_body(RAISE_LEVEL, |out| out.extend_from_slice(&level.number().to_be_bytes()));
            }
            Item::MemberChange(change) => self.push_body(MEMBER_CHANGE, |out| change.encode(out)),
            Item::Refuse => self.push_body(REFUSE, |_| {}),
            Item::Jump { from_us } => self.push_body(JUMP, |out| out.extend_from_slice(&from_us.to_be_bytes())),
            Item::Resume { contact_until_us } => {
                self.push_body(RESUME, |out| out.extend_from_slice(&contact_until_us.to_be_bytes()));
            }
        }
    }

    /// Inserts an item before all others.
    pub fn prepend_item(&mut self, item: &Item) {
        let others = self.bytes.split_off(HEADER_BYTES);
        self.push_item(item);
        self.bytes.extend(others);
    }

    /// Encoded length, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Whether the entry has no items.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.len() == HEADER_BYTES
    }

    /// The encoded entry with the leader's log time, microseconds since the Unix epoch.
    #[must_use]
    pub fn finish(mut self, time_us: u64) -> Bytes {
        self.bytes[0] = VERSION;
        self.bytes[1..HEADER_BYTES].copy_from_slice(&time_us.to_be_bytes());
        Bytes::from(self.bytes)
    }

    fn push_body(&mut self, kind: u8, body: impl FnOnce(&mut Vec<u8>)) {
        self.bytes.push(kind);
        put_block(&mut self.bytes, body);
    }
}

impl Default for EntryBuilder {
    fn default() -> Self {
        Self::new()
    }
}

/// An encoded entry with a decoded header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    bytes: Bytes,
    time_us: u64,
}

impl Entry {
    /// Decodes the header.
    ///
    /// # Errors
    /// The header is truncated or has an unknown version.
    pub fn parse(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new(&bytes, 0..bytes.len());
        match reader.u8()? {
            VERSION => {}
            other => return Err(DecodeError::Version(other)),
        }
        let time_us = reader.u64()?;
        Ok(Self { time_us, bytes })
    }

    /// The leader's log time when it wrote the entry, microseconds since the Unix epoch.
    #[must_use]
    pub const fn time_us(&self) -> u64 {
        self.time_us
    }

    /// Whether a command is a delete by filter or a transaction, and so may visit a large number of topics.
    #[must_use]
    pub fn may_take_long(&self) -> bool {
        self.items().map_while(Result::ok).any(|item| match item {
            Item::Batch(batch) => Batch::parse(batch).is_ok_and(|batch| batch.may_take_long()),
            Item::TendDatabases | Item::IndexNames | Item::CountQuotas => true,
            _ => false,
        })
    }

    /// The items, in order. Ends after the first error. Batches are slices of the entry's bytes.
    #[must_use]
    pub fn items(&self) -> Items<'_> {
        Items {
            reader: FieldReader::new(&self.bytes, HEADER_BYTES..self.bytes.len()),
            done: false,
        }
    }
}

/// Iterator over the items of an [`Entry`].
#[derive(Debug, Clone)]
pub struct Items<'a> {
    reader: FieldReader<'a>,
    done: bool,
}

impl Items<'_> {
    fn read(&mut self) -> Result<Option<Item>, DecodeError> {
        if self.reader.is_at_end() {
            return Ok(None);
        }
        let kind = self.reader.u8()?;
        let range = self.reader.block()?;
        let mut body = self.reader.within(range);
        let item = match kind {
            BATCH => Item::Batch(body.rest()),
            OPEN_ORIGIN => Item::OpenOrigin {
                node_id: body.u64()?,
                nonce: body.u64()?,
            },
            EXPIRE => Item::Expire { limit: body.u32()? },
            COMPACT => Item::Compact { limit: body.u32()? },
            END_DUE => Item::EndDue { limit: body.u32()? },
            LOSE_NODE => Item::LoseNode {
                node_id: body.u64()?,
                through_fence: body.u64()?,
                limit: body.u32()?,
            },
            TRIM => Item::Trim {
                limit: body.u32()?,
                keep_bytes: body.u64()?,
                keep_us: body.u64()?,
            },
            ASSIGN => Item::Assign { limit: body.u32()? },
            TEND_DATABASES => Item::TendDatabases,
            TRIM_HISTORIES => Item::TrimHistories,
            SWEEP_PRESENCE => Item::SweepPresence,
            INDEX_NAMES => Item::IndexNames,
            COUNT_QUOTAS => Item::CountQuotas,
            RESUME => Item::Resume {
                contact_until_us: body.u64()?,
            },
            REFUSE => Item::Refuse,
            JUMP => Item::Jump { from_us: body.u64()? },
            RESET_TIME => Item::ResetTime,
            DROP_RECEIPTS => Item::DropReceipts { limit: body.u32()? },
            RAISE_LEVEL => {
                let level = FeatureLevel::new(body.u16()?);
                Item::RaiseLevel(level.ok_or(DecodeError::FeatureLevel)?)
            }
            MEMBER_CHANGE => Item::MemberChange(MemberChange::decode(&mut body)?),
            other => return Err(DecodeError::Kind(other)),
        };
        body.finish()?;
        Ok(Some(item))
    }
}

impl Iterator for Items<'_> {
    type Item = Result<Item, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let item = self.read().transpose();
        self.done = !matches!(item, Some(Ok(_)));
        item
    }
}
