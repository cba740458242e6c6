//! Groups of shared subscriptions (kind 0x23): data that cannot be derived from the members' sessions.
//!
//! | key | value | present while |
//! |---|---|---|
//! | text of the subscription, `$share/GROUP/FILTER` | [`GroupRow`] | the group has members, or outlives them |
//! | text, 0x00, position (revision u64, ordinal u32) | empty | the message was returned by a lost member and is not assigned again yet |
//! | text, 0x00, position, 0x01 | [`Retry`]: failed deliveries u32, end of the pause u64 or 0 | a delivery of the message has failed, and the message is not finished |
//! | 0xFE, text of a [`PolicyScope`](crate::command::PolicyScope) | version 1 u8, and the [`GroupPolicy`] as in its command | the policy is set |
//!
//! Names of groups and client identifiers are [qualified](crate::tenant). No filter contains U+0000 [MQTT-4.7.3-2], so the byte 0x00 always separates text and position. No text contains 0xFD or 0xFE.
//!
//! | offset | bytes | field of the group's row |
//! |---|---|---|
//! | 0 | 1 | format version: 1 without gaps, 2 with gaps, 3 while an ordered group waits, 4 with counts or without members |
//! | 1 | 1 | 1 if messages wait behind the cursor, otherwise 0 |
//! | 2 | 8 + 4 | cursor: revision, ordinal; 0 if none |
//! | | 4 | number of gaps; not in version 1 |
//! | | 8 + 8 | of each gap: last revision before it, last revision in it |
//! | | 1 | from version 3 on: 1 during a handover, otherwise 0 |
//! | | 2 + n | from version 3 on: client identifier of the awaited member, may be empty |
//! | | 8 + 8 + 8 | in version 4: the number of messages after the cursor; the log time at which the last member left, or 0; its party, or 0 |
//! | | ≥ 2 | in version 4: the [`DeliveryCounters`] |
//! | | | client identifier of the member that received the latest message, to the end, may be empty |

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::record::{FormatError, read_versioned};
use super::{DefinitionKind, DefinitionRow, KeyKind};
use crate::command::GroupPolicy;
use crate::delivery_outcome::DeliveryCounters;
use crate::limits::{CLIENT_ID_BYTES_MAX, STORE_KEY_BYTES_MAX, TOPIC_BYTES_MAX};
use crate::position::MessagePosition;
use crate::tenant::Qualified;
use crate::wire::{DecodeError, FieldReader, put_numbers};

const VERSION: u8 = 1;
/// Format with gaps: from feature level 3 on, and only while messages from before a restore are waiting.
const VERSION_GAPS: u8 = 2;
/// Format of an ordered group that waits: from feature level 5 on.
const VERSION_WAITING: u8 = 3;
/// Format with a [`GroupBook`]: from feature level 6 on.
const VERSION_COUNTED: u8 = 4;
const RETRY_SUFFIX: u8 = 1;
const HEADER_BYTES: usize = 1 + 1 + POSITION_BYTES;
const POSITION_BYTES: usize = 8 + 4;

const _: () = assert!(1 + TOPIC_BYTES_MAX + 1 + POSITION_BYTES < STORE_KEY_BYTES_MAX);

/// The start of the keys of policies, which follow those of all groups.
pub const POLICY_PREFIX: [u8; 2] = [KeyKind::Group as u8, 0xFE];

/// A range of revisions without changes or messages: between a restored state and the first entry of its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RevisionGap {
    /// The last revision before the gap.
    pub after: u64,
    /// The last revision in it.
    pub through: u64,
}

/// The delivery state of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupRow {
    /// Messages after this position wait until a member has room; `None`: no messages wait.
    pub cursor: Option<MessagePosition>,
    /// Gaps after the cursor, in ascending order; empty without a cursor.
    pub gaps: Vec<RevisionGap>,
    /// The member that received the latest message. The next turn goes to the member after it.
    pub latest: Bytes,
    /// Keys have changed their owners, so nothing is assigned until all assigned messages are acknowledged or returned.
    pub is_handing_over: bool,
    /// The owner of the next message, which had no room for it.
    pub awaited: Option<Bytes>,
    /// Its counts.
    pub book: GroupBook,
}

