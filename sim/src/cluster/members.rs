//! The memberships in the logs of the nodes.

use std::collections::BTreeMap;

use banyan_consensus::format;
use banyan_consensus::types::{LogId, Membership, StoredMembership};
use banyan_core::command::MemberGoal;
use banyan_node::server::Server;
use banyan_storage::log::{EntryKind, LogEntry};
use openraft::async_runtime::watch::WatchReceiver;

use super::Cluster;
use super::node::SimNode;
use crate::history::MembershipSeen;

/// All memberships that any node has had in its log.
#[derive(Debug)]
pub struct Memberships {
    /// In the order of the log.
    all: Vec<MembershipSeen>,
    /// Those of `all` whose entry has not been replaced by a committed one.
    unreplaced: Vec<MembershipSeen>,
    /// Up to this index `unreplaced` was compared with a committed log.
    compared_to: u64,
    /// For each node, the last observed entry and the number of the node's start.
    looked: BTreeMap<u64, (u32, Option<LogId>)>,
    /// Index of the last membership that is certainly committed.
    committed: u64,
    /// Up to this index no later membership exists in the log.
    known_to: u64,
}

impl Memberships {
    /// The membership of a new cluster with the nodes `ids`.
    #[must_use]
    pub fn new(ids: &[u64]) -> Self {
        let all = vec![MembershipSeen::initial(ids.iter().copied())];
        Self {
            unreplaced: all.clone(),
            all,
            compared_to: 0,
            looked: BTreeMap::new(),
            committed: 0,
            known_to: 0,
        }
    }

    /// All memberships, in log order.
    #[must_use]
    pub fn all(&self) -> &[MembershipSeen] {
        &self.all
    }

    /// The memberships that may have committed an entry, in log order.
    #[must_use]
    pub fn unreplaced(&self) -> &[MembershipSeen] {
        &self.unreplaced
    }

    /// The memberships that are, or may become, effective: the last committed one, and those after it in any log.
    pub fn possible(&self) -> impl Iterator<Item = &MembershipSeen> + Clone {
        let possible = |one: &&MembershipSeen| one.index == self.committed || one.index > self.known_to;
        self.all.iter().filter(possible)
    }

    /// The last committed membership, unless a later one may be committed.
    #[must_use]
    pub fn settled(&self) -> Option<&MembershipSeen> {
        let mut possible = self.possible();
        possible.next().filter(|_| possible.next().is_none())
    }

    /// Records the memberships of a running node.
    pub(super) fn look(&mut self, node: &SimNode) {
        let Some(server) = node.server() else { return };
        let applied = server.replica().applied().index;
        let metrics = server.replica().raft().server_metrics();
        let stored = std::sync::Arc::clone(&metrics.borrow_watched().membership_config);
        let Some(log_id) = *stored.log_id() else { return };
        let looked = (node.life(), Some(log_id));
        if self.looked.insert(node.id(), looked) != Some(looked)
            && let Some(seen) = seen(&stored)
            && !self.all.contains(&seen)
        {
            self.compared_to = self.compared_to.min(seen.index.saturating_sub(1));
            for list in [&mut self.all, &mut self.unreplaced] {
                list.insert(list.partition_point(|one| one.index <= seen.index), seen.clone());
            }
        }
        self.drop_replaced(&server);
        if log_id.index <= applied {
            self.committed = self.committed.max(log_id.index);
            self.known_to = self.known_to.max(applied);
        }
    }

    /// A leader may append a membership and crash before it is replicated. Its successor commits another entry at that index,
    /// by the previous membership.
    fn drop_replaced(&mut self, server: &Server) {
        if self.unreplaced.last().is_none_or(|last| last.index <= self.compared_to) {
            return;
        }
        let committed = server.replica().log_ids().committed.map_or(0, |id| id.index);
        let decided = self.compared_to + 1..=committed;
        let is_replaced = |one: &MembershipSeen| {
            let entries = server
                .replica()
                .log()
                .read(one.index..one.index + 1)
                .unwrap_or_default();
            entries
                .first()
                .is_some_and(|entry| of_entry(entry).as_ref() != Some(one))
        };
        self.unreplaced
            .retain(|one| !(decided.contains(&one.index) && is_replaced(one)));
        self.compared_to = self.compared_to.max(committed);
    }
}

/// Describes a difference between the membership and the goals in the leader's state, if all nodes required to resolve
/// it are running; nodes of `core` are known to stay up.
#[must_use]
pub fn unreached(cluster: &Cluster, core: &[u64]) -> Option<String> {
    let Some(server) = cluster.leader().and_then(|leader| cluster.nodes()[&leader].server()) else {
        return Some("no leader".to_owned());
    };
    let goals = server.replica().member_goals();
    let metrics = server.replica().raft().server_metrics();
    let now = seen(&metrics.borrow_watched().membership_config)?;
    if now.is_joint() {
        return Some(format!("a change of voters is not finished: {now}"));
    }
    for (id, row) in goals.rows() {
        let (is_member, votes) = (now.members().contains(&id), now.has_vote(id));
        let is_reached = match row.goal {
            MemberGoal::Voter => (votes && row.replaces.is_none()) || !cluster.up().contains(&id),
            MemberGoal::Learner => is_member && !votes,
            MemberGoal::Leaves => false,
            MemberGoal::Gone => !is_member,
        };
        if !is_reached {
            return Some(format!(
                "node {id} has the goal {:?}, but the members are {now}",
                row.goal
            ));
        }
    }
    // A running node that can reach a better informed node must learn of its removal.
    let hears = |id: &&u64| {
        let server = cluster.nodes()[*id].server();
        let knows = |server: &Server| server.replica().members().iter().any(|one| core.contains(&one.node_id));
        goals.is_gone(**id) && server.is_some_and(|server| knows(&server))
    };
    let removed = cluster.up().iter().find(hears)?;
    Some(format!("node {removed} was removed, but does not stop"))
}

/// Whether `node` runs, and the last membership in its log is joint.
pub(super) fn is_joint(node: &SimNode) -> bool {
    node.server().is_some_and(|server| {
        let metrics = server.replica().raft().server_metrics();
        seen(&metrics.borrow_watched().membership_config).is_some_and(|last| last.is_joint())
    })
}

/// The membership of a node's log; `None` if it has none.
#[must_use]
pub fn seen(stored: &StoredMembership) -> Option<MembershipSeen> {
    let index = stored.log_id().as_ref()?.index;
    Some(of(index, stored.membership()))
}

/// The membership in a log entry, if there is one.
#[must_use]
pub fn of_entry(entry: &LogEntry) -> Option<MembershipSeen> {
    let is_membership = entry.kind == EntryKind::Membership;
    let membership = is_membership.then(|| format::decode(&entry.payload).ok()).flatten()?;
    Some(of(entry.id.index, &membership))
}

fn of(index: u64, membership: &Membership) -> MembershipSeen {
    MembershipSeen {
        index,
        voters: membership.get_joint_config().clone(),
        learners: membership.non_write_voter_ids().collect(),
    }
}
