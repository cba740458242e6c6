//! A listed node whose log is damaged takes a fresh copy under a new id.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};
use rustix::fs::statvfs;

use crate::membership::listed::{under_writes, wait_for_voters};

pub(crate) const SECRET: &str = "the secret of these nodes";
/// The log is purged after each checkpoint, so a new member needs a snapshot.
pub(crate) const SHORT_LOG: [(&str, &str); 3] = [
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "0"),
    ("checkpoint_bytes", "1 MiB"),
];
/// Raises the alarm `disk-space` on any disk.
const ALWAYS_LOW: [(&str, &str); 2] = [("disk_free_min_bytes", "1024 GiB"), ("disk_free_min_percent", "100")];

pub(crate) fn start_listed(cluster: &Cluster) {
    cluster.list_nodes(3);
    cluster.indexes().for_each(|index| cluster.spawn_listed(index, SECRET));
    wait_for_voters(cluster, &[1, 2, 3]);
}

fn listed_cluster(settings: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::growing(3, 0, settings);
    start_listed(&cluster);
    cluster
}

/// Kills a node, and flips a bit in both copies of its vote, which nothing can rebuild.
pub(crate) fn damage(cluster: &Cluster, index: usize) {
    cluster.kill(index);
    let path = cluster.data_dir(index).join("log/vote");
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    for offset in [30, 4_126] {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).unwrap();
        file.write_all_at(&[byte[0] ^ 4], offset).unwrap();
    }
}

/// Stores `mib` MiB that cannot be compressed, and waits until the log no longer begins with its first entry.
pub(crate) fn fill(cluster: &Cluster, mib: u64) {
    let put = |number: u64| {
        let word = |at: u64| {
            (at + (number << 32))
                .wrapping_mul(0x9E37_79B9_7F4A_7C15)
                .rotate_left(at as u32)
        };
        let value = Vec::from_iter((0..64 * 1024).flat_map(|at| word(at).to_le_bytes()));
        let url = cluster.url(1, &format!("/v1/topics/v/{number}"));
        wait::until("a write", READY_TIMEOUT, || ureq::put(&url).send(&value).ok());
    };
    (0..2 * mib).for_each(put);
    for index in cluster.indexes() {
        wait::until("a purged log", READY_TIMEOUT, || {
            put(0);
            cluster.member(index)?.purged_index.filter(|purged| *purged > 0)
        });
    }
}

fn first_line(cluster: &Cluster, index: usize) -> String {
    let output = banyanctl::run_quietly(cluster, &[index], "health").stdout;
    output.lines().next().unwrap_or_default().to_owned()
}

/// Waits until the first line of `health` at a node contains `text`.
pub(crate) fn wait_for_health(cluster: &Cluster, index: usize, text: &str) -> String {
    let mut last = String::new();
    wait::until(text, READY_TIMEOUT, || {
        let line = first_line(cluster, index);
        if line != last {
            println!("{line}");
            last.clone_from(&line);
        }
        line.contains(text).then_some(line)
    })
}

/// Samples the first line of `health` at node 2 from the first one with `begin` until the cluster is healthy.
fn lines_until_healthy(cluster: &Cluster, begin: &str) -> Vec<String> {
    let mut lines = vec![wait_for_health(cluster, 1, begin)];
    wait::until("health", READY_TIMEOUT, || {
        let line = first_line(cluster, 1);
        if line.starts_with("healthy") {
            return Some(());
        }
        lines.push(line);
        None
    });
    lines.dedup();
    println!("{lines:#?}");
    lines
}

#[test]
fn a_damaged_leader_takes_a_fresh_copy() {
    let cluster = listed_cluster(&[]);
    let leader = cluster.wait_for_leader();
    under_writes(&cluster, || {
        damage(&cluster, leader);
        cluster.spawn_listed(leader, SECRET);
        let voters = (1..=4).filter(|id| *id != cluster.id(leader));
        wait_for_voters(&cluster, &Vec::from_iter(voters));
    });
    let aside = cluster.data_dir(leader).join("removed-1");
    let reason = fs::read_to_string(aside.join("damaged")).unwrap();
    assert!(reason.contains("vote"), "{reason}");
    assert!(aside.join("log/vote").exists(), "there is room for the old copy");
    wait_for_health(&cluster, 0, "healthy");
}

