//! One bit flips in each kind of file, while the node runs and while it is stopped. Each test prints its outcomes.

pub(super) mod kinds;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

use self::kinds::{KINDS, Kind, Need, Place, RECENT};

const SETTINGS: &[(&str, &str)] = &[
    ("scrub_s", "1"),
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "4 MiB"),
    ("block_cache_bytes", "1 MiB"),
    ("checkpoint_bytes", "64 MiB"),
];
const SECRET: &str = "the secret of these nodes";
/// The node whose files are damaged, and the one that is stopped for maintenance.
const VICTIM: usize = 0;
const MAINTAINED: usize = 2;
/// A node that is not ready for this long waits for help.
const WAITING: Duration = Duration::from_secs(40);
/// With the small cache, so many values make a checkpoint large enough to be written as a table.
const LARGE_VALUES: u64 = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    NoSuchFile,
    /// The node serves, and its scrub has found nothing.
    Unnoticed,
    InPlace,
    StateReplaced,
    NodeReplaced,
    Waits,
    Exits,
}

/// Incompressible bytes.
pub(super) fn noise(seed: u64, bytes: u64) -> Vec<u8> {
    let word = |at: u64| {
        (at + (seed << 32))
            .wrapping_mul(0x9E37_79B9_7F4A_7C15)
            .rotate_left(at as u32)
    };
    (0..bytes / 8).map(word).flat_map(u64::to_le_bytes).collect()
}

pub(super) fn put(cluster: &Cluster, index: usize, topic: &str, value: &[u8]) {
    wait::until("a write", READY_TIMEOUT, || {
        ureq::put(cluster.url(index, &format!("/v1/topics/{topic}")))
            .send(value)
            .ok()
    });
}

/// The number of repairs of `kind` at node `index`; 0 if it does not answer.
pub(super) fn repairs(cluster: &Cluster, index: usize, kind: &str) -> u64 {
    let (_, metrics) = cluster.get(index, "/metrics").unwrap_or_default();
    let is_of_kind = |line: &&str| line.starts_with("banyan_repairs_total") && line.contains(&format!("\"{kind}\""));
    let count = metrics
        .lines()
        .find(is_of_kind)
        .and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    count.map_or(0, |count| count as u64)
}

