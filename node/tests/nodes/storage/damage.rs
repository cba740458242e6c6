//! Bits flip in the files of running nodes.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

use crate::membership::listed::{under_writes, wait_for_voters};

const SCRUBBING: &[(&str, &str)] = &[("scrub_s", "2")];
const SECRET: &str = "the secret of these nodes";

fn flip(path: &Path, offset: u64) {
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 4], offset).unwrap();
}

/// Flips a bit in the first record of the log. A second call repairs it.
fn flip_in_log(cluster: &Cluster, index: usize) {
    flip(&cluster.data_dir(index).join("log/0000000000000001.log"), 4_150);
}

fn largest_table(directory: &Path) -> Option<PathBuf> {
    let paths = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path());
    let tables = paths.filter_map(|path| {
        if directory.ends_with("tables") {
            Some(path)
        } else {
            largest_table(&path)
        }
    });
    tables.max_by_key(|path| path.metadata().map_or(0, |file| file.len()))
}

fn listed_cluster() -> Cluster {
    let cluster = Cluster::growing(3, 0, SCRUBBING);
    cluster.list_nodes(3);
    cluster.indexes().for_each(|index| cluster.spawn_listed(index, SECRET));
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster
}

fn wait_for_line(cluster: &Cluster, index: usize, line: &str) {
    wait::until(line, READY_TIMEOUT, || cluster.log(index).find(line));
}

#[test]
fn a_damaged_leader_takes_a_fresh_copy() {
    let cluster = listed_cluster();
    let leader = cluster.wait_for_leader();
    under_writes(&cluster, || {
        flip_in_log(&cluster, leader);
        wait_for_voters(
            &cluster,
            &Vec::from_iter((1..=4).filter(|id| *id != cluster.id(leader))),
        );
    });
    let reason = fs::read_to_string(cluster.data_dir(leader).join("removed-1/damaged")).unwrap();
    assert!(
        reason.contains("0000000000000001.log is damaged at byte 4096"),
        "{reason}"
    );
    wait::until("health", READY_TIMEOUT, || {
        (banyanctl::run_quietly(&cluster, &[0], "health").code == 0).then_some(())
    });
}

#[test]
fn damaged_data_stays_until_the_others_have_a_quorum() {
    let cluster = listed_cluster();
    cluster.kill(2);
    banyanctl::ok(&cluster, &[1], "put kept value");
    flip_in_log(&cluster, 0);
    wait_for_line(&cluster, 0, "waiting for a quorum of the other members");
    assert!(!cluster.data_dir(0).join("removed-1").exists());
    cluster.spawn_listed(2, SECRET);
    wait_for_voters(&cluster, &[2, 3, 4]);
    assert_eq!(cluster.get(0, "/v1/topics/kept"), Some((200, "value".to_owned())));
}

#[test]
fn a_machine_that_keeps_damaging_its_data_is_not_repaired() {
    let cluster = listed_cluster();
    for number in 1..=3 {
        let aside = cluster.data_dir(0).join(format!("removed-{number}"));
        fs::create_dir(&aside).unwrap();
        for name in ["removed", "damaged"] {
            fs::write(aside.join(name), "9").unwrap();
        }
    }
    flip_in_log(&cluster, 0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    assert!(cluster.log(0).contains("damaged 3 times before"));
}

#[test]
fn without_a_list_damage_is_named_and_a_passing_one_is_forgiven() {
    let cluster = Cluster::start(3, SCRUBBING);
    banyanctl::ok(&cluster, &[0], "put kept value");
    assert!(cluster.stop(0).success());
    cluster.start_node(0);
    let journal = cluster.data_dir(0).join("state/0.jnl");
    flip(&journal, 40);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    assert!(cluster.log(0).contains("member add --replace"));
    let health = || banyanctl::run_quietly(&cluster, &[1], "health").stdout;
    wait::until("alarm", READY_TIMEOUT, || {
        health().lines().next()?.find("damaged at node 1")
    });

    flip(&journal, 40);
    cluster.start_node(0);
    assert!(!cluster.data_dir(0).join("damaged").exists());
    wait::until("health", READY_TIMEOUT, || {
        health().starts_with("healthy").then_some(())
    });
}

#[test]
fn a_read_of_a_damaged_table_stops_the_node_for_good() {
    let cluster = Cluster::start(1, &[("scrub_s", "0"), ("block_cache_bytes", "1048576")]);
    for number in 0..8_u64 {
        let words = (0..250_000_u64).map(|at| {
            (at + (number << 32))
                .wrapping_mul(0x9E37_79B9_7F4A_7C15)
                .rotate_left(at as u32)
        });
        let value = Vec::from_iter(words.flat_map(u64::to_le_bytes));
        ureq::put(cluster.url(0, &format!("/v1/topics/v/{number}")))
            .send(value)
            .unwrap();
    }
    assert!(cluster.stop(0).success());
    cluster.start_node(0);
    let table = largest_table(&cluster.data_dir(0).join("state")).unwrap();
    flip(&table, table.metadata().unwrap().len() / 2);
    assert_ne!(banyanctl::run_quietly(&cluster, &[0], "list v/#").code, 0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));

    cluster.spawn(0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    assert!(
        cluster
            .log(0)
            .contains(&format!("{} has a wrong checksum", table.display()))
    );
}

#[test]
fn a_damaged_index_is_built_again() {
    let cluster = Cluster::start(1, SCRUBBING);
    banyanctl::ok(&cluster, &[0], r#"put c/1 {"city":"Bonn"}"#);
    let definition = r#"{"filter":"c/+","key":"$.city"}"#;
    ureq::put(cluster.url(0, "/v1/views/cities")).send(definition).unwrap();
    let rows = || cluster.get(0, "/v1/views/cities/rows")?.1.find("Bonn");
    wait::until("rows", 10 * READY_TIMEOUT, rows);
    let index = fs::read_dir(cluster.data_dir(0).join("views"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let table = wait::until("a table", 10 * READY_TIMEOUT, || {
        largest_table(&index.join("keyspaces/1"))
    });
    flip(&table, 50);
    wait_for_line(&cluster, 0, "has a wrong checksum");
    wait::until("rows", 10 * READY_TIMEOUT, rows);
    cluster.assert_running(0);
}
