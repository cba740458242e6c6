//! Runs one sink. Each round reads a batch after the last confirmed item, and sends it; then follows a batch of events of QoS 0.
//!
//! The place is stored several times a second, so a successor repeats a few batches: a table detects that, and so can a webhook.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::job::JobState;
use banyan_api::sink::{GapReason, RefusedItem, SinkGap, SinkMode, SinkProgress};
use banyan_core::keyspace::sync::Sink;
use banyan_core::planted::{Bug, planted};
use banyan_core::state::StateSnapshot;
use banyan_runtime::backoff::Backoff;
use banyan_runtime::blocking;
use banyan_runtime::log_limit::LogLimit;
use banyan_service::feeds::{Message, Tap};
use banyan_service::sinks::{
    BATCH_BYTES_MAX, BATCH_ITEMS_MAX, Content, Definition, Item, ItemKey, Place, Report, Source,
};
use banyan_service::{Consistency, Service};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use super::Permitted;
use super::target::{Sent, Target, TargetError};

/// Waits after errors.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// Interval at which a changed report is stored.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// Shortest time between the starts of two batches, unless the first was full. Messages accumulate meanwhile.
const LINGER: Duration = Duration::from_millis(20);
/// Interval at which a sink without items moves its place past the changes of other topics.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which it compares its place with that of its table, which may have been restored.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

type Result<T> = std::result::Result<T, TargetError>;

/// Runs until it is dropped.
pub(super) async fn run(service: Service, permitted: Permitted, name: String, sink: Sink) {
    // Every node shows the error of unreadable settings.
    let Ok(definition) = Definition::of(&sink) else { return };
    tracing::info!(sink = name, "sink started");
    let report = Mutex::new(Report::of(&sink, &definition));
    let keep_reporting = async {
        let mut stored = None;
        loop {
            sleep(REPORT_INTERVAL).await;
            let latest = Some(report.lock().clone());
            if let Some(latest) = latest.filter(|latest| stored.as_ref() != Some(latest))
                && service.sinks().report(&name, &sink, &latest).await
            {
                stored = Some(latest);
            }
        }
    };
    let runner = Runner {
        source: service.sinks().source(&sink, &definition.settings),
        tap: service.sinks().events(&sink),
        events: VecDeque::new(),
        service: &service,
        permitted: &permitted,
        name: &name,
        revision: sink.revision,
        definition: &definition,
        report: &report,
        target: None,
        probe_at: Instant::now(),
        backoff: BACKOFF,
        skip_lines: LogLimit::default(),
    };
    tokio::join!(runner.keep_sending(), keep_reporting);
}

struct Runner<'a> {
    service: &'a Service,
    permitted: &'a Permitted,
    name: &'a str,
    /// Of its settings.
    revision: u64,
    definition: &'a Definition,
    report: &'a Mutex<Report>,
    source: Source,
    tap: Tap,
    /// Taken from the tap, and not sent yet.
    events: VecDeque<Arc<Message>>,
    target: Option<Target>,
    probe_at: Instant,
    /// The waits after the next errors.
    backoff: Backoff,
    skip_lines: LogLimit,
}

