//! The common form of the simple definitions: one row for each name, and a limit on their number.

use bytes::Bytes;

use super::FormatError;
use crate::limits::{
    ALERTS_MAX, DEFAULTS_MAX, GROUP_POLICIES_MAX, JOBS_MAX, KEEPS_MAX, QUOTAS_MAX, SINKS_MAX, SOURCES_MAX, VIEWS_MAX,
};

/// A kind of definition of which a cluster has a limited number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefinitionKind {
    /// The defaults of a subtree.
    Defaults,
    /// The quota of a subtree.
    Quota,
    /// A keep rule.
    Keep,
    /// The policy of a group.
    Policy,
    /// A view. Views with a function have a lower limit as well.
    View,
    /// A sync job.
    Job,
    /// A sink.
    Sink,
    /// A source.
    Source,
    /// An alert.
    Alert,
}

impl DefinitionKind {
    /// The most definitions of this kind in a cluster.
    #[must_use]
    pub const fn count_max(self) -> usize {
        match self {
            Self::Defaults => DEFAULTS_MAX,
            Self::Quota => QUOTAS_MAX,
            Self::Keep => KEEPS_MAX,
            Self::Policy => GROUP_POLICIES_MAX,
            Self::View => VIEWS_MAX,
            Self::Job => JOBS_MAX,
            Self::Sink => SINKS_MAX,
            Self::Source => SOURCES_MAX,
            Self::Alert => ALERTS_MAX,
        }
    }
}

/// The stored form of a definition in a [`DefinitionTable`](crate::state::DefinitionTable).
pub trait DefinitionRow: Clone {
    /// The kind, which limits the number of rows.
    const KIND: DefinitionKind;
    /// The beginning of the keys of all rows, and of no other key. Its last byte is not 0xFF.
    const PREFIX: &[u8];

    /// The key of the definition `name`.
    #[must_use]
    fn key(name: &str) -> Bytes {
        [Self::PREFIX, name.as_bytes()].concat().into()
    }

    /// The value of the row.
    fn encode(&self) -> Bytes;

    /// The name and the definition in a row.
    ///
    /// # Errors
    /// The row is malformed.
    fn parse(key: &[u8], value: &Bytes) -> Result<(String, Self), FormatError>;
}
