//! Metrics for Prometheus.
//!
//! Each component counts its own events with relaxed atomics, in its own struct, and is read during a scrape: there is
//! no registry, and unread values cost only the counting. Code that measures many durations fills a [`LocalHistogram`] and adds
//! it at once. In particular, writes are timed per batch, from the arrival times that their deadlines need anyway.
//!
//! | module | responsibility |
//! |---|---|
//! | [`histogram`] | durations, counted in buckets |
//! | [`window`] | recent values |
//! | [`gauge`] | counts of existing objects |
//! | [`sample`] | one value of a metric, as a row of a table |
//! | [`families`] | the values of a scrape |
//! | [`exposition`] | their text format; the only module that uses the Prometheus library |
//! | [`process`] | values of the operating system for this process |
//!
//! Names are `banyan_WHAT_UNIT`, counters end in `_total`; `process_…` are those of every Prometheus client. Labels are
//! few and bounded: kinds of listeners, services, outcomes, and members of the cluster; never topics or clients.

pub mod exposition;
pub mod families;
pub mod gauge;
pub mod histogram;
pub mod process;
pub mod sample;
pub mod window;

pub use families::Families;
pub use gauge::{Counted, Gauge};
pub use histogram::{Histogram, LocalHistogram, Recorded};
pub use window::Window;
