//! Events of QoS 0 that have arrived before an earlier write of their publisher, which takes the longer way through the log.

use std::collections::BTreeMap;

use crate::message::Message;

/// The size of the events that may wait, bytes. Beyond it, the first ones are delivered too early.
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// Events that wait for the dispatcher to pass a revision.
#[derive(Debug, Default)]
pub(crate) struct EarlyEvents {
    /// By that revision, and then by arrival. The revisions of one publisher never fall, so its events keep their order.
    waiting: BTreeMap<(u64, u64), Message>,
    arrival_count: u64,
    bytes: usize,
}

impl EarlyEvents {
    pub(crate) fn hold(&mut self, after: u64, message: Message) {
        self.arrival_count += 1;
        self.bytes += message.bytes();
        self.waiting.insert((after, self.arrival_count), message);
    }

    /// The next event that needs no change later than `revision`, or has no room.
    pub(crate) fn pop_through(&mut self, revision: u64) -> Option<Message> {
        let first = self.waiting.first_entry()?;
        let message = (first.key().0 <= revision || self.bytes > BYTES_MAX).then(|| first.remove())?;
        self.bytes -= message.bytes();
        Some(message)
    }
}
