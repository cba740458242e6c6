//! The items of a sink, and their order.

use std::sync::Arc;

use banyan_api::sink::{GapReason, SinkGap};
use banyan_broker::Message;
use banyan_core::position::MessagePosition;
use serde::{Deserialize, Serialize};

/// The order of items. The default precedes all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ItemKey {
    /// In the mode `state`, the revision at which the sink last began to send all values; otherwise 0.
    pub pass: u64,
    /// The revision of the item.
    pub revision: u64,
    /// The index of the item within its revision.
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

    /// The position of the item in the log, which is its cursor.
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

/// The unit that a sink sends: a message, or a marker.
#[derive(Debug, Clone)]
pub struct Item {
    /// `None` for an event of QoS 0 that is not in the log, and for a resent value.
    pub key: Option<ItemKey>,
    /// The message or marker.
    pub content: Content,
    /// Whether the item is a write that has lost by its timestamp.
    pub is_late: bool,
    /// Whether the item is a value that a broker gets again. It has no key, and needs an acknowledgement nevertheless.
    pub is_resent: bool,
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
            is_resent: false,
            expired_at_us: None,
        }
    }

    /// The time of the message, or of an expiry, microseconds since the Unix epoch.
    #[must_use]
    pub fn time_us(&self) -> Option<u64> {
        self.expired_at_us.or_else(|| self.message()?.time_us())
    }

    /// The name of the kind of item, as targets get it.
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

    /// The message, unless the item is a marker.
    #[must_use]
    pub fn message(&self) -> Option<&Message> {
        match &self.content {
            Content::Message(message) => Some(message),
            _ => None,
        }
    }

    /// The size of the topic, payload and properties.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.message()
            .map_or(0, |message| message.bytes() - size_of::<Message>())
    }
}
