//! `compare deployment`: the highest rate of reports that lasts with everything switched on.
//!
//! Devices with users, rules and persistent sessions report to topics that have a full history and a view. Workers receive every report,
//! and live queries follow some sites. The peer is what a user would build instead: Mosquitto, and workers that write to PostgreSQL in
//! batches.
//!
//! | module | responsibility |
//! |---|---|
//! | `stack` | sets a system up |
//! | `postgres` | the database of the peer |
//! | `clients` | devices, workers and the back end |
//! | `trial` | one rate, and the limits that it must keep |
//! | `search` | the next rate to try |

mod clients;
mod postgres;
mod search;
mod stack;
mod trial;

use std::time::Duration;

use serde::Serialize;

use self::search::Length;
use self::stack::Stack;
use self::trial::Passed;
use super::features::{DOCUMENT_BYTES, Sizes};
use super::fleet::raise_open_files;
use super::options::{Candidate, Common, parse_seconds};
use super::rounds::alternate;
use super::session::{Interruption, Session};
use super::spread::{Spread, median};
use super::system::Kind;
use super::text::{readable, table};

/// Arguments of `compare deployment`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct DeploymentOptions {
    #[command(flatten)]
    sizes: Sizes,
    /// Number of devices, which share the topics.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..=25_000))]
    devices: u32,
    /// Number of Banyan's nodes. The peer always has one copy of its data.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=7))]
    nodes: u8,
    /// Seconds for which the result must last. The trials before it take --seconds each.
    #[arg(long, default_value = "300", value_parser = parse_seconds)]
    lasting: Duration,
    /// Highest rate to try, reports per second.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100..))]
    rate_max: u32,
}

#[derive(Debug, Serialize)]
struct Series {
    system: String,
    /// All zeros for a round in which no rate has lasted.
    rounds: Vec<Passed>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    sizes: Sizes,
    devices: u32,
    nodes: u8,
    lasting_s: f64,
    series: Vec<Series>,
}

/// Measures all systems in turns, each from a new start.
pub(super) async fn run(common: &Common, systems: &[Candidate], options: &DeploymentOptions) -> Result<Report, String> {
    raise_open_files(options.devices)?;
    let mut systems = systems.to_vec();
    for system in &mut systems {
        match system.kind {
            Kind::Banyan => system.members = options.nodes,
            _ => system.label += "+postgresql",
        }
    }
    if postgres::programs().is_none() && systems.pop_if(|system| system.kind != Kind::Banyan).is_some() {
        eprintln!("the peer is skipped: `initdb` is not installed (Debian package postgresql)");
    }
    let measure = async |index: usize| {
        let measured = measure(common, &systems[index], options).await;
        measured.map_err(|error| format!("{}: {error}", systems[index].label))
    };
    let interruption = Interruption::watch()?;
    let rounds = alternate(systems.len(), common.rounds(), &interruption, measure, |_, _| {
        String::new()
    })
    .await?;
    let series = systems.into_iter().zip(rounds).map(|(system, rounds)| Series {
        system: system.label,
        rounds,
    });
    Ok(Report {
        sizes: options.sizes,
        devices: options.devices,
        nodes: options.nodes,
        lasting_s: options.lasting.as_secs_f64(),
        series: series.collect(),
    })
}

async fn measure(common: &Common, system: &Candidate, options: &DeploymentOptions) -> Result<Passed, String> {
    let mut session = Session::start(common, std::slice::from_ref(system)).await?;
    let stack = Stack::start(&mut session.systems[0], options, &common.data_dir).await?;
    let trial = async |rate, length| {
        let duration = match length {
            Length::Short => common.seconds,
            Length::Long => options.lasting,
        };
        let verdict = trial::run(&stack, rate, duration, length).await?;
        let result = verdict.as_ref().map_or_else(String::clone, |passed| {
            format!("passed, p99 {} ms", readable(passed.p99_ms))
        });
        eprintln!(
            "{}: {}/s for {} s: {result}",
            system.label,
            readable(rate),
            duration.as_secs_f64()
        );
        Ok(verdict.ok())
    };
    Ok(search::highest(options.rate_max.into(), trial)
        .await?
        .unwrap_or_default())
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Some((first, last)) = self.series.first().zip(self.series.last()) else {
            return Ok(());
        };
        writeln!(
            out,
            "{} devices, {} topics, {DOCUMENT_BYTES} bytes, a history of {} changes, Banyan's nodes: {}; the highest rate that lasts {} s; \
             medians of {} rounds\n",
            readable(self.devices.into()),
            readable(self.sizes.topics.into()),
            readable(self.sizes.history.into()),
            self.nodes,
            self.lasting_s,
            first.rounds.len()
        )?;
        let header = [
            "",
            "reports/s",
            &format!("/ {}", first.system),
            &format!("/ {}", last.system),
            "p99 ms",
            "most behind, ms",
            "live queries",
            "memory MiB",
            "page cache MiB",
            "disk MiB",
            "stolen CPU, %",
        ];
        let rates = |series: &Series| Vec::from_iter(series.rounds.iter().map(|round| round.reports_per_s));
        let rows = self.series.iter().map(|series| {
            let median = |value: fn(&Passed) -> f64| readable(median(series.rounds.iter().map(value)));
            let ratio = |to| Spread::of_ratios(&rates(series), &rates(to)).to_string();
            [
                series.system.clone(),
                median(|round| round.reports_per_s),
                ratio(first),
                ratio(last),
                median(|round| round.p99_ms),
                median(|round| round.behind_ms),
                median(|round| round.live_queries as f64),
                median(|round| round.memory_mib),
                median(|round| round.page_cache_mib),
                median(|round| round.disk_mib),
                median(|round| round.stolen_cpu * 100.0),
            ]
        });
        write!(out, "{}", table(header, rows))
    }
}
