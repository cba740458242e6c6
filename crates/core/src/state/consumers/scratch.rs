//! The values that the consumers need only during one log entry.
//!
//! These values decide outcomes, but are in no checkpoint. A value that outlived its entry would therefore make a restarted
//! node differ from the others.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::state::DeliveryOutcomes;

/// The counts and unwritten rows of the current entry. Each entry begins with the default.
#[derive(Default)]
pub(super) struct EntryScratch {
    /// Waiting messages that the entry has read for groups, counted against
    /// [`ENTRY_SERVE_ROWS_MAX`](crate::limits::ENTRY_SERVE_ROWS_MAX).
    pub(super) served_rows: usize,
    /// The delivery outcomes that the entry has decided.
    pub(super) delivery_outcomes: DeliveryOutcomes,
    /// Whether the session that ends now is displaced by that of another user.
    pub(super) is_displacing: bool,
    /// The previous rows of the sessions that the entry has changed, by client identifier.
    pub(super) touched_sessions: BTreeMap<Bytes, Option<Bytes>>,
}

impl EntryScratch {
    /// Begins an entry.
    pub(super) fn reset(&mut self) {
        debug_assert!(self.touched_sessions.is_empty(), "an entry has left sessions unwritten");

        *self = Self {
            // The empty map keeps its memory, which saves most entries an allocation.
            touched_sessions: std::mem::take(&mut self.touched_sessions),
            ..Self::default()
        };
    }
}