/// The counts of a group, and the start of its time without members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupBook {
    /// The delivery outcomes of its messages.
    pub counters: DeliveryCounters,
    /// Number of its messages after the cursor, apart from those that a lower feature level has left there.
    pub unread_count: u64,
    /// While it has no members: the log time at which the last one left, microseconds.
    pub idle_since_us: Option<u64>,
    /// The [party](crate::security::Credential::party) of its first member, in whose share it counts.
    pub party: Option<u64>,
}

impl GroupBook {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        put_numbers(
            &mut out,
            &[
                self.unread_count,
                self.idle_since_us.unwrap_or(0),
                self.party.unwrap_or(0),
            ],
        );
        self.counters.encode(&mut out);
        out
    }

    /// Takes it from the front of `bytes`.
    fn take(bytes: &mut &[u8]) -> Result<Self, DecodeError> {
        let source = Bytes::copy_from_slice(bytes);
        let mut reader = FieldReader::new(&source, 0..source.len());
        let book = Self {
            unread_count: reader.u64()?,
            idle_since_us: Some(reader.u64()?).filter(|since_us| *since_us > 0),
            party: Some(reader.u64()?).filter(|party| *party > 0),
            counters: DeliveryCounters::decode(&mut reader)?,
        };
        bytes.advance(source.len() - reader.rest().len());
        Ok(book)
    }
}

/// The failed deliveries of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retry {
    /// Their number.
    pub deliveries: u32,
    /// The number of those whose failure a member has reported.
    pub reported: u8,
    /// While the message pauses: the log time at which it is assigned again, microseconds.
    pub due_us: Option<u64>,
}

impl Retry {
    /// The stored form.
    #[must_use]
    pub fn encode(self) -> Bytes {
        [
            &self.deliveries.to_be_bytes()[..],
            &self.due_us.unwrap_or(0).to_be_bytes(),
            Some(self.reported).filter(|count| *count > 0).as_slice(),
        ]
        .concat()
        .into()
    }

    /// Decodes the stored form.
    ///
    /// # Errors
    /// The row is malformed.
    pub fn parse(mut bytes: &[u8]) -> Result<Self, FormatError> {
        match (bytes.try_get_u32(), bytes.try_get_u64()) {
            (Ok(deliveries), Ok(due_us)) if matches!(bytes, [] | [1..=u8::MAX]) => Ok(Self {
                deliveries,
                reported: bytes.first().copied().unwrap_or(0),
                due_us: Some(due_us).filter(|due_us| *due_us > 0),
            }),
            _ => Err(malformed("has a malformed count of deliveries")),
        }
    }
}

impl GroupRow {
    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let MessagePosition { revision, ordinal } = self.cursor.unwrap_or_default();
        let mut bytes = BytesMut::with_capacity(HEADER_BYTES + self.latest.len());
        let version = match self.gaps.is_empty() {
            _ if self.book != GroupBook::default() => VERSION_COUNTED,
            _ if self.is_handing_over || self.awaited.is_some() => VERSION_WAITING,
            true => VERSION,
            false => VERSION_GAPS,
        };
        bytes.put_u8(version);
        bytes.put_u8(u8::from(self.cursor.is_some()));
        bytes.put_u64(revision);
        bytes.put_u32(ordinal);
        if version != VERSION {
            bytes.put_u32(self.gaps.len() as u32);
        }
        for gap in &self.gaps {
            bytes.put_u64(gap.after);
            bytes.put_u64(gap.through);
        }
        if version >= VERSION_WAITING {
            let awaited = self.awaited.as_deref().unwrap_or_default();
            bytes.put_u8(self.is_handing_over.into());
            bytes.put_u16(awaited.len() as u16);
            bytes.put_slice(awaited);
        }
        if version == VERSION_COUNTED {
            bytes.put_slice(&self.book.encode());
        }
        bytes.put_slice(&self.latest);
        bytes.freeze()
    }

    /// Decodes the stored form.
    ///
    /// # Errors
    /// The bytes are not a group's row: the storage is damaged, or a newer version wrote it.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let Some((header, mut latest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Err(malformed("is cut short"));
        };
        let [version, behind, position @ ..] = *header;
        let gaps = match version {
            VERSION => Vec::new(),
            VERSION_GAPS..=VERSION_COUNTED => take_gaps(&mut latest).ok_or_else(|| malformed("has malformed gaps"))?,
            _ => return Err(malformed("has an unknown version")),
        };
        let (is_handing_over, awaited) = match version {
            VERSION | VERSION_GAPS => (false, None),
            _ => take_wait(&mut latest)
                .filter(|wait| version == VERSION_COUNTED || *wait != (false, None))
                .ok_or_else(|| malformed("has a malformed wait"))?,
        };
        let book = match version {
            VERSION_COUNTED => GroupBook::take(&mut latest).map_err(|_| malformed("has malformed counts"))?,
            _ => GroupBook::default(),
        };
        let position = position_of(position);
        let cursor = match behind {
            0 if position == MessagePosition::default() => None,
            1 => Some(position),
            _ => return Err(malformed("has unknown flags")),
        };
        if Qualified::of_bytes(latest).name.len() > CLIENT_ID_BYTES_MAX {
            return Err(malformed("has a client identifier that is too long"));
        }
        Ok(Self {
            cursor,
            gaps,
            latest: Bytes::copy_from_slice(latest),
            is_handing_over,
            awaited,
            book,
        })
    }
}

