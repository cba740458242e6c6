//! The backlog of a filter (keys 0x23 0xFF): the stored messages that its subscribers wait for.
//!
//! | rest of the key | value |
//! |---|---|
//! | filter | its *mark*: the position of the last message that retention has dropped from the backlog, 8 + 4 bytes |
//! | filter, 0x00, position | an *entry*: the size of the [message](super::message) at that position, 4 bytes; the log time since which it waits, 8 |
//!
//! The empty filter names the *common* backlog, for messages that match too many filters to enter the backlog of each.
//!
//! Backlogs share their kind with [groups](super::group), whose keys are text and never contain 0xFF. `banyanctl` 0.1 and 0.2 save rows
//! of that kind without reading them, but refuse a kind that they do not know.

use bytes::Bytes;

use super::record::FormatError;
use super::{KeyKind, MessagePosition};
use crate::command::DecodeError;
use crate::command::wire::{FieldReader, put_position};
use crate::topic::TopicFilter;

/// The start of every key.
pub const BACKLOG_PREFIX: [u8; 2] = [KeyKind::Group as u8, 0xFF];

/// The filter of a backlog; `None` for the common one.
pub type BacklogName = Option<TopicFilter>;

/// A message in a backlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BacklogEntry {
    /// Size of the message's row.
    pub bytes: u32,
    /// Log time from which its age counts, microseconds since the Unix epoch.
    pub kept_at_us: u64,
}

/// A row of a backlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BacklogRow {
    /// Messages of the filter up to this position may be missing.
    Mark(MessagePosition),
    /// The message at this position waits.
    Entry(MessagePosition, BacklogEntry),
}

impl BacklogRow {
    /// Key and value in the backlog `name`.
    #[must_use]
    pub fn encode(self, name: &BacklogName) -> (Bytes, Bytes) {
        let mut value = Vec::with_capacity(12);
        match self {
            Self::Mark(position) => {
                put_position(&mut value, position);
                (key_with_room(name, 0).into(), value.into())
            }
            Self::Entry(position, entry) => {
                value.extend_from_slice(&entry.bytes.to_be_bytes());
                value.extend_from_slice(&entry.kept_at_us.to_be_bytes());
                (entry_key(name, position), value.into())
            }
        }
    }

    /// Decodes a row, and the name of its backlog, which is a slice of `key`.
    ///
    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &Bytes, value: &Bytes) -> Result<(BacklogName, Self), FormatError> {
        let malformed = || FormatError::new("backlog", "is malformed");
        if !key.starts_with(&BACKLOG_PREFIX) {
            return Err(malformed());
        }
        let name_end = key.iter().position(|byte| *byte == 0);
        let name = Some(key.slice(BACKLOG_PREFIX.len()..name_end.unwrap_or(key.len()))).filter(|text| !text.is_empty());
        let name = name.map(TopicFilter::from_utf8).transpose().map_err(|_| malformed())?;
        let read = || {
            let mut value = FieldReader::new(value, 0..value.len());
            let row = match name_end {
                None => Self::Mark(value.position()?),
                Some(end) => {
                    let mut key = FieldReader::new(key, end + 1..key.len());
                    let (position, bytes, kept_at_us) = (key.position()?, value.u32()?, value.u64()?);
                    key.finish()?;
                    Self::Entry(position, BacklogEntry { bytes, kept_at_us })
                }
            };
            value.finish().map(|()| row)
        };
        Ok((name, read().map_err(|_: DecodeError| malformed())?))
    }
}

/// The bounds `lower <= key < upper` of the entries of the backlog `name` from `first` on.
#[must_use]
pub fn entry_range(name: &BacklogName, first: MessagePosition) -> (Bytes, Bytes) {
    let mut upper = key_with_room(name, 1);
    upper.push(1);
    (entry_key(name, first), upper.into())
}

fn entry_key(name: &BacklogName, position: MessagePosition) -> Bytes {
    let mut key = key_with_room(name, 1 + 12);
    key.push(0);
    put_position(&mut key, position);
    key.into()
}

/// Prefix and filter, with room for exactly `bytes` more.
fn key_with_room(name: &BacklogName, bytes: usize) -> Vec<u8> {
    let text = name.as_ref().map_or("", TopicFilter::as_str);
    let mut key = Vec::with_capacity(BACKLOG_PREFIX.len() + text.len() + bytes);
    key.extend_from_slice(&BACKLOG_PREFIX);
    key.extend_from_slice(text.as_bytes());
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_is_as_documented() {
        let position = MessagePosition {
            revision: 1,
            ordinal: 2,
        };
        let entry = BacklogRow::Entry(
            position,
            BacklogEntry {
                bytes: 3,
                kept_at_us: 4,
            },
        );
        let rows: [(_, _, &[u8], &[u8]); 2] = [
            (
                TopicFilter::parse("a/+").ok(),
                entry,
                b"\x23\xFFa/+\0\0\0\0\0\0\0\0\x01\0\0\0\x02",
                b"\0\0\0\x03\0\0\0\0\0\0\0\x04",
            ),
            (
                None,
                BacklogRow::Mark(position),
                b"\x23\xFF",
                b"\0\0\0\0\0\0\0\x01\0\0\0\x02",
            ),
        ];
        for (name, row, expected_key, expected_value) in rows {
            let (key, value) = row.encode(&name);
            assert_eq!((&key[..], &value[..]), (expected_key, expected_value));
            assert!(BacklogRow::parse(&key, &value.slice(1..)).is_err());
            assert_eq!(BacklogRow::parse(&key, &value), Ok((name, row)));
        }
    }
}
