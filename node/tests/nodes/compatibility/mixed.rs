//! Clusters in which one node supports a lower feature level than the others.
//!
//! A setting limits it to the previous level; the long form runs the program of the previous version instead:
//!
//! ```text
//! BANYAN_BEFORE=…/banyan cargo test -p banyan-node --test nodes compatibility::mixed -- --include-ignored --nocapture
//! ```

use std::ffi::OsString;
use std::time::Duration;

use banyan_core::feature::{FeatureLevel, Need};
use banyan_settings::Settings;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::load::{Load, LoadOptions};
use banyan_testing::{banyanctl, wait};
use tokio::runtime::Runtime;

use super::inputs::Target;
use super::{SETTINGS, contents, inputs, level_4};
use crate::in_process::Node;

/// The node with the lower level.
const OLD: usize = 2;
/// Writes between two steps.
const WRITES: u64 = 300;
/// Longest time without an acknowledged write.
const PATIENCE: Duration = Duration::from_secs(60);

/// The highest level of the previous version.
const LEVEL_BEFORE: u16 = 6;

/// The program of the old node, if it is not the current one with a setting.
fn before() -> Option<OsString> {
    std::env::var_os("BANYAN_BEFORE")
}

fn start(cluster: &Cluster, node: usize) {
    match (node, before()) {
        (OLD, None) => cluster.spawn_with(OLD, &[("feature_level_max", &LEVEL_BEFORE.to_string())]),
        (OLD, Some(program)) => {
            cluster.use_program(OLD, program);
            cluster.spawn(OLD);
        }
        _ => cluster.spawn(node),
    }
}

fn targets(cluster: &Cluster) -> Vec<Target> {
    let target = |node| Target {
        mqtt: cluster.mqtt(node),
        http: cluster.http(node),
    };
    cluster.indexes().map(target).collect()
}

/// The applied and the highest supported level of each member, as reported by node `asked`.
fn levels(cluster: &Cluster, asked: usize) -> Option<Vec<(u16, u16)>> {
    let members = cluster.status(asked)?.members.into_iter();
    members
        .map(|member| member.feature_level.zip(member.feature_level_max))
        .collect()
}

#[test]
#[ignore = "slow"]
fn mixed_versions_agree_until_feature_level_rises() {
    let cluster = Cluster::new(3, SETTINGS);
    cluster.indexes().for_each(|node| start(&cluster, node));
    cluster.indexes().for_each(|node| cluster.wait_until_ready(node));
    let known = FeatureLevel::KNOWN.number();
    let held_back = format!("level {LEVEL_BEFORE} everywhere, held back");
    wait::until(&held_back, READY_TIMEOUT, || {
        let expected = [known, known, LEVEL_BEFORE].map(|max| (LEVEL_BEFORE, max));
        (levels(&cluster, 0)? == expected).then_some(())
    });
    // Every kind of command through the old node; the load through all nodes, with leaders of both versions.
    drop(contents::write(cluster.mqtt(OLD)));
    let mut led = Vec::new();
    let logs = Load::run(&cluster, LoadOptions::default(), |load| {
        for _ in 0..2 {
            load.wait_until_acknowledged(load.acknowledged() + WRITES, PATIENCE);
            let leader = cluster.wait_for_leader();
            led.push(leader);
            assert!(cluster.stop(leader).success());
            load.wait_until_acknowledged(load.acknowledged() + WRITES, PATIENCE);
            start(&cluster, leader);
            cluster.wait_until_ready(leader);
            inputs::check(&targets(&cluster), true);
        }
        load.wait_until_acknowledged(load.acknowledged() + WRITES, PATIENCE);
        led.push(cluster.wait_for_leader());
    });
    let members = cluster.wait_until_equal();
    let writes: usize = logs.iter().map(|log| log.attempts.len()).sum();
    println!(
        "level {LEVEL_BEFORE} with node {} held there{}: leaders {:?}, {writes} writes of the load, digest {} on {} nodes",
        cluster.id(OLD),
        if before().is_some() { " by its program" } else { "" },
        led.iter().map(|leader| cluster.id(*leader)).collect::<Vec<_>>(),
        members[0].digest.as_deref().unwrap_or("?"),
        members.len(),
    );

    // The old node applies a delete that a new one has searched.
    for line in [
        "history create all # --max-bytes 1M",
        "put earlier/1/old old-value",
        "put earlier/2/b other",
        "delete --filter earlier/+/b",
    ] {
        banyanctl::ok(&cluster, &[0], line);
    }
    cluster.wait_until_equal();

    assert!(cluster.stop(OLD).success());
    cluster.use_program(OLD, env!("CARGO_BIN_EXE_banyan"));
    cluster.start_node(OLD);
    wait::until("the last level everywhere", READY_TIMEOUT, || {
        let raised = levels(&cluster, 0)?.iter().all(|levels| *levels == (known, known));
        raised.then_some(())
    });
    inputs::check(&targets(&cluster), true);
    cluster.wait_until_equal();
    // The new nodes can read everything that the old node wrote at the previous level.
    contents::check(&cluster);
    cluster.wait_until_equal();

    level_4::wait_for_names(&cluster);
    assert!(banyanctl::ok(&cluster, &[OLD], "delete --filter +/+/old").starts_with("1 topic deleted"));
    assert!(banyanctl::ok(&cluster, &[0], "history show earlier/1/old").contains("old-value"));
    cluster.wait_until_equal();

    // A downgrade is no longer possible.
    assert!(cluster.stop(OLD).success());
    start(&cluster, OLD);
    let status = cluster.wait_for_end(OLD);
    assert_eq!(status.code(), Some(3), "{status}");
    let log = cluster.log(OLD);
    let last = log.lines().last().unwrap_or_default();
    println!("and back: {last}");
    if before().is_none() {
        let refusal = format!("the cluster has feature level {known}, and this node goes up to {LEVEL_BEFORE}");
        assert!(last.contains(&refusal), "{last}");
    }
}

