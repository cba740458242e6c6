//! A definition keeps the meaning of the version that has stored it.
//!
//! Version 0.5 gave the same text of a sink, a policy or a sync job another meaning than 0.4, and stored no mark. The entry that raises
//! the feature level from below 6 to 7 marks all existing definitions with the meaning of 0.4. A definition that has reached level 6
//! without a mark may be of either version: the rules of 0.5 apply to it.

/// The version whose rules apply to a definition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// Version 0.4 and earlier ones.
    V0_4,
    /// Version 0.5 and later ones.
    V0_5,
}
