//! `_local` documents, in which replicators keep their checkpoints. They are not replicated to other databases.
//!
//! ```text
//! local  instance u64 | serial u64 | version u64 | members, to the end
//! ```

use bytes::Bytes;

use super::{Database, END, Row, Table};
use crate::keyspace::topic::stored_topic;
use crate::planted::{Bug, planted};
use crate::sync::LocalName;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_numbers};

/// A `_local` document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Local {
    /// The [`Database::instance`] that it was written to.
    pub instance: u64,
    /// The [`Database::local_serial`] of that write.
    pub serial: u64,
    /// N of its revision `0-N`.
    pub version: u64,
    /// A JSON object.
    pub members: Bytes,
}

impl LocalName {
    pub(crate) fn key_in(&self, subtree: &TopicName) -> Bytes {
        let (user, id) = (self.user.as_bytes(), self.id.as_bytes());
        Table::Local.key(&[&stored_topic(subtree), END, user, END, id])
    }
}

impl Local {
    /// A checkpoint from before a restore would make its client skip what the restored state lacks.
    pub(crate) fn is_valid_in(&self, database: &Database) -> bool {
        self.instance == database.instance || planted(Bug::P46)
    }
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
