//! The pass over the store that fills the missing columns of a set. It does not end with the queries that wait for it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_core::party::Party;
use banyan_core::state::StateSnapshot;
use banyan_document::columns::{Rows, Table};
use banyan_document::query::TooLarge;
use banyan_runtime::blocking;
use banyan_security::Access;
use tokio::time::{Instant, sleep_until};

use super::advance::{Effort, advance};
use super::sets::{SetId, Version};
use crate::lists::folder::{Folder, Taker};
use crate::lists::{ListError, Lists, LocalPages, Needs, ObjectRows, Pages, QueryError};

/// A pass begins once no column was wanted for the first time, or after the second. Dashboards that open together then share it.
const QUIET_TIME: Duration = Duration::from_millis(10);
const GATHER_TIME_MAX: Duration = Duration::from_millis(200);

struct Filling {
    lists: Arc<Lists>,
    id: SetId,
    table: Table,
    rows: Rows,
    is_given_up: bool,
}

impl Taker for Filling {
    fn take(&mut self, root: &str, object: &ObjectRows) -> Result<(), TooLarge> {
        object.add_to(&mut self.rows, root);
        if self.rows.is_full() {
            self.end_chunk();
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.is_given_up
    }
}

impl Filling {
    fn end_chunk(&mut self) {
        let next = Rows::new(self.table.inputs());
        self.table.append(std::mem::replace(&mut self.rows, next));
        let (columns, count) = (&self.lists.columns, self.table.inputs().count());
        self.is_given_up = !columns.sets.lock().count_pass(self.id, &mut self.table);
        if self.table.inputs().count() < count {
            columns.changed.notify_waiters();
        }
    }
}

impl Lists {
    /// Fills the columns of a set until none is missing. Its passes count for `party`.
    pub(super) async fn keep_filling(self: Arc<Self>, id: SetId, party: Party) {
        loop {
            let latest = Instant::now() + GATHER_TIME_MAX;
            let quiet_at = || Some(latest.min(self.columns.sets.lock().wanted_at(id)? + QUIET_TIME));
            while let Some(at) = quiet_at().filter(|at| *at > Instant::now()) {
                sleep_until(at).await;
            }
            let _permit = self.broker.budgets().passes.take(&party).await;
            // The queries then read the store, and report its error.
            let has_failed = self.fill(id).await.is_err();
            if !self.columns.change(|sets| sets.end_pass(id, has_failed)) {
                return;
            }
        }
    }

    async fn fill(self: &Arc<Self>, id: SetId) -> Result<(), QueryError> {
        // If the present columns are too old for that, the pass fills them too.
        let advance = move |lists: &Self, snapshot| lists.advance_set(id, &snapshot, Effort::LessThanPass).map(drop);
        self.in_turn(id, advance).await?;
        let Some((scope, table)) = self.columns.sets.lock().begin_pass(id) else {
            return Ok(());
        };
        self.query_scans.fetch_add(1, Ordering::Relaxed);
        let snapshot = self.replica.snapshot();
        let (revision, pages) = (snapshot.revision, LocalPages::new(scope.scan(&snapshot)));
        let mut list = self.start(&Access::free(), snapshot, scope.roots.listing());
        list.pages = Pages::Local(pages);
        let rows = Rows::new(table.inputs());
        let needs = Needs::only(rows.members());
        let filling = Filling {
            lists: Arc::clone(self),
            id,
            table,
            rows,
            is_given_up: false,
        };
        let mut filling = list
            .fold_rest(Folder::new(filling, needs, scope.roots.levels))
            .await?
            .taker;
        drop(list);
        if filling.is_given_up {
            return Ok(());
        }
        filling.table.append(filling.rows);
        let table = Arc::new(filling.table);
        Ok(self
            .in_turn(id, move |lists, snapshot| {
                lists.extend(id, Version { table, revision }, &snapshot)
            })
            .await?)
    }

    /// Adds the `filled` columns to the table of a set.
    fn extend(&self, id: SetId, mut filled: Version, snapshot: &StateSnapshot) -> Result<(), ListError> {
        let Some((scope, present)) = self.columns.sets.lock().get(id) else {
            return Ok(());
        };
        if let Some(present) = present
            && let Some(present) = advance(self, &scope, &present, snapshot, Effort::Any)?
            && let Some(new) = advance(self, &scope, &filled, snapshot, Effort::Any)?
        {
            let mut table = Arc::unwrap_or_clone(present);
            table.join(&new);
            (filled.table, filled.revision) = (Arc::new(table), snapshot.revision);
        }
        self.columns.change(|sets| {
            sets.count_pass(id, &mut Table::default());
            sets.install(id, Some(filled));
        });
        Ok(())
    }

    /// Runs `work` in the background with the present state, while nothing else advances the table of a set.
    async fn in_turn(
        self: &Arc<Self>,
        id: SetId,
        work: impl FnOnce(&Self, StateSnapshot) -> Result<(), ListError> + Send + 'static,
    ) -> Result<(), ListError> {
        let Some(turn) = self.columns.sets.lock().turn(id) else {
            return Ok(());
        };
        let _turn = turn.lock().await;
        let (lists, snapshot) = (Arc::clone(self), self.replica.snapshot());
        blocking::run_in_background(move || work(&lists, snapshot)).await
    }
}
