//! The client of one connection and its traffic, for operators.

use std::net::SocketAddr;
use std::time::Duration;

use banyan_core::topic::TopicFilter;
use banyan_mqtt::ProtocolVersion;
use banyan_mqtt::connection::Counters;
use tokio::time::Instant;

use crate::DeliveryOptions;

/// A rate covers the time since the beginning of the previous period.
const PERIOD: Duration = Duration::from_secs(5);

/// The terms on which a client has connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientInfo {
    /// Its address.
    pub address: SocketAddr,
    /// Its version of MQTT.
    pub version: ProtocolVersion,
    /// The Keep Alive in effect, seconds; 0: none.
    pub keep_alive_s: u16,
}

/// The activity of one connection since its beginning.
#[derive(Debug, Default)]
pub struct Activity {
    /// `None` until CONNACK.
    pub client: Option<ClientInfo>,
    /// PUBLISH packets from the client.
    pub messages_received: u64,
    /// PUBLISH packets to the client.
    pub messages_sent: u64,
    /// Bytes of MQTT from the client.
    pub bytes_received: u64,
    /// Bytes of MQTT to the client.
    pub bytes_sent: u64,
    /// Its messages and topic filters that were refused.
    pub refusals: u64,
    /// Changes with each message of a group that it answers.
    pub group_acknowledgements: u16,
    /// Messages to the client without an acknowledgement.
    pub in_flight: u16,
    /// Its subscriptions to views, which are not in the index of subscriptions.
    pub views: Vec<(TopicFilter, DeliveryOptions)>,
    /// `None` before its first message.
    recent: Option<Recent>,
}

/// The messages from the client in the current period and in the one before it.
#[derive(Debug, Clone, Copy)]
struct Recent {
    began: Instant,
    current: u32,
    previous: u32,
}

impl Recent {
    fn at(self, now: Instant) -> Self {
        let (began, previous) = match now.saturating_duration_since(self.began) {
            elapsed if elapsed < PERIOD => return self,
            elapsed if elapsed < 2 * PERIOD => (self.began + PERIOD, self.current),
            _ => (now, 0),
        };
        Self {
            began,
            current: 0,
            previous,
        }
    }
}

impl Activity {
    /// Adds the counters of the connection since the last call.
    pub fn add(&mut self, counters: &Counters) {
        self.messages_received += counters.publishes_received;
        self.messages_sent += counters.deliveries;
        self.bytes_received += counters.bytes_received;
        self.bytes_sent += counters.bytes_sent;
        self.refusals += counters.refused_publishes() + counters.filters_refused;
        if counters.publishes_received > 0 {
            let now = Instant::now();
            let first = Recent {
                began: now,
                current: 0,
                previous: 0,
            };
            let recent = self.recent.insert(self.recent.map_or(first, |recent| recent.at(now)));
            recent.current = recent.current.saturating_add(counters.publishes_received as u32);
        }
    }

    /// Messages from the client per second, over the last five to ten seconds.
    #[must_use]
    pub fn rate(&self, now: Instant) -> f64 {
        self.recent.map_or(0.0, |recent| {
            let recent = recent.at(now);
            let span = PERIOD + now.saturating_duration_since(recent.began);
            (f64::from(recent.previous) + f64::from(recent.current)) / span.as_secs_f64()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rate_follows_the_last_seconds() {
        let mut activity = Activity::default();
        let twenty = Counters {
            publishes_received: 20,
            ..Counters::default()
        };
        for second in 1..=23 {
            activity.add(&twenty);
            tokio::time::advance(Duration::from_secs(1)).await;
            let rate = activity.rate(Instant::now());
            assert!(second < 5 || (rate - 20.0).abs() < 0.01, "{rate} after {second} s");
        }
        tokio::time::advance(2 * PERIOD).await;
        assert_eq!((activity.rate(Instant::now()), activity.messages_received), (0.0, 460));
    }

    /// Each connection owns one.
    #[test]
    fn activity_is_small() {
        assert!(size_of::<Activity>() <= 128, "{}", size_of::<Activity>());
    }
}
