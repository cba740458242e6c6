//! The secret that nodes prove to each other.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use banyan_peer::{PeerNet, Peers};
use banyan_runtime::net::Tcp;
use banyan_runtime::random::SystemRandom;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

const OLD: &str = "the old secret of these nodes";
const NEW: &str = "the new secret of these nodes";
const SECRET: &str = "BANYAN_JOIN_SECRET";
const FORMER: &str = "BANYAN_FORMER_JOIN_SECRET";
const DIFFERS: &str = "another `join_secret`";
const FILE: &str = ".banyan/join-secret";

fn start_all(cluster: &Cluster, environment: &[(&str, &str)]) {
    cluster.indexes().for_each(|index| cluster.spawn_in(index, environment));
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
}

fn restart(cluster: &Cluster, index: usize, environment: &[(&str, &str)]) {
    assert!(cluster.stop(index).success());
    cluster.spawn_in(index, environment);
    cluster.wait_until_ready(index);
}

fn wait_for_highest_level(cluster: &Cluster, index: usize) {
    wait::until("the highest level", READY_TIMEOUT, || {
        cluster
            .member(index)
            .filter(|member| member.feature_level == member.feature_level_max)
    });
}

fn wait_for_text(cluster: &Cluster, index: usize, path: &str, text: &str) {
    wait::until(text, READY_TIMEOUT, || cluster.get(index, path)?.1.find(text));
}

/// Whether the peer port of a node accepts a program that has the public id of the cluster, and `secret`.
fn accepts(cluster: &Cluster, index: usize, secret: &str) -> bool {
    let id = fs::read_to_string(cluster.data_dir(index).join("cluster-id")).unwrap();
    let net = PeerNet::new(Arc::new(Tcp), Arc::new(SystemRandom), secret, None);
    let peers = Peers::new(9, id.parse::<u64>().unwrap(), net);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime
        .block_on(peers.identify(&cluster.peer(index).to_string(), READY_TIMEOUT))
        .is_ok()
}

