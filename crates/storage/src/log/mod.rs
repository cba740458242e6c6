//! The Raft log and vote, in a file format of our own.
//!
//! | module | concept |
//! |---|---|
//! | `record` | the contents of a segment: entries, truncations, batches |
//! | `segment` | one file of the log, and its header |
//! | `index` | the position of every entry |
//! | `writer` | the single writer: batches, syncs, segments, purging |
//! | `spare` | prefilled and recycled segment files |
//! | `vote` | the vote, in two slots |
//! | `mark` | the position up to which the log is known to be on disk |
//! | `latency` | recent latency of syncs |
//! | `recovery` | opening the log: distinguishes torn appends from damage |
//! | `scrub` | reads the segments of a running log again |
//! | `task` | the writer on a simulated disk |
//! | `shared`, `read` | the newest entries in memory, older ones from the files |
//!
//! Guarantees:
//!
//! - Entries can be read when [`Log::append`] returns; they are on disk when its completion is called with `Ok`.
//! - Appends, truncations, purges and votes take effect in the order of their calls, also on disk: after a crash the
//!   log has the effect of all completed calls, and of a prefix of the others.
//! - The log never has a gap. When it is opened, damage to synced data purges it if a checkpoint covers the lost entries, and is refused
//!   otherwise ([`LogError::Damaged`]); only damage to the last append beyond the synced-through mark can be mistaken for a torn write.
//! - A damaged segment stays until its entries are purged ([`Log::retire_damaged`]).
//! - The vote never decreases.
//! - After the first disk failure all calls fail.
//!
//! A directory contains `lock`, `vote`, `mark`, the segments, and `spare-…` files.

mod error;
mod index;
mod latency;
mod mark;
mod read;
mod record;
mod recovery;
mod scrub;
mod segment;
mod shared;
mod slots;
mod spare;
mod task;
mod vote;
mod writer;

#[cfg(test)]
mod crash_test;
#[cfg(test)]
mod damage_test;
#[cfg(test)]
mod log_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod sweep_test;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use banyan_core::store::Scrub;
use parking_lot::{Condvar, Mutex};
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::error::LogError;
pub use self::latency::SyncLatency;
use self::latency::SyncTimes;
use self::read::Reader;
pub use self::record::{EntryId, EntryKind, LogEntry, is_record};
use self::recovery::{Recovered, RecoverySettings};
pub use self::shared::{Completion, LogCounters, LogTimes, OnFatal};
use self::shared::{Counters, Flushed, Op, Shared, State};
use self::task::WriterTask;
pub use self::vote::Vote;
use self::writer::{Active, BatchBuffer, Writer, WriterSettings};
use crate::disk::Disk;

/// Settings of a log.
#[derive(Clone, Debug)]
pub struct LogSettings {
    /// Size of a segment, bytes; at most 1 GiB. Applies to new segments.
    pub segment_bytes: u64,
    /// Largest number of purged segments that are kept for reuse.
    pub spare_count_max: usize,
    /// Size of the cache for payloads of the newest entries, bytes. Entries that are not written yet are always kept in
    /// memory.
    pub cache_bytes: usize,
    /// A write call ends with the entry that exceeds this many bytes.
    pub write_bytes_max: usize,
    /// The synced-through mark is written after this many bytes.
    pub mark_bytes: u64,
    /// Time without an append after which the mark is written too.
    pub mark_idle: Duration,
    /// Mixed into checksums and tags, so that a client cannot forge a payload that looks like a record. Choose it at
    /// random; it is used only when the directory is created.
    pub salt: u32,
    /// Whether the writer runs concurrently: on a thread of its own, or as a task if the disk is simulated
    /// ([`Disk::latency`]). Otherwise every call does its own disk work.
    pub thread: bool,
    /// Last log index of a durable checkpoint; 0 if there is none. The log opens without the entries up to it if they are damaged or missing.
    pub checkpoint_index: u64,
}

/// The extent of the damage in a running log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogDamage {
    /// A purge up to this index drops all damaged segments.
    pub last_index: u64,
    /// The latest entry that could not be read for a follower; 0 if none.
    pub unreadable_index: u64,
}

impl Default for LogSettings {
    fn default() -> Self {
        Self {
            segment_bytes: 64 * 1024 * 1024,
            spare_count_max: 4,
            cache_bytes: 8 * 1024 * 1024,
            write_bytes_max: 4 * 1024 * 1024,
            mark_bytes: 16 * 1024 * 1024,
            mark_idle: Duration::from_secs(1),
            salt: 0,
            thread: true,
            checkpoint_index: 0,
        }
    }
}

