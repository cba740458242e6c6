//! Clusters in which one node supports a lower feature level than the others.
//!
//! A setting limits it to the previous level; the long form runs the program of the previous version instead:
//!
//! ```text
//! BANYAN_BEFORE=…/banyan cargo test --workspace --test nodes compatibility::mixed -- --include-ignored --nocapture
//! ```

use std::ffi::OsString;
use std::time::Duration;

use banyan_core::feature::FeatureLevel;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::load::{Load, LoadOptions};
use banyan_testing::{banyanctl, wait};

use super::releases::{LEVEL_BEFORE, await_level};
use super::{SETTINGS, contents};

/// The node with the lower level.
const OLD: usize = 2;
/// Writes between two steps.
const WRITES: u64 = 300;
/// Longest time without an acknowledged write.
const PATIENCE: Duration = Duration::from_secs(60);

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
        "history set all # --keep-bytes 1M",
        "put earlier/1/old old-value",
        "put earlier/2/b other",
        "delete --filter earlier/+/b --yes",
    ] {
        banyanctl::ok(&cluster, &[0], line);
    }
    cluster.wait_until_equal();

    assert!(cluster.stop(OLD).success());
    cluster.use_program(OLD, env!("CARGO_BIN_EXE_banyan"));
    cluster.start_node(OLD);
    await_level(&cluster, known);
    cluster.wait_until_equal();
    // The new nodes can read everything that the old node wrote at the previous level.
    contents::check(&cluster);
    cluster.wait_until_equal();

    assert!(banyanctl::ok(&cluster, &[OLD], "delete --filter +/+/old --yes").starts_with("1 topic deleted"));
    assert!(banyanctl::ok(&cluster, &[0], "history show earlier/1/old").contains("old-value"));
    cluster.wait_until_equal();

    // A downgrade is no longer possible.
    assert!(cluster.stop(OLD).success());
    start(&cluster, OLD);
    let status = cluster.wait_for_end(OLD);
    assert_eq!(status.code(), Some(3), "{status}");
    let log = cluster.log(OLD);
    let last = log.lines().last().unwrap_or_default();
    let refusal = format!("the cluster has feature level {known}, and this node goes up to {LEVEL_BEFORE}");
    assert!(last.contains(&refusal), "{last}");
}
