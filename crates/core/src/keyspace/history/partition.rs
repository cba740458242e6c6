//! The partitions of a large history (kind 0x51). Each has the versions that were stored during one span of time.
//!
//! ```text
//! key         0x51 | id of the history u64 | number u64 | the rest as in the table `past`
//! partitions  next number u64 | partition* | (number u64 | last key | digest u128)?
//! partition   number u64 | since_us u64 | changes u64 | bytes u64 | through position | digest u128 | is unswept u8
//! ```

use bytes::Bytes;

use super::PAST;
use crate::position::MessagePosition;
use crate::store::PartitionId;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_numbers, put_option, put_position};

/// The partitions of a history, as part of its row.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partitions {
    /// The oldest first.
    pub list: Vec<Partition>,
    /// No number is used twice.
    pub next_number: u64,
    /// The successor of the first [unswept](Partition::is_unswept) partition, as far as it is written.
    pub copy: Option<PartitionCopy>,
}

/// One partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partition {
    /// Its number within its history.
    pub number: u64,
    /// Log time of its first change, microseconds.
    pub since_us: u64,
    /// The number of changes that have stored their versions in it.
    pub changes: u64,
    /// The size of those changes, as the history counts it.
    pub bytes: u64,
    /// The position of the last of them.
    pub through: MessagePosition,
    /// The share of its rows in the digest.
    pub digest: u128,
    /// It may have topics that the history skips now.
    pub is_unswept: bool,
}

/// A copy of a partition without the skipped topics. It is no part of the digest, nor of a backup, before it is complete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionCopy {
    /// Its number.
    pub number: u64,
    /// The last version that was copied or left out, as a key of the table `past`; at first empty.
    pub last: Bytes,
    /// The share that its rows will have in the digest.
    pub digest: u128,
}

impl Partitions {
    /// A number for a new partition.
    pub const fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.next_number]);
        put_count(out, self.list.len());
        for partition in &self.list {
            put_numbers(
                out,
                &[partition.number, partition.since_us, partition.changes, partition.bytes],
            );
            put_position(out, partition.through);
            out.extend(partition.digest.to_be_bytes());
            out.push(partition.is_unswept.into());
        }
        put_option(out, self.copy.as_ref(), |copy, out| {
            put_numbers(out, &[copy.number]);
            put_field(out, &copy.last);
            out.extend(copy.digest.to_be_bytes());
        });
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            next_number: reader.u64()?,
            list: reader.list(|reader| {
                Ok(Partition {
                    number: reader.u64()?,
                    since_us: reader.u64()?,
                    changes: reader.u64()?,
                    bytes: reader.u64()?,
                    through: reader.position()?,
                    digest: reader.u128()?,
                    is_unswept: reader.flag()?,
                })
            })?,
            copy: reader.option(|reader| {
                Ok(PartitionCopy {
                    number: reader.u64()?,
                    last: Bytes::copy_from_slice(&reader.field()?),
                    digest: reader.u128()?,
                })
            })?,
        })
    }
}

/// The key in `partition` that stands for `past`: a key of the table `past`, or a bound of such keys.
#[must_use]
pub fn partition_key(partition: PartitionId, past: &[u8]) -> Vec<u8> {
    let outside: &[u8] = if past < &PAST[..] { &[] } else { &[u8::MAX] };
    [partition.prefix(), past.strip_prefix(&PAST).unwrap_or(outside)].concat()
}

/// The inverse of [`partition_key`].
#[must_use]
pub fn past_of_partition_key(partition: PartitionId, key: &[u8]) -> Bytes {
    [&PAST, &key[partition.prefix().len()..]].concat().into()
}
