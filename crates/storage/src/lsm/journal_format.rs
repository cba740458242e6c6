//! Reads the batches of a journal, and checks them.
//!
//! Journals of fjall 3 (`journal/entry.rs` there), numbers little-endian:
//!
//! | tag | name | rest |
//! |---|---|---|
//! | 1 | start | items u32, sequence number u64 |
//! | 2 | item | type u8, compression u8, keyspace u64, key length u16, value length u32, stored length u32, key, stored value |
//! | 3 | end | XXH3 of all items u64, magic `FJL\x03` |
//! | 4 | clear | keyspace u64 |

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;

const START_BYTES: usize = 13;
const ITEM_HEADER_BYTES: usize = 21;
const END_BYTES: usize = 13;
const CLEAR_BYTES: usize = 9;
pub(super) const MAGIC: &[u8] = b"FJL\x03";

/// A batch whose structure is complete.
pub(super) struct Batch {
    pub(super) bytes: u64,
    /// Whether its count and checksum are correct.
    pub(super) is_valid: bool,
}

/// The journals in `directory`, the oldest first.
pub(super) fn journals(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut numbered = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.strip_suffix(".jnl")?.parse::<u64>().ok());
        numbered.extend(number.map(|number| (number, path)));
    }
    numbered.sort();
    Ok(numbered.into_iter().map(|(_, path)| path).collect())
}

/// Reads the next batch of `journal`; `None` if its structure is incomplete.
pub(super) fn read_batch(journal: &mut impl Read) -> io::Result<Option<Batch>> {
    match read_structure(journal) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        read => read,
    }
}

fn read_structure(journal: &mut impl Read) -> io::Result<Option<Batch>> {
    let (mut header, mut piece) = ([0; ITEM_HEADER_BYTES], [0; 4096]);
    journal.read_exact(&mut header[..START_BYTES])?;
    if header[0] != START {
        return Ok(None);
    }
    let (mut items_left, mut sum, mut bytes) = (i64::from(u32_at(&header, 1)), Xxh3::new(), START_BYTES);
    loop {
        journal.read_exact(&mut header[..1])?;
        let header = match header[0] {
            ITEM => &mut header[..],
            CLEAR => &mut header[..CLEAR_BYTES],
            END => &mut header[..END_BYTES],
            _ => return Ok(None),
        };
        journal.read_exact(&mut header[1..])?;
        bytes += header.len();
        let mut left = match header[0] {
            ITEM => usize::from(u16::from_le_bytes([header[11], header[12]])) + u32_at(header, 17) as usize,
            CLEAR => 0,
            _ => {
                return Ok(Some(Batch {
                    bytes: bytes as u64,
                    is_valid: items_left == 0 && header[1..9] == sum.digest().to_le_bytes() && header.ends_with(MAGIC),
                }));
            }
        };
        sum.update(header);
        bytes += left;
        while left > 0 {
            let piece = &mut piece[..left.min(4096)];
            journal.read_exact(piece)?;
            sum.update(piece);
            left -= piece.len();
        }
        items_left -= 1;
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}
