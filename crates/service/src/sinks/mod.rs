//! The sinks of the cluster as every node sees them. `banyan_outbound::sinks` runs them.
//!
//! A sink is a cursor in the replicated state. Apply stores the messages after it, and its node reads them from snapshots.
//!
//! | module | responsibility |
//! |---|---|
//! | `stored` | the settings and the progress in its row |
//! | `place` | items, their order, and where a sink continues |
//! | `source` | reads the next items |
//! | `observe` | waiting items, metrics and alarms |

mod observe;
mod place;
mod source;
mod stored;

use banyan_api::sink::{SinkMode, SinkSettings};
use banyan_broker::Tap;
use banyan_core::command::{ChangeJob, ChangeSink, JobChange, Operation, SinkHold};
use banyan_core::keyspace::sync::Sink;
use banyan_core::state::{self, Outcome, Retention};
use banyan_core::topic::TopicFilter;
use banyan_security::Access;

pub use self::place::{Content, Item, ItemKey, Place};
pub use self::source::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, Batch, Source};
pub(crate) use self::stored::counts_of;
pub use self::stored::{Definition, Report};
use crate::layers::Layers;
use crate::writer::Writer;

/// Size of the events of QoS 0 that may wait for one sink, bytes.
const EVENT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The command for `change` of `sink`. It has no effect if the sink was set meanwhile.
#[must_use]
pub fn command(name: &str, sink: &Sink, change: JobChange) -> ChangeSink {
    let (name, revision) = (name.to_owned(), sink.revision);
    let filters = match change {
        JobChange::Put { .. } => sink.source.filters.clone(),
        _ => Vec::new(),
    };
    ChangeSink::new(
        ChangeJob { name, revision, change },
        SinkHold {
            filters,
            ..SinkHold::default()
        },
    )
}

/// Opens the sources of sinks, and stores their progress.
pub struct Sinks {
    layers: Layers,
    writer: Writer,
    retention: Retention,
}

impl Sinks {
    pub(crate) fn new(layers: &Layers, retention: Retention) -> Self {
        Self {
            layers: layers.clone(),
            writer: Writer::new(layers),
            retention,
        }
    }

    /// The sinks that this node has applied.
    #[must_use]
    pub fn all(&self) -> state::Sinks {
        self.layers.replica.definitions().sinks
    }

    /// The items of `sink` that are in the log.
    #[must_use]
    pub fn source(&self, sink: &Sink, settings: &SinkSettings) -> Source {
        // They were checked when they were set.
        let filters = Vec::from_iter(settings.filters.iter().filter_map(|text| TopicFilter::parse(text).ok()));
        let watches = self.layers.broker.watches();
        Source {
            watch: match settings.mode {
                SinkMode::Messages => watches.watch_messages(&filters),
                SinkMode::State => watches.watch(Some(&filters)),
            },
            filters,
            mode: settings.mode,
            first_pass: sink.pass,
        }
    }

    /// Its events of QoS 0 from now on; none in the mode `state`.
    #[must_use]
    pub fn events(&self, sink: &Sink) -> Tap {
        self.layers
            .broker
            .taps()
            .open_unlogged(&sink.source.filters, EVENT_BYTES_MAX)
    }

    /// Stores the progress of a sink of this node, which releases the messages that it has sent. Returns whether it did.
    pub async fn report(&self, name: &str, sink: &Sink, report: &Report) -> bool {
        let text = serde_json::to_vec(report).expect("JSON supports the type");
        let mut change = command(
            name,
            sink,
            JobChange::Report(self.layers.replica.node_id(), text.into()),
        );
        change.hold.cursor = report.place.whole.position();
        let reply = self.writer.write(&Access::free(), Operation::from(change)).await;
        matches!(reply, Ok(Outcome::Synced))
    }
}
