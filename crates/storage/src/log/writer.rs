//! The single writer: takes all queued operations, writes them once, syncs once, and only then completes them.
//!
//! Appends, truncations, purges and votes are carried out in the order in which they were queued. Appends between two
//! votes go into one batch (one write call, one `fdatasync`), unless they exceed the segment or the limit of a write; a
//! batch is written only after the sync of the previous one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::time::Instant;

use super::error::{IoContext, LogError};
use super::index::{IndexedSegment, RecordPosition};
use super::mark::{Mark, MarkFile};
use super::record::{self, BATCH_BYTES, BatchHeader, EntryId, LogEntry, NO_ID, RecordKind, SegmentKey};
use super::segment::{self, DATA_START, SEGMENT_BYTES_MAX, SegmentHeader};
use super::shared::{Completion, Op, Shared};
use super::spare::Spares;
use super::vote::VoteFile;
use crate::disk::{Disk, DiskFile, DiskLock};

/// The segment being written.
pub(super) struct Active {
    pub(super) file: Box<dyn DiskFile>,
    pub(super) path: PathBuf,
    pub(super) key: SegmentKey,
    pub(super) number: u64,
    pub(super) bytes: u64,
    /// Offset of the next batch.
    pub(super) end: u64,
}

impl Active {
    /// Opens `segment` of the log in `dir` for further batches.
    pub(super) fn open(disk: &dyn Disk, dir: &Path, segment: &IndexedSegment) -> Result<Self, LogError> {
        let path = segment::path(dir, segment.number);
        Ok(Self {
            file: disk.open_for_appends(&path).context("open", &path)?,
            path,
            key: segment.key,
            number: segment.number,
            bytes: segment.bytes,
            end: segment.end,
        })
    }
}

/// Limits of the writer, from the settings.
pub(super) struct WriterSettings {
    pub(super) segment_bytes: u64,
    pub(super) write_bytes_max: usize,
    pub(super) mark_bytes: u64,
    /// Whether segments are prefilled on a thread.
    pub(super) prefill: bool,
    /// Whether to measure the duration of syncs; otherwise the simulated disk reports it.
    pub(super) timed: bool,
}

/// An operation in the writer's buffer.
#[derive(Clone, Copy)]
enum Buffered {
    Entry(EntryId, RecordPosition),
    Truncate(Option<EntryId>),
}

/// Owner of all files of a log.
pub(super) struct Writer {
    pub(super) shared: Arc<Shared>,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    pub(super) settings: WriterSettings,
    pub(super) active: Active,
    pub(super) vote: VoteFile,
    pub(super) mark: MarkFile,
    pub(super) spares: Spares,
    pub(super) salt: u32,
    pub(super) next_batch: u64,
    /// Last entry, buffered ones included.
    pub(super) last: Option<EntryId>,
    pub(super) purged: Option<EntryId>,
    pub(super) committed: Option<EntryId>,
    pub(super) buffer: BatchBuffer,
    /// Bytes written since the last update of the mark.
    pub(super) unmarked_bytes: u64,
    /// The last field, since it must be dropped after all others.
    pub(super) lock: Option<Box<dyn DiskLock>>,
}

/// The batch being built.
#[derive(Default)]
pub(super) struct BatchBuffer {
    bytes: Vec<u8>,
    records: Vec<Buffered>,
    /// Called once the batch is synced.
    completions: Vec<Completion>,
    /// Times at which its appends were called.
    called: Vec<Instant>,
    /// Whether the batch must be written even without a record.
    pub(super) header_due: bool,
    /// Whether `committed` differs from the last written value.
    committed_due: bool,
}

