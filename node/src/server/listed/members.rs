//! A listed member: follows the list, and changes the members to match it while it leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_consensus::replica::ClusterMember;
use banyan_peer::Channel;
use banyan_service::Service;
use banyan_service::cluster::members::{MemberRequest, MemberRequestError};
use banyan_settings::node_list::NodeList;
use tokio::time::Instant;

use super::difference::Difference;
use super::member_rules::{Change, Survey};
use super::report::ANSWER_TIMEOUT;
use super::{Lasting, ListedNode};

/// Pause between two comparisons of the members with the list.
const PAUSE: Duration = Duration::from_millis(500);

impl ListedNode {
    /// Runs as long as the node.
    pub(in crate::server) async fn keep_members(self: Arc<Self>, service: Service) {
        let _ = self.drain.set(Arc::clone(service.drain()));
        let founding_id = self.layers.peers.identity().founded().await.founding_id;
        let (mut lasting, mut difference) = (Lasting::default(), Difference::default());
        loop {
            tokio::time::sleep(PAUSE).await;
            let nodes = self.reload().await;
            let mut obstacle = None;
            if self.layers.replica.has_contact().await {
                if self.layers.replica.is_leader() && !self.matches(&nodes) {
                    obstacle = self.change_members(&service, founding_id, &nodes).await.err();
                }
                self.judge_difference(&mut difference, &nodes, obstacle.as_deref());
            } else {
                self.check_removed(&nodes).await;
            }
            if let Some(reason) = lasting.update(obstacle) {
                tracing::warn!(reason, "the members do not match the list of nodes; waiting");
            }
        }
    }

    fn judge_difference(&self, difference: &mut Difference, nodes: &NodeList, obstacle: Option<&str>) {
        let (node_id, members) = (self.settings.node_id, self.layers.replica.members());
        // Until then it copies the log, and has the members of the past.
        let is_member = members.iter().any(|member| member.node_id == node_id);
        let detail = difference
            .update(nodes, &members)
            .filter(|_| is_member)
            .map(|text| match obstacle {
                Some(obstacle) => format!("{text}; the leader waits: {obstacle}"),
                None => text.to_owned(),
            });
        self.layers.alarms.set(AlarmKind::MembersDiffer, node_id, detail);
    }

    /// The members that this node has stored may be outdated. A listed node that has applied its removal refuses the connection.
    async fn check_removed(&self, nodes: &NodeList) {
        let others = nodes.addresses().filter(|address| *address != self.address());
        futures_util::future::join_all(others.map(|address| self.layers.peers.identify(address, ANSWER_TIMEOUT))).await;
    }

    /// Whether the members are the listed nodes, and are all connected voters. Then nothing is polled.
    fn matches(&self, nodes: &NodeList) -> bool {
        let members = self.layers.replica.members();
        let is_connected = |member: &ClusterMember| {
            member.node_id == self.settings.node_id || self.layers.peers.is_connected(member.node_id, Channel::Control)
        };
        let addresses = members.iter().map(|member| &member.peer_address);
        NodeList::new(addresses).as_ref() == Ok(nodes)
            && members.iter().all(|member| member.voter && is_connected(member))
    }

    async fn change_members(&self, service: &Service, founding_id: u64, nodes: &NodeList) -> Result<(), String> {
        let replica = &self.layers.replica;
        let members = replica.members();
        let mut addresses: BTreeSet<_> = nodes.addresses().collect();
        addresses.extend(members.iter().map(|member| member.peer_address.as_str()));
        let reports = self.poll_all(addresses, None).await;
        replica
            .catch_up(Instant::now() + ANSWER_TIMEOUT)
            .await
            .map_err(|error| error.to_string())?;
        let survey = Survey {
            founding_id,
            nodes,
            reports: &reports,
            members: &replica.members(),
            goals: &replica.member_goals(),
            can_admit: !replica.is_below_floor() && !service.authenticator().is_waiting(),
        };
        match survey.next_change()?.filter(|_| replica.is_leader()) {
            Some(change) => self.carry_out(service, change).await.map_err(|error| error.to_string()),
            None => Ok(()),
        }
    }

    async fn carry_out(&self, service: &Service, change: Change) -> Result<(), MemberRequestError> {
        match change {
            Change::Admit {
                address,
                nonce,
                replaces,
            } => {
                // A founder that was removed in the first moments of the cluster has left no trace in the state.
                let record = self.founder.record();
                let founders: Vec<_> = record
                    .founding()
                    .iter()
                    .flat_map(|founding| founding.founders.keys().copied())
                    .collect();
                let node = service.members().unused_id(&founders);
                service.members().add(node, nonce, address.clone(), replaces).await?;
                tracing::info!(node, address, replaces, "listed node accepted into the cluster");
            }
            Change::Remove(node) => {
                self.layers.replica.decide(&MemberRequest::Remove(node), false).await?;
                tracing::info!(node, "removing a member that is not among the listed nodes");
            }
            Change::Promote(node) => drop(self.layers.replica.decide(&MemberRequest::Promote(node), false).await?),
            Change::MarkRemoved(node) => self.layers.replica.mark_removed(node).await?,
        }
        Ok(())
    }
}
