//! A node that has lost its data and restarts with its old id is refused, and its last log line says what to do.
//!
//! It no longer has the entries that it acknowledged: counted as a voter, it could form a majority with a node that
//! lacks them too. Several such nodes do not found the cluster again.

use std::fs;
use std::time::Duration;

use banyan_api::cluster::MembershipChange;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::evidence::{Evidence, read_state};
use banyan_testing::load::{Load, LoadOptions};
use banyan_testing::{banyanctl, wait};

/// Longest time without any acknowledged write while a majority is up.
const PATIENCE: Duration = Duration::from_secs(30);
/// The node that loses its data.
const LOST: usize = 2;
/// Exit code for "refused by the cluster".
const REFUSED: i32 = 4;
/// The override with which a majority founds a cluster.
const MAJORITY: &[(&str, &str)] = &[("bootstrap_majority", "true")];

#[test]
fn node_with_lost_data_cannot_rejoin_under_its_id() {
    let cluster = Cluster::start(3, &[]);
    let writers = Load::run(&cluster, LoadOptions::default(), |load| {
        load.wait_until_acknowledged(500, PATIENCE);
        cluster.kill(LOST);
        let directory = cluster.data_dir(LOST);
        let cluster_id = fs::read(directory.join("cluster-id")).expect("the name of the cluster");
        fs::remove_dir_all(&directory).expect("the data of node 3");
        refused(&cluster, LOST, "node 3 was a member, but its data directory is empty");
        load.wait_until_acknowledged(load.acknowledged() + 200, PATIENCE);
        // The node still has its cluster's name, but no other data.
        fs::create_dir_all(&directory).expect("a directory");
        fs::write(directory.join("cluster-id"), cluster_id).expect("the name of the cluster");
        refused(&cluster, LOST, "the data of node 3 is missing");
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

/// Starts node `index`, unless it runs; asserts that it exits with this reason.
pub(crate) fn refused(cluster: &Cluster, index: usize, why: &str) {
    if cluster.pid(index).is_none() {
        cluster.spawn(index);
    }
    let status = cluster.wait_for_end(index);
    let log = cluster.log(index);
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
        cluster.spawn_with(index, MAJORITY);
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

/// A stopped cluster of three whose topic `kept` is on every disk, and its id. Without the files that name it, its directories are
/// those of 0.1 and 0.2: their id follows from the settings.
fn stopped_cluster(is_of_earlier_version: bool) -> (Cluster, String) {
    let cluster = Cluster::start(3, &[]);
    if is_of_earlier_version {
        cluster.kill_all();
        for index in cluster.indexes() {
            fs::remove_file(cluster.data_dir(index).join("founding")).expect("the founding");
            fs::remove_file(cluster.data_dir(index).join("cluster-id")).expect("the id of the cluster");
            fs::remove_file(cluster.data_dir(index).join("state/owner")).expect("the owner of the state");
        }
        cluster.start_all();
    }
    banyanctl::ok(&cluster, &[0], "put kept 1");
    cluster.wait_until_equal();
    let cluster_id = cluster.status(0).expect("a status").cluster_id;
    cluster
        .indexes()
        .for_each(|index| assert!(cluster.stop(index).success()));
    (cluster, cluster_id)
}

fn empty_two(cluster: &Cluster) {
    (0..2).for_each(|index| fs::remove_dir_all(cluster.data_dir(index)).expect("its data"));
}

fn wait_for_reason(cluster: &Cluster, index: usize, reason: &str) {
    wait::until(reason, READY_TIMEOUT, || {
        let (status, body) = cluster.get(index, "/health/ready")?;
        assert_eq!(status, 503, "node {} is ready", cluster.id(index));
        (body.contains(reason) && cluster.log(index).contains(reason)).then_some(())
    });
}

fn assert_keeps_its_data(cluster: &Cluster, cluster_id: &str) {
    cluster.assert_running(2);
    assert_eq!(
        cluster.get(2, "/v1/topics/kept?consistency=local"),
        Some((200, "1".to_owned()))
    );
    assert_eq!(cluster.status(2).expect("a status").cluster_id, cluster_id);
}

#[test]
fn node_without_data_answers_no_local_read() {
    let cluster = Cluster::new(3, &[]);
    cluster.spawn(0);
    wait_for_reason(&cluster, 0, "has not answered");
    for path in [
        "/v1/topics/kept?consistency=local",
        "/v1/cluster/snapshot?consistency=local",
    ] {
        assert_eq!(cluster.get(0, path).map(|(status, _)| status), Some(503), "{path}");
    }
}

#[test]
fn two_emptied_nodes_wait_for_the_third_and_are_refused() {
    for is_of_earlier_version in [false, true] {
        let (cluster, cluster_id) = stopped_cluster(is_of_earlier_version);
        empty_two(&cluster);
        (0..2).for_each(|index| cluster.spawn(index));
        let silent = format!("node 3 at {} has not answered", cluster.peer(2));
        (0..2).for_each(|index| wait_for_reason(&cluster, index, &silent));
        cluster.spawn(2);
        (0..2).for_each(|index| refused(&cluster, index, "run `banyanctl recover` there"));
        assert_keeps_its_data(&cluster, &cluster_id);
    }
}

#[test]
fn nodes_of_different_foundings_refuse_each_other() {
    for is_of_earlier_version in [false, true] {
        let (cluster, cluster_id) = stopped_cluster(is_of_earlier_version);
        empty_two(&cluster);
        (0..2).for_each(|index| cluster.spawn_with(index, MAJORITY));
        (0..2).for_each(|index| cluster.wait_until_ready(index));
        assert_ne!(cluster.status(0).expect("a status").cluster_id, cluster_id);
        banyanctl::ok(&cluster, &[0], "put kept 2");
        cluster.spawn(2);
        for index in cluster.indexes() {
            wait::until("the alarm other-cluster", READY_TIMEOUT, || {
                let alarms = cluster.status(index)?.alarms;
                let alarm = alarms.iter().find(|alarm| alarm.kind == "other-cluster")?;
                assert!(alarm.action.contains("banyanctl recover"), "{alarm:?}");
                alarms.iter().all(|alarm| alarm.kind != "unreachable").then_some(())
            });
        }
        assert_keeps_its_data(&cluster, &cluster_id);
        assert_eq!(cluster.get(1, "/v1/topics/kept"), Some((200, "2".to_owned())));
    }
}

/// Two such nodes would elect a leader with an empty log.
#[test]
fn node_that_has_lost_only_log_and_state_does_not_start() {
    let cluster = Cluster::start(1, &[]);
    wait::until("the mark that the node has data", READY_TIMEOUT, || {
        let founding = fs::read_to_string(cluster.data_dir(0).join("founding")).ok()?;
        founding.contains("has_data").then_some(())
    });
    cluster.kill(0);
    for entry in fs::read_dir(cluster.data_dir(0)).expect("its data") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            fs::remove_dir_all(path).expect("a part of its data");
        } else if path.ends_with("checkpoint") {
            fs::remove_file(path).expect("the mark of its state");
        }
    }
    refused(&cluster, 0, "the data of node 1 is missing");
}

/// The id of a restored cluster follows from the backup and the members, so it cannot tell two restores apart.
#[test]
fn backup_restored_again_on_two_nodes_does_not_overwrite_the_third() {
    let old = Cluster::start(1, &[]);
    let directory = tempfile::tempdir().expect("a directory");
    let backup = directory.path().join("backup").display().to_string();
    banyanctl::ok(&old, &[0], &format!("snapshot save {backup}"));
    let cluster = Cluster::new(3, &[]);
    let restore = |index: usize| {
        let members = cluster
            .indexes()
            .map(|index| format!("--member {}@{}", cluster.id(index), cluster.peer(index)));
        let (members, data_dir) = (members.collect::<Vec<_>>().join(" "), cluster.data_dir(index));
        let node = format!("--node-id {} --data-dir {}", cluster.id(index), data_dir.display());
        banyanctl::ok(&old, &[0], &format!("snapshot restore {backup} {node} {members}"));
    };
    cluster.indexes().for_each(restore);
    cluster.start_all();
    banyanctl::ok(&cluster, &[0], "put kept 1");
    cluster.wait_until_equal();
    let cluster_id = cluster.status(0).expect("a status").cluster_id;
    cluster
        .indexes()
        .for_each(|index| assert!(cluster.stop(index).success()));
    empty_two(&cluster);
    (0..2).for_each(restore);
    (0..2).for_each(|index| cluster.spawn_with(index, MAJORITY));
    (0..2).for_each(|index| cluster.wait_until_ready(index));
    cluster.spawn(2);
    wait::until("the alarm other-cluster", READY_TIMEOUT, || {
        let alarms = cluster.status(2)?.alarms;
        alarms.iter().any(|alarm| alarm.kind == "other-cluster").then_some(())
    });
    assert_keeps_its_data(&cluster, &cluster_id);
}

#[test]
fn a_majority_creates_the_first_administrator() {
    let password = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&password, "a long enough password").expect("a password");
    let cluster = Cluster::new(3, &[("admin_password_file", &password.path().display().to_string())]);
    (0..2).for_each(|index| cluster.spawn_with(index, MAJORITY));
    cluster.wait_until_ready(0);
    assert_eq!(cluster.get(0, "/v1/topics/any").map(|(status, _)| status), Some(401));
}

#[test]
fn new_disk_joins_after_a_start_with_the_former_settings() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.kill(LOST);
    fs::remove_dir_all(cluster.data_dir(LOST)).expect("its data");
    cluster.spawn_with(LOST, &[("admin_password_file", "deleted")]);
    assert_eq!(cluster.wait_for_end(LOST).code(), Some(2));
    assert!(cluster.log(LOST).contains("member add --replace 3"));
    let added = banyanctl::ok(&cluster, &[0], "-o json member add --replace 3");
    let added: MembershipChange = serde_json::from_str(&added).expect("a change");
    let token = added.token.expect("a token");
    cluster.set_founders(0);
    cluster.spawn_without_id(LOST, &[("join", &token.join.join(",")), ("join_token", &token.token)]);
    cluster.wait_until_ready(LOST);
    assert_eq!(cluster.status(LOST).expect("a status").node_id, 4);
}
