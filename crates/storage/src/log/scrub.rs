//! Reads the segments again, and checks all that the next start will check record by record.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_core::store::{SCRUB_STEP_BYTES, Scrub, StoreError};

use super::error::{IoContext, LogError};
use super::record::{HEADER_BYTES, Record, SegmentKey, padded, u32_at};
use super::segment::{self, DATA_START, SegmentHeader};
use super::shared::Shared;
use crate::disk::Disk;

/// Begins a pass over the records that are written now. It marks the segments in which it finds damage.
pub(super) fn begin(shared: &Arc<Shared>, disk: &Arc<dyn Disk>, dir: &Path) -> Scrub {
    let state = shared.state.lock();
    Scrub::of_all(
        state
            .index
            .segments
            .iter()
            .filter(|one| one.damage.is_none())
            .map(|indexed| {
                let mut pass = SegmentPass {
                    shared: Arc::clone(shared),
                    disk: Arc::clone(disk),
                    path: segment::path(dir, indexed.number),
                    number: indexed.number,
                    key: indexed.key,
                    at: 0,
                    end: indexed.end,
                };
                Scrub::of_file(indexed.end, move || pass.step())
            }),
    )
}

/// The pass over one segment.
struct SegmentPass {
    shared: Arc<Shared>,
    disk: Arc<dyn Disk>,
    path: PathBuf,
    number: u64,
    key: SegmentKey,
    /// Offset of the header or record that is read next.
    at: u64,
    /// Offset of the end of its records.
    end: u64,
}

impl SegmentPass {
    fn step(&mut self) -> Result<Option<u64>, StoreError> {
        let from = self.at;
        let checked = match from {
            0 => self.check_header(),
            _ if from < self.end => self.check_records(),
            _ => return Ok(None),
        };
        let Err(error) = checked else {
            return Ok(Some(self.at - from));
        };
        let index = &mut self.shared.state.lock().index;
        // The file of a purged segment is removed or reused.
        if index.has_segment(self.number) && !error.is_loss() {
            return Err(StoreError(error.to_string()));
        }
        index.mark_damaged(self.number, &error);
        Ok(None)
    }

    fn check_header(&mut self) -> Result<(), LogError> {
        SegmentHeader::decode_alone(&self.path, &self.read(DATA_START as usize)?)?;
        self.at = DATA_START;
        Ok(())
    }

    fn check_records(&mut self) -> Result<(), LogError> {
        let mut bytes = self.read(SCRUB_STEP_BYTES)?;
        let first_bytes = bytes
            .get(..HEADER_BYTES)
            .map_or(0, |header| padded(HEADER_BYTES + u32_at(header, 0) as usize));
        if first_bytes > bytes.len() {
            bytes = self.read(first_bytes)?;
        }
        // A later record that is invalid, or was read in part, is the first of the next step.
        let mut valid_bytes = 0;
        while let Some(record) = bytes.get(valid_bytes..).and_then(|rest| Record::parse(rest, &self.key)) {
            valid_bytes += record.bytes();
        }
        if valid_bytes == 0 {
            return Err(self.damaged("the record is no longer valid".to_owned()));
        }
        self.at += valid_bytes as u64;
        Ok(())
    }

    fn read(&self, len: usize) -> Result<Vec<u8>, LogError> {
        let len = len.min((self.end - self.at) as usize);
        self.disk
            .read_uncached(&self.path, self.at, len)
            .context("read", &self.path)
    }

    fn damaged(&self, detail: String) -> LogError {
        LogError::Damaged {
            file: self.path.clone(),
            offset: self.at,
            detail,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::model_test::{DIR, small_settings};
    use super::super::{EntryId, EntryKind, Log, LogEntry, LogSettings};
    use super::*;
    use crate::disk::MemoryDisk;

    const fn id(index: u64) -> EntryId {
        EntryId {
            term: 1,
            node_id: 1,
            index,
        }
    }

    /// A log with one entry for each of `sizes`.
    fn log_of(sizes: &[usize], settings: &LogSettings) -> (MemoryDisk, Log) {
        let disk = MemoryDisk::new();
        let log = Log::open(Arc::new(disk.clone()), Path::new(DIR), settings, None).unwrap();
        for (index, size) in (1..).zip(sizes) {
            let entry = LogEntry {
                id: id(index),
                kind: EntryKind::Normal,
                payload: Bytes::from(vec![7; *size]),
            };
            log.append(vec![entry], Box::new(|result| result.unwrap())).unwrap();
        }
        (disk, log)
    }

    #[test]
    fn every_flipped_bit_of_a_record_or_header_is_found_and_its_segment_dropped() {
        let path = segment::path(Path::new(DIR), 1);
        let end = log_of(&[16, 24], &small_settings()).1.scrub().bytes as usize;
        for offset in (0..136).chain(DATA_START as usize..end) {
            let (disk, log) = log_of(&[16, 24], &small_settings());
            disk.damage(&path, offset, 1 << (offset % 8));
            log.scrub().sum::<Result<u64, _>>().unwrap();
            assert_eq!(
                log.retire_damaged().map(|damage| damage.last_index),
                Some(2),
                "byte {offset}"
            );
            assert!(disk.files().contains_key(&path), "its entries are still needed");
            log.purge(id(2)).unwrap();
            assert!(log.retire_damaged().is_none() && !disk.files().contains_key(&path));
        }
    }

    #[test]
    fn large_records_and_a_purge_during_the_pass_are_no_damage() {
        let settings = LogSettings {
            segment_bytes: 4 * SCRUB_STEP_BYTES as u64,
            ..small_settings()
        };
        let (_, log) = log_of(&[5, 700_000, 700_000, 2_000_000, 9, 3_000_000, 3_000_000], &settings);
        assert_eq!(log.scrub().sum::<Result<u64, _>>(), Ok(log.scrub().bytes));
        let mut pass = log.scrub();
        pass.next();
        log.purge(id(7)).unwrap();
        assert!(pass.sum::<Result<u64, _>>().unwrap() < 4 * SCRUB_STEP_BYTES as u64);
        assert!(log.retire_damaged().is_none());
    }
}
