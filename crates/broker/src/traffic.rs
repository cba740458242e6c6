//! Traffic counters of all connections of this node, since the process started.

use std::sync::atomic::{AtomicU64, Ordering};

use banyan_mqtt::connection::Counters;
use banyan_runtime::metrics::Histogram;

/// Monotonic counters. Each connection adds to them once per batch of work.
#[derive(Debug, Default)]
pub struct Traffic {
    bytes_received: AtomicU64,
    bytes_sent: AtomicU64,
    packets_received: AtomicU64,
    packets_sent: AtomicU64,
    publishes_received: AtomicU64,
    publishes_sent: AtomicU64,
    connections: AtomicU64,
    publishes_refused: AtomicU64,
    publishes_superseded: AtomicU64,
    publishes_repeated: AtomicU64,
    deliveries_too_large: AtomicU64,
    filters_refused: AtomicU64,
    subscribe_times: Histogram,
}

/// [`Traffic`] at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TrafficCounts {
    /// Bytes of MQTT received.
    pub bytes_received: u64,
    /// Bytes of MQTT sent.
    pub bytes_sent: u64,
    /// Control packets received.
    pub packets_received: u64,
    /// Control packets sent.
    pub packets_sent: u64,
    /// PUBLISH packets received.
    pub publishes_received: u64,
    /// PUBLISH packets sent.
    pub publishes_sent: u64,
    /// CONNECT packets accepted.
    pub connections: u64,
    /// PUBLISH packets refused, with or without an answer to the client.
    pub publishes_refused: u64,
    /// PUBLISH packets that lost against a newer timestamp.
    pub publishes_superseded: u64,
    /// Repeated QoS 2 PUBLISH packets of a message that was already received.
    pub publishes_repeated: u64,
    /// Messages skipped because they exceed the client's Maximum Packet Size.
    pub deliveries_too_large: u64,
    /// Refused filters of SUBSCRIBE packets.
    pub filters_refused: u64,
}

impl Traffic {
    /// Counts an accepted client.
    pub fn connected(&self) {
        self.connections.fetch_add(1, Ordering::Relaxed);
    }

    /// Times from SUBSCRIBE to SUBACK.
    #[must_use]
    pub fn subscribe_times(&self) -> &Histogram {
        &self.subscribe_times
    }

    /// Adds the counters of one connection since its last call.
    pub fn add(&self, counters: &Counters) {
        for (total, count) in [
            (&self.bytes_received, counters.bytes_received),
            (&self.bytes_sent, counters.bytes_sent),
            (&self.packets_received, counters.packets_received),
            (&self.packets_sent, counters.packets_sent + counters.deliveries),
            (&self.publishes_received, counters.publishes_received),
            (&self.publishes_sent, counters.deliveries),
            (&self.publishes_refused, counters.refused_publishes()),
            (&self.publishes_superseded, counters.publishes_superseded),
            (&self.publishes_repeated, counters.publishes_repeated),
            (&self.deliveries_too_large, counters.deliveries_too_large),
            (&self.filters_refused, counters.filters_refused),
        ] {
            if count > 0 {
                total.fetch_add(count, Ordering::Relaxed);
            }
        }
    }

    /// The current values.
    #[must_use]
    pub fn counts(&self) -> TrafficCounts {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        TrafficCounts {
            bytes_received: count(&self.bytes_received),
            bytes_sent: count(&self.bytes_sent),
            packets_received: count(&self.packets_received),
            packets_sent: count(&self.packets_sent),
            publishes_received: count(&self.publishes_received),
            publishes_sent: count(&self.publishes_sent),
            connections: count(&self.connections),
            publishes_refused: count(&self.publishes_refused),
            publishes_superseded: count(&self.publishes_superseded),
            publishes_repeated: count(&self.publishes_repeated),
            deliveries_too_large: count(&self.deliveries_too_large),
            filters_refused: count(&self.filters_refused),
        }
    }
}
