//! A definition keeps the meaning of the version that has stored it.
//!
//! Version 0.5 gave the same text of a sink, a policy or a sync job another meaning than 0.4, and stored no mark. So the feature level
//! decides: a definition that exists below level 6 has the meaning of 0.4, and the entry that raises the level from there to 7 marks it.
//! At level 6 apply must store the bytes of 0.5, so the version of a definition that has reached that level without a mark is unknown.

use crate::feature::{CHANGES_MEANINGS, FeatureLevel};

/// The version whose rules apply to a definition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// Version 0.4 and earlier ones.
    V0_4,
    /// Version 0.5 and later ones.
    V0_5,
}

impl Meaning {
    /// The meaning of a definition that is created at `level`.
    #[must_use]
    pub fn of_new(level: FeatureLevel) -> Self {
        match level < CHANGES_MEANINGS {
            true => Self::V0_4,
            false => Self::V0_5,
        }
    }

    /// The meaning of a stored definition with `mark`. `None` if its version is unknown: the rules of 0.5 apply to it.
    #[must_use]
    pub fn of_stored(mark: Option<Self>, level: FeatureLevel) -> Option<Self> {
        mark.or((level < CHANGES_MEANINGS).then_some(Self::V0_4))
    }
}
