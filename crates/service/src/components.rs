//! The environment of a node: time, randomness, network, disk and store.
//!
//! Settings are plain values; components are running parts. The simulator replaces every component, so it runs the
//! shipped code.

use std::sync::Arc;

use banyan_consensus::replica::ReplicaComponents;
use banyan_core::state::TombstoneBounds;
use banyan_function::Engine;
use banyan_runtime::clock::Clock;
use banyan_runtime::net::Net;
use banyan_runtime::random::Random;
use banyan_storage::disk::Disk;
use banyan_storage::{IndexStores, Stores};

/// The allocator of a process.
pub trait Allocator: Send + Sync {
    /// The bytes that are allocated and not freed, by its own count.
    fn allocated_bytes(&self) -> Option<u64>;

    /// Sets whether freed memory goes back to the system at once. That makes allocations slower. May block.
    fn return_freed_memory(&self, is_at_once: bool);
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
    /// The global allocator, if the node has a process of its own.
    pub allocator: Option<Arc<dyn Allocator>>,
    /// Retention of tombstones. Must be equal on all nodes; only a simulation changes the default, so that tombstones
    /// are dropped within its duration.
    pub tombstone_bounds: TombstoneBounds,
}

impl Components {
    /// The components that consensus uses.
    #[must_use]
    pub fn of_replica(&self) -> ReplicaComponents {
        ReplicaComponents {
            clock: Arc::clone(&self.clock),
            disk: Arc::clone(&self.disk),
            stores: Arc::clone(&self.stores),
            tombstone_bounds: self.tombstone_bounds,
        }
    }
}
