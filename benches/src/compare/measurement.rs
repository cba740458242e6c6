//! One measurement of one system: rate, latency, and the CPU time of every process.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::time::sleep_until;

use super::cpu::{CpuMeter, MachineTime};
use super::idle::wait_until_idle;
use super::options::Common;
use super::system::System;
use crate::load::{End, Load, TopicOrder};
use crate::report::rounded;

/// The payload of each write, unless a work measures something else.
pub(super) const PAYLOAD_BYTES: usize = 128;

/// Time without any acknowledgement after which a connection is closed.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Interval of checking that this program runs, and the longest pause in a valid measurement.
const TICK: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// Number of attempts at a measurement without such a pause.
const ATTEMPTS_MAX: u32 = 5;

/// Part of all processors that other programs may use without a note. The idle systems take a few percent.
const OTHERS_CPU_NOTED: f64 = 0.15;

/// What a load asks of a system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Request {
    /// A write; to Banyan over MQTT.
    Write,
    /// A write; to Banyan over HTTP.
    Put,
    /// A read; from Banyan over HTTP.
    Get,
}

/// The shape of a load.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Shape {
    pub(super) request: Request,
    pub(super) connections: u32,
    /// Writes in flight per connection.
    pub(super) inflight: u16,
    pub(super) topics: u32,
    #[serde(skip)]
    pub(super) order: TopicOrder,
    /// Writes per second; `None`: as many as are acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rate: Option<u32>,
}

impl Shape {
    /// The usual load: enough in flight to keep a cluster busy.
    pub(super) const FULL: Self = Self {
        request: Request::Write,
        connections: 8,
        inflight: 16,
        topics: 10_000,
        order: TopicOrder::ASCENDING,
        rate: None,
    };

    /// The load of HTTP clients, which wait for each answer.
    pub(super) const fn of_http(request: Request) -> Self {
        Self {
            request,
            connections: 128,
            inflight: 1,
            ..Self::FULL
        }
    }

    /// This load on `addresses`, from `begin` to `end`.
    pub(super) fn load(&self, addresses: Vec<String>, begin: Instant, end: End) -> Load {
        Load {
            addresses,
            connections: self.connections,
            inflight: self.inflight,
            topics: self.topics,
            order: self.order,
            rate: self.rate,
            begin,
            end,
            stall_timeout: STALL_TIMEOUT,
        }
    }
}

/// The result. CPU times are per write, µs.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Measurement {
    pub(super) writes_per_s: f64,
    pub(super) p50_us: u64,
    pub(super) p99_us: u64,
    /// Of each server, the leader first.
    pub(super) server_cpu_us: Vec<f64>,
    pub(super) generator_cpu_us: f64,
    /// Part of all processors that other programs used, 0 to 1.
    pub(super) others_cpu: f64,
    /// Writes that were refused or not acknowledged, and failed connections.
    pub(super) failures: u64,
}

/// Puts a load of `shape` on `addresses`, which belong to `system`. Repeats the measurement if this program was stopped
/// meanwhile: by a signal, by a suspended machine, or because it got no CPU.
pub(super) async fn measure(
    system: &System,
    addresses: Vec<String>,
    shape: &Shape,
    options: &Common,
) -> Result<Measurement, String> {
    let mut attempts = 0;
    loop {
        let mut pause = Duration::ZERO;
        let result = attempt(system, addresses.clone(), shape, options, &mut pause).await;
        wait_until_idle(system).await;
        attempts += 1;
        if pause < PAUSE_MAX || attempts == ATTEMPTS_MAX {
            return result;
        }
        eprintln!(
            "measuring {} again: nothing ran for {:.1} s",
            system.label,
            pause.as_secs_f64()
        );
    }
}

