//! Nodes with the same settings follow a list of nodes.

use std::fs;
use std::time::Duration;

use banyan_api::cluster::ClusterStatus;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::evidence::{Evidence, read_state};
use banyan_testing::load::{Load, LoadOptions};
use banyan_testing::{banyanctl, programs, wait};

use crate::storage::repair::wait_for_health;

const SECRET: &str = "the secret of these nodes";
/// Longest time without an acknowledged write.
const PATIENCE: Duration = Duration::from_secs(60);

fn start(size: usize, listed: usize) -> Cluster {
    let cluster = Cluster::growing(size, 0, &[]);
    cluster.list_nodes(listed);
    (0..listed).for_each(|index| cluster.spawn_listed(index, SECRET));
    cluster
}

/// Waits until the first nodes are ready, and have exactly the voters `ids`.
pub(crate) fn wait_for_voters(cluster: &Cluster, ids: &[u64]) {
    for index in 0..ids.len() {
        wait::until(&format!("voters {ids:?}"), READY_TIMEOUT, || {
            let (_, body) = cluster.get(index, "/v1/cluster").filter(|(status, _)| *status == 200)?;
            let members = serde_json::from_str::<ClusterStatus>(&body).unwrap().members;
            let found = members.iter().map(|member| (member.id, member.role != "learner"));
            found.eq(ids.iter().map(|id| (*id, true))).then_some(())
        });
        cluster.wait_until_ready(index);
    }
}

fn wait_for_reason(cluster: &Cluster, index: usize, reason: &str) {
    wait::until(reason, READY_TIMEOUT, || {
        cluster
            .get(index, "/health/ready")
            .filter(|(status, body)| *status == 503 && body.contains(reason))
    });
}

fn empty(cluster: &Cluster, index: usize) {
    cluster.kill(index);
    fs::remove_dir_all(cluster.data_dir(index)).unwrap();
}

/// Runs `events` while clients write, and then finds every acknowledged write at every node.
pub(crate) fn under_writes(cluster: &Cluster, events: impl FnOnce()) {
    let options = LoadOptions {
        faithful_writers: 0,
        window: 1,
        ..LoadOptions::default()
    };
    let writers = Load::run(cluster, options, |load| {
        load.wait_until_acknowledged(100, PATIENCE);
        events();
        load.wait_until_acknowledged(load.acknowledged() + 100, PATIENCE);
    });
    for index in cluster.indexes() {
        let evidence = Evidence {
            writers: &writers,
            observers: &[],
            state: &read_state(cluster, index),
        };
        println!("{}", evidence.check());
    }
}

#[test]
fn a_cluster_grows_shrinks_and_grows_again() {
    let cluster = start(5, 3);
    wait_for_voters(&cluster, &[1, 2, 3]);
    under_writes(&cluster, || {
        cluster.spawn_listed(3, SECRET);
        wait_for_reason(&cluster, 3, "not in the list");
        cluster.list_nodes(5);
        cluster.spawn_listed(4, "the secret of other nodes");
        wait_for_voters(&cluster, &[1, 2, 3, 4]);
        wait_for_reason(&cluster, 4, "another `join_secret`");
        cluster.kill(4);
        cluster.spawn_listed(4, SECRET);
        wait_for_voters(&cluster, &[1, 2, 3, 4, 5]);

        // One of the two runs during its removal, and the other is down.
        cluster.kill(4);
        cluster.list_nodes(3);
        wait_for_voters(&cluster, &[1, 2, 3]);
        wait_for_reason(&cluster, 3, "not in the list");
        cluster.list_nodes(5);
        cluster.spawn_listed(4, SECRET);
        wait_for_voters(&cluster, &[1, 2, 3, 6, 7]);
    });
    let aside = cluster.data_dir(4).join("removed-1");
    let old = banyanctl::ok(
        &cluster,
        &[0],
        &format!("recover --dry-run --data-dir {}", aside.display()),
    );
    assert!(old.contains("node 5 of cluster"), "{old}");
}

#[test]
fn emptied_nodes_wait_for_the_data_and_join_its_recovery() {
    let cluster = start(3, 3);
    wait_for_voters(&cluster, &[1, 2, 3]);
    banyanctl::ok(&cluster, &[2], "put kept value");
    cluster.kill_all();
    for index in [0, 1] {
        empty(&cluster, index);
        cluster.spawn_listed(index, SECRET);
    }
    wait_for_reason(&cluster, 0, &format!("{} has not answered", cluster.peer(2)));
    cluster.spawn_listed(2, SECRET);
    wait_for_reason(&cluster, 0, "no quorum to admit it");
    assert_eq!(cluster.get(0, "/v1/topics/kept?consistency=local").unwrap().0, 503);

    // They found no new cluster, even if the last disk is missing for a while.
    cluster.kill(2);
    let (data_dir, detached) = (cluster.data_dir(2), cluster.data_dir(2).with_extension("detached"));
    fs::rename(&data_dir, &detached).unwrap();
    cluster.spawn_listed(2, SECRET);
    wait_for_reason(&cluster, 0, "these nodes had a cluster");
    empty(&cluster, 2);
    fs::rename(&detached, &data_dir).unwrap();

    banyanctl::ok(
        &cluster,
        &[0],
        &format!("recover --yes --data-dir {}", data_dir.display()),
    );
    cluster.spawn_listed(2, SECRET);
    wait_for_voters(&cluster, &[3, 4, 5]);
    assert_eq!(cluster.get(0, "/v1/topics/kept"), Some((200, "value".to_owned())));
}

