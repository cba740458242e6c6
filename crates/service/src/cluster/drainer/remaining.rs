//! The cluster without the node to be drained: where its clients can go, and whether a quorum remains.

use std::sync::Arc;

use crate::cluster::drain::Neighbour;
use crate::cluster::status::{ClusterStatus, MemberRole, NodeStatus};

/// The cluster without the node to be drained.
pub(super) struct RemainingCluster {
    pub(super) neighbours: Arc<[Neighbour]>,
    pub(super) quorum: u64,
    pub(super) voters_left: u64,
    pub(super) objections: Vec<String>,
}

impl RemainingCluster {
    /// The cluster of `status` without `node_id`.
    pub(super) fn new(node_id: u64, status: &ClusterStatus) -> Self {
        let others = || status.members.iter().filter(|member| member.node_id != node_id);
        let is_voter = |role: MemberRole| role != MemberRole::Learner;
        let why_not = |node: &Option<NodeStatus>| match node {
            None => Some("does not answer".to_owned()),
            Some(node) => node.not_ready.as_ref().map(|reason| format!("is not ready ({reason})")),
        };
        let neighbours: Arc<[Neighbour]> = others()
            .filter(|member| why_not(&member.node).is_none())
            .filter_map(|member| member.node.as_ref())
            .filter(|node| !(node.mqtt_address.is_empty() && node.mqtts_address.is_empty()))
            .map(|node| Neighbour {
                mqtt: node.mqtt_address.clone(),
                mqtts: node.mqtts_address.clone(),
            })
            .collect();
        let voters = status.members.iter().filter(|member| is_voter(member.role)).count() as u64;
        let quorum = voters / 2 + 1;
        let own_vote = status
            .members
            .iter()
            .any(|member| member.node_id == node_id && is_voter(member.role));
        let mut voters_left = 0;
        let mut absent = Vec::new();
        for member in others().filter(|member| is_voter(member.role)) {
            match why_not(&member.node) {
                None => voters_left += 1,
                Some(why) => absent.push(format!("node {} {why}", member.node_id)),
            }
        }
        let mut objections = Vec::new();
        if own_vote && voters_left < quorum {
            let because = match absent.is_empty() {
                true => String::new(),
                false => format!(": {}", absent.join(", ")),
            };
            objections.push(format!(
                "without node {node_id}, {voters_left} of {voters} voters are ready, and {quorum} must agree on a write{because}"
            ));
        }
        objections.extend(status.members.iter().find_map(|member| {
            let expired = member.node.as_ref()?.expired_for_peers.as_ref()?;
            Some(format!(
                "at node {}, {expired}: renew it first, or nodes cannot connect after a restart",
                member.node_id
            ))
        }));
        if neighbours.is_empty() {
            objections.push("no other member is ready to take its clients".to_owned());
        }
        Self {
            neighbours,
            quorum,
            voters_left,
            objections,
        }
    }
}
