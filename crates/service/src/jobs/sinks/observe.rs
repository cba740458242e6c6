//! Sinks as the API and the metrics show them. Metrics contain neither topics nor errors, which their readers may have no right to see.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::job::JobState;
use banyan_api::sink::{self as api, GapReason, SinkMode};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::delivery_outcome::DropCause;
use banyan_core::keyspace::job::{Sink, own_backlog};
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_runtime::blocking;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::{counter, gauge};

use super::dead_letters::{self, DEAD_LETTERS_MAX};
use super::item::ItemKey;
use super::offset::SinkOffset;
use super::stored::describe;
use super::{BATCH_ITEMS_MAX, Batch, ItemReader, SinkKind, Sinks};
use crate::clients::groups::{Ages, Groups};
use crate::jobs::JobKind;

/// Time from the start of a node until it first counts the waiting messages for their metric.
const FIRST_COUNT_DELAY: Duration = Duration::from_secs(1);
/// Interval of the further counts.
const COUNT_INTERVAL: Duration = Duration::from_secs(5);
/// The wait from which the time that is left can be estimated, seconds.
const ESTIMATE_S: u64 = 10;
/// Batches that one request reads to count waiting items.
const COUNTED_BATCHES: usize = 64;
/// The backlog of a sink that matters is among so many of the largest.
const BACKLOGS_MAX: usize = 1_024;
/// The causes for which a sink drops messages.
const SINK_CAUSES: [DropCause; 6] = [
    DropCause::Retention,
    DropCause::Expired,
    DropCause::Late,
    DropCause::Qos0,
    DropCause::NotStored,
    DropCause::Refused,
];

/// A sink as the API shows it, also with a gap that its node has not seen.
pub(super) fn describe_in(snapshot: &StateSnapshot, name: &str, sink: &Sink) -> (api::Sink, SinkOffset) {
    let (mut described, offset) = describe(name, sink);
    let dropped = snapshot.dropped_of(&sink.input).map(|mark| ItemKey::new(0, mark));
    // A sink that runs may have sent them since its report.
    if let Some(dropped) =
        dropped.filter(|dropped| *dropped > offset.read && described.progress.state != JobState::Running)
    {
        let gap = offset.whole.gap_through(dropped, GapReason::Retention);
        described.progress.gap = Some(gap.with(described.progress.gap));
    }
    (described, offset)
}

/// The messages of `batch` that retention has not counted as dropped. Others may still be stored for another filter.
fn waiting_count(snapshot: &StateSnapshot, name: &str, sink: &Sink, batch: &Batch) -> Result<u64, StoreError> {
    let messages = batch
        .items
        .iter()
        .filter_map(|item| item.message().and(item.key))
        .map(ItemKey::position);
    messages
        .chain(batch.expired.iter().copied())
        .try_fold(0, |count, position| {
            let waits = position > sink.input.lost_through || snapshot.waits_for_sink(name, &sink.input, position)?;
            Ok(count + u64::from(waits))
        })
}

