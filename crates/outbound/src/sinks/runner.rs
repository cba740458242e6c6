//! Runs one sink. Each round reads a batch after the last confirmed item, and sends it.
//!
//! The offset is stored several times a second, so a successor repeats a few batches: a table detects that, and so can a webhook.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::sink::{GapReason, SinkGap, SinkMode, SinkProgress};
use banyan_budget::{JOB_RETRY_TIME, JobBuffer};
use banyan_core::planted::{Bug, planted};
use banyan_core::state::StateSnapshot;
use banyan_runtime::backoff::Backoff;
use banyan_runtime::blocking;
use banyan_runtime::log_limit::LogLimit;
use banyan_service::jobs::sinks::{
    Attempt, BATCH_BYTES_MAX, BATCH_ITEMS_MAX, Batch, Content, Item, ItemKey, ItemReader, REPORT_INTERVAL, Reporter,
    Secrets, SinkDefinition, SinkKind, SinkOffset, unlogged_events,
};
use banyan_service::jobs::{Assignment, JobKind};
use banyan_service::read::feeds::{Message, Tap};
use tokio::time::{Instant, sleep, sleep_until};

use super::Outlets;
use super::resend::ResendSize;
use super::target::{Blame, Sent, Target, TargetError};
use crate::connection::of_cluster;
use crate::frame::{JobParts, Retries, settle};

/// Waits after errors.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// Shortest time between the starts of two batches, unless the first was full. Messages accumulate meanwhile.
const LINGER: Duration = Duration::from_millis(20);
/// Interval at which a sink without items moves its offset past the changes of other topics.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a sink compares its offset with that of its table, which may have been restored.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// A batch is in memory as items, and as their encoding, which can be larger.
const BATCH_COPIES: usize = 3;

pub(super) type Result<T> = std::result::Result<T, TargetError>;

/// Runs until it is dropped. If two nodes run a sink for a moment, a table accepts each batch once, and a webhook gets repetitions.
pub(crate) async fn run(parts: Arc<JobParts>, mut job: Assignment<SinkKind>) {
    // Every node shows the error of unreadable settings.
    let Ok(definition) = SinkKind::definition(&job.row) else {
        return;
    };
    loop {
        run_until_overtaken(&parts, &job, &definition).await;
        settle(&mut job).await;
    }
}

/// Continues the report in the row of `job`, until the state shows a later one of another runner.
async fn run_until_overtaken(parts: &JobParts, job: &Assignment<SinkKind>, definition: &SinkDefinition) {
    tracing::info!(sink = job.name, "sink started");
    let reporter = Reporter::new(job, definition);
    let keep_reporting = async {
        loop {
            sleep(REPORT_INTERVAL).await;
            reporter.store_soon().await;
        }
    };
    let runner = SinkRunner {
        reader: ItemReader::new(job.node.broker(), &job.name, &job.row, &definition.settings),
        tap: unlogged_events(job.node.broker(), &job.row),
        events: VecDeque::new(),
        events_after: None,
        buffer: job.node.job_memory().buffer(),
        job,
        outlets: &parts.outlets,
        definition,
        reporter: &reporter,
        target: None,
        resend: ResendSize::default(),
        probe_at: Instant::now(),
        retries: Retries::new(&job.node, BACKOFF),
        failure_count: 0,
        has_advanced_expiry: false,
        skip: definition.skip.clone(),
        skip_lines: LogLimit::default(),
    };
    tokio::select! {
        biased;
        () = runner.keep_sending() => {}
        never = keep_reporting => never,
    }
}

pub(super) struct SinkRunner<'a> {
    pub(super) job: &'a Assignment<SinkKind>,
    outlets: &'a Outlets,
    pub(super) definition: &'a SinkDefinition,
    pub(super) reporter: &'a Reporter,
    pub(super) reader: ItemReader,
    pub(super) tap: Tap,
    /// The events that were taken from the tap, and are not sent yet.
    pub(super) events: VecDeque<Arc<Message>>,
    /// The revision up to which the stored messages precede `events`, once that is known.
    pub(super) events_after: Option<u64>,
    /// Counts `events`, and the batch that is being sent.
    buffer: JobBuffer,
    pub(super) target: Option<Target>,
    pub(super) resend: ResendSize,
    pub(super) probe_at: Instant,
    retries: Retries,
    /// The number of requests that have failed with the first item, since this runner began.
    pub(super) failure_count: u32,
    /// Whether the last round has advanced the time by which events count as expired.
    has_advanced_expiry: bool,
    /// The cursor of the item that an operator has given up, until the sink has passed it.
    pub(super) skip: Option<String>,
    pub(super) skip_lines: LogLimit,
}

