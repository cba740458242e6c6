//! Timings of consensus that fit the distance between the members.
//!
//! A node measures the round trip to as many voters as make a quorum with it, and slows its [clock](super::clock) down
//! until the configured timings allow three times as much. Within a building that changes nothing. Settings chosen by
//! an operator are not changed; an alarm reports if they are too short.
//!
//! A slowed leader still sends heartbeats at the configured interval: followers close to a quorum run on faster clocks
//! than a distant leader, and would replace it otherwise.

use std::sync::Arc;
use std::time::Duration;

use banyan_peer::Peers;
use openraft::Raft;
use tokio::sync::watch;

use super::clock::{RaftClock, Stretch};
use crate::apply::state_machine::StateMachine;
use crate::replica::{ClusterMember, Replica};
use crate::types::{NodeId, TypeConfig};

/// The timings allow round trips of this many times the measured one.
const MARGIN: u32 = 3;
/// Enough for a round trip of half a second with the default timings. The limit exists because failover takes longer by
/// the same factor.
const STRETCH_MAX: Stretch = Stretch::times(12);

/// The timings that consensus is configured with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timings {
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// Shortest time from the end of the lease to an election; also the time limit of a vote.
    pub election_min: Duration,
    /// Longest such time, and the lease.
    pub election_max: Duration,
    /// An operator has chosen the timings; they are not adapted.
    pub are_fixed: bool,
}

impl Timings {
    /// The longest round trip to a quorum that they allow.
    ///
    /// A leader keeps its lease if the response to a heartbeat arrives before the lease of the previous heartbeat ends.
    /// It waits for one response before it sends the next heartbeat, and its timer may be late by a fifth of the interval.
    #[must_use]
    pub fn round_trip_max(&self) -> Duration {
        let by_lease = self.election_max.saturating_sub(self.heartbeat * 6 / 5) / 2;
        // openraft's requests end after three quarters of the time that it grants.
        let by_votes = self.election_min * 3 / 4;
        by_lease.min(by_votes)
    }

    /// How long a leader whose lease has ended sends no heartbeats: otherwise followers that still receive them would prevent the election of
    /// another leader. openraft requires at least the lease and the longest timeout.
    #[must_use]
    pub fn silence(&self) -> Duration {
        2 * self.election_max
    }

    /// The stretch that a round trip of `round_trip` to a quorum requires.
    #[must_use]
    pub fn stretch_for(&self, round_trip: Duration) -> Stretch {
        if self.are_fixed {
            return Stretch::NONE;
        }
        Stretch::of(round_trip * MARGIN, self.round_trip_max(), STRETCH_MAX)
    }
}

/// The round trip to a quorum and what the timings allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Distance {
    /// The round trip to as many voters as make a quorum with this node.
    pub round_trip: Duration,
    /// The longest that the timings allow.
    pub round_trip_max: Duration,
}

/// The round trip to as many of the other voters as make a quorum with this node, of `voter_count` in all; to all
/// reachable voters, if those are too few. `None` if none is reachable.
fn quorum_round_trip(mut round_trips: Vec<Duration>, voter_count: usize) -> Option<Duration> {
    round_trips.sort_unstable();
    let last_needed = (voter_count / 2).checked_sub(1)?;
    round_trips.get(last_needed).or(round_trips.last()).copied()
}

fn measure(node_id: NodeId, members: &[ClusterMember], peers: &Peers) -> Option<Duration> {
    let voters = members.iter().filter(|member| member.voter);
    let others = voters.clone().filter(|member| member.node_id != node_id);
    let round_trips = others.filter_map(|member| peers.round_trip(member.node_id)).collect();
    quorum_round_trip(round_trips, voters.count())
}

impl Replica {
    /// The round trip to a quorum; `None` if no other voter is reachable or exists.
    #[must_use]
    pub fn distance(&self) -> Option<Distance> {
        Some(Distance {
            round_trip: measure(self.node_id(), &self.members(), &self.peers)?,
            round_trip_max: self.clock.stretch().lengthen(self.timings.round_trip_max()),
        })
    }

    /// `duration`, stretched like the timings of consensus: for time limits that depend on an election or a quorum.
    #[must_use]
    pub fn stretched(&self, duration: Duration) -> Duration {
        self.clock.stretch().lengthen(duration)
    }
}

/// Adapts the timings of one `Raft` to the round trip.
pub(crate) struct TimingsKeeper {
    pub(crate) node_id: NodeId,
    pub(crate) timings: Timings,
    pub(crate) raft: Raft<TypeConfig, StateMachine>,
    pub(crate) clock: Arc<RaftClock>,
    pub(crate) peers: Peers,
    pub(crate) members: watch::Receiver<Arc<[ClusterMember]>>,
}

impl TimingsKeeper {
    /// Runs until consensus stops.
    pub(crate) async fn run(self) {
        // The sender of the members lives as long as consensus.
        while self.members.has_changed().is_ok() {
            self.adapt();
            let is_slowed = self.clock.stretch() > Stretch::NONE;
            if is_slowed && self.raft.as_leader().is_ok() && self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
            tokio::time::sleep(self.timings.heartbeat).await;
        }
    }

    fn adapt(&self) {
        let Some(round_trip) = measure(self.node_id, &self.members.borrow(), &self.peers) else {
            return;
        };
        let wanted = self.timings.stretch_for(round_trip);
        if !wanted.should_replace(self.clock.stretch()) {
            return;
        }
        tracing::info!(
            round_trip_ms = round_trip.as_millis() as u64,
            stretch = %wanted,
            "election timeouts adjusted to the network latency"
        );
        self.clock.set_stretch(wanted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const DEFAULTS: Timings = Timings {
        heartbeat: Duration::from_millis(100),
        election_min: Duration::from_millis(200),
        election_max: Duration::from_millis(400),
        are_fixed: false,
    };

    #[test]
    fn near_members_keep_the_configured_timings_and_distant_ones_get_a_margin() {
        assert_eq!(DEFAULTS.round_trip_max(), 140 * MS);
        assert_eq!(DEFAULTS.stretch_for(40 * MS), Stretch::NONE);
        for round_trip in [90 * MS, 150 * MS, 300 * MS] {
            let allowed = DEFAULTS.stretch_for(round_trip).lengthen(DEFAULTS.round_trip_max());
            assert!(allowed.abs_diff(3 * round_trip) < MS, "{round_trip:?}: {allowed:?}");
        }
        assert_eq!(DEFAULTS.stretch_for(5_000 * MS), STRETCH_MAX);
    }

    #[test]
    fn the_nearest_quorum_counts() {
        let of = |round_trips: &[u32], voter_count| {
            let round_trips = round_trips.iter().map(|ms| *ms * MS).collect();
            quorum_round_trip(round_trips, voter_count).map(|round_trip| round_trip.as_millis())
        };
        assert_eq!(of(&[300, 1], 3), Some(1));
        assert_eq!(of(&[300, 1, 80, 2], 5), Some(2));
        assert_eq!(of(&[300, 80], 5), Some(300), "the near ones are out of reach");
        assert_eq!(of(&[300], 5), Some(300), "no quorum is in reach");
        assert_eq!(of(&[], 3), None);
        assert_eq!(of(&[], 1), None);
    }
}
