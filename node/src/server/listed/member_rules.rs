//! The leader's next change towards the list of nodes, given the reports of all listed nodes and members. Pure functions.
//!
//! A change only sets a goal. The rules of [`plan`](banyan_consensus::members::plan) then protect the quorum at each step.

use std::collections::BTreeSet;

use banyan_consensus::replica::ClusterMember;
use banyan_core::command::MemberGoal;
use banyan_core::state::Members;
use banyan_service::cluster::members::quorum;
use banyan_settings::node_list::NodeList;

use super::entry_rules::OTHER_LIST;
use super::report::{Report, Reports, Stage};

/// The cluster as its leader sees it.
pub(super) struct Survey<'a> {
    pub(super) founding_id: u64,
    pub(super) nodes: &'a NodeList,
    pub(super) reports: &'a Reports,
    /// At least as recent as the reports, like `goals`.
    pub(super) members: &'a [ClusterMember],
    pub(super) goals: &'a Members,
    /// False in the first moments of a cluster: until all founders have answered, and it has its first administrator.
    pub(super) can_admit: bool,
}

/// A change of the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    /// Admit an empty node under a new id. It takes over the vote of the member that had its address.
    Admit {
        address: String,
        nonce: u64,
        replaces: Option<u64>,
    },
    /// Give a listed learner a vote.
    Promote(u64),
    /// Remove a member.
    Remove(u64),
    /// Record a removal from the first moments of the cluster, so that the node learns of it.
    MarkRemoved(u64),
}

impl Survey<'_> {
    /// The next change; `None` if there is nothing to do, or an earlier change is under way.
    ///
    /// # Errors
    /// The reason why the members differ from the list, and cannot change.
    pub(super) fn next_change(&self) -> Result<Option<Change>, String> {
        let mut listed = self
            .nodes
            .addresses()
            .filter_map(|address| self.reports.get(address)?.as_ref().ok());
        match listed.find_map(|report| self.entry_of(report)) {
            Some(change) => Ok(Some(change)),
            None => self.removal(),
        }
    }

    /// The change that lets a listed node become a voter.
    fn entry_of(&self, report: &Report) -> Option<Change> {
        if self.is_of_this_cluster(report) {
            let is_learner = self.member(report.node_id).is_some_and(|member| !member.voter);
            if is_learner
                && self
                    .goals
                    .goal(report.node_id)
                    .is_none_or(|goal| goal == MemberGoal::Learner)
            {
                return Some(Change::Promote(report.node_id));
            }
            let is_unknown = self.member(report.node_id).is_none() && self.goals.get(report.node_id).is_none();
            return (is_unknown && self.can_admit).then_some(Change::MarkRemoved(report.node_id));
        }
        let Stage::Empty { nonce, applies_to, .. } = report.stage else {
            return None;
        };
        if applies_to != Some(self.founding_id) || self.goals.joined_with(nonce).is_some() {
            return None;
        }
        let is_former = |member: &&ClusterMember| {
            member.voter
                && member.peer_address == report.address
                && !self.goals.is_leaving(member.node_id)
                && self.report_of(member).is_none()
        };
        let replaces = self.members.iter().find(is_former).map(|member| member.node_id);
        match self.can_admit {
            true => Some(Change::Admit {
                address: report.address.clone(),
                nonce,
                replaces,
            }),
            // A founder that will never answer would keep the cluster in its first moments.
            false => replaces.map(Change::Remove),
        }
    }

    /// A member leaves only once every listed address has another voter. So a listed member that is merely absent stays.
    fn removal(&self) -> Result<Option<Change>, String> {
        let kept: BTreeSet<u64> = self
            .nodes
            .addresses()
            .map(|address| self.voter_at(address))
            .collect::<Result<_, _>>()?;
        let surplus = self.members.iter().filter(|member| !kept.contains(&member.node_id));
        // Learners first, which may block other changes; then absent voters, which weaken the quorum.
        let Some(next) = surplus.min_by_key(|member| (member.voter, self.report_of(member).is_some())) else {
            return Ok(None);
        };
        // Otherwise a mistake in the leader's list alone could leave it as the only member.
        let voters = || self.members.iter().filter(|member| member.voter);
        let agreeing = voters()
            .filter_map(|voter| {
                self.report_of(voter)
                    .filter(|report| report.address == voter.peer_address)
            })
            .filter(|report| self.has_same_list(report));
        if agreeing.count() < quorum(voters().count()) {
            return Err(format!(
                "node {} stays until a majority of the voters has this list: also give it to the nodes that leave",
                next.node_id
            ));
        }
        let is_draining = self
            .report_of(next)
            .and_then(Report::membership)
            .is_some_and(|membership| membership.is_draining);
        let is_any_leaving = self.members.iter().any(|member| self.goals.is_leaving(member.node_id));
        Ok((!is_draining && !is_any_leaving).then_some(Change::Remove(next.node_id)))
    }

    /// The voter that answers at a listed address, with the same list. A process that only has the id of a voter may run on a copy of its
    /// directory. A member that has really moved gets its address changed first.
    fn voter_at(&self, address: &str) -> Result<u64, String> {
        let problem: &str = match &self.reports[address] {
            Err(reason) => reason,
            Ok(report) if !self.has_same_list(report) => OTHER_LIST,
            Ok(Report {
                stage: Stage::Empty { .. },
                ..
            }) => "has not joined yet",
            Ok(report) if !self.is_of_this_cluster(report) => {
                "has the data of another cluster: give it an empty data directory"
            }
            Ok(report) => match self.member(report.node_id) {
                Some(member) if member.peer_address != address => &format!(
                    "answers as node {}, which is at {}: if it has a copy of that data directory, give it an empty one",
                    member.node_id, member.peer_address
                ),
                Some(member) if member.voter => return Ok(member.node_id),
                _ => "is not a voter",
            },
        };
        Err(format!("{address} {problem}"))
    }

    fn member(&self, node_id: u64) -> Option<&ClusterMember> {
        self.members.iter().find(|member| member.node_id == node_id)
    }

    /// The report of `member`, from any address.
    fn report_of(&self, member: &ClusterMember) -> Option<&Report> {
        let mut reports = self.reports.values().flatten();
        reports.find(|report| self.is_of_this_cluster(report) && report.node_id == member.node_id)
    }

    fn is_of_this_cluster(&self, report: &Report) -> bool {
        report
            .membership()
            .is_some_and(|membership| membership.founding.id == self.founding_id)
    }

    fn has_same_list(&self, report: &Report) -> bool {
        report.nodes == self.nodes.to_string()
    }
}