#[test]
fn new_features_refused_naming_the_outdated_node() {
    let ask = |nodes: &[Node; 3], asked: usize| {
        let runtime = Runtime::new().expect("a runtime");
        let required = nodes[asked]
            .service()
            .levels()
            .require(Need::of(FeatureLevel::KNOWN, "a test"));
        runtime.block_on(required).map_err(|error| error.to_string())
    };
    let is_held_back = |settings: &mut Settings| {
        if settings.node_id == 3 {
            settings.feature_level_max = FeatureLevel::FIRST;
        }
    };
    let nodes = Node::cluster_with(is_held_back);
    for asked in 0..3 {
        let holder = format!("node 3 holds it back (version {}, level 1)", env!("CARGO_PKG_VERSION"));
        let needed = FeatureLevel::KNOWN;
        let refusal = format!("a test needs feature level {needed}, and the cluster is at 1: {holder}");
        // Nodes that have just started have not exchanged their versions yet.
        wait::until(&refusal, READY_TIMEOUT, || {
            let refused = ask(&nodes, asked).expect_err("level 1");
            (refused == refusal).then_some(())
        });
    }
    // Clusters of the previous version may still be at its first level, if a member is missing.
    let targets = nodes.each_ref().map(|node| Target {
        mqtt: node.mqtt(),
        http: node.server().http_addresses()[0],
    });
    inputs::check(&targets, false);
    drop(nodes);
    let nodes = Node::cluster_with(|_| {});
    for asked in 0..3 {
        assert_eq!(ask(&nodes, asked), Ok(()));
    }
}

/// A member that died before the upgrade would block the level for ever if it could not be removed.
#[test]
fn lost_node_can_be_removed_at_any_feature_level() {
    let cluster = Cluster::new(3, SETTINGS);
    cluster.indexes().for_each(|node| match node {
        OLD => cluster.spawn_with(OLD, &[("feature_level_max", "1")]),
        _ => cluster.spawn(node),
    });
    cluster.indexes().for_each(|node| cluster.wait_until_ready(node));
    let asked = [0, 1];
    wait::until(
        "node 3 reported as the node that blocks the level",
        READY_TIMEOUT,
        || {
            let refused = banyanctl::run(&cluster, &asked, "member add --no-wait");
            assert_eq!(refused.code, 1, "{}", refused.stdout);
            refused.stderr.contains("node 3 holds it back").then_some(())
        },
    );

    cluster.kill(OLD);
    let command = format!("member remove {} --no-wait", cluster.id(OLD));
    wait::until("a member reported as unreachable", READY_TIMEOUT, || {
        let ran = banyanctl::run(&cluster, &asked, &command);
        (ran.code == 0).then_some(())
    });
    wait::until("the highest level of the remaining nodes", READY_TIMEOUT, || {
        let known = FeatureLevel::KNOWN.number();
        (levels(&cluster, 0)? == [(known, known); 2]).then_some(())
    });
    banyanctl::ok(&cluster, &asked, "member add --no-wait");
    // The removed node is refused, also with the current program.
    cluster.spawn(OLD);
    let ended = cluster.wait_for_end(OLD);
    let log = cluster.log(OLD);
    assert_eq!(ended.code(), Some(4), "{log}");
}