impl SinkRunner<'_> {
    async fn keep_sending(mut self) {
        while !self.reporter.is_overtaken_in(&self.job.node.snapshot()) {
            let begun = Instant::now();
            let round = self.round().await;
            self.buffer.set(self.event_bytes());
            match round {
                Ok(true) => tokio::task::yield_now().await,
                Ok(false) => {
                    let offset = self.offset();
                    tokio::select! {
                        biased;
                        () = self.reader.wait(&offset) => {}
                        () = self.tap.filled() => {}
                        () = sleep(IDLE_INTERVAL) => {}
                    }
                    sleep_until(begun + LINGER).await;
                }
                Err(error) => self.wait_after(error).await,
            }
        }
    }

    /// Returns whether more items are ready.
    async fn round(&mut self) -> Result<bool> {
        self.store_full_report().await;
        // A runner begins with all that its predecessors have seen.
        let snapshot = match self.target {
            Some(_) => Some(self.job.node.snapshot()).filter(|snapshot| self.may_continue_in(snapshot)),
            None => self.confirmed_state().await?,
        };
        let Some(snapshot) = snapshot else {
            return Ok(false);
        };
        // An item that is given up or replaced is read alone.
        let is_deciding = self.skip.is_some() || self.reporter.with(|report| report.replacing.is_some());
        let mut batch = self.read(&snapshot, if is_deciding { 1 } else { self.items_max() })?;
        if let Some(count) = self.isolating_count(&batch) {
            batch = self.read(&snapshot, count)?;
        }
        if !self.buffer.try_set(self.event_bytes() + BATCH_COPIES * batch.bytes) {
            drop((batch, snapshot));
            sleep(JOB_RETRY_TIME).await;
            return Ok(true);
        }
        self.update(|progress| progress.oldest_at = batch.oldest_at_us);
        batch.gap.into_iter().for_each(|gap| self.note_gap(gap));
        let opened = self.open_target(&snapshot);
        drop(snapshot);
        if self.skip_if_told(&batch).await {
            return Ok(true);
        }
        let sent = match opened {
            Ok(()) => self.send_batch(&batch).await,
            Err(error) => Err(error),
        };
        let has_more = sent.inspect_err(|error| self.name_failing(&batch, error))?;
        self.send_unlogged().await?;
        Ok(self.resend_values().await? || has_more || !self.events.is_empty())
    }

    fn event_bytes(&self) -> usize {
        self.events.iter().map(|event| event.bytes()).sum()
    }

    /// Sends `batch`, or what the target must get first. Returns whether more items are ready.
    async fn send_batch(&mut self, batch: &Batch) -> Result<bool> {
        if self.send_owed_gap().await? || self.replace_refused(batch).await? || self.expire_events(batch).await? {
            return Ok(true);
        }
        if planted(Bug::Unconfirmed) {
            self.reporter.with(|report| report.offset = batch.next);
        }
        // A successor must not repeat more than one batch to a broker.
        let is_for_broker = self.target.as_ref().is_some_and(Target::is_broker) && !batch.items.is_empty();
        while is_for_broker && !self.reporter.store_confirmed().await {
            sleep(REPORT_INTERVAL).await;
        }
        let is_probe_due = self
            .target
            .as_ref()
            .is_some_and(|target| target.needs_probe(self.probe_at));
        if !batch.items.is_empty() || is_probe_due {
            let begun = Instant::now();
            let sent = self.send(self.offset().confirmed, &batch.items).await;
            let key = |item: Option<&Item>| item.and_then(|item| item.key).unwrap_or_default();
            let attempt = Attempt {
                items: batch.items.len(),
                keys: (key(batch.items.first()), key(batch.items.last())),
                took: begun.elapsed(),
            };
            match sent {
                Ok(Sent::Confirmed) => self
                    .reporter
                    .with(|report| report.size.succeed(attempt, self.definition.batch_items_max())),
                Ok(Sent::Elsewhere(stored)) => return self.continue_at(stored).await.map(|()| true),
                Err(error) => return self.after_failure(batch, attempt, error).await.map(|()| true),
            }
        }
        self.confirm(batch);
        self.note_markers(&batch.items);
        self.clear_error();
        let now_us = self.job.node.log_time_us();
        self.update(|progress| progress.displaced = progress.displaced.filter(|series| !series.has_ended(now_us)));
        if is_for_broker {
            self.reporter.store_soon().await;
        }
        Ok(self.refill_table(batch) || batch.has_more)
    }

    /// Advances the time of expiry if `batch` is for a table, and has an event that has expired. Returns whether the sink must read again.
    async fn expire_events(&mut self, batch: &Batch) -> Result<bool> {
        let now_us = self.job.node.log_time_us();
        let mut events = batch
            .items
            .iter()
            .filter_map(Item::message)
            .filter(|message| !message.retain());
        // The batch that follows an advance is sent, although further events may have expired during that commit.
        if std::mem::take(&mut self.has_advanced_expiry)
            || self.definition.settings.table.is_none()
            || !events.any(|event| event.expires_at_us().is_some_and(|at_us| at_us <= now_us))
        {
            return Ok(false);
        }
        if let Sent::Elsewhere(stored) = self.send(self.offset().confirmed, &[]).await? {
            return self.continue_at(stored).await.map(|()| true);
        }
        self.reporter.with(|report| report.expiry_time_us = now_us);
        self.store_report().await;
        self.has_advanced_expiry = true;
        Ok(true)
    }

    async fn store_report(&mut self) {
        while !self.reporter.store().await {
            sleep(REPORT_INTERVAL).await;
        }
    }

    async fn store_full_report(&mut self) {
        if self.reporter.is_full() {
            self.store_report().await;
        }
    }

    /// Begins a new pass if the table has lost its rows, unless `batch` has begun one. Returns whether it does.
    fn refill_table(&mut self, batch: &Batch) -> bool {
        let (mark, has_lost_rows) = self.target.as_mut().map(Target::take_mark).unwrap_or_default();
        let has_reset = batch
            .items
            .first()
            .is_some_and(|item| matches!(item.content, Content::Reset));
        let starts_over = has_lost_rows && !has_reset;
        if starts_over {
            tracing::warn!(
                sink = self.job.name,
                "table was emptied or replaced; sink sends all values again"
            );
        }
        self.reporter.with(|report| {
            report.table = mark;
            if starts_over {
                report.offset.start_over();
            }
        });
        starts_over
    }

    /// Returns the error after which the sink waits, unless it can go on at once.
    async fn after_failure(&mut self, batch: &Batch, attempt: Attempt, error: TargetError) -> Result<()> {
        if error.blame == Blame::Connection || attempt.items == 0 {
            return Err(error);
        }
        self.failure_count += 1;
        let is_refusal = error.is_refusal();
        let is_halved = self.reporter.with(|report| report.size.fail(attempt, is_refusal));
        if attempt.items > 1 {
            // The waits grow only once the cause is not the size.
            self.retries.reset();
        }
        match batch.items.as_slice() {
            [item] if is_refusal => self.after_refusal(batch, item, error).await,
            _ if is_refusal && is_halved => Ok(()),
            _ => Err(error),
        }
    }

    /// The most items of the next batch.
    pub(super) fn items_max(&self) -> usize {
        self.reporter
            .with(|report| report.size.items(self.definition.batch_items_max()))
    }

    fn read(&self, snapshot: &StateSnapshot, items_max: usize) -> Result<Batch> {
        self.read_at(snapshot, self.offset(), items_max)
    }

    pub(super) fn read_at(&self, snapshot: &StateSnapshot, offset: SinkOffset, items_max: usize) -> Result<Batch> {
        let ages = self.job.node.ages();
        let expiry_time_us = match self.definition.settings.table {
            Some(_) => self.reporter.with(|report| report.expiry_time_us),
            None => ages.now_us,
        };
        let bounds = (items_max, BATCH_BYTES_MAX.min(self.buffer.room() / BATCH_COPIES));
        let batch = blocking::read(true, || {
            self.reader.read(snapshot, offset, bounds, expiry_time_us, &ages)
        });
        batch.map_err(|error| TargetError::new(of_cluster(error)))
    }

    /// Whether the sink has the same settings and node in `snapshot`, and all messages after the offset of this runner.
    fn may_continue_in(&self, snapshot: &StateSnapshot) -> bool {
        self.job.is_valid_in(snapshot) && !self.reporter.is_overtaken_in(snapshot)
    }

    /// The linearizable state, if this runner [may continue](Self::may_continue_in) in it.
    pub(super) async fn confirmed_state(&self) -> Result<Option<StateSnapshot>> {
        let confirmed = self.job.confirm().await;
        let snapshot = confirmed.map_err(|error| TargetError::new(of_cluster(error)))?;
        Ok(snapshot.filter(|snapshot| self.may_continue_in(snapshot)))
    }

    /// Creates the target, unless that was done before.
    fn open_target(&mut self, snapshot: &StateSnapshot) -> Result<()> {
        if self.target.is_none() {
            let secret = blocking::read(true, || snapshot.sink_secret(&self.job.name)).map_err(TargetError::new)?;
            let secrets = Secrets::decode(secret.as_deref(), self.definition);
            let target = Target::new(&self.job.node, self.outlets, &self.job.name, self.definition, secrets);
            let target = target.map_err(TargetError::new)?;
            self.target = Some(self.reporter.with(|report| target.after(report)));
        }
        Ok(())
    }

    /// Moves the offset past `batch`, which the target has.
    fn confirm(&mut self, batch: &Batch) {
        let messages = || batch.items.iter().filter_map(|item| item.message().zip(item.key));
        let positions = messages()
            .map(|(_, key)| key.position())
            .chain(batch.expired.iter().copied());
        let left_out = self.target.as_ref().and_then(Target::left_out);
        let sent = || {
            batch
                .items
                .iter()
                .filter(|item| !left_out.is_some_and(|left_out| left_out.contains(item)))
        };
        let delivered = || sent().filter_map(Item::message);
        self.reporter.pass(positions, |report| {
            report.offset = batch.next;
            report.passed.delivered += delivered().count() as u64;
            report.progress.left_out += (batch.items.len() - sent().count()) as u64;
            report.passed.expired += batch.expired.len() as u64;
            report.progress.sent += sent().count() as u64;
            report.progress.qos0_sent += delivered().filter(|message| message.qos() as u8 == 0).count() as u64;
            report.progress.oldest_at.take_if(|_| !batch.has_more);
        });
        self.failure_count = 0;
    }

    /// Follows a table whose last item is not the confirmed one.
    pub(super) async fn continue_at(&mut self, stored: ItemKey) -> Result<()> {
        let confirmed = self.offset().confirmed;
        match self.definition.settings.mode {
            SinkMode::State => self.reporter.with(|report| report.offset = SinkOffset::at(stored)),
            // The answer was lost, or a predecessor has got further.
            SinkMode::Messages if stored > confirmed => self.count_through(stored).await?,
            SinkMode::Messages => {
                let gap = stored.gap_through(confirmed, GapReason::Target);
                self.note_gap(gap);
                match self
                    .send(stored, &[Item::new(Some(confirmed), Content::Gap(gap))])
                    .await
                {
                    Ok(sent) => self.update(|progress| progress.sent += u64::from(sent == Sent::Confirmed)),
                    // The table has no room for gaps. The alarm reports this one.
                    Err(error) if error.is_refusal() => self.reporter.with(|report| report.offset.confirmed = stored),
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Counts the messages up to `stored` as delivered, and continues there.
    async fn count_through(&mut self, stored: ItemKey) -> Result<()> {
        let Some(snapshot) = self.confirmed_state().await? else {
            return Ok(());
        };
        loop {
            let mut batch = self.read(&snapshot, BATCH_ITEMS_MAX)?;
            let is_last = !batch.has_more || batch.items.last().is_some_and(|item| item.key >= Some(stored));
            if is_last {
                batch.items.retain(|item| item.key <= Some(stored));
                batch.expired.retain(|position| *position <= stored.position());
                batch.next = self.offset();
                batch.next.confirm(stored);
            }
            self.confirm(&batch);
            if is_last {
                return Ok(());
            }
            self.store_full_report().await;
            tokio::task::yield_now().await;
        }
    }

    /// Sends one request.
    pub(super) async fn send(&mut self, previous: ItemKey, items: &[Item]) -> Result<Sent> {
        let target = self
            .target
            .as_mut()
            .ok_or_else(|| TargetError::new("the sink has no target"))?;
        let sent = target.send(previous, items).await;
        if let Some(at_us) = target.loop_at_us() {
            self.reporter.with(|report| report.progress.loop_at = Some(at_us));
        }
        let (refused_through, end) = (target.refused_through(), target.take_end());
        if self
            .reporter
            .with(|report| std::mem::replace(&mut report.refused_through, refused_through))
            != refused_through
        {
            self.reporter.store().await;
        }
        if let Some(end) = end {
            self.update(|progress| end.count(&mut progress.displaced, self.job.node.log_time_us()));
        }
        self.note_connection();
        let sent = sent?;
        if sent == Sent::Confirmed {
            self.retries.reset();
            self.probe_at = Instant::now() + PROBE_INTERVAL;
        }
        Ok(sent)
    }

    async fn wait_after(&mut self, TargetError { text, retry_after, .. }: TargetError) {
        let wait = self
            .reporter
            .with(|report| self.retries.fail(SinkKind::status(report), &text, retry_after));
        tracing::warn!(sink = self.job.name, error = text, wait_s = wait.seconds, "sink failed");
        self.probe_at = Instant::now();
        sleep_until(wait.until).await;
    }

    fn clear_error(&self) {
        let had_error = self.reporter.with(|report| {
            (report.progress.refused, report.progress.failing) = (None, None);
            SinkKind::status(report).recover()
        });
        if had_error {
            tracing::info!(sink = self.job.name, "sink recovered");
        }
    }

    pub(super) fn note_gap(&self, gap: SinkGap) {
        if self
            .reporter
            .with(|report| report.progress.gap.replace(gap.with(report.progress.gap)).is_none())
        {
            tracing::warn!(sink = self.job.name, gap.from, gap.through, "sink has a gap");
        }
    }

    pub(super) fn offset(&self) -> SinkOffset {
        self.reporter.with(|report| report.offset)
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut SinkProgress)) {
        self.reporter.with(|report| change(&mut report.progress));
    }
}
