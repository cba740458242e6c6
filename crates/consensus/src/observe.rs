//! Counters and status of a replica.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use banyan_runtime::metrics::Histogram;
use banyan_storage::log::{LogCounters, LogTimes};
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::SerdeInstant;

use crate::apply::slow::SlowEntries;
use crate::replica::{Leadership, LogProgress, Replica};
use crate::types::{LogId, NodeId};

/// Counters that the parts of a replica update.
#[derive(Debug, Default)]
pub struct ReplicaCounts {
    /// Log entries, applied one at a time.
    pub apply: Histogram,
    /// Those of them that were slow.
    pub slow_entries: SlowEntries,
    /// Time for which this node, as the leader, has paused writes for compaction, microseconds.
    pub write_pause_us: AtomicU64,
    /// Checkpoints, from the frozen layer to the synced store.
    pub checkpoint: Histogram,
    /// Snapshots of the leader that replaced this node's state.
    pub snapshots_installed: AtomicU64,
    /// Snapshots that this node has sent completely, as leader.
    pub snapshots_sent: AtomicU64,
    /// Sum of all increases of the term: elections, including failed ones.
    pub elections: AtomicU64,
    /// Number of changes from one leader to another.
    pub leader_changes: AtomicU64,
    /// Time that readers waited for the read index; many share one round.
    pub read_index: Histogram,
}

impl ReplicaCounts {
    /// Counts the change of leadership from `former` to `now`; `last_leader` is the most recent known leader.
    pub(crate) fn on_leadership(&self, former: Leadership, now: Leadership, last_leader: &mut Option<NodeId>) {
        let risen = now.term.saturating_sub(former.term);
        self.elections.fetch_add(risen, Ordering::Relaxed);
        if now.leader.is_some() && now.leader != *last_leader {
            if last_leader.is_some() {
                self.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            *last_leader = now.leader;
        }
    }
}

/// A follower, as its leader sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follower {
    /// Its id.
    pub node_id: NodeId,
    /// Entries of the leader's log that the follower has not confirmed.
    pub lag_entries: u64,
    /// Time since its last response; `None` if there was none.
    pub silent_for: Option<Duration>,
}

/// Status of a replica.
#[derive(Debug, Clone)]
pub struct Observation {
    /// The current leader and term.
    pub leadership: Leadership,
    /// Progress of log, state and snapshot.
    pub progress: LogProgress,
    /// Number of members with a vote.
    pub voters: usize,
    /// Number of members without a vote.
    pub learners: usize,
    /// The other members, if this node leads.
    pub followers: Vec<Follower>,
    /// The round trip to each reachable member, whether this node leads or not.
    pub round_trips: Vec<(NodeId, Duration)>,
    /// Counters of the log.
    pub log: LogCounters,
    /// Durations of the log's operations.
    pub log_times: LogTimes,
    /// Bytes of the log's records.
    pub log_bytes: u64,
    /// Bytes of changes that are not in a checkpoint yet.
    pub layer_bytes: usize,
    /// Bytes of recent changes that are held for the dispatcher.
    pub ring_bytes: usize,
}

impl Replica {
    /// The counters of this replica.
    #[must_use]
    pub fn counts(&self) -> &ReplicaCounts {
        &self.shared.counts
    }

    /// The current status.
    #[must_use]
    pub fn observe(&self) -> Observation {
        let members = self.members();
        let layer_bytes = self.shared.state.active_bytes();
        let voters = members.iter().filter(|member| member.voter).count();
        let learners = members.len() - voters;
        Observation {
            leadership: self.leadership(),
            progress: self.progress(),
            voters,
            learners,
            followers: self.followers(),
            round_trips: members
                .iter()
                .filter(|member| member.node_id != self.node_id())
                .filter_map(|member| Some((member.node_id, self.peers.round_trip(member.node_id)?)))
                .collect(),
            log: self.log().counters(),
            log_times: self.log().times(),
            log_bytes: self.log().bytes(),
            layer_bytes,
            ring_bytes: self.ring().bytes(),
        }
    }

    /// The other members as this node sees them, if it leads.
    fn followers(&self) -> Vec<Follower> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let Some(replication) = metrics.replication.as_ref() else {
            return Vec::new();
        };
        let last = metrics.last_log_index.unwrap_or(0);
        let silent_for = |node_id| {
            let answered = metrics.heartbeat.as_ref()?.get(node_id)?.as_ref()?;
            Some(SerdeInstant::into_inner(*answered).elapsed())
        };
        replication
            .iter()
            .filter(|(node_id, _)| **node_id != metrics.id)
            .map(|(node_id, held)| Follower {
                node_id: *node_id,
                lag_entries: last.saturating_sub(held.as_ref().map_or(0, LogId::index)),
                silent_for: silent_for(node_id),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_that_fails_is_one_and_a_leader_that_returns_is_no_other() {
        let counts = ReplicaCounts::default();
        let told = |term, leader| Leadership { term, leader };
        let seen = [
            told(0, None),
            told(1, Some(1)),
            told(2, None),
            told(3, Some(1)),
            told(4, Some(2)),
        ];
        let mut last_leader = None;
        for pair in seen.windows(2) {
            counts.on_leadership(pair[0], pair[1], &mut last_leader);
        }
        assert_eq!(counts.elections.load(Ordering::Relaxed), 4);
        assert_eq!(counts.leader_changes.load(Ordering::Relaxed), 1);
    }
}
