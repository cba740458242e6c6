//! Reads all stored bytes slowly, so that damage is found while the other members still have sound copies.

use std::time::Duration;

use banyan_core::store::{SCRUB_STEP_BYTES, Scrub};
use banyan_runtime::blocking;
use tokio::time::Instant;

/// The longest time for one step. A small store would otherwise be read in hours, for no benefit.
const STEP_TIME_MAX: Duration = Duration::from_millis(250);

/// Finds all damage `within` this time: a pass begins in each half of it, and takes at most that half. Each part repairs or reports its damage itself.
pub(super) async fn run(within: Duration, begin: impl Fn() -> Scrub + Clone + Send + 'static) {
    let period = within / 2;
    // The start of the node has just read log and state.
    let mut next = Instant::now() + period;
    loop {
        tokio::time::sleep_until(next).await;
        let begun = Instant::now();
        next = begun + period;
        let mut pass = blocking::run_in_background(begin.clone()).await;
        let time_per_byte_s =
            (period.as_secs_f64() / pass.bytes as f64).min(STEP_TIME_MAX.as_secs_f64() / SCRUB_STEP_BYTES as f64);
        let mut bytes = 0;
        loop {
            let step;
            (step, pass) = blocking::run_in_background(move || (pass.next(), pass)).await;
            match step {
                None => break,
                Some(Ok(read_bytes)) => bytes += read_bytes,
                Some(Err(error)) => tracing::warn!(error = error.0, "scrub cannot verify a file"),
            }
            tokio::time::sleep_until(begun + Duration::from_secs_f64(bytes as f64 * time_per_byte_s)).await;
        }
        tracing::info!(bytes, seconds = begun.elapsed().as_secs(), "scrub completed");
    }
}
