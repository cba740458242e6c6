//! Reads the next items of a sink from a snapshot. A read changes nothing, so after a failure the sink reads again from the same offset.

use std::sync::Arc;

use banyan_api::sink::{GapReason, SinkGap, SinkMode, SinkSettings};
use banyan_api::url::BrokerUrl;
use banyan_broker::{Broker, ChangeWatch, Message};
use banyan_core::keyspace::Tombstone;
use banyan_core::keyspace::job::{Sink, SinkQueue};
use banyan_core::position::MessagePosition;
use banyan_core::publisher::SOURCE_PREFIX;
use banyan_core::state::{ByTopic, Change, ChangeKind, ChangeRow, ChangeScan, StateSnapshot, WaitingRow};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicFilter;

use super::SinkKind;
use super::item::{Content, Item, ItemKey};
use super::offset::SinkOffset;
use crate::clients::groups::Ages;
use crate::jobs::JobKind;

/// Most items of a batch.
pub const BATCH_ITEMS_MAX: usize = 500;
/// Largest size of a batch of several items, bytes.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// Rows of one read from the store.
const CHUNK_ROWS: usize = 250;
/// Approximate size of such a read, bytes.
const CHUNK_BYTES: usize = 256 * 1024;
/// A batch ends after so many reads, also if few rows match.
const CHUNKS_MAX: usize = 64;
/// Messages are read by topic if few rows match.
const MESSAGES_BY_TOPIC: ByTopic = ByTopic::Sparse(16);

/// The items after an offset.
#[derive(Debug, Default)]
pub struct Batch {
    /// The items, ordered by their keys.
    pub items: Vec<Item>,
    /// The offset once the target has confirmed them.
    pub next: SinkOffset,
    /// Whether the snapshot may have further items.
    pub has_more: bool,
    /// Messages that retention has dropped, in this batch or ahead of it.
    pub gap: Option<SinkGap>,
    /// The positions of the events before `next` that are not sent, because they have expired.
    pub expired: Vec<MessagePosition>,
    /// Since when the first message waits, microseconds of log time.
    pub oldest_at_us: Option<u64>,
    /// The size of the items.
    pub bytes: usize,
    items_max: usize,
    bytes_max: usize,
    expiry_time_us: u64,
}

/// The changes of one read from the store, and the position after which the next begins; `None` at the end.
type Chunk = (Vec<WaitingRow>, Option<MessagePosition>);

/// Reads the items of one sink.
pub struct ItemReader {
    name: String,
    /// The filters of the sink, including the former ones whose messages wait.
    filters: Vec<TopicFilter>,
    /// The filters of its settings.
    present: Vec<TopicFilter>,
    mode: SinkMode,
    /// The revision before which all passes are void.
    first_pass: u64,
    /// Whether the target is a broker, which ignores `reset` and `complete`.
    is_broker: bool,
    /// See [`SinkDefinition::deletions_after`](super::SinkDefinition::deletions_after).
    deletions_after: Option<MessagePosition>,
    /// The positions of recent matches, so that a sink that keeps up reads no others.
    watch: ChangeWatch,
}

impl ItemReader {
    /// Creates a reader of the items of `sink` that are in the log.
    #[must_use]
    pub fn new(broker: &Broker, name: &str, sink: &Sink, settings: &SinkSettings) -> Self {
        // They were checked when they were set.
        let present = Vec::from_iter(settings.filters.iter().filter_map(|text| TopicFilter::parse(text).ok()));
        let mut filters = present.clone();
        filters.extend(sink.input.holders().map(|(filter, _)| filter.clone()));
        filters.sort();
        filters.dedup();
        Self {
            name: name.to_owned(),
            watch: match settings.mode {
                SinkMode::Messages => broker.watches().watch_messages(&filters),
                SinkMode::State => broker.watches().watch(Some(&filters)),
            },
            filters,
            present,
            mode: settings.mode,
            first_pass: sink.pass,
            is_broker: BrokerUrl::is_meant(&settings.to),
            deletions_after: SinkKind::definition(sink)
                .ok()
                .and_then(|definition| definition.deletions_after)
                .map(ItemKey::position),
        }
    }

