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

/// From this level on, the log alone determines which waiting messages a shared group receives. At the first level this
/// also depended on the number of stale rows that a replica's checkpoints had left in its index of changes.
pub const SERVES_GROUPS_ALIKE: FeatureLevel = FeatureLevel(2);

/// An empty retained message or will is delivered as an event if its topic holds no value. At lower levels it is not
/// delivered.
pub const DELIVERS_EMPTY_RETAINED: FeatureLevel = FeatureLevel(3);

/// [Metadata](crate::metadata) may contain a Payload Format Indicator of 0. Members of lower levels stop when they read
/// one, so nodes remove it from proposals below this level.
pub const KEEPS_PAYLOAD_FORMAT_0: FeatureLevel = FeatureLevel(3);
/// The first entry of a restored or recovered cluster moves the revision past those of the former cluster. Such a
/// cluster begins at this level or a higher one.
pub const RESTARTS_REVISIONS: FeatureLevel = FeatureLevel(3);

/// The state contains users, roles and tokens; commands carry who sent them, and batches the rules by which they were
/// authorized.
pub const HAS_SECURITY: FeatureLevel = FeatureLevel(3);

/// Transactions, idempotency keys with their receipts, defaults of subtrees, and deletes by filter that keep changed topics.
pub const HAS_TRANSACTIONS: FeatureLevel = FeatureLevel(3);

/// The state contains the definitions of views.
pub const HAS_VIEWS: FeatureLevel = FeatureLevel(3);

/// The state contains databases and the revisions of their documents.
pub const HAS_SYNC: FeatureLevel = FeatureLevel(3);

/// Every member gives each founding an id of its own. Earlier versions derive the id from their settings.
pub const HAS_FOUNDING_IDS: FeatureLevel = FeatureLevel(4);

/// A change that ends a password or the logins with a certificate takes rights away, and deletes the user's sign-in tokens.
pub const ENDS_LOGINS: FeatureLevel = FeatureLevel(4);

/// A node sets the number of unacknowledged messages that a member of shared groups may have, and a command assigns as many waiting
/// messages as the members have room for.
pub const HAS_GROUP_WINDOWS: FeatureLevel = FeatureLevel(4);

/// Each filter has a backlog of the messages that its subscribers wait for, and retention shortens the largest. At lower levels all
/// messages after the oldest cursor are stored, and retention drops the oldest of all.
pub const HAS_BACKLOGS: FeatureLevel = FeatureLevel(4);

/// A session stores its gap until the client has acknowledged the notice, and the members of a shared group get one too.
pub const STORES_GAPS: FeatureLevel = FeatureLevel(4);

/// An issuer may be a certificate authority, and may deny single users.
pub const HAS_CA_ISSUERS: FeatureLevel = FeatureLevel(4);

/// A put may refuse the default expiry of its subtree.
pub const HAS_NEVER_EXPIRES: FeatureLevel = FeatureLevel(4);

/// A key may name a writer and the number of its message.
pub const HAS_SEQUENCES: FeatureLevel = FeatureLevel(4);

/// A node may delay the will of a client that it redirects.
pub const DELAYS_WILLS: FeatureLevel = FeatureLevel(4);

/// `_local` documents have a [kind](crate::sync::LocalKind).
pub const HAS_LOCAL_KINDS: FeatureLevel = FeatureLevel(4);

/// The definition of a view may name a database.
pub const HAS_DATABASE_VIEWS: FeatureLevel = FeatureLevel(4);

/// An issuer may name its claims and the URL of its keys, and the leader may store the keys that it has fetched.
pub const HAS_PROVIDERS: FeatureLevel = FeatureLevel(4);

/// A user may have the name and the password hash that it had at another broker, and a node may replace that hash.
pub const HAS_IMPORTED_USERS: FeatureLevel = FeatureLevel(4);

/// The state contains histories, and the setting of presence.
pub const HAS_HISTORY: FeatureLevel = FeatureLevel(4);

/// The state contains the [index of names](crate::keyspace::name).
pub const HAS_NAMES: FeatureLevel = FeatureLevel(5);

/// Apply counts its work, and leaves what exceeds [`ENTRY_WORK_MAX`](crate::limits::ENTRY_WORK_MAX) to later entries. Commands with a
/// filter may contain the topics that their node has [found](crate::command::Found).
pub const BOUNDS_WORK: FeatureLevel = FeatureLevel(5);

