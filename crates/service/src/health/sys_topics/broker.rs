//! The topics about clients, messages and bytes, with the same names as in Mosquitto. Each node publishes its own values,
//! except for the counts of sessions and retained messages, which are those of the cluster.

use std::time::Duration;

use banyan_core::counter;
use tokio::time::{Instant, MissedTickBehavior};

use super::publish;
use crate::clients::TrafficCounts;
use crate::cluster::status::memory_bytes;
use crate::layers::Layers;

/// Periods over which loads are averaged, minutes.
const LOAD_MINUTES: [u8; 3] = [1, 5, 15];

/// Updates the topics every `interval`.
pub(super) async fn run(layers: &Layers, interval: Duration) {
    let mut status = Status::new(layers, interval);
    let mut tick = tokio::time::interval(interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        status.publish_all();
    }
}

struct Status<'a> {
    layers: &'a Layers,
    interval: Duration,
    start: Instant,
    clients_maximum: usize,
    memory_maximum: u64,
    last: [u64; LOADS.len()],
    /// The average per minute, by load and then by [`LOAD_MINUTES`].
    loads: [[f64; LOAD_MINUTES.len()]; LOADS.len()],
    is_first: bool,
}

/// The name of a load and its counter; the number is that of dropped messages.
type Load = (&'static str, fn(&TrafficCounts, u64) -> u64);

const LOADS: [Load; 8] = [
    ("messages/received", |counts, _| counts.packets_received),
    ("messages/sent", |counts, _| counts.packets_sent),
    ("publish/received", |counts, _| counts.publishes_received),
    ("publish/sent", |counts, _| counts.publishes_sent),
    ("publish/dropped", |_, dropped| dropped),
    ("bytes/received", |counts, _| counts.bytes_received),
    ("bytes/sent", |counts, _| counts.bytes_sent),
    ("connections", |counts, _| counts.connections),
];

impl<'a> Status<'a> {
    fn new(layers: &'a Layers, interval: Duration) -> Self {
        Self {
            layers,
            interval,
            start: Instant::now(),
            clients_maximum: 0,
            memory_maximum: 0,
            last: [0; LOADS.len()],
            loads: [[0.0; LOAD_MINUTES.len()]; LOADS.len()],
            is_first: true,
        }
    }

    fn publish_all(&mut self) {
        let counts = self.layers.broker.traffic().counts();
        let dropped = self.layers.broker.dropped_count();
        let snapshot = self.layers.replica.snapshot();
        let connected = self.layers.broker.client_count();
        let subscriptions = self.layers.broker.subscription_count();
        self.clients_maximum = self.clients_maximum.max(connected);
        let memory = memory_bytes().unwrap_or_default();
        self.memory_maximum = self.memory_maximum.max(memory);
        let disconnected = counter::subtract(snapshot.session_count(), snapshot.connection_count);
        if self.is_first {
            publish(
                self.layers,
                "version",
                concat!("banyan version ", env!("CARGO_PKG_VERSION")),
            );
        }
        publish(
            self.layers,
            "uptime",
            format!("{} seconds", self.start.elapsed().as_secs()),
        );
        for (name, count) in [
            ("clients/connected", connected as u64),
            ("clients/active", connected as u64),
            ("clients/maximum", self.clients_maximum as u64),
            ("clients/disconnected", disconnected as u64),
            ("clients/inactive", disconnected as u64),
            ("clients/total", (connected + disconnected) as u64),
            ("heap/current", memory),
            ("heap/maximum", self.memory_maximum),
            ("subscriptions/count", subscriptions as u64),
            ("retained messages/count", snapshot.topic_count),
            ("store/messages/count", snapshot.message_count),
            ("store/messages/bytes", snapshot.message_bytes),
            ("messages/stored", snapshot.message_count),
            ("messages/received", counts.packets_received),
            ("messages/sent", counts.packets_sent),
            ("publish/messages/received", counts.publishes_received),
            ("publish/messages/sent", counts.publishes_sent),
            ("publish/messages/dropped", dropped),
            ("bytes/received", counts.bytes_received),
            ("bytes/sent", counts.bytes_sent),
        ] {
            publish(self.layers, name, count.to_string());
        }
        self.publish_loads(&counts, dropped);
        self.is_first = false;
    }

    fn publish_loads(&mut self, counts: &TrafficCounts, dropped: u64) {
        let of_a_minute = self.interval.as_secs_f64() / 60.0;
        for (((name, count), last), averages) in LOADS.iter().zip(&mut self.last).zip(&mut self.loads) {
            let now = count(counts, dropped);
            let in_a_minute = now.saturating_sub(std::mem::replace(last, now)) as f64 / of_a_minute;
            for (average, minutes) in averages.iter_mut().zip(LOAD_MINUTES) {
                // An exponentially decaying average, like the load averages of Unix.
                let keep = (-of_a_minute / f64::from(minutes)).exp();
                *average = in_a_minute + (*average - in_a_minute) * keep;
                let name = format!("load/{name}/{minutes}min");
                publish(self.layers, &name, format!("{average:.2}"));
            }
        }
    }
}
