//! Today's program opens the three killed nodes of each release.
//!
//! | node | its log |
//! |---|---|
//! | [`AHEAD`] | ends with a write that no other node has, and that was never acknowledged |
//! | [`CURRENT`] | has every acknowledged write |
//! | [`BEHIND`] | lacks the last acknowledged writes |
//!
//! Their checkpoints differ too. So each node replays other entries under the rules of the old level, and all must reach the same
//! state. The nodes start at new peer addresses, and find each other by the setting `members`.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;

use banyan_backup::offline::recover::Recovery;
use banyan_core::command::{EntryBuilder, Item};
use banyan_core::feature::FeatureLevel;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{preload, wait};
use rustix::process::Signal;

use super::archives::{self, Clock, RELEASED_LEVELS, folder_of};
use super::level_3::{ADMIN, basic, call, call_once};
use super::releases::await_level;
use super::{SETTINGS, Source, check_levels, contents};

pub(super) const AHEAD: usize = 0;
pub(super) const CURRENT: usize = 1;
pub(super) const BEHIND: usize = 2;
const ALL: [usize; 3] = [AHEAD, CURRENT, BEHIND];

/// The number of the last acknowledged writes. [`BEHIND`] lacks the second half.
pub(super) const ACKNOWLEDGED: usize = 20;
/// The topic of the write that only [`AHEAD`] has.
pub(super) const UNCOMMITTED: &str = "old/uncommitted";

pub(super) fn acknowledged_topic(number: usize) -> String {
    format!("old/last/{number:02}")
}

/// The unpacked nodes of one release, none started.
struct Nodes {
    level: u16,
    cluster: Cluster,
    clock: Clock,
}

impl Nodes {
    fn of(level: u16) -> Self {
        println!("level {level}");
        let cluster = Cluster::new(3, SETTINGS);
        archives::unpack(&archives::path(level, "cluster"), &folder_of(&cluster));
        super::log_in(&cluster, level);
        let clock = Clock::after(&cluster.data_dir(AHEAD), &cluster);
        Self { level, cluster, clock }
    }

    fn start(&self, nodes: &[usize]) {
        self.clock.start(&self.cluster, nodes);
    }

    fn check_acknowledged_writes(&self, node: usize) {
        contents::check_values(&self.cluster, node);
        let last = (0..ACKNOWLEDGED).map(|number| (acknowledged_topic(number), "acknowledged".to_owned()));
        assert_eq!(
            contents::topics(&self.cluster, node, "old/last/#"),
            Vec::from_iter(last)
        );
    }

    fn has_uncommitted_write(&self, node: usize) -> bool {
        !contents::topics(&self.cluster, node, UNCOMMITTED).is_empty()
    }

    /// Verifies everything, once all nodes run.
    fn check(&self) {
        await_level(&self.cluster, FeatureLevel::KNOWN.number());
        assert_eq!(self.cluster.wait_until_equal().len(), 3);
        ALL.into_iter().for_each(|node| self.check_acknowledged_writes(node));
        contents::check(&self.cluster);
        check_levels(&self.cluster, self.level, Source::Cluster);
        self.cluster.wait_until_equal();
    }
}

/// The other tests prove little if the nodes are alike.
#[test]
fn archived_nodes_have_unequal_checkpoints_and_logs() {
    for level in RELEASED_LEVELS {
        let folder = archives::unpacked(&archives::path(level, "cluster"));
        let [ahead, current, behind] = ALL.map(|index| {
            let data_dir = folder.path().join(format!("node-{}", index + 1));
            Recovery::open(&data_dir).expect("a readable node").holdings().clone()
        });
        let checkpoints = [&ahead, &current, &behind].map(|node| node.checkpoint_index);
        assert_eq!(BTreeSet::from(checkpoints).len(), 3, "level {level}: {checkpoints:?}");
        let ends = [&behind, &current, &ahead].map(|node| node.last.expect("a log").index);
        assert!(ends.is_sorted_by(|a, b| a < b), "level {level}: {ends:?}");
        assert_ne!(ahead.uncertain_entries(), 0, "level {level}");
    }
}

#[test]
fn three_killed_nodes_of_each_release_open() {
    for level in RELEASED_LEVELS {
        let nodes = Nodes::of(level);
        nodes.start(&ALL);
        nodes.check();
    }
}

/// Without a quorum, the level cannot reach the floor.
#[test]
fn a_node_below_the_floor_shows_its_status_and_serves_no_data() {
    // This release has no users, so no rule refuses the requests.
    let nodes = Nodes::of(2);
    let cluster = &nodes.cluster;
    cluster.spawn_in(AHEAD, &[("LD_PRELOAD", &nodes.clock.library.display().to_string())]);
    let member = wait::until("a status with the old values", READY_TIMEOUT, || {
        cluster.member(AHEAD).filter(|member| member.topic_count > Some(0))
    });
    assert_eq!(member.feature_level, Some(2));
    assert_eq!(cluster.get(AHEAD, "/metrics").expect("metrics").0, 200);

    let local_read = format!("/v1/topics/{}?consistency=local", acknowledged_topic(0));
    for path in ["/health/ready", &local_read] {
        let (status, answer) = call_once(cluster, &[], "GET", path, "");
        assert_eq!(status, 503, "{path}: {answer}");
        assert!(
            answer.to_string().contains("its state is at feature level 2"),
            "{path}: {answer}"
        );
    }
}

