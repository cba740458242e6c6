//! Queries of objects whose results stay current.
//!
//! ```text
//! scan ──► result at a snapshot ──► changed objects, before and after ──► result at a later snapshot ──► …
//!                  └──► update for the client                                   └──► update for the client
//! ```
//!
//! Each result is that of one snapshot, so a client never sees a part of a transaction. A query scans again only if its rights change,
//! or if the changes do not lead to its result. The client gets the difference in either case.
//!
//! | module | responsibility |
//! |---|---|
//! | `snapshots` | the snapshots and steps that queries share |
//! | `changed` | the objects that have changed between two snapshots, for a query without columns |
//! | `refresh` | the incremental refresh from one snapshot to the next |
//! | this one | [`LiveQuery`]: waiting, permits, rights and memory |

mod changed;
mod refresh;
mod snapshots;

use std::sync::{Arc, Weak};
use std::time::Duration;

use banyan_api::object::ObjectUpdate;
use banyan_budget::PoolPermit;
use banyan_document::Condition;
use banyan_document::query::{ClientCopy, Evaluation, Query};
use banyan_runtime::blocking;
use banyan_runtime::metrics::sample::{gauge, histogram};
use banyan_runtime::metrics::{Counted, Families, Gauge, Histogram};
use banyan_security::{Access, Permissions, Readable};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::changed::Scope;
use self::refresh::Current;
use self::snapshots::RecentSnapshots;
use super::query::{Attempt, Tries};
use super::{Follower, Objects, QueryError, Roots};
use crate::read::lists::ListError;

/// Interval at which a result without changes follows the clock, and releases its snapshot.
const TICK: Duration = Duration::from_secs(1);
/// Longest time for which a result keeps its snapshot while its client does not read.
const STALL_MAX: Duration = Duration::from_secs(5);
/// A query pauses between two scans for as long as the first has taken, up to this time.
const SCAN_PAUSE_MAX: Duration = Duration::from_secs(2);
/// Interval of attempts while other queries take all permits for long scans.
const PERMIT_INTERVAL: Duration = Duration::from_millis(100);
/// The memory that counts for a query without a result, bytes.
const BASE_BYTES: usize = 16 * 1024;
/// The most memory for one byte of a parameter or a rule: a path such as `$.a.a.a` has a name for every two.
const PARSED_FACTOR: usize = 32;

/// The state that all live queries of a node share.
#[derive(Default)]
pub(super) struct LiveQueries {
    snapshots: Mutex<Weak<RecentSnapshots>>,
    count: Gauge,
    lag: Histogram,
}

impl LiveQueries {
    fn snapshots(&self) -> Arc<RecentSnapshots> {
        let mut shared = self.snapshots.lock();
        let snapshots = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&snapshots);
        snapshots
    }

    #[rustfmt::skip] // one line a row
    pub(super) fn gather(&self, families: &mut Families) {
        families.add([
            gauge("banyan_live_queries", self.count.read(), "Queries of objects whose results this node keeps current."),
            histogram("banyan_live_query_lag", self.lag.read(), "Age of the state from which a live query has computed its next result."),
        ]);
    }
}

/// See the module.
pub struct LiveQuery {
    objects: Arc<Objects>,
    access: Arc<Access>,
    roots: Roots,
    query: Arc<Query>,
    /// No result is older. It is that of the last result, once there is one.
    revision_min: u64,
    /// The result that the client has; `None` if a scan is due.
    current: Option<Current>,
    copy: ClientCopy,
    scan_at: Instant,
    /// The query's share of the memory of results, and the part of that which the question takes.
    memory: PoolPermit,
    question_bytes: usize,
    _counted: Counted,
}

impl LiveQuery {
    /// The first result has at least `revision_min`, which this node has applied. `parameter_bytes` is the size of the text of `query`.
    ///
    /// # Errors
    /// [`QueryError::Full`].
    pub fn new(
        objects: &Arc<Objects>,
        access: &Arc<Access>,
        roots: Roots,
        (query, parameter_bytes): (Arc<Query>, usize),
        revision_min: u64,
    ) -> Result<Self, QueryError> {
        let memory = objects.budgets.results.try_take(access).ok_or(QueryError::Full)?;
        let readable = access.readable(Some(&roots.subtrees));
        let filters = readable.filters().unwrap_or_default().iter();
        let text_bytes = parameter_bytes + filters.map(|filter| filter.as_str().len()).sum::<usize>();
        let mut live = Self {
            question_bytes: BASE_BYTES + PARSED_FACTOR * text_bytes + query.condition().map_or(0, Condition::bytes),
            objects: Arc::clone(objects),
            access: Arc::clone(access),
            roots,
            query,
            revision_min,
            current: None,
            copy: ClientCopy::default(),
            scan_at: Instant::now(),
            memory,
            _counted: objects.live.count.enter(),
        };
        live.count_memory(0, 0)?;
        Ok(live)
    }

    /// Returns the next update. Once `is_heartbeat_due`, that may be one that changes nothing. Not cancel safe.
    ///
    /// # Errors
    /// The query has ended.
    pub async fn next(&mut self, is_heartbeat_due: impl Fn() -> bool) -> Result<ObjectUpdate, QueryError> {
        loop {
            let followed = match self.current.take() {
                Some(current) => self.follow(current).await?,
                None => Some(self.scan().await?),
            };
            let Some(mut current) = followed.filter(|current| self.has_rights_of(current)) else {
                continue;
            };
            if self.copy.has_result() {
                self.objects.live.lag.record(current.snapshot.age());
            }
            current.evaluation.check_rows()?;
            self.count_memory(current.evaluation.bytes(), 0)?;
            let revision = current.snapshot.state.revision;
            let may_block = current.evaluation.has_large_change();
            let update = blocking::read(may_block, || self.copy.update(&mut current.evaluation))
                .or_else(|| is_heartbeat_due().then(|| ClientCopy::unchanged(&current.evaluation)));
            self.current = Some(current);
            self.revision_min = revision;
            if let Some(update) = update {
                return Ok(ObjectUpdate { revision, ..update });
            }
        }
    }

