//! The settings of a database, in commands as in rows.

use std::sync::Arc;

use crate::limits::{KEEP_DELETIONS_S, PACE_INTERVAL_S};
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

/// The settings of a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseSettings {
    /// Topics that are not documents.
    pub skip: Arc<[TopicFilter]>,
    /// Seconds between the revisions of a topic that never rests; 0: no limit.
    pub pace_s: u32,
    /// Seconds for which a deleted document is stored.
    pub keep_deletions_s: u32,
    /// Whether all users have the same `_local` documents. Commands and rows encode it apart from the other settings.
    pub shares_locals: bool,
}

impl Default for DatabaseSettings {
    fn default() -> Self {
        Self {
            skip: Arc::default(),
            pace_s: PACE_INTERVAL_S,
            keep_deletions_s: KEEP_DELETIONS_S,
            shares_locals: false,
        }
    }
}

impl DatabaseSettings {
    pub(crate) const fn pace_us(&self) -> u64 {
        self.pace_s as u64 * 1_000_000
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.skip.len());
        self.skip.iter().for_each(|filter| put_field(out, filter.as_bytes()));
        out.extend(self.pace_s.to_be_bytes());
        out.extend(self.keep_deletions_s.to_be_bytes());
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            skip: reader.list(|reader| Ok(reader.filter()?.detach()))?.into(),
            pace_s: reader.u32()?,
            keep_deletions_s: reader.u32()?,
            shares_locals: false,
        })
    }
}