impl Writer {
    /// Carries out `ops` in order. After the first failure the log is poisoned, and all remaining operations fail with
    /// that error.
    pub(super) fn drain(&mut self, ops: &mut Vec<Op>) {
        let mut left = ops.drain(..);
        // Operations queued before a failure was known must not be written after it.
        let mut result = self.shared.check_alive();
        while result.is_ok()
            && let Some(op) = left.next()
        {
            result = self.carry_out(op);
        }
        if let Err(error) = result.and_then(|()| self.flush()) {
            self.shared.fail(&error);
            for completion in self
                .buffer
                .completions
                .drain(..)
                .chain(left.filter_map(Op::into_completion))
            {
                completion(Err(self.shared.failure()));
            }
        }
    }

    /// Carries out all queued operations.
    pub(super) fn drain_queue(&mut self) {
        loop {
            let mut queue = std::mem::take(&mut self.shared.state.lock().queue);
            if queue.is_empty() {
                return;
            }
            self.drain(&mut queue);
        }
    }

    /// Advances the mark to the end of the log. Called when nothing has been queued for a while.
    pub(super) fn idle(&mut self) {
        if self.unmarked_bytes > 0
            && let Err(error) = self.write_mark()
        {
            self.shared.fail(&error);
        }
    }

    /// Whether [`Writer::idle`] has anything to do.
    pub(super) fn is_mark_due(&self) -> bool {
        self.unmarked_bytes > 0
    }

    /// After a failure the completion of `op` is in the buffer.
    fn carry_out(&mut self, op: Op) -> Result<(), LogError> {
        match op {
            Op::Append {
                entries,
                called,
                completion,
            } => {
                let result = entries.iter().try_for_each(|entry| self.append(entry));
                self.buffer.completions.push(completion);
                if !entries.is_empty() {
                    self.buffer.called.push(called);
                }
                result
            }
            Op::Truncate(after) => self.truncate(after),
            Op::Purge(purged) => self.purge(purged),
            Op::Commit(committed) => {
                self.committed = Some(committed);
                self.buffer.committed_due = true;
                Ok(())
            }
            Op::Retire => {
                self.flush()?;
                let newest = self
                    .shared
                    .state
                    .lock()
                    .index
                    .segments
                    .back()
                    .map(|one| one.damage.is_some());
                if newest == Some(true) {
                    self.roll(DATA_START)?;
                }
                self.drop_purged()
            }
            Op::ScrubSlots => {
                self.vote.slots.scrub(&*self.disk)?;
                self.mark.slots.scrub(&*self.disk)
            }
            Op::Vote { vote, completion } => {
                // Keep the order on disk: earlier appends before the vote, later ones after it.
                let flushed = self.flush();
                self.buffer.completions.push(completion);
                flushed?;
                self.vote.save(vote)?;
                self.shared.counters.add_fsyncs(2);
                self.shared.state.lock().vote = Some(vote);
                self.complete();
                Ok(())
            }
            Op::Close { completion } => {
                self.buffer.completions.push(completion);
                self.buffer.header_due |= self.buffer.committed_due;
                let completions = std::mem::take(&mut self.buffer.completions);
                let result = self.flush().and_then(|()| {
                    self.mark.write_both(Mark {
                        segment: self.active.number,
                        offset: self.active.end,
                    })
                });
                self.unmarked_bytes = 0;
                self.buffer.completions = completions;
                result?;
                self.shared.close();
                self.lock = None;
                self.complete();
                Ok(())
            }
        }
    }

    fn append(&mut self, entry: &LogEntry) -> Result<(), LogError> {
        let kind = RecordKind::Entry(entry.kind);
        let position = self.put(kind, entry.id, &entry.payload)?;
        self.buffer.records.push(Buffered::Entry(entry.id, position));
        self.last = Some(entry.id);
        Ok(())
    }

    fn truncate(&mut self, after: Option<EntryId>) -> Result<(), LogError> {
        match after {
            Some(after) => self.put(RecordKind::Truncate, after, &[])?,
            None => self.put(RecordKind::TruncateAll, NO_ID, &[])?,
        };
        self.buffer.records.push(Buffered::Truncate(after));
        self.last = after;
        Ok(())
    }

