//! Names of revisions: `GENERATION-ID`.
//!
//! ```text
//! id of a value   time_us u64 | hash of parent and content, 5 bytes | check of both, 3 bytes
//! id of an edit   MD5, as CouchDB computes it; or any text that a client brings
//! stored id       0 u8 | 16 bytes, or: length u8 | text
//! ```
//!
//! Other clusters and clients keep these ids, so the hashes never change.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use md5::{Digest, Md5};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use super::Content;
use crate::planted::{Bug, planted};
use crate::wire::{DecodeError, FieldReader};

/// Longest id, bytes.
const ID_BYTES_MAX: usize = 64;
/// Highest generation: JavaScript counts exactly up to it.
const GENERATION_MAX: u64 = 1 << 53;
/// The start of the year 2100. An id with a later time is not that of a value.
const VALUE_TIME_END_US: u64 = 4_102_444_800_000_000;
/// `{[]}` and `[]` in Erlang's external term format: no members and no attachments.
const EMPTY_TERMS: [u8; 4] = [104, 1, 106, 106];

/// The name of a revision. Of two live revisions the greater wins.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rev {
    /// 1 for the first revision, otherwise one more than that of the parent.
    pub generation: u64,
    /// Distinguishes the revisions of a generation.
    pub id: RevId,
}

/// The part of a [`Rev`] after the hyphen. Ordered as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevId(Spelling);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Spelling {
    /// 32 hexadecimal digits in lower case.
    Hash([u8; 16]),
    /// Any other text.
    Text(Box<str>),
}

/// The text is not the name of a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid revision: write a generation from 1, a hyphen, and an id of 1 to {ID_BYTES_MAX} letters or digits")]
pub struct InvalidRev;

impl Rev {
    /// Highest generation that a client may write at `time_us`. It grows faster than any branch, so other clusters accept the successors
    /// of every revision that one has accepted. A fixed limit would refuse them.
    #[must_use]
    pub fn written_generation_max(time_us: u64) -> u64 {
        GENERATION_MAX / 2 + time_us.min(VALUE_TIME_END_US)
    }

    /// The revision with this generation and id.
    ///
    /// # Errors
    /// One of them is invalid.
    pub fn new(generation: u64, id: &str) -> Result<Self, InvalidRev> {
        let id = id.parse()?;
        let is_valid = (1..=GENERATION_MAX).contains(&generation);
        is_valid.then_some(Self { generation, id }).ok_or(InvalidRev)
    }

    /// The revision of a value; without `content`, of the deletion of a topic.
    #[must_use]
    pub fn of_value(parent: Option<&Self>, time_us: u64, content: Option<&Content>) -> Self {
        let mut head = vec![u8::from(content.is_none())];
        if let Some(parent) = parent.filter(|_| !planted(Bug::P43)) {
            parent.encode(&mut head);
        }
        let mut hash = Xxh3Default::new();
        hash.update(&head);
        if let Some(content) = content {
            hash.update(&content.expires_at_us.unwrap_or(0).to_be_bytes());
            hash.update(&xxh3_64(content.metadata.as_bytes()).to_be_bytes());
            hash.update(&content.payload);
        }
        let mut id = [0; 16];
        id[..8].copy_from_slice(&time_us.to_be_bytes());
        id[8..].copy_from_slice(&hash.digest().to_be_bytes());
        Self::child(parent, with_check(id))
    }

    /// The revision that CouchDB gives an edit (`new_revid` in `couch_db.erl`): the MD5 of the list `[deleted, generation of the parent,
    /// its id or 0, body, attachments]` in Erlang's external term format. `terms` are the last two elements in that format.
    #[must_use]
    pub fn of_edit(parent: Option<&Self>, is_deleted: bool, terms: &[u8]) -> Self {
        let deleted = is_deleted.to_string();
        // Version, a list of five, an atom.
        let mut head = vec![131, 108, 0, 0, 0, 5, 100, 0, deleted.len() as u8];
        head.extend(deleted.bytes());
        put_integer_term(&mut head, parent.map_or(0, |parent| parent.generation));
        match parent.map(|parent| parent.id.as_bytes()) {
            Some(id) => head.extend([109, 0, 0, 0, id.len() as u8].iter().chain(id)),
            None => put_integer_term(&mut head, 0),
        }
        let hash = Md5::new_with_prefix(head).chain_update(terms).chain_update([106]);
        Self::child(parent, hash.finalize().into())
    }

    /// The deletion that ends the branch of this revision: the same on every cluster, and in CouchDB.
    #[must_use]
    pub fn closing(&self) -> Self {
        Self::of_edit(Some(self), true, &EMPTY_TERMS)
    }

