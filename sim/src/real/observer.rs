//! Observers: they read the status of nodes, detect processes that exit by themselves, and copy the logs.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::cluster::{ClusterStatus, Member};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::ask;
use super::cluster::ASK_TIMEOUT;
use super::committed::Harvest;
use super::judge::Observations;
use super::node::{Node, STORAGE_EXIT};
use super::scene::Scene;
use crate::history::{LogIdSeen, NodeObservation};

/// Interval at which all nodes are polled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// If a task is delayed by this much, the machine did not run it.
const STANDSTILL: Duration = Duration::from_secs(1);
/// Name of the counter for such delays.
pub(super) const STOOD_STILL: &str = "machine stood still";
/// Interval at which a log is copied. The logs keep far more than is written in this time.
const HARVEST_EVERY: Duration = Duration::from_secs(2);

/// Polls every node and stores its status. Runs until it is dropped.
pub(super) async fn watch_nodes(scene: Arc<Scene>, observations: Observations) {
    let mut ready_in_life = vec![None; scene.cluster.size()];
    loop {
        let requests = scene.cluster.nodes().iter().map(|node| sample(&scene, node));
        let samples: Vec<NodeSample> = join_all(requests).await.into_iter().flatten().collect();
        let newest = samples.iter().max_by_key(|look| look.observation.term);
        scene
            .cluster
            .saw_leader(newest.and_then(|look| look.observation.leader));
        let mut nodes = Vec::new();
        for look in samples {
            let index = look.observation.node as usize - 1;
            // A node that has just started reports a state that is still being rebuilt, and serves no client from it.
            if look.is_ready {
                ready_in_life[index] = Some(look.observation.life);
            }
            if ready_in_life[index] == Some(look.observation.life) {
                nodes.push(look.observation);
            }
        }
        observations.keep(scene.now(), nodes);
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

struct NodeSample {
    observation: NodeObservation,
    is_ready: bool,
}

async fn sample(scene: &Scene, node: &Node) -> Option<NodeSample> {
    let life = node.life();
    if !node.is_up() {
        return None;
    }
    let status = ask::status(node.http(), ASK_TIMEOUT).await?;
    let member = status.members.iter().find(|member| member.id == node.id)?.clone();
    // An answer that spans a restart cannot be assigned to one start.
    let same_life = node.life() == life;
    same_life.then(|| NodeSample {
        is_ready: member.not_ready.is_none(),
        observation: observation(scene.now(), node.id, life, &status, &member),
    })
}

fn observation(at: u64, node: u64, life: u32, status: &ClusterStatus, member: &Member) -> NodeObservation {
    // Answers contain indexes only.
    let seen = |index: Option<u64>| LogIdSeen {
        term: 0,
        leader: 0,
        index: index.unwrap_or(0),
    };
    let some = |index: Option<u64>| index.filter(|&index| index > 0).map(|index| seen(Some(index)));
    // A node reads its progress shortly before its state, which may have advanced meanwhile.
    let applied = member.applied_index;
    NodeObservation {
        at,
        node,
        life,
        term: status.term,
        vote_for: None,
        leader: status.leader,
        is_leader: status.leader == Some(node),
        last_log: seen(member.last_log_index.max(applied)),
        // The commit index may be beyond the node's log, or at a place where its log differs.
        committed: some(applied),
        applied: some(applied),
        snapshot: some(member.snapshot_index),
        purged: some(member.purged_index),
        revision: member.revision.unwrap_or(0),
        opened_revision: 0,
        digest: digest(member.digest.as_deref()),
        topics_digest: None,
        membership: None,
        rules: None,
        times: None,
        gauges: std::collections::BTreeMap::new(),
    }
}

/// Parses a hexadecimal digest.
pub(super) fn digest(text: Option<&str>) -> u128 {
    text.and_then(|text| u128::from_str_radix(text, 16).ok()).unwrap_or(0)
}

/// Detects nodes that exit without a fault. Runs until it is dropped.
pub(super) async fn watch_processes(scene: Arc<Scene>) {
    loop {
        for index in 0..scene.cluster.size() {
            let Some(mut process) = scene.cluster.try_process(index) else {
                continue;
            };
            let Some(status) = process.ended() else { continue };
            let id = process.node().id;
            if process.was_full() && status.code() == Some(STORAGE_EXIT) {
                scene.note(format!("node {id} has stopped with exit code 3: its volume was full"));
                scene.count("stopped after a full disk");
                if let Err(error) = process.start() {
                    scene.fail(error);
                }
                continue;
            }
            let log = process.node().log_file().display().to_string();
            scene.violated("I-61", format!("node {id} ended by itself: {status}; its log: {log}"));
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

/// Copies the nodes' logs in turn, so that the committed log is complete although nodes purge theirs. Runs until it is
/// dropped.
pub(super) async fn watch_logs(scene: Arc<Scene>, harvest: Arc<Mutex<Harvest>>) {
    loop {
        for node in scene.cluster.nodes() {
            tokio::time::sleep(HARVEST_EVERY).await;
            let (node, harvest) = (Arc::clone(node), Arc::clone(&harvest));
            let gathered = tokio::task::spawn_blocking(move || harvest.lock().gather_live(&node)).await;
            if let Ok(Err(message)) = gathered {
                scene.violated("I-4", message);
            }
        }
    }
}

/// Detects when this machine stalls or is too busy for meaningful figures. Runs until it is dropped.
pub(super) async fn watch_time(scene: Arc<Scene>) {
    loop {
        let before = Instant::now();
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let late = before.elapsed().saturating_sub(SAMPLE_INTERVAL);
        if late >= STANDSTILL {
            scene.note(format!("this machine stalled for {:.1} s", late.as_secs_f64()));
            scene.count(STOOD_STILL);
        }
    }
}
