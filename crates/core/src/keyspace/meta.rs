//! Rows that exist once (kind 0x01): the position of the state, the membership of the cluster, and the progress of an index.
//!
//! | key | value |
//! |---|---|
//! | 0x01 | [`StatePosition`] |
//! | 0x02 | membership, opaque bytes from the consensus library's adapter |
//! | 0x03 | the next key to add to the [index of names](super::name); empty once that is complete, absent before it is begun |
//!
//! | offset | bytes | field of the position |
//! |---|---|---|
//! | 0 | 1 | format version: 2, and 3 from feature level 2 on |
//! | 1 | 1 | 1 if a log entry was applied, otherwise 0 |
//! | 2 | 8 | term of the last applied log entry |
//! | 10 | 8 | node id of the leader that wrote it |
//! | 18 | 8 | its log index |
//! | 26 | 8 | revision of the last change |
//! | 34 | 8 | log time, microseconds since the Unix epoch |
//! | 42 | 16 | digest of topics, tombstones and origins |
//! | 58 | 8 | number of topics |
//! | 66 | 8 | number of tombstones |
//! | 74 | 8 | deltas cannot start before this revision: the greatest of a dropped tombstone, or the first one after a restore; 2⁶⁴-1 in a restored state before its first entry |
//! | 82 | 8 | number of stored messages |
//! | 90 | 8 | size of stored messages, bytes |
//! | 98 | 8 | size of the stored messages up to the position in the next field, bytes |
//! | 106 | 8 + 4 | stored messages up to this position are held for deliveries in progress; no other session waits for them |
//! | 118 | 8 + 4 | greatest position of a message that retention dropped although a session may have waited for it |
//! | 130 | 8 | fence of the last connection |
//! | 138 | 16 | digest of sessions with their subscriptions and wills, groups, stored messages, and the desired membership |
//! | 154 | 2 | feature level; not in version 2, which implies level 1 |
//!
//! A program without support for levels reads only version 2: it opens its own data, and data that a newer program
//! wrote before the level was raised.
//!
//! These rows are written in the same batch as the checkpoint that they describe, so a crash never separates them from
//! the data.

use bytes::Bytes;

use super::KeyKind;
use super::record::FormatError;
use crate::feature::FeatureLevel;
use crate::position::MessagePosition;

/// Format of the first feature level.
const VERSION_FIRST: u8 = 2;
/// Format that contains the feature level.
const VERSION_LEVEL: u8 = 3;
/// Length without the feature level.
const BYTES: usize = 154;

/// Key of the [`StatePosition`].
pub const POSITION_KEY: [u8; 2] = [KeyKind::Meta as u8, 0x01];

/// Key of the membership.
pub const MEMBERSHIP_KEY: [u8; 2] = [KeyKind::Meta as u8, 0x02];

/// Key of the progress of the index of names.
pub const NAMES_KEY: [u8; 2] = [KeyKind::Meta as u8, 0x03];

/// Identifies a log entry: the log id of Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AppliedId {
    /// Term of the leader that wrote the entry.
    pub term: u64,
    /// Node id of that leader.
    pub node_id: u64,
    /// Log index, from 0 without gaps.
    pub index: u64,
}

/// The position of a state in the log, with its counts and digests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StatePosition {
    /// The last log entry that was applied.
    pub applied: Option<AppliedId>,
    /// Revision of the last change or event; 0 before the first.
    pub revision: u64,
    /// Log time of the last applied entry, microseconds since the Unix epoch. Only a reset lowers it.
    pub log_time_us: u64,
    /// Order-independent digest of topics, tombstones and origins (see [`crate::state::Digest`]).
    pub topics_digest: u128,
    /// Topics that hold a value.
    pub topic_count: u64,
    /// Number of stored tombstones.
    pub tombstone_count: u64,
    /// The index of changes is complete after this revision: the greatest of a dropped tombstone, or the first one of a
    /// cluster that began with a restored state. [`FOUNDING`](Self::FOUNDING) until that cluster's first entry.
    pub compacted_revision: u64,
    /// Number of messages stored in rows of their own.
    pub message_count: u64,
    /// Size of those rows, bytes.
    pub message_bytes: u64,
    /// Size of those rows up to `trimmed_through` that are in no backlog, bytes.
    pub held_bytes: u64,
    /// Stored messages up to here are held for deliveries in progress; no other session waits for them.
    pub trimmed_through: MessagePosition,
    /// Messages up to here may be missing although a session waited for them: retention dropped them.
    pub dropped_through: MessagePosition,
    /// Fence of the latest connection; 0 before the first.
    pub fence: u64,
    /// Order-independent digest of the other rows except indexes: sessions with their subscriptions and wills, groups,
    /// stored messages, receipts and definitions.
    pub session_digest: u128,
    /// The feature level of the cluster, which all members support.
    pub feature_level: FeatureLevel,
}

impl StatePosition {
    /// `compacted_revision` of a restored or recovered state before its cluster's first entry: its revision is that of
    /// another cluster, so no delta can start from it.
    pub const FOUNDING: u64 = u64::MAX;

