//! `compare single`: the latency of one write at a time, beside what disk and network take by themselves.

use std::time::Duration;

use serde::Serialize;

use super::measurement::{Measurement, Shape, measure, notes};
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::Session;
use super::spread::{Spread, median};
use super::system::System;
use super::text::{readable, table};
use super::{bare, probe};

/// Duration of each probe.
const PROBE: Duration = Duration::from_millis(500);

/// One write in flight.
const SHAPE: Shape = Shape {
    connections: 1,
    inflight: 1,
    ..Shape::FULL
};

/// One measurement of one system, with the probes just before it.
#[derive(Debug, Serialize)]
struct Round {
    #[serde(flatten)]
    write: Measurement,
    sync_us: u64,
    round_trip_us: u64,
    /// Median latency in relation to a sync and two round trips: the least that a replicated, durable write takes.
    ratio: f64,
    /// Median latency of a [bare cluster](bare).
    bare_us: u64,
}

#[derive(Debug, Serialize)]
struct Series {
    system: String,
    ratio: Spread,
    /// Median latency in relation to that of a bare cluster.
    bare_ratio: Spread,
    rounds: Vec<Round>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    seconds: f64,
    systems: Vec<Series>,
}

/// Measures all systems in turns.
pub(super) async fn run(options: &Common, systems: &[Candidate]) -> Result<Report, String> {
    let session = Session::start(options, systems).await?;
    let systems = &session.systems;
    let rounds = alternate(
        systems.len(),
        options.rounds(),
        &session.interruption,
        async |index| measure_one(&systems[index], options).await,
        |index, round: &Round| {
            format!(
                "{} {} ms",
                systems[index].label,
                milliseconds(round.write.p50_us as f64)
            )
        },
    )
    .await?;
    let series = systems.iter().zip(rounds).map(|(system, rounds)| Series {
        system: system.label.clone(),
        ratio: Spread::of(rounds.iter().map(|round| round.ratio)),
        bare_ratio: Spread::of(
            rounds
                .iter()
                .map(|round| round.write.p50_us as f64 / round.bare_us.max(1) as f64),
        ),
        rounds,
    });
    Ok(Report {
        seconds: options.seconds.as_secs_f64(),
        systems: series.collect(),
    })
}

async fn measure_one(system: &System, options: &Common) -> Result<Round, String> {
    let leader = &system.members[system.leader().await.unwrap_or(0)];
    let sync_us = probe::sync_us(&leader.dir, PROBE)?;
    let round_trip_us = probe::round_trip_us(PROBE)?;
    let bare_us = bare::write_us(&leader.dir, PROBE)?;
    let write = measure(system, vec![leader.address.clone()], &SHAPE, options).await?;
    Ok(Round {
        ratio: write.p50_us as f64 / (sync_us + 2 * round_trip_us).max(1) as f64,
        write,
        sync_us,
        round_trip_us,
        bare_us,
    })
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let rounds = self.systems.first().map_or(0, |series| series.rounds.len());
        writeln!(
            out,
            "one write at a time, at the leader; medians of {rounds} rounds of {} s\n",
            self.seconds
        )?;
        let header = [
            "",
            "p50 ms",
            "p99 ms",
            "disk sync ms",
            "round trip ms",
            "p50 / (sync + 2 round trips)",
            "bare cluster ms",
            "p50 / bare cluster",
        ];
        let rows = self.systems.iter().map(|series| {
            let median =
                |value: fn(&Round) -> u64| milliseconds(median(series.rounds.iter().map(|round| value(round) as f64)));
            [
                series.system.clone(),
                median(|round| round.write.p50_us),
                median(|round| round.write.p99_us),
                median(|round| round.sync_us),
                median(|round| round.round_trip_us),
                series.ratio.to_string(),
                median(|round| round.bare_us),
                series.bare_ratio.to_string(),
            ]
        });
        let measurements = self.systems.iter().flat_map(|series| {
            let rounds = series.rounds.iter();
            rounds.map(|round| (series.system.as_str(), &round.write))
        });
        write!(out, "{}{}", table(header, rows), notes(measurements))
    }
}

fn milliseconds(us: f64) -> String {
    readable(us / 1e3)
}
