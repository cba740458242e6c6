//! Opens a log: the entries after the checkpoint are either restored exactly or refused.
//!
//! Every segment but the last has a known end, which the next segment's header contains. Unreadable data before it is
//! damage. The last segment ends at the first batch that is not complete and valid. That is a normal end, and not
//! damage, only if
//!
//! - nothing at or below the synced-through mark is missing, and
//! - no valid record of a *later* batch follows anywhere in the segment. A batch is the data of one write call, and the
//!   next is written only after its sync; so a record of a later batch proves that this one was on disk.
//!
//! Then the batch is the torn last append. It is dropped as a whole, and its remaining bytes are overwritten with
//! zeros, so that they never follow a later append. Data beyond the mark is written again and synced before anything is
//! served: after a failed sync, bytes can be readable although they are not on disk.
//!
//! Truncations and purges are records in the same order as the entries, so replaying the segments replays them too:
//! after a crash, truncated entries cannot reappear behind newer ones. Segments before a gap remain from an interrupted
//! purge; they are dropped if the rest of the log is complete without them.
//!
//! Damage before the end, or a missing segment, is a *hole*. Replay discards all that precedes it, and continues with the next valid batch or
//! segment. Each batch repeats the purged and the committed position, so the rest is exact from the first entry, truncation or segment header
//! on. The log is purged up to there if the checkpoint reaches that far, and refused otherwise.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{IoContext, LogError};
use super::index::{Index, IndexedSegment, RecordPosition};
use super::mark::{self, Mark, MarkFile};
use super::record::{self, BatchHeader, EntryId, Record, RecordKind, SegmentKey};
use super::segment::{self, DATA_START, SegmentHeader};
use super::spare::Spares;
use super::vote::{self, VoteFile};
use super::writer::create_segment;
use crate::disk::{Disk, DiskLock};

/// The tail is written again in pieces of this size, bytes.
const PIECE_BYTES: u64 = 1024 * 1024;

/// A log after recovery.
pub(super) struct Recovered {
    pub(super) lock: Box<dyn DiskLock>,
    pub(super) vote: VoteFile,
    pub(super) mark: MarkFile,
    pub(super) spares: Spares,
    pub(super) index: Index,
    pub(super) committed: Option<EntryId>,
    pub(super) next_batch: u64,
    pub(super) salt: u32,
    /// Whether `index` has a purge that is not in the files yet.
    pub(super) has_purged: bool,
}

/// The settings that recovery needs.
pub(super) struct RecoverySettings {
    pub(super) segment_bytes: u64,
    pub(super) spare_count_max: usize,
    pub(super) salt: u32,
    pub(super) checkpoint_index: u64,
}

