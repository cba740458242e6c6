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
fn a_damaged_journal_is_repaired_without_a_list() {
    let cluster = Cluster::start(3, SCRUBBING);
    banyanctl::ok(&cluster, &[0], "put kept value");
    assert!(cluster.stop(0).success());
    cluster.start_node(0);
    flip(&cluster.data_dir(0).join("state/0.jnl"), 40);
    wait_for_line(&cluster, 0, "damaged state replaced");
    cluster.wait_until_ready(0);
    assert_eq!(cluster.get(0, "/v1/topics/kept"), Some((200, "value".to_owned())));
    wait::until("health", READY_TIMEOUT, || {
        (banyanctl::run_quietly(&cluster, &[1], "health").code == 0).then_some(())
    });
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
