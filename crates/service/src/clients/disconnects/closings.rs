//! The clients of MQTT 3.1.1 that were disconnected for a refused message in the last hour.
//!
//! Such a client usually sends the message again after each reconnect. Closing every time would block its permitted messages for ever.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// The shortest time between two closings of one client.
const INTERVAL: Duration = Duration::from_hours(1);
/// Further clients are not closed until there is room.
const CLIENTS_MAX: usize = 100_000;

/// The hashes of these clients.
#[derive(Debug, Default)]
pub(super) struct Closings {
    clients: BTreeSet<u64>,
    /// The same, oldest first.
    by_age: VecDeque<(Instant, u64)>,
}

impl Closings {
    /// Records a closing of `client`, and returns whether it is permitted.
    pub(super) fn add(&mut self, client: u64, now: Instant) -> bool {
        while let Some((_, oldest)) = self.by_age.pop_front_if(|(at, _)| *at + INTERVAL <= now) {
            self.clients.remove(&oldest);
        }
        let is_permitted = self.clients.len() < CLIENTS_MAX && self.clients.insert(client);
        if is_permitted {
            self.by_age.push_back((now, client));
        }
        is_permitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_closed_once_an_hour() {
        let (mut closings, start) = (Closings::default(), Instant::now());
        let attempts = [(1, 0), (1, 59), (2, 59), (1, 60), (2, 60)];
        let permitted = attempts.map(|(client, minutes)| closings.add(client, start + Duration::from_mins(minutes)));
        assert_eq!(permitted, [true, false, true, true, false]);
    }
}
