//! The observable state of nodes and their disks at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use banyan_core::security::Directory;
use banyan_core::state::TombstoneBounds;
use bytes::Bytes;

use super::{ObservedValue, Time};

/// A log id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogIdSeen {
    /// Term of the leader that appended the entry.
    pub term: u64,
    /// The leader that appended the entry.
    pub leader: u64,
    /// Log index.
    pub index: u64,
}

/// Formats the id as `term-leader-index`.
impl fmt::Display for LogIdSeen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.term, self.leader, self.index)
    }
}

/// The observable state of a node at one moment: in the simulator read from its server between two steps, for a real
/// process from `GET /v1/cluster`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeObservation {
    /// Time of the observation.
    pub at: Time,
    /// The node.
    pub node: u64,
    /// Number of restarts so far.
    pub life: u32,
    /// Its term.
    pub term: u64,
    /// The node's vote in that term.
    pub vote_for: Option<u64>,
    /// The leader, according to this node.
    pub leader: Option<u64>,
    /// Whether the node considers itself the leader.
    pub is_leader: bool,
    /// The last entry of its log; the zero id before the first.
    pub last_log: LogIdSeen,
    /// The last entry that the node knows to be committed.
    pub committed: Option<LogIdSeen>,
    /// The last applied entry.
    pub applied: Option<LogIdSeen>,
    /// The last entry of its snapshot or checkpoint.
    pub snapshot: Option<LogIdSeen>,
    /// The last purged entry.
    pub purged: Option<LogIdSeen>,
    /// Revision of its state.
    pub revision: u64,
    /// Revision of its state when it started; 0 if it is not available.
    pub opened_revision: u64,
    /// Digest of its state at `applied`.
    pub digest: u128,
    /// Digest of topics, tombstones and origins alone; `None` if it is not available.
    pub topics_digest: Option<u128>,
    /// The last membership in its log; `None` if there is none or it is not available.
    pub membership: Option<MembershipSeen>,
    /// The rules that the node has applied; `None` if they are not available.
    pub rules: Option<RulesSeen>,
    /// Its clock and its log time; `None` if they are not available.
    pub times: Option<TimesSeen>,
    /// Sizes that must stay bounded, by name: tasks, queues, buffers. Empty if not available.
    pub gauges: BTreeMap<&'static str, u64>,
}

/// How far the times of a node are ahead of the correct one, microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimesSeen {
    /// The clock of its machine.
    pub machine_us: i64,
    /// Its estimate of log time.
    pub log_us: i64,
}

/// The users, roles and tokens of a node. Two are equal if they have the same revision.
#[derive(Debug, Clone)]
pub struct RulesSeen(pub Arc<Directory>);

impl PartialEq for RulesSeen {
    fn eq(&self, other: &Self) -> bool {
        self.0.revision() == other.0.revision()
    }
}

impl Eq for RulesSeen {}

impl NodeObservation {
    /// Whether the node leads under its own leader id. A node may consider itself the leader slightly longer than its
    /// vote is valid.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.is_leader && self.vote_for.is_none_or(|voted| voted == self.node)
    }
}

/// The log that a node would recover if it crashed at this moment and lost all unsynced data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DurableLog {
    /// The node, running or not.
    pub node: u64,
    /// The last purged entry: entries up to here are in a synced checkpoint.
    pub purged: Option<LogIdSeen>,
    /// Ids of the synced entries, ascending and consecutive. Entries at or below the lowest committed index of earlier
    /// observations may be missing; they count as durable.
    pub entries: Vec<LogIdSeen>,
}

/// The contents of a snapshot or checkpoint, read from a copy of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSeen {
    /// The node that created it.
    pub node: u64,
    /// Its last entry.
    pub id: LogIdSeen,
    /// Digest from a full scan of its contents.
    pub digest: u128,
    /// Digest of topics, tombstones and origins alone.
    pub topics_digest: u128,
}

/// One moment of the run.
#[derive(Debug, Clone, Copy)]
pub struct Observation<'a> {
    /// Time of the observation.
    pub at: Time,
    /// The running nodes.
    pub nodes: &'a [NodeObservation],
    /// The durable logs of all nodes if they were read at this moment, otherwise empty. They must be from the same
    /// moment as `nodes`.
    pub disks: &'a [DurableLog],
    /// Snapshots created since the last observation, if they were read.
    pub snapshots: &'a [SnapshotSeen],
    /// All memberships that any node has had in effect, in the order of the log. An index may have several until it
    /// is committed.
    pub memberships: &'a [MembershipSeen],
}

