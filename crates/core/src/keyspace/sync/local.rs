//! `_local` documents, in which replicators keep their checkpoints. They are not replicated to other databases.
//!
//! ```text
//! local  instance u64 | serial u64 | version u64 | members, to the end
//! ```

use std::ops::Range;

use bytes::Bytes;

use super::{Database, END, MALFORMED, Row, Table};
use crate::keyspace::FormatError;
use crate::keyspace::topic::{STORED_SEPARATOR, STORED_SUBTREE_END, stored_topic, topic_of_stored};
use crate::planted::{Bug, planted};
use crate::sync::{LocalKind, LocalName};
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_numbers};

/// A `_local` document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Local {
    /// The [`Database::instance`] that it was written to.
    pub instance: u64,
    /// The [`Database::local_serial`] of that write, with the [`LocalKind`] in the highest byte.
    pub serial: u64,
    /// N of its revision `0-N`.
    pub version: u64,
    /// A JSON object.
    pub members: Bytes,
}

impl LocalName {
    pub(crate) fn key_in(&self, subtree: &TopicName) -> Bytes {
        let (user, id) = (self.user.as_bytes(), self.id.as_bytes());
        let mark: &[u8] = match self.kind {
            LocalKind::Own => &[],
            LocalKind::Reader => &[0xFE],
            LocalKind::Shared => &[0xFD],
        };
        Table::Local.key(&[&stored_topic(subtree), END, mark, user, END, id])
    }

    /// The inverse of [`key_in`](Self::key_in), for [`LocalKind::Own`].
    pub(crate) fn of_own_key(key: &[u8]) -> Option<(TopicName, Self)> {
        let mut parts = Table::Local.rest(key)?.split(|byte| END.contains(byte));
        let subtree = topic_of_stored(parts.next()?)?;
        let mut text = || String::from_utf8(parts.next()?.to_vec()).ok();
        Some((subtree, Self::new(text()?, text()?)?))
    }
}

impl LocalKind {
    /// The values of [`Local::serial`] in documents of this kind.
    pub(crate) const fn serials(self) -> Range<u64> {
        (self as u64) << 56..(self as u64 + 1) << 56
    }

    /// The bounds of the [`local_age_key`]s of this kind.
    pub(crate) fn by_age(self, database: &TopicName) -> (Bytes, Bytes) {
        let Range { start, end } = self.serials();
        (local_age_key(database, start), local_age_key(database, end))
    }
}

impl Local {
    pub(crate) fn is(&self, kind: LocalKind) -> bool {
        kind.serials().contains(&self.serial)
    }

    /// The bytes that quotas count for it, if it has `key`. A user who may only read cannot use up a quota.
    pub(crate) fn surplus(&self, key: &[u8]) -> u64 {
        match self.is(LocalKind::Reader) {
            true => 0,
            false => (key.len() + self.members.len()) as u64,
        }
    }

    /// A checkpoint from before a restore would make its client skip what the restored state lacks.
    pub(crate) fn is_valid_in(&self, database: &Database) -> bool {
        self.instance == database.instance || self.is(LocalKind::Shared) || planted(Bug::P46)
    }
}

/// The bounds `lower <= key < upper` of the `_local` documents of the subtrees beneath `root`, and then of its own.
pub(crate) fn local_ranges(root: &TopicName) -> [(Bytes, Bytes); 2] {
    let key = |end: &[u8]| Table::Local.key(&[&stored_topic(root), end]);
    [
        (key(&[STORED_SEPARATOR]), key(&[STORED_SUBTREE_END])),
        // Only an empty user lies between two ends, and no id begins with a third.
        (key(END), key(&END.repeat(3))),
    ]
}

/// The subtree of the `_local` document with `key`.
pub(crate) fn subtree_of_local(key: &[u8]) -> Result<TopicName, FormatError> {
    let stored = Table::Local
        .rest(key)
        .and_then(|rest| rest.split(|byte| END.contains(byte)).next());
    stored.and_then(topic_of_stored).ok_or(MALFORMED)
}

/// The key that orders the `_local` documents of a database by their last write.
#[must_use]
pub fn local_age_key(database: &TopicName, serial: u64) -> Bytes {
    Table::LocalAge.key(&[&stored_topic(database), END, &serial.to_be_bytes()])
}

impl Row for Local {
    fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.instance, self.serial, self.version]);
        out.extend_from_slice(&self.members);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            instance: reader.u64()?,
            serial: reader.u64()?,
            version: reader.u64()?,
            members: reader.rest(),
        })
    }
}
