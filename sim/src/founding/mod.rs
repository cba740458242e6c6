//! The scenario `founding`: any number of disks are emptied, and the nodes start in any order with unchanged settings (I-47).
//!
//! The model of the log covers one founding, so one client at each node does the checks.
//!
//! | module | responsibility |
//! |---|---|
//! | `ledger` | acknowledged writes, the disks that have them, and the check of reads |
//! | `client` | writes and reads at one node |
//!
//! `run/founding.rs` stops, empties and starts the nodes. The scenario `listed` (`run/listed`) has the same clients.

mod client;
mod ledger;

pub(crate) use self::client::start_clients;
pub(crate) use self::ledger::Ledger;
