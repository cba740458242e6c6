//! `--demo`: a simulated fleet. Its parts are ordinary MQTT and HTTP clients in the process of the playground.
//!
//! | topic | kind | writer | content |
//! |---|---|---|---|
//! | `about` | value | [`setup`] | what to try |
//! | `sites/SITE/DEVICE/state` | value | [`device`] | the measurements of its [`machine`] |
//! | `sites/SITE/DEVICE/online` | value | [`device`], its will | `true` or `false` |
//! | `sites/SITE/DEVICE/config` | value | the user; [`device`] if absent | the target that the machine follows |
//! | `sites/SITE/DEVICE/commands` | event | [`scheduler`], the user | `self-test`, `stop` or `start` |
//! | `sites/SITE/DEVICE/self-test` | event | [`device`] | the result of that command |
//! | `maintenance/SITE/DEVICE` | value | [`worker`] | the assessment of the latest result |
//! | `presence/CLIENT` | value | the cluster | whether the client is connected |

mod client;
mod connection;
mod device;
mod fleet;
mod machine;
mod packets;
mod scheduler;
mod setup;
mod worker;

use banyan_runtime::random::{Random, SystemRandom};
use futures_util::FutureExt;
use futures_util::future::join_all;

use self::client::Endpoints;
use super::plan::PlaygroundPlan;
use super::say;

/// Runs the fleet until the future is dropped. Returns only if the cluster refuses the setup.
pub(super) async fn run(plan: &PlaygroundPlan) {
    let password = match setup::prepare(plan).await {
        Ok(password) => password,
        Err(error) => return say(&format!("cannot start the demo: {error}; choose another --data-dir")),
    };
    let endpoints = Endpoints::new(plan, password);
    let mut clients = vec![scheduler::run(&endpoints).boxed()];
    clients.extend((0..worker::COUNT).map(|index| worker::run(&endpoints, index).boxed()));
    clients.extend((0..fleet::DEVICES.len()).map(|index| device::run(&endpoints, index).boxed()));
    join_all(clients).await;
}

/// A uniformly distributed number from `low` to `high`.
fn random_between(low: f64, high: f64) -> f64 {
    let fraction = f64::from(SystemRandom.next_u64() as u32) / f64::from(u32::MAX);
    low + fraction * (high - low)
}