/// Log time can be [set back](crate::command::Item::ResetTime), so stored times may be in the future.
pub const RESETS_TIME: FeatureLevel = FeatureLevel(5);

/// A `Disconnect` may contain its [cause](crate::cause), and presence shows causes and takeovers.
pub const HAS_CAUSES: FeatureLevel = FeatureLevel(5);

/// Changes of topics with a history contain their user.
pub const STORES_USERS: FeatureLevel = FeatureLevel(5);

/// A role may have [limits](crate::security::Limits).
pub const HAS_ROLE_LIMITS: FeatureLevel = FeatureLevel(5);

/// A [`Kick`](crate::command::Kick) may name the connection that it expects.
pub const HAS_CONDITIONAL_KICKS: FeatureLevel = FeatureLevel(5);

/// Groups count the deliveries of returned messages, and may have a [policy](crate::command::GroupPolicy).
pub const HAS_GROUP_POLICIES: FeatureLevel = FeatureLevel(5);

/// The state contains sinks, and stores the messages that they have not sent.
pub const HAS_SINKS: FeatureLevel = FeatureLevel(5);

/// The tombstone and the stored message of an expiry contain the time at which the value expired.
pub const MARKS_EXPIRIES: FeatureLevel = FeatureLevel(6);

/// Sinks, groups and persistent sessions have [counters](crate::delivery_outcome), and a `Progress` names the messages that were not delivered.
pub const COUNTS_MESSAGES: FeatureLevel = FeatureLevel(6);

/// A member of a group may report a failed delivery, and return messages that it has not sent. Its orderly end is no failure.
pub const HAS_VERDICTS: FeatureLevel = FeatureLevel(6);

/// A group with a policy outlives its last member.
pub const HAS_IDLE_GROUPS: FeatureLevel = FeatureLevel(6);

/// A message may be stored for some sinks alone: one of QoS 0, or a late write. Expired values are stored too, and a sink keeps its
/// former filters for the messages that wait.
pub const ADDRESSES_SINKS: FeatureLevel = FeatureLevel(6);

/// Sinks write dead letters. A dead letter names its cause, and can be sent again.
pub const RETRIES_LETTERS: FeatureLevel = FeatureLevel(6);

/// A transaction's deletes by filter reach their limits, or it is refused.
pub const DELETES_WHOLE: FeatureLevel = FeatureLevel(6);

/// An issuer may have a service that checks passwords.
pub const HAS_LOGIN_SERVICES: FeatureLevel = FeatureLevel(6);

/// When the store of messages is full, the user whose sessions wait for most gives way.
pub const SHARES_BACKLOGS: FeatureLevel = FeatureLevel(6);

/// An idempotency key names its user, and users with few receipts get more while others are refused.
pub const SHARES_RECEIPTS: FeatureLevel = FeatureLevel(6);

/// A user may belong to a [tenant](crate::tenant).
pub const HAS_TENANTS: FeatureLevel = FeatureLevel(6);

/// The policy of a group may be for one filter. A group names the party that has begun it, and keeps its dead letters from the
/// members of other groups with its name.
pub const SCOPES_POLICIES: FeatureLevel = FeatureLevel(6);

/// The [publisher](crate::publisher) of a message names its user.
pub const SIGNS_MESSAGES: FeatureLevel = FeatureLevel(6);

/// A role may limit subscriptions, groups, and the rates of CONNECT and SUBSCRIBE.
pub const LIMITS_SUBSCRIPTIONS: FeatureLevel = FeatureLevel(6);

/// Users with few tokens get more while others are refused.
pub const SHARES_TOKENS: FeatureLevel = FeatureLevel(6);

/// The leader may drop the messages that a session or a group does not acknowledge.
pub const SHEDS_UNACKNOWLEDGED: FeatureLevel = FeatureLevel(6);

/// A subtree may have a [quota](crate::command::Quota).
pub const HAS_QUOTAS: FeatureLevel = FeatureLevel(6);

/// The filter of a view may begin with an [ordinary root](crate::topic::OrdinaryRoots).
pub const INDEXES_ROOTS: FeatureLevel = FeatureLevel(6);

