//! The position of a message in the total order of all messages.

/// The position of a message: its revision, and its place among the messages of that revision.
///
/// A cursor at a position includes everything up to and including that position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct MessagePosition {
    /// Revision of the operation.
    pub revision: u64,
    /// Place among the messages of that revision, from 0.
    pub ordinal: u32,
}

impl MessagePosition {
    /// After every message that will ever exist.
    pub const END: Self = Self::end_of(u64::MAX);

    /// The position of the first message of `revision`.
    #[must_use]
    pub const fn first_of(revision: u64) -> Self {
        Self { revision, ordinal: 0 }
    }

    /// After every message of `revision`: the cursor of a session that needs nothing up to there.
    #[must_use]
    pub const fn end_of(revision: u64) -> Self {
        Self {
            revision,
            ordinal: u32::MAX,
        }
    }

    /// The least position greater than this one; `None` if there is none.
    #[must_use]
    pub const fn next(self) -> Option<Self> {
        match (self.revision.checked_add(1), self.ordinal.checked_add(1)) {
            (_, Some(ordinal)) => Some(Self { ordinal, ..self }),
            (Some(revision), None) => Some(Self::first_of(revision)),
            (None, None) => None,
        }
    }

    /// The greatest position less than this one; the first position returns itself.
    #[must_use]
    pub const fn previous(self) -> Self {
        match (self.revision.checked_sub(1), self.ordinal.checked_sub(1)) {
            (_, Some(ordinal)) => Self { ordinal, ..self },
            (Some(revision), None) => Self::end_of(revision),
            (None, None) => self,
        }
    }
}

/// The cursor of a message, which change feeds accept too: `SHARD.REVISION.ORDINAL`. There is one shard.
impl std::fmt::Display for MessagePosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "0.{}.{}", self.revision, self.ordinal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_follow_each_other() {
        let first = MessagePosition::first_of(5);
        assert_eq!(first.next().map(MessagePosition::previous), Some(first));
        assert_eq!(first.previous(), MessagePosition::end_of(4));
        assert_eq!(MessagePosition::end_of(4).next(), Some(first));
        assert_eq!(MessagePosition::end_of(u64::MAX).next(), None);
        assert_eq!(MessagePosition::default().previous(), MessagePosition::default());
        assert!(MessagePosition::end_of(4) < first && first < first.next().unwrap());
    }
}
