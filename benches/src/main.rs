//! `banyan-bench`: measures how fast an MQTT broker, or a cluster of brokers, accepts retained writes, delivers to many
//! subscribers, accepts connections, and resumes offline sessions.
//!
//! | module | responsibility |
//! |---|---|
//! | `write` | writes as fast as they are acknowledged: connections, phases, end |
//! | `fanout` | a few publishers, many subscribers |
//! | `connect` | connections per second, and memory of idle ones |
//! | `offline` | persistent sessions that were offline, and how fast they receive missed messages |
//! | `fleet` | devices with persistent sessions, in any number |
//! | `compare` | Banyan and other systems, started and measured in turns |
//! | `load` | publishers under a common load: start, end |
//! | `publisher` | the loop of one connection: window, latencies, reconnecting |
//! | `target` | what a publisher needs of a system and of a connection to it; MQTT |
//! | `client` | one MQTT connection: handshake, packets in and out |
//! | `socket`, `tls` | the byte stream below it |
//! | `message` | writes, encoded once and patched |
//! | `record` | the measurements |
//! | `report` | output as a table or JSON |
//!
//! Everything runs on one thread, and each connection writes once per wake-up, which leaves most of the CPU to a broker
//! on the same machine.

#![allow(
    clippy::disallowed_methods,
    reason = "a load generator measures real time, and never runs in the simulator"
)]

// Only the programs in `benches` call it.
#[cfg(feature = "criterion")]
use criterion as _;

mod client;
mod compare;
mod connect;
mod fanout;
mod fleet;
mod load;
mod message;
mod noise;
mod offline;
mod publisher;
mod record;
mod report;
mod socket;
mod target;
mod tls;
mod write;

use std::io::Write;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Load generator for Banyan and other MQTT brokers.
#[derive(Debug, Parser)]
#[command(name = "banyan-bench", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Publish retained QoS 1 messages as fast as they are acknowledged.
    ///
    /// Each connection keeps a window of messages in flight and sends the next when one is acknowledged, so the rate
    /// follows the broker, and latency is what a client sees at that rate. After a failure a connection continues with
    /// the next address; its messages in flight are counted as unacknowledged and not sent again.
    Write(write::Options),
    /// Deliver the messages of a few publishers to many subscribers, as fast as all receive them.
    Fanout(fanout::Options),
    /// Connect many clients that stay idle.
    Connect(connect::Options),
    /// Publish messages for offline persistent sessions, then resume them all at once and measure how fast they receive
    /// everything.
    Offline(offline::Options),
    /// Connect devices with persistent sessions, which subscribe to `devices/NUMBER/cmd` and `fleet/all`.
    ///
    /// A later run resumes the same sessions. They expire after a day.
    Fleet(fleet::Options),
    /// Start Banyan and other systems on this machine, and measure them in turns.
    ///
    /// Mosquitto, Redis, NATS JetStream and etcd take part if they are installed. All run with default settings, those
    /// that can with durable writes; they end, and their data is removed, when the comparison ends.
    Compare(compare::Options),
}

fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(|error| error.to_string()).and_then(|runtime| {
        let tasks = tokio::task::LocalSet::new();
        match Arguments::parse().command {
            Command::Write(options) => {
                let as_json = options.json;
                let report = tasks.block_on(&runtime, write::run(options))?;
                let text = if as_json { report.json() } else { report.table() };
                Ok((text, report.acknowledged > 0))
            }
            Command::Fanout(options) => {
                let report = tasks.block_on(&runtime, fanout::run(options))?;
                Ok((pretty(&report)?, report.delivered > 0))
            }
            Command::Connect(options) => {
                let report = tasks.block_on(&runtime, connect::run(options))?;
                Ok((pretty(&report)?, report.connected > 0))
            }
            Command::Offline(options) => {
                let report = tasks.block_on(&runtime, offline::run(options))?;
                Ok((pretty(&report)?, report.missing == 0))
            }
            Command::Fleet(options) => {
                let report = tasks.block_on(&runtime, fleet::run(options))?;
                Ok((pretty(&report)?, report.connected > 0))
            }
            Command::Compare(options) => Ok((tasks.block_on(&runtime, compare::run(options))?, true)),
        }
    });
    match result {
        Ok((text, succeeded)) => {
            let _closed = writeln!(std::io::stdout(), "{text}");
            if succeeded {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            }
        }
        Err(error) => {
            let _closed = writeln!(std::io::stderr(), "banyan-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn pretty(report: &impl serde::Serialize) -> Result<String, String> {
    serde_json::to_string_pretty(report).map_err(|error| error.to_string())
}
