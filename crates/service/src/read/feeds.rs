//! Connects change feeds and message streams to the dispatcher, without delaying writers.

use std::sync::Arc;

use banyan_broker::Broker;
pub use banyan_broker::{ChangeWatch, Message, Tap};
use banyan_consensus::Replica;
use banyan_core::position::MessagePosition;
use banyan_security::{Access, Readable};
use tokio::sync::Semaphore;

use crate::layers::Layers;
use crate::read::reader::Reader;

/// Number of feeds that continue before the runtime polls its sockets again.
const FEED_TURNS: usize = 4;

/// Wakes change feeds, and opens message streams.
pub struct Feeds {
    replica: Arc<Replica>,
    broker: Arc<Broker>,
    reader: Arc<Reader>,
    turns: Semaphore,
}

impl Feeds {
    pub(crate) fn new(layers: &Layers, reader: &Arc<Reader>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            broker: Arc::clone(&layers.broker),
            reader: Arc::clone(reader),
            turns: Semaphore::new(FEED_TURNS),
        }
    }

    /// Watches the changes of the topics in `readable`.
    #[must_use]
    pub fn watch_changes(&self, readable: &Readable) -> ChangeWatch {
        self.broker.watches().watch(readable.filters())
    }

    /// Samples the future messages of `readable`, which was made from at least one filter: `kept_max` per period.
    #[must_use]
    pub fn tap_messages(&self, readable: &Readable, kept_max: u64) -> Tap {
        let filters = readable.filters().unwrap_or_default();
        self.broker
            .taps()
            .open(filters, self.replica.applied().revision, kept_max)
    }

    /// Waits until a change after `position` may match `watch`, or the rights of `access` have changed after it.
    pub async fn wait_for_change(&self, access: &Access, watch: &ChangeWatch, position: MessagePosition) {
        tokio::select! {
            biased;
            () = watch.changed_after(position) => {}
            () = self.rights_changed_after(access, position.revision) => {}
        }
    }

    /// Lets other tasks run before a woken feed reads. One write can wake thousands of feeds: they queue here instead of
    /// in front of the next write, and each then reads all changes that were applied meanwhile.
    pub async fn wait_for_turn(&self) {
        let _turn = self.turns.acquire().await;
        tokio::task::yield_now().await;
    }

    async fn rights_changed_after(&self, access: &Access, revision: u64) {
        let changed = access.changed_after(revision).await;
        let mut applied = self.reader.applied_revision();
        // Rules are published before the state that contains them.
        if applied.wait_for(|applied| *applied >= changed).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
