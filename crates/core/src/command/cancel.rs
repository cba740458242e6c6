//! Cancels the writes that the cluster would derive from data that was removed.
//!
//! ```text
//! CancelPending  count u16 | filter*
//! ```

use super::body::Body;
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

/// The earlier messages of these filters become no dead letters, and the alerts that write their topics discard their earlier verdicts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CancelPending(pub Vec<TopicFilter>);

impl Body for CancelPending {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.0.len());
        for filter in &self.0 {
            put_field(out, filter.as_bytes());
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let filters = reader.list(FieldReader::filter)?;
        reader.finish().map(|()| Self(filters))
    }

    fn held_bytes(&self) -> usize {
        self.0.iter().map(|filter| filter.as_str().len()).sum()
    }
}
