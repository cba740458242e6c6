//! Backups: the state at one revision as a file.
//!
//! | module | responsibility |
//! |---|---|
//! | `format` | header, trailer and rows, byte by byte |
//! | `writer` | encodes a snapshot of the state, piece by piece |
//! | `reader` | decodes and verifies a backup |
//! | `data_digest` | the digest that a restore and a start do not change |
//!
//! A file starts with eight bytes `banyan\0S`, followed by sections:
//!
//! | bytes | field of a section |
//! |---|---|
//! | 1 | kind: 1 header, 2 rows, 3 trailer |
//! | 4 | length of the body |
//! | | body |
//! | 4 | CRC-32C of the section's number (u32, from 0, not written), kind, length and body |
//!
//! The header comes first, the trailer last, and nothing follows it. Numbers are big-endian.
//!
//! | header | bytes | | trailer | bytes |
//! |---|---|---|---|---|
//! | format version, 1 | 2 | | rows | 8 |
//! | cluster id | 8 | | sections before this one | 4 |
//! | id of the node that wrote it | 8 | | bytes before this section | 8 |
//! | time, microseconds since the Unix epoch | 8 | | digest of topics and tombstones alone | 16 |
//! | length of the position | 2 | | XXH3-128 of all bytes before this section | 16 |
//! | position, as in `docs/internals/keyspace-format.md` | | | | |
//! | length of the version of the program | 1 | | | |
//! | version of the program, UTF-8 | | | | |
//! | [`offline`] | creates data directories from backups and from existing ones |
//!
//! The body of a section of rows contains for each row: length of the key u32, length of the value u32, key, value.
//! Keys and values are those of `docs/internals/keyspace-format.md`, kinds Origin, Topic, Tombstone, Session, Subscription, Will,
//! Group and Message, in key order over the whole file. Indexes are derived from them. The position contains log id,
//! revision, log time, counts and digests.
//!
//! A file is complete if every checksum is correct, it ends with the trailer, and the rows match the counts and digests
//! of the position. Any other file is refused.
//!
//! **Later versions** must keep older programs able to save their backups ([`BackupReader::open_any`]). Within format version 1
//! they may add kinds of rows and formats of values, and append fields to the position. Counts, the digests' sums of rows, the
//! sections and the trailer keep their meaning.

mod data_digest;
mod format;
pub mod offline;
mod reader;
mod writer;

#[cfg(test)]
pub(crate) mod backup_test;

pub use format::Header;
pub use reader::{BackupError, BackupReader, Newer};
pub use writer::{BackupWriter, WriterError};

/// Media type of a backup.
pub const MEDIA_TYPE: &str = "application/vnd.banyan.snapshot";