/// The meaning of a key of kind 0x23.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupKey {
    /// Key of a [`GroupRow`].
    Group,
    /// Key of a message that a lost member had.
    Returned(MessagePosition),
    /// Key of the [`Retry`] of a message.
    Retry(MessagePosition),
}

/// Key of the row of the group with this text.
#[must_use]
pub fn group_key(text: &[u8]) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + text.len());
    key.put_u8(KeyKind::Group as u8);
    key.put_slice(text);
    key.freeze()
}

/// Key of a message that was returned to the group with this text.
#[must_use]
pub fn returned_key(text: &[u8], position: MessagePosition) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + text.len() + 1 + POSITION_BYTES);
    key.put_u8(KeyKind::Group as u8);
    key.put_slice(text);
    key.put_u8(0);
    key.put_u64(position.revision);
    key.put_u32(position.ordinal);
    key.freeze()
}

/// Key of the [`Retry`] of a message of the group with this text.
#[must_use]
pub fn retry_key(text: &[u8], position: MessagePosition) -> Bytes {
    [&returned_key(text, position)[..], &[RETRY_SUFFIX]].concat().into()
}

/// The name of a policy is its scope. Groups share the policy that applies to them.
impl DefinitionRow for Arc<GroupPolicy> {
    const KIND: DefinitionKind = DefinitionKind::Policy;
    const PREFIX: &[u8] = &POLICY_PREFIX;

    fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        GroupPolicy::encode(self, &mut out);
        out.into()
    }

    fn parse(key: &[u8], value: &Bytes) -> Result<(String, Self), FormatError> {
        let name = key
            .strip_prefix(&POLICY_PREFIX)
            .and_then(|name| str::from_utf8(name).ok());
        let name = name.ok_or_else(|| malformed("has a malformed key"))?;
        let policy = read_versioned(value, VERSION, "policy of a group", GroupPolicy::decode)?;
        Ok((name.to_owned(), Self::new(policy)))
    }
}

/// Text and meaning of a key of kind 0x23.
///
/// # Errors
/// The key has another kind or is malformed.
pub fn group_of_key(key: &Bytes) -> Result<(Bytes, GroupKey), FormatError> {
    if KeyKind::of_key(key) != Some(KeyKind::Group) || key.len() == 1 {
        return Err(malformed("has a malformed key"));
    }
    let Some(end) = key.iter().position(|byte| *byte == 0) else {
        return Ok((key.slice(1..), GroupKey::Group));
    };
    match key[end + 1..].split_first_chunk().filter(|_| end > 1) {
        Some((position, [])) => Ok((key.slice(1..end), GroupKey::Returned(position_of(*position)))),
        Some((position, [RETRY_SUFFIX])) => Ok((key.slice(1..end), GroupKey::Retry(position_of(*position)))),
        _ => Err(malformed("has a malformed key")),
    }
}

/// Takes the gaps from the front of `bytes`; `None` if they are truncated or invalid.
fn take_gaps(bytes: &mut &[u8]) -> Option<Vec<RevisionGap>> {
    let count = bytes.try_get_u32().ok()?;
    let gap = |_| {
        let after = bytes.try_get_u64().ok()?;
        let through = bytes.try_get_u64().ok()?;
        (after < through).then_some(RevisionGap { after, through })
    };
    (0..count).map(gap).collect()
}