impl Sinks {
    /// The sinks in `snapshot`, or only that with a name, with their waiting items and their dead letters. Blocks.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn describe(
        &self,
        snapshot: &StateSnapshot,
        only: Option<&str>,
        ages: &Ages,
    ) -> Result<Vec<api::Sink>, StoreError> {
        let mut sinks = self.with_waiting(snapshot, only, ages)?;
        let count_max = DEAD_LETTERS_MAX / sinks.len().max(1);
        for sink in &mut sinks {
            sink.stored_letters =
                dead_letters::find(snapshot, &LetterOwner::Sink(sink.name.clone()), u64::MAX, count_max)?.len() as u64;
        }
        Ok(sinks)
    }

    /// The sinks as [`describe`](Self::describe) returns them, without the counts of their dead letters.
    fn with_waiting(
        &self,
        snapshot: &StateSnapshot,
        only: Option<&str>,
        ages: &Ages,
    ) -> Result<Vec<api::Sink>, StoreError> {
        let sinks = Vec::from_iter(SinkKind::select(snapshot.definitions(), only));
        let batches = COUNTED_BATCHES.div_ceil(sinks.len().max(1));
        let of_sink = |(name, sink): (&String, &Sink)| {
            let sink = &self.up_to_date(name, sink);
            let (mut described, mut offset) = describe_in(snapshot, name, sink);
            let reader = ItemReader::new(&self.layers.broker, name, sink, &described.settings);
            let mut oldest_at = None;
            for _ in 0..batches {
                let batch = reader.read(
                    snapshot,
                    offset,
                    (BATCH_ITEMS_MAX, super::BATCH_BYTES_MAX),
                    ages.now_us,
                    ages,
                )?;
                described.waiting += match described.settings.mode {
                    SinkMode::Messages => waiting_count(snapshot, name, sink, &batch)?,
                    SinkMode::State => batch.items.len() as u64,
                };
                offset = batch.next;
                described.waiting_is_partial = batch.has_more;
                oldest_at = oldest_at.or(batch.oldest_at_us);
                if !batch.has_more {
                    break;
                }
            }
            described.letters_topic = dead_letters::subtree_of_sink(snapshot, name);
            let progress = &mut described.progress;
            // The reported time stays only if the batches have ended before the first waiting item.
            if oldest_at.is_some() || !described.waiting_is_partial {
                progress.oldest_at = oldest_at;
            }
            let oldest_s = progress.oldest_s(ages.now_us);
            if described.settings.mode == SinkMode::Messages && oldest_s >= ESTIMATE_S {
                described.left_s = Some(self.left_s(snapshot, name, sink, oldest_s));
            }
            Ok(described)
        };
        sinks.into_iter().map(of_sink).collect()
    }

    /// Seconds until retention drops a message of `sink`, if its backlog goes on growing as in the last `oldest_s`.
    fn left_s(&self, snapshot: &StateSnapshot, name: &str, sink: &Sink, oldest_s: u64) -> u64 {
        let backlogs = snapshot.largest_backlogs().take(BACKLOGS_MAX);
        let names = Vec::from_iter(sink.input.filters.iter().cloned().chain(own_backlog(name)));
        let own = backlogs.filter(|size| size.name.as_ref().is_some_and(|name| names.contains(name)));
        let bytes_per_s = own.map(|size| size.bytes).sum::<u64>().div_ceil(oldest_s);
        let free_bytes = self.retention.keep_bytes.saturating_sub(snapshot.message_bytes);
        let by_age_s = (self.retention.keep_us / 1_000_000).saturating_sub(oldest_s);
        free_bytes.checked_div(bytes_per_s).unwrap_or(u64::MAX).min(by_age_s)
    }

    /// Counts the waiting messages for their metric.
    pub(crate) async fn keep_counting(self: Arc<Self>, groups: Arc<Groups>) -> ! {
        let replica = &self.layers.replica;
        tokio::time::sleep(FIRST_COUNT_DELAY).await;
        loop {
            if !replica.definitions().sinks.is_empty() {
                let sinks = Arc::clone(&self);
                let snapshot = replica.snapshot();
                let ages = groups.ages();
                let described = blocking::run(move || sinks.with_waiting(&snapshot, None, &ages)).await;
                let counts = described.into_iter().flatten().map(|sink| (sink.name, sink.waiting));
                *self.waiting_counts.lock() = counts.collect();
            }
            tokio::time::sleep(COUNT_INTERVAL).await;
        }
    }

    /// Adds the samples of sinks, which are the same on all nodes.
    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        let now_us = self.layers.replica.log_time_us();
        for (name, sink) in &self.layers.replica.definitions().sinks {
            let api::Sink { progress, counts, .. } = describe(name, &self.up_to_date(name, sink)).0;
            let waiting_count = self.waiting_counts.lock().get(name).copied().unwrap_or(0);
            let of_progress = [
                gauge("banyan_sink_waiting", progress.state == JobState::Waiting, "1 while a sink waits after an error."),
                gauge("banyan_sink_oldest", progress.oldest_s(now_us), "Age of the oldest unconfirmed item.").seconds(),
                counter("banyan_sink_items", progress.sent, "Items that the target has confirmed."),
                counter("banyan_sink_skipped", progress.skipped, "Messages that a sink has skipped."),
                counter("banyan_sink_dropped_events", progress.qos0_dropped, "Events of QoS 0 outside the log that a sink has dropped."),
            ];
            let of_counts = [
                counter("banyan_sink_delivered", counts.delivered, "Messages that the target has confirmed."),
                counter("banyan_sink_left_out", progress.left_out, "Messages that a sink has not sent back to their broker."),
                gauge("banyan_sink_waiting_messages", waiting_count, "Messages that wait for a sink; a lower bound if they are many."),
                counter("banyan_sink_dead_letters", counts.dead_letters, "Messages that a sink has given up."),
            ];
            let dropped = SINK_CAUSES.map(|cause| {
                let count = counts.dropped.get(cause.name()).copied().unwrap_or(0);
                counter("banyan_sink_dropped", count, "Messages that a sink will never send.").label("cause", cause.name())
            });
            let of_progress = if sink.is_paused { Vec::new() } else { of_progress.into() };
            let samples = of_progress.into_iter().chain(of_counts).chain(dropped);
            families.add(samples.map(|sample| sample.label("sink", name.as_str())));
        }
    }
}
