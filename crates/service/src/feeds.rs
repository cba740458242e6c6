//! Connects change feeds and message streams to the dispatcher, without delaying writers.

use std::sync::Arc;

pub use banyan_broker::{ChangeWatch, Message, Tap};
use banyan_budget::Budgets;
use banyan_core::position::MessagePosition;
use banyan_security::Readable;

use crate::Service;

/// Number of feeds that continue before the runtime polls its sockets again.
pub(crate) const FEED_TURNS: usize = 4;

impl Service {
    /// The budgets that all clients of this node share.
    #[must_use]
    pub fn budgets(&self) -> &Arc<Budgets> {
        self.0.broker.budgets()
    }

    /// Watches the changes of the topics in `readable`.
    #[must_use]
    pub fn watch_changes(&self, readable: &Readable) -> ChangeWatch {
        self.0.broker.watches().watch(readable.filters())
    }

    /// Samples the future messages of `readable`, which was made from at least one filter: `kept_max` per period.
    #[must_use]
    pub fn tap_messages(&self, readable: &Readable, kept_max: u64) -> Tap {
        let filters = readable.filters().unwrap_or_default();
        self.0
            .broker
            .taps()
            .open(filters, self.0.replica.applied().revision, kept_max)
    }

    /// Waits until a change after `position` may match `watch`, or the rules have changed after it.
    pub async fn wait_for_change(&self, watch: &ChangeWatch, position: MessagePosition) {
        tokio::select! {
            biased;
            () = watch.changed_after(position) => {}
            () = self.rules_changed_after(position.revision) => {}
        }
    }

    /// Lets other tasks run before a woken feed reads. One write can wake thousands of feeds: they queue here instead of
    /// in front of the next write, and each then reads all changes that were applied meanwhile.
    pub async fn wait_for_feed_turn(&self) {
        let _turn = self.0.feed_turns.acquire().await;
        tokio::task::yield_now().await;
    }

    async fn rules_changed_after(&self, revision: u64) {
        let (mut rules, mut applied) = (self.authenticator().rules().follow(), self.applied_revision());
        let changed = rules
            .wait_for(|rules| rules.revision() > revision)
            .await
            .map(|rules| rules.revision());
        // Rules are published before the state that contains them.
        if let Ok(changed) = changed
            && applied.wait_for(|applied| *applied >= changed).await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}
