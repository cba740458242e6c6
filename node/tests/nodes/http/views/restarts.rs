//! Readiness after a restart that has lost the index of a view.

use std::fs;

use banyan_testing::cluster::Cluster;

use super::*;

/// A cluster with the view `v`, whose build takes longer than the start of a node.
fn with_slow_view(size: usize) -> Cluster {
    let cluster = Cluster::start(size, &[]);
    let node = Endpoint::at(cluster.http(0));
    node.put_all((0..100).map(|number| format!("a/{number}")), "1");
    let map = "doc => { for (let n = 0; n < 3e5; n++); emit(doc) }";
    node.define("v", &json!({ "filter": "a/+", "map": map }));
    cluster
}

/// Stops the node, and gives its index the name that it has in the format of 0.4.
fn stop_for_upgrade(cluster: &Cluster, index: usize) {
    assert!(cluster.stop(index).success());
    let found = fs::read_dir(cluster.data_dir(index).join("views")).unwrap().next();
    let path = found.expect("an index").unwrap().path();
    let (definition, _version) = path.to_str().unwrap().rsplit_once('-').unwrap();
    fs::rename(&path, format!("{definition}-1.1")).unwrap();
}

/// The state of the node's own index at the moment at which the node becomes ready.
fn state_once_ready(cluster: &Cluster, index: usize) -> Value {
    wait::until("a ready node", PATIENCE, || {
        cluster.get(index, "/health/ready").filter(|(status, _)| *status == 200)
    });
    let view = Endpoint::at(cluster.http(index)).view("v");
    view["nodes"][index]["state"].clone()
}

#[test]
fn a_node_is_ready_after_an_upgrade_once_it_has_its_indexes_again() {
    let cluster = with_slow_view(3);
    stop_for_upgrade(&cluster, 0);
    cluster.spawn(0);
    assert_eq!(state_once_ready(&cluster, 0), "active");
    assert_eq!(cluster.log(0).matches("index build started").count(), 2);
}

#[test]
fn a_node_without_an_index_waits_while_only_one_other_has_it() {
    let cluster = with_slow_view(2);
    assert!(cluster.stop(0).success());
    fs::remove_dir_all(cluster.data_dir(0).join("views")).unwrap();
    cluster.spawn(0);
    assert_eq!(state_once_ready(&cluster, 0), "active");
}

#[test]
fn nodes_do_not_wait_for_an_index_that_none_has() {
    let cluster = Cluster::start(2, &[]);
    let node = Endpoint::at(cluster.http(0));
    node.put_all((0..5_000).map(|number| format!("a/{number}")), "1");
    let map = "doc => { for (let n = 0; n < 5e5; n++); emit(doc) }";
    assert_eq!(node.put_view("v", &json!({ "filter": "a/+", "map": map })).status, 201);
    assert_eq!(state_once_ready(&cluster, 1), "building");
    cluster.kill_all();
    cluster.start_all();
    assert_eq!(state_once_ready(&cluster, 0), "building");
}
