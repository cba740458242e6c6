//! Reads the next items of a sink from a snapshot. A read changes nothing, so after a failure the sink reads again from the same place.

use std::sync::Arc;

use banyan_api::sink::{SinkGap, SinkMode};
use banyan_broker::{ChangeWatch, Message};
use banyan_core::keyspace::sync::SinkQueue;
use banyan_core::position::MessagePosition;
use banyan_core::state::{ByTopic, Change, ChangeKind, ChangeScan, StateSnapshot, WaitingRow};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicFilter;

use super::place::{Content, Item, ItemKey, Place};
use crate::groups::Ages;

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

/// The items after a place.
#[derive(Debug, Default)]
pub struct Batch {
    /// By their keys.
    pub items: Vec<Item>,
    /// The place once the target has confirmed them.
    pub next: Place,
    /// Whether the snapshot may have further items.
    pub has_more: bool,
    /// Messages that retention has dropped, in this batch or ahead of it.
    pub gap: Option<SinkGap>,
    /// Since when its first message waits, microseconds of log time.
    pub oldest_at_us: Option<u64>,
    bytes: usize,
}

/// The changes of one read from the store, and the position after which the next begins; `None` at the end.
type Chunk = (Vec<Change>, Option<MessagePosition>);

/// Reads the items of one sink.
pub struct Source {
    pub(super) filters: Vec<TopicFilter>,
    pub(super) mode: SinkMode,
    /// Earlier passes are void.
    pub(super) first_pass: u64,
    /// Has the positions of recent matches, so that a sink that keeps up reads no others.
    pub(super) watch: ChangeWatch,
}

impl Source {
    /// Completes when there may be an item after `place`.
    pub async fn wait(&self, place: &Place) {
        self.watch.changed_after(place.read.position()).await;
    }

