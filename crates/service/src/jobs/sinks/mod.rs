//! The sinks of the cluster as every node sees them. `banyan_outbound` runs them.
//!
//! A sink is a cursor in the replicated state. Apply stores the messages after it, and its node reads them from snapshots.
//!
//! | module | responsibility |
//! |---|---|
//! | `kind` | its commands and alarms, for the frame of all jobs |
//! | `stored` | the settings and the progress in its row |
//! | `secrets` | its credential, and the values of its headers |
//! | `item` | items, and their order |
//! | `offset` | where a sink continues |
//! | `reader` | reads the next items |
//! | `repetition` | the values that a broker gets again |
//! | `batch_size` | the number of items that a target takes at a time |
//! | `reporter` | stores the progress |
//! | `postponed` | reports that wait for the next log entry |
//! | [`dead_letters`] | finds its dead letters, and those of groups |
//! | `observe` | waiting items and metrics |

mod batch_size;
pub mod dead_letters;
mod identity;
mod item;
mod kind;
mod observe;
mod offset;
mod postponed;
mod reader;
mod repetition;
mod reporter;
mod secrets;
mod stored;

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_broker::{Broker, Tap};
use banyan_core::keyspace::job::Sink;
use banyan_core::state::Retention;
use parking_lot::Mutex;

pub use self::batch_size::{Attempt, BatchSize};
pub use self::identity::{CAME_FROM, is_own_id, short_id};
pub use self::item::{Content, Item, ItemKey};
pub use self::kind::SinkKind;
pub use self::offset::SinkOffset;
pub use self::reader::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, Batch, ItemReader};
pub use self::repetition::{Convergence, Repetition};
pub use self::reporter::Reporter;
pub use self::secrets::Secrets;
pub(crate) use self::stored::counts_of;
pub use self::stored::{Passed, SinkDefinition, SinkReport, TableMark};
use crate::layers::Layers;

/// Interval at which a changed report is stored.
pub const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// Size of the events of QoS 0 outside the log that may wait for one sink, bytes.
const EVENT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The events of QoS 0 for `sink` that bypass the log from now on; none in the mode `state`.
#[must_use]
pub fn unlogged_events(broker: &Broker, sink: &Sink) -> Tap {
    let buffer = broker.budgets().memory.jobs().buffer();
    broker
        .taps()
        .open_unlogged(&sink.input.filters, EVENT_BYTES_MAX, buffer)
}

/// Counts the items that wait for sinks.
pub struct Sinks {
    layers: Layers,
    retention: Retention,
    /// The number of waiting messages of each sink, as last counted.
    waiting_counts: Mutex<BTreeMap<String, u64>>,
    postponed: Mutex<BTreeMap<String, postponed::PostponedReport>>,
}

impl Sinks {
    pub(crate) fn new(layers: &Layers, retention: Retention) -> Self {
        Self {
            layers: layers.clone(),
            retention,
            waiting_counts: Mutex::default(),
            postponed: Mutex::default(),
        }
    }
}
