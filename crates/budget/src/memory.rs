//! The one number that bounds the memory of a node: its parts, and the pressure by which they give way.
//!
//! Each part counts its own bytes. The service adds them up a few times a second (`banyan_service::health::memory`), and sets the [`Pressure`].
//! Cursors, replays, the workers of views, apply and the MQTT listeners read the pressure, and each gives up what it can. So no part
//! waits for another.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strum::{VariantArray, VariantNames};

use crate::{Budget, JobMemory};

/// The share of the limit from which a node admits no further connections, subscriptions and streams, percent.
pub const FULL_PERCENT: u64 = 95;
/// [Charges](Charge) up to this sum are always granted, so that operators and probes reach a full node. Bytes.
const CHARGED_BYTES_MIN: u64 = 4 << 20;
/// A reader that has paused for longer does not read at an ordinary pace.
pub const ORDINARY_PAUSE: Duration = Duration::from_secs(5);
/// A snapshot that keeps less than this fraction of the limit is not worth its reader's restart. The second applies to a reader that
/// has not paused.
const PAUSED_SHARE: u64 = 1_024;
const ACTIVE_SHARE: u64 = 64;
/// The largest fraction of the limit for each budget of clients, and the one to which it shrinks under pressure.
const BUDGET_SHARE: u64 = 8;
const RESTRICTED_SHARE: u64 = 16;
const BUDGET_BYTES_MIN: u64 = 1 << 20;

/// A use of memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum Part {
    /// The code, and what the process has needed before it opened its data.
    Program,
    /// The latest entries of the log.
    Log,
    /// Changes of the state that are not in a checkpoint yet.
    Changes,
    /// Changes that are not dispatched to subscribers yet.
    ChangeRing,
    /// Former changes and tables that only snapshots keep alive.
    Snapshots,
    /// Recently read blocks of the state.
    BlockCache,
    /// What writes need to know of the topics that they replace.
    TopicCache,
    /// The write buffers, filters and indexes of the state's tables.
    Tables,
    /// The sessions of the cluster, with their subscriptions.
    Sessions,
    /// Users and tokens, and the cached checks of logins.
    Users,
    /// The connections of this node, and the data that waits for them or from them.
    Connections,
    /// The messages and documents that sinks, sources and sync jobs hold.
    Jobs,
    /// The changes and caches of indexes.
    Views,
    /// The paths that queries use.
    Columns,
    /// The results of live queries.
    Queries,
    /// The processes that run functions.
    Functions,
    /// What is freed or unused, and not returned to the system.
    Allocator,
}

impl Part {
    /// All parts.
    pub const ALL: [Self; <Self as VariantArray>::VARIANTS.len()] =
        *<Self as VariantArray>::VARIANTS.as_array().unwrap();

    /// Its name in metrics and in the status.
    #[must_use]
    pub const fn name(self) -> &'static str {
        <Self as VariantNames>::VARIANTS[self as usize]
    }
}

/// The memory of a node at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryUsage {
    /// The setting `memory_bytes`, or the present limit of the control group.
    pub limit_bytes: u64,
    /// The resident memory of the node and its function processes. Without a process, the sum of the parts.
    pub used_bytes: u64,
    /// In the order of [`Part::ALL`].
    pub part_bytes: [u64; Part::ALL.len()],
}

impl MemoryUsage {
    /// Each part with its bytes.
    pub fn parts(&self) -> impl Iterator<Item = (Part, u64)> + use<> {
        Part::ALL.into_iter().zip(self.part_bytes)
    }

    /// The bytes of `part`.
    #[must_use]
    pub const fn of(&self, part: Part) -> u64 {
        self.part_bytes[part as usize]
    }
}

/// What a node gives up at present. Each step includes those before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// At most cursors that were never continued.
    #[default]
    None,
    /// Readers that pause lose their snapshots, views share theirs, and checkpoints are small.
    PausedReaders,
    /// Writes slow down.
    Writes,
    /// All readers lose large snapshots.
    AllReaders,
    /// New connections, subscriptions and streams are not [admitted](Memory::admits).
    Connections,
}

/// The limit, the last measurement and the pressure of one node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Memory(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    usage: MemoryUsage,
    pressure: Pressure,
    budgets: Vec<Budget>,
    jobs: JobMemory,
    /// The sum of all charges.
    charged_bytes: u64,
    /// What was admitted since the last measurement. Clients can take much between two of them.
    admitted_bytes: u64,
}

impl State {
    fn admits(&mut self, bytes: u64) -> bool {
        let expected_bytes = self.usage.used_bytes + self.admitted_bytes + bytes;
        let fits =
            self.pressure < Pressure::Connections && expected_bytes <= self.usage.limit_bytes / 100 * FULL_PERCENT;
        self.admitted_bytes += if fits { bytes } else { 0 };
        fits
    }
}

/// Memory of a connection outside the budgets. It counts until this is dropped.
#[derive(Debug)]
pub struct Charge {
    memory: Memory,
    bytes: u64,
}

impl Charge {
    /// Makes it at least `bytes`. Returns false, and changes nothing, if the node has no room for that.
    pub fn try_raise(&mut self, bytes: usize) -> bool {
        let Some(added @ 1..) = (bytes as u64).checked_sub(self.bytes) else {
            return true;
        };
        let mut state = self.memory.0.lock();
        let is_granted = state.admits(added) || state.charged_bytes + added <= CHARGED_BYTES_MIN;
        if is_granted {
            state.charged_bytes += added;
            self.bytes += added;
        }
        is_granted
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.0.lock().charged_bytes -= self.bytes;
    }
}

