//! The level of a cluster in which a setting limits one node to the previous level.

use banyan_core::feature::{FeatureLevel, Need};
use banyan_settings::Settings;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};
use tokio::runtime::Runtime;

use super::SETTINGS;
use super::releases::{LEVEL_BEFORE, await_level};
use crate::in_process::Node;

fn require_highest_level(node: &Node) -> Result<(), String> {
    let required = node.service().levels().require(Need::of(FeatureLevel::KNOWN, "a test"));
    let runtime = Runtime::new().expect("a runtime");
    runtime.block_on(required).map_err(|error| error.to_string())
}

#[test]
fn a_new_cluster_accepts_requests_of_the_highest_level() {
    assert_eq!(require_highest_level(&Node::start()), Ok(()));
    for node in &Node::three() {
        assert_eq!(require_highest_level(node), Ok(()));
    }
}

#[test]
fn a_refusal_names_the_node_that_holds_the_level_back() {
    let nodes: [Node; 3] = Node::cluster_with(|settings: &mut Settings| {
        if settings.node_id == 3 {
            settings.feature_level_max = FeatureLevel::new(LEVEL_BEFORE).expect("a level");
        }
    });
    let (needed, version) = (FeatureLevel::KNOWN, env!("CARGO_PKG_VERSION"));
    let refusal = format!(
        "a test needs feature level {needed}, and the cluster is at {LEVEL_BEFORE}: \
         node 3 holds it back (version {version}, level {LEVEL_BEFORE})"
    );
    for node in &nodes {
        // Nodes that have just started have not exchanged their versions yet.
        wait::until(&refusal, READY_TIMEOUT, || {
            let refused = require_highest_level(node).expect_err("the previous level");
            (refused == refusal).then_some(())
        });
    }
}

/// A member that died before the upgrade would block the level for ever if it could not be removed.
#[test]
fn the_level_rises_once_a_lost_node_is_removed() {
    const LOST: usize = 2;
    let cluster = Cluster::new(3, SETTINGS);
    cluster.spawn_with(LOST, &[("feature_level_max", &LEVEL_BEFORE.to_string())]);
    cluster.start_all();
    await_level(&cluster, LEVEL_BEFORE);

    cluster.kill(LOST);
    let command = format!("member remove {} --no-wait", cluster.id(LOST));
    wait::until("a member reported as unreachable", READY_TIMEOUT, || {
        (banyanctl::run(&cluster, &[0, 1], &command).code == 0).then_some(())
    });
    await_level(&cluster, FeatureLevel::KNOWN.number());
    // The removed node is refused, also without its setting.
    cluster.spawn(LOST);
    assert_eq!(cluster.wait_for_end(LOST).code(), Some(4));
}
