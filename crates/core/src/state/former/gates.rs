//! The level from which each rule of apply holds.

use crate::feature::FeatureLevel;

/// The level with this `number`.
pub(in crate::state) const fn level(number: u16) -> FeatureLevel {
    let level = FeatureLevel::new(number).expect("levels begin at 1");
    assert!(
        number <= FeatureLevel::FLOOR.number(),
        "a later level belongs in `feature`"
    );
    level
}

/// From this level on, the log alone determines which waiting messages a shared group receives. At the first level this
/// also depended on the number of stale rows that a replica's checkpoints had left in its index of changes.
pub(in crate::state) const SERVES_GROUPS_ALIKE: FeatureLevel = level(2);

/// An empty retained message or will is delivered as an event if its topic holds no value. At lower levels it is not
/// delivered.
pub(in crate::state) const DELIVERS_EMPTY_RETAINED: FeatureLevel = level(3);

/// The first entry of a restored or recovered cluster moves the revision past those of the former cluster. Such a
/// cluster begins at this level or a higher one.
pub(in crate::state) const RESTARTS_REVISIONS: FeatureLevel = level(3);

/// A change that ends a password or the logins with a certificate takes rights away, and deletes the user's sign-in tokens.
pub(in crate::state) const ENDS_LOGINS: FeatureLevel = level(4);

/// A node sets the number of unacknowledged messages that a member of shared groups may have, and a command assigns as many waiting
/// messages as the members have room for.
pub(in crate::state) const HAS_GROUP_WINDOWS: FeatureLevel = level(4);

/// Each filter has a backlog of the messages that its subscribers wait for, and retention shortens the largest. At lower levels all
/// messages after the oldest cursor are stored, and retention drops the oldest of all.
pub(in crate::state) const HAS_BACKLOGS: FeatureLevel = level(4);

/// The state contains the [index of names](crate::keyspace::name).
pub(in crate::state) const HAS_NAMES: FeatureLevel = level(5);

/// Apply counts its work, and leaves what exceeds [`ENTRY_WORK_MAX`](crate::limits::ENTRY_WORK_MAX) to later entries. Commands with a
/// filter may contain the topics that their node has [found](crate::command::Found).
pub(in crate::state) const BOUNDS_WORK: FeatureLevel = level(5);

/// Log time can be [set back](crate::command::Item::ResetTime), so stored times may be in the future.
pub(in crate::state) const RESETS_TIME: FeatureLevel = level(5);

/// A `Disconnect` may contain its [cause](crate::cause), and presence shows causes and takeovers.
pub(in crate::state) const HAS_CAUSES: FeatureLevel = level(5);

/// Changes of topics with a history contain their user.
pub(in crate::state) const STORES_USERS: FeatureLevel = level(5);

/// Groups count the deliveries of returned messages, and may have a [policy](crate::command::GroupPolicy).
pub(in crate::state) const HAS_GROUP_POLICIES: FeatureLevel = level(5);

/// The tombstone and the stored message of an expiry contain the time at which the value expired.
pub(in crate::state) const MARKS_EXPIRIES: FeatureLevel = level(6);

/// Sinks, groups and persistent sessions have [counters](crate::delivery_outcome), and a `Progress` names the messages that were not delivered.
pub(in crate::state) const COUNTS_MESSAGES: FeatureLevel = level(6);

/// A member of a group may report a failed delivery, and return messages that it has not sent. Its orderly end is no failure.
pub(in crate::state) const HAS_VERDICTS: FeatureLevel = level(6);

/// A group with a policy outlives its last member.
pub(in crate::state) const HAS_IDLE_GROUPS: FeatureLevel = level(6);

/// A message may be stored for some sinks alone: one of QoS 0, or a late write. Expired values are stored too, and a sink keeps its
/// former filters for the messages that wait.
pub(in crate::state) const ADDRESSES_SINKS: FeatureLevel = level(6);

/// Sinks write dead letters. A dead letter names its cause, and can be sent again.
pub(in crate::state) const RETRIES_LETTERS: FeatureLevel = level(6);

/// A transaction's deletes by filter reach their limits, or it is refused.
pub(in crate::state) const DELETES_WHOLE: FeatureLevel = level(6);

/// When the store of messages is full, the user whose sessions wait for most gives way.
pub(in crate::state) const SHARES_BACKLOGS: FeatureLevel = level(6);

/// The policy of a group may be for one filter. A group names the party that has begun it, and keeps its dead letters from the
/// members of other groups with its name.
pub(in crate::state) const SCOPES_POLICIES: FeatureLevel = level(6);

/// The [publisher](crate::publisher) of a message names its user.
pub(in crate::state) const SIGNS_MESSAGES: FeatureLevel = level(6);

/// Users with few tokens get more while others are refused.
pub(in crate::state) const SHARES_TOKENS: FeatureLevel = level(6);

/// The topic of presence can depend on the user, and connections of the libraries have none.
pub(in crate::state) const PLACES_PRESENCE: FeatureLevel = level(6);

/// A large history stores its versions in partitions.
pub(in crate::state) const PARTITIONS_HISTORIES: FeatureLevel = level(6);

/// The same text of a sink, a policy or a sync job has another meaning than at lower levels.
pub(in crate::state) const CHANGES_MEANINGS: FeatureLevel = level(6);

/// The report of a sink names its messages, and apply counts those among them that retention has dropped as rescued.
pub(in crate::state) const RESCUES_FOR_SINKS: FeatureLevel = level(7);

/// An event may be marked as one that a `deny` of its publisher excludes from being kept under its topic.
pub(in crate::state) const DENIES_KEEPING: FeatureLevel = level(7);

/// A user has the hashes of passwords that were replaced.
pub(in crate::state) const HAS_FORMER_PASSWORDS: FeatureLevel = level(7);

/// The state names the login service that checks the passwords of user names without a prefix.
pub(in crate::state) const HAS_DEFAULT_LOGIN_SERVICE: FeatureLevel = level(7);

/// A tenant can be suspended and removed, and a user that moves to another tenant loses its tokens.
pub(in crate::state) const MANAGES_TENANTS: FeatureLevel = level(7);

/// Sinks, policies and sync jobs are marked with the version whose rules apply to them.
pub(in crate::state) const MARKS_MEANINGS: FeatureLevel = level(7);

/// A value that a keep rule has written is marked, and can be withdrawn. A rule may delete a copy with its original.
pub(in crate::state) const MARKS_KEPT_VALUES: FeatureLevel = level(7);

/// A source records fingerprints of the retained messages that it has received, and its tombstones name it. A sink may have
/// `resend_values`.
pub(in crate::state) const CONVERGES_LINKS: FeatureLevel = level(7);

/// Links tell copies of a data directory apart: sinks have epochs, sources have fingerprints of deliveries, and marks name their link.
pub(in crate::state) const TELLS_COPIES_APART: FeatureLevel = level(7);

/// A cluster may have more than 64 histories. A trim changes only some of them, and only some write to partitions.
pub(in crate::state) const HAS_MANY_HISTORIES: FeatureLevel = level(7);

/// A node sends a message of QoS 1 to a persistent session before the state records it.
pub(in crate::state) const SENDS_UNRECORDED: FeatureLevel = level(7);

/// During a handover, an ordered group assigns the messages of keys that no other member has.
pub(in crate::state) const HANDS_OVER_BY_KEY: FeatureLevel = level(7);

/// Maximum number of histories below [`HAS_MANY_HISTORIES`].
pub(in crate::state) const FEW_HISTORIES_MAX: usize = 64;
