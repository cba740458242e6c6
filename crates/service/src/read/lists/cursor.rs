//! Cursors of lists: opaque strings with everything needed to continue, so that a page can be requested repeatedly.
//!
//! A cursor contains the revision it reads and the node that keeps a snapshot of it. The state at a revision is the same on
//! every node and after every restart, so the revision alone identifies a snapshot.
//!
//! ```text
//! cursor   base64url( version=1 u8 | shard=0 u32 | node_id u64 | position | search | crc32c u32 of all before it )
//! search   name | value | condition; only for a search, so that versions without searches refuse just these cursors
//! position revision u64 | flags u8 | levels u16 with bit 2 | selection | after topic
//! flags    bit 0: descending, bit 1: without values, bit 2: after a whole branch
//! selection  1 u8 | filter        2 u8 | prefix | start | end
//! topic, filter, prefix, start, end, name, value, condition   length u16 | bytes; length 0: none
//! ```

use banyan_core::keyspace::{Scan, Selection};
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Condition;
use banyan_security::{Access, Readable};

use super::{ListError, Search};
use crate::read::needle::Needle;

/// The node of a cursor that reads an earlier state, which every node has in its histories. No member has this id.
pub(super) const ANY_NODE: u64 = 0;

const VERSION: u8 = 1;
const FLAG_DESCENDING: u8 = 1;
const FLAG_NO_VALUES: u8 = 2;
const FLAG_BRANCH: u8 = 4;
const SELECTION_FILTER: u8 = 1;
const SELECTION_RANGE: u8 = 2;

/// The parameters of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing {
    /// The selected topics.
    pub selection: Selection,
    /// The order.
    pub direction: Direction,
    /// Whether payloads are included.
    pub values: bool,
}

impl Listing {
    /// A filter that matches all selected topics; `None`: the selection is not limited to a subtree.
    #[must_use]
    pub fn filter(&self) -> Option<TopicFilter> {
        match &self.selection {
            Selection::Filter(filter) => Some(filter.clone()),
            Selection::Range { prefix: None, .. } => None,
            Selection::Range {
                prefix: Some(prefix), ..
            } => {
                let subtree = TopicFilter::parse(&format!("{prefix}/#"));
                // The longest topics have nothing below them.
                subtree.or_else(|_| TopicFilter::parse(prefix.as_str())).ok()
            }
        }
    }

    /// The selected topics that a client with `access` may read.
    pub(super) fn readable(&self, access: &Access) -> Readable {
        access.readable(self.filter().as_ref())
    }
}

/// The position at which a list continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ListPosition {
    /// The listed revision.
    pub(super) revision: u64,
    /// The parameters of the list.
    pub(super) listing: Listing,
    /// The last listed topic.
    pub(super) after: TopicName,
    /// If not 0, all topics that share so many levels with `after` are skipped as well.
    pub(super) branch_levels: u16,
}

/// A position, and the node that keeps its snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    /// The node.
    pub(super) node_id: u64,
    /// The position.
    pub(super) position: ListPosition,
    /// The texts that listed topics must contain.
    pub search: Search,
}

impl Cursor {
    /// The cursor as text of `[A-Za-z0-9_-]`.
    pub(super) fn encode(&self) -> String {
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&0u32.to_be_bytes());
        bytes.extend_from_slice(&self.node_id.to_be_bytes());
        self.position.encode(&mut bytes);
        if !self.search.is_empty() {
            put_text(&mut bytes, self.search.name.as_str());
            put_text(&mut bytes, self.search.value.as_str());
            put_text(&mut bytes, self.search.condition.as_ref().map_or("", Condition::as_str));
        }
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        banyan_api::record::encode_base64url(&bytes)
    }

    /// Decodes a cursor without its condition, whose text is returned beside it.
    ///
    /// # Errors
    /// [`ListError::InvalidCursor`]: `text` is not a cursor, or was changed.
    pub(super) fn decode(text: &str) -> Result<(Self, Option<String>), ListError> {
        Self::read(text).ok_or(ListError::InvalidCursor)
    }

    /// The revision of the list, if it reads an earlier state from histories.
    #[must_use]
    pub fn as_of(&self) -> Option<u64> {
        (self.node_id == ANY_NODE).then_some(self.position.revision)
    }

    /// The parameters of the list that the cursor continues.
    #[must_use]
    pub fn listing(&self) -> &Listing {
        &self.position.listing
    }

    /// Whether it continues after a whole branch of so many levels.
    pub(crate) fn is_after_branch(&self, levels: u16) -> bool {
        self.position.branch_levels == levels
    }

    fn read(text: &str) -> Option<(Self, Option<String>)> {
        let bytes = banyan_api::record::decode_base64url(text)?;
        let (body, checksum) = bytes.split_last_chunk::<4>()?;
        if crc32c::crc32c(body) != u32::from_be_bytes(*checksum) {
            return None;
        }
        let mut reader = CursorReader(body);
        if reader.u8()? != VERSION || reader.u32()? != 0 {
            return None;
        }
        let node_id = reader.u64()?;
        let position = ListPosition::decode(&mut reader)?;
        let mut search = Search::default();
        let mut condition = "";
        if !reader.0.is_empty() {
            search.name = Needle::new(reader.text()?);
            search.value = Needle::new(reader.text()?);
            condition = reader.text()?;
        }
        let cursor = Self {
            node_id,
            position,
            search,
        };
        let condition = (!condition.is_empty()).then(|| condition.to_owned());
        reader.0.is_empty().then_some((cursor, condition))
    }
}