impl Runner<'_> {
    async fn keep_sending(mut self) {
        loop {
            let begun = Instant::now();
            match self.round().await {
                Ok(true) => tokio::task::yield_now().await,
                Ok(false) => {
                    let place = self.place();
                    tokio::select! {
                        biased;
                        () = self.source.wait(&place) => {}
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
        // A runner begins with all that its predecessors have seen.
        let consistency = match self.target {
            Some(_) => Consistency::Local,
            None => Consistency::Linearizable,
        };
        let Some(snapshot) = self.state(consistency).await? else {
            return Ok(false);
        };
        let (place, ages) = (self.place(), self.service.groups().ages());
        let batch = blocking::read(true, || self.source.read(&snapshot, place, &ages));
        let batch = batch.map_err(|error| TargetError::new(format!("this cluster: {error}")))?;
        self.update(|progress| progress.oldest_at = batch.oldest_at_us);
        batch.gap.into_iter().for_each(|gap| self.note_gap(gap));
        let has_cursor = self.target(&snapshot)?.has_cursor();
        drop(snapshot);
        if planted(Bug::Unconfirmed) {
            self.report.lock().place = batch.next;
        }
        let is_probe_due = has_cursor && Instant::now() >= self.probe_at;
        if (!batch.items.is_empty() || is_probe_due)
            && let Sent::Elsewhere(stored) = self.send_logged(batch.items).await?
        {
            return self.continue_at(stored).await.map(|()| true);
        }
        self.report.lock().place = batch.next;
        self.update(|progress| progress.oldest_at = progress.oldest_at.filter(|_| batch.has_more));
        self.send_events().await?;
        self.clear_error();
        Ok(batch.has_more || !self.events.is_empty())
    }

    /// The state, unless the sink has other settings or another node in it.
    async fn state(&self, consistency: Consistency) -> Result<Option<StateSnapshot>> {
        let snapshot = match consistency {
            Consistency::Local => self.service.reader().local(),
            other => {
                let read = self.service.reader().read(other).await;
                read.map_err(|error| TargetError::new(format!("this cluster: {error}")))?
            }
        };
        let assigned = snapshot
            .sinks()
            .get(self.name)
            .map(|sink| (sink.revision, sink.node_id));
        Ok((assigned == Some((self.revision, self.service.node_id()))).then_some(snapshot))
    }

    /// The target, which is created on first use.
    fn target(&mut self, snapshot: &StateSnapshot) -> Result<&Target> {
        let target = match self.target.take() {
            Some(target) => target,
            None => {
                let secret = blocking::read(true, || snapshot.sink_secret(self.name)).map_err(TargetError::new)?;
                let secret = secret.map(|secret| String::from_utf8_lossy(&secret).into_owned());
                Target::new(self.service, self.permitted, self.name, self.definition, secret)
                    .map_err(TargetError::new)?
            }
        };
        Ok(self.target.insert(target))
    }

    /// Sends items of the log. A part that the target refuses is halved, down to the one item.
    async fn send_logged(&mut self, mut items: Vec<Item>) -> Result<Sent> {
        let (mut count, mut skipped) = (items.len(), None);
        loop {
            let length = count.min(items.len());
            let (part, _) = items.split_at_mut(length);
            match (self.send(self.place().confirmed, part).await, part) {
                (Ok(Sent::Confirmed), _) => {
                    if let Some((item, error)) = skipped.take() {
                        self.note_skipped(&item, &error);
                    }
                    items.drain(..length);
                    count = 2 * length;
                    if items.is_empty() {
                        return Ok(Sent::Confirmed);
                    }
                }
                (Err(error), [_, _, ..]) if error.is_refusal => count = length / 2,
                (Err(error), [item]) if error.is_refusal => match self.gap_for(item) {
                    Some(gap) => (skipped, count) = (Some((std::mem::replace(item, gap), error)), 1),
                    None => return Err(self.note_refused(item, error)),
                },
                (other, _) => return other,
            }
        }
    }

    /// The item that replaces a refused one, if an operator has permitted that.
    fn gap_for(&self, item: &Item) -> Option<Item> {
        let key = item.message().and(item.key)?;
        let gap = SinkGap {
            from: key.revision,
            through: key.revision,
            reason: GapReason::Refused,
        };
        let is_skipped =
            self.definition.settings.skip_refused || self.definition.skip == Some(key.position().to_string());
        is_skipped.then_some(Item {
            key: Some(key),
            content: Content::Gap(gap),
        })
    }

    /// Sends one batch of events of QoS 0. The target cannot recognise a repetition, so only a part that it has refused is sent again.
    async fn send_events(&mut self) -> Result<()> {
        if self.events.is_empty() {
            let (events, counts) = self.tap.take(true);
            self.update(|progress| progress.qos0_dropped += counts.map_or(0, |counts| counts.seen - counts.kept));
            self.events = events.into();
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        while items.len() < BATCH_ITEMS_MAX
            && let Some(event) = self
                .events
                .pop_front_if(|event| bytes == 0 || bytes + event.bytes() <= BATCH_BYTES_MAX)
        {
            bytes += event.bytes();
            items.push(Item {
                key: None,
                content: Content::Message(event),
            });
        }
        let mut unsent = items.len() as u64;
        let sending = async {
            let mut parts = Vec::from_iter(Some(&items[..]).filter(|items| !items.is_empty()));
            // A successor gets the same events.
            if !parts.is_empty() && self.state(Consistency::Linearizable).await?.is_none() {
                return Ok(());
            }
            while let Some(part) = parts.pop() {
                match self.send(self.place().confirmed, part).await {
                    Ok(Sent::Confirmed) => unsent -= part.len() as u64,
                    Ok(Sent::Elsewhere(_)) => self.probe_at = Instant::now(),
                    Err(error) if !error.is_refusal => return Err(error),
                    Err(_) if part.len() == 1 => {}
                    Err(_) => {
                        let (first, second) = part.split_at(part.len() / 2);
                        parts.extend([second, first]);
                    }
                }
            }
            Ok(())
        };
        let sent = sending.await;
        self.update(|progress| progress.qos0_dropped += unsent);
        sent
    }

    /// Follows a table whose last item is not the confirmed one.
    async fn continue_at(&mut self, stored: ItemKey) -> Result<()> {
        let confirmed = self.place().confirmed;
        match self.definition.settings.mode {
            SinkMode::State => self.report.lock().place = Place::at(stored),
            // The answer was lost, or a predecessor has got further.
            SinkMode::Messages if stored > confirmed => self.report.lock().place.confirm(stored),
            SinkMode::Messages => {
                let gap = stored.gap_through(confirmed, GapReason::Target);
                self.note_gap(gap);
                let (key, content) = (Some(confirmed), Content::Gap(gap));
                self.send(stored, &[Item { key, content }]).await?;
            }
        }
        Ok(())
    }

    /// Sends one request, and records what the target has confirmed.
    async fn send(&mut self, previous: ItemKey, items: &[Item]) -> Result<Sent> {
        let target = self
            .target
            .as_mut()
            .ok_or_else(|| TargetError::new("the sink has no target"))?;
        let sent = target.send(previous, items).await?;
        if sent == Sent::Confirmed {
            self.backoff.reset();
            self.probe_at = Instant::now() + PROBE_INTERVAL;
            let Report { place, progress, .. } = &mut *self.report.lock();
            items
                .last()
                .and_then(|item| item.key)
                .into_iter()
                .for_each(|key| place.confirm(key));
            let messages = items.iter().filter_map(Item::message);
            progress.sent += items.len() as u64;
            progress.qos0_sent += messages.filter(|message| message.qos() as u8 == 0).count() as u64;
        }
        Ok(sent)
    }

    async fn wait_after(
        &mut self,
        TargetError {
            text,
            retry_after,
            is_refusal,
        }: TargetError,
    ) {
        let wait = self.backoff.next_wait().max(retry_after);
        self.probe_at = Instant::now();
        tracing::warn!(sink = self.name, error = text, wait_s = wait.as_secs(), "sink failed");
        let next_try_at = self.service.log_time_us() + wait.as_micros() as u64;
        self.update(|progress| {
            (progress.state, progress.error, progress.next_try_at) = (JobState::Waiting, Some(text), Some(next_try_at));
            progress.refused.take_if(|_| !is_refusal);
        });
        sleep(wait).await;
    }

    fn clear_error(&self) {
        let progress = &mut self.report.lock().progress;
        if progress.error.take().is_some() {
            (progress.state, progress.next_try_at, progress.refused) = (JobState::Running, None, None);
            tracing::info!(sink = self.name, "sink recovered");
        }
    }

    fn note_refused(&self, item: &Item, error: TargetError) -> TargetError {
        let refused = item.key.zip(item.message()).map(|(key, message)| RefusedItem {
            cursor: key.position().to_string(),
            topic: Some(message.topic().to_string()),
        });
        self.update(|progress| progress.refused = refused);
        error
    }

    fn note_skipped(&mut self, item: &Item, error: &TargetError) {
        self.update(|progress| progress.skipped += 1);
        if self.skip_lines.pass().is_some() {
            let topic = item.message().map(|message| message.topic().as_str());
            let cursor = item.key.map(|key| key.position().to_string());
            tracing::warn!(
                sink = self.name,
                topic,
                cursor,
                error = error.text,
                "sink skipped a refused item"
            );
        }
    }

    fn note_gap(&self, gap: SinkGap) {
        let known = &mut self.report.lock().progress.gap;
        let all = gap.with(*known);
        if known.replace(all).is_none() {
            tracing::warn!(sink = self.name, gap.from, gap.through, "sink has a gap");
        }
    }

    fn place(&self) -> Place {
        self.report.lock().place
    }

    fn update(&self, change: impl FnOnce(&mut SinkProgress)) {
        change(&mut self.report.lock().progress);
    }
}