/// Messages may be kept by [rules](crate::keep).
pub const HAS_KEEPS: FeatureLevel = FeatureLevel(6);

/// A sink may publish to another broker, and a source subscribe there.
pub const HAS_LINKS: FeatureLevel = FeatureLevel(6);

/// A rule may deny to join shared subscriptions.
pub const DENIES_JOINING: FeatureLevel = FeatureLevel(6);

/// An issuer may state whether the text of a claim lists several roles.
pub const SPLITS_ROLES: FeatureLevel = FeatureLevel(6);

/// A patch can make the first value of its topic.
pub const PATCHES_CREATE: FeatureLevel = FeatureLevel(6);

/// The topic of presence can depend on the user, and connections of the libraries have none.
pub const PLACES_PRESENCE: FeatureLevel = FeatureLevel(6);

/// A large history stores its versions in partitions.
pub const PARTITIONS_HISTORIES: FeatureLevel = FeatureLevel(6);

/// The same text of a sink, a policy or a sync job has another [meaning](crate::meaning) than at lower levels.
pub const CHANGES_MEANINGS: FeatureLevel = FeatureLevel(6);

/// The report of a sink names its messages, and apply counts those among them that retention has dropped as rescued.
pub const RESCUES_FOR_SINKS: FeatureLevel = FeatureLevel(7);

/// An event may be marked as one that a `deny` of its publisher excludes from being kept under its topic.
pub const DENIES_KEEPING: FeatureLevel = FeatureLevel(7);

/// A generated password has a fast hash.
pub const HAS_GENERATED_PASSWORDS: FeatureLevel = FeatureLevel(7);

/// A user has the hashes of passwords that were replaced.
pub const HAS_FORMER_PASSWORDS: FeatureLevel = FeatureLevel(7);

/// The state names the login service that checks the passwords of user names without a prefix.
pub const HAS_DEFAULT_LOGIN_SERVICE: FeatureLevel = FeatureLevel(7);

/// A tenant can be suspended and removed, and a user that moves to another tenant loses its tokens.
pub const MANAGES_TENANTS: FeatureLevel = FeatureLevel(7);

/// Values can be erased from a history any number of times.
pub const ERASES_WITHOUT_LIMIT: FeatureLevel = FeatureLevel(7);

/// Sinks, policies and sync jobs are marked with their [meaning](crate::meaning).
pub const MARKS_MEANINGS: FeatureLevel = FeatureLevel(7);

/// A link can have a will, a keep-alive and ALPN. Earlier versions cannot read these settings.
pub const HAS_LINK_WILLS: FeatureLevel = FeatureLevel(7);

/// A value that a keep rule has written is marked, and can be withdrawn. A rule may delete a copy with its original.
pub const MARKS_KEPT_VALUES: FeatureLevel = FeatureLevel(7);

/// Rules, sinks and groups count the messages of QoS 0 that the log could not take.
pub const COUNTS_UNSTORED: FeatureLevel = FeatureLevel(7);

/// A source records fingerprints of the retained messages that it has received, and its tombstones name it. A sink may have
/// `resend_values`.
pub const CONVERGES_LINKS: FeatureLevel = FeatureLevel(7);

/// Links tell copies of a data directory apart: sinks have epochs, sources have fingerprints of deliveries, and marks name their link.
pub const TELLS_COPIES_APART: FeatureLevel = FeatureLevel(7);

/// A cluster may have more than 64 histories. A trim changes only some of them, and only some write to partitions.
pub const HAS_MANY_HISTORIES: FeatureLevel = FeatureLevel(7);

/// The level from which the condition of a view can have `in`, `[?…]` and further functions, and a cursor of objects carries its query.
pub const EXTENDS_QUERIES: FeatureLevel = FeatureLevel(7);

/// The state contains alerts, and the leader marks the end of an outage.
pub const HAS_ALERTS: FeatureLevel = FeatureLevel(7);

/// A node sends a message of QoS 1 to a persistent session before the state records it.
pub const SENDS_UNRECORDED: FeatureLevel = FeatureLevel(7);

/// During a handover, an ordered group assigns the messages of keys that no other member has.
pub const HANDS_OVER_BY_KEY: FeatureLevel = FeatureLevel(7);

/// A batch may have more than 256 commands.
pub const HAS_LARGE_BATCHES: FeatureLevel = FeatureLevel(7);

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
