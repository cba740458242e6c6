//! Hostile clients against one node of a cluster that also serves an honest client: no node may crash, and memory stays
//! bounded.
//!
//! The memory of the nodes is monitored, and limited by the kernel if there is a control group for it. The latencies of
//! the honest client before, during and after the attacks are printed, not asserted, because test machines are shared.
//! The long form:
//!
//! ```text
//! BANYAN_SECONDS=300 BANYAN_ATTACKERS=100 BANYAN_CGROUP=/sys/fs/cgroup/memory \
//!     cargo test --release -p banyan-node --test hostile -- hostile_clients --nocapture
//! ```
//!
//! | variable | meaning | short form |
//! |---|---|---|
//! | `BANYAN_SECONDS` | seconds of attacks | 6 |
//! | `BANYAN_ATTACKERS` | connections that each kind of attack holds open | 20 |
//! | `BANYAN_ATTACK` | only the attacks whose names contain this | all |
//! | `BANYAN_CGROUP` | directory of the memory controller, below which each node gets a group with the limit | none |
//!
//! | module | about |
//! |---|---|
//! | [`attacks`] | behaviour of hostile clients |
//! | [`bytes`] | the packets they send |
//! | [`honest`] | the client whose latency is measured |
//! | [`memory`] | memory use of the nodes |
//! | [`stalled`] | another test: clients that stall in large transfers |
//! | [`crowds`] | further tests: open files, regular expressions, long scans |
//! | [`requests`] | the HTTP requests of both |

#![allow(
    clippy::disallowed_methods,
    reason = "nodes are separate processes and run in real time"
)]

#[path = "../nodes/listeners/certificates.rs"]
#[allow(dead_code, reason = "only one certificate is needed here")]
mod certificates;

mod attacks;
mod bytes;
mod crowds;
mod honest;
mod memory;
mod requests;
mod stalled;

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait::let_run;
use banyan_testing::{OnDrop, number_from_environment};

/// Memory that each node may use, bytes.
const MEMORY_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// The node that is attacked.
const ATTACKED: usize = 0;

#[test]
fn hostile_clients() {
    let seconds = number_from_environment("BANYAN_SECONDS", 6) as u64;
    let attackers = number_from_environment("BANYAN_ATTACKERS", 20);
    let only = std::env::var("BANYAN_ATTACK").unwrap_or_default();
    let attacked_for = Duration::from_secs(seconds);
    let calm = Duration::from_secs(seconds.div_ceil(5).max(2));

    let mut groups = memory::Groups::default();
    let mqtts = ReservedPort::new();
    let target = attacks::Target::new(mqtts.number());
    // Twice the default with this much memory: the nodes are limited only after they have started.
    let cluster = Cluster::new(3, &[("topic_cache_bytes", &(MEMORY_BYTES_MAX / 4).to_string())]);
    let files = certificates::Authority::new("clients")
        .issue("node", &[certificates::SERVER])
        .write(target.dir.path());
    cluster.spawn_with(
        ATTACKED,
        &[
            ("mqtts", &target.mqtts.to_string()),
            ("tls_certificate", &files.certificate.to_string_lossy()),
            ("tls_key", &files.key.to_string_lossy()),
        ],
    );
    cluster.start_all();
    cluster.wait_for_leader();
    let target = attacks::Target {
        mqtt: cluster.mqtt(ATTACKED),
        http: cluster.http(ATTACKED),
        ..target
    };
    if let Some(parent) = std::env::var_os("BANYAN_CGROUP") {
        groups.limit(parent.as_ref(), &cluster, MEMORY_BYTES_MAX);
    }
    let watch = memory::Watch::new(&cluster, MEMORY_BYTES_MAX);

    let stop = AtomicBool::new(false);
    let stop_attacks = AtomicBool::new(false);
    thread::scope(|scope| {
        // Stops all threads, also when the test fails.
        let _stop = OnDrop(|| {
            stop.store(true, Ordering::Relaxed);
            stop_attacks.store(true, Ordering::Relaxed);
        });
        let watching = scope.spawn(|| watch.run(&stop));
        let background = scope.spawn(|| attacks::feed_readers(cluster.mqtt(1), &stop));
        let honest = honest::Honest::start(scope, cluster.mqtt(ATTACKED), &stop);
        honest.wait_until_served();
        let_run(calm);
        let before = honest.take();

        let attacking = attacks::start(scope, &target, attackers, &only, &stop_attacks);
        let_run(attacked_for);
        let during = honest.take();
        stop_attacks.store(true, Ordering::Relaxed);
        let attempts: Vec<_> = attacking
            .into_iter()
            .map(|(name, thread)| (name, thread.join().expect("an attack goes on until it is stopped")))
            .collect();

        honest.take();
        honest.wait_until_served();
        let_run(calm);
        let after = honest.take();
        stop.store(true, Ordering::Relaxed);
        honest.join();
        background.join().expect("what is published to the readers");
        let peak = watching.join().expect("memory is watched");

        for (name, attempts) in attempts {
            println!("{attempts:>8} connections: {name}");
            assert!(attempts > 0, "{name} made no connection");
        }
        for (phase, seen) in [("before", &before), ("during", &during), ("after", &after)] {
            println!("honest client {phase}: {seen}");
            assert!(seen.count() > 0, "no message was delivered {phase} the attacks");
        }
        println!("p99 during/calm: {:.2}", during.p99_ratio(&[&before, &after]));
        println!("memory, KiB: {peak}");
    });
    // All nodes still run, and have the same state.
    for index in cluster.indexes() {
        cluster.assert_running(index);
    }
    cluster.wait_until_equal();
    watch.assert_bounded();
}
