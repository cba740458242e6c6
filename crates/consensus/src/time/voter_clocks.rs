//! The time on which the machines of the voters agree.
//!
//! Every node reads the clocks of the others, so a new leader has their readings already. A reading counts from the arrival of its
//! answer, and so is never ahead of its clock. That of a silent voter runs on: it still outvotes a wrong clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_core::planted::{Bug, planted};
use banyan_runtime::clock::Clock;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{CLOCKS_APART_MAX_US, NOISE_US, Reading};
use crate::replica::ClusterMember;
use crate::types::NodeId;

/// A member whose readings are further apart than this was absent.
const ABSENCE_MIN: Duration = Duration::from_secs(3);

/// The time according to the voters, microseconds since the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VoterTime {
    /// The clocks of a majority agree on it.
    Agreed(u64),
    /// No majority agrees, and this is the earliest clock.
    AtLeast(u64),
    /// The clocks of a majority were not read yet.
    Unknown,
}

impl VoterTime {
    /// Compares the clocks that were read, of `voter_count` voters. `own_us` is this node's, which needs no measurement.
    fn of(mut times_us: Vec<u64>, voter_count: usize, own_us: u64) -> Self {
        let quorum = voter_count / 2 + 1;
        times_us.sort_unstable();
        // The latest time that a majority has reached. Every majority that agrees contains this clock.
        let Some(&reached_us) = times_us.iter().nth_back(quorum - 1) else {
            return Self::Unknown;
        };
        let agrees = |majority: &[u64]| majority[quorum - 1] - majority[0] <= CLOCKS_APART_MAX_US;
        match times_us.windows(quorum).any(agrees) {
            true if own_us.abs_diff(reached_us) <= NOISE_US => Self::Agreed(own_us),
            true => Self::Agreed(reached_us),
            false => Self::AtLeast(times_us[0]),
        }
    }

    pub(crate) const fn agreed_us(self) -> Option<u64> {
        match self {
            Self::Agreed(time_us) => Some(time_us),
            Self::AtLeast(_) | Self::Unknown => None,
        }
    }
}

/// This node's clock, and the latest reading of each other member's.
pub(crate) struct VoterClocks {
    node_id: NodeId,
    own: Arc<dyn Clock>,
    members: watch::Receiver<Arc<[ClusterMember]>>,
    readings: Mutex<BTreeMap<NodeId, Reading>>,
    has_returned: AtomicBool,
}

impl VoterClocks {
    pub(crate) fn new(node_id: NodeId, own: Arc<dyn Clock>, members: watch::Receiver<Arc<[ClusterMember]>>) -> Self {
        Self {
            node_id,
            own,
            members,
            readings: Mutex::default(),
            has_returned: AtomicBool::new(false),
        }
    }

    pub(super) fn record(&self, node_id: NodeId, time_us: u64) {
        let former = self.readings.lock().insert(node_id, Reading::new(time_us));
        let was_absent = former.is_some_and(|former| former.at.elapsed() > ABSENCE_MIN);
        self.has_returned.fetch_or(was_absent, Ordering::Relaxed);
    }

    /// Whether an absent member has answered since the last call. If its machine was suspended, its estimate of log time is behind.
    pub(crate) fn take_has_returned(&self) -> bool {
        self.has_returned.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn time(&self) -> VoterTime {
        let (own_us, now) = (self.own.now_us(), Instant::now());
        if planted(Bug::LeaderClock) {
            return VoterTime::Agreed(own_us);
        }
        let (members, readings) = (self.members.borrow(), self.readings.lock());
        let voters = members.iter().filter(|member| member.voter);
        let times_us = voters.clone().filter_map(|voter| match voter.node_id == self.node_id {
            true => Some(own_us),
            false => Some(readings.get(&voter.node_id)?.time_at(now)),
        });
        VoterTime::of(times_us.collect(), voters.count(), own_us)
    }
}

#[cfg(test)]
mod tests {
    use super::VoterTime::{Agreed, AtLeast, Unknown};
    use super::*;

    const S: u64 = 1_000_000;

    /// The first clock is this node's.
    fn time(seconds: &[u64], voter_count: usize) -> VoterTime {
        VoterTime::of(
            seconds.iter().map(|time| time * S).collect(),
            voter_count,
            seconds[0] * S,
        )
    }

    #[test]
    fn a_majority_outvotes_this_node() {
        assert_eq!(time(&[7_200, 100, 102], 3), Agreed(102 * S));
        assert_eq!(time(&[1, 100, 102], 3), Agreed(100 * S));
        assert_eq!(time(&[7_200, 7_200, 100, 100, 100], 5), Agreed(100 * S));
        assert_eq!(time(&[101, 100], 3), Agreed(101 * S));
        assert_eq!(time(&[7_200], 1), Agreed(7_200 * S));
    }

    #[test]
    fn without_a_majority_the_earliest_clock_counts() {
        assert_eq!(time(&[7_200, 100], 3), AtLeast(100 * S));
        assert_eq!(time(&[7_200, 9_000, 100], 3), AtLeast(100 * S));
        assert_eq!(time(&[7_200, 7_200, 100, 100], 4), AtLeast(100 * S));
        assert_eq!(time(&[7_200, 7_200], 5), Unknown);
    }
}
