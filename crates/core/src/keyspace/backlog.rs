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

use bytes::{Buf, Bytes};

use super::KeyKind;
use super::record::FormatError;
use crate::position::MessagePosition;
use crate::topic::TopicFilter;
use crate::wire::put_position;

/// The start of every key.
pub const BACKLOG_PREFIX: [u8; 2] = [KeyKind::Group as u8, 0xFF];

const POSITION_BYTES: usize = 8 + 4;
/// Size of the value of a mark, and of an entry.
pub const VALUE_BYTES: usize = 12;

const MALFORMED: FormatError = FormatError::new("backlog", "is malformed");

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
        let mut row = Vec::new();
        self.put(name, &mut row);
        let mut row = Bytes::from(row);
        (row.split_to(row.len() - VALUE_BYTES), row)
    }

    /// Appends the key and then the value to `out`.
    pub fn put(self, name: &BacklogName, out: &mut Vec<u8>) {
        let text = name.as_ref().map_or(&[][..], |filter| filter.as_bytes());
        out.reserve(BACKLOG_PREFIX.len() + text.len() + 1 + POSITION_BYTES + VALUE_BYTES);
        out.extend_from_slice(&BACKLOG_PREFIX);
        out.extend_from_slice(text);
        match self {
            Self::Mark(position) => put_position(out, position),
            Self::Entry(position, entry) => {
                out.push(0);
                put_position(out, position);
                out.extend_from_slice(&entry.bytes.to_be_bytes());
                out.extend_from_slice(&entry.kept_at_us.to_be_bytes());
            }
        }
    }

    /// Decodes a row, and the name of its backlog, which is a slice of `key`.
    ///
    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &Bytes, value: &Bytes) -> Result<(BacklogName, Self), FormatError> {
        if !key.starts_with(&BACKLOG_PREFIX) {
            return Err(MALFORMED);
        }
        let name_end = key.iter().position(|byte| *byte == 0);
        let name = Some(key.slice(BACKLOG_PREFIX.len()..name_end.unwrap_or(key.len()))).filter(|text| !text.is_empty());
        let name = name.map(TopicFilter::from_utf8).transpose().map_err(|_| MALFORMED)?;
        let row = match name_end {
            None if value.len() == POSITION_BYTES => Self::Mark(position_at_end(value)?),
            Some(end) if key.len() == end + 1 + POSITION_BYTES => {
                let (position, entry) = parse_entry(key, value)?;
                Self::Entry(position, entry)
            }
            _ => return Err(MALFORMED),
        };
        Ok((name, row))
    }
}

/// Decodes a row of an [`entry_range`].
///
/// # Errors
/// The row is malformed.
pub fn parse_entry(key: &[u8], mut value: &[u8]) -> Result<(MessagePosition, BacklogEntry), FormatError> {
    if value.len() != VALUE_BYTES {
        return Err(MALFORMED);
    }
    let (bytes, kept_at_us) = (value.get_u32(), value.get_u64());
    Ok((position_at_end(key)?, BacklogEntry { bytes, kept_at_us }))
}

fn position_at_end(bytes: &[u8]) -> Result<MessagePosition, FormatError> {
    let mut bytes = &bytes.last_chunk::<POSITION_BYTES>().ok_or(MALFORMED)?[..];
    let (revision, ordinal) = (bytes.get_u64(), bytes.get_u32());
    Ok(MessagePosition { revision, ordinal })
}

/// The bounds `lower <= key < upper` of the entries of the backlog `name` from `first` on.
#[must_use]
pub fn entry_range(name: &BacklogName, first: MessagePosition) -> (Bytes, Bytes) {
    let (lower, _) = BacklogRow::Entry(first, BacklogEntry::default()).encode(name);
    let upper = [&lower[..lower.len() - 1 - POSITION_BYTES], &[1]].concat();
    (lower, upper.into())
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
