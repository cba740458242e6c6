//! The items of a sink, and its place among them.

use std::sync::Arc;

use banyan_api::sink::{GapReason, SinkGap};
use banyan_broker::Message;
use banyan_core::feature::{COUNTS_MESSAGES, FeatureLevel};
use banyan_core::position::MessagePosition;
use serde::{Deserialize, Serialize};

/// The order of items. The default precedes all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ItemKey {
    /// In the mode `state`, the revision at which the sink last began to send all values; otherwise 0.
    pub pass: u64,
    /// The revision of the item.
    pub revision: u64,
    /// Its place within that.
    pub ordinal: u32,
}

impl ItemKey {
    pub(super) const fn new(pass: u64, MessagePosition { revision, ordinal }: MessagePosition) -> Self {
        Self {
            pass,
            revision,
            ordinal,
        }
    }

    /// Its position in the log, which is its cursor.
    #[must_use]
    pub const fn position(self) -> MessagePosition {
        MessagePosition {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }

    /// The gap of the messages after this one, up to `last`.
    #[must_use]
    pub fn gap_through(self, last: Self, reason: GapReason) -> SinkGap {
        SinkGap {
            from: self.position().next().map_or(self.revision, |next| next.revision),
            through: last.revision,
            reason,
        }
    }
}

/// What a sink sends.
#[derive(Debug, Clone)]
pub struct Item {
    /// `None` for an event of QoS 0 that is not in the log.
    pub key: Option<ItemKey>,
    /// Its content.
    pub content: Content,
    /// Whether it is a write that has lost by its timestamp.
    pub is_late: bool,
    /// For the deletion of a value that has expired: the time of that, microseconds since the Unix epoch.
    pub expired_at_us: Option<u64>,
}

/// The kinds of items.
#[derive(Debug, Clone)]
pub enum Content {
    /// A value, a deletion or an event.
    Message(Arc<Message>),
    /// Messages are missing.
    Gap(SinkGap),
    /// All values follow.
    Reset,
    /// Topics that were not sent since the reset do not exist.
    Complete,
}

impl Item {
    /// An item that is neither late nor an expiry.
    #[must_use]
    pub const fn new(key: Option<ItemKey>, content: Content) -> Self {
        Self {
            key,
            content,
            is_late: false,
            expired_at_us: None,
        }
    }

    /// The time of its message, or of an expiry, microseconds since the Unix epoch.
    #[must_use]
    pub fn time_us(&self) -> Option<u64> {
        self.expired_at_us.or_else(|| self.message()?.time_us())
    }

    /// Its kind, as targets get it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match &self.content {
            Content::Message(message) if !message.retain() => "event",
            Content::Message(message) if message.payload().is_empty() => "deletion",
            Content::Message(_) => "value",
            Content::Gap(_) => "gap",
            Content::Reset => "reset",
            Content::Complete => "complete",
        }
    }

    /// Its message, if it is one.
    #[must_use]
    pub fn message(&self) -> Option<&Message> {
        match &self.content {
            Content::Message(message) => Some(message),
            _ => None,
        }
    }

    /// The size of its topic, payload and properties.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.message()
            .map_or(0, |message| message.bytes() - size_of::<Message>())
    }
}

/// Where a sink continues.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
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

impl Place {
    /// The place of a sink in the mode `state` whose target has everything up to `key`, and nothing later.
    #[must_use]
    pub fn at(key: ItemKey) -> Self {
        Self {
            confirmed: key,
            read: key,
            ..Self::default()
        }
    }

    /// The place `next` of a batch that the target has not got, and whose last item is therefore `confirmed`.
    #[must_use]
    pub const fn after_skip(next: Self, confirmed: ItemKey) -> Self {
        Self { confirmed, ..next }
    }

    /// Lets a sink in the mode `state` begin a new pass.
    pub fn start_over(&mut self) {
        self.read = ItemKey::default();
    }

    /// The position up to which the sink needs no stored message. Below the `level` of counts, the marks of retention are found from
    /// there, so it stays before a gap until the target has that.
    pub(super) fn cursor(&self, level: FeatureLevel) -> MessagePosition {
        if level >= COUNTS_MESSAGES {
            self.read
        } else {
            self.whole
        }
        .position()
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
        self.is_complete &= key.pass == self.read.pass;
        (self.confirmed, self.read) = (key, self.read.max(key));
        self.dropped.take_if(|dropped| *dropped <= key);
    }

    /// The gap that the target will get.
    #[must_use]
    pub fn gap(&self) -> Option<SinkGap> {
        self.dropped
            .map(|dropped| self.whole.gap_through(dropped, GapReason::Retention))
    }
}
