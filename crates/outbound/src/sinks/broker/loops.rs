//! Finds loops whose messages lose their marks, as they do in a bridge of MQTT 3.1.1 or a flow of Node-RED.
//!
//! A payload that keeps coming back soon after it was sent looks like that of a device that repeats itself. So the sink tries it out:
//! it pauses three times, each time longer. A device goes on during a pause. A loop stands still, and returns the payload right after.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::Item;
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh3::xxh3_64;

/// The number of batches with one payload after which it is tried.
const ROUNDS_MIN: u32 = 40;
/// The longest time between two of them. Devices that send once a second cause no pause.
const ROUND_TIME_MAX: Duration = Duration::from_millis(750);
/// The shortest time that a message gets for one round.
const ROUND_TIME_MIN: Duration = Duration::from_millis(150);
const PAUSES: u32 = 3;
/// Time from a trial that has found a device until the next.
const TRIAL_INTERVAL: Duration = Duration::from_secs(30);
/// The most payloads that are watched.
const SERIES_MAX: usize = 4_096;
/// Interval at which the time of a loop is renewed, microseconds.
const NOTE_INTERVAL_US: u64 = 10_000_000;

/// The recent batches with one payload.
struct Series {
    rounds: u32,
    first_at: Instant,
    last_at: Instant,
    /// The last revision with the payload. A batch that is sent again is no round.
    revision: u64,
    /// `None` until it was tried.
    is_loop: Option<bool>,
}

struct Trial {
    payload: u64,
    round_time: Duration,
    pauses: u32,
    /// The revisions between which no message of a loop can have arrived.
    quiet: (u64, u64),
    returns_by: Instant,
}

/// The payloads of one sink.
#[derive(Default)]
pub(in crate::sinks) struct LoopWatch {
    series: BTreeMap<u64, Series>,
    trial: Option<Trial>,
    next_trial_at: Option<Instant>,
    /// The log time at which a loop was last seen, microseconds.
    pub(in crate::sinks) found_at_us: Option<u64>,
}

impl LoopWatch {
    /// Records that a loop exists at `now_us`.
    pub(super) fn note(&mut self, now_us: u64) {
        if self
            .found_at_us
            .is_none_or(|at_us| now_us.abs_diff(at_us) >= NOTE_INTERVAL_US)
        {
            self.found_at_us = Some(now_us);
        }
    }

    /// Examines the next batch, and pauses if a trial needs that.
    pub(super) async fn watch(&mut self, node: &NodeHandle, items: &[Item]) {
        let now = Instant::now();
        let messages = Vec::from_iter(items.iter().filter_map(|item| {
            let (message, key) = item.message().zip(item.key)?;
            (key.revision > key.pass).then(|| (xxh3_64(message.payload()), key.revision))
        }));
        let suspect = self.count(&messages, now);
        let trial = match self.trial.take() {
            Some(trial) => self.judge(trial, &messages, now),
            None => suspect.filter(|_| self.next_trial_at.is_none_or(|at| now >= at)),
        };
        if let Some(mut trial) = trial {
            trial.pauses += 1;
            sleep(trial.round_time).await;
            let revision = node.snapshot().revision;
            sleep(trial.round_time * 2 * trial.pauses).await;
            trial.quiet = (revision, node.snapshot().revision);
            trial.returns_by = Instant::now() + trial.round_time * 2;
            self.series
                .values_mut()
                .for_each(|series| series.last_at = Instant::now());
            self.trial = Some(trial);
        }
        let is_looping = |(payload, _): &(u64, u64)| {
            self.series
                .get(payload)
                .is_some_and(|series| series.is_loop == Some(true))
        };
        if messages.iter().any(is_looping) {
            self.note(node.log_time_us());
        }
    }

    /// Counts one round for each payload, and returns the trial of one that needs it.
    fn count(&mut self, messages: &[(u64, u64)], now: Instant) -> Option<Trial> {
        // Only payloads that have recurred stay when many different ones pass.
        let is_full = self.series.len() >= SERIES_MAX;
        self.series
            .retain(|_, series| now - series.last_at <= ROUND_TIME_MAX && (!is_full || series.rounds > 1));
        let mut suspect = None;
        for (payload, revision) in BTreeMap::from_iter(messages.iter().copied()) {
            if self.series.len() >= SERIES_MAX && !self.series.contains_key(&payload) {
                continue;
            }
            let series = self.series.entry(payload).or_insert(Series {
                rounds: 0,
                first_at: now,
                last_at: now,
                revision: 0,
                is_loop: None,
            });
            series.rounds = series.rounds.saturating_add((revision > series.revision).into());
            (series.last_at, series.revision) = (now, revision);
            if series.rounds >= ROUNDS_MIN && series.is_loop.is_none() {
                suspect = Some(Trial {
                    payload,
                    round_time: ((now - series.first_at) * 2 / series.rounds).clamp(ROUND_TIME_MIN, ROUND_TIME_MAX),
                    pauses: 0,
                    quiet: (0, 0),
                    returns_by: now,
                });
            }
        }
        suspect
    }

    /// Returns `trial` if it needs its next pause.
    fn judge(&mut self, trial: Trial, messages: &[(u64, u64)], now: Instant) -> Option<Trial> {
        let (payload, (after, through)) = (trial.payload, trial.quiet);
        let mut revisions = messages.iter().filter(|(other, _)| *other == payload);
        let is_loop = match revisions.find(|(_, revision)| *revision > after) {
            Some((_, revision)) if *revision <= through => false,
            _ if now > trial.returns_by => {
                self.series.remove(&payload);
                return None;
            }
            Some(_) if trial.pauses < PAUSES => return Some(trial),
            Some(_) => true,
            None => {
                self.trial = Some(trial);
                return None;
            }
        };
        self.next_trial_at = Some(now + TRIAL_INTERVAL);
        self.series
            .entry(payload)
            .and_modify(|series| series.is_loop = Some(is_loop));
        None
    }
}
