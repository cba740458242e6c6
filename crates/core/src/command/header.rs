//! The optional fields that puts, deletes and events have in common, after one byte of flags: among them the condition of
//! a write.

use crate::wire::{DecodeError, FieldReader};

const TIMESTAMP: u8 = 0b0000_0001;
const EXPIRY: u8 = 0b0000_0010;
const CONDITION_SHIFT: u8 = 2;
const QOS_SHIFT: u8 = 4;
const TWO_BITS: u8 = 0b11;
const PUBLISH: u8 = 0b0100_0000;
const NEVER_EXPIRES: u8 = 0b1000_0000;

/// Flags that a put may have.
pub(super) const PUT_FLAGS: u8 = !PUBLISH;
/// Flags that a delete may have: no expiry, but the PUBLISH flag.
pub(super) const DELETE_FLAGS: u8 = !(EXPIRY | NEVER_EXPIRES);
/// Flags that an event may have: no timestamp, no condition.
pub(super) const EVENT_FLAGS: u8 = EXPIRY | TWO_BITS << QOS_SHIFT;

/// A condition on the stored value, evaluated when the write is applied and before its timestamp is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Condition {
    /// Always met.
    #[default]
    None,
    /// The value has exactly this revision; 0: the topic holds no value (`if-revision`, `If-Match`).
    Revision(u64),
    /// The topic holds no value (`if-absent`, `If-None-Match: *`).
    Absent,
    /// The topic holds a value (`if-present`).
    Present,
}

impl Condition {
    /// Whether a topic meets the condition whose value has revision `current`, or that holds none.
    #[must_use]
    pub const fn is_met(self, current: Option<u64>) -> bool {
        match (self, current) {
            (Self::None, _) | (Self::Revision(0) | Self::Absent, None) | (Self::Present, Some(_)) => true,
            (Self::Revision(revision), Some(current)) => revision == current,
            (Self::Revision(_) | Self::Present, None) | (Self::Absent, Some(_)) => false,
        }
    }

    /// Appends the form for commands without a header: a code, and the revision if there is one.
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        out.push(self.code());
        if let Self::Revision(revision) = self {
            out.extend(revision.to_be_bytes());
        }
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Self::of_code(reader.u8()?, reader)
    }

    const fn code(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Revision(_) => 1,
            Self::Absent => 2,
            Self::Present => 3,
        }
    }

    fn of_code(code: u8, reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        match code {
            0 => Ok(Self::None),
            1 => reader.u64().map(Self::Revision),
            2 => Ok(Self::Absent),
            3 => Ok(Self::Present),
            other => Err(DecodeError::Flags(other)),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Header {
    pub(super) timestamp_us: Option<u64>,
    pub(super) expiry_s: Option<u32>,
    pub(super) never_expires: bool,
    pub(super) condition: Condition,
    pub(super) qos: u8,
    pub(super) is_publish: bool,
}

impl Header {
    /// # Panics
    /// If the QoS is above 2.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        assert!(self.qos <= 2, "QoS {} is not 0, 1 or 2", self.qos);
        let mut flags = self.condition.code() << CONDITION_SHIFT | self.qos << QOS_SHIFT;
        if self.timestamp_us.is_some() {
            flags |= TIMESTAMP;
        }
        if self.expiry_s.is_some() {
            flags |= EXPIRY;
        }
        if self.never_expires {
            flags |= NEVER_EXPIRES;
        }
        if self.is_publish {
            flags |= PUBLISH;
        }
        out.push(flags);
        if let Some(timestamp_us) = self.timestamp_us {
            out.extend_from_slice(&timestamp_us.to_be_bytes());
        }
        if let Some(expiry_s) = self.expiry_s {
            out.extend_from_slice(&expiry_s.to_be_bytes());
        }
        if let Condition::Revision(revision) = self.condition {
            out.extend_from_slice(&revision.to_be_bytes());
        }
    }

    /// Decodes a header in which only the flags `defined` may be set.
    pub(super) fn decode(reader: &mut FieldReader<'_>, defined: u8) -> Result<Self, DecodeError> {
        let flags = reader.u8()?;
        let qos = flags >> QOS_SHIFT & TWO_BITS;
        if flags & !defined != 0 || qos > 2 {
            return Err(DecodeError::Flags(flags));
        }
        let timestamp_us = if flags & TIMESTAMP != 0 {
            Some(reader.u64()?)
        } else {
            None
        };
        let expiry_s = if flags & EXPIRY != 0 { Some(reader.u32()?) } else { None };
        let condition = Condition::of_code(flags >> CONDITION_SHIFT & TWO_BITS, reader)?;
        Ok(Self {
            timestamp_us,
            expiry_s,
            never_expires: flags & NEVER_EXPIRES != 0,
            condition,
            qos,
            is_publish: flags & PUBLISH != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_about_the_value() {
        let table = [
            (Condition::None, true, true),
            (Condition::Revision(0), true, false),
            (Condition::Revision(7), false, true),
            (Condition::Revision(8), false, false),
            (Condition::Absent, true, false),
            (Condition::Present, false, true),
        ];
        for (condition, missing, at_seven) in table {
            assert_eq!(condition.is_met(None), missing, "{condition:?}");
            assert_eq!(condition.is_met(Some(7)), at_seven, "{condition:?}");
        }
    }
}
