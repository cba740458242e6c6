//! Tells a connection which unrecorded messages the connection that it has displaced has sent, so that only these get DUP.
//!
//! ```text
//! Connect ──► log ──► the former node closes its connection ──► Disconnect{sent_through} ──► log ──► the node of the new connection
//! ```
//!
//! That `Disconnect` is fenced, and changes no state. It never comes if the former node has died.

use std::sync::{Arc, OnceLock, Weak};

use banyan_broker::Outbox;
use banyan_core::position::MessagePosition;

/// The report of a displaced connection, for which its successor waits.
#[derive(Default)]
pub(crate) struct Takeover {
    sent_through: OnceLock<Option<MessagePosition>>,
    successor: OnceLock<Weak<Outbox>>,
}

impl Takeover {
    /// Wakes the connection of `outbox` when the report arrives.
    pub(crate) fn notify(&self, outbox: &Arc<Outbox>) {
        self.successor.get_or_init(|| Arc::downgrade(outbox));
    }

    pub(super) fn report(&self, sent_through: Option<MessagePosition>) {
        self.sent_through.get_or_init(|| sent_through);
        if let Some(outbox) = self.successor.get().and_then(Weak::upgrade) {
            outbox.wake();
        }
    }

    /// `None` until the report has arrived.
    pub(crate) fn sent_through(&self) -> Option<&Option<MessagePosition>> {
        self.sent_through.get()
    }
}
