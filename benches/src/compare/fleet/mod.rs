//! `compare fleet`: thousands of devices with one message in flight each, with clean and with persistent sessions.
//!
//! Every measurement starts its system anew, so that no sessions, backlog or free memory of an earlier one remain.

pub(super) mod devices;
mod work;

use std::collections::BTreeSet;

use clap::ValueEnum;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;

use self::work::{Figures, Work};
use super::measurement::PAYLOAD_BYTES;
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::{Interruption, Session};
use super::spread::{Spread, median};
use super::system::Kind;
use super::text::{readable, table};

/// Files that a program needs beside the connections of the devices.
const SPARE_FILES: u64 = 1_000;

/// Arguments of `compare fleet`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct FleetOptions {
    /// Number of devices.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..=25_000))]
    devices: u32,
    /// Members of the shared subscription that receives the events.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    workers: u16,
    /// Kinds of work after `connect`, separated by commas [default: all].
    #[arg(long, value_delimiter = ',', value_enum)]
    work: Vec<Work>,
    /// Numbers of nodes, separated by commas. Each build of Banyan is measured with each of them.
    #[arg(long, value_delimiter = ',', default_value = "3", value_parser = clap::value_parser!(u8).range(1..=7))]
    nodes: Vec<u8>,
    /// Kinds of sessions, separated by commas.
    #[arg(long, value_delimiter = ',', value_enum, default_value = "clean,persistent")]
    sessions: Vec<Sessions>,
    /// All clients connect with TLS 1.3.
    #[arg(long)]
    tls: bool,
}

/// The sessions of all clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Sessions {
    Clean,
    Persistent,
}

impl FleetOptions {
    fn work(&self) -> BTreeSet<Work> {
        let chosen = match self.work.is_empty() {
            true => Work::value_variants(),
            false => &self.work,
        };
        chosen.iter().copied().chain([Work::Connect]).collect()
    }

    /// Each form in which `candidate` is measured.
    fn forms(&self, candidate: &Candidate) -> Vec<Candidate> {
        let usual = candidate.members;
        let counts = match candidate.kind {
            Kind::Banyan => self.nodes.clone(),
            _ => vec![usual],
        };
        let form = |members| Candidate {
            label: match members == usual {
                true => candidate.label.clone(),
                false => format!("{}-of-{members}", candidate.label),
            },
            members,
            has_tls: self.tls,
            ..candidate.clone()
        };
        counts.into_iter().map(form).collect()
    }
}

/// All rounds of one system with one kind of sessions.
#[derive(Debug, Serialize)]
struct Series {
    system: String,
    sessions: &'static str,
    /// Index of the series that it is compared with.
    reference: usize,
    rounds: Vec<Figures>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    devices: u32,
    workers: u16,
    tls: bool,
    series: Vec<Series>,
}

/// Measures all systems in turns.
pub(super) async fn run(common: &Common, systems: &[Candidate], options: &FleetOptions) -> Result<Report, String> {
    raise_open_files(options.devices)?;
    let mut systems: Vec<Candidate> = systems.iter().flat_map(|system| options.forms(system)).collect();
    // The speed of a shared machine changes within seconds, so builds of the same size are measured one after another.
    systems.sort_by_key(|system| std::cmp::Reverse(system.members));
    let is_persistent = |index: usize| options.sessions[index / systems.len()] == Sessions::Persistent;
    let measure = async |index: usize| {
        let session = Session::start(common, std::slice::from_ref(&systems[index % systems.len()])).await?;
        work::measure(&session.systems[0], is_persistent(index), options, common).await
    };
    let (interruption, count) = (Interruption::watch()?, options.sessions.len() * systems.len());
    let results = alternate(count, common.rounds(), &interruption, measure, |_, _| String::new()).await?;
    let reference = systems.iter().position(|system| system.kind == Kind::Mosquitto);
    let series = results.into_iter().enumerate().map(|(index, rounds)| Series {
        system: systems[index % systems.len()].label.clone(),
        sessions: if is_persistent(index) { "persistent" } else { "clean" },
        reference: index - index % systems.len() + reference.unwrap_or(0),
        rounds,
    });
    Ok(Report {
        devices: options.devices,
        workers: options.workers,
        tls: options.tls,
        series: series.collect(),
    })
}

/// Lets this program, and the servers that it starts, open enough files for so many `devices`.
pub(super) fn raise_open_files(devices: u32) -> Result<(), String> {
    let needed = u64::from(devices) + SPARE_FILES;
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Some(maximum) = maximum.filter(|maximum| *maximum < needed) {
        return Err(format!(
            "--devices: {needed} open files are needed, and the hard limit is {maximum}: raise it (ulimit -Hn), or use fewer devices"
        ));
    }
    let current = maximum.or(Some(needed));
    setrlimit(Resource::Nofile, Rlimit { current, maximum })
        .map_err(|error| format!("cannot raise the limit of open files: {error}"))
}

impl Series {
    /// Empty for work without workers.
    fn published(&self, work: Work) -> String {
        if self
            .rounds
            .iter()
            .all(|round| round.published_per_s.contains_key(&work))
        {
            self.median(|round| round.published_per_s[&work])
        } else {
            String::new()
        }
    }

    fn median(&self, value: impl Fn(&Figures) -> f64) -> String {
        readable(median(self.rounds.iter().map(value)))
    }
}

impl Report {
    /// The `value` of `series`, as a ratio to that of its reference.
    fn ratio(&self, series: &Series, value: impl Fn(&Figures) -> f64) -> String {
        let values = |series: &Series| series.rounds.iter().map(&value).collect::<Vec<_>>();
        Spread::of_ratios(&values(series), &values(&self.series[series.reference])).to_string()
    }
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Some(first) = self.series.first() else {
            return Ok(());
        };
        writeln!(
            out,
            "{} devices, {} workers, QoS 1, {PAYLOAD_BYTES} bytes{}; medians of {} rounds\n",
            readable(self.devices.into()),
            self.workers,
            if self.tls { ", TLS" } else { "" },
            first.rounds.len()
        )?;
        let reference = format!("/ {}", self.series[first.reference].system);
        let header = [
            "",
            "sessions",
            "system",
            "per second",
            &reference,
            "CPU µs each",
            &reference,
            "published/s",
        ];
        let works = first.rounds.iter().take(1).flat_map(|round| round.work.keys());
        let rows = works.flat_map(|work| {
            self.series.iter().map(move |series| {
                [
                    work.to_string(),
                    series.sessions.to_owned(),
                    series.system.clone(),
                    series.median(|round| round.work[work].per_s),
                    self.ratio(series, |round| round.work[work].per_s),
                    series.median(|round| round.work[work].cpu_us),
                    self.ratio(series, |round| round.work[work].cpu_us),
                    series.published(*work),
                ]
            })
        });
        writeln!(out, "{}\n", table(header, rows))?;
        let rows = self.series.iter().map(|series| {
            [
                series.system.clone(),
                series.sessions.to_owned(),
                series.median(|round| round.device_kib),
            ]
        });
        write!(out, "{}", table(["", "sessions", "KiB per device"], rows))
    }
}
