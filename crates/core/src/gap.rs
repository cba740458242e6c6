//! The revisions in which a session may have missed messages.

use crate::wire::{DecodeError, FieldReader};

/// Retention has dropped messages in these revisions that a session had not received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The session had received the messages before this revision.
    pub from: u64,
    /// The revision of the last dropped message.
    pub through: u64,
}

impl Gap {
    /// The smallest gap that contains this one and `other`.
    #[must_use]
    pub fn with(self, other: Option<Self>) -> Self {
        other.map_or(self, |other| Self {
            from: self.from.min(other.from),
            through: self.through.max(other.through),
        })
    }

    /// Whether `other` lies within it.
    #[must_use]
    pub fn contains(self, other: Self) -> bool {
        self.with(Some(other)) == self
    }

    /// Appends `gap`, if there is one.
    pub(crate) fn encode(gap: Option<Self>, out: &mut Vec<u8>) {
        let revisions = gap.into_iter().flat_map(|gap| [gap.from, gap.through]);
        out.extend(revisions.flat_map(u64::to_be_bytes));
    }

    /// Reads a gap if `flag` is set.
    pub(crate) fn decode_if(flag: u8, reader: &mut FieldReader<'_>) -> Result<Option<Self>, DecodeError> {
        if flag == 0 {
            return Ok(None);
        }
        let (from, through) = (reader.u64()?, reader.u64()?);
        Ok(Some(Self { from, through }))
    }
}
