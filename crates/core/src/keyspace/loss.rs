//! Messages that the persistent sessions of a filter have lost (keys 0x23 0xFD).
//!
//! | rest of the key | value |
//! |---|---|
//! | filter, 0x00, position (revision u64, ordinal u32) | the three numbers of a [`Loss`], u64 each |
//!
//! The loss is that of every session whose subscription to the filter is before the position.

use bytes::Bytes;

use super::{FormatError, KeyKind};
use crate::position::MessagePosition;
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_numbers, put_position};

/// The start of every key. They follow the keys of all groups.
pub const LOSS_PREFIX: [u8; 2] = [KeyKind::Group as u8, 0xFD];

/// The 0x00 and the position at the end of a key.
const SUFFIX_BYTES: usize = 1 + 8 + 4;

/// Numbers of lost messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Loss {
    /// Events and deletions that retention has dropped.
    pub events: u64,
    /// Superseded values that retention has dropped.
    pub superseded: u64,
    /// Writes that have lost by their timestamp.
    pub late: u64,
}

impl Loss {
    /// Adds the messages of `other`.
    pub const fn add(&mut self, other: Self) {
        self.events += other.events;
        self.superseded += other.superseded;
        self.late += other.late;
    }

    /// The stored form.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = Vec::with_capacity(3 * 8);
        put_numbers(&mut out, &[self.events, self.superseded, self.late]);
        out.into()
    }

    /// Decodes a row.
    ///
    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &Bytes, value: &Bytes) -> Result<((TopicFilter, MessagePosition), Self), FormatError> {
        let read = || -> Result<_, DecodeError> {
            let filter_end = key
                .len()
                .checked_sub(SUFFIX_BYTES)
                .filter(|end| *end > LOSS_PREFIX.len() && key[*end] == 0);
            let filter_end = filter_end.ok_or(DecodeError::Truncated)?;
            let filter = TopicFilter::from_utf8(Bytes::copy_from_slice(&key[LOSS_PREFIX.len()..filter_end]));
            let position = FieldReader::new(key, filter_end + 1..key.len()).position()?;
            let mut reader = FieldReader::new(value, 0..value.len());
            let loss = Self {
                events: reader.u64()?,
                superseded: reader.u64()?,
                late: reader.u64()?,
            };
            reader.finish()?;
            Ok(((filter.map_err(|_| DecodeError::Name)?, position), loss))
        };
        read().map_err(|_| FormatError::new("loss of sessions", "is malformed"))
    }
}

/// Key of the loss of the sessions of `filter` that are before `position`.
#[must_use]
pub fn loss_key(filter: &TopicFilter, position: MessagePosition) -> Vec<u8> {
    let mut key = [&LOSS_PREFIX[..], filter.as_bytes(), &[0]].concat();
    put_position(&mut key, position);
    key
}
