//! The number of processors by which a node sizes its threads, and the work that it does at a time.
//!
//! A container with a limit of memory and none of processors sees all those of its host. Each costs memory: threads with their heaps,
//! pages that are being read, and checks of passwords. So the memory bounds their number.

use std::sync::LazyLock;

use crate::metrics::process;
use crate::simulation;

/// The memory that a node needs to use one more processor, bytes.
const BYTES_PER_PROCESSOR: u64 = 128 * 1024 * 1024;

/// The processors that this process uses; the same on every machine in a simulation.
#[must_use]
pub fn count() -> usize {
    static COUNT: LazyLock<usize> = LazyLock::new(|| {
        let available = std::thread::available_parallelism().map_or(1, usize::from);
        within_memory(available, process::memory_bytes_max())
    });
    if simulation::is_active() { 2 } else { *COUNT }
}

fn within_memory(available: usize, memory_bytes: Option<u64>) -> usize {
    let affordable = memory_bytes.and_then(|bytes| usize::try_from(bytes / BYTES_PER_PROCESSOR).ok());
    available.min(affordable.unwrap_or(usize::MAX).max(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_container_uses_few_processors_of_a_large_host() {
        let with_mib = |available, mib: u64| within_memory(available, Some(mib << 20));
        assert_eq!([64, 512, 1_024, 65_536].map(|mib| with_mib(128, mib)), [2, 4, 8, 128]);
        assert_eq!((with_mib(1, 64), within_memory(128, None)), (1, 128));
    }
}