/// Opens the log in `dir`, or creates it.
pub(super) fn recover(disk: &Arc<dyn Disk>, dir: &Path, settings: &RecoverySettings) -> Result<Recovered, LogError> {
    disk.create_dir_all(dir).context("create", dir)?;
    let lock_path = dir.join("lock");
    let lock = disk.lock(&lock_path).map_err(|source| match source.kind() {
        std::io::ErrorKind::WouldBlock => LogError::InUse {
            path: dir.to_path_buf(),
        },
        _ => LogError::Io {
            operation: "lock",
            path: lock_path,
            source,
        },
    })?;
    let names = disk.list(dir).context("list", dir)?;
    let has = |name: &str| names.iter().any(|found| found == name);
    let numbers: Vec<u64> = names
        .iter()
        .filter_map(|name| segment::name_number(Path::new(name)))
        .collect();

    // Created in the order vote, mark, first segment: a later file proves that the earlier ones existed.
    let vote = match has(vote::NAME) {
        true => VoteFile::open(&**disk, dir)?,
        false if has(mark::NAME) || !numbers.is_empty() => return Err(missing(dir.join(vote::NAME))),
        false => VoteFile::create(&**disk, dir)?,
    };
    let mut mark = match has(mark::NAME) {
        true => MarkFile::open(&**disk, dir)?,
        false if !numbers.is_empty() => return Err(missing(dir.join(mark::NAME))),
        false => {
            disk.sync_dir(dir).context("sync", dir)?;
            MarkFile::create(&**disk, dir)?
        }
    };
    let mut spares = Spares::open(
        Arc::clone(disk),
        dir,
        settings.segment_bytes,
        settings.spare_count_max,
        &names,
    )?;
    disk.sync_dir(dir).context("sync", dir)?;

    let Some(newest) = numbers.last().copied() else {
        if mark.mark().segment > 0 {
            return Err(missing(segment::path(dir, mark.mark().segment)));
        }
        let header = SegmentHeader {
            number: 1,
            bytes: settings.segment_bytes,
            previous_end: 0,
            first_batch: 1,
            salt: settings.salt,
            last: None,
            purged: None,
            committed: None,
        };
        let first = create_segment(disk, dir, &mut spares, &header)?;
        mark.write(Mark {
            segment: 1,
            offset: DATA_START,
        })?;
        let mut index = Index::default();
        index.segments.push_back(first);
        return Ok(Recovered {
            lock,
            vote,
            mark,
            spares,
            index,
            committed: None,
            next_batch: 1,
            salt: settings.salt,
            has_purged: false,
        });
    };

    let gap = numbers
        .windows(2)
        .rposition(|pair| pair[0] + 1 != pair[1])
        .map_or(0, |at| at + 1);
    let mut replay = Replay {
        disk,
        dir,
        index: Index::default(),
        committed: None,
        next_batch: 0,
        salt: 0,
        beginning: Beginning::After(None),
        hole: None,
    };
    for &number in &numbers[gap..numbers.len() - 1] {
        match read_segment(&**disk, dir, number) {
            Ok((header, bytes)) => _ = replay.segment(&header, &bytes)?,
            Err(error) if error.is_loss() => replay.discard(error),
            Err(error) => return Err(error),
        }
    }
    let (header, last_bytes) = read_segment(&**disk, dir, newest)?;
    let Tail { stop, stray } = replay.segment(&header, &last_bytes)?;
    let newest_path = segment::path(dir, newest);
    let end = replay.index.segments.back().map_or(DATA_START, |segment| segment.end);
    if mark.mark().segment > newest {
        return Err(missing(segment::path(dir, mark.mark().segment)));
    }
    if mark.mark().segment == newest && mark.mark().offset > end {
        let detail = format!("not a valid record, but synced through byte {}", mark.mark().offset);
        return Err(LogError::Damaged {
            file: newest_path,
            offset: stop,
            detail,
        });
    }
    let torn_end = torn_end(&replay, &newest_path, &last_bytes, stray, stop)?;
    drop(last_bytes);
    let has_purged = replay.purge_lost(settings.checkpoint_index)?;

    if let Some(torn_end) = torn_end {
        tracing::warn!(file = %newest_path.display(), offset = end, "removed a torn last append from the log");
        zero(&replay.index, &newest_path, end, torn_end)?;
    }
    if (Mark {
        segment: newest,
        offset: end,
    }) != mark.mark()
        || torn_end.is_some()
    {
        rewrite_tail(&replay.index, dir, mark.mark())?;
        mark.write(Mark {
            segment: newest,
            offset: end,
        })?;
    }
    for &number in numbers.iter().filter(|number| !replay.index.has_segment(**number)) {
        let path = segment::path(dir, number);
        disk.remove(&path).context("remove", &path)?;
    }
    disk.sync_dir(dir).context("sync", dir)?;
    // A segment that stays is reported when it is dropped.
    if let (Some(hole), Some(oldest)) = (&replay.hole, replay.index.segments.front())
        && oldest.damage.is_none()
    {
        segment::report_dropped(&segment::path(dir, oldest.number.saturating_sub(1)), hole);
    }
    let Replay {
        index,
        committed,
        next_batch,
        salt,
        ..
    } = replay;
    // A committed position beyond the end belongs to a snapshot that was being installed, not to these entries.
    let committed = committed.filter(|committed| index.last.is_some_and(|last| committed.index <= last.index));
    Ok(Recovered {
        lock,
        vote,
        mark,
        spares,
        index,
        committed,
        next_batch,
        salt,
        has_purged,
    })
}

fn read_segment(disk: &dyn Disk, dir: &Path, number: u64) -> Result<(SegmentHeader, Vec<u8>), LogError> {
    let path = segment::path(dir, number);
    let mut bytes = disk.read(&path).context("read", &path)?;
    let header = SegmentHeader::decode(&path, &bytes)?;
    bytes.truncate(header.bytes as usize);
    Ok((header, bytes))
}

fn missing(file: PathBuf) -> LogError {
    LogError::Damaged {
        file,
        offset: 0,
        detail: "the file is missing".to_owned(),
    }
}

