//! Reads entries: recent ones from memory, older ones from the segments.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use banyan_runtime::blocking;
use bytes::Bytes;

use super::error::{IoContext, LogError};
use super::index::RecordPosition;
use super::record::{LogEntry, Record, RecordKind, SegmentKey};
use super::segment;
use super::shared::{Shared, State};
use crate::disk::DiskFile;

/// Largest read call for consecutive records, bytes.
const READ_BYTES_MAX: u64 = 1024 * 1024;

/// The purpose of a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    /// This node needs the entries.
    Own,
    /// A snapshot can take the place of committed entries.
    Follower,
}

/// Records of one segment that are read with one call.
struct RecordBatch {
    number: u64,
    /// Index of the first entry.
    first: u64,
    key: SegmentKey,
    file: Arc<dyn DiskFile>,
    positions: Vec<RecordPosition>,
}

/// Returns consecutive entries of `range` that the log contains: at most `bytes_max` of payloads, but at least one
/// entry.
///
/// Payloads share the memory of the cache, or of the buffer that they were read into.
///
/// # Errors
/// I/O errors and damage. After either, the log is unusable. A read for a follower ends before a damaged entry that is committed.
pub(super) fn read(
    shared: &Shared,
    dir: &Path,
    range: Range<u64>,
    bytes_max: usize,
    reader: Reader,
) -> Result<Vec<LogEntry>, LogError> {
    let mut entries: Vec<LogEntry> = Vec::new();
    let mut bytes = 0;
    let mut truncations = None;
    loop {
        let batch = {
            let state = shared.state.lock();
            state.check()?;
            if *truncations.get_or_insert(state.truncations) != state.truncations {
                // The log may have been truncated and rewritten since the entries were read.
                truncations = None;
                entries.clear();
                bytes = 0;
                continue;
            }
            let first = state.first_index();
            if entries.first().is_some_and(|entry| entry.id.index < first) {
                entries.retain(|entry| entry.id.index >= first);
            }
            let next = entries
                .last()
                .map_or(range.start.max(first), |entry| entry.id.index + 1);
            let end = range.end.min(state.last.map_or(0, |last| last.index + 1));
            if next >= end || (bytes >= bytes_max && !entries.is_empty()) {
                return Ok(entries);
            }
            if next >= state.cache_start() {
                for entry in state.cached_from(next).take((end - next) as usize) {
                    if !entries.is_empty() && bytes + entry.payload.len() > bytes_max {
                        break;
                    }
                    bytes += entry.payload.len();
                    entries.push(entry.clone());
                }
                return Ok(entries);
            }
            let in_files = next..end.min(state.cache_start());
            match select(&state, in_files, bytes_max.saturating_sub(bytes), entries.is_empty()) {
                Some(batch) if batch.positions.is_empty() => return Ok(entries),
                Some(batch) => batch,
                None => {
                    let detail = format!("entry {next} is in no segment");
                    drop(state);
                    return Err(damaged(shared, dir.to_path_buf(), 0, detail));
                }
            }
        };
        match blocking::read(true, || read_batch(&batch, dir)) {
            Ok(read) => {
                bytes += read.iter().map(|entry| entry.payload.len()).sum::<usize>();
                entries.extend(read);
            }
            Err(error) if !shared.state.lock().index.has_segment(batch.number) => {
                tracing::debug!(%error, "the segment was purged during the read");
            }
            Err(error) if reader == Reader::Follower && give_up(shared, &batch, &error) => return Ok(entries),
            Err(error) => {
                shared.fail(&error);
                return Err(error);
            }
        }
    }
}

/// Marks the segment of `batch` as damaged if `error` is the loss of a committed entry, and returns whether it is.
fn give_up(shared: &Shared, batch: &RecordBatch, error: &LogError) -> bool {
    let is_sound = |position: &&RecordPosition| matches!(error, LogError::Damaged { offset, .. } if u64::from(position.offset) < *offset);
    let index = batch.first + batch.positions.iter().take_while(is_sound).count() as u64;
    let mut state = shared.state.lock();
    let is_dispensable = error.is_loss() && state.committed.is_some_and(|committed| index <= committed.index);
    if is_dispensable {
        state.index.mark_damaged(batch.number, error);
        state.unreadable_index = state.unreadable_index.max(index);
    }
    is_dispensable
}

/// Selects the records to read for the first part of `range`. Selects none if the first does not fit into `bytes_max`
/// and `one_at_least` is not set. `None` if no segment contains the first entry.
fn select(state: &State, range: Range<u64>, bytes_max: usize, one_at_least: bool) -> Option<RecordBatch> {
    let segment = state.index.segment_of(range.start)?;
    let from = (range.start - segment.first) as usize;
    let to = segment.positions.len().min((range.end - segment.first) as usize);
    let positions = segment.positions.get(from..to)?;
    let start = u64::from(positions.first()?.offset);
    let span_max = READ_BYTES_MAX.min(bytes_max as u64);
    let fits = |position: &&RecordPosition| u64::from(position.offset) + u64::from(position.bytes) - start <= span_max;
    // A record above the size of one call is read alone. Only the caller's limit may end the range early.
    let takes_first = one_at_least || positions[0].bytes as usize <= bytes_max;
    let count = positions.iter().take_while(fits).count().max(usize::from(takes_first));
    Some(RecordBatch {
        number: segment.number,
        first: range.start,
        key: segment.key,
        file: Arc::clone(&segment.file),
        positions: positions[..count].to_vec(),
    })
}

fn read_batch(batch: &RecordBatch, dir: &Path) -> Result<Vec<LogEntry>, LogError> {
    let (Some(first), Some(last)) = (batch.positions.first(), batch.positions.last()) else {
        return Ok(Vec::new());
    };
    let path = segment::path(dir, batch.number);
    let mut buffer = vec![0; (last.offset + last.bytes - first.offset) as usize];
    batch
        .file
        .read_at(u64::from(first.offset), &mut buffer)
        .context("read", &path)?;
    let buffer = Bytes::from(buffer);
    let mut entries = Vec::with_capacity(batch.positions.len());
    for position in &batch.positions {
        let at = (position.offset - first.offset) as usize;
        let Some(Record {
            kind: RecordKind::Entry(kind),
            id,
            body,
            ..
        }) = Record::parse(&buffer[at..], &batch.key)
        else {
            let detail = "the record is no longer valid".to_owned();
            return Err(LogError::Damaged {
                file: path,
                offset: u64::from(position.offset),
                detail,
            });
        };
        entries.push(LogEntry {
            id,
            kind,
            payload: buffer.slice_ref(body),
        });
    }
    Ok(entries)
}

fn damaged(shared: &Shared, file: std::path::PathBuf, offset: u64, detail: String) -> LogError {
    let error = LogError::Damaged { file, offset, detail };
    shared.fail(&error);
    error
}
