//! Appends and reads that bypass the page cache (`O_DIRECT`).
//!
//! A log syncs every write and rarely reads it again. Through the page cache, each append dirties pages that the sync must then find and
//! write. That costs processor time, and evicts pages of the state.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use parking_lot::Mutex;
use rustix::fs::OFlags;

use super::{BLOCK_BYTES, DiskFile};

/// A file that is written in whole blocks. Reads go through the page cache, from which the kernel removes what is overwritten.
pub(super) struct DirectFile {
    cached: Box<dyn DiskFile>,
    direct: File,
    tail: Mutex<Tail>,
}

/// The last write.
#[derive(Default)]
struct Tail {
    /// Offset after it.
    end: u64,
    /// Its bytes in the block of `end`.
    bytes: Vec<u8>,
    /// Memory for the blocks of a write, which must be aligned like them.
    blocks: Vec<u8>,
}

impl DirectFile {
    /// Opens `path`, which is open as `cached`. Returns `cached` if the file system cannot write it directly.
    pub(super) fn open(path: &Path, cached: Box<dyn DiskFile>) -> io::Result<Box<dyn DiskFile>> {
        // The last block of another length would extend the file.
        if !cached.len()?.is_multiple_of(BLOCK_BYTES as u64) {
            return Ok(cached);
        }
        let flags = OFlags::DIRECT.bits().cast_signed();
        match OpenOptions::new().write(true).custom_flags(flags).open(path) {
            Ok(direct) => Ok(Box::new(Self {
                cached,
                direct,
                tail: Mutex::default(),
            })),
            Err(error) if is_unsupported(&error) => Ok(cached),
            Err(error) => Err(error),
        }
    }
}

/// Reads up to `len` bytes of `path` from `offset`; `None` if the file system cannot read it directly.
pub(super) fn read(path: &Path, offset: u64, len: usize) -> io::Result<Option<Vec<u8>>> {
    let from = (offset % BLOCK_BYTES as u64) as usize;
    let mut memory = vec![0; (from + len).next_multiple_of(BLOCK_BYTES) + BLOCK_BYTES];
    let blocks = aligned(&mut memory, (from + len).next_multiple_of(BLOCK_BYTES));
    let mut fill = || {
        let flags = OFlags::DIRECT.bits().cast_signed();
        let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
        let mut filled = 0;
        // Only the end of the file leaves a part of a block.
        while filled < blocks.len() && filled.is_multiple_of(BLOCK_BYTES) {
            match file.read_at(&mut blocks[filled..], offset - from as u64 + filled as u64)? {
                0 => break,
                count => filled += count,
            }
        }
        Ok(filled)
    };
    match fill() {
        Ok(filled) => Ok(Some(blocks[from..filled.clamp(from, from + len)].to_vec())),
        Err(error) if is_unsupported(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether a file system has refused the flag, or requires larger blocks.
fn is_unsupported(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidInput
}

/// `len` bytes of `memory` that begin at a multiple of the block size.
fn aligned(memory: &mut Vec<u8>, len: usize) -> &mut [u8] {
    if memory.len() < len + BLOCK_BYTES {
        *memory = vec![0; (len + BLOCK_BYTES).next_power_of_two()];
    }
    let address = memory.as_ptr().addr();
    &mut memory[address.next_multiple_of(BLOCK_BYTES) - address..][..len]
}

impl DiskFile for DirectFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.cached.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let tail = &mut *self.tail.lock();
        let from = (offset % BLOCK_BYTES as u64) as usize;
        let (start, to) = (offset - from as u64, from + bytes.len());
        let blocks = aligned(&mut tail.blocks, to.next_multiple_of(BLOCK_BYTES));
        if offset == tail.end {
            blocks[..from].copy_from_slice(&tail.bytes);
        } else {
            self.cached.read_at(start, &mut blocks[..from])?;
        }
        blocks[from..to].copy_from_slice(bytes);
        blocks[to..].fill(0);
        match self.direct.write_all_at(blocks, start) {
            Err(error) if is_unsupported(&error) => self.cached.write_at(offset, bytes)?,
            written => written?,
        }
        tail.end = start + to as u64;
        tail.bytes.clear();
        tail.bytes.extend_from_slice(&blocks[to - to % BLOCK_BYTES..to]);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.direct.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.cached.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        *self.tail.lock() = Tail::default();
        self.cached.set_len(len)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Disk, SystemDisk};
    use super::*;

    const OLD: u8 = 0xEE;

    fn file_of(len: usize) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), vec![OLD; len]).unwrap();
        file
    }

    #[test]
    fn appends_keep_all_earlier_bytes_also_after_reopening() {
        let file = file_of(64 * BLOCK_BYTES);
        let reader = SystemDisk.open(file.path(), false).unwrap();
        let mut expected = vec![OLD; 100];
        for lengths in [[8, 3988, 4096, 1], [4095, 100_000, 7, 8192]] {
            let appended = SystemDisk.open_for_appends(file.path()).unwrap();
            for length in lengths {
                let end = expected.len();
                expected.extend((end..end + length).map(|at| (at % 199) as u8));
                appended.write_at(end as u64, &expected[end..]).unwrap();
                appended.sync().unwrap();
                let mut read = vec![0; expected.len()];
                reader.read_at(0, &mut read).unwrap();
                assert!(read == expected, "after {length} bytes at {end}");
            }
        }
        let all = SystemDisk.read(file.path()).unwrap();
        let (padding, rest) = all.split_at(expected.len().next_multiple_of(BLOCK_BYTES));
        assert!(padding[expected.len()..].iter().all(|byte| [0, OLD].contains(byte)));
        assert!(rest.iter().all(|byte| *byte == OLD));
    }

    #[test]
    fn append_at_the_end_does_not_extend_the_file() {
        for len in [2 * BLOCK_BYTES, 2 * BLOCK_BYTES + 8] {
            let file = file_of(len);
            let appended = SystemDisk.open_for_appends(file.path()).unwrap();
            appended.write_at(len as u64 - 16, &[1; 16]).unwrap();
            assert_eq!(appended.len().unwrap(), len as u64);
        }
    }
}
