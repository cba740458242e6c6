//! The entries that were dispatched last, for one reader that needs each version of a value. The state has only the latest.

use std::collections::VecDeque;
use std::sync::Arc;

use banyan_consensus::changes::ChangeBatch;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Beyond this size, the oldest entries are dropped. Bytes.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// The memory of an entry without its changes, bytes.
const BATCH_BYTES: usize = 128;

/// See the module. It keeps nothing unless it is [told to](Self::keep).
#[derive(Default)]
pub struct Recent {
    inner: Mutex<Inner>,
    advanced: Notify,
}

#[derive(Default)]
struct Inner {
    is_kept: bool,
    /// Invariant: these are all entries after the revision `complete_after`, and through `revision`.
    batches: VecDeque<(Arc<ChangeBatch>, usize)>,
    complete_after: u64,
    revision: u64,
    bytes: usize,
}

impl Inner {
    fn pop_if(&mut self, is_popped: impl FnOnce(&ChangeBatch) -> bool) -> Option<Arc<ChangeBatch>> {
        let (batch, bytes) = self.batches.pop_front_if(|(batch, _)| is_popped(batch))?;
        self.bytes -= bytes;
        self.complete_after = batch.revision;
        Some(batch)
    }

    fn forget_through(&mut self, revision: u64) {
        *self = Self {
            is_kept: self.is_kept,
            complete_after: revision,
            revision,
            ..Self::default()
        };
    }
}

impl Recent {
    /// Begins or ends the keeping of entries.
    pub fn keep(&self, is_kept: bool) {
        let mut inner = self.inner.lock();
        inner.is_kept = is_kept;
        if !is_kept {
            let revision = inner.revision;
            inner.forget_through(revision);
        }
    }

    /// Its approximate memory, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.inner.lock().bytes
    }

    /// Waits for the entries through the revision `through`, and takes them. `None` unless it has all of them after the revision `after`.
    pub async fn take(&self, after: u64, through: u64) -> Option<Vec<Arc<ChangeBatch>>> {
        loop {
            let advanced = self.advanced.notified();
            if let inner = &mut *self.inner.lock()
                && (inner.revision >= through || !inner.is_kept)
            {
                let is_complete = inner.is_kept && inner.complete_after <= after;
                let batches = std::iter::from_fn(|| inner.pop_if(|batch| batch.revision <= through));
                let batches = batches.filter(|batch| batch.revision > after).collect();
                return is_complete.then_some(batches);
            }
            advanced.await;
        }
    }

    pub(crate) fn dispatch(&self, batches: &[Arc<ChangeBatch>]) {
        let Some(last) = batches.last() else { return };
        let mut inner = self.inner.lock();
        if !inner.is_kept {
            (inner.complete_after, inner.revision) = (last.revision, last.revision);
            return;
        }
        for batch in batches {
            let bytes = BATCH_BYTES + batch.bytes();
            inner.bytes += bytes;
            inner.batches.push_back((Arc::clone(batch), bytes));
        }
        inner.revision = last.revision;
        while inner.bytes > BYTES_MAX {
            inner.pop_if(|_| true);
        }
        self.advanced.notify_waiters();
    }

    /// Records that the changes up to `revision` are not dispatched.
    pub(crate) fn skip_through(&self, revision: u64) {
        self.inner.lock().forget_through(revision);
        self.advanced.notify_waiters();
    }
}
