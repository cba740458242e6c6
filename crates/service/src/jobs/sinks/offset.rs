//! The offset of a sink: how far it has read and sent its items.

use banyan_api::sink::{GapReason, SinkGap};
use banyan_core::position::MessagePosition;
use serde::{Deserialize, Serialize};

use super::item::ItemKey;

/// Where a sink continues.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkOffset {
    /// The last item that the target has confirmed.
    pub confirmed: ItemKey,
    /// No item up to here remains to be sent.
    pub(super) read: ItemKey,
    /// Each message up to here was confirmed, itself or as a gap. Invariant: `whole <= read`.
    pub(super) whole: ItemKey,
    /// The last message that retention has dropped, until the sink has got there. The messages before it that remain are sent first, and
    /// the gap takes its key, so that keys ascend.
    pub(super) dropped: Option<ItemKey>,
    /// Whether the pass has had its `complete`.
    pub(super) is_complete: bool,
}

impl SinkOffset {
    /// The offset of a sink in the mode `state` whose target has everything up to `key`, and nothing later.
    #[must_use]
    pub fn at(key: ItemKey) -> Self {
        Self {
            confirmed: key,
            read: key,
            ..Self::default()
        }
    }

    /// The offset `next` of a batch that the target has not got, and whose last item is therefore `confirmed`.
    #[must_use]
    pub const fn after_skip(next: Self, confirmed: ItemKey) -> Self {
        Self { confirmed, ..next }
    }

    /// No item up to this position remains to be sent.
    #[must_use]
    pub const fn position(&self) -> MessagePosition {
        self.read.position()
    }

    /// Lets a sink in the mode `state` begin a new pass.
    pub fn start_over(&mut self) {
        self.read = ItemKey::default();
    }

    pub(super) fn begin_after(&mut self, cursor: MessagePosition) {
        let key = ItemKey::new(0, cursor);
        self.read = self.read.max(key);
        if self.dropped.is_none() {
            self.whole = self.whole.max(key);
        }
    }

    /// Records that the target has everything up to `key`.
    pub fn confirm(&mut self, key: ItemKey) {
        if key.pass != self.read.pass {
            self.is_complete = false;
        }
        self.confirmed = key;
        self.read = self.read.max(key);
        self.dropped.take_if(|dropped| *dropped <= key);
    }

    /// The gap that the target will get.
    #[must_use]
    pub fn gap(&self) -> Option<SinkGap> {
        self.dropped
            .map(|dropped| self.whole.gap_through(dropped, GapReason::Retention))
    }
}
