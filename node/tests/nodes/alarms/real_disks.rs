//! Full and slow real disks, with real processes under load. Long, and run only on request:
//!
//! ```text
//! cargo test -p banyan-node --test nodes alarms::real_disks -- --ignored --nocapture --test-threads 1
//! ```
//!
//! Needs root (each node's data is on its own small file system) and a C compiler (a preloaded library slows down
//! syncs). [`super::disks`] has the short forms, which need neither.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::alarm;
use crate::membership::listed::wait_for_voters;
use crate::storage::repair::{self, SECRET, SHORT_LOG, damage, start_listed, wait_for_health};

const MIB: u64 = 1024 * 1024;
const PATIENCE: Duration = Duration::from_secs(90);
const WRITERS: usize = 4;
/// Topics of one writer, and the size of each value.
const TOPICS: u64 = 400;
const PAYLOAD_BYTES: usize = 2_048;
/// Size of each node's file system.
const VOLUME_MIB: u64 = 192;

const SETTINGS: &[(&str, &str)] = &[
    ("log_segment_bytes", "4 MiB"),
    ("log_keep_bytes", "8 MiB"),
    ("checkpoint_bytes", "2 MiB"),
    ("disk_reserve_bytes", "8 MiB"),
];

/// File systems that are unmounted at the end.
struct Volumes(Vec<PathBuf>);

impl Volumes {
    fn mount(cluster: &Cluster) -> Self {
        let mut volumes = Self(Vec::new());
        for index in cluster.indexes() {
            let dir = cluster.data_dir(index);
            fs::create_dir_all(&dir).expect("a directory");
            let options = format!("size={VOLUME_MIB}m,mode=700");
            let mount = Command::new("mount")
                .args(["-t", "tmpfs", "-o", &options, "tmpfs"])
                .arg(&dir)
                .status();
            assert!(
                mount.expect("mount").success(),
                "a tmpfs cannot be mounted: this test needs root"
            );
            volumes.0.push(dir);
        }
        volumes
    }

    /// Fills the file system until `left` bytes are free.
    fn fill(&self, index: usize, left: u64) {
        let dir = &self.0[index];
        let filler = File::options().create(true).append(true).open(dir.join("filler"));
        let filler = filler.expect("a file");
        let mut at = filler.metadata().expect("its length").len();
        // In steps, because the node may write meanwhile.
        loop {
            let status = statvfs(dir).expect("a file system");
            let more = (status.f_bavail * status.f_frsize).saturating_sub(left);
            if more == 0 {
                return;
            }
            if fallocate(&filler, FallocateFlags::empty(), at, more).is_ok() {
                at += more;
            }
        }
    }

    fn free(&self, index: usize) {
        fs::remove_file(self.0[index].join("filler")).expect("the filler");
    }
}

impl Drop for Volumes {
    fn drop(&mut self) {
        for dir in &self.0 {
            let _ = Command::new("umount").arg("-l").arg(dir).status();
        }
    }
}

/// Results of the writers.
#[derive(Default)]
struct Load {
    stopping: AtomicBool,
    acknowledged: AtomicU64,
    refused: AtomicU64,
    lost: AtomicU64,
    /// By topic: the last serial number acknowledged, and the last one attempted.
    topics: Mutex<BTreeMap<String, (u64, u64)>>,
    /// Longest time between two acknowledgements.
    gap: Mutex<(Option<Instant>, Duration)>,
}

