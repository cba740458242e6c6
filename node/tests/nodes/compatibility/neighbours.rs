//! Today's program beside nodes of 0.5, which cannot reach the lowest level at which it serves.
//!
//! ```text
//! BANYAN_RELEASED=… cargo test --workspace --test nodes compatibility::neighbours -- --ignored
//! ```

use banyan_core::feature::FeatureLevel;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{programs, wait};
use serde_json::Value;

use super::releases::{Release, await_level, own_status, replace_program};
use super::{SETTINGS, contents};

/// The highest level of version 0.5.
const OLD_LEVEL: u16 = 6;
const ADVICE: &str = "stop all nodes first, or upgrade through 0.6";

/// Three nodes of 0.5 with values, of which the first leads. Nothing in them expires or ends by itself.
fn start_old() -> (Release, Cluster) {
    let release = Release::of(OLD_LEVEL);
    let cluster = release.start(3, SETTINGS);
    if !is_leader(&cluster, 0) {
        release.ok(&cluster, "leader transfer --to 1");
    }
    release.ok(&cluster, "sink add archive a/# --to http://127.0.0.1:1/hook --no-try");
    release.ok(&cluster, "sink pause archive");
    release.ok(&cluster, "keep set readings readings/#");
    release.ok(&cluster, "put kept/1 one");
    (release, cluster)
}

fn is_leader(cluster: &Cluster, index: usize) -> bool {
    own_status(cluster, index).is_some_and(|status| status["role"] == "leader")
}

/// The revision, the digest of the values and the definitions of a running cluster of 0.5, after checking its level. Unlike the digest
/// in the status, they do not change when a node restarts.
fn data_of(release: &Release, cluster: &Cluster) -> (Value, Value, String) {
    await_level(cluster, OLD_LEVEL);
    let folder = tempfile::tempdir().expect("a directory");
    let line = format!("-o json snapshot save {}", folder.path().join("snapshot").display());
    let mut saved: Value = release.ok(cluster, &line).parse().expect("JSON");
    assert!(
        saved["revision"].is_u64() && saved["data_digest"].is_string(),
        "{saved}"
    );
    // The snapshot is that of one node, and the others must have the same state.
    cluster.wait_until_equal();
    (
        saved["revision"].take(),
        saved["data_digest"].take(),
        release.ok(cluster, "dump"),
    )
}

#[track_caller]
fn assert_stops_with_advice(cluster: &Cluster, index: usize) {
    assert_eq!(cluster.wait_for_end(index).code(), Some(3));
    let log = cluster.log(index);
    let last = log.lines().last().unwrap_or_default();
    assert!(last.contains(ADVICE), "{last}");
}

/// Stops the running nodes, and starts all with today's program.
fn upgrade_together(cluster: &Cluster) {
    for index in cluster.indexes() {
        if cluster.pid(index).is_some() {
            assert!(cluster.stop(index).success());
        }
        cluster.use_program(index, programs::banyan());
    }
    cluster.start_all();
    assert_upgraded(cluster);
}

fn assert_upgraded(cluster: &Cluster) {
    await_level(cluster, FeatureLevel::KNOWN.number());
    cluster.wait_until_equal();
    for index in cluster.indexes() {
        let kept = contents::topics(cluster, index, "kept/1");
        assert_eq!(kept, [("kept/1".to_owned(), "one".to_owned())]);
    }
}

#[test]
#[ignore = "needs released programs"]
fn a_follower_beside_nodes_of_0_5_stops_and_can_go_back_or_on() {
    const NEW: usize = 2;
    let (release, cluster) = start_old();
    let before = data_of(&release, &cluster);

    replace_program(&cluster, NEW, &programs::banyan());
    assert_stops_with_advice(&cluster, NEW);
    assert_eq!(data_of(&release, &cluster), before);

    cluster.use_program(NEW, &release.node);
    cluster.start_node(NEW);
    assert_eq!(data_of(&release, &cluster), before);

    replace_program(&cluster, NEW, &programs::banyan());
    assert_stops_with_advice(&cluster, NEW);
    upgrade_together(&cluster);
}

#[test]
#[ignore = "needs released programs"]
fn the_only_possible_leader_beside_a_node_of_0_5_stops_and_can_go_back() {
    const NEW: usize = 0;
    let (behind, absent) = (1, 2);
    let (release, cluster) = start_old();
    assert!(cluster.stop(behind).success());
    release.ok(&cluster, "put kept/2 two");
    let before = data_of(&release, &cluster);
    assert!(cluster.stop(absent).success());
    assert!(cluster.stop(NEW).success());

    // The old node lacks a write, so it can only vote for the new one.
    cluster.spawn(behind);
    wait::until("an answer of the old node", READY_TIMEOUT, || {
        own_status(&cluster, behind)
    });
    cluster.use_program(NEW, programs::banyan());
    cluster.spawn(NEW);
    assert_stops_with_advice(&cluster, NEW);

    cluster.use_program(NEW, &release.node);
    cluster.start_all();
    assert_eq!(data_of(&release, &cluster), before);
    upgrade_together(&cluster);
}

/// Two new nodes are a quorum, and could raise the level without the old one.
#[test]
#[ignore = "needs released programs"]
fn two_nodes_beside_a_running_node_of_0_5_do_not_raise_the_level() {
    let (release, cluster) = start_old();
    let before = data_of(&release, &cluster);
    for index in [1, 2] {
        assert!(cluster.stop(index).success());
        cluster.use_program(index, programs::banyan());
    }
    for index in [1, 2] {
        cluster.spawn(index);
    }
    for index in [1, 2] {
        assert_stops_with_advice(&cluster, index);
        cluster.use_program(index, &release.node);
    }
    cluster.start_all();
    assert_eq!(data_of(&release, &cluster), before);
}

#[test]
#[ignore = "needs released programs"]
fn a_node_of_0_5_that_returns_after_the_raise_stops_and_can_go_on() {
    const OLD: usize = 2;
    let (_, cluster) = start_old();
    cluster
        .indexes()
        .for_each(|index| assert!(cluster.stop(index).success()));
    for index in [0, 1] {
        cluster.use_program(index, programs::banyan());
        cluster.spawn(index);
    }
    await_level(&cluster, FeatureLevel::FLOOR.number());

    cluster.spawn(OLD);
    assert_eq!(cluster.wait_for_end(OLD).code(), Some(3));
    cluster.use_program(OLD, programs::banyan());
    cluster.start_all();
    assert_upgraded(&cluster);
}
