//! One trial: devices report at a fixed rate, while a few reconnect, a back end sends commands and reads the view.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::time::sleep;

use super::search::Length;
use super::stack::Stack;
use crate::compare::cpu::MachineTime;
use crate::compare::fleet::devices::publish_all;
use crate::compare::idle::wait_until_idle;
use crate::noise::scramble;
use crate::report::rounded;

/// The limit of the p99 of reports.
const LATENCY_MAX: Duration = Duration::from_millis(100);
/// The view and the workers must never be further behind.
const BEHIND_MAX: Duration = Duration::from_secs(1);
/// A trial ends when the reports of this time are not acknowledged.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(3);
/// In the last third of a long trial, memory and disk may exceed their earlier maximum by this factor.
const GROWTH_MAX: f64 = 1.2;
const USAGE_SAMPLES: u32 = 30;

/// The reports of this time leave together.
const TICK: Duration = Duration::from_millis(1);
/// At this interval, the view is read, a device reconnects, and some get a command.
const SIDE_INTERVAL: Duration = Duration::from_millis(200);
const COMMANDS_AT_ONCE: u64 = 20;
/// Clients that have done nothing for this long have finished.
const SETTLED_AFTER: Duration = Duration::from_millis(500);

/// The figures of a trial that has passed.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Passed {
    pub(super) reports_per_s: f64,
    pub(super) p99_ms: f64,
    /// The most for the view or the workers.
    pub(super) behind_ms: f64,
    pub(super) live_queries: usize,
    /// The most of all servers together.
    pub(super) memory_mib: f64,
    pub(super) disk_mib: f64,
    /// Their files in the cache of the system, at the end.
    pub(super) page_cache_mib: f64,
    /// The part of all processors, 0 to 1, that the host of a virtual machine has taken away.
    pub(super) stolen_cpu: f64,
}

/// Waits until the work of earlier reports is done.
async fn settle(stack: &Stack<'_>) -> Result<(), String> {
    let progress = || {
        let tally = stack.clients.tally.borrow();
        (tally.record.acknowledged, tally.worked)
    };
    let mut before = None;
    while before.replace(progress()) != Some(progress()) {
        sleep(SETTLED_AFTER).await;
    }
    stack.wait_for_views().await?;
    wait_until_idle(stack.system).await;
    Ok(())
}

/// Runs a trial, which ends as soon as it cannot pass any more. The inner error says why it has not.
pub(super) async fn run(
    stack: &Stack<'_>,
    rate: f64,
    duration: Duration,
    length: Length,
) -> Result<Result<Passed, String>, String> {
    settle(stack).await?;
    let mut back_end = stack
        .clients
        .back_end("commands")
        .await
        .map_err(|error| error.to_string())?;
    stack.clients.restart();
    let mut trial = Trial {
        stack,
        rate,
        duration,
        began: Instant::now(),
        sent: 0,
        usage: Vec::new(),
    };
    let (machine_before, behind, view_asked) = (MachineTime::now(), Cell::new(Duration::ZERO), Cell::new(None));
    let reading = async {
        for turn in 0.. {
            view_asked.set(Some(Instant::now()));
            stack.read_view(turn).await?;
            view_asked.set(None);
            sleep(SIDE_INTERVAL).await;
        }
        Ok(())
    };
    let commanding = async {
        for turn in 0.. {
            let device = |number| scramble(turn * COMMANDS_AT_ONCE + number) as usize;
            stack.clients.reconnect(device(0));
            let commands = (0..COMMANDS_AT_ONCE).map(|number| stack.clients.command(device(number)));
            publish_all(&mut back_end, commands)
                .await
                .map_err(|error| format!("commands: {error}"))?;
            sleep(SIDE_INTERVAL).await;
        }
        Ok(())
    };
    let reporting = async {
        while trial.began.elapsed() < duration {
            let view = view_asked
                .get()
                .map(|asked: Instant| asked.elapsed())
                .unwrap_or_default();
            behind.set(behind.get().max(trial.step(view)?));
            sleep(TICK).await;
        }
        Ok(())
    };
    let ended: Result<(), String> = tokio::select! {
        ended = reporting => ended,
        ended = reading => ended,
        ended = commanding => ended,
    };
    // A report that is not acknowledged after this is late.
    sleep(LATENCY_MAX).await;
    Ok(ended.and_then(|()| trial.verdict(length)).map(|passed| Passed {
        behind_ms: rounded(behind.get().as_secs_f64() * 1e3),
        stolen_cpu: rounded(MachineTime::now().stolen_since(machine_before)),
        ..passed
    }))
}