    /// Whether the state was restored or recovered and its cluster has not written an entry yet.
    #[must_use]
    pub const fn is_founding(&self) -> bool {
        self.compacted_revision == Self::FOUNDING
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let applied = self.applied.unwrap_or(AppliedId {
            term: 0,
            node_id: 0,
            index: 0,
        });
        let has_level = self.feature_level > FeatureLevel::FIRST;
        let version = if has_level { VERSION_LEVEL } else { VERSION_FIRST };
        let mut bytes = Vec::with_capacity(BYTES + 2);
        bytes.extend_from_slice(&[version, u8::from(self.applied.is_some())]);
        for number in [
            applied.term,
            applied.node_id,
            applied.index,
            self.revision,
            self.log_time_us,
        ] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes.extend_from_slice(&self.topics_digest.to_be_bytes());
        for number in [
            self.topic_count,
            self.tombstone_count,
            self.compacted_revision,
            self.message_count,
            self.message_bytes,
            self.held_bytes,
        ] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        for MessagePosition { revision, ordinal } in [self.trimmed_through, self.dropped_through] {
            bytes.extend_from_slice(&revision.to_be_bytes());
            bytes.extend_from_slice(&ordinal.to_be_bytes());
        }
        bytes.extend_from_slice(&self.fence.to_be_bytes());
        bytes.extend_from_slice(&self.session_digest.to_be_bytes());
        debug_assert_eq!(bytes.len(), BYTES);
        if has_level {
            bytes.extend_from_slice(&self.feature_level.number().to_be_bytes());
        }
        Bytes::from(bytes)
    }

    /// Decodes the stored form.
    ///
    /// # Errors
    /// The bytes are not a position: the storage is damaged, or a newer version wrote it.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let unknown = || FormatError::new("position", "has an unknown version; a newer program wrote it");
        let wrong_length = || FormatError::new("position", "has a wrong length");
        let (bytes, level) = bytes.split_at_checked(BYTES).ok_or_else(wrong_length)?;
        let feature_level = match (bytes.first(), level) {
            (Some(&VERSION_FIRST), []) => FeatureLevel::FIRST,
            (Some(&VERSION_LEVEL), [high, low]) => FeatureLevel::new(u16::from_be_bytes([*high, *low]))
                .filter(|level| *level > FeatureLevel::FIRST)
                .ok_or_else(|| FormatError::new("position", "has feature level 0, which is invalid"))?,
            (Some(&(VERSION_FIRST | VERSION_LEVEL)), _) => return Err(wrong_length()),
            _ => return Err(unknown()),
        };
        let bytes: [u8; BYTES] = bytes.try_into().map_err(|_| wrong_length())?;
        let u128_at = |at: usize| u128::from_be_bytes(std::array::from_fn(|i| bytes[at + i]));
        let u64_at = |at: usize| u64::from_be_bytes(std::array::from_fn(|i| bytes[at + i]));
        let position_at = |at: usize| MessagePosition {
            revision: u64_at(at),
            ordinal: u32::from_be_bytes(std::array::from_fn(|i| bytes[at + 8 + i])),
        };
        let applied = match bytes[1] {
            0 => None,
            1 => Some(AppliedId {
                term: u64_at(2),
                node_id: u64_at(10),
                index: u64_at(18),
            }),
            _ => return Err(FormatError::new("position", "has unknown flags")),
        };
        Ok(Self {
            applied,
            revision: u64_at(26),
            log_time_us: u64_at(34),
            topics_digest: u128_at(42),
            topic_count: u64_at(58),
            tombstone_count: u64_at(66),
            compacted_revision: u64_at(74),
            message_count: u64_at(82),
            message_bytes: u64_at(90),
            held_bytes: u64_at(98),
            trimmed_through: position_at(106),
            dropped_through: position_at(118),
            fence: u64_at(130),
            session_digest: u128_at(138),
            feature_level,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip() {
        let position = StatePosition {
            applied: Some(AppliedId {
                term: 1,
                node_id: 2,
                index: 0,
            }),
            revision: 4,
            log_time_us: 5,
            topics_digest: u128::MAX - 6,
            topic_count: 7,
            tombstone_count: 8,
            compacted_revision: 9,
            message_count: 10,
            message_bytes: 11,
            held_bytes: 12,
            trimmed_through: MessagePosition::end_of(13),
            dropped_through: MessagePosition::first_of(14),
            fence: 15,
            session_digest: u128::MAX - 16,
            feature_level: FeatureLevel::FIRST,
        };
        for position in [
            position,
            StatePosition {
                feature_level: FeatureLevel::KNOWN.next(),
                ..position
            },
            StatePosition::default(),
            StatePosition {
                applied: None,
                ..position
            },
        ] {
            assert_eq!(StatePosition::parse(&position.encode()), Ok(position));
        }
    }

    #[test]
    fn other_bytes_are_refused() {
        let bytes = StatePosition::default().encode();
        assert!(StatePosition::parse(&bytes[1..]).is_err());
        assert!(StatePosition::parse(&[&[1], &bytes[1..]].concat()).is_err());
        assert!(StatePosition::parse(&[&[2, 2], &bytes[2..]].concat()).is_err());
        assert!(StatePosition::parse(&[&[4], &bytes[1..]].concat()).is_err());
        assert!(
            StatePosition::parse(&[&bytes[..], &[0, 2]].concat()).is_err(),
            "version 2 has no feature level"
        );
        for level in [&[][..], &[0], &[0, 0], &[0, 1], &[0, 2, 0]] {
            assert!(
                StatePosition::parse(&[&[3], &bytes[1..], level].concat()).is_err(),
                "{level:?}"
            );
        }
    }
}
