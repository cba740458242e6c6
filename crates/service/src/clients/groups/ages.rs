//! The ages of messages. A value has only the timestamp that its writer has chosen, so the node notes when it has seen each revision.

use std::time::Duration;

use banyan_core::state::{Change, ChangeKind};
use tokio::time::Instant;

/// Beyond this number, every second one of the older half is dropped.
const SAMPLES_MAX: usize = 1_024;

/// Ascending revisions, each with the time at which this node first had it.
#[derive(Debug, Clone, Default)]
pub(super) struct Samples(Vec<(u64, Instant)>);

impl Samples {
    pub(super) fn add(&mut self, revision: u64, now: Instant) {
        if self.0.last().is_none_or(|(last, _)| *last < revision) {
            self.0.push((revision, now));
        }
        if self.0.len() > SAMPLES_MAX {
            let mut index = 0;
            self.0.retain(|_| {
                let is_kept = index % 2 == 0 || index >= SAMPLES_MAX / 2;
                index += 1;
                is_kept
            });
        }
    }

    /// The least age of `revision`, and whether it is older than all samples.
    pub(super) fn age_of(&self, revision: u64, now: Instant) -> (Duration, bool) {
        let index = self.0.partition_point(|(sample, _)| *sample < revision);
        let age = self.0.get(index).map(|(_, seen)| now.saturating_duration_since(*seen));
        (age.unwrap_or_default(), index == 0)
    }
}

/// The ages of messages at one moment.
#[derive(Debug, Clone)]
pub struct Ages {
    pub(super) samples: Samples,
    pub(super) now: Instant,
    /// Log time, which also advances while nothing is written.
    pub now_us: u64,
}

impl Ages {
    /// The ages at the log time `now_us`, for a node that has noted no revision.
    #[must_use]
    pub fn without_samples(now_us: u64) -> Self {
        Self {
            samples: Samples::default(),
            now: Instant::now(),
            now_us,
        }
    }

    /// Microseconds since the commit of `change`. If this node has started later, the timestamp of a value stands for its commit.
    #[must_use]
    pub fn of(&self, change: &Change) -> u64 {
        let timestamp_us = match &change.kind {
            ChangeKind::Event { received_at_us, .. } => return self.now_us.saturating_sub(*received_at_us),
            ChangeKind::Put { record, .. } => record.timestamp_us(),
            ChangeKind::Delete(deletion) => deletion.timestamp_us,
        };
        let (age, is_earlier) = self.samples.age_of(change.revision, self.now);
        let by_timestamp_us = if is_earlier {
            self.now_us.saturating_sub(timestamp_us)
        } else {
            0
        };
        by_timestamp_us.max(age.as_micros() as u64)
    }

    /// Microseconds for which this node has had `revision`.
    #[must_use]
    pub fn of_revision(&self, revision: u64) -> u64 {
        self.samples.age_of(revision, self.now).0.as_micros() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_ages_stay_exact_while_old_samples_are_thinned() {
        let (mut samples, begun) = (Samples::default(), Instant::now());
        let at = |second| begun + Duration::from_secs(second);
        for second in 0..=3_000 {
            samples.add(10 * second + 10, at(second));
        }
        assert!(samples.0.len() <= SAMPLES_MAX);
        let age_s = |revision| samples.age_of(revision, at(3_000)).0.as_secs();
        assert_eq!([30_011, 30_010, 29_605, 26_010].map(age_s), [0, 0, 40, 400]);
        assert!((1_900..=2_000).contains(&age_s(10_010)), "{}", age_s(10_010));
        assert_eq!(samples.age_of(7, at(3_000)), (Duration::from_secs(3_000), true));
    }
}
