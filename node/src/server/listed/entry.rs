//! A listed node without a cluster: polls the others until it can found or enter one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::blocking;
use banyan_settings::node_list::NodeList;
use tokio::time::Instant;

use super::entry_rules::{Decision, decide, obstacles_to_restore, quorum_without};
use super::report::{Reports, Stage};
use super::{Lasting, ListedNode};
use crate::server::founding::{Founding, Record};
use crate::server::{RunError, files, old_copies};

/// Pause between two rounds of polls.
const PAUSE: Duration = Duration::from_millis(300);

impl ListedNode {
    /// Returns when this node belongs to a cluster, or may found the one of its restored data.
    ///
    /// # Errors
    /// The data directory cannot be written.
    pub(in crate::server) async fn wait_for_cluster(&self) -> Result<(), RunError> {
        let earliest = Instant::now() + Duration::from_millis(self.settings.bootstrap_wait_ms);
        let (mut previous, mut lasting) = (None, Lasting::default());
        while let Record::Waiting { nonce, claimed_by } = self.founder.record() {
            let nodes = self.reload().await;
            let reports = self.poll_all(nodes.addresses().collect(), Some(nonce)).await;
            let decision = match self.founder.restored() {
                None => decide(self.address(), &nodes, &reports),
                Some((plan, partners)) => match &obstacles_to_restore(self.address(), plan, partners, &reports)[..] {
                    [] => return Ok(()),
                    obstacles => Decision::Wait(obstacles.join("; ")),
                },
            };
            // Reports arrive at different times. If two rounds agree, all of them were true at one moment in between.
            let is_repeated = previous.replace(decision.clone()).as_ref() == Some(&decision);
            let holder = self.holder_of_data(&reports).filter(|_| claimed_by.is_none());
            let (applies_to, reason) = match decision {
                Decision::Enter { founding, node_id } => {
                    self.make_room(founding.id, &reports).await;
                    return self.enter(founding, node_id).await;
                }
                _ if holder.is_some() => {
                    self.founder
                        .store(Record::Waiting {
                            nonce,
                            claimed_by: holder,
                        })
                        .await?;
                    continue;
                }
                Decision::Found(founders) if is_repeated && Instant::now() >= earliest => {
                    return self.found(&nodes, founders).await;
                }
                Decision::Found(_) => (None, "this node is about to found it".to_owned()),
                Decision::Apply { founding_id, reason } => (Some(founding_id), reason),
                Decision::Wait(reason) => (None, reason),
            };
            *self.applies_to.lock() = applies_to;
            self.layers.peers.identity().set_waiting(reason.clone());
            if let Some(reason) = lasting.update(Some(reason)) {
                tracing::warn!(reason, "this node has no cluster yet; waiting");
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Deletes old copies that the fresh one would not fit beside, if the others have everything.
    async fn make_room(&self, founding_id: u64, reports: &Reports) {
        if quorum_without(self.address(), None, founding_id, reports).is_ok() {
            let (disk, data_dir) = (Arc::clone(&self.layers.components.disk), self.settings.data_dir.clone());
            blocking::run(move || old_copies::make_room(&*disk, &data_dir, founding_id)).await;
        }
    }

    /// A node that reports data, or takes this empty one for a member.
    fn holder_of_data(&self, reports: &Reports) -> Option<u64> {
        let listed = reports
            .values()
            .flatten()
            .find(|report| !matches!(report.stage, Stage::Empty { .. }));
        let stranger = || self.layers.peers.identity().strangers().pop();
        let holder = listed.map(|report| report.node_id).or_else(stranger);
        holder.filter(|_| self.founder.restored().is_none())
    }

    async fn found(&self, nodes: &NodeList, founders: BTreeMap<u64, u64>) -> Result<(), RunError> {
        let id = self.layers.components.random.next_u64();
        let addresses = nodes
            .addresses()
            .map(|address| (nodes.first_id(address), address.to_owned()));
        let founding = Founding {
            founders,
            addresses: addresses.collect(),
            ..Founding::of_plan(id)
        };
        self.enter(founding, nodes.first_id(self.address())).await?;
        tracing::info!(cluster = format!("{id:016x}"), %nodes, "cluster founded");
        Ok(())
    }

    async fn enter(&self, founding: Founding, node_id: u64) -> Result<(), RunError> {
        // The id first: a start ignores it until the founding is stored too.
        let (disk, path) = (
            Arc::clone(&self.layers.components.disk),
            self.settings.data_dir.join(files::NODE_ID),
        );
        blocking::run(move || files::write_number(&*disk, &path, node_id)).await?;
        // The running node is prepared to be a founder, which includes creating the first administrator.
        if node_id == self.settings.node_id && founding.founders.contains_key(&node_id) {
            return self.founder.enter(founding).await;
        }
        let cluster = format!("{:016x}", founding.cluster_id);
        self.founder.store(Record::Founded(founding)).await?;
        tracing::info!(node = node_id, cluster, "admitted to the cluster");
        self.restart.cancel();
        Ok(())
    }
}
