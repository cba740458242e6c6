//! The memory in which sinks, sources and sync jobs hold messages and documents.
//!
//! A job that is blocked holds its buffers for any time, so it must not fill what the others need:
//!
//! | part of the budget | for |
//! |---|---|
//! | a quarter | an equal share for each buffer |
//! | a quarter | the buffers that come first |
//! | a half | single large messages, which their job drops before it waits |

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The time after which a job that was refused memory asks again.
pub const JOB_RETRY_TIME: Duration = Duration::from_millis(20);
/// A share is at least so large, bytes.
const SHARE_BYTES_MIN: usize = 16 * 1024;

/// The budget of all jobs of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct JobMemory(Arc<Totals>);

#[derive(Debug)]
struct Totals {
    bytes_max: AtomicUsize,
    bytes: AtomicUsize,
    buffer_count: AtomicUsize,
}

/// The memory of one buffer. It counts until this is dropped.
#[derive(Debug)]
pub struct JobBuffer {
    totals: Arc<Totals>,
    bytes: usize,
}

impl Default for JobMemory {
    /// Without a limit.
    fn default() -> Self {
        Self(Arc::new(Totals {
            bytes_max: usize::MAX.into(),
            bytes: 0.into(),
            buffer_count: 0.into(),
        }))
    }
}

impl JobMemory {
    /// A buffer of no bytes.
    #[must_use]
    pub fn buffer(&self) -> JobBuffer {
        self.0.buffer_count.fetch_add(1, Relaxed);
        JobBuffer {
            totals: Arc::clone(&self.0),
            bytes: 0,
        }
    }

    /// The bytes of all buffers.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.0.bytes.load(Relaxed)
    }

    pub(crate) fn restrict(&self, bytes_max: usize) {
        self.0.bytes_max.store(bytes_max, Relaxed);
    }
}

impl JobBuffer {
    /// Its bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The bytes that it may have for any time.
    #[must_use]
    pub fn room(&self) -> usize {
        let quarter = self.totals.bytes_max.load(Relaxed) / 4;
        let share = quarter / self.totals.buffer_count.load(Relaxed);
        share.max(quarter.saturating_sub(self.of_others())).max(SHARE_BYTES_MIN)
    }

    /// Counts `bytes` that are in memory already.
    pub fn set(&mut self, bytes: usize) {
        let former = std::mem::replace(&mut self.bytes, bytes);
        self.totals.bytes.fetch_add(bytes.wrapping_sub(former), Relaxed);
    }

    /// Counts `bytes` for a message that may exceed the [`room`](Self::room). Returns false, and changes nothing, if its job must wait.
    /// A message that exceeds the whole budget waits only for the other large ones.
    pub fn try_set(&mut self, bytes: usize) -> bool {
        let (bytes_max, of_others) = (self.totals.bytes_max.load(Relaxed), self.of_others());
        let fits =
            bytes <= self.bytes.max(self.room()) || of_others + bytes <= bytes_max || of_others <= bytes_max / 4 * 3;
        if fits {
            self.set(bytes);
        }
        fits
    }

    fn of_others(&self) -> usize {
        self.totals.bytes.load(Relaxed).saturating_sub(self.bytes)
    }
}

impl Drop for JobBuffer {
    fn drop(&mut self) {
        self.set(0);
        self.totals.buffer_count.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn blocked_jobs_leave_a_share_for_each_and_room_for_a_large_message() {
        let memory = JobMemory::default();
        memory.restrict(32 * MIB);
        let mut buffers = Vec::from_iter((0..64).map(|_| memory.buffer()));
        for buffer in &mut buffers {
            buffer.set(buffer.room().min(4 * MIB));
        }
        assert_eq!((buffers[0].bytes(), buffers[63].bytes()), (4 * MIB, MIB / 8));
        assert!(memory.used_bytes() <= 16 * MIB);

        let admitted = buffers[60..].iter_mut().map(|buffer| buffer.try_set(7 * MIB));
        assert_eq!(Vec::from_iter(admitted), [true, true, false, false]);
        buffers.remove(60);
        assert!(buffers[62].try_set(7 * MIB));
        drop(buffers);
        assert_eq!(memory.used_bytes(), 0);
    }
}
