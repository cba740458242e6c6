//! Writes and reads the tree of one system. Times are in milliseconds.

use std::future::pending;
use std::ops::Range;
use std::time::Duration;

use banyan_mqtt::{Packet, ProtocolVersion, QoS};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Client, ClientError};
use crate::compare::fleet::devices;
use crate::compare::http::fetch;
use crate::compare::measurement::Shape;
use crate::compare::requests::Requests;
use crate::compare::system::System;
use crate::load::{self, End, Load, Measured};
use crate::message::{Naming, device_serial};
use crate::target::Mqtt;

/// The first level of all topics.
const PREFIX: &str = "d";
/// Time for one request.
const PATIENCE: Duration = Duration::from_secs(120);
/// The writes that show how long others wait: their rate, and how long they run before and after.
const PROBES_PER_S: u32 = 300;
const PROBE_MARGIN: Duration = Duration::from_millis(200);

pub(super) fn milliseconds_since(begun: Instant) -> f64 {
    begun.elapsed().as_secs_f64() * 1e3
}

pub(super) fn per_second(measured: &Measured) -> f64 {
    measured.record.acknowledged_in_time as f64 / measured.duration.as_secs_f64()
}

/// The time within which the share `quantile` of the requests were answered.
pub(super) fn latency(measured: &Measured, quantile: f64) -> f64 {
    measured.record.latency_us.value_at_quantile(quantile) as f64 / 1e3
}

/// `filter` for a URL.
pub(super) fn encoded(filter: &str) -> String {
    filter.replace('+', "%2B").replace('#', "%23")
}

/// The topics of the first `count` alarms.
pub(super) fn alarms(count: u32) -> impl Iterator<Item = String> {
    (0..count).map(|device| format!("{PREFIX}/{}/alarm", device_serial(device)))
}

/// The tree of one system.
pub(super) struct Tree<'a> {
    pub(super) system: &'a System,
    pub(super) payload_bytes: usize,
}

