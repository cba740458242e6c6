//! Alerts: conditions on objects, whose results the cluster keeps as topics.
//!
//! ```text
//! changed topics ──┐                              ┌─ its state ──────┐
//!                  ├──► object ──► verdict ──► compare with          ├──► transitions ──► log
//! due ranges ──────┘                              └─ its alert topic ┘
//! ```
//!
//! One task runs all alerts of a node, so a changed object is read and parsed once for all of them. It compares what should be with what
//! is, at the latest snapshot. So it holds nothing that its successor needs, and judging an object again does no harm.
//!
//! | module | responsibility |
//! |---|---|
//! | `kind` | alerts on the frame of all jobs |
//! | `runner` | the task: when to work, the commands, and the reports |
//! | `monitor` | one turn of work for all alerts of the node |
//! | `fleet` | the alerts with one filter, and the reading of their objects |
//! | `member` | the decision of one alert about one object |
//! | `schedule` | the ranges of objects, and when each must be judged although it has not changed |
//! | `conflicts` | other writers of alert topics, and readers that would see too much |
//! | `raised` | the list of raised alerts |

pub mod conflicts;
mod fleet;
mod kind;
mod member;
mod monitor;
pub mod raised;
mod runner;
mod schedule;

pub use self::kind::{AlertKind, describe};
pub(crate) use self::runner::keep_running;
