//! A small file with two slots, each on a page of its own with number and checksum: used for the vote and the
//! synced-through mark.
//!
//! | offset in the page | size | field (little-endian) |
//! |---|---|---|
//! | 0 | 8 | magic: identifies file and slot |
//! | 8 | 4 | format version |
//! | 12 | 4 | CRC-32C over bytes 0..12 and 16..64 |
//! | 16 | 8 | sequence number, increased with every change |
//! | 24 | 40 | content |
//!
//! The rest of the page is unused. The file is created atomically (written under another name, synced, renamed), so a
//! shorter one is damaged.

use std::path::{Path, PathBuf};

use super::error::{IoContext, LogError};
use super::record::{COUNT_MAX, u32_at, u64_at};
use crate::disk::{Disk, DiskFile};
use crate::in_place;
use crate::os_error::is_unreadable;

/// Distance between the slots, bytes: a torn write of one never affects the other.
const PAGE_BYTES: usize = 4096;

/// Length of a slot's content, bytes.
pub(super) const CONTENT_BYTES: usize = 40;

const SLOT_BYTES: usize = 24 + CONTENT_BYTES;
const VERSION: u32 = 1;

/// One valid slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    pub(super) sequence: u64,
    pub(super) content: [u8; CONTENT_BYTES],
}

/// An open file of two slots.
pub(super) struct SlotFile {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    magic: [u8; 7],
    /// The bytes that each slot must have.
    stored: [[u8; SLOT_BYTES]; 2],
}

impl SlotFile {
    /// Creates `dir`/`name` with `slot` in both slots. The contents are durable; the name is durable once the directory
    /// is synced.
    pub(super) fn create(
        disk: &dyn Disk,
        dir: &Path,
        name: &str,
        magic: [u8; 7],
        slot: &Slot,
    ) -> Result<Self, LogError> {
        let beside = dir.join(format!("{name}.new"));
        let path = dir.join(name);
        let file = disk.open(&beside, true).context("create", &beside)?;
        let mut bytes = vec![0; 2 * PAGE_BYTES];
        for number in [0, 1] {
            bytes[number * PAGE_BYTES..][..SLOT_BYTES].copy_from_slice(&encode(magic, number, slot));
        }
        file.set_len(0).context("write", &beside)?;
        file.write_at(0, &bytes).context("write", &beside)?;
        file.sync().context("sync", &beside)?;
        disk.rename(&beside, &path).context("rename", &beside)?;
        let stored = [0, 1].map(|number| encode(magic, number, slot));
        Ok(Self {
            file,
            path,
            magic,
            stored,
        })
    }

    /// Opens `dir`/`name` and returns both slots; `None` for a slot that is not valid.
    ///
    /// # Errors
    /// The file is too short, or its version is not supported.
    pub(super) fn open(
        disk: &dyn Disk,
        dir: &Path,
        name: &str,
        magic: [u8; 7],
    ) -> Result<(Self, [Option<Slot>; 2]), LogError> {
        let path = dir.join(name);
        let bytes = disk.read(&path).context("read", &path)?;
        if bytes.len() < 2 * PAGE_BYTES {
            let detail = format!("the file must have {} bytes", 2 * PAGE_BYTES);
            return Err(LogError::Damaged {
                file: path,
                offset: bytes.len() as u64,
                detail,
            });
        }
        let slots = [0, 1].map(|number| decode(&bytes[number * PAGE_BYTES..][..SLOT_BYTES], magic, number));
        for slot in &slots {
            if let Some((version, _)) = slot
                && *version != VERSION
            {
                return Err(LogError::Version {
                    file: path,
                    found: *version,
                    supported: VERSION,
                });
            }
        }
        let file = disk.open(&path, false).context("open", &path)?;
        let slots = slots.map(|slot| slot.map(|(_, slot)| slot));
        let stored = [0, 1].map(|number| slots[number].map_or([0; SLOT_BYTES], |slot| encode(magic, number, &slot)));
        Ok((
            Self {
                file,
                path,
                magic,
                stored,
            },
            slots,
        ))
    }

    /// Writes each slot again whose bytes on the device are wrong.
    pub(super) fn scrub(&self, disk: &dyn Disk) -> Result<(), LogError> {
        for (offset, stored) in [0, PAGE_BYTES as u64].into_iter().zip(&self.stored) {
            match disk.read_uncached(&self.path, offset, SLOT_BYTES) {
                Ok(found) if found == stored => {}
                Err(error) if !is_unreadable(&error) => {
                    tracing::warn!(file = %self.path.display(), %error, "scrub cannot verify a file");
                }
                _ => {
                    // The system would have to read the page to write a part of it.
                    let mut page = stored.to_vec();
                    page.resize(PAGE_BYTES, 0);
                    self.file.write_at(offset, &page).context("write", &self.path)?;
                    self.file.sync().context("sync", &self.path)?;
                    self.report_rewritten();
                }
            }
        }
        Ok(())
    }

    /// Reports that an invalid slot was written again.
    pub(super) fn report_rewritten(&self) {
        in_place::report(&self.path, &"one of its two slots was invalid, and was written again");
    }

    /// Writes `slot` into slot `number` (0 or 1) and syncs.
    pub(super) fn write(&mut self, number: usize, slot: &Slot) -> Result<(), LogError> {
        let bytes = encode(self.magic, number, slot);
        self.stored[number] = bytes;
        self.file
            .write_at((number * PAGE_BYTES) as u64, &bytes)
            .context("write", &self.path)?;
        self.file.sync().context("sync", &self.path)
    }

    /// The error for a file that is damaged as a whole.
    pub(super) fn damaged(&self, detail: &str) -> LogError {
        LogError::Damaged {
            file: self.path.clone(),
            offset: 0,
            detail: detail.to_owned(),
        }
    }
}

fn encode(magic: [u8; 7], number: usize, slot: &Slot) -> [u8; SLOT_BYTES] {
    let mut bytes = [0; SLOT_BYTES];
    bytes[0..7].copy_from_slice(&magic);
    bytes[7] = b'0' + number as u8;
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    bytes[16..24].copy_from_slice(&slot.sequence.to_le_bytes());
    bytes[24..].copy_from_slice(&slot.content);
    let crc = checksum(&bytes);
    bytes[12..16].copy_from_slice(&crc.to_le_bytes());
    bytes
}

/// Version and slot, if the checksum is valid.
fn decode(bytes: &[u8], magic: [u8; 7], number: usize) -> Option<(u32, Slot)> {
    let bytes: &[u8; SLOT_BYTES] = bytes.try_into().ok()?;
    if bytes[0..7] != magic || bytes[7] != b'0' + number as u8 || u32_at(bytes, 12) != checksum(bytes) {
        return None;
    }
    if u64_at(bytes, 16) > COUNT_MAX {
        return None;
    }
    let mut content = [0; CONTENT_BYTES];
    content.copy_from_slice(&bytes[24..]);
    Some((
        u32_at(bytes, 8),
        Slot {
            sequence: u64_at(bytes, 16),
            content,
        },
    ))
}

fn checksum(bytes: &[u8; SLOT_BYTES]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[16..])
}