/// Checks the data of the last segment from `stray` on: returns `Some(end)` of the remains of a torn last append, or
/// damage if there is a record of a later batch.
fn torn_end(replay: &Replay<'_>, path: &Path, bytes: &[u8], stray: u64, stop: u64) -> Result<Option<u64>, LogError> {
    let Some(key) = replay.index.segments.back().map(|segment| segment.key) else {
        return Ok(None);
    };
    let mut torn_end = None;
    let mut at = stray as usize;
    while at < bytes.len() {
        let Some(record) = Record::parse(&bytes[at..], &key) else {
            at += record::ALIGNMENT;
            continue;
        };
        if record.batch != replay.next_batch as u32 {
            let detail = format!("not a valid record, but a later one follows at byte {at}");
            return Err(LogError::Damaged {
                file: path.to_path_buf(),
                offset: stop,
                detail,
            });
        }
        at += record.bytes();
        torn_end = Some(at as u64);
    }
    Ok(torn_end)
}

/// Overwrites `from..to` of the newest segment with zeros.
fn zero(index: &Index, path: &Path, from: u64, to: u64) -> Result<(), LogError> {
    let Some(segment) = index.segments.back() else {
        return Ok(());
    };
    let zeros = vec![0; (to - from) as usize];
    segment.file.write_at(from, &zeros).context("write", path)?;
    segment.file.sync().context("sync", path)
}

/// Writes everything beyond `mark` again, and syncs it.
fn rewrite_tail(index: &Index, dir: &Path, mark: Mark) -> Result<(), LogError> {
    for segment in index.segments.iter().filter(|segment| segment.number >= mark.segment) {
        let path = segment::path(dir, segment.number);
        let mut at = if segment.number == mark.segment {
            mark.offset.max(DATA_START)
        } else {
            DATA_START
        };
        while at < segment.end {
            let mut piece = vec![0; PIECE_BYTES.min(segment.end - at) as usize];
            segment.file.read_at(at, &mut piece).context("read", &path)?;
            segment.file.write_at(at, &piece).context("write", &path)?;
            at += piece.len() as u64;
        }
        segment.file.sync().context("sync", &path)?;
    }
    Ok(())
}

/// The part of the log that has been read so far.
struct Replay<'a> {
    disk: &'a Arc<dyn Disk>,
    dir: &'a Path,
    index: Index,
    committed: Option<EntryId>,
    next_batch: u64,
    salt: u32,
    beginning: Beginning,
    /// The cause of the latest hole.
    hole: Option<LogError>,
}

/// Where the entries that were read begin.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Beginning {
    /// All entries after this one were read; for `None`, all entries.
    After(Option<EntryId>),
    /// No record since the hole has shown where the log ends.
    Unknown,
}

/// The part of a segment after its last complete batch.
struct Tail {
    /// Offset at which reading stopped: at the end of that batch, or within an incomplete one.
    stop: u64,
    /// Offset of the first valid record in it, or the size of the segment.
    stray: u64,
}

