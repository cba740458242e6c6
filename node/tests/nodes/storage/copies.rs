//! Nodes that start on a copy of a data directory: after the rollback of a machine, or as its clone.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use banyan_consensus::data_loss::witness;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

use super::data_gone::refused;
use super::repair::{SECRET, start_listed};
use crate::membership::listed::wait_for_voters;

const ROLLED_BACK: &str = "is an earlier copy";

/// Copies the data of a running node at one moment, like the snapshot of a machine.
fn copy_of(cluster: &Cluster, index: usize) -> PathBuf {
    let copy = cluster.data_dir(index).with_extension("copy");
    cluster.pause(index);
    let copied = Command::new("cp")
        .arg("-Rp")
        .args([&cluster.data_dir(index), &copy])
        .status();
    cluster.resume(index);
    assert!(copied.expect("cp runs").success());
    copy
}

/// Exchanges the data of a stopped node with `other`.
fn swap(cluster: &Cluster, index: usize, other: &Path) {
    let (own, between) = (cluster.data_dir(index), other.with_extension("between"));
    for (from, to) in [(&*own, &*between), (other, &own), (&between, other)] {
        fs::rename(from, to).expect("a directory");
    }
}

/// Writes, and waits until node `by` has stored that node `of` has the write.
fn write_witnessed(cluster: &Cluster, of: usize, by: usize) {
    banyanctl::ok(cluster, &[by], "put kept 1");
    let applied = cluster
        .member(by)
        .and_then(|member| member.applied_index)
        .expect("an index");
    wait::until("the witnessed write", READY_TIMEOUT, || {
        let rows = fs::read(cluster.data_dir(by).join("log").join(witness::FILE)).ok()?;
        witness::decode(&rows).find(|(id, progress)| *id == cluster.id(of) && progress.index >= applied)
    });
}

#[test]
fn rolled_back_follower_is_refused_until_it_has_its_latest_data() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.wait_for_leader();
    let (follower, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let copy = copy_of(&cluster, follower);
    // The write then needs the follower's acknowledgement.
    cluster.kill(third);
    banyanctl::ok(&cluster, &[leader], "put kept 1");
    cluster.kill(follower);
    swap(&cluster, follower, &copy);
    refused(&cluster, follower, ROLLED_BACK);
    cluster.assert_running(leader);

    cluster.kill(leader);
    refused(&cluster, follower, ROLLED_BACK);

    swap(&cluster, follower, &copy);
    cluster.start_all();
    assert_eq!(cluster.get(third, "/v1/topics/kept"), Some((200, "1".to_owned())));
}

/// These two would elect a leader that lacks an acknowledged write.
#[test]
fn rolled_back_leader_forms_no_majority_with_a_lagging_node() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.wait_for_leader();
    let (lagging, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let copy = copy_of(&cluster, leader);
    write_witnessed(&cluster, leader, lagging);
    cluster.kill(lagging);
    banyanctl::ok(&cluster, &[third], "put kept 2");
    cluster.kill(leader);
    cluster.kill(third);
    swap(&cluster, leader, &copy);
    cluster.spawn(lagging);
    refused(&cluster, leader, ROLLED_BACK);
    cluster.start_node(third);
    assert_eq!(cluster.get(third, "/v1/topics/kept"), Some((200, "2".to_owned())));
}

/// The copy is from the time when the node was the only member, so it connects to no other.
#[test]
fn rolled_back_node_with_a_list_is_replaced() {
    let cluster = Cluster::growing(3, 0, &[]);
    cluster.list_nodes(1);
    cluster.spawn_listed(0, SECRET);
    cluster.wait_until_ready(0);
    let copy = copy_of(&cluster, 0);
    cluster.list_nodes(3);
    (1..3).for_each(|index| cluster.spawn_listed(index, SECRET));
    wait_for_voters(&cluster, &[1, 2, 3]);
    write_witnessed(&cluster, 0, 1);
    cluster.kill(0);
    swap(&cluster, 0, &copy);
    cluster.spawn_listed(0, SECRET);
    wait_for_voters(&cluster, &[2, 3, 4]);
    assert_eq!(cluster.get(0, "/v1/topics/kept"), Some((200, "1".to_owned())));
    assert!(cluster.data_dir(0).join("removed-1/log").exists());
}

#[test]
fn clone_is_refused_and_the_original_stays() {
    let cluster = Cluster::start(3, &[]);
    let clones = Cluster::growing(3, 0, &[]);
    for index in cluster.indexes() {
        fs::rename(copy_of(&cluster, index), clones.data_dir(index)).expect("a directory");
        let original = cluster.peer(index).to_string();
        // A cloned machine may keep the name of the original in its settings.
        for advertised in [&clones.peer(index).to_string(), &original] {
            clones.spawn_with(index, &[("peer_advertise", advertised)]);
            refused(&clones, index, "already runs at another address");
        }
        banyanctl::ok(&cluster, &[index], "put kept 1");
        assert_eq!(cluster.member(index).expect("a status").peer_address, original);
    }
    cluster.wait_until_equal();
}

/// The copy answers the leader's polls for a moment, under the leader's id.
#[test]
fn a_copy_of_the_leader_at_a_listed_address_removes_no_member() {
    let cluster = Cluster::growing(3, 0, &[]);
    start_listed(&cluster);
    let leader = cluster.wait_for_leader();
    let stopped = (leader + 1) % 3;
    assert!(cluster.stop(stopped).success());
    let other = copy_of(&cluster, leader);
    swap(&cluster, stopped, &other);
    // As a supervisor would.
    for _ in 0..10 {
        cluster.spawn_listed(stopped, SECRET);
        refused(&cluster, stopped, "already runs at another address");
    }
    let health = banyanctl::run(&cluster, &[leader], "health").stdout;
    assert!(health.starts_with("alarms: 2 of 3 members"), "{health}");

    swap(&cluster, stopped, &other);
    cluster.spawn_listed(stopped, SECRET);
    wait_for_voters(&cluster, &[1, 2, 3]);
}
