//! The delivery outcomes of messages that this process has applied: their sums, and log lines about the unwanted ones.

use banyan_core::delivery_outcome::{ConsumerKind, DeliveryCounters, DropCause};
use banyan_core::state::{DeliveryOutcomes, Dropped};
use banyan_core::tenant::Qualified;
use banyan_core::topic::TopicName;
use banyan_runtime::log_limit::LogLimit;
use parking_lot::Mutex;

/// Counts and logs delivery outcomes.
#[derive(Default)]
pub struct OutcomeLog {
    totals: Mutex<OutcomeTotals>,
    drop_lines: LogLimit,
    letter_lines: LogLimit,
    displaced_lines: LogLimit,
}

/// The sums since the start of the process.
#[derive(Debug, Clone, Default)]
pub struct OutcomeTotals {
    /// By [`ConsumerKind`].
    pub counters: [DeliveryCounters; ConsumerKind::ALL.len()],
    /// The number of dead letters.
    pub letter_count: u64,
    /// The last drop of a group or session that an operator should know of, with its log time in microseconds.
    pub last_drop: Option<(Dropped, u64)>,
}

/// Whether a publisher or subscriber has asked for this drop, so that no operator needs to act.
const fn is_intended(dropped: &Dropped) -> bool {
    matches!(
        (dropped.kind, dropped.cause),
        (ConsumerKind::Session, DropCause::Expired | DropCause::Unsubscribed)
            | (ConsumerKind::Session | ConsumerKind::Group, DropCause::Late)
    )
}

impl OutcomeLog {
    /// Adds the delivery outcomes of an entry with this log time.
    pub fn record(&self, delivery_outcomes: &DeliveryOutcomes, log_time_us: u64) {
        let mut totals = self.totals.lock();
        for (total, counters) in totals.counters.iter_mut().zip(&delivery_outcomes.counters) {
            total.add_all(counters);
        }
        for displaced in &delivery_outcomes.displaced {
            if let Some(suppressed) = self.displaced_lines.pass() {
                let Qualified { tenant, name } = Qualified::of_bytes(&displaced.client_id);
                tracing::warn!(
                    client_id = name,
                    tenant,
                    owner = displaced.owner.as_deref(),
                    user = displaced.user.as_deref(),
                    suppressed,
                    "session ended by another user with the same client identifier; give them different tenants"
                );
            }
        }
        for dropped in delivery_outcomes.drops.iter().filter(|dropped| !is_intended(dropped)) {
            // The node of a sink also drops messages, so sinks have a watch of their own.
            if dropped.kind != ConsumerKind::Sink {
                totals.last_drop = Some((dropped.clone(), log_time_us));
            }
            if let Some(suppressed) = self.drop_lines.pass() {
                tracing::warn!(
                    consumer = dropped.kind.name(),
                    name = dropped.consumer().name,
                    tenant = dropped.consumer().tenant,
                    cause = dropped.cause.name(),
                    count = dropped.count,
                    suppressed,
                    "messages dropped"
                );
            }
        }
    }

    /// Counts and logs the dead letter at `topic`.
    pub fn record_letter(&self, topic: &TopicName) {
        self.totals.lock().letter_count += 1;
        if let Some(suppressed) = self.letter_lines.pass() {
            tracing::warn!(
                topic = topic.as_str(),
                suppressed,
                "message given up; dead letter written"
            );
        }
    }

    /// The sums so far.
    #[must_use]
    pub fn totals(&self) -> OutcomeTotals {
        self.totals.lock().clone()
    }
}
