//! Runs the indexes of views beside apply, and serves queries and feeds from them. No write waits for anything here.
//!
//! The state contains only the definitions (ADR 19). Three synchronous crates do the work: `banyan_document` has paths, conditions and the
//! order of keys, `banyan_function` runs JavaScript, and `banyan_index` keeps rows and their totals. A query waits until the snapshot of its
//! index has reached its read index.
//!
//! ```text
//! catalog of the state ──► supervisor ──► one worker for each definition ──► handle: latest snapshot ──► queries, feeds
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | `supervisor` | starts and stops workers; removes files; disk space and the alarm |
//! | `worker`, `pace` | builds one index and keeps it current, at a pace that spares writers |
//! | `memory` | the share of each index, and the states that workers may hold |
//! | `handle` | the data that a worker shares with readers |
//! | `start` | the indexes that readiness waits for |
//! | `fresh` | waits for a snapshot that is new enough |
//! | `query`, `remote` | queries and their cursors, on this node's index or another's |
//! | `feed` | followers |
//! | `opaque` | cursors as text |
//! | `members` | the indexes of all members, and the change-over to a replacement |
//! | `trial` | checks and dry runs of definitions |
//! | `metrics` | rows, errors, lag and size |
//! | `error` | why a request was not served |

mod error;
mod feed;
mod fresh;
mod handle;
mod members;
mod memory;
mod metrics;
mod opaque;
mod pace;
mod query;
mod remote;
mod start;
mod supervisor;
mod trial;
#[cfg(test)]
mod views_test;
mod worker;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::Alarms;
use banyan_budget::{FairSemaphore, Leases, Memory, PermitPool};
use banyan_consensus::Replica;
use banyan_core::command::{ChangeView, Condition, Operation, ViewChange};
use banyan_core::state::StateSnapshot;
use banyan_function::Engine;
use banyan_index::IndexSnapshot;
use banyan_origin::{Completion, Origin};
use banyan_peer::Peers;
use banyan_runtime::processors;
use banyan_storage::IndexStores;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::error::ViewError;
pub use self::feed::{FeedBatch, Since, ViewFeed};
use self::handle::IndexHandle;
use self::pace::IndexPace;
pub use self::query::Reading;
use self::start::Start;
use self::supervisor::Space;

/// Most followers of views on one node.
const FOLLOWERS_MAX: usize = 1_000;

/// Most snapshots that cursors hold at a time.
const LEASES_MAX: usize = 256;

/// Most definitions that are checked or tried at a time. Each may start a process.
const TRIALS_MAX: usize = 2;

/// The parts of a node that views use.
pub struct ViewParts {
    /// The directory of all indexes.
    pub directory: PathBuf,
    /// How long the snapshot of a cursor is kept after its last use.
    pub lease: Duration,
    /// The memory of the node.
    pub memory: Memory,
    /// The stores of the indexes.
    pub indexes: Arc<dyn IndexStores>,
    /// Runs the functions.
    pub functions: Arc<dyn Engine>,
    /// The state.
    pub replica: Arc<Replica>,
    /// Proposes change-overs and failures.
    pub origin: Origin,
    /// The other members.
    pub peers: Peers,
    /// Free disk space, and the alarm `view-behind`.
    pub alarms: Alarms,
}

/// The views of a node.
pub struct Views {
    parts: ViewParts,
    /// By the revision of their definition.
    handles: Mutex<BTreeMap<u64, Arc<IndexHandle>>>,
    /// By definition and revision.
    leases: Leases<(u64, u64), Arc<IndexSnapshot>>,
    /// The snapshot of the state that a worker took last. Taking one holds up apply, so workers share it.
    recent_state: Mutex<Option<(Instant, StateSnapshot)>>,
    /// `None` once the node waits for no index.
    start: Mutex<Option<Start>>,
    space: watch::Sender<Space>,
    pace: IndexPace,
    query_permits: FairSemaphore,
    feed_permits: FairSemaphore,
    trials: Arc<Semaphore>,
    followers: PermitPool,
    stop: CancellationToken,
}

impl Views {
    /// Creates the views of a node; see [`run`](Self::run).
    #[must_use]
    pub fn new(parts: ViewParts) -> Arc<Self> {
        let cores = processors::count();
        Arc::new(Self {
            leases: Leases::new(parts.lease, LEASES_MAX, |snapshot| snapshot.outdated_bytes()),
            start: Mutex::new(Some(Start::new(parts.indexes.list(&parts.directory)))),
            parts,
            handles: Mutex::default(),
            recent_state: Mutex::default(),
            space: watch::Sender::new(Space::Enough),
            pace: IndexPace::new(cores),
            query_permits: FairSemaphore::in_order(2 * cores),
            feed_permits: FairSemaphore::in_order(cores),
            trials: Arc::new(Semaphore::new(TRIALS_MAX)),
            followers: PermitPool::new(FOLLOWERS_MAX),
            stop: CancellationToken::new(),
        })
    }

    /// Maintains the indexes until this future is dropped.
    pub async fn run(self: Arc<Self>) {
        let _stops_workers = self.stop.clone().drop_guard();
        tokio::join!(self.supervise(), self.change_over());
    }

    /// Proposes `change` as the node itself, once. The catalog shows whether it took effect.
    async fn propose(&self, name: &str, change: ViewChange) {
        let (completion, reply) = Completion::oneshot();
        let command = ChangeView {
            name: name.to_owned(),
            condition: Condition::None,
            change,
        };
        self.parts.origin.propose_as(None, Operation::from(command), completion);
        let _ = reply.await;
    }

    async fn applied(&self, revision: u64) {
        // The sender lives as long as the replica.
        let _ = self
            .parts
            .replica
            .follow_applied()
            .wait_for(|applied| applied.revision >= revision)
            .await;
    }
}
