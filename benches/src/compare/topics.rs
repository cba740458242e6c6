//! `compare topics`: what the number of topics costs in writes per second and in memory.
//!
//! Each number of topics has a cluster of its own, so that all can be measured in turns.

use std::time::Instant;

use serde::Serialize;

use super::idle::wait_until_idle;
use super::measurement::{Measurement, Request, Shape, measure, notes};
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::Session;
use super::spread::{Spread, median};
use super::system::System;
use super::text::{readable, table};
use crate::connect::resident_kib;
use crate::load::{End, TopicOrder};
use crate::report::rounded;

/// Numbers of topics; the results of the others refer to the first.
const SIZES: [u32; 4] = [10_000, 100_000, 1_000_000, 10_000_000];

/// With fewer topics, the memory of buffers varies by more than the topics take.
const MEMORY_TOPICS_MIN: u32 = 1_000_000;

/// One of this many topics may be missing after a system was filled.
const MISSING_MAX: u64 = 100;

/// Arguments of `compare topics`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct TopicOptions {
    /// Highest number of topics: of 10000, 100000, 1000000 and 10000000, those up to this are measured.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..=10_000_000))]
    most: u32,
    /// Write the topics in no particular order, as devices do, instead of by name.
    #[arg(long)]
    scattered: bool,
}

/// A system with one number of topics.
#[derive(Debug, Serialize)]
struct Series {
    system: String,
    topics: u32,
    /// Writes per second in relation to the smallest number of topics.
    ratio: Spread,
    /// Resident memory of each server after the last round, the leader first.
    memory_bytes: Vec<u64>,
    /// What each topic beyond the next smaller number adds to this; empty below [`MEMORY_TOPICS_MIN`].
    memory_per_topic_bytes: Vec<f64>,
    rounds: Vec<Measurement>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    seconds: f64,
    scattered: bool,
    systems: Vec<Series>,
}

/// Starts a copy of each system per number of topics, fills them, and measures all in turns.
pub(super) async fn run(options: &Common, candidates: &[Candidate], topics: &TopicOptions) -> Result<Report, String> {
    let sizes: Vec<u32> = SIZES.into_iter().filter(|&size| size <= topics.most).collect();
    let copies: Vec<Candidate> = candidates
        .iter()
        .flat_map(|candidate| {
            sizes.iter().map(|size| Candidate {
                label: format!("{}-{size}", candidate.label),
                ..candidate.clone()
            })
        })
        .collect();
    let session = Session::start(options, &copies).await?;
    let size = |index: usize| sizes[index % sizes.len()];
    let mut interruption = session.interruption.clone();
    for (index, system) in session.systems.iter().enumerate() {
        tokio::select! {
            filled = fill(system, size(index)) => filled?,
            () = interruption.wait() => return Err("interrupted".to_owned()),
        }
    }
    // A round continues where the last one has ended: short rounds would otherwise all write the same few topics.
    let mut done = vec![0; copies.len()];
    let rounds = alternate(
        copies.len(),
        options.rounds(),
        &session.interruption,
        async |index| {
            let system = &session.systems[index];
            let shape = Shape {
                topics: size(index),
                order: TopicOrder {
                    done: done[index],
                    is_scattered: topics.scattered,
                },
                ..Shape::FULL
            };
            let measured = measure(system, system.addresses(), &shape, options).await?;
            done[index] += (measured.writes_per_s * (options.warmup + options.seconds).as_secs_f64()) as u64;
            Ok(measured)
        },
        |index, measured| format!("{} {}/s", copies[index].label, readable(measured.writes_per_s)),
    )
    .await?;
    let mut memory = Vec::new();
    for system in &session.systems {
        memory.push(memory_bytes(system).await?);
    }

    let rates = |index: usize| -> Vec<f64> { rounds[index].iter().map(|round| round.writes_per_s).collect() };
    let series = (0..copies.len()).map(|index| {
        let smallest = index - index % sizes.len();
        let smaller = index.saturating_sub(1).max(smallest);
        let added = f64::from(size(index) - size(smaller));
        let per_topic = memory[index]
            .iter()
            .zip(&memory[smaller])
            .filter(|_| size(index) >= MEMORY_TOPICS_MIN)
            .map(|(&bytes, &base)| rounded((bytes as f64 - base as f64) / added));
        Series {
            system: candidates[index / sizes.len()].label.clone(),
            topics: size(index),
            ratio: Spread::of_ratios(&rates(index), &rates(smallest)),
            memory_per_topic_bytes: per_topic.collect(),
            memory_bytes: memory[index].clone(),
            rounds: rounds[index].clone(),
        }
    });
    Ok(Report {
        seconds: options.seconds.as_secs_f64(),
        scattered: topics.scattered,
        systems: series.collect(),
    })
}

/// Writes every topic once. Writes that fail leave a topic without a value, which does not matter if they are few.
pub(super) async fn fill(system: &System, topics: u32) -> Result<(), String> {
    eprintln!("filling {}", system.label);
    let shape = Shape { topics, ..Shape::FULL };
    let load = shape.load(system.addresses(), Instant::now(), End::Count(topics.into()));
    let record = system.run(Request::Write, &load).await.record;
    wait_until_idle(system).await;
    if record.failures() == 0 {
        return Ok(());
    }
    let failed = format!(
        "{}: {} of {topics} writes or connections failed: {}",
        system.label,
        record.failures(),
        record.reasons()
    );
    if record.failures() > u64::from(topics) / MISSING_MAX {
        return Err(failed);
    }
    eprintln!("{failed}");
    Ok(())
}

async fn memory_bytes(system: &System) -> Result<Vec<u64>, String> {
    let members = system.leader_first().await.into_iter();
    members
        .map(|member| Ok(resident_kib(member.process.id())? * 1024))
        .collect()
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(
            out,
            "the load of `compare write` on more topics{}; medians of {} rounds of {} s\n",
            if self.scattered { ", scattered" } else { "" },
            self.systems.first().map_or(0, |series| series.rounds.len()),
            self.seconds
        )?;
        let header = [
            "",
            "topics",
            "writes/s",
            &format!("/ {} topics", readable(SIZES[0].into())),
            "MiB of each server",
            "bytes/topic",
        ];
        let joined = |numbers: &mut dyn Iterator<Item = f64>| numbers.map(readable).collect::<Vec<_>>().join(" ");
        let rows = self.systems.iter().map(|series| {
            [
                series.system.clone(),
                readable(series.topics.into()),
                readable(median(series.rounds.iter().map(|round| round.writes_per_s))),
                series.ratio.to_string(),
                joined(&mut series.memory_bytes.iter().map(|&bytes| (bytes >> 20) as f64)),
                joined(&mut series.memory_per_topic_bytes.iter().copied()),
            ]
        });
        let measurements = self.systems.iter().flat_map(|series| {
            let rounds = series.rounds.iter();
            rounds.map(|round| (series.system.as_str(), round))
        });
        write!(out, "{}{}", table(header, rows), notes(measurements))
    }
}
