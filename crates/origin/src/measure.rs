//! Latencies and results of commands. Commands that are answered as one batch are counted together.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_core::command::{Operation, Proposer};
use banyan_core::state::Outcome;
use banyan_runtime::metrics::{Histogram, LocalHistogram, Recorded};
use banyan_runtime::trace::{Reasons, SpanContext, Telemetry};
use banyan_security::Access;
use tokio::time::Instant;

use crate::completion::{Completion, ProposeError, Reply};

/// The source of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandSource {
    /// A publishing MQTT client.
    Mqtt,
    /// A writing HTTP client.
    Http,
    /// A session: connect, subscribe, progress of delivery.
    Session,
}

impl CommandSource {
    /// All sources.
    pub const ALL: [Self; 3] = [Self::Mqtt, Self::Http, Self::Session];

    /// The label in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Mqtt => "mqtt",
            Self::Http => "http",
            Self::Session => "session",
        }
    }

    /// The source of `operation`, whose result goes to `completion`.
    fn of(operation: &Operation, completion: &Completion) -> Self {
        match operation.kind().proposer() {
            Proposer::Node | Proposer::Connection => Self::Session,
            Proposer::Publisher | Proposer::Client | Proposer::Operator => match completion.is_for_connection() {
                true => Self::Mqtt,
                false => Self::Http,
            },
        }
    }
}

/// The result of a command, for metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandResult {
    /// It took effect.
    Applied,
    /// The topic already had a newer or the same timestamp.
    Superseded,
    /// Refused: the condition failed, the timestamp was invalid, or there was nothing to delete.
    Refused,
    /// Refused: too few nodes have free disk space.
    Full,
    /// It had no effect: no leader accepted it in time.
    Unavailable,
    /// The client was notified that the outcome is unknown.
    Unknown,
}

impl CommandResult {
    /// All results.
    pub const ALL: [Self; 6] = [
        Self::Applied,
        Self::Superseded,
        Self::Refused,
        Self::Full,
        Self::Unavailable,
        Self::Unknown,
    ];

    /// The label in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Superseded => "superseded",
            Self::Refused => "refused",
            Self::Full => "full",
            Self::Unavailable => "unavailable",
            Self::Unknown => "unknown",
        }
    }

    fn of(reply: &Reply) -> Self {
        match reply {
            Ok(Outcome::Superseded { .. } | Outcome::Unchanged { .. }) => Self::Superseded,
            Ok(
                Outcome::ConditionFailed { .. }
                | Outcome::TimestampAhead { .. }
                | Outcome::NotFound
                | Outcome::SecurityRefused(_)
                | Outcome::NotOwner
                | Outcome::TooManySessions { .. }
                | Outcome::Aborted { .. }
                | Outcome::TooCostly
                | Outcome::Deferred
                | Outcome::KeyReused
                | Outcome::NumberReused
                | Outcome::NumberOvertaken
                | Outcome::TooManyKeys
                | Outcome::TooMany(_)
                | Outcome::OverQuota(_)
                | Outcome::HistoryRefused(_)
                | Outcome::Retried { .. }
                | Outcome::SyncRefused(_)
                | Outcome::Fenced
                | Outcome::TooLate,
            )
            | Err(ProposeError::Refused(_)) => Self::Refused,
            Ok(_) => Self::Applied,
            Err(ProposeError::Full(_)) => Self::Full,
            Err(ProposeError::Unavailable(_)) => Self::Unavailable,
            Err(ProposeError::Unknown(_)) => Self::Unknown,
        }
    }
}

/// Counters of an origin since its start.
#[derive(Debug, Default)]
pub struct WriteCounts {
    times: [Histogram; CommandSource::ALL.len()],
    results: [[AtomicU64; CommandResult::ALL.len()]; CommandSource::ALL.len()],
    batches: AtomicU64,
    waiting: AtomicU64,
}

impl WriteCounts {
    /// Latency from receipt to result, for commands with an outcome.
    #[must_use]
    pub fn times(&self, source: CommandSource) -> &Histogram {
        &self.times[source as usize]
    }

    /// Number of commands of `source` with this result.
    #[must_use]
    pub fn count(&self, source: CommandSource, result: CommandResult) -> u64 {
        self.results[source as usize][result as usize].load(Ordering::Relaxed)
    }

    /// Latency from receipt to result, for writes of clients.
    #[must_use]
    pub fn client_times(&self) -> Recorded {
        self.times(CommandSource::Mqtt)
            .read()
            .and(&self.times(CommandSource::Http).read())
    }