/// Takes the flag of a handover and the awaited member from the front of `bytes`.
fn take_wait(bytes: &mut &[u8]) -> Option<(bool, Option<Bytes>)> {
    let flag = bytes.try_get_u8().ok().filter(|flag| *flag <= 1)?;
    let length = bytes.try_get_u16().ok()?;
    let awaited = bytes.split_off(..usize::from(length))?;
    Some((flag == 1, (length > 0).then(|| Bytes::copy_from_slice(awaited))))
}

fn position_of(bytes: [u8; POSITION_BYTES]) -> MessagePosition {
    let [revision @ .., o0, o1, o2, o3] = bytes;
    MessagePosition {
        revision: u64::from_be_bytes(revision),
        ordinal: u32::from_be_bytes([o0, o1, o2, o3]),
    }
}

const fn malformed(why: &'static str) -> FormatError {
    FormatError::new("shared group", why)
}

#[cfg(test)]
mod tests {
    use super::*;

    const POSITION: MessagePosition = MessagePosition {
        revision: 258,
        ordinal: 3,
    };

    const GAP: RevisionGap = RevisionGap { after: 4, through: 259 };

    #[test]
    fn rows_round_trip() {
        for cursor in [None, Some(MessagePosition::default()), Some(POSITION)] {
            for latest in ["", "client"] {
                for gaps in [&[][..], &[GAP], &[GAP, GAP]] {
                    let row = GroupRow {
                        cursor,
                        gaps: gaps.to_vec(),
                        latest: Bytes::from_static(latest.as_bytes()),
                        is_handing_over: cursor.is_some(),
                        awaited: (gaps.len() == 1).then(|| Bytes::from_static(b"owner")),
                        book: GroupBook {
                            unread_count: latest.len() as u64,
                            idle_since_us: (gaps.len() == 2).then_some(7),
                            party: cursor.map(|_| 9),
                            ..GroupBook::default()
                        },
                    };
                    assert_eq!(GroupRow::parse(&row.encode()), Ok(row));
                }
            }
        }
    }

    #[test]
    fn layout_is_as_documented() {
        let mut row = GroupRow {
            cursor: Some(POSITION),
            latest: Bytes::from_static(b"c"),
            ..GroupRow::default()
        };
        assert_eq!(row.encode()[..], [1, 1, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 3, b'c']);
        row.gaps.push(GAP);
        assert_eq!(
            row.encode()[..],
            *b"\x02\x01\0\0\0\0\0\0\x01\x02\0\0\0\x03\0\0\0\x01\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\x01\x03c"
        );
        assert_eq!(group_key(b"$share/g/a")[..], *b"\x23$share/g/a");
        assert_eq!(
            returned_key(b"$share/g/a", POSITION)[..],
            *b"\x23$share/g/a\0\0\0\0\0\0\0\x01\x02\0\0\0\x03"
        );
    }

    #[test]
    fn other_rows_are_refused() {
        let row = GroupRow::default().encode().to_vec();
        for (at, byte) in [(0, 2), (0, 3), (0, 4), (1, 2), (9, 1)] {
            let mut row = row.clone();
            row[at] = byte;
            assert!(GroupRow::parse(&row).is_err());
        }
        assert!(GroupRow::parse(&row[..13]).is_err());
        let gaps = |gap: RevisionGap| GroupRow {
            gaps: vec![gap],
            ..GroupRow::default()
        };
        let with_gap = gaps(GAP).encode();
        for length in 13..with_gap.len() {
            assert!(GroupRow::parse(&with_gap[..length]).is_err(), "{length}");
        }
        assert!(GroupRow::parse(&gaps(RevisionGap { after: 4, through: 4 }).encode()).is_err());
        assert!(GroupRow::parse(&[&row[..], &[b'c'; CLIENT_ID_BYTES_MAX + 1]].concat()).is_err());
    }

    #[test]
    fn keys_return_to_their_text() {
        let text = Bytes::from_static(b"$share/g/a");
        assert_eq!(group_of_key(&group_key(&text)), Ok((text.clone(), GroupKey::Group)));
        let returned = returned_key(&text, POSITION);
        assert_eq!(group_of_key(&returned), Ok((text, GroupKey::Returned(POSITION))));
        for bad in [
            &b"\x23"[..],
            b"\x22a",
            b"\x23a\0",
            b"\x23\x00123456789012",
            &returned[..20],
        ] {
            assert!(group_of_key(&Bytes::copy_from_slice(bad)).is_err(), "{bad:?}");
        }
    }
}