/// Damages node 1 while node 3 is down, and returns once node 1 waits.
fn waiting_cluster() -> Cluster {
    let cluster = listed_cluster(&[]);
    cluster.kill(2);
    banyanctl::ok(&cluster, &[1], "put kept value");
    damage(&cluster, 0);
    cluster.spawn_listed(0, SECRET);
    wait::until("a waiting node", READY_TIMEOUT, || {
        cluster.log(0).find("waiting for a quorum")
    });
    cluster
}

fn start_the_third(cluster: &Cluster) {
    assert!(!cluster.data_dir(0).join("removed-1").exists());
    cluster.spawn_listed(2, SECRET);
    wait_for_voters(cluster, &[2, 3, 4]);
    assert_eq!(cluster.get(0, "/v1/topics/kept"), Some((200, "value".to_owned())));
}

#[test]
fn a_damaged_node_reports_what_it_waits_for() {
    let cluster = waiting_cluster();
    let absent = format!("{} has not answered", cluster.peer(2));
    let line = wait_for_health(&cluster, 1, &absent);
    assert!(line.contains("damaged at node 1: it waits for a quorum"), "{line}");
    assert_eq!(cluster.get(0, "/health/live").unwrap().0, 200);
    for path in ["/health/ready", "/v1/topics/kept?consistency=local"] {
        let (status, body) = cluster.get(0, path).unwrap();
        assert!(
            status == 503 && body.contains(&absent) && !body.contains("log/vote"),
            "{status} {body}"
        );
    }
    let own = banyanctl::run(&cluster, &[0], "health");
    assert!(
        own.code == 4 && own.stderr.contains("node 1 is damaged; it waits"),
        "{own:?}"
    );

    assert!(cluster.stop(0).success());
    wait_for_health(&cluster, 1, "start it if it has exited");
    cluster.spawn_listed(0, SECRET);
    wait_for_health(&cluster, 1, "it waits for a quorum");
    start_the_third(&cluster);
}

#[test]
#[ignore = "slow"]
fn a_damaged_node_waits_without_a_limit() {
    let cluster = waiting_cluster();
    wait::let_run(Duration::from_secs(40));
    cluster.assert_running(0);
    start_the_third(&cluster);
}

#[test]
fn a_damaged_majority_keeps_its_data_also_after_a_recovery() {
    let cluster = listed_cluster(&[]);
    (0..2).for_each(|index| damage(&cluster, index));
    (0..2).for_each(|index| cluster.spawn_listed(index, SECRET));
    wait_for_health(
        &cluster,
        2,
        "is damaged too; too few are sound, so run `banyanctl recover`",
    );

    cluster.kill(2);
    let recover = format!("recover --yes --data-dir {}", cluster.data_dir(2).display());
    banyanctl::ok(&cluster, &[0], &recover);
    cluster.spawn_listed(2, SECRET);
    for (index, reason) in [
        (2, "has damaged data: give it an empty"),
        (0, "has no data of this cluster"),
    ] {
        wait::until(reason, READY_TIMEOUT, || {
            cluster.get(index, "/health/ready")?.1.find(reason)
        });
    }
    assert!(cluster.data_dir(0).join("log/vote").exists());
}

#[test]
fn health_is_true_while_a_node_takes_a_fresh_copy() {
    // The transfer takes five seconds, which is longer than a member may be silent without an alarm.
    let cluster = listed_cluster(&[&SHORT_LOG[..], &[("catch_up_rate_max", "1 MiB")]].concat());
    fill(&cluster, 5);
    damage(&cluster, 0);
    cluster.spawn_listed(0, SECRET);
    let lines = lines_until_healthy(&cluster, "damaged at node 1");
    // The leader may remove node 1 before the first phase is seen.
    let phases = ["node 4 replaces it", "node 4 is not ready"];
    assert!(lines.iter().any(|line| phases.iter().any(|phase| line.contains(phase))));
    let is_true = |line: &String| {
        !["network", "link", "Start the node"]
            .iter()
            .any(|remedy| line.contains(remedy))
    };
    assert!(lines.iter().all(is_true));

    // A new disk, without damage.
    cluster.kill(0);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.spawn_listed(0, SECRET);
    let lines = lines_until_healthy(&cluster, "node 5 is not ready");
    assert!(
        lines
            .iter()
            .any(|line| line.contains("needs a snapshot, and receives it"))
    );
    assert!(lines.iter().all(is_true));
}

