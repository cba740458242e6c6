//! What a node without a cluster does, given the answers of the other listed members. Pure functions.

use std::collections::BTreeMap;

use banyan_core::planted::{Bug, planted};
use banyan_service::cluster::members::quorum;
use banyan_settings::InitialMember;
use serde::{Deserialize, Serialize};

use super::record::Founding;

/// A node that waits for its cluster.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    pub(super) node_id: u64,
    /// Identifies its data directory.
    pub(super) nonce: u64,
    /// See [`Founding::plan`].
    pub(super) plan: u64,
    /// The other listed members.
    pub(super) others: Vec<InitialMember>,
    /// Whether its state was restored or recovered. The plan is then the id that clients see.
    pub(super) is_restored: bool,
    /// The incarnation of its origin in its own state: 0 unless that was restored.
    pub(super) incarnation: u64,
    /// The setting `bootstrap_majority`.
    pub(super) accepts_majority: bool,
}

/// The answer of a listed member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    /// No answer, for this reason.
    Silent(String),
    /// It has no cluster.
    Waiting {
        plan: u64,
        nonce: u64,
        /// Always `false`. A node of 0.6 requires the field.
        permits_downgrade: bool,
        /// An unlisted node that has a cluster with this member.
        claimed_by: Option<u64>,
    },
    /// It belongs to a cluster of the candidate's plan.
    Member(Report),
    /// It belongs to a cluster of another plan.
    OtherCluster,
    /// Its cluster has removed the candidate.
    Removed,
}

/// What a member of a cluster reports about the candidate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) founding: Founding,
    /// The incarnation of the candidate's origin in the member's state; 0 if it has none. It grows with every start of a member.
    pub(super) incarnation: u64,
    pub(super) freshness: Freshness,
}

/// Whether a [`Report`] covers all that its cluster has committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Freshness {
    /// The member has caught up with a leader, or its log is empty.
    Current,
    /// The member has data, but no quorum.
    Stale,
}

/// The next step of a candidate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// Ask again.
    Wait(String),
    /// Found the cluster with these data directories.
    Found { founders: BTreeMap<u64, u64> },
    /// Enter the founding of another member.
    Enter(Founding),
    /// Stop: the cluster has had this node with another data directory.
    DataGone,
    /// Stop: the cluster has removed this node.
    Removed,
}

impl Candidate {
    /// Decides on `answers`, one for each of [`others`](Self::others). `claimed_by` is an unlisted node that has a cluster with this one.
    pub(super) fn decide(&self, answers: &[Answer], claimed_by: Option<u64>) -> Decision {
        let reports: Vec<&Report> = answers
            .iter()
            .filter_map(|answer| match answer {
                Answer::Member(report) => Some(report),
                _ => None,
            })
            .collect();
        if answers.contains(&Answer::Removed) {
            return Decision::Removed;
        }
        if reports.iter().any(|report| self.has_lost_data(report)) && !planted(Bug::P20) {
            return Decision::DataGone;
        }
        if let Some(report) = reports.iter().find(|report| self.nonce_in(report).is_some()) {
            return Decision::Enter(report.founding.clone());
        }
        if let Some(claimant) = claimed_by.filter(|_| reports.is_empty()) {
            return Decision::Wait(format!("this node {}", claim(claimant)));
        }
        let answered = self.others.iter().zip(answers);
        let obstacles: Vec<_> = answered
            .filter_map(|(member, answer)| self.obstacle(member, answer, reports.len()))
            .collect();
        if !obstacles.is_empty() {
            return Decision::Wait(obstacles.join("; "));
        }
        match reports.split_first() {
            None => self.decide_founding(answers),
            Some((first, rest)) if rest.iter().all(|other| other.founding.id == first.founding.id) => {
                Decision::Enter(first.founding.clone())
            }
            Some(_) => Decision::Wait(
                "the other members belong to different clusters; keep the one that has your data, and stop the other"
                    .to_owned(),
            ),
        }
    }

    /// The first of `strangers`, nodes that take this one for a member, that prevents a founding. A restored cluster replaces a former one.
    pub(super) fn claimant(&self, strangers: &[u64]) -> Option<u64> {
        let is_unlisted = |node_id: &u64| self.others.iter().all(|member| member.node_id != *node_id);
        strangers
            .iter()
            .copied()
            .find(is_unlisted)
            .filter(|_| !self.is_restored)
    }

    fn nonce_in(&self, report: &Report) -> Option<u64> {
        report.founding.founders.get(&self.node_id).copied()
    }

    fn has_lost_data(&self, report: &Report) -> bool {
        self.nonce_in(report).is_some_and(|nonce| nonce != self.nonce) || report.incarnation > self.incarnation
    }

    fn quorum(&self) -> usize {
        quorum(self.others.len() + 1)
    }

    /// The reason why `answer` keeps this node waiting, when `member_count` others have a cluster of its plan.
    fn obstacle(&self, member: &InitialMember, answer: &Answer, member_count: usize) -> Option<String> {
        let problem = match answer {
            Answer::Silent(_) if self.accepts_majority => return None,
            Answer::Silent(reason) => &format!(
                "has not answered ({reason}): start it, or set `bootstrap_majority = true` if it has never had data"
            ),
            // A restored cluster replaces a former one, whose nodes may still run.
            Answer::OtherCluster | Answer::Waiting { .. } if self.is_restored => return None,
            Answer::OtherCluster => {
                "belongs to another cluster than `members` describes: to add this node to that cluster, replace `bootstrap` and \
                 `members` by the settings that `banyanctl member add` prints"
            }
            Answer::Waiting { plan, .. } if *plan != self.plan => {
                "waits for other `members`, or has restored data: give all members the same list, and restore on all or none"
            }
            Answer::Waiting {
                claimed_by: Some(claimant),
                ..
            } if member_count == 0 => &claim(*claimant),
            Answer::Waiting { .. } | Answer::Removed => return None,
            Answer::Member(report) => match report.freshness {
                Freshness::Current => return None,
                Freshness::Stale => {
                    "has data of this cluster, but no quorum: start the members that have data; if a majority has lost its \
                     data, run `banyanctl recover` on that node"
                }
            },
        };
        Some(format!("node {} at {} {problem}", member.node_id, member.address))
    }

    /// Decides when no listed member has a cluster. Only the waiting node with the lowest id founds it.
    fn decide_founding(&self, answers: &[Answer]) -> Decision {
        let mut founders = BTreeMap::from([(self.node_id, self.nonce)]);
        for (member, answer) in self.others.iter().zip(answers) {
            if let Answer::Waiting { plan, nonce, .. } = answer
                && *plan == self.plan
            {
                founders.insert(member.node_id, *nonce);
            }
        }
        if founders.len() < self.quorum() {
            return Decision::Wait(format!(
                "only {} of {} members are ready for it, and {} are needed: start the others",
                founders.len(),
                self.others.len() + 1,
                self.quorum()
            ));
        }
        match founders.keys().next() {
            Some(lowest) if *lowest != self.node_id => Decision::Wait(format!("node {lowest} is to found it")),
            _ => Decision::Found { founders },
        }
    }
}

fn claim(claimant: u64) -> String {
    format!(
        "was a member of a cluster with node {claimant}, which `members` does not list: keep that cluster, and add the emptied \
         machines to it with `banyanctl member add --replace ID`. To found a new one instead, stop node {claimant} and empty the \
         data directories again"
    )
}

#[cfg(test)]
#[path = "rules_test.rs"]
mod rules_test;
