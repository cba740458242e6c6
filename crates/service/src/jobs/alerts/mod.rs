//! Alerts: conditions on objects, whose results the cluster keeps as topics.
//!
//! ```text
//! changed topics ──┐                              ┌─ its state ──────┐
//!                  ├──► object ──► verdict ──► compare with          ├──► transitions ──► log
//! due ranges ──────┘                              └─ its alert topic ┘
//! ```
//!
//! One task runs all alerts of a node, so a changed object is read and parsed once for all of them. Columns show which objects need
//! not be read at all. The task compares what should be with what is, at the latest snapshot. So it holds nothing that its
//! successor needs, and judging an object again does no harm. The pending and raised objects are rows of the state, so another
//! node continues where this one has stopped (ADR 32).
//!
//! | module | responsibility |
//! |---|---|
//! | `kind` | alerts on the frame of all jobs |
//! | `runner` | the task: when to work, the commands, and the reports |
//! | `monitor` | one turn of work for all alerts of the node |
//! | `fleet` | the alerts with one filter, and the reading of their objects |
//! | `table` | the objects that the columns of a fleet leave in doubt |
//! | `interruptions` | the short states that start a duration again |
//! | `judge` | the decision of one alert about one object |
//! | `schedule` | the ranges of objects, and when each must be judged although it has not changed |
//! | `conflicts` | other writers of alert topics, and readers that would see too much |
//! | `raised` | the list of raised alerts |

pub mod conflicts;
mod fleet;
mod interruptions;
mod judge;
mod kind;
mod monitor;
mod raised;
mod runner;
mod schedule;
mod table;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub use self::kind::{AlertKind, describe};
use crate::layers::Layers;
use crate::objects::Columns;
use crate::read::reader::Reader;
use crate::write::writer::Writer;

/// Runs the alerts of this node, and lists the raised ones of the cluster.
pub struct Alerts {
    layers: Layers,
    reader: Arc<Reader>,
    writer: Writer,
    columns: Arc<Columns>,
    bytes: AtomicU64,
}

impl Alerts {
    pub(crate) fn new(layers: &Layers, reader: &Arc<Reader>, columns: &Arc<Columns>) -> Self {
        Self {
            layers: layers.clone(),
            reader: Arc::clone(reader),
            writer: Writer::new(layers),
            columns: Arc::clone(columns),
            bytes: AtomicU64::new(0),
        }
    }

    /// The memory of the alerts that this node runs, after their last turn.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}