impl Load {
    /// Runs writers on all nodes while `direct` runs.
    fn run(cluster: &Cluster, direct: impl FnOnce(&Self)) -> Self {
        let load = Self::default();
        thread::scope(|scope| {
            for writer in 0..WRITERS {
                let load = &load;
                scope.spawn(move || load.write(cluster, writer));
            }
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| direct(&load)));
            load.stopping.store(true, Ordering::Relaxed);
            outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        });
        load
    }

    fn write(&self, cluster: &Cluster, writer: usize) {
        let (mut node, mut serial) = (writer, 0);
        while !self.stopping.load(Ordering::Relaxed) {
            node += 1;
            let options = ConnectOptions::v5(&format!("writer-{writer}"));
            let Ok(mut client) = Client::connect(cluster.mqtt(node % cluster.size()), &options) else {
                thread::sleep(Duration::from_millis(50));
                continue;
            };
            while !self.stopping.load(Ordering::Relaxed) {
                serial += 1;
                let topic = format!("w/{writer}/{}", serial % TOPICS);
                self.topics
                    .lock()
                    .expect("no panic")
                    .entry(topic.clone())
                    .or_default()
                    .1 = serial;
                let payload = format!("{serial} {}", "x".repeat(PAYLOAD_BYTES));
                match client.publish(message(&topic, payload, QoS::AtLeastOnce, true)) {
                    Ok(ack) if ack.reason == ReasonCode::Success => self.note_acknowledged(&topic, serial),
                    Ok(ack) if ack.reason == ReasonCode::QuotaExceeded => {
                        self.refused.fetch_add(1, Ordering::Relaxed);
                        thread::sleep(Duration::from_millis(20));
                    }
                    Ok(ack) => panic!("{ack:?}"),
                    Err(_) => {
                        self.lost.fetch_add(1, Ordering::Relaxed);
                        break;
                    }
                }
            }
        }
    }

    fn note_acknowledged(&self, topic: &str, serial: u64) {
        self.acknowledged.fetch_add(1, Ordering::Relaxed);
        self.topics
            .lock()
            .expect("no panic")
            .entry(topic.to_owned())
            .or_default()
            .0 = serial;
        let now = Instant::now();
        let mut gap = self.gap.lock().expect("no panic");
        if let Some(last) = gap.0.replace(now) {
            gap.1 = gap.1.max(now - last);
        }
    }

    /// The longest gap since the previous call.
    fn take_gap(&self) -> Duration {
        std::mem::take(&mut self.gap.lock().expect("no panic").1)
    }

    fn wait_for(&self, counter: &AtomicU64, more: u64) {
        let enough = counter.load(Ordering::Relaxed) + more;
        wait::until("more of it", PATIENCE, || {
            (counter.load(Ordering::Relaxed) >= enough).then_some(())
        });
    }

    fn say(&self, what: &str) {
        println!(
            "{what}: {} writes acknowledged, {} refused (0x97), {} connections lost, longest gap {} ms",
            self.acknowledged.load(Ordering::Relaxed),
            self.refused.load(Ordering::Relaxed),
            self.lost.load(Ordering::Relaxed),
            self.take_gap().as_millis()
        );
    }

    /// Checks that each topic has its last acknowledged value or a later one.
    fn check(&self, cluster: &Cluster) {
        let topics = self.topics.lock().expect("no panic");
        for (topic, (acknowledged, tried)) in topics.iter().filter(|(_, (acknowledged, _))| *acknowledged > 0) {
            let (status, body) = cluster.get(0, &format!("/v1/topics/{topic}")).expect("an answer");
            let found: u64 = body
                .split(' ')
                .next()
                .and_then(|serial| serial.parse().ok())
                .unwrap_or(0);
            assert_eq!(status, 200, "{topic}: {acknowledged} was acknowledged");
            assert!(
                (*acknowledged..=*tried).contains(&found),
                "{topic}: {acknowledged} was acknowledged, but the value is {found}"
            );
        }
        println!("{} topics checked: no acknowledged write is lost", topics.len());
    }
}

fn wait_for_alarm(cluster: &Cluster, at: usize, kind: &str, about: usize) -> String {
    wait::until(&format!("alarm {kind}"), PATIENCE, || {
        Some(alarm(&cluster.status(at)?, kind, cluster.id(about))?.detail.clone())
    })
}

fn wait_for_no_alarm(cluster: &Cluster, at: usize) {
    wait::until("end of all alarms", PATIENCE, || {
        cluster.status(at)?.alarms.is_empty().then_some(())
    });
}

fn ms(since: Instant) -> u128 {
    since.elapsed().as_millis()
}

