//! Waiting for a condition, with a deadline.

use std::time::{Duration, Instant};

/// Pause between two polls of a condition.
const PAUSE: Duration = Duration::from_millis(20);

/// Polls `look` until it returns a value.
///
/// # Panics
/// If it returned none within `timeout`: "no {what} within …".
#[track_caller]
pub fn until<T>(what: &str, timeout: Duration, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + timeout;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < end, "no {what} within {timeout:?}");
        std::thread::sleep(PAUSE);
    }
}

/// Waits for `time`, where elapsed time itself is the load (writers run meanwhile).
pub fn let_run(time: Duration) {
    std::thread::sleep(time);
}
