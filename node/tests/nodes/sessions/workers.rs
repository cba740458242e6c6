//! A group of workers at full rate, while a worker and a node are killed.
//!
//! `BANYAN_MESSAGES` is the number of events; the default is 6,000.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use banyan_mqtt::packet::{ProtocolVersion, QoS};
use banyan_testing::cluster::Cluster;
use banyan_testing::device::{Device, DeviceOptions};
use banyan_testing::{OnDrop, number_from_environment, wait};

const PUBLISHERS: usize = 4;
const WORKERS: usize = 3;
/// Longest time without an event at any worker.
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn every_event_reaches_a_worker_although_a_worker_and_a_node_are_killed() {
    let counts = deliveries(QoS::AtLeastOnce);
    println!(
        "{} of {} events arrived again",
        counts.values().filter(|count| **count > 1).count(),
        counts.len()
    );
}

#[test]
#[ignore = "slow"]
fn events_of_qos_2_reach_one_worker_although_a_worker_and_a_node_are_killed() {
    assert_eq!(
        deliveries(QoS::ExactlyOnce).into_iter().find(|(_, count)| *count != 1),
        None
    );
}

/// Returns how often each event has arrived, once all have.
fn deliveries(qos: QoS) -> BTreeMap<u64, usize> {
    let each = number_from_environment("BANYAN_MESSAGES", 6_000) / PUBLISHERS;
    let cluster = Cluster::start(3, &[]);
    let addresses: Vec<_> = cluster.indexes().map(|node| cluster.mqtt(node)).collect();
    let start = |number: usize| {
        let options = DeviceOptions {
            version: ProtocolVersion::V5,
            client_id: format!("client-{number}"),
            qos,
            topic: format!("event/{number}"),
            filter: if number < WORKERS { "$share/g/event/#" } else { "unused" }.to_owned(),
            window: 64,
        };
        Device::start(options, addresses.clone(), number % addresses.len()).counting_after((number * each) as u64)
    };
    let clients: Vec<_> = (0..WORKERS + PUBLISHERS).map(start).collect();
    let (stop, (sender, arrivals)) = (AtomicBool::new(false), mpsc::channel());
    let [must_crash, has_crashed, node_is_dead] = &[false; 3].map(AtomicBool::new);
    let wait_for = |what, flag: &AtomicBool| wait::until(what, PATIENCE, || flag.load(Ordering::Relaxed).then_some(()));
    let (mut counts, mut total) = (BTreeMap::new(), 0);
    thread::scope(|scope| {
        let _stop = OnDrop(|| stop.store(true, Ordering::Relaxed));
        for (number, mut client) in clients.into_iter().enumerate() {
            let (sender, stop) = (sender.clone(), &stop);
            scope.spawn(move || {
                let mut reported = 0;
                while !stop.load(Ordering::Relaxed) {
                    client.turn(if number < WORKERS {
                        0
                    } else {
                        ((number + 1) * each) as u64
                    });
                    let is_victim = number == 0 && must_crash.swap(false, Ordering::Relaxed);
                    if is_victim {
                        client.crash();
                        has_crashed.store(true, Ordering::Relaxed);
                    }
                    let received = &client.log().received;
                    received[reported..]
                        .iter()
                        .for_each(|serial| sender.send(*serial).expect("the test waits"));
                    reported = received.len();
                    match qos {
                        _ if !is_victim => {}
                        // A message of QoS 2 stays with its session, so the worker must return: after the node's death.
                        QoS::ExactlyOnce => {
                            wait_for("death of a node", node_is_dead);
                            client.reconnect();
                        }
                        _ => return,
                    }
                }
            });
        }
        while counts.len() < PUBLISHERS * each {
            let serial = arrivals.recv_timeout(PATIENCE).expect("an event");
            *counts.entry(serial).or_insert(0) += 1;
            total += 1;
            if total == each {
                must_crash.store(true, Ordering::Relaxed);
            } else if total == 2 * each {
                wait_for("crash of a worker", has_crashed);
                cluster.kill(cluster.wait_for_leader());
                node_is_dead.store(true, Ordering::Relaxed);
            }
        }
    });
    arrivals
        .try_iter()
        .for_each(|serial| *counts.entry(serial).or_insert(0) += 1);
    counts
}
