//! A history carries out a limited number of erasures at a time, and refuses further ones.

use std::time::Duration;

use banyan_core::topic::TopicFilter;
use tokio::time::{Instant, sleep};

use crate::read::reader::Reader;

/// The longest wait for room.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Interval at which the room is checked.
const INTERVAL: Duration = Duration::from_millis(50);

/// Waits for a limited time until the histories have room for an erasure of `filter`.
pub async fn await_room(reader: &Reader, filter: &TopicFilter) {
    let deadline = Instant::now() + WAIT_MAX;
    while !reader.local().histories().can_erase(filter) && Instant::now() < deadline {
        sleep(INTERVAL).await;
    }
}
