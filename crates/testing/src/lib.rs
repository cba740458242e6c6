//! Whole clusters for tests: nodes as child processes, and a client that sees every packet. No product depends on it.
//!
//! | module | responsibility |
//! |---|---|
//! | [`cluster`] | nodes that tests can start, stop, kill and query |
//! | [`launcher`] | their arguments and processes, also for the simulator's real faults and for benchmarks |
//! | [`replica`] | one replica in memory with a paused clock, for the tests of single crates |
//! | [`page`] | generated pages of the documentation |
//! | [`ports`] | ports that stay free while their node is down |
//! | [`preload`] | libraries that change the clock or the disk of a node |
//! | [`programs`] | the programs built with the test |
//! | [`banyanctl`] | the program, run as a user does |
//! | [`client`] | one MQTT connection, packet by packet |
//! | [`packets`] | short forms of packets, and parts of received ones |
//! | [`device`] | a client with a persistent session, which moves from node to node |
//! | [`publisher`] | many QoS 1 publishes in flight on one connection |
//! | [`slow_link`] | a connection with high latency between nodes |
//! | [`wait`] | waiting for a condition, with a deadline |
//! | [`load`] | writers that never stop, each payload a [`serial`] |
//! | [`observer`] | subscribers that record every change |
//! | [`evidence`] | checks the records of all of them against the final states |
//!
//! Every wait has a deadline and a text that describes the awaited condition.
//!
//! This package does not depend on `banyan-node`: the node's unit tests build their dependencies first, and would build
//! the node twice. Nodes inside of the test process are therefore in `node/tests/nodes/in_process`.
#![allow(
    clippy::disallowed_methods,
    reason = "the nodes are other processes: their time is the real one"
)]

pub mod banyanctl;
pub mod client;
pub mod cluster;
pub mod device;
pub mod evidence;
pub mod launcher;
pub mod load;
pub mod observer;
pub mod packets;
pub mod page;
pub mod ports;
pub mod preload;
pub mod programs;
pub mod publisher;
pub mod replica;
pub mod serial;
pub mod slow_link;
pub mod wait;

/// Calls the closure when it is dropped, also if the test fails: it stops background threads that the test would
/// otherwise wait for.
pub struct OnDrop<F: FnMut()>(pub F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

/// An HTTP client that uses no proxy, and returns responses of any status.
pub fn http_client(timeout: Option<std::time::Duration>) -> ureq::Agent {
    let config = ureq::Agent::config_builder().proxy(None).http_status_as_error(false);
    config
        .allow_non_standard_methods(true)
        .timeout_global(timeout)
        .build()
        .into()
}

/// The number in the environment variable `name`, or `default`. Selects longer runs of a test.
///
/// # Panics
/// If the variable is not a number.
pub fn number_from_environment(name: &str, default: usize) -> usize {
    match std::env::var(name) {
        Ok(text) => text
            .replace('_', "")
            .parse()
            .unwrap_or_else(|_| panic!("{name}={text}: write a whole number")),
        Err(_) => default,
    }
}
