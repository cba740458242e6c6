//! Sources, which subscribe at another broker.
//!
//! ```text
//! offset  received u64 | peer u64 | position of the last event | position of the last value | fingerprints
//! ```
//!
//! The fingerprints are a field that exists only if the highest bit of `received` is set.

use bytes::Bytes;

use super::Job;
use crate::command::DeliveryProof;
use crate::keyspace::sync::Row;
use crate::position::MessagePosition;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers, put_position};

const HAS_FINGERPRINTS: u64 = 1 << 63;
/// More than the other Banyan can repeat: a source's Receive Maximum, and one further batch.
const FINGERPRINTS_MAX: usize = 2_048;

/// A source.
pub type SourceJob = Job<SourceOffset>;

/// How far a source has written the messages of its broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceOffset {
    /// The number of written messages.
    pub received: u64,
    /// The Banyan cluster in whose log the positions are; 0 for another broker.
    pub peer: u64,
    /// The last event. Events arrive in the order of that log, so a later one is no repetition.
    pub last_event: MessagePosition,
    /// The last value or deletion. A new subscription also brings earlier ones.
    pub last_value: MessagePosition,
    /// The [fingerprints](DeliveryProof) of the last messages, oldest first, each of four bytes.
    pub fingerprints: Bytes,
}

impl SourceOffset {
    /// Whether `proof` is that of a repetition of a recent message.
    pub(crate) fn has(&self, proof: DeliveryProof) -> bool {
        let (known, _) = self.fingerprints.as_chunks();
        proof.is_redelivery && known.contains(&proof.fingerprint.to_be_bytes())
    }

    /// As [`has`](Self::has), but before the first fingerprint, a message may have had any.
    pub(crate) fn may_have(&self, proof: DeliveryProof) -> bool {
        proof.is_redelivery && self.fingerprints.is_empty() || self.has(proof)
    }

    pub(crate) fn remember(&mut self, fingerprints: &[u32]) {
        if !fingerprints.is_empty() {
            let mut all = self.fingerprints.to_vec();
            all.extend(fingerprints.iter().flat_map(|fingerprint| fingerprint.to_be_bytes()));
            self.fingerprints = Bytes::from(all.split_off(all.len().saturating_sub(4 * FINGERPRINTS_MAX)));
        }
    }
}

impl Row for SourceOffset {
    fn encode(&self, out: &mut Vec<u8>) {
        let flag = HAS_FINGERPRINTS * u64::from(!self.fingerprints.is_empty());
        put_numbers(out, &[self.received | flag, self.peer]);
        put_position(out, self.last_event);
        put_position(out, self.last_value);
        if flag != 0 {
            put_field(out, &self.fingerprints);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let first = reader.u64()?;
        Ok(Self {
            received: first & !HAS_FINGERPRINTS,
            peer: reader.u64()?,
            last_event: reader.position()?,
            last_value: reader.position()?,
            fingerprints: match first & HAS_FINGERPRINTS {
                0 => Bytes::new(),
                _ => Bytes::copy_from_slice(reader.borrowed_field()?),
            },
        })
    }
}
