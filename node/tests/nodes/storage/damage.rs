//! Bits flip in the files of running nodes.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

const SCRUBBING: &[(&str, &str)] = &[("scrub_s", "2")];

fn flip(path: &Path, offset: u64) {
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 4], offset).unwrap();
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

fn wait_for_line(cluster: &Cluster, index: usize, line: &str) {
    wait::until(line, READY_TIMEOUT, || cluster.log(index).find(line));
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