impl Tree<'_> {
    /// Writes the state of each of `devices` once.
    pub(super) async fn fill(&self, devices: Range<u32>) -> Result<Measured, String> {
        let mut load = self.load(devices.end, End::Count(devices.len() as u64));
        (load.order.done, load.order.is_scattered) = (devices.start.into(), false);
        self.checked(load::run(self.writes(), &load, pending()).await)
    }

    /// Writes the states of the first `topics` devices at full rate.
    pub(super) async fn overwrite(&self, topics: u32, duration: Duration) -> Measured {
        load::run(self.writes(), &self.load(topics, End::After(duration)), pending()).await
    }

    /// Reads them over HTTP, with 128 connections.
    pub(super) async fn get(&self, topics: u32, duration: Duration) -> Result<Measured, String> {
        let load = Load {
            addresses: self.system.members.iter().map(|member| member.http.clone()).collect(),
            connections: 128,
            inflight: 1,
            ..self.load(topics, End::After(duration))
        };
        self.checked(load::run(Requests::http("GET", PREFIX, Naming::Device, 0), &load, pending()).await)
    }

    /// Runs `work` beside a few writes at every node. Also returns the longest time that one of those has waited.
    pub(super) async fn beside_writes<T>(
        &self,
        work: impl Future<Output = Result<T, String>>,
    ) -> Result<(T, f64), String> {
        let load = Load {
            connections: self.system.members.len() as u32,
            rate: Some(PROBES_PER_S),
            ..self.load(10, End::Count(u64::MAX))
        };
        let (done, is_done) = oneshot::channel::<()>();
        let probes = load::run(
            Mqtt::new(ProtocolVersion::V5, "probe", Naming::Number, 16),
            &load,
            async { _ = is_done.await },
        );
        let (probes, result) = tokio::join!(probes, async {
            sleep(PROBE_MARGIN).await;
            let result = work.await;
            sleep(PROBE_MARGIN).await;
            drop(done);
            result
        });
        // A write that fails has no latency, but leaves a gap.
        Ok((
            result?,
            latency(&probes, 1.0).max(probes.record.longest_gap.as_secs_f64() * 1e3),
        ))
    }

    /// Gives each of `topics` a small value.
    pub(super) async fn retain(&self, topics: impl Iterator<Item = String>) -> Result<(), String> {
        let publish = async {
            let mut client = Client::connect(&self.system.members[0].address, ProtocolVersion::V5, "alarms").await?;
            devices::publish(&mut client, topics, true).await
        };
        publish.await.map_err(|error| self.failed(&error))
    }

    /// The time from the SUBSCRIBE of `subscribers` clients until each has received `count` values.
    pub(super) async fn subscribe(&self, filter: &'static str, subscribers: usize, count: u32) -> Result<f64, String> {
        let mut clients = Vec::new();
        for (number, member) in (0..subscribers).zip(self.system.members.iter().cycle()) {
            let client = Client::connect(&member.address, ProtocolVersion::V5, &format!("reader-{number}")).await;
            clients.push(client.map_err(|error| self.failed(&error))?);
        }
        let (begun, mut tasks) = (Instant::now(), JoinSet::new());
        for client in clients {
            tasks.spawn_local(receive(client, filter, count));
        }
        let results = timeout(PATIENCE, tasks.join_all())
            .await
            .map_err(|_| self.failed(&format!("values of {filter} are missing")))?;
        results
            .into_iter()
            .collect::<Result<(), _>>()
            .map_err(|error| self.failed(&error))?;
        Ok(milliseconds_since(begun))
    }

    /// The answer of the first node, and its time.
    pub(super) async fn request(&self, method: &str, path: &str) -> Result<(Value, f64), String> {
        let begun = Instant::now();
        let answer = fetch(&self.system.members[0].http, method, path, "", PATIENCE).await?;
        let took = milliseconds_since(begun);
        Ok((
            serde_json::from_str(&answer).map_err(|error| self.failed(&error))?,
            took,
        ))
    }

    /// The time of all pages of the list of `filter`, which must have `count` topics.
    pub(super) async fn list(&self, filter: &str, count: usize) -> Result<f64, String> {
        let (mut query, mut listed, mut total) = (Some(format!("filter={}", encoded(filter))), 0, 0.0);
        while let Some(next) = query {
            let (page, took) = self.request("GET", &format!("/v1/topics?{next}")).await?;
            (listed, total) = (listed + page["items"].as_array().map_or(0, Vec::len), total + took);
            query = page["next"].as_str().map(|cursor| format!("cursor={cursor}"));
        }
        (listed == count)
            .then_some(total)
            .ok_or_else(|| self.failed(&format!("{filter} has {listed} topics, not {count}")))
    }

    /// The time to count the tree, which must have `count` topics.
    pub(super) async fn count(&self, count: u32) -> Result<f64, String> {
        let (answer, took) = self
            .request("GET", &format!("/v1/topics?filter={PREFIX}/%23&count=true"))
            .await?;
        (answer["count"] == count)
            .then_some(took)
            .ok_or_else(|| self.failed(&format!("counted {answer}, not {count}")))
    }

    /// One delete by filter.
    pub(super) async fn delete(&self, filter: &str) -> Result<(Value, f64), String> {
        self.request("DELETE", &format!("/v1/topics?filter={}", encoded(filter)))
            .await
    }

    /// A metric of the first node.
    pub(super) async fn metric(&self, name: &str) -> Result<f64, String> {
        let text = fetch(&self.system.members[0].http, "GET", "/metrics", "", PATIENCE).await?;
        let value = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.ok_or_else(|| self.failed(&format!("there is no metric {name}")))
    }

    fn writes(&self) -> Mqtt {
        Mqtt::new(ProtocolVersion::V5, PREFIX, Naming::Device, self.payload_bytes)
    }

    fn load(&self, topics: u32, end: End) -> Load {
        let mut load = Shape { topics, ..Shape::FULL }.load(self.system.addresses(), Instant::now().into_std(), end);
        load.order.is_scattered = true;
        load
    }

    fn checked(&self, measured: Measured) -> Result<Measured, String> {
        match measured.record.failures() {
            0 => Ok(measured),
            _ => Err(self.failed(&measured.record.reasons())),
        }
    }

    fn failed(&self, error: &dyn std::fmt::Display) -> String {
        format!("{}: {error}", self.system.label)
    }
}

async fn receive(mut client: Client, filter: &str, mut count: u32) -> Result<(), ClientError> {
    client.subscribe(filter, QoS::AtMostOnce, Vec::new()).await?;
    while count > 0 {
        match client.next_packet()? {
            Some(Packet::Publish(_)) => count -= 1,
            Some(_) => return Err(ClientError::Unexpected),
            None => client.wait().await?,
        }
    }
    client.disconnect();
    Ok(())
}
