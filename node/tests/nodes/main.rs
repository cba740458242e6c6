//! Tests of running nodes: as child processes ([`banyan_testing::cluster`]), or [`in_process`].
//!
//! They are one program, so that their clusters wait side by side. `cargo test --workspace --test nodes sessions::` runs one module.
//! The tests in `../hostile` measure how a node treats other clients, and need the processors for themselves.
#![allow(clippy::disallowed_methods, reason = "these nodes run in real time")]

mod alarms;
mod certificates;
mod compatibility;
mod conformance;
mod copies;
mod damage;
mod data_gone;
mod definitions;
mod distance;
mod drain;
mod durability;
mod failover;
mod history;
mod http;
mod in_process;
mod keeps;
mod large_checkpoint;
mod links;
mod listeners;
mod log_files;
mod membership;
mod mqtt;
mod outdated;
mod playground;
mod rolling_restart;
mod security;
mod session_failover;
mod sessions;
mod settings;
mod sinks;
mod snapshot_catch_up;
mod snapshot_restore;
mod start;
mod stock_clients;
mod surroundings;
mod topic_cache;
mod transfer;
