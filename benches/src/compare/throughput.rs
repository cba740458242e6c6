//! `compare write`, `put` and `get`: requests as fast as they are answered. Rate, latency and CPU time of each system.

use serde::Serialize;

use super::measurement::{Measurement, PAYLOAD_BYTES, Request, Shape, measure, median, notes};
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::Session;
use super::spread::Spread;
use super::system::Kind;
use super::text::{readable, table};
use super::topics::fill;

/// All measurements of one system.
#[derive(Debug, Serialize)]
struct Series {
    system: String,
    ratio: Spread,
    rounds: Vec<Measurement>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    load: Shape,
    payload_bytes: usize,
    seconds: f64,
    /// The system that `ratio` refers to.
    reference: String,
    systems: Vec<Series>,
}

/// Measures all systems in turns.
pub(super) async fn run(options: &Common, systems: &[Candidate], shape: Shape) -> Result<Report, String> {
    let session = Session::start(options, systems).await?;
    let systems = &session.systems;
    for system in systems.iter().filter(|_| shape.request == Request::Get) {
        fill(system, shape.topics).await?;
    }
    let rounds = alternate(
        systems.len(),
        options.rounds(),
        &session.interruption,
        async |index| {
            measure(
                &systems[index],
                systems[index].addresses_for(shape.request),
                &shape,
                options,
            )
            .await
        },
        |index, measured| format!("{} {}/s", systems[index].label, readable(measured.writes_per_s)),
    )
    .await?;
    let rates: Vec<Vec<f64>> = rounds
        .iter()
        .map(|rounds| rounds.iter().map(|round| round.writes_per_s).collect())
        .collect();
    let reference = session.reference(match shape.request {
        Request::Write => Kind::Mosquitto,
        Request::Put | Request::Get => Kind::Redis,
    });
    let series = systems
        .iter()
        .zip(rounds)
        .zip(&rates)
        .map(|((system, rounds), of_system)| Series {
            system: system.label.clone(),
            ratio: Spread::of_ratios(of_system, &rates[reference]),
            rounds,
        });
    Ok(Report {
        load: shape,
        payload_bytes: PAYLOAD_BYTES,
        seconds: options.seconds.as_secs_f64(),
        reference: systems[reference].label.clone(),
        systems: series.collect(),
    })
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(
            out,
            "{} connections x {} in flight, {} topics, {} bytes; medians of {} rounds of {} s\n",
            self.load.connections,
            self.load.inflight,
            readable(self.load.topics.into()),
            self.payload_bytes,
            self.systems.first().map_or(0, |series| series.rounds.len()),
            self.seconds,
        )?;
        let unit = if self.load.request == Request::Get {
            "read"
        } else {
            "write"
        };
        let header = [
            "",
            &format!("{unit}s/s"),
            &format!("/ {}", self.reference),
            "p50 ms",
            "p99 ms",
            &format!("CPU µs/{unit}"),
            "of each server",
            "generator",
        ];
        let measurements = self.systems.iter().flat_map(|series| {
            let rounds = series.rounds.iter();
            rounds.map(|round| (series.system.as_str(), round))
        });
        let table = table(header, self.systems.iter().map(Series::cells));
        write!(out, "{table}{}", notes(measurements))
    }
}

impl Series {
    fn cells(&self) -> [String; 8] {
        let median = |value: &dyn Fn(&Measurement) -> f64| readable(median(&self.rounds, value));
        let servers = self.rounds.first().map_or(0, |round| round.server_cpu_us.len());
        let each: Vec<String> = (0..servers)
            .map(|server| median(&|round| round.server_cpu_us[server]))
            .collect();
        let each = match each.split_first() {
            Some((leader, others)) if !others.is_empty() => format!("leader {leader}, others {}", others.join(" ")),
            _ => String::new(),
        };
        [
            self.system.clone(),
            median(&|round| round.writes_per_s),
            self.ratio.to_string(),
            median(&|round| round.p50_us as f64 / 1e3),
            median(&|round| round.p99_us as f64 / 1e3),
            median(&|round| round.server_cpu_us.iter().sum()),
            each,
            median(&|round| round.generator_cpu_us),
        ]
    }
}