fn wait_until_refused(cluster: &Cluster, index: usize, secret: &str) {
    wait::until("a refusal", READY_TIMEOUT, || {
        (!accepts(cluster, index, secret)).then_some(())
    });
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn a_node_on_loopback_accepts_only_its_unix_user_also_without_a_state() {
    let (cluster, home) = (
        Cluster::new(2, &[("log_keep_bytes", "0")]),
        tempfile::tempdir().unwrap(),
    );
    let environment = [("HOME", text(home.path()))];
    start_all(&cluster, &environment);
    wait_for_highest_level(&cluster, 0);
    wait_until_refused(&cluster, 0, "");
    let file = home.path().join(FILE);
    let secret = fs::read_to_string(&file).unwrap();
    assert!(accepts(&cluster, 0, secret.trim()) && !cluster.log(0).contains(secret.trim()));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    wait::until("a purged log", READY_TIMEOUT, || {
        let _ = ureq::put(cluster.url(0, "/v1/topics/large")).send(&vec![7; 1_500_000][..]);
        cluster.member(0).filter(|member| member.purged_index > Some(0))
    });
    cluster.kill_all();
    fs::remove_dir_all(cluster.data_dir(0).join("state")).unwrap();
    cluster.spawn_in(0, &environment);
    wait_for_text(&cluster, 0, "/health/ready", "waits for a copy");
    assert!(!accepts(&cluster, 0, "") && accepts(&cluster, 0, secret.trim()));

    fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    cluster.spawn_in(1, &environment);
    assert_eq!(cluster.wait_for_end(1).code(), Some(2));
    assert!(cluster.log(1).contains("other users have access to this secret"));
}

#[test]
fn nodes_of_different_unix_users_found_no_cluster_without_a_secret() {
    let (cluster, homes) = (Cluster::new(2, &[]), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    for (index, home) in homes.iter().enumerate() {
        cluster.spawn_in(index, &[("HOME", text(home.path()))]);
    }
    wait_for_text(&cluster, 0, "/health/ready", DIFFERS);
    cluster.kill_all();
    for (index, home) in homes.iter().enumerate() {
        cluster.spawn_in(index, &[("HOME", text(home.path())), (SECRET, NEW)]);
    }
    cluster.wait_until_ready(0);
}

#[test]
fn nodes_without_a_home_are_protected_too() {
    let (pair, temporary) = (Cluster::new(2, &[]), tempfile::tempdir().unwrap());
    let environment = [("HOME", "/nonexistent"), ("TMPDIR", text(temporary.path()))];
    start_all(&pair, &environment);
    wait_for_highest_level(&pair, 0);
    wait_until_refused(&pair, 0, "");

    // A folder that others can write is not used. A single node needs none.
    let folder = fs::read_dir(temporary.path()).unwrap().next().unwrap().unwrap().path();
    fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
    let single = Cluster::new(1, &[]);
    start_all(&single, &environment);
    wait_for_highest_level(&single, 0);
    wait_until_refused(&single, 0, "");
    assert!(!accepts(
        &single,
        0,
        fs::read_to_string(folder.join("join-secret")).unwrap().trim()
    ));
}

#[test]
fn a_join_token_does_not_replace_the_secret() {
    let cluster = Cluster::growing(2, 1, &[]);
    cluster.spawn_in(0, &[(SECRET, OLD)]);
    cluster.wait_until_ready(0);
    let printed = banyanctl::ok(&cluster, &[0], "member add --learner");
    let token = printed.split('"').find(|word| word.starts_with("banyan-")).unwrap();
    let address = cluster.peer(0).to_string();
    let join = |secret| {
        cluster.spawn_in(
            1,
            &[
                ("BANYAN_JOIN", &address),
                ("BANYAN_JOIN_TOKEN", token),
                (SECRET, secret),
            ],
        );
    };
    join(NEW);
    assert_eq!(cluster.wait_for_end(1).code(), Some(4));
    assert!(cluster.log(1).contains(DIFFERS));
    join(OLD);
    cluster.wait_until_ready(1);
}

#[test]
fn the_secret_changes_node_by_node_and_then_excludes_the_old_one() {
    let cluster = Cluster::new(3, &[]);
    start_all(&cluster, &[]);
    wait_for_highest_level(&cluster, 0);
    let rounds: [&[_]; 3] = [
        &[(SECRET, OLD), (FORMER, "none")],
        &[(SECRET, NEW), (FORMER, OLD)],
        &[(SECRET, NEW)],
    ];
    for environment in rounds {
        for index in cluster.indexes() {
            restart(&cluster, index, environment);
            banyanctl::ok(&cluster, &[index], "put a 1");
        }
    }
    assert!(cluster.stop(2).success());
    cluster.spawn_in(2, &[(SECRET, OLD)]);
    wait_for_text(
        &cluster,
        2,
        "/v1/cluster",
        "join_secret differs from that of node 1 and node 2",
    );
    banyanctl::ok(&cluster, &[0], "put a hidden");
    assert_eq!(cluster.get(2, "/health/ready").unwrap().0, 503);
    assert!(
        !cluster
            .get(2, "/v1/topics/a?consistency=local")
            .unwrap()
            .1
            .contains("hidden")
    );
}

#[test]
fn the_level_waits_for_a_common_secret() {
    let cluster = Cluster::new(3, &[]);
    start_all(&cluster, &[("BANYAN_FEATURE_LEVEL_MAX", "7")]);
    restart(&cluster, 2, &[(SECRET, OLD)]);
    (0..2).for_each(|index| restart(&cluster, index, &[(SECRET, NEW)]));
    wait_for_text(
        &cluster,
        0,
        "/v1/cluster",
        "join_secret differs from that of node 1 and node 2",
    );
    // A secret that a member only accepts does not count: two others may have nothing in common.
    restart(&cluster, 2, &[(SECRET, OLD), (FORMER, NEW)]);
    wait_for_text(
        &cluster,
        2,
        "/v1/cluster",
        "join_secret differs from that of node 1 and node 2",
    );
    banyanctl::ok(&cluster, &[2], "put a 1");
    assert!(
        cluster
            .wait_until_equal()
            .iter()
            .all(|member| member.feature_level == Some(7))
    );
    restart(&cluster, 2, &[(SECRET, NEW)]);
    for index in cluster.indexes() {
        wait_for_highest_level(&cluster, index);
        wait_until_refused(&cluster, index, OLD);
    }
    banyanctl::ok(&cluster, &[2], "put a 2");
}
