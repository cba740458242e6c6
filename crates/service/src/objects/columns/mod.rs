//! The paths that queries use, kept as [columns](banyan_document::columns) in memory.
//!
//! ```text
//! query ──► has a table all its inputs? ── yes ──► advance it to the query's revision ──► pass over the columns
//!                     └─ no ──► wanted ──► one pass over the store fills the columns of all waiting queries
//! ```
//!
//! Columns are a cache. Writes do not know of them, and a query that gets none reads the store.
//!
//! | module | responsibility |
//! |---|---|
//! | `scope` | the objects of a table, and those that a client reads |
//! | `sets` | the tables, who uses their columns, and who gives way |
//! | `fill`, `range` | the pass over the store, and one of its ranges, which processors read side by side |
//! | `advance` | brings a table to another revision |
//! | `follower` | the tables of a reader that passes from one to the next |
//! | `returned` | the whole objects of earlier results |
//! | this one | what queries call |

mod advance;
mod fill;
mod follower;
mod range;
mod returned;
mod scope;
mod sets;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use banyan_budget::Budgets;
use banyan_consensus::Replica;
use banyan_core::party::Party;
use banyan_core::state::StateSnapshot;
use banyan_document::Input;
use banyan_document::columns::Table;
use banyan_runtime::{blocking, simulation, tasks};
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::advance::{Effort, advance};
pub(crate) use self::follower::Follower;
use self::returned::Returned;
pub(super) use self::returned::page_key;
pub(super) use self::scope::Scope;
use self::sets::{SetId, Sets, Version};
use super::{QueryError, ScanCounts};
use crate::layers::Layers;
use crate::read::lists::ListError;

/// With fewer objects, reading them is about as fast as advancing a table.
const ROWS_MIN: usize = 256;
/// Returned objects take at most one part in so many of the room, and only what the columns leave.
const RETURNED_SHARE: usize = 4;

/// The columns of one node.
pub(crate) struct Columns {
    replica: Arc<Replica>,
    budgets: Arc<Budgets>,
    counts: Arc<ScanCounts>,
    sets: Mutex<Sets>,
    pub(super) returned: Mutex<Returned>,
    /// Notified when columns have been filled or dropped.
    changed: Notify,
    /// Whether queries of few objects use columns too. For tests.
    pub(super) is_eager: AtomicBool,
}

/// The columns that a query needs.
#[derive(Clone)]
pub(super) struct Demand {
    pub scope: Scope,
    pub inputs: Vec<Input>,
    pub party: Party,
}

/// Columns that a pass will fill.
pub(super) struct Wanted {
    columns: Arc<Columns>,
    id: SetId,
    inputs: Vec<Input>,
}