    /// The items after `place`. Blocks.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn read(&self, snapshot: &StateSnapshot, place: Place, ages: &Ages) -> Result<Batch, StoreError> {
        let mut batch = Batch {
            next: place,
            ..Batch::default()
        };
        // The place is that of a runner with a newer state. Older values must not become a part of its pass.
        if snapshot.revision < place.read.pass.max(place.read.revision) {
            return Ok(batch);
        }
        self.advance(&mut self.scan(), snapshot, &mut batch.next.read);
        match self.mode {
            SinkMode::Messages => self.read_messages(snapshot, &mut batch, ages)?,
            SinkMode::State => self.read_state(snapshot, &mut batch, ages)?,
        }
        batch.next.confirmed = batch.items.last().and_then(|item| item.key).unwrap_or(place.confirmed);
        Ok(batch)
    }

    fn read_messages(&self, snapshot: &StateSnapshot, batch: &mut Batch, ages: &Ages) -> Result<(), StoreError> {
        let hold = SinkQueue {
            filters: self.filters.clone(),
            cursor: batch.next.read.position(),
            ..SinkQueue::default()
        };
        let mark = snapshot.dropped_of(&hold).map(|mark| ItemKey::new(0, mark));
        batch.next.dropped = batch.next.dropped.or(mark);
        batch.gap = batch.next.gap();
        self.fill(snapshot, batch, ages)?;
        let (has_room, next) = (batch.items.len() < BATCH_ITEMS_MAX, &mut batch.next);
        match next.dropped.zip(batch.gap) {
            None => next.whole = next.read,
            Some((dropped, _)) if next.read < dropped => {}
            // The batch ends here, because retention may have dropped later messages since.
            Some((dropped, gap)) if has_room => {
                (next.read, next.whole, next.dropped, batch.has_more) = (dropped, dropped, None, true);
                batch.push(dropped, Content::Gap(gap));
            }
            Some((dropped, _)) => (next.read, batch.has_more) = (ItemKey::new(0, dropped.position().previous()), true),
        }
        Ok(())
    }

    fn read_state(&self, snapshot: &StateSnapshot, batch: &mut Batch, ages: &Ages) -> Result<(), StoreError> {
        let read = batch.next.read;
        // A pass has sent no topic that was deleted before it began.
        let needs_deletions_after = read.position().max(MessagePosition::end_of(read.pass));
        if read.pass < self.first_pass || !snapshot.has_deletions_after(needs_deletions_after) {
            batch.next = Place::at(ItemKey::new(snapshot.revision, MessagePosition::default()));
            batch.push(batch.next.read, Content::Reset);
        }
        self.fill(snapshot, batch, ages)?;
        if !batch.next.is_complete && !batch.has_more {
            match batch.items.len() < BATCH_ITEMS_MAX {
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
    fn fill(&self, snapshot: &StateSnapshot, batch: &mut Batch, ages: &Ages) -> Result<(), StoreError> {
        let (pass, end) = (batch.next.read.pass, MessagePosition::end_of(snapshot.revision));
        let mut scan = self.scan();
        batch.has_more = true;
        for _ in 0..CHUNKS_MAX {
            self.advance(&mut scan, snapshot, &mut batch.next.read);
            let after = batch.next.read.position();
            if after >= end {
                batch.has_more = false;
                break;
            }
            let (changes, next) = self.chunk(&mut scan, snapshot, after)?;
            let former_count = batch.items.len();
            for change in changes {
                let key = ItemKey::new(pass, change.position());
                if let Some(dropped) = batch.next.dropped.filter(|dropped| *dropped <= key) {
                    batch.next.read = dropped;
                    return Ok(());
                }
                if self.sends(&change, pass, ages.now_us) && !batch.add(key, &change, ages) {
                    return Ok(());
                }
                batch.next.read = key;
            }
            batch.next.read = ItemKey::new(pass, next.unwrap_or(end));
            scan.count_matches(batch.items.len() - former_count, CHUNK_ROWS);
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
    ) -> Result<Chunk, StoreError> {
        Ok(match self.mode {
            SinkMode::Messages => {
                let waiting = scan.read_for_sink(snapshot, ("", &self.filters), after, CHUNK_ROWS, CHUNK_BYTES)?;
                (waiting.rows.into_iter().map(|row| row.change).collect(), waiting.next)
            }
            SinkMode::State => {
                let latest = scan.read(snapshot, &self.filters, after, CHUNK_ROWS, CHUNK_BYTES)?;
                (
                    latest
                        .rows
                        .into_iter()
                        .map(|row| WaitingRow::from(row).change)
                        .collect(),
                    latest.next,
                )
            }
        })
    }

    fn sends(&self, change: &Change, pass: u64, now_us: u64) -> bool {
        match self.mode {
            SinkMode::Messages => {
                self.filters.iter().any(|filter| filter.matches(&change.topic))
                    && change.expires_at_us().is_none_or(|at_us| at_us > now_us)
            }
            SinkMode::State => change.revision > pass || matches!(change.kind, ChangeKind::Put { .. }),
        }
    }

    /// Advances `read` over the changes that the watch excludes.
    fn advance(&self, scan: &mut ChangeScan, snapshot: &StateSnapshot, read: &mut ItemKey) {
        let mut after = read.position();
        scan.skip_unmatched(snapshot, &mut after, self.watch.after(read.position()));
        *read = ItemKey::new(read.pass, after);
    }
}

impl Batch {
    fn push(&mut self, key: ItemKey, content: Content) {
        self.items.push(Item {
            key: Some(key),
            content,
        });
    }

    /// Returns whether there was room.
    fn add(&mut self, key: ItemKey, change: &Change, ages: &Ages) -> bool {
        let item = Item {
            key: Some(key),
            content: Content::Message(Arc::new(Message::of_change(change, ages.now_us))),
        };
        if self.items.len() >= BATCH_ITEMS_MAX || !self.items.is_empty() && self.bytes + item.bytes() > BATCH_BYTES_MAX
        {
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
