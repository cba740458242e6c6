//! Tests of running nodes: as child processes ([`banyan_testing::cluster`]), [`in_process`], or [`in_memory`].
//!
//! They are one program, so that their clusters wait side by side. `cargo test --workspace --test nodes sessions::` runs one module.
//! The tests in `../hostile` measure how a node treats other clients, and need the processors for themselves.
#![allow(clippy::disallowed_methods, reason = "these nodes run in real time")]

mod alarms;
mod alerts;
mod availability;
mod compatibility;
mod conformance;
mod definitions;
mod endpoint;
mod history;
mod http;
mod in_memory;
mod in_process;
mod links;
mod listeners;
mod membership;
mod mqtt;
mod program;
mod queries;
mod security;
mod sessions;
mod sinks;
mod snapshot_restore;
mod stock_clients;
mod storage;
mod transfer;