struct Trial<'a> {
    stack: &'a Stack<'a>,
    rate: f64,
    duration: Duration,
    began: Instant,
    sent: u64,
    /// Samples of memory and disk.
    usage: Vec<[u64; 2]>,
}

impl Trial<'_> {
    /// Sends the reports that are due, and checks the limits. Returns how far the `view` or the workers are behind.
    fn step(&mut self, view: Duration) -> Result<Duration, String> {
        let time_of = |count: u64| Duration::from_secs_f64(count as f64 / self.rate);
        let elapsed = self.began.elapsed().min(self.duration);
        while time_of(self.sent) < elapsed {
            self.stack.clients.report(self.began + time_of(self.sent));
            self.sent += 1;
        }
        if elapsed >= self.duration * self.usage.len() as u32 / USAGE_SAMPLES {
            self.usage.push(self.stack.usage());
            self.check_latency(0)?;
        }
        let tally = self.stack.clients.tally.borrow();
        let workers = time_of(tally.record.acknowledged.saturating_sub(tally.worked));
        let reports = time_of(self.sent.saturating_sub(tally.record.acknowledged));
        if tally.record.failures() > 0 {
            Err(tally.record.reasons())
        } else if reports >= UNACKNOWLEDGED_MAX {
            Err("the acknowledgements fell behind".to_owned())
        } else if view.max(workers) >= BEHIND_MAX {
            Err(format!(
                "the {} fell behind",
                if view > workers { "view" } else { "workers" }
            ))
        } else {
            Ok(view.max(workers))
        }
    }

    /// Fails if more than one in a hundred reports of the whole trial were late, or are `missing`.
    fn check_latency(&self, missing: u64) -> Result<(), String> {
        let latency_us = &self.stack.clients.tally.borrow().record.latency_us;
        let late = latency_us.count_between(LATENCY_MAX.as_micros() as u64, u64::MAX) + missing;
        match late as f64 > self.rate * self.duration.as_secs_f64() / 100.0 {
            true => Err(format!("p99 above {} ms", LATENCY_MAX.as_millis())),
            false => Ok(()),
        }
    }

    fn verdict(&self, length: Length) -> Result<Passed, String> {
        let tally = self.stack.clients.tally.borrow();
        self.check_latency(self.sent.saturating_sub(tally.record.acknowledged))?;
        let (earlier, last) = self.usage.split_at(self.usage.len() * 2 / 3);
        let most_mib =
            |samples: &[[u64; 2]], at: usize| samples.iter().map(|sample| sample[at] >> 20).max().unwrap_or(0) as f64;
        for (at, name) in ["memory", "disk"]
            .into_iter()
            .enumerate()
            .filter(|_| length == Length::Long)
        {
            let (from, to) = (most_mib(earlier, at), most_mib(last, at));
            if to > from * GROWTH_MAX {
                return Err(format!("{name} grew from {from} to {to} MiB"));
            }
        }
        Ok(Passed {
            reports_per_s: self.rate.round(),
            p99_ms: tally.record.latency_us.value_at_quantile(0.99) as f64 / 1e3,
            live_queries: self.stack.live_query_count(),
            memory_mib: most_mib(&self.usage, 0),
            disk_mib: most_mib(&self.usage, 1),
            page_cache_mib: (self.stack.page_cache_bytes() >> 20) as f64,
            ..Passed::default()
        })
    }
}
