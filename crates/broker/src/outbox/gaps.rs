//! Adds gaps to an outbox, so that its client is notified of each dropped message once.

use banyan_core::gap::Gap;
use banyan_core::position::MessagePosition;

use super::{Item, Outbox};

/// The gaps that were added to one outbox.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// The position up to which dropped messages are accounted for.
    noted_through: MessagePosition,
    /// The last gap that was added.
    last: Option<Gap>,
}

impl Outbox {
    /// Records that messages up to `through` may be missing. Adds a gap if the client has not got there, and was not notified before.
    pub fn note_dropped(&self, through: MessagePosition) {
        let mut queue = self.queue.lock();
        let from = queue.lag.through().max(queue.gaps.noted_through);
        queue.gaps.noted_through = queue.gaps.noted_through.max(through);
        drop(queue);
        if from < through {
            let (from, through) = (from.revision, through.revision);
            self.push_gap(Gap { from, through });
        }
    }

    /// Adds a gap, unless the last one contains it.
    pub fn push_gap(&self, gap: Gap) {
        let mut queue = self.queue.lock();
        if queue.gaps.last.is_some_and(|last| last.contains(gap)) {
            return;
        }
        queue.gaps.last = Some(gap);
        match queue.items.back_mut() {
            Some(Item::Gap(waiting)) => *waiting = gap.with(Some(*waiting)),
            _ => queue.items.push_back(Item::Gap(gap)),
        }
        drop(queue);
        self.wake();
    }

    /// Whether a gap was ever added.
    #[must_use]
    pub fn has_had_gap(&self) -> bool {
        self.queue.lock().gaps.last.is_some()
    }
}
