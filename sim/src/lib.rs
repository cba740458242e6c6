//! Simulates whole Banyan clusters in one thread from a seed: the same seed gives the same run, byte for byte.
//!
//! | module | responsibility |
//! |---|---|
//! | [`components`] | the simulated operating system of a node |
//! | [`cluster`] | nodes, network and clients, executed step by step |
//! | [`faults`] | faults drawn for each seed |
//! | [`client`], [`workload`] | clients and their operations |
//! | [`history`] | operations and observations of clients and nodes |
//! | [`invariants`], [`linearizability`], [`model`] | checks of the history |
//! | [`reference`](mod@reference) | the decisions of apply, from a replica that never restarts |
//! | [`combined`] | clients and checks of all features together |
//! | [`mesh`] | clients and checks of several clusters that sync |
//! | [`founding`] | clients and checks of a cluster whose disks are emptied |
//! | [`fleet`] | clients and checks of sleeping devices and workers |
//! | [`queries`] | clients and checks of live queries |
//! | [`run`] | one seed: safety under faults, then healing and liveness |
//! | [`scenario`] | named runs |
//! | [`trace`] | one line for every relevant event |
//! | [`apart`] | runs seeds in separate processes |
//! | [`bugs`] | intentional bugs that the simulator must find |
//! | [`real`] | the same checks with real processes |
//! | [`report`] | the timeline of one seed as a picture |
//! | [`cli`] | the program `banyan-sim` |

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by a panic"))]

#[cfg(not(any(tokio_unstable, doc)))]
compile_error!(
    "the simulator needs `--cfg tokio_unstable` to seed tokio's scheduler: build it inside the repository, whose \
     .cargo/config.toml sets the flag, and without RUSTFLAGS in the environment, which would replace it"
);

pub mod apart;
pub mod bugs;
pub mod cli;
pub mod client;
pub mod cluster;
pub mod combined;
pub mod components;
pub mod faults;
pub mod fleet;
pub mod founding;
pub mod history;
pub mod invariants;
pub mod linearizability;
pub mod mesh;
pub mod model;
pub mod queries;
pub mod real;
pub mod reference;
pub mod report;
pub mod run;
pub mod scenario;
pub mod trace;
pub mod workload;
