//! Adds up the memory of each part of a node. Parts of many small items are estimated from their number.

use banyan_budget::{MemoryUsage, Part};
use banyan_core::topic::TopicFilter;
use banyan_runtime::memory::Resident;

use super::MemoryLimiter;
use crate::layers::Layers;

/// The memory of one item, bytes. `benches/scale.py` measures them.
const SESSION_BYTES: usize = 300;
const STORED_FILTER_BYTES: usize = 250;
const ACCOUNT_BYTES: usize = 600;
const SUBSCRIPTION_BYTES: usize = 300;
/// The memory of an idle MQTT connection, bytes.
pub const CONNECTION_BYTES: usize = 7 * 1024;

/// The most memory that a subscription to `filter` adds: it may share no level with another one.
#[must_use]
pub fn subscription_bytes(filter: &TopicFilter) -> usize {
    SUBSCRIPTION_BYTES * filter.levels().count() + 2 * filter.as_bytes().len()
}

impl MemoryLimiter {
    /// Asks the allocator for its part unless `allocator_bytes` has that. The answer costs more than all other parts together.
    pub(super) fn measure(&self, allocator_bytes: Option<u64>) -> MemoryUsage {
        let Self { layers, settings, .. } = self;
        let Layers { replica, broker, .. } = layers;
        let budgets = broker.budgets();
        let resident = settings
            .at_start
            .and_then(|at_start| Some((at_start, Resident::of_self()?)));
        let state = replica.state_memory();
        let store = replica.store().memory();
        let views = self.views.memory();
        let indexes = layers.components.indexes.memory();
        let functions = layers.components.functions.process_ids().into_iter();
        let function_bytes = functions
            .filter_map(Resident::of)
            .map(|process| process.private_bytes)
            .sum();
        let ask_allocator = || {
            let ((at_start, now), allocator) = resident.zip(layers.components.allocator.as_ref())?;
            now.private_bytes
                .checked_sub(at_start.private_bytes + allocator.allocated_bytes()?)
        };
        let part_bytes = Part::ALL.map(|part| match part {
            Part::Program => resident.map_or(0, |(at_start, now)| at_start.private_bytes + now.shared_bytes),
            // The buffer of an entry has grown by doubling.
            Part::Log => replica.log().cached_bytes() as u64 * 7 / 4,
            Part::Changes => rounded(state.layers.change_bytes),
            Part::ChangeRing => replica.ring().bytes() as u64,
            Part::Snapshots => self.snapshot_bytes(),
            Part::BlockCache => store.cache_bytes,
            Part::TopicCache => state.topic_cache_bytes as u64,
            Part::Tables => store.table_bytes,
            Part::Sessions => (state.session_count * SESSION_BYTES + state.filter_count * STORED_FILTER_BYTES) as u64,
            Part::Users => {
                let logins = &self.authenticator;
                let cached_bytes = logins.services().bytes() + logins.passwords().cache().bytes();
                (replica.directory().account_count() * ACCOUNT_BYTES + cached_bytes) as u64
            }
            Part::Connections => {
                let idle_bytes =
                    broker.client_count() * CONNECTION_BYTES + broker.subscription_count() * SUBSCRIPTION_BYTES;
                (idle_bytes + layers.origin.waiting_bytes()) as u64 + budgets.memory.reserved_bytes()
            }
            Part::Jobs => rounded(budgets.memory.jobs().used_bytes()),
            Part::Views => rounded(views.change_bytes) + indexes.cache_bytes + indexes.table_bytes,
            Part::Columns => rounded(self.columns.bytes()),
            Part::Queries => budgets.results.taken_count() + budgets.steps.taken_count() + self.alerts.bytes(),
            Part::Functions => function_bytes,
            Part::Allocator => allocator_bytes.or_else(ask_allocator).unwrap_or(0),
        });
        MemoryUsage {
            limit_bytes: settings.present_limit_bytes(),
            used_bytes: resident.map_or(part_bytes.iter().sum(), |(_, now)| now.bytes() + function_bytes),
            part_bytes,
        }
    }

    /// The memory that only outdated snapshots keep alive, of the state and of indexes.
    pub(super) fn snapshot_bytes(&self) -> u64 {
        let layers = &self.layers;
        let of_layers = layers.replica.state_memory().layers.snapshot_bytes + self.views.memory().snapshot_bytes;
        let stores = [layers.replica.store().memory(), layers.components.indexes.memory()];
        rounded(of_layers) + stores.iter().map(|store| store.snapshot_bytes).sum::<u64>()
    }
}

/// Rows of so many `bytes` in the allocator, which has four sizes for each power of two.
const fn rounded(bytes: usize) -> u64 {
    (bytes + bytes / 8) as u64
}