/// The members of the cluster at one position of the log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MembershipSeen {
    /// Index of its entry.
    pub index: u64,
    /// The voters. There are two sets during a joint configuration, and a quorum needs a majority of each.
    pub voters: Vec<BTreeSet<u64>>,
    /// Nodes that receive the log but do not vote.
    pub learners: BTreeSet<u64>,
}

impl MembershipSeen {
    /// The initial membership of a cluster.
    #[must_use]
    pub fn initial(voters: impl IntoIterator<Item = u64>) -> Self {
        Self {
            index: 0,
            voters: vec![voters.into_iter().collect()],
            learners: BTreeSet::new(),
        }
    }

    /// Whether this is a joint configuration.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        self.voters.len() > 1
    }

    /// Whether `node` has a vote.
    #[must_use]
    pub fn has_vote(&self, node: u64) -> bool {
        self.voters.iter().any(|voters| voters.contains(&node))
    }

    /// Whether `nodes` contain a majority of each set of voters.
    #[must_use]
    pub fn is_quorum(&self, nodes: &BTreeSet<u64>) -> bool {
        let majority = |voters: &BTreeSet<u64>| voters.intersection(nodes).count() > voters.len() / 2;
        !self.voters.is_empty() && self.voters.iter().all(majority)
    }

    /// The membership after the second set of voters has replaced the first.
    #[must_use]
    pub fn settled(&self) -> Self {
        Self {
            voters: self.voters.last().cloned().into_iter().collect(),
            ..self.clone()
        }
    }

    /// All members, voters or not.
    #[must_use]
    pub fn members(&self) -> BTreeSet<u64> {
        self.voters.iter().flatten().chain(&self.learners).copied().collect()
    }
}

/// Formats the membership as `{1, 2, 3}`, `{1, 2, 3} to {1, 2, 4}`, or `{1, 2, 3} and learners {4}`.
impl fmt::Display for MembershipSeen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let voters: Vec<_> = self.voters.iter().map(|voters| format!("{voters:?}")).collect();
        write!(f, "{}", voters.join(" to "))?;
        match self.learners.is_empty() {
            true => Ok(()),
            false => write!(f, " and learners {:?}", self.learners),
        }
    }
}

/// The memberships of `all` that may have committed the entry at `index`: the last one up to that index, and all later
/// ones.
#[must_use]
pub fn in_effect_from(all: &[MembershipSeen], index: u64) -> &[MembershipSeen] {
    let later = all.partition_point(|membership| membership.index <= index);
    let at = all[..later].last().map_or(0, |last| last.index);
    &all[all.partition_point(|membership| membership.index < at)..]
}

/// An entry of the committed log, as observed in the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedEntry {
    /// Log index.
    pub index: u64,
    /// Log id.
    pub id: LogIdSeen,
    /// The entry's bytes; `None` for blank and membership entries.
    pub payload: Option<Bytes>,
    /// The membership that the entry contains.
    pub membership: Option<MembershipSeen>,
}

/// The committed log by index. The observer fills it from the entries that nodes have applied.
pub type CommittedLog = BTreeMap<u64, CommittedEntry>;

/// The state of a node at the end of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinalState {
    /// The node.
    pub node: u64,
    /// The last applied entry.
    pub applied: Option<LogIdSeen>,
    /// Revision of its state.
    pub revision: u64,
    /// The digest that the node maintained while applying.
    pub digest: u128,
    /// Digest of topics, tombstones and origins alone; `None` if it is not available.
    pub topics_digest: Option<u128>,
    /// The digest from a full scan; `None` if the scan was not possible.
    pub scanned_digest: Option<u128>,
    /// Topics that hold a value; `None` if they could not be read.
    pub topics: Option<BTreeMap<String, ObservedValue>>,
}

/// Parameters of the run that checks need.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RunSettings {
    /// The initial voters.
    pub voters: Vec<u64>,
    /// The nodes that run and reach each other after healing. Empty if there was no healing.
    pub core: Vec<u64>,
    /// Time at which faults stopped; `None` if there was no healing.
    pub healed_at: Option<Time>,
    /// Time at which the core's disks completed the last write that began while they were slow; not before the healing.
    pub disks_healed_at: Option<Time>,
    /// Retention bounds of tombstones.
    pub tombstone_bounds: TombstoneBounds,
    /// Whether no fault is injected into nodes or network.
    pub is_calm: bool,
    /// Whether the cluster began with a restored state without topics.
    pub begins_restored: bool,
    /// Longest election timeout, microseconds.
    pub election_timeout_us: u64,
    /// Longest timeout of a client request, microseconds.
    pub client_timeout_us: u64,
    /// Whether to also search for a linearization of every topic from client operations alone, without the log.
    pub black_box: bool,
}