    /// Waits for `sending`, which passes an update to the client. A slow client continues with a scan, and holds no snapshot.
    pub async fn while_sending<T>(&mut self, sending: impl Future<Output = T>) -> T {
        let mut sending = std::pin::pin!(sending);
        if let Ok(sent) = tokio::time::timeout(STALL_MAX, &mut sending).await {
            return sent;
        }
        self.current = None;
        sending.await
    }

    fn readable(&self) -> Readable {
        self.access.readable(Some(&self.roots.subtrees))
    }

    /// Rules are published before the state that contains them. So a result that passes this test has the rights of its own revision.
    fn has_rights_of(&self, current: &Current) -> bool {
        self.readable() == current.scope.readable && !matches!(self.access.permissions(), Permissions::Ended(_))
    }

    fn count_memory(&mut self, result_bytes: usize, other_bytes: usize) -> Result<(), QueryError> {
        // The client's copy and an update may each be as large as the result.
        let fits = self
            .memory
            .try_resize(self.question_bytes + 3 * result_bytes + other_bytes);
        if !fits {
            return Err(QueryError::Full);
        }
        Ok(())
    }

    /// Evaluates all objects. Waits while other queries take the permits for that.
    async fn scan(&mut self) -> Result<Current, QueryError> {
        tokio::time::sleep_until(self.scan_at).await;
        let mut tries = Tries::default();
        loop {
            match self.scan_once(&mut tries).await {
                Ok(Some(current)) => return Ok(current),
                Ok(None) | Err(QueryError::List(ListError::RulesChanged)) => {}
                Err(QueryError::Busy(_)) => {
                    tries.permit = None;
                    while tries.permit.is_none() {
                        tokio::time::sleep(PERMIT_INTERVAL).await;
                        tries.permit = self.objects.budgets.queries.try_take(&self.access);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// `None` if it has waited for columns instead.
    async fn scan_once(&mut self, tries: &mut Tries) -> Result<Option<Current>, QueryError> {
        if let Permissions::Ended(ended) = self.access.permissions() {
            return Err(QueryError::Refused(ended.into()));
        }
        self.access.require_some(Some(&self.roots.subtrees))?;
        let readable = self.readable();
        let watch = self.objects.feeds.watch_changes(&readable);
        let revision_min = self.revision_min.max(self.access.revision());
        let snapshots = self.objects.live.snapshots();
        let snapshot = snapshots.present(&self.objects, revision_min).await;
        let mut list = self
            .objects
            .lists
            .start(&self.access, snapshot.state.clone(), self.roots.listing());
        if *list.readable() != readable {
            return Err(ListError::RulesChanged.into());
        }
        let evaluation = Evaluation::live(Arc::clone(&self.query), snapshot.now_us);
        let begun = Instant::now();
        let (evaluation, _) = match self
            .objects
            .evaluate(&mut list, &self.roots, &evaluation, tries)
            .await?
        {
            Attempt::Done(evaluated) => *evaluated,
            Attempt::Waits(wanted) => {
                // The next attempt takes a later snapshot, so this one need not stay in memory.
                drop((list, snapshot, watch));
                return tries.wait_for(wanted).await.map(|()| None);
            }
        };
        self.scan_at = Instant::now() + begun.elapsed().min(SCAN_PAUSE_MAX);
        let scope = Arc::new(Scope::new(self.roots.clone(), (readable, watch), &evaluation));
        let mut current = Current {
            follower: (self.objects.demand(&list, &self.roots, &evaluation)).map(Follower::new),
            table: None,
            evaluation,
            scope,
            snapshot,
            snapshots,
        };
        current.follow_table(&self.objects).await;
        Ok(Some(current))
    }

    /// Waits for a change or a tick, and returns the result after it; `None` if only a scan finds that.
    async fn follow(&mut self, current: Current) -> Result<Option<Current>, QueryError> {
        let objects = Arc::clone(&self.objects);
        let change = objects
            .feeds
            .wait_for_change(&self.access, &current.scope.watch, current.position());
        let _ = tokio::time::timeout(TICK, change).await;
        let Some(mut refresh) = current.leave(&objects).await else {
            return Ok(None);
        };
        while refresh.has_work() {
            let permit = objects.budgets.refresh.take(&self.access).await;
            let memory = objects.budgets.steps.try_take(&self.access);
            let row_count;
            (row_count, refresh) = blocking::run_in_background(move || {
                // The thread holds the permit, because it continues if the client disconnects.
                let _permit = permit;
                (refresh.work(memory), refresh)
            })
            .await;
            objects.counts.add_rows(row_count?);
            let (result_bytes, changed_bytes) = refresh.bytes();
            // Within a refresh the result is not yet that of a revision. A scan shows whether the true one fits.
            if refresh.needs_scan() || self.count_memory(result_bytes, changed_bytes).is_err() {
                return Ok(None);
            }
        }
        Ok(refresh.finish())
    }
}