impl Columns {
    pub(super) fn new(layers: &Layers, counts: &Arc<ScanCounts>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            budgets: Arc::clone(layers.broker.budgets()),
            counts: Arc::clone(counts),
            sets: Mutex::default(),
            returned: Mutex::default(),
            changed: Notify::new(),
            is_eager: AtomicBool::new(false),
        }
    }

    /// The memory of all columns and returned objects, in bytes.
    pub fn bytes(&self) -> usize {
        let returned_bytes = self.returned.lock().bytes();
        self.sets.lock().bytes() + returned_bytes
    }

    /// The number of columns, without those of the roots.
    pub fn count(&self) -> usize {
        self.sets.lock().column_count()
    }

    /// Drops the columns that have not been used for long, and keeps the others within `bytes_max` from now on.
    pub fn trim(&self, bytes_max: usize) {
        self.change(|sets| sets.trim(bytes_max));
        let free_bytes = bytes_max.saturating_sub(self.sets.lock().bytes());
        self.returned.lock().trim(free_bytes.min(bytes_max / RETURNED_SHARE));
    }

    /// Whether a query should ask for columns before it has seen that it is long.
    pub(super) fn is_eager(&self) -> bool {
        if simulation::happens(0.05) {
            self.change(Sets::drop_one);
        }
        self.is_eager.load(Ordering::Relaxed) || simulation::happens(0.8)
    }

    /// Whether `demand` is known to be for many objects: a table serves it, or another query waits for one of the same objects. The
    /// latter says nothing about a page, which may be full at once.
    pub(super) fn is_long(&self, demand: &Demand, is_paged: bool) -> bool {
        let sets = self.sets.lock();
        let Some((_, version)) = sets.find(demand) else {
            return !is_paged && sets.is_filling_scope(&demand.scope);
        };
        // Other queries need not wait for the count.
        drop(sets);
        version.table.count_within(&demand.scope.root_filters()) >= ROWS_MIN
    }

    /// Whether a table serves `demand`.
    pub(super) fn has(&self, demand: &Demand) -> bool {
        self.sets.lock().find(demand).is_some()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Sets) -> T) -> T {
        let result = change(&mut self.sets.lock());
        self.changed.notify_waiters();
        result
    }

    /// A table for `demand` at the revision of `snapshot`, if the node has one. Unless `is_patient`, it must be much cheaper to advance
    /// than to fill again.
    pub(super) async fn table_at(
        self: &Arc<Self>,
        demand: &Demand,
        snapshot: &StateSnapshot,
        is_patient: bool,
    ) -> Result<Option<Arc<Table>>, QueryError> {
        let Some((id, table_lock)) = self.sets.lock().use_for(demand) else {
            return Ok(None);
        };
        let known = || {
            self.sets
                .lock()
                .at(id, snapshot.revision)
                .filter(|table| demand.is_in(table))
        };
        if let Some(table) = known() {
            return Ok(Some(table));
        }
        let guard = table_lock.lock_owned().await;
        if let Some(table) = known() {
            return Ok(Some(table));
        }
        let permit = self.budgets.pages.take_soon(&demand.party).await?;
        let columns = Arc::clone(self);
        let snapshot = snapshot.clone();
        let effort = if is_patient { Effort::Any } else { Effort::LessThanPass };
        // The thread holds both, because it continues if the client disconnects.
        let advancing = blocking::run_in_background(move || {
            let _held = (guard, permit);
            columns.advance_set(id, &snapshot, effort)
        });
        // A column may have been dropped meanwhile.
        Ok(advancing.await?.filter(|table| demand.is_in(table)))
    }

    /// Returns the table of a set at `snapshot`, and keeps it if it is newer. The caller holds the lock of the table. Blocks.
    fn advance_set(
        &self,
        id: SetId,
        snapshot: &StateSnapshot,
        effort: Effort,
    ) -> Result<Option<Arc<Table>>, ListError> {
        let Some((scope, Some(version))) = self.sets.lock().get(id) else {
            return Ok(None);
        };
        let advanced = advance(self, &scope, &version, snapshot, effort)?;
        if let Some(table) = &advanced {
            self.sets.lock().remember(id, snapshot.revision, table);
        }
        if version.revision < snapshot.revision {
            let revision = snapshot.revision;
            let version = advanced.clone().map(|table| Version { table, revision });
            self.change(|sets| sets.install(id, version));
        }
        Ok(advanced)
    }

    /// Asks for the columns of `demand`; `None` if its party has no room.
    pub(super) fn want(self: &Arc<Self>, demand: &Demand) -> Option<Wanted> {
        let (id, needs_filler) = self.change(|sets| sets.want(demand))?;
        if needs_filler {
            tasks::spawn(Arc::clone(self).keep_filling(id, demand.party));
        }
        Some(Wanted {
            columns: Arc::clone(self),
            id,
            inputs: demand.inputs.clone(),
        })
    }
}

impl Demand {
    fn is_in(&self, table: &Table) -> bool {
        self.inputs.iter().all(|input| table.bytes_of(Some(input)).is_some())
    }
}

impl Wanted {
    /// Waits until the columns are filled, or given up.
    pub async fn settled(self) {
        let columns = &self.columns;
        loop {
            // Before the check, so that no notification is missed.
            let changed = columns.changed.notified();
            if !columns.sets.lock().is_filling(self.id, &self.inputs) {
                return;
            }
            changed.await;
        }
    }
}
