//! Queries of objects. An object is a subtree of topics that is read as one JSON document.
//!
//! Long work is done in *turns* of bounded size, between which other requests get the permits.
//!
//! | module | responsibility |
//! |---|---|
//! | `roots`, `rows` | the topics at which objects begin; the rows of one object |
//! | `scan` | the objects of a list |
//! | `columns` | the paths that queries use, in memory |
//! | `query` | answers a query by a scan, or from columns |
//! | [`live`] | queries whose results stay current |
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod columns;
pub mod live;
#[cfg(test)]
mod queries_test;
mod query;
mod roots;
mod rows;
mod scan;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use banyan_budget::{Budgets, Busy};
use banyan_consensus::Replica;
use banyan_document::query::TooLarge;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::{counter, gauge};
use banyan_security::Refused;

pub(crate) use self::columns::{Columns, Follower};
use self::live::LiveQueries;
pub use self::roots::Roots;
pub(crate) use self::rows::{Needs, ObjectRows, SMALL_OBJECT_BYTES};
use crate::layers::Layers;
use crate::read::feeds::Feeds;
use crate::read::lists::{ListError, Lists};

/// The longest time for which a query waits for its pass, and the longest time of that pass.
const TIME_MAX: Duration = Duration::from_secs(30);

/// Why a query has no result.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// The topics of the query cannot be read.
    #[error(transparent)]
    List(#[from] ListError),
    /// Other queries take all permits.
    #[error(transparent)]
    Busy(#[from] Busy),
    /// Other live results take all memory.
    #[error("the live queries of this node, or of this user, have reached their limit of memory")]
    Full,
    /// The client may not read any of its topics any more.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The result exceeds a limit.
    #[error(transparent)]
    Result(#[from] TooLarge),
    /// The query has taken too long. The columns that it has asked for are still filled.
    #[error("the query has not ended within {} s; try again soon, or use a narrower filter", TIME_MAX.as_secs())]
    Time,
}

/// Answers queries of objects.
pub struct Objects {
    replica: Arc<Replica>,
    budgets: Arc<Budgets>,
    lists: Arc<Lists>,
    feeds: Arc<Feeds>,
    columns: Arc<Columns>,
    live: LiveQueries,
    counts: Arc<ScanCounts>,
}

/// The work of queries in the store.
#[derive(Default)]
struct ScanCounts {
    /// Passes over the store.
    scans: AtomicU64,
    /// Topics that were read.
    rows: AtomicU64,
}

impl ScanCounts {
    fn add_scan(&self) {
        self.scans.fetch_add(1, Ordering::Relaxed);
    }

    fn add_rows(&self, count: u64) {
        self.rows.fetch_add(count, Ordering::Relaxed);
    }
}

impl Objects {
    pub(crate) fn new(layers: &Layers, lists: &Arc<Lists>, feeds: &Arc<Feeds>) -> Self {
        let counts = Arc::default();
        Self {
            replica: Arc::clone(&layers.replica),
            budgets: Arc::clone(layers.broker.budgets()),
            lists: Arc::clone(lists),
            feeds: Arc::clone(feeds),
            columns: Arc::new(Columns::new(layers, &counts)),
            live: LiveQueries::default(),
            counts,
        }
    }

    /// The paths that queries use.
    pub(crate) const fn columns(&self) -> &Arc<Columns> {
        &self.columns
    }

    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        families.add([
            counter("banyan_query_scans", &self.counts.scans, "Passes over the stored topics of objects, for a query or for columns."),
            gauge("banyan_query_columns", self.columns.count() as u64, "Paths whose values this node keeps for queries."),
            counter("banyan_query_rows", &self.counts.rows, "Topics that queries of objects have read."),
        ]);
        self.live.gather(families);
    }
}
