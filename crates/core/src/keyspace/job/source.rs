//! Sources, which subscribe at another broker.
//!
//! ```text
//! offset  received u64 | peer u64 | position of the last event | position of the last value
//! ```

use super::Job;
use crate::keyspace::sync::Row;
use crate::position::MessagePosition;
use crate::wire::{DecodeError, FieldReader, put_numbers, put_position};

/// A source.
pub type SourceJob = Job<SourceOffset>;

/// How far a source has written the messages of its broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SourceOffset {
    /// The number of written messages.
    pub received: u64,
    /// The Banyan cluster in whose log the positions are; 0 for another broker.
    pub peer: u64,
    /// The last event. Events arrive in the order of that log, so one that is not later is a repetition.
    pub last_event: MessagePosition,
    /// The last value or deletion. A new subscription also brings earlier ones.
    pub last_value: MessagePosition,
}

impl Row for SourceOffset {
    fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.received, self.peer]);
        put_position(out, self.last_event);
        put_position(out, self.last_value);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            received: reader.u64()?,
            peer: reader.u64()?,
            last_event: reader.position()?,
            last_value: reader.position()?,
        })
    }
}