#[test]
fn repairs_are_counted_and_the_fourth_damage_stops_the_node() {
    let cluster = listed_cluster(&[]);
    for count in 1..=3 {
        damage(&cluster, 0);
        cluster.spawn_listed(0, SECRET);
        wait_for_voters(&cluster, &[2, 3, 3 + count]);
        let metric = format!("banyan_repairs_total{{kind=\"node\"}} {count}.0\n");
        wait::until(&metric, READY_TIMEOUT, || cluster.get(0, "/metrics")?.1.find(&metric));
    }
    wait::until("a notice", READY_TIMEOUT, || {
        let ran = banyanctl::run_quietly(&cluster, &[1], "health");
        let notice = "repaired (notice)\n  node 6: it has repaired damage 3 times";
        ran.stdout.find(notice).filter(|_| ran.code == 0)
    });

    damage(&cluster, 0);
    cluster.spawn_listed(0, SECRET);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    let line = wait_for_health(
        &cluster,
        1,
        "damaged at node 6: it has stopped for good: its data was damaged 3 times",
    );
    assert!(!line.contains("Wait"), "{line}");
}

#[test]
fn without_a_list_damage_at_a_start_is_announced() {
    let cluster = Cluster::start(3, &[]);
    damage(&cluster, 0);
    cluster.spawn(0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    let line = wait_for_health(&cluster, 1, "damaged at node 1: it has stopped for good");
    assert!(line.contains("member add --replace"), "{line}");
}

/// Adds a file to `directory` that is longer than the disk has room, and takes none.
fn inflate(directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    let space = statvfs(directory).unwrap();
    let file = File::create(directory.join("sparse")).unwrap();
    file.set_len(2 * space.f_bavail * space.f_frsize).unwrap();
}

/// Makes `removed-7` the copy of a cluster that is gone.
fn add_foreign_copy(cluster: &Cluster) -> std::path::PathBuf {
    let foreign = cluster.data_dir(0).join("removed-7");
    fs::create_dir_all(foreign.join("state")).unwrap();
    fs::write(foreign.join("state/rows"), "the last copy").unwrap();
    fs::write(foreign.join("removed"), "1").unwrap();
    let founding = r#"{"has_data":{"id":7,"cluster_id":7,"plan":7,"founders":{}}}"#;
    fs::write(foreign.join("founding"), founding).unwrap();
    foreign.join("state/rows")
}

#[test]
fn old_copies_make_room_for_a_fresh_one() {
    let cluster = listed_cluster(&[]);
    let (data_dir, foreign) = (cluster.data_dir(0), add_foreign_copy(&cluster));
    damage(&cluster, 0);
    cluster.spawn_listed(0, SECRET);
    wait_for_voters(&cluster, &[2, 3, 4]);
    assert!(data_dir.join("removed-1/log").exists());

    damage(&cluster, 0);
    inflate(&data_dir.join("views"));
    cluster.spawn_listed(0, SECRET);
    wait_for_voters(&cluster, &[2, 3, 5]);
    for aside in ["removed-1", "removed-2"].map(|name| data_dir.join(name)) {
        assert!(!aside.join("log").exists() && !aside.join("state").exists());
        assert!(aside.join("damaged").exists(), "the reason stays");
    }
    assert!(foreign.exists());
}

#[test]
fn an_old_copy_is_deleted_when_the_disk_gets_low_later() {
    let cluster = listed_cluster(&[]);
    let (old, foreign) = (cluster.data_dir(0).join("removed-1/state"), add_foreign_copy(&cluster));
    damage(&cluster, 0);
    cluster.spawn_listed(0, SECRET);
    wait_for_voters(&cluster, &[2, 3, 4]);
    assert!(cluster.stop(0).success() && old.exists());

    let nodes_file = cluster.nodes_file().display().to_string();
    let settings = [&ALWAYS_LOW[..], &[("nodes_file", &nodes_file), ("join_secret", SECRET)]].concat();
    cluster.spawn_without_id(0, &settings);
    wait::until("a deletion", READY_TIMEOUT, || cluster.log(0).find("old copy deleted"));
    assert!(!old.exists() && foreign.exists());
}