    /// Completes when there may be an item after `offset`.
    pub async fn wait(&self, offset: &SinkOffset) {
        self.watch.changed_after(offset.read.position()).await;
    }

    /// Up to `items_max` items after `offset`, without the events that have expired by `expiry_time_us`. Only a single item may exceed
    /// `bytes_max`. Blocks.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn read(
        &self,
        snapshot: &StateSnapshot,
        offset: SinkOffset,
        (items_max, bytes_max): (usize, usize),
        expiry_time_us: u64,
        ages: &Ages,
    ) -> Result<Batch, StoreError> {
        let mut batch = Batch {
            next: offset,
            items_max,
            bytes_max,
            expiry_time_us,
            ..Batch::default()
        };
        // The offset may be that of a runner with a newer state. Older values must not become a part of its pass.
        let is_reached = snapshot.revision >= offset.read.pass.max(offset.read.revision);
        if !is_reached {
            return Ok(batch);
        }
        let Some(sink) = snapshot.sinks().get(&self.name) else {
            return Ok(batch);
        };
        let queue = &sink.input;
        self.advance(&mut self.scan(), snapshot, queue, &mut batch.next.read);
        match self.mode {
            SinkMode::Messages => self.read_messages(snapshot, queue, &mut batch, ages)?,
            SinkMode::State => self.read_state(snapshot, queue, &mut batch, ages)?,
        }
        batch.next.confirmed = batch.items.last().and_then(|item| item.key).unwrap_or(offset.confirmed);
        Ok(batch)
    }

    /// The next current values, perhaps `with_deletions`, with a position in `after..=through`, and the position up to which there are no others. One value
    /// may exceed `bytes_max`. Blocks.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn values(
        &self,
        snapshot: &StateSnapshot,
        (after, through): (MessagePosition, MessagePosition),
        (items_max, bytes_max): (usize, usize),
        with_deletions: bool,
        now_us: u64,
    ) -> Result<(Vec<Item>, MessagePosition), StoreError> {
        let changes = snapshot.changes_of(&self.present, after, CHUNK_ROWS, bytes_max.clamp(1, CHUNK_BYTES))?;
        let mut items = Vec::new();
        let mut passed = after;
        for row in changes.rows.into_iter().take_while(|row| row.position <= through) {
            if items.len() == items_max {
                return Ok((items, passed));
            }
            let change = self.waiting(snapshot, row).change;
            passed = change.position();
            // The sink has never sent a deletion from before its first pass.
            if (matches!(change.kind, ChangeKind::Put { .. }) || with_deletions && change.revision > self.first_pass)
                && change.expires_at_us().is_none_or(|at_us| at_us > now_us)
                && !change.is_letter_of_sink(&self.name)
            {
                let message = Arc::new(Message::of_change(&change, now_us));
                items.push(Item::new(Some(ItemKey::new(0, passed)), Content::Message(message)));
            }
        }
        Ok((items, changes.next.map_or(through, |next| next.min(through))))
    }

    fn read_messages(
        &self,
        snapshot: &StateSnapshot,
        queue: &SinkQueue,
        batch: &mut Batch,
        ages: &Ages,
    ) -> Result<(), StoreError> {
        // The sink has sent the messages up to its offset, and its watch has excluded any after that.
        let unread = batch.next.read;
        let mark = snapshot.dropped_of(queue).map(|mark| ItemKey::new(0, mark));
        batch.next.dropped = batch.next.dropped.or(mark.filter(|mark| *mark > unread));
        batch.gap = batch.next.gap();
        self.fill(snapshot, queue, batch, ages)?;
        let has_room = batch.has_room();
        let next = &mut batch.next;
        match next.dropped.zip(batch.gap) {
            None => next.whole = next.read,
            Some((dropped, _)) if next.read < dropped => {}
            // The batch ends here, because retention may have dropped later messages since.
            Some((dropped, gap)) if has_room => {
                next.read = dropped;
                next.whole = dropped;
                next.dropped = None;
                batch.has_more = true;
                batch.push(dropped, Content::Gap(gap));
            }
            // The gap begins the next batch.
            Some((dropped, _)) => {
                next.read = ItemKey::new(0, dropped.position().previous());
                batch.has_more = true;
            }
        }
        Ok(())
    }

    fn read_state(
        &self,
        snapshot: &StateSnapshot,
        queue: &SinkQueue,
        batch: &mut Batch,
        ages: &Ages,
    ) -> Result<(), StoreError> {
        let read = batch.next.read;
        // A pass has sent no topic that was deleted before it began.
        let needs_deletions_after = read.position().max(MessagePosition::end_of(read.pass));
        if read.pass < self.first_pass || !snapshot.has_deletions_after(needs_deletions_after) {
            let owed_after = match read.pass < self.first_pass {
                true => self.deletions_after,
                false => self.is_broker.then_some(needs_deletions_after),
            };
            let end = ItemKey::new(0, MessagePosition::end_of(snapshot.revision));
            let lost_after = owed_after.filter(|after| !snapshot.has_deletions_after(*after));
            batch.gap = lost_after.map(|after| ItemKey::new(0, after).gap_through(end, GapReason::Retention));
            batch.next = SinkOffset::at(ItemKey::new(snapshot.revision, MessagePosition::default()));
            batch.push(batch.next.read, Content::Reset);
        }
        self.fill(snapshot, queue, batch, ages)?;
        if !batch.next.is_complete && !batch.has_more {
            match batch.has_room() {
                true => {
                    batch.next.is_complete = true;
                    batch.push(batch.next.read, Content::Complete);
                }
                false => batch.has_more = true,
            }
        }
        Ok(())
    }

    /// Adds messages until the batch is full, or reaches its gap or the end of `snapshot`.
    fn fill(
        &self,
        snapshot: &StateSnapshot,
        queue: &SinkQueue,
        batch: &mut Batch,
        ages: &Ages,
    ) -> Result<(), StoreError> {
        let pass = batch.next.read.pass;
        let end = MessagePosition::end_of(snapshot.revision);
        let mut scan = self.scan();
        batch.has_more = true;
        for _ in 0..CHUNKS_MAX {
            self.advance(&mut scan, snapshot, queue, &mut batch.next.read);
            let after = batch.next.read.position();
            if after >= end {
                batch.has_more = false;
                break;
            }
            let rows_max = CHUNK_ROWS.min(8 * batch.items_max);
            let (rows, next) = self.chunk(&mut scan, snapshot, after, rows_max)?;
            let former_count = batch.items.len();
            for row in rows {
                let key = ItemKey::new(pass, row.change.position());
                if let Some(dropped) = batch.next.dropped.filter(|dropped| *dropped <= key) {
                    batch.next.read = dropped;
                    return Ok(());
                }
                if self.is_its_message(&row, queue, pass) {
                    if self.has_expired(&row.change, batch.expiry_time_us) {
                        batch.expired.push(key.position());
                    } else if !batch.add(key, &row, ages) {
                        return Ok(());
                    }
                }
                batch.next.read = key;
            }
            batch.next.read = ItemKey::new(pass, next.unwrap_or(end));
            scan.count_matches(batch.items.len() - former_count, rows_max);
        }
        Ok(())
    }

    /// A scan for one batch.
    const fn scan(&self) -> ChangeScan {
        ChangeScan::new(match self.mode {
            SinkMode::Messages => MESSAGES_BY_TOPIC,
            SinkMode::State => ByTopic::Never,
        })
    }

    fn chunk(
        &self,
        scan: &mut ChangeScan,
        snapshot: &StateSnapshot,
        after: MessagePosition,
        rows_max: usize,
    ) -> Result<Chunk, StoreError> {
        Ok(match self.mode {
            SinkMode::Messages => {
                let waiting =
                    scan.read_for_sink(snapshot, (&self.name, &self.filters), after, rows_max, CHUNK_BYTES)?;
                (waiting.rows, waiting.next)
            }
            SinkMode::State => {
                let latest = scan.read(snapshot, &self.filters, after, rows_max, CHUNK_BYTES)?;
                (
                    latest.rows.into_iter().map(|row| self.waiting(snapshot, row)).collect(),
                    latest.next,
                )
            }
        })
    }

    /// The latest change of a topic as a message. For a broker, the deletion by a source has its publisher, so that it is not sent back.
    fn waiting(&self, snapshot: &StateSnapshot, row: ChangeRow) -> WaitingRow {
        let source = row.tombstone.and_then(|tombstone| tombstone.source);
        let mut waiting = WaitingRow::from(row);
        if self.is_broker
            && source.is_some()
            && let ChangeKind::Delete(deletion) = &mut waiting.change.kind
        {
            let mut publishers = snapshot
                .definitions()
                .sources
                .keys()
                .map(|name| [SOURCE_PREFIX, name].concat());
            let publisher = publishers.find(|publisher| Tombstone::source_of(publisher.as_bytes()) == source);
            deletion.publisher = publisher.unwrap_or_default().into();
        }
        waiting
    }

    fn is_its_message(&self, WaitingRow { change, audience, .. }: &WaitingRow, queue: &SinkQueue, pass: u64) -> bool {
        let is_selected = match self.mode {
            SinkMode::Messages => queue.matches(&change.topic, change.position()),
            SinkMode::State => {
                change.revision > pass
                    || matches!(change.kind, ChangeKind::Put { .. })
                    || self.deletions_after.is_some_and(|after| change.position() > after)
            }
        };
        audience.is_some() || is_selected && !change.is_letter_of_sink(&self.name)
    }

    /// The expiry of an event is a deadline for its delivery. That of a value only ends its time as the state, and a deletion follows.
    fn has_expired(&self, change: &Change, now_us: u64) -> bool {
        self.mode == SinkMode::Messages
            && !matches!(change.kind, ChangeKind::Put { .. })
            && change.expires_at_us().is_some_and(|at_us| at_us <= now_us)
    }

    /// Advances `read` over the changes that the watch excludes. The watch has no positions of addressed messages.
    fn advance(&self, scan: &mut ChangeScan, snapshot: &StateSnapshot, queue: &SinkQueue, read: &mut ItemKey) {
        let mut after = read.position();
        let upcoming = if after >= queue.addressed_through {
            self.watch.after(after)
        } else {
            None
        };
        scan.skip_unmatched(snapshot, &mut after, upcoming);
        *read = ItemKey::new(read.pass, after);
    }
}

impl Batch {
    fn push(&mut self, key: ItemKey, content: Content) {
        self.items.push(Item::new(Some(key), content));
    }

    fn has_room(&self) -> bool {
        self.items.len() < self.items_max
    }

    /// Returns whether there was room.
    fn add(&mut self, key: ItemKey, WaitingRow { change, audience, .. }: &WaitingRow, ages: &Ages) -> bool {
        let item = Item {
            key: Some(key),
            content: Content::Message(Arc::new(Message::of_change(change, ages.now_us))),
            is_late: audience.as_ref().is_some_and(|audience| audience.is_late),
            is_resent: false,
            expired_at_us: match &change.kind {
                ChangeKind::Delete(deletion) => deletion.cause.expired_at_us(),
                _ => None,
            },
        };
        if !self.has_room() || !self.items.is_empty() && self.bytes + item.bytes() > self.bytes_max {
            return false;
        }
        self.oldest_at_us.get_or_insert_with(|| {
            // A value that is older than the pass has waited only since that began.
            let age_us = if change.revision > key.pass {
                ages.of(change)
            } else {
                ages.of_revision(key.pass)
            };
            ages.now_us.saturating_sub(age_us)
        });
        self.bytes += item.bytes();
        self.items.push(item);
        true
    }
}
