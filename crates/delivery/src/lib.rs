//! Delivery to one client: what its connection sends next, for every kind of session.
//!
//! ```text
//! broker:  dispatcher or storage ──► outbox ──┐
//!                                             ├──► driver ──► connection (packets) ──► transport (socket)
//! state:   snapshot ──► replay ───────────────┘      ▲
//!                                                    └── Progress ──► log
//! ```
//!
//! The [`Driver`] takes messages from the outbox of its connection, and retained messages from replays, and passes them
//! to the state machine of the connection, which encodes them. It does no I/O: the transport that owns the socket calls it
//! when there is room, and proposes the commands that it returns. Sessions differ in one rule: what the replicated state
//! records before a message is sent ([`Recording`]).
//!
//! | module | responsibility |
//! |---|---|
//! | `attach` | the start of a connection |
//! | `driver` | the next messages to send |
//! | `progress` | the commands that record them, and their acknowledgements |
//! | `undelivered` | the messages that those commands name as dropped, failed or unsent |
//! | `unrecorded` | the messages that a persistent session gets before they are recorded |
//! | `subscriptions` | SUBSCRIBE and UNSUBSCRIBE |
//! | `rules` | other rules for a connected client |
//! | `copies` | resets of subscriptions with markers after other rules |
//! | `batch` | messages that wait for a commit |
//! | `replaying` | the messages of replays: the part of the driver that reads the state |
//! | `replays` | the unfinished replays of a connection |
//! | `replay` | the retained messages of a SUBSCRIBE |
//! | `rows` | their rows in the state |
//! | `pace` | rate limit for retained messages |
//! | `room` | the share of a connection in the budgets of the node |
//! | `resume` | the continuation of a stored session |
//! | `gaps` | notices of dropped messages |
//! | `member` | the unacknowledged messages of shared subscriptions |
//! | `window` | the number of messages that shared subscriptions assign at a time |
//! | `conditions` | subscriptions with `where` |
//! | `views` | subscriptions to `$view/…` |
//! | [`session`] | connections, kept consistent with the replicated sessions |

mod attach;
mod batch;
mod conditions;
mod copies;
mod driver;
mod gaps;
mod member;
mod pace;
mod progress;
mod replay;
mod replaying;
mod replays;
mod resume;
mod room;
mod rows;
mod rules;
pub mod session;
mod subscriptions;
mod undelivered;
mod unrecorded;
mod views;
mod window;

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_budget::Budget;
use banyan_consensus::Replica;
use banyan_core::state::StateSnapshot;
use banyan_views::Views;

pub use self::attach::attach;
pub use self::batch::Recording;
pub use self::driver::{Driver, Step};
pub use self::replay::replay_from;

/// The state that this node has applied.
pub trait AppliedState: Send + Sync {
    /// A snapshot of it.
    fn snapshot(&self) -> StateSnapshot;
    /// Current log time, microseconds since the epoch.
    fn log_time_us(&self) -> u64;
}

impl AppliedState for Replica {
    fn snapshot(&self) -> StateSnapshot {
        Self::snapshot(self)
    }

    fn log_time_us(&self) -> u64 {
        Self::log_time_us(self)
    }
}

/// The parts of a node that all drivers use.
pub struct Context {
    /// Fills the outboxes.
    pub broker: Arc<Broker>,
    /// Contains the retained messages and the stored sessions.
    pub state: Arc<dyn AppliedState>,
    /// Provides the feeds of views; `None` in tests without a replica.
    pub views: Option<Arc<Views>>,
}

/// Limits of each connection.
#[derive(Debug, Clone)]
pub struct DeliverySettings {
    /// Size of the messages that may wait for one connection, bytes.
    pub outbox_bytes_max: usize,
    /// Counts the messages that wait for all connections.
    pub queued: Budget,
    /// Retained messages sent to one client, bytes per second; 0: as fast as the client reads.
    pub replay_rate_max: u64,
    /// Time after which an unused snapshot is dropped. A stream of retained messages then continues with a newer one.
    pub snapshot_lease: Duration,
}