/// Gives the running nodes of `cluster` a file of every kind, and stops them.
pub(super) fn fill(cluster: &Cluster, start: impl Fn()) {
    banyanctl::ok(cluster, &[0], "history set plant plant/# --keep-bytes 50M");
    put(cluster, 0, "c/1", br#"{"city":"Bonn"}"#);
    let definition = r#"{"filter":"c/+","key":"$.city"}"#;
    ureq::put(cluster.url(0, "/v1/views/cities")).send(definition).unwrap();
    // Only a history of 32 MiB has partitions.
    for byte in 0..45 {
        put(cluster, 0, "plant/1", &vec![byte; 800_000]);
    }
    for seed in 0..2 {
        put(cluster, 0, "plant/1", &noise(seed, 20_000));
    }
    for number in 0..LARGE_VALUES {
        put(cluster, 0, &format!("large/{number}"), &noise(number, 800_000));
    }
    for index in cluster.indexes() {
        wait::until("a table of the view", 5 * READY_TIMEOUT, || {
            let is_table = |path: &PathBuf| path.parent().is_some_and(|folder| folder.ends_with("1/tables"));
            kinds::tree(&cluster.data_dir(index).join("views"))
                .into_iter()
                .find(is_table)
        });
    }
    let stop = || {
        cluster
            .indexes()
            .for_each(|index| assert!(cluster.stop(index).success()));
    };
    stop();
    // A small checkpoint goes to the journal.
    start();
    put(cluster, 0, "kept", b"value");
    stop();
}

/// A cluster that can return to the data that it was filled with.
struct Bench {
    cluster: Cluster,
    has_maintenance: bool,
    /// Whether the nodes run, with all their files.
    is_intact: bool,
}

impl Bench {
    fn new(size: usize, has_maintenance: bool) -> Self {
        let cluster = Cluster::growing(size, usize::from(size == 1), SETTINGS);
        cluster.list_nodes(size);
        let bench = Self {
            cluster,
            has_maintenance,
            is_intact: false,
        };
        bench.start_all();
        fill(&bench.cluster, || bench.start_all());
        for data_dir in bench.cluster.indexes().map(|index| bench.cluster.data_dir(index)) {
            assert_eq!(
                kinds::unknown_files(&data_dir),
                [] as [PathBuf; 0],
                "add them to the kinds, and to the scrub"
            );
            copy(&data_dir, &data_dir.with_extension("sound"));
        }
        bench
    }

    fn spawn(&self, index: usize) {
        match self.cluster.size() {
            1 => self.cluster.spawn_without_id(index, &[]),
            _ => self.cluster.spawn_listed(index, SECRET),
        }
    }

    fn start_all(&self) {
        match self.cluster.size() {
            1 => self.cluster.spawn(0),
            _ => self.cluster.indexes().for_each(|index| self.spawn(index)),
        }
        self.cluster.start_all();
    }

    fn reset(&self) {
        self.cluster.kill_all();
        for data_dir in self.cluster.indexes().map(|index| self.cluster.data_dir(index)) {
            fs::remove_dir_all(&data_dir).unwrap();
            copy(&data_dir.with_extension("sound"), &data_dir);
        }
        self.start_all();
        if self.has_maintenance {
            assert!(self.cluster.stop(MAINTAINED).success());
        }
    }

    fn flip(&mut self, kind: &Kind, is_running: bool) -> Outcome {
        if !self.is_intact || kind.is_segment() {
            self.reset();
        }
        let (cluster, data_dir) = (&self.cluster, self.cluster.data_dir(VICTIM));
        wait::until("the view", READY_TIMEOUT, || {
            cluster.get(VICTIM, "/v1/views/cities/rows")?.1.find("Bonn")
        });
        let repaired = repairs(cluster, VICTIM, "file");
        if matches!(kind.place, Place::Recent) {
            (0..3).for_each(|_| put(cluster, VICTIM, "recent", RECENT.as_bytes()));
        }
        match kind.place {
            _ if is_running => {}
            Place::Recent => cluster.kill(VICTIM),
            _ => assert!(cluster.stop(VICTIM).success()),
        }
        let found = kind
            .find(&data_dir)
            .inspect(|(path, offset)| kinds::flip(path, *offset));
        if !is_running {
            self.spawn(VICTIM);
        }
        let outcome = match found {
            Some(_) => self.observe(repaired),
            None => Outcome::NoSuchFile,
        };
        if !matches!(outcome, Outcome::Waits | Outcome::Exits) {
            self.assert_serves(kind);
        }
        self.is_intact = matches!(outcome, Outcome::InPlace | Outcome::NoSuchFile) && !kind.is_dropped();
        if outcome == Outcome::InPlace && kind.is_segment() {
            self.assert_starts_cleanly(kind);
        }
        outcome
    }

    fn observe(&self, repaired: u64) -> Outcome {
        let cluster = &self.cluster;
        let passes = || cluster.log(VICTIM).matches("scrub completed").count();
        let (mut ready_at, mut quiet_after) = (Instant::now(), passes());
        wait::until("an outcome", 3 * READY_TIMEOUT, || {
            if cluster.has_ended(VICTIM) {
                return Some(Outcome::Exits);
            }
            let passes = passes();
            if cluster
                .get(VICTIM, "/health/ready")
                .is_none_or(|(status, _)| status != 200)
            {
                quiet_after = passes;
                return (ready_at.elapsed() > WAITING).then_some(Outcome::Waits);
            }
            ready_at = Instant::now();
            if cluster.data_dir(VICTIM).join("removed-1").exists() {
                Some(Outcome::NodeReplaced)
            } else if repairs(cluster, VICTIM, "state") > 0 {
                Some(Outcome::StateReplaced)
            } else if repairs(cluster, VICTIM, "file") > repaired {
                Some(Outcome::InPlace)
            } else {
                (passes > quiet_after + 6).then_some(Outcome::Unnoticed)
            }
        })
    }

    fn assert_serves(&self, kind: &Kind) {
        put(&self.cluster, VICTIM, "probe", kind.name.as_bytes());
        assert_eq!(
            self.cluster.get(VICTIM, "/v1/topics/kept"),
            Some((200, "value".to_owned())),
            "{}",
            kind.name
        );
        // The comparison finds each node by its first id.
        if !self.cluster.data_dir(VICTIM).join("removed-1").exists() {
            self.cluster.wait_until_equal();
        }
    }

    /// The repairs have left nothing for a start after a crash.
    fn assert_starts_cleanly(&self, kind: &Kind) {
        let repaired = || self.cluster.log(VICTIM).matches("damage repaired").count();
        let before = repaired();
        self.cluster.kill(VICTIM);
        self.spawn(VICTIM);
        self.cluster.wait_until_ready(VICTIM);
        self.assert_serves(kind);
        assert_eq!(repaired(), before, "{}", kind.name);
    }

    fn is_expected(&self, kind: &Kind, need: Need, outcome: Outcome) -> bool {
        let is_alone = self.cluster.size() == 1;
        match (need, outcome) {
            (_, Outcome::NoSuchFile) => is_alone && kind.name == "witnessed",
            (Need::Harmless, Outcome::Unnoticed)
            | (Need::InPlace, Outcome::InPlace)
            | (Need::Needed, Outcome::StateReplaced | Outcome::NodeReplaced) => true,
            (Need::Needed, Outcome::Waits | Outcome::Exits) => is_alone || (self.has_maintenance && kind.is_segment()),
            _ => false,
        }
    }

    /// Flips a bit in each kind of file whose need `is_chosen`.
    fn run(mut self, is_running: bool, is_chosen: impl Fn(Need) -> bool) {
        let mut unexpected = Vec::new();
        for kind in KINDS {
            let need = if is_running { kind.running } else { kind.stopped };
            if !is_chosen(need) {
                continue;
            }
            let mut outcome = self.flip(kind, is_running);
            // The node may have replaced the file by itself before its scrub came to it.
            for _ in 0..3 {
                if is_running && need != Need::Harmless && outcome == Outcome::Unnoticed {
                    outcome = self.flip(kind, is_running);
                }
            }
            let (nodes, absent) = (self.cluster.size(), usize::from(self.has_maintenance));
            let state = if is_running { "running" } else { "stopped" };
            println!(
                "{} of {nodes} nodes, {state}, {}: {outcome:?}",
                nodes - absent,
                kind.name
            );
            if !self.is_expected(kind, need, outcome) {
                unexpected.push((kind.name, outcome));
            }
        }
        assert_eq!(unexpected, []);
    }
}

fn copy(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn the_scrub_of_a_single_node_repairs_in_place() {
    Bench::new(1, false).run(true, |need| need == Need::InPlace);
}

#[test]
#[ignore = "slow"]
fn the_start_of_a_single_node_repairs_in_place() {
    Bench::new(1, false).run(false, |need| need == Need::InPlace);
}

#[test]
#[ignore = "takes minutes"]
fn other_damage_on_a_single_node() {
    for is_running in [true, false] {
        Bench::new(1, false).run(is_running, |need| need != Need::InPlace);
    }
}

#[test]
#[ignore = "takes minutes"]
fn three_nodes_running() {
    Bench::new(3, false).run(true, |_| true);
}

#[test]
#[ignore = "takes minutes"]
fn three_nodes_at_a_start() {
    Bench::new(3, false).run(false, |_| true);
}

#[test]
#[ignore = "takes minutes"]
fn two_of_three_nodes_running() {
    Bench::new(3, true).run(true, |_| true);
}

#[test]
#[ignore = "takes minutes"]
fn two_of_three_nodes_at_a_start() {
    Bench::new(3, true).run(false, |_| true);
}
