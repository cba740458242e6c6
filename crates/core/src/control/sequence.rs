//! `banyan-sequence=WRITER:NUMBER`: a message that takes effect once, at the cost of one row for each writer.

use std::num::NonZeroU64;

use super::{ControlError, is_key, parse_whole};
use crate::metadata::Metadata;

/// The name of the user property.
pub const SEQUENCE: &str = "banyan-sequence";

/// The writer of a message and its number, if it has them.
///
/// # Errors
/// The property is malformed or repeated, or stands beside a write-id.
pub fn sequence_of(metadata: &Metadata) -> Result<Option<(&str, NonZeroU64)>, ControlError> {
    let Some(value) = metadata.user_property(SEQUENCE) else {
        return Ok(None);
    };
    let keys = metadata.user_properties().filter(|(name, _)| is_key(name));
    if keys.count() > 1 {
        return Err(ControlError::SequenceBesideKey);
    }
    let parts = value.rsplit_once(':').filter(|(writer, _)| !writer.is_empty());
    let parsed = parts.and_then(|(writer, number)| Some((writer, NonZeroU64::new(parse_whole(number)?)?)));
    parsed.map(Some).ok_or(ControlError::SequenceForm)
}

/// For requests that cannot have a number.
///
/// # Errors
/// `metadata` contains one.
pub fn refuse_sequence(metadata: &Metadata) -> Result<(), ControlError> {
    match metadata.user_property(SEQUENCE) {
        Some(_) => Err(ControlError::SequenceMisplaced),
        None => Ok(()),
    }
}
