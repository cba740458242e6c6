//! A persistent session loses nothing when its node dies, and at QoS 2 nothing is duplicated.
//!
//! Devices in a ring publish serial numbers, each to the next, while the nodes they are connected to are killed one
//! after the other. Every device resumes its session on another node at once.
//!
//! The long form, with a summary line at the end of each test:
//!
//! ```text
//! BANYAN_ROUNDS=200 BANYAN_MESSAGES=1_000_000 cargo test --release -p banyan-node --test nodes session_failover:: -- --include-ignored --nocapture
//! ```
//!
//! | variable | meaning | short form |
//! |---|---|---|
//! | `BANYAN_ROUNDS` | times that a node is killed | 3 |
//! | `BANYAN_MESSAGES` | messages over all devices | 6,000 |
//! | `BANYAN_KEEP` | any value: keep data and logs of the nodes | |

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::{ProtocolVersion, QoS};
use banyan_testing::cluster::Cluster;
use banyan_testing::device::{Device, DeviceLog, DeviceOptions};
use banyan_testing::{OnDrop, number_from_environment, wait};

const DEVICES: usize = 6;
/// Messages of a device in flight.
const WINDOW: usize = 64;
/// Longest time without any progress while a majority is up.
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
#[ignore = "slow"]
fn qos_2_is_exactly_once_despite_killed_nodes() {
    let doubled = run_ring(QoS::ExactlyOnce);
    assert_eq!(doubled, 0, "duplicated at QoS 2");
}

#[test]
fn qos_1_loses_nothing_despite_killed_nodes() {
    run_ring(QoS::AtLeastOnce);
}

/// The node and progress of a device, read by the thread that kills nodes.
#[derive(Default)]
struct Position {
    node: AtomicUsize,
    received: AtomicU64,
    acknowledged: AtomicU64,
}

/// Runs the ring and checks it; returns the number of duplicated messages.
fn run_ring(qos: QoS) -> usize {
    let rounds = number_from_environment("BANYAN_ROUNDS", 3);
    let messages = number_from_environment("BANYAN_MESSAGES", 6_000) as u64;
    let each = messages.div_ceil(DEVICES as u64);
    let cluster = Cluster::start(3, &[]);
    let addresses: Vec<SocketAddr> = cluster.indexes().map(|node| cluster.mqtt(node)).collect();
    let positions: Vec<Position> = (0..DEVICES).map(|_| Position::default()).collect();
    let devices: Vec<Device> = (0..DEVICES)
        .map(|number| start_device(number, qos, &addresses))
        .collect();
    let stop = AtomicBool::new(false);
    let begun = Instant::now();
    let logs: Vec<DeviceLog> = thread::scope(|scope| {
        let running: Vec<_> = devices
            .into_iter()
            .zip(&positions)
            .map(|(device, position)| scope.spawn(|| run_device(device, position, each, &stop)))
            .collect();
        // Stops the devices also when the test fails.
        let release = OnDrop(|| stop.store(true, Ordering::Relaxed));
        let total = || -> u64 {
            positions
                .iter()
                .map(|position| position.received.load(Ordering::Relaxed))
                .sum()
        };
        for round in 0..rounds {
            let goal = messages * (round as u64 + 1) / (rounds as u64 + 1);
            wait_for_progress(goal, &total);
            let victim = positions[round % DEVICES].node.load(Ordering::Relaxed);
            cluster.kill(victim);
            let moved = || {
                positions
                    .iter()
                    .all(|position| position.node.load(Ordering::Relaxed) != victim)
            };
            wait::until("new node for every device", PATIENCE, || moved().then_some(()));
            cluster.start_node(victim);
        }
        wait_for_progress(each * DEVICES as u64, &total);
        let acknowledged = |position: &Position| position.acknowledged.load(Ordering::Relaxed) == each;
        wait::until("end of every flow", PATIENCE, || {
            positions.iter().all(acknowledged).then_some(())
        });
        drop(release);
        running
            .into_iter()
            .map(|device| device.join().expect("a device"))
            .collect()
    });
    let seconds = begun.elapsed().as_secs_f64();
    let members = cluster.wait_until_equal();
    let mut doubled = 0;
    for (number, log) in logs.iter().enumerate() {
        doubled += check(number, log, each);
    }
    let mut outages: Vec<u128> = logs
        .iter()
        .flat_map(|log| &log.outages)
        .map(Duration::as_millis)
        .collect();
    outages.sort_unstable();
    let quantile = |part: usize| outages.get((outages.len() * part / 100).min(outages.len().saturating_sub(1)));
    println!(
        "{qos:?}: {rounds} nodes killed, {} messages in {seconds:.0} s, lost 0, duplicated {doubled}; {} sessions moved, from the \
         loss to the next message p50 {:?} ms, p99 {:?} ms; digest {} on {} nodes",
        each * DEVICES as u64,
        outages.len(),
        quantile(50),
        quantile(99),
        members[0].digest.as_deref().unwrap_or("?"),
        members.len(),
    );
    doubled
}

fn start_device(number: usize, qos: QoS, addresses: &[SocketAddr]) -> Device {
    let options = DeviceOptions {
        version: ProtocolVersion::V5,
        client_id: format!("device-{number}"),
        qos,
        topic: format!("ring/{number}"),
        filter: format!("ring/{}", (number + DEVICES - 1) % DEVICES),
        window: WINDOW,
    };
    Device::start(options, addresses.to_vec(), number % addresses.len())
}

/// Runs until `stop`, also after everything is done: the session must still move to other nodes.
fn run_device(mut device: Device, position: &Position, last_serial: u64, stop: &AtomicBool) -> DeviceLog {
    let mut seen: BTreeSet<u64> = BTreeSet::new();
    let mut counted = 0;
    while !stop.load(Ordering::Relaxed) {
        device.turn(last_serial);
        let log = device.log();
        seen.extend(&log.received[counted..]);
        counted = log.received.len();
        position.node.store(device.node(), Ordering::Relaxed);
        position.received.store(seen.len() as u64, Ordering::Relaxed);
        position.acknowledged.store(log.acknowledged, Ordering::Relaxed);
    }
    device.log().clone()
}

fn wait_for_progress(goal: u64, total: &dyn Fn() -> u64) {
    while total() < goal {
        let before = total();
        wait::until("progress of the ring", PATIENCE, || (total() > before).then_some(()));
    }
}

/// Asserts that everything arrived in the order of publishing; returns the number of duplicates.
fn check(number: usize, log: &DeviceLog, each: u64) -> usize {
    let mut last = 0;
    let mut seen = BTreeSet::new();
    for serial in &log.received {
        if seen.insert(*serial) {
            assert_eq!(*serial, last + 1, "device {number}: {serial} arrived after {last}");
            last = *serial;
        }
    }
    assert_eq!(last, each, "device {number} lost messages after {last}");
    log.received.len() - seen.len()
}