/// One full disk stops only its own node; with two nearly full disks writes are refused until there is space again.
#[test]
#[ignore = "long; needs root"]
fn disks_fill_up_under_load() {
    let cluster = Cluster::new(3, SETTINGS);
    let volumes = Volumes::mount(&cluster);
    cluster.start_all();
    wait_for_no_alarm(&cluster, 0);
    let load = Load::run(&cluster, |load| {
        load.wait_for(&load.acknowledged, 500);
        load.say("healthy");

        // A node measures its disk once a second. Without any room, it may stop before that.
        println!("-- the disk of node 3 is filled up to 10 MiB");
        let begun = Instant::now();
        volumes.fill(2, 10 * MIB);
        let detail = wait_for_alarm(&cluster, 0, "disk-space", 2);
        println!("alarm after {} ms: {detail}", ms(begun));

        println!("-- the disk of node 3 is filled to the last byte");
        let begun = Instant::now();
        volumes.fill(2, 0);
        let status = cluster.wait_for_end_within(2, PATIENCE);
        println!("node 3 ended after {} ms with {status}", ms(begun));
        assert_eq!(status.code(), Some(3), "{status}");
        load.wait_for(&load.acknowledged, 500);
        assert_eq!(
            load.refused.load(Ordering::Relaxed),
            0,
            "two of three have enough space"
        );
        load.say("with two nodes");
        volumes.free(2);
        let begun = Instant::now();
        cluster.start_node(2);
        println!("node 3 serves again {} ms after it was started with room", ms(begun));
        wait_for_no_alarm(&cluster, 0);

        println!("-- the disks of nodes 2 and 3 are filled up to 10 MiB");
        load.take_gap();
        let begun = Instant::now();
        volumes.fill(1, 10 * MIB);
        volumes.fill(2, 10 * MIB);
        load.wait_for(&load.refused, 1);
        println!("the first write was refused after {} ms", ms(begun));
        println!("{}", wait_for_alarm(&cluster, 0, "writes-refused", 0));
        load.wait_for(&load.refused, 50);
        let deleted = ureq::delete(cluster.url(0, "/v1/topics/w/0/1"))
            .call()
            .map(|answer| answer.status().as_u16());
        println!("meanwhile a delete is answered {deleted:?}");
        load.topics.lock().expect("no panic").remove("w/0/1");
        cluster.indexes().for_each(|index| cluster.assert_running(index));
        load.say("while refused");
        let begun = Instant::now();
        volumes.free(1);
        load.wait_for(&load.acknowledged, 1);
        println!("writes accepted {} ms after node 2 had space again", ms(begun));
        volumes.free(2);
        wait_for_no_alarm(&cluster, 0);
        load.wait_for(&load.acknowledged, 500);
    });
    load.say("in all");
    cluster.wait_until_equal();
    load.check(&cluster);
}

/// A leader whose syncs become slow transfers the leadership.
#[test]
#[ignore = "long; needs a C compiler"]
fn disk_slows_down_under_load() {
    let cluster = start_with_delays(SETTINGS);
    let delay = |index| delay_file(&cluster, index);
    let load = Load::run(&cluster, |load| {
        load.wait_for(&load.acknowledged, 500);
        load.say("healthy");
        let leader = cluster.wait_for_leader();
        let other = (leader + 1) % 3;
        println!("-- syncs of node {}, the leader, take 400 ms", cluster.id(leader));
        let begun = Instant::now();
        fs::write(delay(leader), "400000").expect("written");
        let next = wait::until("another leader", PATIENCE, || {
            cluster.leader().filter(|next| *next != leader)
        });
        println!("node {} leads after {} ms", cluster.id(next), ms(begun));
        println!("{}", wait_for_alarm(&cluster, other, "disk-slow", leader));
        load.say("until the leadership had moved");
        load.wait_for(&load.acknowledged, 1_000);
        load.say("with the slow disk on a follower");
        assert_ne!(cluster.leader(), Some(leader), "the slow node is not leader again");
        let begun = Instant::now();
        fs::write(delay(leader), "0").expect("written");
        wait_for_no_alarm(&cluster, other);
        println!("the alarm cleared {} ms after the disk was healthy", ms(begun));
    });
    assert_eq!(load.refused.load(Ordering::Relaxed), 0);
    load.say("in all");
    cluster.wait_until_equal();
    load.check(&cluster);
}