/// An open log. Dropping it stops the writer after all queued work is written; [`Log::close`] also writes an exact
/// mark.
pub struct Log {
    shared: Arc<Shared>,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    writer: Mutex<WriterHandle>,
}

/// Where the writer runs.
enum WriterHandle {
    /// In the calling thread.
    Inline(Box<Writer>),
    Task(WriterTask),
    Thread(JoinHandle<()>),
    Stopped,
}

impl Log {
    /// Opens the log in `dir`, or creates it. Blocks until its contents are checked and durable.
    ///
    /// `on_fatal` is called once if the log fails later.
    ///
    /// # Errors
    /// [`LogError::Damaged`] and [`LogError::Version`]: do not start ([`LogError::is_damage`]). [`LogError::InUse`].
    /// [`LogError::Io`].
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        settings: &LogSettings,
        on_fatal: Option<OnFatal>,
    ) -> Result<Self, LogError> {
        let segment_bytes = settings
            .segment_bytes
            .clamp(segment::DATA_START * 2, segment::SEGMENT_BYTES_MAX / 2);
        let recovery = RecoverySettings {
            segment_bytes,
            spare_count_max: settings.spare_count_max,
            salt: settings.salt,
            checkpoint_index: settings.checkpoint_index,
        };
        let Recovered {
            lock,
            vote,
            mark,
            spares,
            index,
            committed,
            next_batch,
            salt,
            has_purged,
        } = recovery::recover(&disk, dir, &recovery)?;
        let (last, purged) = (index.last, index.purged);
        let active = Active::open(&*disk, dir, index.segments.back().ok_or(LogError::Closed)?)?;
        let flushed = Flushed {
            index: last.map(|last| last.index),
            ended: false,
        };
        let shared = Arc::new(Shared {
            state: Mutex::new(State::new(index, committed, vote.vote(), settings.cache_bytes)),
            wake: Condvar::new(),
            flushed: watch::Sender::new(flushed),
            counters: Counters::default(),
            syncs: SyncTimes::default(),
            on_fatal,
        });
        let simulated = disk.latency().is_some();
        let mut writer = Box::new(Writer {
            shared: Arc::clone(&shared),
            disk: Arc::clone(&disk),
            dir: dir.to_path_buf(),
            settings: WriterSettings {
                segment_bytes,
                write_bytes_max: settings.write_bytes_max,
                mark_bytes: settings.mark_bytes,
                prefill: settings.thread && !simulated,
                timed: !simulated,
            },
            active,
            vote,
            mark,
            spares,
            salt,
            next_batch,
            last,
            purged,
            committed,
            buffer: BatchBuffer::default(),
            unmarked_bytes: 0,
            lock: Some(lock),
        });
        writer.buffer.header_due = has_purged;
        let writer = if settings.thread && simulated {
            WriterHandle::Task(WriterTask::start(writer, settings.mark_idle))
        } else if settings.thread {
            let mark_idle = settings.mark_idle;
            let thread = std::thread::Builder::new().name("banyan-log".to_owned());
            let spawned = thread.spawn(move || run_writer(&mut writer, mark_idle));
            let io = |source| LogError::Io {
                operation: "start the writer of",
                path: dir.to_path_buf(),
                source,
            };
            WriterHandle::Thread(spawned.map_err(io)?)
        } else {
            WriterHandle::Inline(writer)
        };
        Ok(Self {
            shared,
            disk,
            dir: dir.to_path_buf(),
            writer: Mutex::new(writer),
        })
    }

    /// Appends `entries`. They can be read when this returns; `completion` is called once they are on disk.
    ///
    /// # Errors
    /// [`LogError::OutOfOrder`]: the call had no effect. [`LogError::Poisoned`], [`LogError::Closed`]. In all cases
    /// `completion` is dropped.
    pub fn append(&self, entries: Vec<LogEntry>, completion: Completion) -> Result<(), LogError> {
        {
            let mut state = self.shared.state.lock();
            state.check()?;
            state.append(&entries)?;
            let called = Instant::now();
            state.queue.push(Op::Append {
                entries,
                called,
                completion,
            });
        }
        self.shared.counters.add_append();
        self.wake();
        Ok(())
    }

    /// Removes every entry after `after`; all entries for `None`. The removal reaches the disk before any later append.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn truncate_after(&self, after: Option<EntryId>) -> Result<(), LogError> {
        {
            let mut state = self.shared.state.lock();
            state.check()?;
            let Some(after) = state.truncate(after) else {
                return Ok(());
            };
            state.queue.push(Op::Truncate(after));
            self.shared.publish_flushed(&state);
        }
        self.wake();
        Ok(())
    }

    /// Removes every entry up to `purged`, which may lie beyond the last entry. Files are reused or removed by whole
    /// segments.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn purge(&self, purged: EntryId) -> Result<(), LogError> {
        {
            let mut state = self.shared.state.lock();
            state.check()?;
            if !state.purge(purged) {
                return Ok(());
            }
            state.queue.push(Op::Purge(purged));
        }
        self.wake();
        Ok(())
    }

    /// Records that everything up to `committed` is committed. Written with the next append or when the log is closed.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn save_committed(&self, committed: EntryId) -> Result<(), LogError> {
        let mut state = self.shared.state.lock();
        state.check()?;
        state.committed = Some(committed);
        // Replace a queued commit position instead of queueing another one.
        match state.queue.last_mut() {
            Some(Op::Commit(queued)) => *queued = committed,
            _ => state.queue.push(Op::Commit(committed)),
        }
        Ok(())
    }

    /// Saves `vote`; `completion` is called once it is on disk, in both slots.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`]. `completion` is dropped then.
    pub fn save_vote(&self, vote: Vote, completion: Completion) -> Result<(), LogError> {
        {
            let mut state = self.shared.state.lock();
            state.check()?;
            state.queue.push(Op::Vote { vote, completion });
        }
        self.wake();
        Ok(())
    }

    /// The vote last made durable.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn vote(&self) -> Result<Option<Vote>, LogError> {
        let state = self.shared.state.lock();
        state.check()?;
        Ok(state.vote)
    }

    /// The last position from [`Log::save_committed`]; after a restart possibly an older one.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn committed(&self) -> Result<Option<EntryId>, LogError> {
        let state = self.shared.state.lock();
        state.check()?;
        Ok(state.committed)
    }

    /// The last purged entry and the last entry (the last purged one if the log is empty).
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn ends(&self) -> Result<(Option<EntryId>, Option<EntryId>), LogError> {
        let state = self.shared.state.lock();
        state.check()?;
        Ok((state.purged, state.last))
    }

    /// The entries of `range` that are in the log, consecutive, with at most `bytes_max` of payloads but at least one
    /// entry if there is any.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`]; [`LogError::Io`] and [`LogError::Damaged`], which poison the log.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<LogEntry>, LogError> {
        read::read(&self.shared, &self.dir, range, bytes_max, Reader::Own)
    }

    /// As [`Log::read`], but a committed entry that is damaged only ends the result early, perhaps before its first entry.
    ///
    /// # Errors
    /// Those of [`Log::read`].
    pub fn read_for_follower(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<LogEntry>, LogError> {
        read::read(&self.shared, &self.dir, range, bytes_max, Reader::Follower)
    }

    /// Index up to which every entry of the log is on disk; `None` if the first one is not.
    pub fn flushed_index(&self) -> Option<u64> {
        self.shared.flushed.borrow().index
    }

    /// Waits until every entry up to `index` is on disk. Can be cancelled at any time.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`]: the entries will not be written.
    pub async fn wait_flushed(&self, index: u64) -> Result<(), LogError> {
        let mut flushed = self.shared.flushed.subscribe();
        let reached = |flushed: &Flushed| flushed.index >= Some(index);
        let seen = flushed.wait_for(|flushed| reached(flushed) || flushed.ended);
        // Drops the reference in `seen` before `failure` locks the state: otherwise this would deadlock with the
        // publisher, which holds that lock.
        let is_there = matches!(seen.await, Ok(flushed) if reached(&flushed));
        match is_there {
            true => Ok(()),
            false => Err(self.shared.failure()),
        }
    }

    /// Bytes of records in all segments.
    pub fn bytes(&self) -> u64 {
        self.shared.state.lock().index.bytes()
    }

    /// Memory of the newest entries, bytes.
    pub fn cached_bytes(&self) -> usize {
        self.shared.state.lock().cache_bytes
    }

    /// The last index that can be purged so that at least `keep_bytes` of records stay; `None` if nothing can.
    pub fn purge_index_keeping(&self, keep_bytes: u64) -> Option<u64> {
        self.shared.state.lock().index.purge_index_keeping(keep_bytes)
    }

    /// Counters since the log was opened.
    pub fn counters(&self) -> LogCounters {
        self.shared.counters.read()
    }

    /// Latency of the syncs in the last seconds; `None` if there was none.
    pub fn sync_latency(&self) -> Option<SyncLatency> {
        self.shared.syncs.read()
    }

    /// The files that the next start needs. The log keeps them open, and never shortens or replaces one while it is listed here.
    pub fn files(&self) -> Vec<PathBuf> {
        let state = self.shared.state.lock();
        let segments = state
            .index
            .segments
            .iter()
            .map(|segment| segment::path(&self.dir, segment.number));
        segments
            .chain([vote::NAME, mark::NAME].map(|name| self.dir.join(name)))
            .collect()
    }

    /// Marks `path` as damaged if it is a segment that is no longer written, and returns whether it is.
    pub fn give_up_segment(&self, path: &Path, damage: &str) -> bool {
        let index = &mut self.shared.state.lock().index;
        let newest = index.segments.back().map(|segment| segment.number);
        let number = segment::name_number(path).filter(|number| Some(*number) < newest);
        number.inspect(|number| index.mark_damaged(*number, &damage)).is_some()
    }

    /// Repairs the vote and the mark if necessary, and begins a pass that marks damaged segments.
    pub fn scrub(&self) -> Scrub {
        self.enqueue(Op::ScrubSlots);
        scrub::begin(&self.shared, &self.disk, &self.dir)
    }

    /// Ends the appends to a damaged segment, and returns how far the log must be purged to drop it. The caller repeats this, and purges as far
    /// as its checkpoints permit, until the result is `None`.
    pub fn retire_damaged(&self) -> Option<LogDamage> {
        let damage = {
            let state = self.shared.state.lock();
            LogDamage {
                last_index: state.index.last_damaged_index()?,
                unreadable_index: state.unreadable_index,
            }
        };
        self.enqueue(Op::Retire);
        Some(damage)
    }

    /// Queues `op`, unless the log has failed or is closed.
    fn enqueue(&self, op: Op) {
        let mut state = self.shared.state.lock();
        if state.check().is_ok() {
            state.queue.push(op);
        }
        drop(state);
        self.wake();
    }

    /// Durations of the log's operations.
    pub fn times(&self) -> LogTimes {
        self.shared.counters.times()
    }

    /// Writes all queued work and an exact mark, stops the writer and unlocks the directory. Blocks until then.
    ///
    /// # Errors
    /// [`LogError::Poisoned`]; [`LogError::Closed`] if it was closed before.
    pub fn close(&self) -> Result<(), LogError> {
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        {
            let mut state = self.shared.state.lock();
            state.check()?;
            let completion: Completion = Box::new(move |result| drop(sender.send(result)));
            state.queue.push(Op::Close { completion });
            state.stopping = true;
        }
        self.wake();
        if let WriterHandle::Task(task) = &*self.writer.lock() {
            task.drain();
        }
        let result = receiver.recv().unwrap_or_else(|_| Err(self.shared.failure()));
        self.stop();
        result
    }

    /// Makes the writer process the queue.
    fn wake(&self) {
        self.shared.wake.notify_one();
        match self.writer.try_lock().as_deref_mut() {
            Some(WriterHandle::Inline(writer)) => writer.drain_queue(),
            Some(WriterHandle::Task(task)) => task.wake(),
            _ => {}
        }
    }

    fn stop(&self) {
        self.shared.state.lock().stopping = true;
        self.wake();
        let stopped = std::mem::replace(&mut *self.writer.lock(), WriterHandle::Stopped);
        match stopped {
            WriterHandle::Thread(thread) => {
                // If the writer panicked, the log is poisoned already.
                let _ = thread.join();
            }
            WriterHandle::Task(task) => task.drain(),
            WriterHandle::Inline(_) | WriterHandle::Stopped => {}
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The writer's thread.
fn run_writer(writer: &mut Writer, mark_idle: Duration) {
    let shared = Arc::clone(&writer.shared);
    let run = std::panic::AssertUnwindSafe(|| {
        let mut queue = Vec::new();
        loop {
            let mut state = shared.state.lock();
            while state.queue.is_empty() && !state.stopping {
                if !writer.is_mark_due() || state.failure.is_some() {
                    shared.wake.wait(&mut state);
                } else if shared.wake.wait_for(&mut state, mark_idle).timed_out() && state.queue.is_empty() {
                    drop(state);
                    writer.idle();
                    state = shared.state.lock();
                }
            }
            if state.queue.is_empty() {
                return;
            }
            std::mem::swap(&mut state.queue, &mut queue);
            drop(state);
            writer.drain(&mut queue);
        }
    });
    if std::panic::catch_unwind(run).is_err() {
        shared.fail(&LogError::Poisoned {
            reason: "the writer panicked".to_owned(),
        });
        // Dropping the completions notifies the waiting callers that their calls failed.
        shared.state.lock().queue.clear();
    }
}
