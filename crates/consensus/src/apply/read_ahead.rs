//! Reads the topics of an entry before it is applied, outside the lock of the state.
//!
//! Most reads are answered from memory, faster than another thread could be woken. So they begin on the thread of apply. Once one of them
//! has waited for the disk, the rest are spread over threads, which wait together.

use std::time::Duration;

use banyan_core::command::Entry;
use banyan_core::state::{ApplyError, Lookups};
use banyan_runtime::blocking;
use futures_util::future::join_all;
use tokio::time::Instant;

use super::state_lock::StateLock;

/// A read that takes this long has waited for the disk.
const SLOW_READ: Duration = Duration::from_micros(50);
/// The most threads that read for one entry.
pub(crate) const READERS_MAX: usize = 16;

/// Reads the topics of `entry`, which must be applied next, unless they are in memory.
///
/// # Errors
/// As [`Lookups::read_next`].
pub(crate) async fn read_ahead(lock: &StateLock, entry: &Entry) -> Result<(), ApplyError> {
    let lookups = {
        let state = lock.lock().await;
        state.store_may_block().then(|| state.lookups(entry)).flatten()
    };
    let Some(mut lookups) = lookups else {
        return Ok(());
    };
    let parts = match read_while_fast(&mut lookups)? {
        Some(readers) => read_on_threads(&mut lookups, readers).await?,
        None => Vec::new(),
    };
    let mut state = lock.lock().await;
    for part in parts.into_iter().chain([lookups]) {
        state.accept_lookups(part);
    }
    Ok(())
}

/// Reads on this thread until several slow reads are to be expected. Returns the number of threads for the rest, if there is one.
fn read_while_fast(lookups: &mut Lookups) -> Result<Option<usize>, ApplyError> {
    let (mut begun, mut since_slow) = (Instant::now(), 0);
    while lookups.pending() > 0 {
        lookups.read_next()?;
        since_slow += 1;
        let before = std::mem::replace(&mut begun, Instant::now());
        if begun - before >= SLOW_READ {
            let slow_expected = lookups.pending() / std::mem::take(&mut since_slow);
            if slow_expected > 1 {
                return Ok(Some(slow_expected.min(READERS_MAX)));
            }
        }
    }
    Ok(None)
}

/// Reads the pending topics in equal parts.
async fn read_on_threads(lookups: &mut Lookups, readers: usize) -> Result<Vec<Lookups>, ApplyError> {
    let reads = (1..=readers).rev().map(|readers_left| {
        let mut part = lookups.split_off(lookups.pending() / readers_left);
        blocking::run(move || {
            while part.pending() > 0 {
                part.read_next()?;
            }
            Ok(part)
        })
    });
    join_all(reads).await.into_iter().collect()
}