impl ListPosition {
    /// Continues the list in `snapshot`, a snapshot of its revision.
    pub(super) fn scan(&self, snapshot: &StateSnapshot) -> Scan {
        let Listing {
            selection, direction, ..
        } = &self.listing;
        self.skip_branch(snapshot.resume_scan(selection.clone(), *direction, &self.after))
    }

    /// `scan` without the branch after which the list continues.
    pub(super) fn skip_branch(&self, mut scan: Scan) -> Scan {
        if self.branch_levels > 0 {
            scan.skip_branch(&self.after, self.branch_levels.into());
        }
        scan
    }

    /// Appends the encoding.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let Listing {
            selection,
            direction,
            values,
        } = &self.listing;
        out.extend_from_slice(&self.revision.to_be_bytes());
        let descending = if *direction == Direction::Descending {
            FLAG_DESCENDING
        } else {
            0
        };
        let branch = if self.branch_levels > 0 { FLAG_BRANCH } else { 0 };
        out.push(descending | branch | if *values { 0 } else { FLAG_NO_VALUES });
        if self.branch_levels > 0 {
            out.extend_from_slice(&self.branch_levels.to_be_bytes());
        }
        match selection {
            Selection::Filter(filter) => {
                out.push(SELECTION_FILTER);
                put_text(out, filter.as_str());
            }
            Selection::Range { prefix, start, end } => {
                out.push(SELECTION_RANGE);
                for bound in [prefix, start, end] {
                    put_text(out, bound.as_ref().map_or("", TopicName::as_str));
                }
            }
        }
        put_text(out, self.after.as_str());
    }

    /// Decodes the output of [`Self::encode`]. `None` for other bytes.
    pub(super) fn decode(reader: &mut CursorReader<'_>) -> Option<Self> {
        let revision = reader.u64()?;
        let flags = reader.u8()?;
        if flags & !(FLAG_DESCENDING | FLAG_NO_VALUES | FLAG_BRANCH) != 0 {
            return None;
        }
        let branch_levels = match flags & FLAG_BRANCH {
            0 => 0,
            _ => reader
                .u16()
                .filter(|levels| *levels > 0 && flags & FLAG_DESCENDING == 0)?,
        };
        let selection = match reader.u8()? {
            SELECTION_FILTER => Selection::Filter(TopicFilter::parse(reader.text()?).ok()?),
            SELECTION_RANGE => Selection::Range {
                prefix: reader.bound()?,
                start: reader.bound()?,
                end: reader.bound()?,
            },
            _ => return None,
        };
        let after = TopicName::parse(reader.text()?).ok()?;
        let direction = if flags & FLAG_DESCENDING == 0 {
            Direction::Ascending
        } else {
            Direction::Descending
        };
        let listing = Listing {
            selection,
            direction,
            values: flags & FLAG_NO_VALUES == 0,
        };
        Some(Self {
            revision,
            listing,
            after,
            branch_levels,
        })
    }
}

/// Appends a text with its length. Topics and filters are far below 64 KiB.
pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    let length = u16::try_from(text.len()).unwrap_or(0);
    out.extend_from_slice(&length.to_be_bytes());
    out.extend(text.bytes().take(usize::from(length)));
}

/// Reads fields from the front of a slice. Each method returns `None` if too few bytes remain.
pub(super) struct CursorReader<'a>(pub(super) &'a [u8]);

impl<'a> CursorReader<'a> {
    /// The next `count` bytes.
    pub(super) fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    /// One byte.
    pub(super) fn u8(&mut self) -> Option<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// A big-endian number of two bytes.
    pub(super) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    /// A big-endian number of four bytes.
    pub(super) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    /// A big-endian number of eight bytes.
    pub(super) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_be_bytes)
    }

    /// A text with its length.
    pub(super) fn text(&mut self) -> Option<&'a str> {
        let length = self.u16()?;
        std::str::from_utf8(self.bytes(usize::from(length))?).ok()
    }

    /// An optional topic.
    fn bound(&mut self) -> Option<Option<TopicName>> {
        match self.text()? {
            "" => Some(None),
            text => TopicName::parse(text).ok().map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn cursor(selection: Selection, direction: Direction, values: bool) -> Cursor {
        let listing = Listing {
            selection,
            direction,
            values,
        };
        Cursor {
            node_id: 3,
            search: Search::default(),
            position: ListPosition {
                revision: 42,
                listing,
                after: TopicName::parse("a/ß").unwrap(),
                branch_levels: u16::from(direction == Direction::Ascending),
            },
        }
    }

    #[test]
    fn a_cursor_reads_back() {
        let name = |text: &str| Some(TopicName::parse(text).unwrap());
        let filter = Selection::Filter(TopicFilter::parse("a/+/#").unwrap());
        let range = Selection::Range {
            prefix: name("a"),
            start: None,
            end: name("a/z"),
        };
        for cursor in [
            cursor(filter, Direction::Ascending, true),
            cursor(range, Direction::Descending, false),
        ] {
            let text = cursor.encode();
            assert!(
                text.bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
            );
            assert_eq!(Cursor::decode(&text).unwrap(), (cursor, None));
        }
    }

    #[test]
    fn a_changed_cursor_is_refused() {
        let range = Selection::Range {
            prefix: None,
            start: None,
            end: None,
        };
        let text = cursor(range, Direction::Ascending, true).encode();
        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            assert!(Cursor::decode(std::str::from_utf8(&changed).unwrap()).is_err());
            assert!(Cursor::decode(&text[..at]).is_err());
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = ListPosition::decode(&mut CursorReader(&bytes));
            let _ = Cursor::decode(&banyan_api::record::encode_base64url(&bytes));
        }
    }
}
