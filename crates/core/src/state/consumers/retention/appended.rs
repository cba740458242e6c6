//! New entries of backlogs that are not in the layer yet.
//!
//! Consecutive messages usually belong to different backlogs. So their entries are collected, and written backlog by backlog: then they
//! take one place in the layer, as a [`Strip`], and the size of each backlog is indexed once.
//!
//! An entry is part of the digest at once. It is written before anything reads the rows or sizes of backlogs, so replicas may write it
//! at different times.

use crate::keyspace::backlog::{BacklogEntry, BacklogName, BacklogRow, VALUE_BYTES};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::rows::{Rows, row_hash};
use crate::store::Strip;

/// Size of the collected rows at which they are written: a few thousand, which take a millisecond or two.
const BYTES_MAX: usize = 256 * 1024;
/// Initial capacity of a tail: a few rows.
const TAIL_BYTES: usize = 256;

/// The collected entries of all backlogs.
#[derive(Debug, Default)]
pub(in crate::state::consumers) struct Appended {
    tails: Vec<Tail>,
    /// Size of their rows.
    bytes: usize,
}

/// The index of a tail, valid until the entries are written.
#[derive(Debug, Clone, Copy)]
pub(in crate::state::consumers) struct TailId(u16);

/// The collected entries of one backlog. All follow its first entry, which is in the layer.
#[derive(Debug)]
struct Tail {
    name: BacklogName,
    /// Keys and values, one after another. All rows have the same size.
    rows: Vec<u8>,
    count: usize,
    message_bytes: u64,
}

impl Appended {
    /// Begins the tail of the backlog `name`, which must get an entry next.
    pub(super) fn begin(&mut self, name: BacklogName) -> TailId {
        let id = u16::try_from(self.tails.len()).expect("BYTES_MAX has room for fewer rows");
        self.tails.push(Tail {
            name,
            rows: Vec::with_capacity(TAIL_BYTES),
            count: 0,
            message_bytes: 0,
        });
        TailId(id)
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX
    }
}

impl Consumers {
    /// Adds the message at `position` to the tail of a backlog.
    pub(super) fn append(
        &mut self,
        rows: &mut Rows,
        TailId(id): TailId,
        position: MessagePosition,
        entry: BacklogEntry,
    ) {
        let tail = &mut self.appended.tails[usize::from(id)];
        let start = tail.rows.len();
        BacklogRow::Entry(position, entry).put(&tail.name, &mut tail.rows);
        tail.count += 1;
        tail.message_bytes += u64::from(entry.bytes);
        let row = &tail.rows[start..];
        self.appended.bytes += row.len();
        let (key, value) = row.split_at(row.len() - VALUE_BYTES);
        rows.replace_hash(None, Some(row_hash(key, value)));
    }

    /// Writes the collected entries to the layer, and adds them to the summaries of their backlogs.
    pub(in crate::state) fn write_appended(&mut self, rows: &mut Rows) {
        for tail in std::mem::take(&mut self.appended).tails {
            self.interest.change(tail.name.as_ref(), |backlog| {
                let mut contents = backlog.contents();
                contents.count += tail.count as u64;
                contents.bytes += tail.message_bytes;
                backlog.set_contents(contents);
                backlog.tail = None;
            });
            let key_bytes = tail.rows.len() / tail.count - VALUE_BYTES;
            rows.put_strip(Strip::new(&tail.rows, key_bytes, VALUE_BYTES));
        }
    }
}
