//! The filters whose earlier messages become no dead letters: one row of the table [`Cancellations`](super::sync::Table::Cancellations).
//!
//! ```text
//! cancellations  count u16 | (revision u64 | filter)*
//! ```

use super::sync::Row;
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

/// Each filter with the revision of its last cancelled message, the oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Cancellations(pub(crate) Vec<(u64, TopicFilter)>);

impl Row for Cancellations {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.0.len());
        for (revision, filter) in &self.0 {
            out.extend(revision.to_be_bytes());
            put_field(out, filter.as_bytes());
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        reader
            .list(|reader| Ok((reader.u64()?, reader.filter()?.detach())))
            .map(Self)
    }
}
