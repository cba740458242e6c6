//! The sinks of the cluster as every node sees them. `banyan_outbound::sinks` runs them.
//!
//! A sink is a cursor in the replicated state. Apply stores the messages after it, and its node reads them from snapshots.
//!
//! | module | responsibility |
//! |---|---|
//! | `stored` | the settings and the progress in its row |
//! | `secrets` | its credential, and the values of its headers |
//! | `item` | items, and their order |
//! | `offset` | where a sink continues |
//! | `reader` | reads the next items |
//! | `batch_size` | the number of items that a target takes at a time |
//! | `reporter` | stores the progress |
//! | [`dead_letters`] | finds its dead letters, and those of groups |
//! | `observe` | waiting items, metrics and alarms |

mod batch_size;
pub mod dead_letters;
mod item;
mod observe;
mod offset;
mod reader;
mod reporter;
mod secrets;
mod stored;

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_api::sink::{SinkMode, SinkSettings};
use banyan_broker::Tap;
use banyan_core::command::{ChangeJob, ChangeSink, JobChange, SinkHold};
use banyan_core::keyspace::job::Sink;
use banyan_core::state::{self, Retention};
use banyan_core::topic::TopicFilter;
use parking_lot::Mutex;

pub use self::batch_size::{Attempt, BatchSize};
pub use self::item::{Content, Item, ItemKey};
pub use self::offset::SinkOffset;
pub use self::reader::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, Batch, ItemReader};
pub use self::reporter::Reporter;
pub use self::secrets::Secrets;
pub(crate) use self::stored::counts_of;
pub use self::stored::{Passed, SinkDefinition, SinkReport, TableMark};
use crate::layers::Layers;

/// Interval at which a changed report is stored.
pub const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// Size of the events of QoS 0 outside the log that may wait for one sink, bytes.
const EVENT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The command for `change` of `sink`. It has no effect if the sink was set meanwhile.
#[must_use]
pub fn command(name: &str, sink: &Sink, change: JobChange) -> ChangeSink {
    let (name, revision) = (name.to_owned(), sink.revision);
    let filters = match change {
        JobChange::Put { .. } => sink.input.filters.clone(),
        _ => Vec::new(),
    };
    let sends_late = sink.input.sends_late && !filters.is_empty();
    let hold = SinkHold {
        filters,
        ..SinkHold::default()
    };
    ChangeSink {
        sends_late,
        ..ChangeSink::new(ChangeJob { name, revision, change }, hold)
    }
}

/// Opens the sources of sinks, and stores their progress.
pub struct Sinks {
    layers: Layers,
    retention: Retention,
    /// The number of waiting messages of each sink, as last counted.
    waiting_counts: Mutex<BTreeMap<String, u64>>,
}

impl Sinks {
    pub(crate) fn new(layers: &Layers, retention: Retention) -> Self {
        Self {
            layers: layers.clone(),
            retention,
            waiting_counts: Mutex::default(),
        }
    }

    /// The sinks that this node has applied.
    #[must_use]
    pub fn all(&self) -> state::Sinks {
        self.layers.replica.definitions().sinks
    }

    /// The items of `sink` that are in the log.
    #[must_use]
    pub fn reader(&self, name: &str, sink: &Sink, settings: &SinkSettings) -> ItemReader {
        // They were checked when they were set.
        let present = settings.filters.iter().filter_map(|text| TopicFilter::parse(text).ok());
        let mut filters = Vec::from_iter(present.chain(sink.input.holders().map(|(filter, _)| filter.clone())));
        filters.sort();
        filters.dedup();
        let watches = self.layers.broker.watches();
        ItemReader {
            name: name.to_owned(),
            watch: match settings.mode {
                SinkMode::Messages => watches.watch_messages(&filters),
                SinkMode::State => watches.watch(Some(&filters)),
            },
            filters,
            mode: settings.mode,
            first_pass: sink.pass,
        }
    }

    /// Its events of QoS 0 that bypass the log from now on; none in the mode `state`.
    #[must_use]
    pub fn events(&self, sink: &Sink) -> Tap {
        self.layers
            .broker
            .taps()
            .open_unlogged(&sink.input.filters, EVENT_BYTES_MAX)
    }

    /// The report of a sink that this node begins to run.
    #[must_use]
    pub fn reporter(&self, name: &str, sink: &Sink, definition: &SinkDefinition) -> Reporter {
        Reporter::new(&self.layers, name, sink, definition)
    }
}
