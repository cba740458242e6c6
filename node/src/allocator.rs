//! mimalloc, as the accounting of memory sees it.

use std::ffi::c_long;

use banyan_runtime::blocking;
use banyan_service::components::Allocator;
use mimalloc::sys::{mi_option_purge_delay, mi_option_stats_merge_threshold};
use serde::Deserialize;

/// Each thread reports its allocations after this many bytes. By default, each idle thread could hide 4 MiB.
const REPORT_BYTES: c_long = 512 * 1024;

/// The global allocator of the program `banyan`. It keeps freed memory for some seconds, which saves page faults.
pub struct MiMalloc {
    usual_delay_ms: c_long,
}

#[derive(Deserialize)]
struct Statistics {
    malloc_normal: Count,
    malloc_huge: Count,
}

#[derive(Deserialize)]
struct Count {
    current: i64,
}

impl Default for MiMalloc {
    fn default() -> Self {
        mimalloc::option_set(mi_option_stats_merge_threshold, REPORT_BYTES);
        Self {
            usual_delay_ms: mimalloc::option_get(mi_option_purge_delay),
        }
    }
}

impl Allocator for MiMalloc {
    fn allocated_bytes(&self) -> Option<u64> {
        let statistics: Statistics = serde_json::from_str(mimalloc::stats_json()?.as_str()).ok()?;
        u64::try_from(statistics.malloc_normal.current + statistics.malloc_huge.current).ok()
    }

    fn return_freed_memory(&self, is_at_once: bool) {
        if is_at_once {
            // Without a delay, mimalloc no longer looks for the memory that waits already.
            trim();
        }
        blocking::trim_after_work(is_at_once.then_some(trim));
        mimalloc::option_set(mi_option_purge_delay, if is_at_once { 0 } else { self.usual_delay_ms });
    }
}

/// Returns the freed memory of this thread's heap to the system.
pub fn trim() {
    mimalloc::collect(true);
}