    /// The name that CouchDB stores this revision by, if that is another: it takes an id of 16 characters for the bytes of a hash, and
    /// writes hashes in lower case.
    #[must_use]
    pub fn couchdb_alias(&self) -> Option<Self> {
        let Spelling::Text(text) = &self.id.0 else { return None };
        let hash = match text.len() {
            32 => u128::from_str_radix(text, 16).ok()?.to_be_bytes(),
            _ => text.as_bytes().try_into().ok()?,
        };
        let (generation, id) = (self.generation, RevId(Spelling::Hash(hash)));
        Some(Self { generation, id })
    }

    /// The time of a value, microseconds since the Unix epoch; `None` for an edit.
    #[must_use]
    pub fn value_time_us(&self) -> Option<u64> {
        let Spelling::Hash(id) = self.id.0 else { return None };
        let time_us = (u128::from_be_bytes(id) >> 64) as u64;
        (time_us < VALUE_TIME_END_US && with_check(id) == id).then_some(time_us)
    }

    fn child(parent: Option<&Self>, hash: [u8; 16]) -> Self {
        Self {
            generation: parent.map_or(1, |parent| parent.generation + 1),
            id: RevId(Spelling::Hash(hash)),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.generation.to_be_bytes());
        self.id.encode(out);
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (generation, id) = (reader.u64()?, RevId::decode(reader)?);
        let is_valid = (1..=GENERATION_MAX).contains(&generation);
        is_valid.then_some(Self { generation, id }).ok_or(DecodeError::Rev)
    }
}

/// `id` with the check in its last three bytes.
fn with_check(mut id: [u8; 16]) -> [u8; 16] {
    let check = xxh3_64(&id[..13]).to_be_bytes();
    id[13..].copy_from_slice(&check[..3]);
    id
}

/// Appends the shortest of `SMALL_INTEGER_EXT`, `INTEGER_EXT` and `SMALL_BIG_EXT`.
fn put_integer_term(out: &mut Vec<u8>, number: u64) {
    if let Ok(small) = u8::try_from(number) {
        out.extend([97, small]);
    } else if let Ok(medium) = i32::try_from(number) {
        out.extend([98].into_iter().chain(medium.to_be_bytes()));
    } else {
        let digits = &number.to_le_bytes()[..=number.ilog(256) as usize];
        out.extend([110, digits.len() as u8, 0].iter().chain(digits));
    }
}

impl RevId {
    /// Whether CouchDB can parse it: it reads 32 characters as a hexadecimal number.
    #[must_use]
    pub fn is_portable(&self) -> bool {
        !matches!(&self.0, Spelling::Text(text) if text.len() == 32 && !text.bytes().all(|byte| byte.is_ascii_hexdigit()))
    }

    fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Spelling::Hash(hash) => hash,
            Spelling::Text(text) => text.as_bytes(),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(match &self.0 {
            Spelling::Hash(_) => 0,
            Spelling::Text(text) => text.len() as u8,
        });
        out.extend(self.as_bytes());
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let range = match reader.u8()? {
            0 => return Ok(Self(Spelling::Hash(reader.array()?))),
            length => reader.range(length.into())?,
        };
        match std::str::from_utf8(&reader.slice(range)).map(str::parse) {
            Ok(Ok(id @ Self(Spelling::Text(_)))) => Ok(id),
            _ => Err(DecodeError::Rev),
        }
    }
}

impl Ord for RevId {
    fn cmp(&self, other: &Self) -> Ordering {
        match std::mem::discriminant(&self.0) == std::mem::discriminant(&other.0) {
            true => self.as_bytes().cmp(other.as_bytes()),
            false => self.to_string().cmp(&other.to_string()),
        }
    }
}

impl PartialOrd for RevId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for RevId {
    type Err = InvalidRev;

    /// Accepts the characters that need no escape in JSON and in an entity tag.
    fn from_str(text: &str) -> Result<Self, InvalidRev> {
        if text.len() == 32 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
            let hash = u128::from_str_radix(text, 16).map_err(|_| InvalidRev)?;
            return Ok(Self(Spelling::Hash(hash.to_be_bytes())));
        }
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\\');
        let is_valid = (1..=ID_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_plain);
        is_valid.then(|| Self(Spelling::Text(text.into()))).ok_or(InvalidRev)
    }
}

impl FromStr for Rev {
    type Err = InvalidRev;

    fn from_str(text: &str) -> Result<Self, InvalidRev> {
        let (generation, id) = text.split_once('-').ok_or(InvalidRev)?;
        Self::new(generation.parse().map_err(|_| InvalidRev)?, id)
    }
}

impl fmt::Display for RevId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Spelling::Hash(hash) => write!(f, "{:032x}", u128::from_be_bytes(*hash)),
            Spelling::Text(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for Rev {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.generation, self.id)
    }
}

impl fmt::Debug for Rev {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