/// As on shared storage, the syncs of all nodes outlast the leader's lease.
#[test]
#[ignore = "long; needs a C compiler"]
fn pause_of_all_disks_causes_no_election() {
    let cluster = start_with_delays(&[]);
    let set_delays = |us| {
        cluster
            .indexes()
            .for_each(|index| fs::write(delay_file(&cluster, index), us).expect("written"));
    };
    let term = || cluster.member(cluster.wait_for_leader()).expect("a status").term;
    let before = term();
    for pause_us in ["1200000", "2500000", "1200000"] {
        set_delays(pause_us);
        banyanctl::run(&cluster, &[0], "put t paused");
        set_delays("0");
        banyanctl::ok(&cluster, &[0], "put t 1");
        assert_eq!(term(), before, "after a pause of {pause_us} µs");
    }
}

fn delay_file(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.data_dir(index).with_extension("delay-us")
}

/// Three nodes whose syncs take the microseconds in their [`delay_file`].
fn start_with_delays(settings: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::new(3, settings);
    let shim = build_shim(&cluster);
    for index in cluster.indexes() {
        let file = delay_file(&cluster, index).display().to_string();
        cluster.spawn_in(index, &[("LD_PRELOAD", &shim), ("SYNC_DELAY_FILE", &file)]);
    }
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
    cluster
}

/// Builds a library that delays every sync by the time given in a file.
fn build_shim(cluster: &Cluster) -> String {
    const SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
static void wait_as_told(void) {
    const char *path = getenv("SYNC_DELAY_FILE");
    FILE *file = path ? fopen(path, "r") : NULL;
    long us = 0;
    if (file) {
        if (fscanf(file, "%ld", &us) == 1 && us > 0) usleep((useconds_t)us);
        fclose(file);
    }
}
int fdatasync(int fd) {
    static int (*next)(int);
    if (!next) next = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    wait_as_told();
    return next(fd);
}
"#;
    banyan_testing::preload::build(cluster, SOURCE)
}

/// Three listed nodes with 40 MiB of data each.
fn filled_cluster() -> (Cluster, Volumes) {
    let cluster = Cluster::growing(3, 0, &[&SHORT_LOG[..], &[("disk_reserve_bytes", "0")]].concat());
    let volumes = Volumes::mount(&cluster);
    start_listed(&cluster);
    repair::fill(&cluster, 40);
    (cluster, volumes)
}

fn transfers(cluster: &Cluster) -> usize {
    cluster.log(0).matches("receiving a snapshot").count()
}

#[test]
#[ignore = "long; needs root"]
fn a_repair_fits_on_a_disk_that_is_more_than_half_full() {
    let (cluster, volumes) = filled_cluster();
    damage(&cluster, 0);
    volumes.fill(0, 30 * MIB);
    cluster.spawn_listed(0, SECRET);
    wait_for_voters(&cluster, &[2, 3, 4]);
    wait_for_health(&cluster, 1, "healthy");
    assert_eq!(transfers(&cluster), 1);
}

#[test]
#[ignore = "long; needs root"]
fn a_snapshot_that_does_not_fit_is_fetched_again_only_with_more_room() {
    let (cluster, volumes) = filled_cluster();
    cluster.kill(0);
    for entry in fs::read_dir(cluster.data_dir(0)).expect("a directory") {
        let path = entry.expect("an entry").path();
        fs::remove_dir_all(&path)
            .or_else(|_| fs::remove_file(&path))
            .expect("an empty disk");
    }
    volumes.fill(0, 30 * MIB);
    cluster.spawn_listed(0, SECRET);
    let cause = "disk-space at node 4: it needs a snapshot of the state, which does not fit";
    wait_for_health(&cluster, 1, cause);
    wait::let_run(Duration::from_secs(15));
    assert!(wait_for_health(&cluster, 1, "alarms").contains(cause));
    assert_eq!(transfers(&cluster), 1);
    let (_, reason) = cluster.get(0, "/health/ready").expect("an answer");
    assert!(reason.contains("its disk has no room"), "{reason}");
    let space = statvfs(cluster.data_dir(0)).expect("a file system");
    assert!(
        space.f_bavail * space.f_frsize > 20 * MIB,
        "the received part is deleted"
    );

    volumes.free(0);
    wait_for_voters(&cluster, &[2, 3, 4]);
    wait_for_health(&cluster, 1, "healthy");
    assert_eq!(transfers(&cluster), 2);
}
