//! The tables of a live query or of alerts, which judge the rows that differ from one table to the next.
//!
//! A follower keeps its table advancing, so it takes only one in which its own objects are a good part. Without a table, its owner reads
//! the changed objects from the store.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_core::party::Party;
use banyan_core::state::StateSnapshot;
use banyan_document::columns::Table;
use banyan_document::{INPUTS_MAX, Input};
use banyan_runtime::{blocking, simulation};
use tokio::time::{Instant, timeout};

use super::advance::Effort;
use super::sets::Sets;
use super::{Columns, Demand, ROWS_MIN, Scope};
use crate::objects::Roots;

/// A table has at most this many times the objects of its follower.
const ROWS_FACTOR_MAX: usize = 4;
/// The shortest time between two requests for columns. Each costs a pass over the store, and there may be no room for them.
const WANT_INTERVAL: Duration = Duration::from_secs(60);
/// The node's own follower waits no longer for a query that has the table.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(250);

/// See the module.
pub(crate) struct Follower {
    demand: Demand,
    is_of_node: bool,
    /// Whether it has got a table the last time, and whether it asks for one when there is none.
    has_table: bool,
    wants_table: bool,
    wanted_at: Option<Instant>,
}

impl Follower {
    /// For a client. It asks for columns only after it has had them.
    pub(in crate::objects) const fn new(demand: Demand) -> Self {
        Self {
            demand,
            is_of_node: false,
            has_table: false,
            wants_table: false,
            wanted_at: None,
        }
    }

    /// For the node itself, which takes no permits. `None` if no table can have these objects and inputs.
    pub fn of_node(roots: &Roots, mut inputs: Vec<Input>) -> Option<Self> {
        inputs.sort();
        inputs.dedup();
        let demand = Demand {
            scope: Scope::whole(roots).filter(|_| inputs.len() <= INPUTS_MAX)?,
            inputs,
            party: Party::Administrator,
        };
        Some(Self {
            is_of_node: true,
            wants_table: true,
            ..Self::new(demand)
        })
    }

    /// The filters of the roots of its objects.
    pub fn root_filters(&self) -> Vec<&str> {
        self.demand.scope.root_filters()
    }

    /// The table at `snapshot`. After an error of the store there is none, and the owner finds that error itself.
    pub async fn table_at(&mut self, columns: &Arc<Columns>, snapshot: &StateSnapshot) -> Option<Arc<Table>> {
        if simulation::happens(0.01) {
            columns.change(Sets::drop_one);
        }
        let table = if !self.has_table && !self.finds_table(columns) {
            let is_due = self.wanted_at.is_none_or(|at| at.elapsed() >= WANT_INTERVAL);
            if self.wants_table && (is_due || simulation::happens(0.1)) {
                self.wanted_at = Some(Instant::now());
                columns.want(&self.demand);
            }
            None
        } else if self.is_of_node {
            self.advance(columns, snapshot).await
        } else {
            columns.table_at(&self.demand, snapshot, true).await.ok().flatten()
        };
        self.has_table = table.is_some();
        self.wants_table |= self.has_table;
        table
    }

    fn finds_table(&self, columns: &Columns) -> bool {
        let found = columns.sets.lock().find(&self.demand);
        found.is_some_and(|(_, version)| {
            let count = version.table.count_within(&self.root_filters());
            (count >= ROWS_MIN || self.wants_table) && count * ROWS_FACTOR_MAX >= version.table.row_count()
                || columns.is_eager.load(Ordering::Relaxed)
                || simulation::happens(0.5)
        })
    }

    async fn advance(&self, columns: &Arc<Columns>, snapshot: &StateSnapshot) -> Option<Arc<Table>> {
        let (id, table_lock) = columns.sets.lock().use_for(&self.demand)?;
        let _guard = timeout(LOCK_WAIT_MAX, table_lock.lock()).await.ok()?;
        let (columns, snapshot) = (Arc::clone(columns), snapshot.clone());
        let table = blocking::run(move || columns.advance_set(id, &snapshot, Effort::Any)).await;
        table.ok()?.filter(|table| self.demand.is_in(table))
    }
}
