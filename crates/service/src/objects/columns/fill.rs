//! The pass over the store that fills the missing columns of a set. It does not end with the queries that wait for it.

use std::sync::Arc;
use std::time::Duration;

use banyan_core::party::Party;
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;
use banyan_runtime::{blocking, processors};
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Columns;
use super::advance::{Effort, advance};
use super::range::{Parts, RangeReader};
use super::sets::{SetId, Version};
use crate::read::lists::ListError;

/// How often a filler begins again because further columns are wanted soon after the start of its pass.
const RESTARTS_MAX: usize = 3;
/// The most ranges that are read at a time. There are this many times more, since they differ in size.
const READERS_MAX: usize = 8;
const RANGES_PER_READER: usize = 8;

/// A pass begins once no column was wanted for the first time, or after the second. Dashboards that open together then share it.
const QUIET_TIME: Duration = Duration::from_millis(10);
const GATHER_TIME_MAX: Duration = Duration::from_millis(200);

impl Columns {
    /// Fills the columns of a set until none is missing. Its passes count for `party`.
    pub(super) async fn keep_filling(self: Arc<Self>, id: SetId, party: Party) {
        for pass_count in 0.. {
            let latest = Instant::now() + GATHER_TIME_MAX;
            let quiet_at = || Some(latest.min(self.sets.lock().wanted_at(id)? + QUIET_TIME));
            while let Some(at) = quiet_at().filter(|at| *at > Instant::now()) {
                sleep_until(at).await;
            }
            let _permit = self.budgets.passes.take(&party).await;
            // The queries then read the store, and report its error.
            let has_failed = self.fill(id, party, pass_count < RESTARTS_MAX).await.is_err();
            if !self.change(|sets| sets.end_pass(id, has_failed)) {
                return;
            }
        }
    }

    async fn fill(self: &Arc<Self>, id: SetId, party: Party, may_restart: bool) -> Result<(), ListError> {
        // If the present columns are too old for that, the pass fills them too.
        let advance =
            move |columns: &Self, snapshot| columns.advance_set(id, &snapshot, Effort::LessThanPass).map(drop);
        self.with_table_locked(id, advance).await?;
        let Some((scope, table)) = self.sets.lock().begin_pass(id) else {
            return Ok(());
        };
        self.counts.add_scan();
        let snapshot = self.replica.snapshot();
        let reader_count = processors::count().min(READERS_MAX);
        let revision = snapshot.revision;
        let levels = scope.roots.levels;
        let scans = blocking::run_in_background(move || {
            let ranges = scope.ranges(&snapshot, RANGES_PER_READER * reader_count)?;
            let scans = ranges
                .iter()
                .map(|range| scope.scan(&snapshot, range, Direction::Ascending));
            Ok::<_, ListError>(Vec::from_iter(scans))
        })
        .await?;
        let parts = Arc::new(Parts {
            columns: Arc::clone(self),
            id,
            revision,
            tables: Mutex::new(Some(vec![table; scans.len()])),
            may_restart: may_restart.into(),
        });
        let readers = Vec::from_iter(
            (scans.into_iter().enumerate())
                .map(|(place, scan)| RangeReader::read(Arc::clone(&parts), place, scan, levels, party)),
        );
        stream::iter(readers)
            .buffer_unordered(reader_count)
            .try_collect::<()>()
            .await?;
        let tables = parts.tables.lock().take().into_iter().flatten();
        let Some(table) = tables.reduce(|mut table, later| {
            table.concatenate(&later);
            table
        }) else {
            return Ok(());
        };
        let table = Arc::new(table);
        self.with_table_locked(id, move |columns, snapshot| {
            columns.extend(id, Version { table, revision }, &snapshot)
        })
        .await
    }

    /// Adds the `filled` columns to the table of a set.
    fn extend(&self, id: SetId, mut filled: Version, snapshot: &StateSnapshot) -> Result<(), ListError> {
        let Some((scope, present)) = self.sets.lock().get(id) else {
            return Ok(());
        };
        if let Some(present) = present
            && let Some(present) = advance(self, &scope, &present, snapshot, Effort::Any)?
            && let Some(new) = advance(self, &scope, &filled, snapshot, Effort::Any)?
        {
            let mut table = Arc::unwrap_or_clone(present);
            table.join(&new);
            filled.table = Arc::new(table);
            filled.revision = snapshot.revision;
        }
        self.change(|sets| {
            sets.count_pass(id, &mut []);
            sets.install(id, Some(filled));
        });
        Ok(())
    }

    /// Runs `work` in the background with the present state, while nothing else advances the table of a set.
    async fn with_table_locked(
        self: &Arc<Self>,
        id: SetId,
        work: impl FnOnce(&Self, StateSnapshot) -> Result<(), ListError> + Send + 'static,
    ) -> Result<(), ListError> {
        let Some(table_lock) = self.sets.lock().table_lock(id) else {
            return Ok(());
        };
        let _guard = table_lock.lock().await;
        let columns = Arc::clone(self);
        let snapshot = self.replica.snapshot();
        blocking::run_in_background(move || work(&columns, snapshot)).await
    }
}
