//! I-66: with a majority of right clocks, nothing expires early, and log time returns to within seconds.
//!
//! Everything expires by log time, which the model checks. So nothing expires early if log time is never ahead.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Finished, Invariant, MembershipSeen, Observation, Time, TimesSeen, Violation};

const ID: &str = "I-66";

/// A clock that is further ahead is wrong. The fault C1 stays within this.
const MACHINE_LEAD_MAX_US: i64 = 6_000_000;
/// Clocks within this of the correct time agree with each other.
const MACHINE_ERROR_MAX_US: i64 = 2_000_000;
/// Greatest error of log time.
const LOG_ERROR_MAX_US: i64 = 8_000_000;
/// Time after the healing within which log time must have caught up.
const RETURN_US: Time = 10_000_000;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct RightTime {
    /// Nodes whose clock has been ahead. Others keep the last reading of a node that they cannot reach.
    were_ahead: BTreeSet<u64>,
    /// These nodes were a majority of some voters, so log time may be ahead for the rest of the run.
    is_outvoted: bool,
    latest: BTreeMap<u64, TimesSeen>,
    membership: MembershipSeen,
}

impl Invariant for RightTime {
    fn id(&self) -> &'static str {
        ID
    }

    fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        self.latest = observation
            .nodes
            .iter()
            .filter_map(|node| Some((node.node, node.times?)))
            .collect();
        let ahead = self
            .latest
            .iter()
            .filter(|(_, times)| times.machine_us > MACHINE_LEAD_MAX_US);
        self.were_ahead.extend(ahead.map(|(node, _)| node));
        let mut voters = observation.memberships.iter().flat_map(|membership| &membership.voters);
        self.is_outvoted |= voters.any(|voters| voters.intersection(&self.were_ahead).count() > voters.len() / 2);
        self.membership = observation.memberships.last().cloned().unwrap_or_default();
        self.refuse(observation.at, |_, times| {
            times.log_us > LOG_ERROR_MAX_US && !self.is_outvoted
        })
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let settings = finished.settings;
        self.latest.retain(|node, _| settings.core.contains(node));
        let right = self
            .latest
            .iter()
            .filter(|(_, times)| times.machine_us.abs() <= MACHINE_ERROR_MAX_US);
        let is_due = self.membership.is_quorum(&right.map(|(node, _)| *node).collect())
            && settings.healed_at.is_some_and(|at| finished.at >= at + RETURN_US);
        self.refuse(finished.at, |node, times| {
            is_due && self.membership.has_vote(node) && times.log_us < -LOG_ERROR_MAX_US
        })
    }
}

impl RightTime {
    fn refuse(&self, at: Time, is_wrong: impl Fn(u64, TimesSeen) -> bool) -> Result<(), Violation> {
        match self.latest.iter().find(|(node, times)| is_wrong(**node, **times)) {
            None => Ok(()),
            Some((node, times)) => Err(Violation {
                invariant: ID,
                at,
                message: format!(
                    "log time at node {node} is off by {:+} s, although most voters have right clocks",
                    times.log_us / 1_000_000
                ),
            }),
        }
    }
}