/// Measures once. `pause` is set to the longest time for which this program did not run.
async fn attempt(
    system: &System,
    addresses: Vec<String>,
    shape: &Shape,
    options: &Common,
    pause: &mut Duration,
) -> Result<Measurement, String> {
    // What the previous system has written must not compete for the disk.
    rustix::fs::sync();
    let members = system.leader_first().await;
    let begin = Instant::now() + options.warmup;
    let load = shape.load(addresses, begin, End::After(options.seconds));
    let processes = members.iter().map(|member| member.process.id());
    let mut meters: Vec<CpuMeter> = processes.chain([std::process::id()]).map(CpuMeter::new).collect();
    let cpu_times = async {
        let mut read = || {
            (
                MachineTime::now(),
                meters.iter_mut().map(CpuMeter::read).collect::<Vec<_>>(),
            )
        };
        sleep_until(begin.into()).await;
        let (machine_before, before) = read();
        let (mut last, end) = (begin, begin + options.seconds);
        while last < end {
            sleep_until((last + TICK).min(end).into()).await;
            let now = Instant::now();
            *pause = (*pause).max(now - last);
            last = now;
        }
        let (machine_after, after) = read();
        let times = after
            .iter()
            .zip(before)
            .map(|(after, before)| after.saturating_sub(before));
        let times: Vec<Duration> = times.collect();
        let others = machine_after.others_since(machine_before, times.iter().sum());
        (times, others)
    };
    let (measured, (cpu_times, others_cpu)) = tokio::join!(system.run(shape.request, &load), cpu_times);
    let record = &measured.record;
    let writes = record.acknowledged_in_time;
    if writes == 0 {
        return Err(format!("{} acknowledged no write: {}", system.label, record.reasons()));
    }
    let mut cpu_us: Vec<f64> = cpu_times
        .iter()
        .map(|time| rounded(time.as_secs_f64() * 1e6 / writes as f64))
        .collect();
    let generator_cpu_us = cpu_us.pop().unwrap_or_default();
    Ok(Measurement {
        writes_per_s: rounded(writes as f64 / measured.duration.as_secs_f64()),
        p50_us: record.latency_us.value_at_quantile(0.5),
        p99_us: record.latency_us.value_at_quantile(0.99),
        server_cpu_us: cpu_us,
        generator_cpu_us,
        others_cpu: rounded(others_cpu),
        failures: record.failures(),
    })
}

/// Lines below a table about what makes `measurements`, each with the name of its system, less reliable.
pub(super) fn notes<'a>(measurements: impl IntoIterator<Item = (&'a str, &'a Measurement)>) -> String {
    let mut failures: BTreeMap<&str, u64> = BTreeMap::new();
    let mut others_cpu = Vec::new();
    for (system, measurement) in measurements {
        *failures.entry(system).or_default() += measurement.failures;
        others_cpu.push(measurement.others_cpu);
    }
    let mut notes = String::new();
    for (system, count) in failures.into_iter().filter(|(_, count)| *count > 0) {
        notes += &format!("\n{system}: {count} writes or connections failed");
    }
    let others_cpu = super::spread::median(others_cpu);
    if others_cpu > OTHERS_CPU_NOTED {
        notes += &format!(
            "\nother programs used {:.0} % of the CPU: end them for reliable results",
            others_cpu * 100.0
        );
    }
    notes
}

/// The median of one value of several measurements.
pub(super) fn median(rounds: &[Measurement], value: impl Fn(&Measurement) -> f64) -> f64 {
    super::spread::median(rounds.iter().map(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_failures_and_busy_machine() {
        let measurement = |others_cpu, failures| Measurement {
            writes_per_s: 1.0,
            p50_us: 1,
            p99_us: 1,
            server_cpu_us: Vec::new(),
            generator_cpu_us: 1.0,
            others_cpu,
            failures,
        };
        assert_eq!(notes([("a", &measurement(0.1, 0))]), "");
        let text = notes([
            ("a", &measurement(0.5, 2)),
            ("b", &measurement(0.4, 0)),
            ("a", &measurement(0.1, 1)),
        ]);
        assert!(text.contains("a: 3 writes") && !text.contains("b:"), "{text}");
        assert!(text.contains("used 40 % of the CPU"), "{text}");
    }
}
