//! The rules of sync jobs, sinks and sources. The runners and their protocols are the real ones; the cluster is one state in memory, the
//! other servers are fakes behind a network in memory, and the clock is paused.

mod broker;
mod cluster;
mod convergence;
mod frame;
mod http;
mod lines;
mod refusals;
mod sinks;
mod sources;
mod sync_jobs;

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Interval at which a condition is checked. Waiting takes no real time.
const STEP: Duration = Duration::from_millis(50);
/// A time in which each runner has acted several times, unless it waits after an error.
const A_WHILE: Duration = Duration::from_secs(60);

/// Waits until `look` returns something.
async fn until_some<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(3_600);
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        sleep(STEP).await;
    }
}

async fn until(what: &str, mut is_met: impl FnMut() -> bool) {
    until_some(what, || is_met().then_some(())).await;
}

/// The seconds between each two of `times`.
fn gaps_s(times: &[Instant]) -> Vec<f64> {
    let gap_s = |pair: &[Instant]| ((pair[1] - pair[0]).as_secs_f64() * 10.0).round() / 10.0;
    times.windows(2).map(gap_s).collect()
}