#[test]
fn a_restored_node_accepts_nothing_while_others_have_their_data() {
    let cluster = start(3, 3);
    wait_for_voters(&cluster, &[1, 2, 3]);
    let file = cluster.nodes_file().with_extension("snapshot");
    banyanctl::ok(&cluster, &[0], &format!("snapshot save {}", file.display()));
    empty(&cluster, 0);
    let (file, data_dir, peer) = (file.display(), cluster.data_dir(0), cluster.peer(0));
    let restore = format!(
        "snapshot restore {file} --data-dir {} --node-id 1 --member 1@{peer}",
        data_dir.display()
    );
    banyanctl::ok(&cluster, &[0], &restore);
    for start_count in 1..=2 {
        cluster.spawn_listed(0, SECRET);
        // The line comes after several election timeouts.
        wait::until("a warning", READY_TIMEOUT, || {
            (cluster
                .log(0)
                .lines()
                .filter(|line| line.contains("waiting reason") && line.contains("has other data"))
                .count()
                == start_count)
                .then_some(())
        });
        let answer = ureq::put(cluster.url(0, "/v1/topics/lost")).send("value");
        assert!(matches!(answer, Err(ureq::Error::StatusCode(503))), "{answer:?}");
        cluster.kill(0);
    }
}

/// With `BANYAN_BEFORE`, the cluster begins with that program, as in `compatibility::mixed`.
#[test]
fn a_cluster_changes_to_a_list_one_node_at_a_time() {
    let cluster = Cluster::new(3, &[("former_join_secret", "none")]);
    if let Some(program) = std::env::var_os("BANYAN_BEFORE") {
        cluster.indexes().for_each(|index| cluster.use_program(index, &program));
    }
    cluster.start_all();
    cluster.list_nodes(3);
    under_writes(&cluster, || {
        for index in cluster.indexes() {
            assert!(cluster.stop(index).success());
            cluster.use_program(index, programs::banyan());
            cluster.spawn_listed(index, SECRET);
            wait_for_voters(&cluster, &[1, 2, 3]);
        }
        empty(&cluster, 0);
        cluster.spawn_listed(0, SECRET);
        wait_for_voters(&cluster, &[2, 3, 4]);
    });
    // The node is a learner so briefly that the command can miss it.
    wait::until("accepted demotion", READY_TIMEOUT, || {
        let ran = banyanctl::run(&cluster, &[0], "member demote 3 --timeout 40");
        assert!(!ran.stderr.contains("not completed"), "{ran:?}");
        (ran.code == 0).then_some(())
    });
    for step in ["demote node 3 to a learner", "promote node 3 to a voter"] {
        wait::until(step, READY_TIMEOUT, || {
            cluster.indexes().find(|index| cluster.log(*index).contains(step))
        });
    }
    wait_for_voters(&cluster, &[2, 3, 4]);
}

#[test]
fn an_invalid_list_and_an_unlisted_token_change_nothing() {
    let cluster = start(2, 1);
    wait_for_voters(&cluster, &[1]);
    fs::write(cluster.nodes_file(), "").unwrap();
    wait::until("a warning", READY_TIMEOUT, || {
        cluster.log(0).find("keeping the previous list")
    });
    let added = banyanctl::ok(&cluster, &[0], "member add");
    let token = added.split('"').find(|word| word.starts_with("banyan-")).unwrap();
    let member = cluster.peer(0).to_string();
    cluster.spawn_with(1, &[("join", &member), ("join_token", token), ("join_secret", SECRET)]);
    assert_eq!(cluster.wait_for_end(1).code(), Some(4));
    assert!(cluster.log(1).contains("lacks this address"));
    wait_for_voters(&cluster, &[1]);
}

#[test]
fn a_new_node_that_a_leader_has_polled_founds_nothing() {
    let cluster = start(2, 1);
    wait_for_voters(&cluster, &[1]);
    cluster.list_nodes(2);
    let own = cluster.peer(1).to_string();
    let nodes = format!("{own},{}", cluster.mqtt(1));
    cluster.spawn_without_id(1, &[("nodes", &nodes), ("join_secret", SECRET)]);
    wait::until("a stored claim", READY_TIMEOUT, || {
        fs::read_to_string(cluster.data_dir(1).join("founding"))
            .ok()?
            .find("\"claimed_by\":1")
    });
    cluster.kill_all();
    cluster.spawn_without_id(1, &[("nodes", &own)]);
    wait_for_reason(&cluster, 1, "these nodes had a cluster");
}

#[test]
#[ignore = "slow"]
fn a_lasting_difference_from_the_list_is_an_alarm() {
    let cluster = start(4, 3);
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.list_nodes(4);
    wait_for_health(&cluster, 0, "healthy");
    let missing = format!(
        "members-differ at node 1: {} is listed, but is not a member",
        cluster.peer(3)
    );
    wait_for_health(&cluster, 0, &missing);
    wait::until("the leader's obstacle", READY_TIMEOUT, || {
        let alarms = cluster.status(0)?.alarms;
        alarms.iter().find_map(|alarm| alarm.detail.find("has not answered"))
    });
    cluster.spawn_listed(3, SECRET);
    wait_for_health(&cluster, 0, "healthy: 4 of 4");

    // A member cannot leave while a listed node is down.
    cluster.kill(2);
    cluster.list_nodes(3);
    wait::until("an alarm about node 4", READY_TIMEOUT, || {
        let alarms = cluster.status(0)?.alarms;
        alarms
            .iter()
            .find_map(|alarm| alarm.detail.find("is a member, but is not listed"))
    });
    cluster.spawn_listed(2, SECRET);
    wait_for_health(&cluster, 0, "healthy: 3 of 3");
}
