//! The environment of a node: time, randomness, network, disk and store.
//!
//! Settings are plain values; components are running parts. The simulator replaces every component, so it runs the
//! shipped code. Monotonic time is tokio's clock, which the simulator controls itself.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_core::state::TombstoneBounds;
use banyan_core::store::Store;
use banyan_function::Engine;

use crate::net::Net;
use crate::storage::StoreOpenError;
use crate::storage::disk::Disk;

/// Wall-clock time.
pub trait Clock: Send + Sync {
    /// Microseconds since the Unix epoch. May jump; no safety property depends on it.
    fn now_us(&self) -> u64;
}

/// Randomness, also for secrets.
pub trait Random: Send + Sync {
    /// The next 64 random bits.
    fn next_u64(&self) -> u64;
}

/// The operating system's clock.
#[derive(Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the clock that all others use")]
    fn now_us(&self) -> u64 {
        let elapsed = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX)
    }
}

/// The operating system's randomness, expanded by a generator per thread.
#[derive(Debug, Default)]
pub struct SystemRandom;

impl Random for SystemRandom {
    fn next_u64(&self) -> u64 {
        rand::random()
    }
}

/// Opens the store of a node's state.
pub trait Stores: Send + Sync {
    /// Opens the store in `directory`, and creates it if it does not exist. `cache_bytes` limits its cache.
    ///
    /// # Errors
    /// It is in use, or damaged.
    fn open(&self, directory: &Path, cache_bytes: u64) -> Result<Arc<dyn Store>, StoreOpenError>;
}

/// The stores of the indexes of views, one in each directory. Calls may block.
pub trait IndexStores: Send + Sync {
    /// Opens a store, and creates it if it does not exist.
    ///
    /// # Errors
    /// It is in use by another process, or damaged.
    fn open(&self, directory: &Path) -> Result<Arc<dyn Store>, StoreOpenError>;

    /// The directories of the stores in `parent`.
    fn list(&self, parent: &Path) -> Vec<PathBuf>;

    /// The size of an open store, bytes.
    fn bytes(&self, directory: &Path) -> u64;

    /// Removes a store, if it exists.
    ///
    /// # Errors
    /// The store or a view of it is still in use, or its files cannot be removed.
    fn remove(&self, directory: &Path) -> std::io::Result<()>;
}

/// The environment of a node, in addition to its settings.
#[derive(Clone)]
pub struct Components {
    /// Wall-clock time.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub random: Arc<dyn Random>,
    /// Listening and connecting.
    pub net: Arc<dyn Net>,
    /// Files of the log and others.
    pub disk: Arc<dyn Disk>,
    /// The checkpointed state.
    pub stores: Arc<dyn Stores>,
    /// The indexes of views.
    pub indexes: Arc<dyn IndexStores>,
    /// Runs the functions of views.
    pub functions: Arc<dyn Engine>,
    /// Retention of tombstones. Must be equal on all nodes; only a simulation changes the default, so that tombstones
    /// are dropped within its duration.
    pub tombstone_bounds: TombstoneBounds,
}