    fn purge(&mut self, purged: EntryId) -> Result<(), LogError> {
        let beyond = self.last.is_none_or(|last| last.index < purged.index);
        self.purged = Some(purged);
        self.buffer.header_due = true;
        if beyond {
            // Recovery replays the purge of a batch after its records, so entries that follow the gap must go into the
            // next batch.
            self.last = Some(purged);
            self.flush()?;
        }
        Ok(())
    }

    /// Adds a record to the buffer. If there is no room, writes the buffer or begins a segment first.
    fn put(&mut self, kind: RecordKind, id: EntryId, body: &[u8]) -> Result<RecordPosition, LogError> {
        let bytes = record::padded(record::HEADER_BYTES + body.len());
        self.make_room(bytes)?;
        if self.buffer.bytes.is_empty() {
            self.buffer.bytes.resize(BATCH_BYTES, 0);
        }
        let offset = self.active.end + self.buffer.bytes.len() as u64;
        record::write(
            &mut self.buffer.bytes,
            &self.active.key,
            kind,
            self.next_batch,
            id,
            body,
        );
        Ok(RecordPosition {
            offset: offset as u32,
            bytes: bytes as u32,
        })
    }

    fn make_room(&mut self, bytes: usize) -> Result<(), LogError> {
        let used = self.buffer.bytes.len();
        let fits = self.active.end + (used.max(BATCH_BYTES) + bytes) as u64 <= self.active.bytes;
        if used > 0 && (!fits || used + bytes > self.settings.write_bytes_max) {
            self.flush()?;
            return self.make_room(bytes);
        }
        if !fits {
            self.roll(DATA_START + (BATCH_BYTES + bytes) as u64)?;
        }
        Ok(())
    }

    /// Writes and syncs the batch in the buffer, then publishes and completes its operations.
    fn flush(&mut self) -> Result<(), LogError> {
        if self.buffer.bytes.is_empty() {
            if !self.buffer.header_due {
                self.complete();
                return Ok(());
            }
            self.make_room(0)?;
            self.buffer.bytes.resize(BATCH_BYTES, 0);
        }
        let bytes = self.buffer.bytes.len() as u64;
        let header = BatchHeader {
            number: self.next_batch,
            bytes,
            purged: self.purged,
            committed: self.committed,
        };
        header.write_to(&mut self.buffer.bytes, &self.active.key);
        self.active
            .file
            .write_at(self.active.end, &self.buffer.bytes)
            .context("write", &self.active.path)?;
        self.sync_active()?;
        self.active.end += bytes;
        self.next_batch += 1;
        self.unmarked_bytes += bytes;
        let purging = self.publish(bytes);
        self.buffer.bytes.clear();
        self.buffer.records.clear();
        self.buffer.header_due = false;
        self.buffer.committed_due = false;
        self.complete();
        if purging {
            self.drop_purged()?;
        }
        if self.unmarked_bytes >= self.settings.mark_bytes {
            self.write_mark()?;
        }
        if self.settings.prefill && self.active.end > self.active.bytes / 2 {
            self.spares.prepare()?;
        }
        Ok(())
    }

    fn sync_active(&self) -> Result<(), LogError> {
        if self.settings.timed {
            self.shared.syncs.begin();
        }
        let begun = Instant::now();
        let synced = self.active.file.sync().context("sync", &self.active.path);
        self.shared.counters.fsync_times.record(begun.elapsed());
        if self.settings.timed {
            self.shared.syncs.end();
        }
        synced
    }

