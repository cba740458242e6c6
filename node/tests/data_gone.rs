//! A node that has lost its data and restarts with its old id is refused, and its last log line says what to do.
//!
//! It no longer has the entries that it acknowledged: counted as a voter, it could form a majority with a node that
//! lacks them too.

#![allow(
    clippy::disallowed_methods,
    reason = "nodes are separate processes and run in real time"
)]

use std::fs;
use std::time::Duration;

use banyan_testing::cluster::Cluster;
use banyan_testing::evidence::{Evidence, read_state};
use banyan_testing::load::{Load, LoadOptions};

/// Longest time without any acknowledged write while a majority is up.
const PATIENCE: Duration = Duration::from_secs(30);
/// The node that loses its data.
const LOST: usize = 2;
/// Exit code for "refused by the cluster".
const REFUSED: i32 = 4;

#[test]
fn node_with_lost_data_cannot_rejoin_under_its_id() {
    let cluster = Cluster::start(3, &[]);
    let writers = Load::run(&cluster, LoadOptions::default(), |load| {
        load.wait_until_acknowledged(500, PATIENCE);
        cluster.kill(LOST);
        let directory = cluster.data_dir(LOST);
        let cluster_id = fs::read(directory.join("cluster-id")).expect("the name of the cluster");
        fs::remove_dir_all(&directory).expect("the data of node 3");
        refused(&cluster, "node 3 was a member, but its data directory is empty");
        load.wait_until_acknowledged(load.acknowledged() + 200, PATIENCE);
        // The node still has its cluster's name, but no other data.
        fs::create_dir_all(&directory).expect("a directory");
        fs::write(directory.join("cluster-id"), cluster_id).expect("the name of the cluster");
        refused(&cluster, "the data of node 3 is missing");
        load.wait_until_acknowledged(load.acknowledged() + 200, PATIENCE);
    });
    cluster.wait_until_equal();
    let state = read_state(&cluster, 0);
    assert!(read_state(&cluster, 1) == state, "nodes 1 and 2 list different states");
    let evidence = Evidence {
        writers: &writers,
        observers: &[],
        state: &state,
    };
    println!("{}", evidence.check());
}

/// Starts the node that has lost its data and asserts that it exits with this reason.
fn refused(cluster: &Cluster, why: &str) {
    cluster.spawn(LOST);
    let status = cluster.wait_for_end(LOST);
    let log = cluster.log(LOST);
    let said = log.lines().rev().find(|line| line.starts_with("banyan: "));
    let said = said.unwrap_or("nothing");
    println!("{said}");
    assert_eq!(status.code(), Some(REFUSED), "{said}");
    assert!(said.contains(why), "{said}");
}

/// A node that did not exist when the others started is not affected.
#[test]
fn new_node_may_start_late() {
    let cluster = Cluster::new(3, &[]);
    for index in [0, 1] {
        cluster.spawn(index);
    }
    for index in [0, 1] {
        cluster.wait_until_ready(index);
    }
    cluster.start_node(LOST);
    // Neither is a node that restarts with its data.
    cluster.kill(LOST);
    cluster.start_node(LOST);
    cluster.wait_until_equal();
}
