//! Keeps fjall's block cache usable on machines with many processors.
//!
//! The cache (`quick_cache`) has four shards for each processor, and never admits a block that is larger than a shard. The filter of a
//! table is one block of up to some megabytes. With 32 processors a shard has 512 KiB, so each lookup would read and verify the whole filter.
//! fjall has no setting for the number of shards, so its caches are created while the thread may use only one processor.

use std::sync::Arc;

use lsm_tree::Cache;
#[cfg(target_os = "linux")]
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

/// A block takes this fraction more than the cache counts, for its entry and the rounding of the allocator.
const OVERHEAD_SHARE: u64 = 6;

/// Creates a cache for `bytes` of blocks. Several databases may share it: blocks are stored under a number that each lsm of this
/// process gets when it is opened.
pub(super) fn create(bytes: u64) -> Arc<Cache> {
    with_large_shards(|| Arc::new(Cache::with_capacity_bytes(bytes)))
}

/// The memory that the blocks in `cache` take.
pub(super) fn used_bytes(cache: &Cache) -> u64 {
    let bytes = cache.size();
    bytes + bytes / OVERHEAD_SHARE
}

/// Runs `create`. Its caches get four shards, provided that the process creates all of them this way: processors are counted only once.
#[cfg(target_os = "linux")]
pub(super) fn with_large_shards<T>(create: impl FnOnce() -> T) -> T {
    // Errors are ignored: they only affect speed.
    let Ok(allowed) = sched_getaffinity(None) else {
        return create();
    };
    let mut current = CpuSet::new();
    current.set(sched_getcpu());
    let _ = sched_setaffinity(None, &current);
    let created = create();
    let _ = sched_setaffinity(None, &allowed);
    created
}

#[cfg(not(target_os = "linux"))]
pub(super) fn with_large_shards<T>(create: impl FnOnce() -> T) -> T {
    create()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn one_processor_is_counted_meanwhile_and_all_afterwards() {
        let processors = || std::thread::available_parallelism().unwrap().get();
        let before = processors();
        assert_eq!(with_large_shards(processors), 1);
        assert_eq!(processors(), before);
    }
}