impl Replay<'_> {
    /// Reads the segment that follows those read before.
    fn segment(&mut self, header: &SegmentHeader, bytes: &[u8]) -> Result<Tail, LogError> {
        let (path, key) = (segment::path(self.dir, header.number), header.key());
        self.follow(header)?;
        if let Some(purged) = header.purged {
            self.index.purge(purged);
        }
        self.committed = header.committed;
        self.salt = header.salt;
        let file = Arc::from(self.disk.open(&path, false).context("open", &path)?);
        let indexed = |damage| IndexedSegment {
            number: header.number,
            key,
            file: Arc::clone(&file),
            bytes: header.bytes,
            end: DATA_START,
            first: 0,
            positions: Vec::new(),
            damage,
        };
        self.index.segments.push_back(indexed(None));
        let mut at = DATA_START;
        loop {
            let (end, stop) = self.batches(&path, bytes, &key, at)?;
            let mut records = (end..bytes.len() as u64)
                .step_by(record::ALIGNMENT)
                .filter_map(|at| Some((at, Record::parse(&bytes[at as usize..], &key)?)))
                .peekable();
            let stray = records.peek().map_or(bytes.len() as u64, |(at, _)| *at);
            let later = records.find_map(|(at, record)| {
                let number = BatchHeader::from_record(&record)?.number;
                let is_complete = || read_batch(bytes, at, &key, number, &mut Vec::new()).is_ok();
                (number > self.next_batch && is_complete()).then_some((at, number))
            });
            let Some((later_at, number)) = later else {
                return Ok(Tail { stop, stray });
            };
            let hole = LogError::Damaged {
                file: path.clone(),
                offset: stop,
                detail: format!("not a valid record, but a later one follows at byte {later_at}"),
            };
            let segment = indexed(Some(hole.to_string()));
            self.discard(hole);
            self.index.segments.push_back(segment);
            (at, self.next_batch) = (later_at, number);
        }
    }

    /// Continues with the segment of `header`. If the one before it has not ended where `header` says, that is a hole.
    fn follow(&mut self, header: &SegmentHeader) -> Result<(), LogError> {
        if let Some(before) = self.index.segments.back() {
            let (end, next_batch, last) = (before.end, self.next_batch, self.index.last);
            if (header.previous_end, header.first_batch, header.last) == (end, next_batch, last) {
                return Ok(());
            }
            let hole = LogError::Damaged {
                file: segment::path(self.dir, before.number),
                offset: end,
                detail: format!(
                    "valid through byte {end} and batch {next_batch}, but the next segment follows byte {} and batch {}",
                    header.previous_end, header.first_batch
                ),
            };
            // The segment belongs to another log.
            if header.salt != self.salt {
                return Err(hole);
            }
            self.discard(hole);
        }
        self.next_batch = header.first_batch;
        self.index.last = header.last;
        self.beginning = Beginning::After(header.last);
        Ok(())
    }

    /// Discards all that was read before `hole`.
    fn discard(&mut self, hole: LogError) {
        self.index = Index::default();
        self.beginning = Beginning::Unknown;
        self.hole = Some(hole);
    }

    /// Reads the consecutive batches from `at` on. Returns their end, and the offset of the first invalid byte after it.
    fn batches(&mut self, path: &Path, bytes: &[u8], key: &SegmentKey, mut at: u64) -> Result<(u64, u64), LogError> {
        let mut records = Vec::new();
        loop {
            let batch = match read_batch(bytes, at, key, self.next_batch, &mut records) {
                Ok(batch) => batch,
                Err(stop) => return Ok((at, stop)),
            };
            for (kind, id, position) in records.drain(..) {
                self.record(path, kind, id, position)?;
            }
            // A purge would take the unknown end of the log for an empty log. Later batches repeat it.
            if let Some(purged) = batch.purged.filter(|_| self.beginning != Beginning::Unknown) {
                self.index.purge(purged);
            }
            self.committed = batch.committed;
            self.next_batch += 1;
            at += batch.bytes;
            if let Some(segment) = self.index.segments.back_mut() {
                segment.end = at;
            }
        }
    }

    fn record(&mut self, path: &Path, kind: RecordKind, id: EntryId, position: RecordPosition) -> Result<(), LogError> {
        match kind {
            RecordKind::Entry(_) if !self.index.follows(id.index) => {
                let detail = format!("entry {} does not follow {:?}", id.index, self.index.last);
                return Err(LogError::Damaged {
                    file: path.to_path_buf(),
                    offset: u64::from(position.offset),
                    detail,
                });
            }
            RecordKind::Entry(_) => self.index.push(id, position),
            RecordKind::Truncate => self.index.truncate_after(Some(id)),
            RecordKind::TruncateAll => self.index.truncate_after(None),
            RecordKind::Batch => {}
        }
        self.beginning = match (kind, self.beginning) {
            (RecordKind::TruncateAll, _) => Beginning::After(None),
            (RecordKind::Entry(_) | RecordKind::Truncate, Beginning::Unknown) => Beginning::After(Some(id)),
            (RecordKind::Truncate, Beginning::After(Some(lost))) if id.index < lost.index => Beginning::After(Some(id)),
            (_, unchanged) => unchanged,
        };
        Ok(())
    }

    /// Purges the entries that were lost in a hole, and returns whether there were any.
    ///
    /// # Errors
    /// The checkpoint does not cover them.
    fn purge_lost(&mut self, checkpoint_index: u64) -> Result<bool, LogError> {
        let oldest = self.index.segments.front().map_or(1, |segment| segment.number);
        let missing_before = missing(segment::path(self.dir, oldest.saturating_sub(1)));
        let Beginning::After(before) = self.beginning else {
            return Err(self.hole.take().unwrap_or(missing_before));
        };
        let lost = before.filter(|lost| self.index.purged.is_none_or(|purged| purged.index < lost.index));
        let is_covered = lost.is_none_or(|lost| checkpoint_index > 0 && lost.index <= checkpoint_index);
        if let Some(lost) = lost {
            self.index.purge(lost);
        }
        if !is_covered || !self.is_complete() {
            return Err(self.hole.take().unwrap_or(missing_before));
        }
        if lost.is_some() {
            self.hole.get_or_insert(missing_before);
        }
        Ok(lost.is_some())
    }

    /// Whether the segments contain all entries that are not purged.
    fn is_complete(&self) -> bool {
        let Some(oldest) = self.index.segments.front() else {
            return true;
        };
        match (self.index.purged, self.index.last) {
            (None, None) => oldest.number == 1,
            (None, Some(last)) => oldest.number == 1 && self.index.segment_of(last.index).is_some(),
            (Some(purged), Some(last)) if last.index > purged.index => {
                self.index.segment_of(purged.index + 1).is_some() && self.index.segment_of(last.index).is_some()
            }
            (Some(_), _) => true,
        }
    }
}

