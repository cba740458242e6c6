//! The number of processors by which a node sizes its threads, and the work that it does at a time.
//!
//! A container with a limit of memory and none of processors sees all those of its host. Each costs memory: threads with their heaps,
//! pages that are being read, and checks of passwords. So the memory bounds their number.

use std::sync::OnceLock;

use crate::{memory, simulation};

/// The memory that a node needs to use one more processor, bytes.
const BYTES_PER_PROCESSOR: u64 = 128 * 1024 * 1024;
/// The same for one more thread that waits for a read. Its heap keeps some megabytes, also while it is idle.
const BYTES_PER_READER: u64 = 64 * 1024 * 1024;
const READERS_MIN: usize = 4;

static LIMITS: OnceLock<Limits> = OnceLock::new();

struct Limits {
    processors: usize,
    readers: usize,
}

impl Limits {
    fn of(memory_bytes: Option<u64>) -> Self {
        let available = std::thread::available_parallelism().map_or(1, usize::from);
        let readers = memory_bytes.and_then(|bytes| usize::try_from(bytes / BYTES_PER_READER).ok());
        Self {
            processors: within_memory(available, memory_bytes),
            readers: readers.unwrap_or(usize::MAX).max(READERS_MIN),
        }
    }
}

fn limits() -> &'static Limits {
    LIMITS.get_or_init(|| Limits::of(memory::available_bytes()))
}

/// Sets the memory of this process, in place of the limit that the system reports. It must precede the first [`count`].
pub fn limit_by_memory(memory_bytes: Option<u64>) {
    LIMITS.get_or_init(|| Limits::of(memory_bytes));
}

/// The processors that this process uses; the same on every machine in a simulation.
#[must_use]
pub fn count() -> usize {
    if simulation::is_active() {
        2
    } else {
        limits().processors
    }
}

/// The most threads that have passed on their tasks to wait for a read.
pub(crate) fn readers_max() -> usize {
    limits().readers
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