fn open_without(level: u16, absent: usize) {
    let nodes = Nodes::of(level);
    let present = Vec::from_iter(ALL.into_iter().filter(|node| *node != absent));
    nodes.start(&present);
    // Two of three nodes may raise the level to the floor, but no further.
    await_level(&nodes.cluster, FeatureLevel::FLOOR.number());
    nodes.cluster.wait_until_equal();
    for &node in &present {
        nodes.check_acknowledged_writes(node);
        // Of two nodes, only the one with the longer log can be elected.
        assert_eq!(nodes.has_uncommitted_write(node), absent != AHEAD);
    }
    nodes.start(&[absent]);
    assert_eq!(nodes.has_uncommitted_write(absent), absent != AHEAD);
    nodes.check();
}

#[test]
fn two_nodes_open_without_their_former_leader_which_joins_later() {
    open_without(5, AHEAD);
}

#[test]
#[ignore = "slow"]
fn any_two_nodes_of_each_release_open_and_the_third_joins_later() {
    for level in RELEASED_LEVELS {
        ALL.into_iter().for_each(|absent| open_without(level, absent));
    }
}

/// A library that kills its process when that has written a raise beyond `level` to its log, before it can report the write.
fn killer_of_raises(cluster: &Cluster, level: u16) -> String {
    const SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>
static const char *RAISES[] = {ITEMS};
ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    static ssize_t (*next)(int, const void *, size_t, off64_t);
    if (!next) next = (ssize_t (*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, "pwrite64");
    ssize_t written = next(fd, bytes, count, offset);
    for (size_t at = 0; at < sizeof RAISES / sizeof *RAISES; at++)
        if (memmem(bytes, count, RAISES[at], ITEM_BYTES)) kill(getpid(), SIGKILL);
    return written;
}
"#;
    let items = Vec::from_iter((level + 1..=FeatureLevel::KNOWN.number()).map(encoded_raise));
    let literal = |item: &Vec<u8>| {
        let escapes = String::from_iter(item.iter().map(|byte| format!("\\x{byte:02x}")));
        format!("\"{escapes}\"")
    };
    let source = SOURCE
        .replace("ITEMS", &Vec::from_iter(items.iter().map(literal)).join(", "))
        .replace("ITEM_BYTES", &items[0].len().to_string());
    preload::build(cluster, &source)
}

/// The bytes of a raise within its log entry.
fn encoded_raise(level: u16) -> Vec<u8> {
    let mut entry = EntryBuilder::new();
    entry.push_item(&Item::RaiseLevel(FeatureLevel::new(level).expect("a level")));
    let header_bytes = EntryBuilder::new().finish(0).len();
    entry.finish(0)[header_bytes..].to_vec()
}

fn kill_during_raise(level: u16) {
    let nodes = Nodes::of(level);
    let cluster = &nodes.cluster;
    // First the raise is in a log, and not committed: a node that has it dies before it counts for the quorum.
    let libraries = format!("{} {}", nodes.clock.library.display(), killer_of_raises(cluster, level));
    for index in ALL {
        cluster.spawn_in(index, &[("LD_PRELOAD", &libraries)]);
    }
    let killed = wait::until("a node that has written the raise", READY_TIMEOUT, || {
        cluster.indexes().find(|index| cluster.has_ended(*index))
    });
    assert_eq!(cluster.wait_for_end(killed).signal(), Some(Signal::KILL.as_raw()));
    cluster.kill_all();

    // Then it is applied, and the conversions that follow it have begun.
    nodes.start(&ALL);
    cluster.kill_all();

    nodes.start(&ALL);
    nodes.check();
}

#[test]
fn a_kill_during_the_raise_loses_nothing() {
    kill_during_raise(4);
}

#[test]
#[ignore = "slow"]
fn a_kill_during_the_raise_from_each_release_loses_nothing() {
    RELEASED_LEVELS.for_each(kill_during_raise);
}

fn add_member(level: u16) {
    const NEW: usize = 3;
    // The members keep their whole log, so they send no snapshot.
    let cluster = Cluster::growing(4, 3, &[SETTINGS, &[("log_keep_bytes", "1 GiB")]].concat());
    archives::unpack(&archives::path(level, "cluster"), &folder_of(&cluster));
    super::log_in(&cluster, level);
    let clock = Clock::after(&cluster.data_dir(AHEAD), &cluster);
    clock.start(&cluster, &ALL);
    await_level(&cluster, FeatureLevel::KNOWN.number());

    let added = call(&cluster, &admin_of(level), "POST", "/v1/cluster/members", "{}").1;
    let token = added["token"]["token"].as_str().unwrap_or_else(|| panic!("{added}"));
    cluster.spawn_in(
        NEW,
        &[
            ("LD_PRELOAD", &clock.library.display().to_string()),
            ("BANYAN_JOIN", &cluster.peer(AHEAD).to_string()),
            ("BANYAN_JOIN_TOKEN", token),
        ],
    );
    cluster.wait_until_ready(NEW);
    await_level(&cluster, FeatureLevel::KNOWN.number());
    let members = cluster.wait_until_equal();
    assert_eq!(members[NEW].purged_index, Some(0), "level {level}: the log begins at 0");
    assert!(!cluster.log(NEW).contains("snapshot installed"), "level {level}");
    contents::check_values(&cluster, NEW);
}

/// The login that may add a member. Users begin with level 3.
fn admin_of(level: u16) -> Vec<(&'static str, String)> {
    match level {
        ..3 => Vec::new(),
        3.. => vec![basic(ADMIN)],
    }
}

#[test]
fn a_new_member_replays_an_old_log_from_its_first_entry() {
    add_member(6);
}

#[test]
#[ignore = "slow"]
fn a_new_member_replays_the_log_of_each_release_from_its_first_entry() {
    RELEASED_LEVELS.for_each(add_member);
}