impl Default for Memory {
    /// Without a limit, until the first [`update`](Self::update).
    fn default() -> Self {
        let usage = MemoryUsage {
            limit_bytes: u64::MAX,
            ..MemoryUsage::default()
        };
        Self(Arc::new(Mutex::new(State {
            usage,
            pressure: Pressure::None,
            budgets: Vec::new(),
            jobs: JobMemory::default(),
            charged_bytes: 0,
            admitted_bytes: 0,
        })))
    }
}

impl Memory {
    /// Counts `budget` among the [connections](Part::Connections), and lets it shrink under pressure.
    pub fn adopt(&self, budget: &Budget) {
        self.0.lock().budgets.push(budget.clone());
    }

    /// The budget of jobs, which shrinks under pressure too.
    #[must_use]
    pub fn jobs(&self) -> JobMemory {
        self.0.lock().jobs.clone()
    }

    /// Whether a client may add something of `bytes` that the node cannot give up later. If so, they count until the next measurement.
    #[must_use]
    pub fn admits(&self, bytes: usize) -> bool {
        self.0.lock().admits(bytes as u64)
    }

    /// A charge of no bytes.
    #[must_use]
    pub fn charge(&self) -> Charge {
        Charge {
            memory: self.clone(),
            bytes: 0,
        }
    }

    /// The bytes that are charged, or reserved from the adopted budgets.
    #[must_use]
    pub fn reserved_bytes(&self) -> u64 {
        let state = self.0.lock();
        let (budgets, charged_bytes) = (state.budgets.clone(), state.charged_bytes);
        drop(state);
        charged_bytes + budgets.iter().map(|budget| budget.used_bytes() as u64).sum::<u64>()
    }

    /// Records a measurement, and its consequence. If `restricts_clients`, the adopted budgets shrink.
    pub fn update(&self, usage: MemoryUsage, pressure: Pressure, restricts_clients: bool) {
        let mut state = self.0.lock();
        (state.usage, state.pressure, state.admitted_bytes) = (usage, pressure, 0);
        let budgets = state.budgets.clone();
        drop(state);
        let share = if restricts_clients {
            RESTRICTED_SHARE
        } else {
            BUDGET_SHARE
        };
        let bytes_max = usize::try_from(BUDGET_BYTES_MIN.max(usage.limit_bytes / share)).unwrap_or(usize::MAX);
        self.jobs().restrict(bytes_max);
        for budget in budgets {
            budget.restrict(bytes_max);
        }
    }

    /// The last measurement.
    #[must_use]
    pub fn usage(&self) -> MemoryUsage {
        self.0.lock().usage
    }

    /// The present pressure.
    #[must_use]
    pub fn pressure(&self) -> Pressure {
        self.0.lock().pressure
    }

    /// Whether a reader must drop a snapshot that keeps `outdated_bytes` alive, and that it has not read for `pause`.
    #[must_use]
    pub fn recalls(&self, outdated_bytes: usize, pause: Duration) -> bool {
        let state = self.0.lock();
        let exceeds = |share| outdated_bytes as u64 > state.usage.limit_bytes / share;
        state.pressure >= Pressure::PausedReaders && pause >= ORDINARY_PAUSE && exceeds(PAUSED_SHARE)
            || state.pressure >= Pressure::AllReaders && exceeds(ACTIVE_SHARE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn update(memory: &Memory, pressure: Pressure) {
        let usage = MemoryUsage {
            limit_bytes: 512 << 20,
            ..MemoryUsage::default()
        };
        memory.update(usage, pressure, pressure > Pressure::None);
    }

    #[test]
    fn readers_that_pause_give_way_before_those_that_read() {
        let memory = Memory::default();
        let readers = [(0, 60), (MIB, 60), (MIB, 0), (30 * MIB, 0)];
        for (pressure, recalled) in [
            (Pressure::None, [false, false, false, false]),
            (Pressure::PausedReaders, [false, true, false, false]),
            (Pressure::Writes, [false, true, false, false]),
            (Pressure::AllReaders, [false, true, false, true]),
        ] {
            update(&memory, pressure);
            let recalls = |(bytes, pause_s)| memory.recalls(bytes, Duration::from_secs(pause_s));
            assert_eq!(readers.map(recalls), recalled, "{pressure:?}");
        }
    }

    #[test]
    fn clients_cannot_exceed_the_limit_between_two_measurements() {
        let memory = Memory::default();
        update(&memory, Pressure::None);
        assert_eq!((0..1_000).filter(|_| memory.admits(MIB)).count(), 486);
        update(&memory, Pressure::None);
        assert!(memory.admits(MIB));
    }

    #[test]
    fn a_full_node_grants_only_the_first_charges() {
        let memory = Memory::default();
        update(&memory, Pressure::Connections);
        let (mut first, mut second) = (memory.charge(), memory.charge());
        assert!(!memory.admits(1) && first.try_raise(3 * MIB) && !second.try_raise(2 * MIB));
        assert_eq!(memory.reserved_bytes(), 3 << 20);
        drop(first);
        assert!(second.try_raise(2 * MIB));
    }

    #[tokio::test]
    async fn budgets_shrink_under_pressure_and_serve_their_queue_afterwards() {
        let (memory, budget) = (Memory::default(), Budget::new(128 * MIB));
        memory.adopt(&budget);
        let _held = budget.try_reserve(40 * MIB).unwrap();
        update(&memory, Pressure::PausedReaders);
        assert!(budget.is_contended() && budget.try_reserve(MIB).is_none());
        let waiting = budget.reserve(MIB);
        update(&memory, Pressure::None);
        let _granted = waiting.await;
        assert_eq!(memory.reserved_bytes(), 41 << 20);
    }
}
