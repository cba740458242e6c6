//! The methods that the type of each operation provides.

use crate::feature::{FeatureLevel, Need};
use crate::wire::{DecodeError, FieldReader};

/// Approximate memory of a command, or of one element of its lists, without its texts and payloads, bytes.
pub(super) const PART_BYTES: usize = 64;

/// The fields of one kind of [`Operation`](super::Operation).
pub(super) trait Body {
    /// Appends the encoding, without the number of the kind.
    fn encode(&self, out: &mut Vec<u8>);

    /// Decodes the fields, which must use all bytes of `reader`.
    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError>
    where
        Self: Sized;

    /// Approximate memory of its texts, payloads and lists, bytes.
    fn held_bytes(&self) -> usize;

    /// The topic, client or name that traces report with the operation.
    fn subject(&self) -> String {
        String::new()
    }

    /// The level of fields that are newer than the kind, and without which the operation would have another meaning.
    fn need(&self) -> Option<Need> {
        None
    }

    /// The highest level of the fields that [`lower_to`](Self::lower_to) may remove.
    fn optional_level(&self) -> Option<FeatureLevel> {
        None
    }

    /// Removes the optional fields that members of a cluster at `level` cannot decode.
    fn lower_to(&mut self, _level: FeatureLevel) {}
}
