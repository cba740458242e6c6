//! The disks that may be damaged permanently. Never more than Banyan's guarantees allow: a minority of the voters, in
//! every set of voters that is or may become effective.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::Cluster;
use crate::history::MembershipSeen;

/// Permanent damage of a run.
#[derive(Debug)]
pub struct DamageBudget {
    damaged: BTreeSet<u64>,
    stopped: BTreeSet<u64>,
    wiped: BTreeMap<u64, u64>,
    /// All memberships that may result from accepted or pending requests.
    planned: Vec<MembershipSeen>,
    /// Nodes that refused to start without damage.
    refused_without_cause: BTreeSet<u64>,
    refusals_seen: BTreeSet<(u64, u32)>,
}

impl DamageBudget {
    /// An undamaged cluster in which the nodes `not_started` have not been started yet.
    #[must_use]
    pub fn new(not_started: impl IntoIterator<Item = u64>) -> Self {
        Self {
            damaged: BTreeSet::new(),
            stopped: not_started.into_iter().collect(),
            wiped: BTreeMap::new(),
            planned: Vec::new(),
            refused_without_cause: BTreeSet::new(),
            refusals_seen: BTreeSet::new(),
        }
    }

    /// Adds node `id` to the minority that may be damaged; returns false if the budget is used up.
    pub fn try_damage(&mut self, cluster: &Cluster, id: u64) -> bool {
        if self.damaged.contains(&id) {
            return true;
        }
        let allowed = self.all_keep_quorum(cluster.memberships().possible().chain(&self.planned), Some(id));
        if allowed {
            self.damaged.insert(id);
        }
        allowed
    }

    /// Announces that the membership may become any of `planned`. Returns whether undamaged nodes are a majority of the
    /// voters of each, and at least one of them is a member of all.
    pub fn plan(&mut self, planned: Vec<MembershipSeen>) -> bool {
        let is_allowed = self.all_keep_quorum(planned.iter(), None);
        if is_allowed {
            self.planned = planned;
        }
        is_allowed
    }

    /// All memberships that may result from accepted or pending requests.
    #[must_use]
    pub fn planned(&self) -> &[MembershipSeen] {
        &self.planned
    }

    fn all_keep_quorum<'a>(
        &self,
        mut all: impl Iterator<Item = &'a MembershipSeen> + Clone,
        less: Option<u64>,
    ) -> bool {
        let mut memberships = all.clone();
        let mut stay = memberships.next().map(MembershipSeen::members).unwrap_or_default();
        memberships.for_each(|membership| stay = &stay & &membership.members());
        stay.iter().any(|id| self.is_intact(*id) && Some(*id) != less)
            && all.all(|membership| self.keeps_quorum(membership, less))
    }

    /// Whether undamaged nodes without `less` are a majority of the voters of `membership`, and of the one it is
    /// changing to.
    #[must_use]
    pub fn keeps_quorum(&self, membership: &MembershipSeen, less: impl IntoIterator<Item = u64>) -> bool {
        let mut intact = membership.members();
        intact.retain(|id| self.is_intact(*id));
        less.into_iter().for_each(|id| {
            intact.remove(&id);
        });
        membership.is_quorum(&intact)
    }

    /// Whether the node is neither damaged nor permanently down.
    #[must_use]
    pub fn is_intact(&self, id: u64) -> bool {
        !self.damaged.contains(&id) && !self.stopped.contains(&id)
    }

    /// Marks a node as started.
    pub fn mark_started(&mut self, id: u64) {
        self.stopped.remove(&id);
    }

    /// Whether its disk is damaged.
    #[must_use]
    pub fn is_damaged(&self, id: u64) -> bool {
        self.damaged.contains(&id)
    }

    /// Marks a node that has lost everything after `last_index` and is restarted.
    pub fn mark_wiped(&mut self, id: u64, last_index: u64) {
        self.wiped.insert(id, last_index);
    }

    /// Nodes that have lost everything after a log index: their current state says nothing about their earlier one.
    #[must_use]
    pub fn wiped(&self) -> &BTreeMap<u64, u64> {
        &self.wiped
    }

    /// Keeps the node down for the rest of the run.
    pub fn keep_down(&mut self, id: u64) {
        self.stopped.insert(id);
    }

    /// Whether the node stays down for the rest of the run.
    #[must_use]
    pub fn stays_down(&self, id: u64) -> bool {
        self.stopped.contains(&id)
    }

    /// Nodes that refused to start without damage, which is an error.
    #[must_use]
    pub fn refused_without_cause(&self) -> &BTreeSet<u64> {
        &self.refused_without_cause
    }

    /// Keeps damaged nodes down that refuse to start, nodes that were not admitted, and removed nodes once they have
    /// refused to start.
    pub(super) fn update_refusals(&mut self, cluster: &Cluster) {
        for (id, node) in cluster.nodes() {
            if node.has_refused() && self.refusals_seen.insert((*id, node.life())) {
                if self.is_damaged(*id) {
                    self.keep_down(*id);
                } else {
                    self.refused_without_cause.insert(*id);
                }
            }
            if node.was_refused_admission() || node.removals() > 1 {
                self.keep_down(*id);
            }
        }
    }
}