    /// Number of client commands that got a result.
    #[must_use]
    pub fn answered(&self) -> u64 {
        let of = |source| {
            CommandResult::ALL
                .into_iter()
                .map(move |result| self.count(source, result))
        };
        of(CommandSource::Mqtt).chain(of(CommandSource::Http)).sum()
    }

    /// Number of batches of this node that were applied.
    #[must_use]
    pub fn batches(&self) -> u64 {
        self.batches.load(Ordering::Relaxed)
    }

    /// Number of commands that were waiting for their result at the last update.
    #[must_use]
    pub fn waiting(&self) -> u64 {
        self.waiting.load(Ordering::Relaxed)
    }

    pub(crate) fn set_waiting(&self, count: usize) {
        self.waiting.store(count as u64, Ordering::Relaxed);
    }

    /// Reports an error for a command that was not accepted.
    pub(crate) fn refuse(&self, operation: &Operation, completion: Completion, error: ProposeError) {
        let source = CommandSource::of(operation, &completion);
        let reply = Err(error);
        self.add_one(source, CommandResult::of(&reply));
        completion.complete(reply);
    }

    fn add_one(&self, source: CommandSource, result: CommandResult) {
        self.results[source as usize][result as usize].fetch_add(1, Ordering::Relaxed);
    }
}

/// A command of a batch that is reported individually.
pub(crate) struct Notable {
    /// Its index in the batch.
    pub(crate) at: usize,
    pub(crate) source: CommandSource,
    pub(crate) result: CommandResult,
    pub(crate) received: Instant,
    pub(crate) span: Option<SpanContext>,
    pub(crate) reasons: Reasons,
}

/// A client that waits for the result of a command.
#[derive(Debug)]
pub struct Waiter {
    completion: Completion,
    source: CommandSource,
    /// When the command was received.
    pub received: Instant,
    /// The rights of the client.
    pub(crate) access: Option<Arc<Access>>,
}

impl Waiter {
    pub(crate) fn new(operation: &Operation, completion: Completion, received: Instant) -> Self {
        Self {
            source: CommandSource::of(operation, &completion),
            completion,
            received,
            access: None,
        }
    }

    /// The parts that a command needs to wait again.
    pub(crate) fn into_parts(self) -> (Completion, Option<Arc<Access>>) {
        (self.completion, self.access)
    }

    /// Reports an error for a command that gets no outcome.
    pub(crate) fn give_up(self, error: ProposeError, counts: &WriteCounts) {
        let reply = Err(error);
        counts.add_one(self.source, CommandResult::of(&reply));
        self.completion.complete(reply);
    }
}

/// Counters for the results of one batch.
pub(crate) struct BatchCounts {
    now: Instant,
    times: [LocalHistogram; CommandSource::ALL.len()],
    results: [[u32; CommandResult::ALL.len()]; CommandSource::ALL.len()],
    answered: usize,
    /// Commands that are reported individually.
    pub(crate) notable: Vec<Notable>,
}

impl BatchCounts {
    /// For a batch whose outcomes arrived at `now`.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            now,
            times: Default::default(),
            results: Default::default(),
            answered: 0,
            notable: Vec::new(),
        }
    }

    /// Sends `reply` to `waiter`.
    pub(crate) fn answer(&mut self, waiter: Waiter, reply: Reply, telemetry: &Telemetry) {
        let source = waiter.source as usize;
        let (took, result) = (
            self.now.saturating_duration_since(waiter.received),
            CommandResult::of(&reply),
        );
        self.times[source].record(took);
        self.results[source][result as usize] += 1;
        let span = waiter.completion.span();
        if let Some(reasons) = telemetry.reasons_to_report(took, span) {
            self.notable.push(Notable {
                at: self.answered,
                source: waiter.source,
                result,
                received: waiter.received,
                span,
                reasons,
            });
        }
        self.answered += 1;
        waiter.completion.complete(reply);
    }

    /// Adds these counters to the totals.
    pub(crate) fn add_to(&self, counts: &WriteCounts) {
        counts.batches.fetch_add(1, Ordering::Relaxed);
        for (source, local) in self.times.iter().enumerate() {
            if self.results[source].iter().any(|count| *count > 0) {
                counts.times[source].add(local);
            }
            for (total, count) in counts.results[source].iter().zip(self.results[source]) {
                if count > 0 {
                    total.fetch_add(u64::from(count), Ordering::Relaxed);
                }
            }
        }
    }
}
