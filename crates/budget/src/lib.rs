//! The memory and processor time that all clients of a node share, whatever their number, transport and route.
//!
//! Clients wait for their share as tasks, never as threads. A client that holds memory while others wait must keep its
//! [`TransferPace`], or it is disconnected. `docs/reference/limits.md` lists the resulting bounds.
//!
//! | module | responsibility |
//! |---|---|
//! | `memory` | the [`Memory`] of the node: its parts, and the pressure by which they give way |
//! | `bytes` | a [`Budget`] of bytes |
//! | `jobs` | the [`JobMemory`] of sinks, sources and sync jobs |
//! | `queue` | the order in which waiting clients are served |
//! | `permit_pool` | a [`PermitPool`] for streams, which do not wait |
//! | `semaphore` | a [`FairSemaphore`] for work that takes long or needs much memory |
//! | `leases` | [`Leases`] on the snapshots that cursors read |
//! | `pace` | detects stalled clients |
//! | `conditions` | compiled regular expressions of `where` |
//!
//! Output without room is discarded and produced again later, so a waiting client holds no memory. Permits and open streams are shared
//! between parties (ADR 27). HTTP applies the budgets around all routes (`http::budget` and `http::respond::stream` in `banyan_transport`),
//! and MQTT in `mqtt::large_packets` there and in `room` of `banyan_delivery`.

mod bytes;
mod conditions;
mod jobs;
mod leases;
mod memory;
mod pace;
mod permit_pool;
mod queue;
mod semaphore;

use std::net::SocketAddr;
use std::time::Duration;

use banyan_core::party::PartyMember;
use banyan_runtime::log_limit::LogLimit;
use banyan_runtime::processors;

pub use self::bytes::{Budget, Reservation, SMALL_BYTES_MAX, TINY_BYTES_MAX, Waiting};
pub use self::conditions::{ConditionError, Conditions};
pub use self::jobs::{JOB_RETRY_TIME, JobBuffer, JobMemory};
pub use self::leases::{Claim, Leases};
pub use self::memory::{Charge, FULL_PERCENT, Memory, MemoryUsage, ORDINARY_PAUSE, Part, Pressure};
pub use self::pace::TransferPace;
pub use self::permit_pool::{PermitPool, PoolPermit};
pub use self::semaphore::{Busy, FairSemaphore, Permit};

/// Longest time for which a request waits for memory or for a permit.
pub const WAIT_MAX: Duration = Duration::from_secs(10);

/// Size of each [`Budget`] of bytes.
const BYTES_MAX: usize = 128 * 1024 * 1024;

/// The budgets of one node.
pub struct Budgets {
    /// The memory of the whole node.
    pub memory: Memory,
    /// Packets and request bodies that are being received.
    pub input: Budget,
    /// Encoded packets and responses that wait for their client.
    pub output: Budget,
    /// Parsed request bodies that are needed until their response or feed ends.
    pub parameters: Budget,
    /// The reserve beyond [`parameters`](Self::parameters), one permit for each byte. A feed holds its part without a limit of time.
    pub parameters_reserve: PermitPool,
    /// For reading and encoding a page, until [`output`](Self::output) counts it.
    pub pages: FairSemaphore,
    /// The same for feeds and subscriptions, so that they do not wait for long searches.
    pub feeds: FairSemaphore,
    /// For queries of objects that take longer than a page, and hold their results meanwhile.
    pub queries: PermitPool,
    /// For a long pass over the store. A few that end serve their clients better than many that run out of time together.
    pub passes: FairSemaphore,
    /// The memory of live results, one permit for each byte.
    pub results: PermitPool,
    /// The same for the changed objects that live queries share. They count for the query that has read them.
    pub steps: PermitPool,
    /// For the incremental refresh of a live result.
    pub refresh: FairSemaphore,
    /// Parses `where`.
    pub conditions: Conditions,
    reads: FairSemaphore,
    stalled_log: LogLimit,
}

impl Default for Budgets {
    fn default() -> Self {
        let permits = (2 * processors::count()).clamp(4, 16);
        let memory = Memory::default();
        let [input, output, parameters] = [(); 3].map(|()| {
            let budget = Budget::new(BYTES_MAX);
            memory.adopt(&budget);
            budget
        });
        Self {
            memory,
            input,
            output,
            parameters,
            parameters_reserve: PermitPool::reserve_of(BYTES_MAX),
            pages: FairSemaphore::new(permits),
            feeds: FairSemaphore::new(permits),
            queries: PermitPool::new(2 * permits),
            passes: FairSemaphore::in_order(permits / 2),
            results: PermitPool::new(BYTES_MAX / 2),
            steps: PermitPool::new(BYTES_MAX / 2),
            refresh: FairSemaphore::new(permits),
            conditions: Conditions::default(),
            reads: FairSemaphore::new(1),
            stalled_log: LogLimit::default(),
        }
    }
}

impl Budgets {
    /// Lets other tasks run between any two reads while the output is contended. Then many reads are large, and a
    /// thousand of them in a row would delay consensus by seconds.
    pub async fn space_out_read(&self, client: &impl PartyMember) {
        if self.output.is_contended() {
            let _permit = self.reads.take(client).await;
            tokio::task::yield_now().await;
        }
    }

    /// Logs that the client at `address` is disconnected because it is too slow in `direction`.
    pub fn log_stalled(&self, address: SocketAddr, direction: &'static str) {
        if let Some(more) = self.stalled_log.pass() {
            tracing::warn!(%address, direction, more, "stalled client disconnected: other clients wait for its memory");
        }
    }
}
