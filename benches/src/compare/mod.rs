//! `banyan-bench compare`: starts Banyan and other systems on this machine and measures them in turns.
//!
//! | module | responsibility |
//! |---|---|
//! | `deployment`, `features`, `fleet`, `throughput`, `single`, `topics`, `tree`, `sessions`, `failover`, `latency` | the kinds of work |
//! | `options` | arguments, and the programs that they select |
//! | `session` | the running systems, and the end on a signal |
//! | `rounds` | measuring in turns |
//! | `measurement` | one load on one system: rate, latency, CPU time |
//! | `idle` | the wait for its work after the load |
//! | `launcher` | how each system is started |
//! | `system` | how it is written to, and which server leads it |
//! | `process` | server processes, their ports and their end |
//! | `requests`, `nats`, `etcd` | the protocols beside MQTT, as far as a measurement needs them |
//! | `http` | single requests |
//! | `cpu`, `usage`, `probe`, `bare` | CPU time of a process; its memory and disk; speed of disk and network; the least that three members take |
//! | `spread`, `text`, `plot` | medians and ratios; tables; pictures |
//!
//! A machine is never equally fast twice. Every round therefore measures all systems one after another, in alternating
//! order, and a ratio compares only measurements of the same round.

mod bare;
mod cpu;
mod deployment;
mod etcd;
mod failover;
mod features;
mod fleet;
mod http;
mod idle;
mod latency;
mod launcher;
mod measurement;
mod nats;
mod options;
mod plot;
mod probe;
mod process;
mod requests;
mod rounds;
mod session;
mod sessions;
mod single;
mod spread;
mod system;
mod text;
mod throughput;
mod topics;
mod tree;
mod usage;

use measurement::{Request, Shape};
pub(crate) use options::Options;
use options::Work;

/// Runs the comparison; returns its result as text.
pub(crate) async fn run(options: Options) -> Result<String, String> {
    let work = options.work.unwrap_or(Work::Write);
    let common = options.common.validated(&work)?;
    let systems = common.candidates()?;
    let throughput = async |shape| text(&throughput::run(&common, &systems, shape).await?, common.json);
    match &work {
        Work::Write => throughput(Shape::FULL).await,
        Work::Put => throughput(Shape::of_http(Request::Put)).await,
        Work::Get => throughput(Shape::of_http(Request::Get)).await,
        Work::Fleet(fleet) => text(&fleet::run(&common, &systems, fleet).await?, common.json),
        Work::Features(features) => text(&features::run(&common, &systems, features).await?, common.json),
        Work::Deployment(deployment) => text(&deployment::run(&common, &systems, deployment).await?, common.json),
        Work::Single => text(&single::run(&common, &systems).await?, common.json),
        Work::Topics(topics) => text(&topics::run(&common, &systems, topics).await?, common.json),
        Work::Tree(tree) => text(&tree::run(&common, &systems, tree).await?, common.json),
        Work::Sessions(sessions) => text(&sessions::run(&common, &systems, sessions).await?, common.json),
        Work::Failover => text(&failover::run(&common, &systems).await?, common.json),
        Work::Latency(latency) => text(&latency::run(&common, &systems, latency).await?, common.json),
    }
}

fn text<R: serde::Serialize + std::fmt::Display>(report: &R, as_json: bool) -> Result<String, String> {
    if as_json {
        serde_json::to_string(report).map_err(|error| error.to_string())
    } else {
        Ok(report.to_string())
    }
}