/// Reads the batch at `at`: its header, and its records into `records`. `Err` contains the offset of the first invalid
/// byte.
fn read_batch(
    bytes: &[u8],
    at: u64,
    key: &SegmentKey,
    number: u64,
    records: &mut Vec<(RecordKind, EntryId, RecordPosition)>,
) -> Result<BatchHeader, u64> {
    let record = bytes
        .get(at as usize..)
        .and_then(|rest| Record::parse(rest, key))
        .ok_or(at)?;
    let header = BatchHeader::from_record(&record)
        .filter(|header| header.number == number)
        .ok_or(at)?;
    let end = at.checked_add(header.bytes).ok_or(at)?;
    let mut position = at + record.bytes() as u64;
    while position < end {
        let rest = bytes.get(position as usize..end as usize).ok_or(position)?;
        let record = Record::parse(rest, key)
            .filter(|record| record.batch == number as u32)
            .ok_or(position)?;
        records.push((
            record.kind,
            record.id,
            RecordPosition {
                offset: position as u32,
                bytes: record.bytes() as u32,
            },
        ));
        position += record.bytes() as u64;
    }
    if position == end { Ok(header) } else { Err(at) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::model_test::{DIR, open, small_settings};
    use super::super::record::COUNT_MAX;
    use super::*;
    use crate::disk::MemoryDisk;

    /// Opens a new log whose first segment begins with `header` and a valid checksum.
    fn open_with_header(header: &SegmentHeader) -> Result<(), LogError> {
        let disk = MemoryDisk::new();
        drop(open(&disk).unwrap());
        let mut files = disk.files();
        let file = files.get_mut(&segment::path(Path::new(DIR), 1)).unwrap();
        let encoded = header.encode();
        file[..encoded.len()].copy_from_slice(&encoded);
        open(&MemoryDisk::from_files(files)).map(drop)
    }

    fn header() -> SegmentHeader {
        SegmentHeader {
            number: 1,
            bytes: small_settings().segment_bytes,
            previous_end: 0,
            first_batch: 1,
            salt: small_settings().salt,
            last: None,
            purged: None,
            committed: None,
        }
    }

    #[test]
    fn entries_that_no_segment_holds_are_refused() {
        open_with_header(&header()).unwrap();
        let last = Some(EntryId {
            term: 1,
            node_id: 1,
            index: 0,
        });
        // Found by fuzzing: the log opened and reported entry 0, but reading that entry failed.
        let error = open_with_header(&SegmentHeader { last, ..header() }).unwrap_err();
        assert!(error.is_damage(), "{error}");
        open_with_header(&SegmentHeader {
            last,
            purged: last,
            ..header()
        })
        .unwrap();
    }

    #[test]
    fn numbers_that_cannot_be_counted_on_from_are_refused() {
        let id = |index| {
            Some(EntryId {
                term: 1,
                node_id: 1,
                index,
            })
        };
        let (last, purged) = (id(COUNT_MAX + 1), id(COUNT_MAX + 1));
        for header in [
            SegmentHeader {
                first_batch: u64::MAX,
                ..header()
            },
            SegmentHeader {
                last,
                purged,
                ..header()
            },
        ] {
            let error = open_with_header(&header).unwrap_err();
            assert!(error.is_damage(), "{error}");
        }
    }
}
