//! All nodes of a run.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use banyan_api::cluster::Member;
use futures_util::future::join_all;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::ask;
use super::clock::Clock;
use super::error::RealError;
use super::machine::Machine;
use super::network::Network;
use super::node::{Node, NodePlan, Process};
use super::patience::Patience;
use super::stage::Stage;
use super::volume::Volume;

/// Time limit for a cluster to start, or to converge after the healing. Generous: debug builds on busy machines.
pub(super) const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for one request to a node. The node queries the others, which takes 0.7 s if one does not answer.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for a node to exit after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

const NO_LEADER: usize = usize::MAX;

/// The nodes, addressed by index from 0; their ids are index + 1.
///
/// A task that changes a node's process holds its lock; reading its state needs no lock.
#[derive(Debug)]
pub(super) struct Cluster {
    nodes: Vec<Arc<Node>>,
    processes: Vec<Arc<Mutex<Process>>>,
    network: Network,
    leader: AtomicUsize,
}

impl Cluster {
    /// Creates `size` nodes of the program `binary`, none started, each on a volume of `volume_mib` MiB.
    ///
    /// # Errors
    /// Network, volumes or files could not be set up.
    pub(super) fn new(
        stage: &Stage,
        machine: &Machine,
        size: usize,
        binary: &Path,
        volume_mib: u32,
    ) -> Result<Self, RealError> {
        let network = Network::new(stage, machine, size)?;
        let members = Vec::from_iter((0..size).map(|index| network.address(index)));
        let mut nodes = Vec::new();
        for index in 0..size {
            let base = stage.dir().join(format!("node-{}", index + 1));
            let clock = match &machine.clock {
                Ok(library) => Some(Clock::new(library, base.with_extension("offset"))?),
                Err(_) => None,
            };
            nodes.push(Arc::new(Node::new(NodePlan {
                id: index as u64 + 1,
                address: network.address(index),
                namespace: network.namespace(index),
                members: &members,
                binary,
                volume: Volume::new(base, machine, volume_mib)?,
                clock,
                dir: stage.dir(),
            })));
        }
        let processes = nodes
            .iter()
            .map(|node| Arc::new(Mutex::new(Process::new(Arc::clone(node)))));
        Ok(Self {
            processes: processes.collect(),
            nodes,
            network,
            leader: AtomicUsize::new(NO_LEADER),
        })
    }

    /// Number of nodes.
    pub(super) fn size(&self) -> usize {
        self.nodes.len()
    }

    /// All nodes.
    pub(super) fn nodes(&self) -> &[Arc<Node>] {
        &self.nodes
    }

    /// Ids of all nodes.
    pub(super) fn voters(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// The network between them.
    pub(super) fn network(&self) -> &Network {
        &self.network
    }

    /// Locks the process of node `index`; `None` if another task holds it.
    pub(super) fn try_process(&self, index: usize) -> Option<OwnedMutexGuard<Process>> {
        Arc::clone(&self.processes[index]).try_lock_owned().ok()
    }

    /// Locks the process of node `index`, after other tasks have released it.
    pub(super) async fn process(&self, index: usize) -> OwnedMutexGuard<Process> {
        Arc::clone(&self.processes[index]).lock_owned().await
    }

    /// The last observed leader, if any.
    pub(super) fn leader(&self) -> Option<usize> {
        let leader = self.leader.load(Ordering::Relaxed);
        (leader != NO_LEADER).then_some(leader)
    }

    /// Records the observed leader; `None`: there is none.
    pub(super) fn saw_leader(&self, id: Option<u64>) {
        let index = id.map_or(NO_LEADER, |id| id as usize - 1);
        self.leader.store(index, Ordering::Relaxed);
    }

    /// Starts every node that is not running.
    ///
    /// # Errors
    /// A program cannot be started.
    pub(super) async fn start_all(&self) -> Result<(), RealError> {
        for index in 0..self.size() {
            self.process(index).await.start()?;
        }
        Ok(())
    }

    /// Waits until every node is ready.
    ///
    /// # Errors
    /// The node that is not ready after [`SETTLE_TIMEOUT`].
    pub(super) async fn wait_until_ready(&self) -> Result<(), String> {
        let mut patience = Patience::new(SETTLE_TIMEOUT);
        for node in &self.nodes {
            while !ask::is_ready(node.http(), ASK_TIMEOUT).await {
                if patience.is_over() {
                    return Err(format!(
                        "node {} is not ready after {} s; its log: {}",
                        node.id,
                        SETTLE_TIMEOUT.as_secs(),
                        node.log_file().display()
                    ));
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        Ok(())
    }

    /// The status that each node reports about itself, in order; `None` where it does not answer.
    pub(super) async fn members(&self) -> Vec<Option<Member>> {
        join_all(self.nodes.iter().map(|node| member(node))).await
    }

    /// The leader reported by a majority of nodes.
    pub(super) async fn ask_leader(&self) -> Option<usize> {
        let statuses = join_all(self.nodes.iter().map(|node| ask::status(node.http(), ASK_TIMEOUT))).await;
        let named: Vec<(u64, u64)> = statuses
            .into_iter()
            .flatten()
            .filter_map(|status| Some((status.term, status.leader?)))
            .collect();
        let newest = named.iter().max()?;
        let count = named.iter().filter(|&named| named == newest).count();
        (count > self.size() / 2).then_some(newest.1 as usize - 1)
    }

    /// Waits until all nodes have the same applied index, after all writes have ended.
    ///
    /// # Errors
    /// The status of each node, if they differ after `timeout`.
    pub(super) async fn wait_until_equal(&self, timeout: Duration) -> Result<Vec<Member>, String> {
        let mut patience = Patience::new(timeout);
        loop {
            let members = self.members().await;
            let all: Option<Vec<Member>> = members.iter().cloned().collect();
            if let Some(all) = all
                && all
                    .windows(2)
                    .all(|pair| pair[0].applied_index == pair[1].applied_index)
            {
                return Ok(all);
            }
            if patience.is_over() {
                let told: Vec<String> = members
                    .iter()
                    .zip(&self.nodes)
                    .map(|(member, node)| match member {
                        Some(member) => format!("node {} has applied {:?}", node.id, member.applied_index),
                        None => format!("node {} does not answer", node.id),
                    })
                    .collect();
                return Err(told.join(", "));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Sends SIGTERM to all nodes, and waits for their exit. Returns the errors.
    pub(super) async fn stop_all(&self) -> Vec<String> {
        for index in 0..self.size() {
            self.process(index).await.terminate();
        }
        let mut wrong = Vec::new();
        let mut patience = Patience::new(STOP_TIMEOUT);
        for index in 0..self.size() {
            let mut process = self.process(index).await;
            while process.is_started() {
                match process.ended() {
                    Some(status) if !status.success() => {
                        wrong.push(format!("node {} exited with {status} after SIGTERM", index + 1));
                    }
                    Some(_) => {}
                    None if patience.is_over() => {
                        wrong.push(format!("node {} does not stop after SIGTERM", index + 1));
                        process.kill();
                    }
                    None => tokio::time::sleep(Duration::from_millis(50)).await,
                }
            }
        }
        wrong
    }
}

/// The status that `node` reports about itself.
async fn member(node: &Node) -> Option<Member> {
    let status = ask::status(node.http(), ASK_TIMEOUT).await?;
    status.members.into_iter().find(|member| member.id == node.id)
}
