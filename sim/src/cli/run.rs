//! `run` and `replay`.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use super::progress::ProgressBar;
use super::summary::Summary;
use super::{RunOptions, parse_seeds};
use crate::apart::{self, SeedReport};
use crate::run::{self, Outcome, Pulse};
use crate::{report, trace};

/// Interval at which the progress of seeds is checked.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Number of checks without progress after which a seed counts as hung. There are many, because a process that was
/// stopped and continued is checked immediately and must not count as hung.
const LOOKS_MAX: u32 = 24;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// One seed
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Seeds `A..B`, B excluded
    #[arg(long, value_parser = parse_seeds)]
    seeds: Option<Range<u64>>,
    /// Number of concurrent seeds, each in a separate process
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
    /// Print the whole trace of the seed
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Print the result of the seed as one line of JSON, and nothing else
    #[arg(long, requires = "seed")]
    json: bool,
    /// Draw the timeline of the seed into this HTML file
    #[arg(long, value_name = "FILE", requires = "seed")]
    report: Option<PathBuf>,
    #[command(flatten)]
    options: RunOptions,
}

#[derive(Debug, clap::Args)]
pub(super) struct ReplayArguments {
    /// The seed
    seed: u64,
    /// Also print the DEBUG log of the nodes; this does not change the run
    #[arg(long)]
    verbose: bool,
    /// Draw the timeline into this HTML file
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    options: RunOptions,
}

/// Returns whether all promises were kept.
pub(super) fn run(arguments: &Arguments) -> Result<bool, String> {
    match (arguments.seed, &arguments.seeds) {
        (Some(seed), _) => one(seed, arguments),
        (None, Some(seeds)) => many(seeds, arguments),
        (None, None) => Err("give `--seed S` or `--seeds A..B`".to_owned()),
    }
}

/// Runs one seed in this process.
fn one(seed: u64, arguments: &Arguments) -> Result<bool, String> {
    let config = arguments.options.config(seed)?;
    trace::install(false);
    run::keep_panics();
    let mut summary = Summary::default();
    let pulse = Arc::default();
    watch(vec![Arc::clone(&pulse)]);
    let outcome = run::run(&config, &pulse);
    let report = SeedReport::of(&outcome);
    if arguments.trace {
        outcome.trace.iter().for_each(|line| println!("{line}"));
    }
    draw(arguments.report.as_ref(), &outcome, &arguments.options)?;
    if arguments.json {
        println!("{}", serde_json::to_string(&report).map_err(|error| error.to_string())?);
        return Ok(report.violation.is_none());
    }
    print_failure(&report, &arguments.options);
    summary.add(&report);
    print!("{summary}");
    Ok(summary.failures.is_empty())
}

/// Runs many seeds, each in a separate process.
fn many(seeds: &Range<u64>, arguments: &Arguments) -> Result<bool, String> {
    arguments.options.config(seeds.start)?;
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let turn = arguments.options.arguments();
    let next = AtomicU64::new(seeds.start);
    let stop = AtomicBool::new(false);
    let mut progress = ProgressBar::new(seeds.end.saturating_sub(seeds.start));
    let mut summary = Summary::default();
    let mut failed = Ok(());
    let (sender, reports) = mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..arguments.jobs.max(1) {
            let (sender, program, turn) = (sender.clone(), &program, &turn);
            let (next, stop) = (&next, &stop);
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end || sender.send(apart::run(program, seed, turn)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for report in reports {
            progress.clear();
            match report {
                Ok(report) => {
                    print_failure(&report, &arguments.options);
                    stop.fetch_or(report.violation.is_some() && !arguments.keep_going, Ordering::Relaxed);
                    summary.add(&report);
                }
                Err(error) => {
                    failed = Err(error);
                    stop.store(true, Ordering::Relaxed);
                }
            }
            progress.show(&summary);
        }
    });
    progress.clear();
    print!("{summary}");
    failed?;
    Ok(summary.failures.is_empty())
}

/// Ends the program when a seed makes no progress for long: one of its tasks runs without ever waiting.
#[expect(
    clippy::disallowed_methods,
    reason = "it watches the real time of threads, not a condition"
)]
fn watch(pulses: Vec<Arc<Pulse>>) {
    std::thread::spawn(move || {
        let mut before: Vec<_> = pulses.iter().map(|pulse| (pulse.read(), 0)).collect();
        loop {
            std::thread::sleep(LOOK_EVERY);
            for (pulse, (before, looks)) in pulses.iter().zip(&mut before) {
                let now = pulse.read();
                *looks = if now == *before && !pulse.is_idle() {
                    *looks + 1
                } else {
                    0
                };
                *before = now;
                if *looks >= LOOKS_MAX {
                    println!("seed {} hangs: one of its tasks runs without ever waiting", now.0);
                    std::process::exit(1);
                }
            }
        }
    });
}

/// Prints a broken promise, if there is one.
fn print_failure(report: &SeedReport, options: &RunOptions) {
    let Some(violation) = &report.violation else { return };
    println!("seed {} breaks a promise. {}", report.seed, violation.text);
    println!("  {}", report.plan);
    report.timeline.iter().for_each(|line| println!("  {line}"));
    println!("again: {}\n", options.command(report.seed));
}

/// Draws the run, if requested.
fn draw(path: Option<&PathBuf>, outcome: &Outcome, options: &RunOptions) -> Result<(), String> {
    let Some(path) = path else { return Ok(()) };
    let drawn = report::write(path, outcome, &options.command(outcome.seed));
    drawn.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    eprintln!("the timeline is in {}", path.display());
    Ok(())
}

pub(super) fn replay(arguments: &ReplayArguments) -> Result<bool, String> {
    let _scattered = super::meta::scatter();
    run::keep_panics();
    trace::install(arguments.verbose);
    let pulse = Arc::default();
    watch(vec![Arc::clone(&pulse)]);
    let outcome = run::run(&arguments.options.config(arguments.seed)?, &pulse);
    outcome.trace.iter().for_each(|line| println!("{line}"));
    draw(arguments.report.as_ref(), &outcome, &arguments.options)?;
    Ok(outcome.violation.is_none())
}
