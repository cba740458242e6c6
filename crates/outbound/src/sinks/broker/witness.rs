//! Looks for a witness: a later message that the broker accepts while it refuses the first one. See `evidence`.
//!
//! If the broker begins to accept everything between the two, the witness arrives out of order. So the search takes a small part of
//! the time, and tries only messages that differ from those that it has tried.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_service::jobs::sinks::{BATCH_ITEMS_MAX, Batch, Item, ItemKey, SinkOffset};
use tokio::time::Instant;

use super::Broker;
use super::evidence::{Class, Traits};
use crate::sinks::runner::{Result, SinkRunner};
use crate::sinks::target::{Target, TargetError};

/// A round tries further witnesses for this fraction of the time that the search has lasted, up to the maximum.
const TIME_DIVISOR: u32 = 32;
const ROUND_TIME_MAX: Duration = Duration::from_secs(2);
/// The most batches that a round reads.
const ROUND_READS_MAX: usize = 200;
/// A search that has reached the end begins again after this time, because rights may have changed.
const RESTART_TIME: Duration = Duration::from_secs(60);
/// The content may be the cause. So this many next messages are tried even if they are alike, and then ever fewer.
const NEAR_COUNT: u64 = 8;

/// The progress of the search behind one refused message.
pub(super) struct Search {
    refused: ItemKey,
    since: Instant,
    restart_at: Instant,
    /// The start of the next read.
    offset: SinkOffset,
    /// The last message that was considered, and the number of those.
    through: (ItemKey, u64),
    /// The smallest size that was tried, bytes.
    tried: BTreeMap<Class, usize>,
}

impl Search {
    fn behind(refused: Traits, offset: SinkOffset, since: Instant) -> Self {
        Self {
            refused: refused.key,
            since,
            restart_at: Instant::now() + RESTART_TIME,
            offset,
            through: (refused.key, 0),
            tried: BTreeMap::from([(refused.class, refused.bytes)]),
        }
    }

    /// Considers the next message. Returns whether it is worth trying.
    fn picks(&mut self, broker: &Broker, message: Traits) -> bool {
        if message.key <= self.through.0 || broker.acknowledged.contains_key(&message.key) {
            return false;
        }
        let count = self.through.1 + 1;
        self.through = (message.key, count);
        let is_picked = self.tried.get(&message.class).is_none_or(|bytes| {
            let may_pass = 2 * message.bytes <= *bytes || count <= NEAR_COUNT || count.is_power_of_two();
            may_pass && !broker.evidence.is_forbidden(message)
        });
        if is_picked {
            let bytes = self.tried.entry(message.class).or_insert(message.bytes);
            *bytes = message.bytes.min(*bytes);
        }
        is_picked
    }
}

/// The result of a round of the search.
pub(in crate::sinks) enum Found {
    /// The refused message is to be sent again.
    Witness,
    /// The refused message is the last one, and is to be skipped.
    Enough,
    Nothing,
}

impl SinkRunner<'_> {
    /// The number of first items to which `batch` is cut, so that a message at which the broker has failed is sent alone.
    pub(in crate::sinks) fn isolating_count(&mut self, batch: &Batch) -> Option<usize> {
        let suspect = self.broker().ok()?.suspect?;
        let index = batch.items.iter().position(|item| item.key == Some(suspect))?;
        (batch.items.len() > 1).then_some(index.max(1))
    }

    /// Runs a round of the search behind `item`, the only one of `batch`.
    pub(in crate::sinks) async fn seek_witness(&mut self, batch: &Batch, item: &Item) -> Result<Found> {
        let (Some(refused), Some(snapshot)) = (Traits::of(item), self.confirmed_state().await?) else {
            return Ok(Found::Nothing);
        };
        let former = self
            .broker()?
            .search
            .take()
            .filter(|search| search.refused == refused.key);
        let mut search = former.unwrap_or_else(|| Search::behind(refused, batch.next, Instant::now()));
        let (mut time, mut found) = (
            (search.since.elapsed() / TIME_DIVISOR).min(ROUND_TIME_MAX),
            Found::Nothing,
        );
        'round: for _ in 0..ROUND_READS_MAX {
            let later = self.read_at(&snapshot, search.offset, BATCH_ITEMS_MAX)?;
            let broker = self.broker()?;
            for item in &later.items {
                if Traits::of(item).is_some_and(|message| search.picks(broker, message)) {
                    let begun = Instant::now();
                    if broker.send_witness(item).await {
                        return Ok(Found::Witness);
                    }
                    time = time.saturating_sub(begun.elapsed());
                    if time.is_zero() {
                        break 'round;
                    }
                }
            }
            search.offset = later.next;
            if !later.has_more {
                if search.through.1 == 0 && broker.evidence.gives_up_last(refused) {
                    found = Found::Enough;
                } else if Instant::now() >= search.restart_at {
                    search = Search::behind(refused, batch.next, search.since);
                }
                break;
            }
            tokio::task::yield_now().await;
        }
        self.broker()?.search = Some(search);
        Ok(found)
    }

    fn broker(&mut self) -> Result<&mut Broker> {
        let broker = self.target.as_mut().and_then(Target::broker);
        broker.ok_or_else(|| TargetError::new("the sink has no broker"))
    }
}
