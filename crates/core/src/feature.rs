//! Feature levels: capabilities that every member of a cluster must support before any member uses them.
//!
//! The replicated state contains the cluster's level ([`crate::state::State::feature_level`]). The leader raises it
//! with a log entry once all members report that they support the next one. The level never falls. Until it is raised,
//! nodes refuse requests that need the higher level. So members of different versions apply the same log identically,
//! and the previous version can read the stored data, which permits a downgrade. `docs/adr` describes this guarantee.
//!
//! | level | version | a node of this version |
//! |---|---|---|
//! | 1 to 6 | 0.1 to 0.5 | only replicates, applies, and raises the level to the [floor](FeatureLevel::FLOOR) |
//! | 7 | 0.6 | serves clients, beside nodes of 0.6 |
//! | 8 | 0.7 | serves clients |
//!
//! Every cluster begins at level 1, and a node applies each entry of its log at the level that the cluster had then. So
//! apply keeps the rules of all levels, in `state/former`. All other code may assume the floor.
//!
//! **To add a command, item or stored format, or to change the outcome of an existing one**: name it by a constant here, with
//! the value [`FeatureLevel::KNOWN`] if that level is not released yet, and else with a new level. A new operation has the constant
//! in its row of `command/kinds.rs`, a new field in the methods of its `Body`, and a new item in
//! [`crate::command::Item::feature_level`]. The origin removes optional fields for lower levels, and refuses a command that
//! [needs](Need) more.

use std::fmt;

/// A feature level. The first is 1, which also applies to states that do not contain a level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(u16);

/// Quotas count the attachments and losing revisions of documents.
pub const COUNTS_DOCUMENTS: FeatureLevel = FeatureLevel(8);

/// Apply writes no dead letter, alert, will or presence value that would bring back data of a removed tenant or user.
pub const CANCELS_PENDING: FeatureLevel = FeatureLevel(8);

/// A sink, a sync job or an issuer may have the setting `proxy`.
pub const NAMES_PROXIES: FeatureLevel = FeatureLevel(8);

/// Sinks, policies and sync jobs have no mark of the version that has stored them. Their settings alone decide what they do.
pub const DROPS_MARKS: FeatureLevel = FeatureLevel(8);

/// The first administrator makes the rules apply, no other account can precede it, and a cluster with accounts cannot become open.
pub const ENFORCES_BY_DEFAULT: FeatureLevel = FeatureLevel(8);

/// Joining a group needs `allow join`, and `\` makes a level of an access rule literal.
pub const HAS_EXPLICIT_RULES: FeatureLevel = FeatureLevel(8);

/// Nodes accept only peers that prove their secret.
pub const PROVES_SECRETS: FeatureLevel = FeatureLevel(8);

/// A client's write or deletion wins against another one with the same timestamp.
pub const BREAKS_TIES: FeatureLevel = FeatureLevel(8);

/// A group without a limit of deliveries makes a dead letter of a message whose failure was reported five times.
pub const LIMITS_FAILURES: FeatureLevel = FeatureLevel(8);

/// A table or a webhook gets late writes, unless its settings exclude them.
pub const SENDS_LATE_WRITES: FeatureLevel = FeatureLevel(8);

/// A new value of a topic keeps the attachments of its document.
pub const KEEPS_ATTACHMENTS: FeatureLevel = FeatureLevel(8);

/// The offline presence value of a device with a fixed identifier does not expire.
pub const KEEPS_PRESENCE: FeatureLevel = FeatureLevel(8);

/// A keep rule may withhold its values from the retained messages of ordinary subscriptions.
pub const WITHHOLDS_KEPT_VALUES: FeatureLevel = FeatureLevel(8);

/// The state of an alert names the values that have raised it.
pub const RECORDS_CAUSES: FeatureLevel = FeatureLevel(8);

/// The state has the start of each outage, also of one for lack of disk space, and tells outages from jumps of the clock.
pub const RECORDS_LAPSES: FeatureLevel = FeatureLevel(8);

/// A late write corrects the other versions of its timestamp, so it is a repetition only of the newest of them.
pub const CORRECTS_READINGS: FeatureLevel = FeatureLevel(8);

/// The level that a request needs, and the part of it that needs the level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Need {
    /// The lowest level at which the request is accepted.
    pub level: FeatureLevel,
    /// The subject of the error text, such as "a sink".
    pub what: &'static str,
}

impl Need {
    /// The need of a request that every node accepts once it serves clients.
    pub const NONE: Self = Self::of(FeatureLevel::FLOOR, "this request");

    /// `what` needs `level`.
    #[must_use]
    pub const fn of(level: FeatureLevel, what: &'static str) -> Self {
        Self { level, what }
    }

    /// The higher of both needs; this one if they are equal.
    #[must_use]
    pub fn and(self, other: Option<Self>) -> Self {
        other.filter(|other| other.level > self.level).unwrap_or(self)
    }
}

impl FeatureLevel {
    /// The first level.
    pub const FIRST: Self = Self(1);
    /// The lowest level at which a node serves clients, runs jobs, and proposes anything but a higher level.
    pub const FLOOR: Self = Self(7);
    /// The highest level that this program supports.
    pub const KNOWN: Self = Self(8);

    /// The level with this number; `None` for 0, which is not a level.
    #[must_use]
    pub const fn new(number: u16) -> Option<Self> {
        match number {
            0 => None,
            number => Some(Self(number)),
        }
    }

    /// The number of the level.
    #[must_use]
    pub const fn number(self) -> u16 {
        self.0
    }

    /// The next level.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The cluster has a level that this node does not support. The node must stop: it cannot apply the log as the other
/// members do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster has feature level {level}, and this node goes up to {known}: install the version that the other members run \
     (or take `feature_level_max` out of its settings); a level never falls"
)]
pub struct UnknownLevel {
    /// The level of the cluster.
    pub level: FeatureLevel,
    /// The highest level that the node supports.
    pub known: FeatureLevel,
}

impl FeatureLevel {
    /// # Errors
    /// The level is above `known`.
    pub fn check(self, known: Self) -> Result<(), UnknownLevel> {
        match self <= known {
            true => Ok(()),
            false => Err(UnknownLevel { level: self, known }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_above_the_known_one_is_refused() {
        assert_eq!(FeatureLevel::KNOWN.check(FeatureLevel::KNOWN), Ok(()));
        let next = FeatureLevel::KNOWN.next();
        let unknown = next.check(FeatureLevel::KNOWN).unwrap_err();
        assert_eq!((unknown.level, unknown.known), (next, FeatureLevel::KNOWN));
        assert_eq!(FeatureLevel::new(0), None);
    }
}