    /// Makes the synced batch visible to readers; returns whether segments may be dropped.
    fn publish(&mut self, bytes: u64) -> bool {
        let mut state = self.shared.state.lock();
        let mut entries = 0;
        for buffered in &self.buffer.records {
            match *buffered {
                Buffered::Entry(id, position) => {
                    state.index.push(id, position);
                    entries += 1;
                }
                Buffered::Truncate(after) => state.index.truncate_after(after),
            }
        }
        if let Some(purged) = self.purged {
            state.index.purge(purged);
        }
        if let Some(segment) = state.index.segments.back_mut() {
            segment.end = self.active.end;
        }
        state.written(entries);
        self.shared.counters.add_batch(entries, bytes);
        self.shared.publish_flushed(&state);
        self.buffer.header_due
    }

    fn complete(&mut self) {
        let now = Instant::now();
        for called in self.buffer.called.drain(..) {
            let took = now.saturating_duration_since(called);
            self.shared.counters.append_times.record(took);
        }
        for completion in self.buffer.completions.drain(..) {
            completion(Ok(()));
        }
    }

    /// Begins the next segment. The previous one is synced to its end.
    fn roll(&mut self, bytes_min: u64) -> Result<(), LogError> {
        assert!(self.buffer.bytes.is_empty(), "a batch fits into one segment");
        assert!(
            bytes_min <= SEGMENT_BYTES_MAX,
            "an entry is much smaller than a segment"
        );
        let last = self.shared.state.lock().index.last;
        let header = SegmentHeader {
            number: self.active.number + 1,
            bytes: self.settings.segment_bytes.max(bytes_min.next_multiple_of(DATA_START)),
            previous_end: self.active.end,
            first_batch: self.next_batch,
            salt: self.salt,
            last,
            purged: self.purged,
            committed: self.committed,
        };
        let segment = create_segment(&self.disk, &self.dir, &mut self.spares, &header)?;
        self.active = Active::open(&*self.disk, &self.dir, &segment)?;
        self.shared.state.lock().index.segments.push_back(segment);
        // Update the mark before writing to the new segment, so that recovery detects if the segment is lost.
        self.write_mark()
    }

    /// Drops segments whose entries are all purged; the purge itself is on disk already.
    fn drop_purged(&mut self) -> Result<(), LogError> {
        let dropped = self.shared.state.lock().index.take_purged();
        if dropped.is_empty() {
            return Ok(());
        }
        for segment in dropped {
            let path = segment::path(&self.dir, segment.number);
            // The disk may have a bad spot under a damaged file.
            let freed = match segment.damage {
                Some(_) => self.disk.remove(&path).context("remove", &path),
                None => self.spares.recycle(&path, segment.bytes),
            };
            match freed {
                Err(error) if !error.is_not_found() => return Err(error),
                _ => {}
            }
            if let Some(damage) = segment.damage {
                segment::report_dropped(&path, &damage);
            }
        }
        self.disk.sync_dir(&self.dir).context("sync", &self.dir)?;
        // Advance the mark past the record of the purge, so that damage to it is not mistaken for a torn write.
        self.write_mark()
    }

    fn write_mark(&mut self) -> Result<(), LogError> {
        self.mark.write(Mark {
            segment: self.active.number,
            offset: self.active.end,
        })?;
        self.unmarked_bytes = 0;
        Ok(())
    }
}

/// Turns a spare file into the segment described by `header`, durably.
pub(super) fn create_segment(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    spares: &mut Spares,
    header: &SegmentHeader,
) -> Result<IndexedSegment, LogError> {
    let spare = spares.take(header.bytes)?;
    let path = segment::path(dir, header.number);
    let file = disk.open(&spare, false).context("open", &spare)?;
    file.write_at(0, &header.encode()).context("write", &spare)?;
    file.sync().context("sync", &spare)?;
    disk.rename(&spare, &path).context("rename", &spare)?;
    disk.sync_dir(dir).context("sync", dir)?;
    Ok(IndexedSegment {
        number: header.number,
        key: header.key(),
        file: Arc::from(file),
        bytes: header.bytes,
        end: DATA_START,
        first: 0,
        positions: Vec::new(),
        damage: None,
    })
}
