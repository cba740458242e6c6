//! Jobs, which link a database with another server, and sinks, which send messages to one. Apply stores their texts without reading them.
//!
//! ```text
//! job     database | revision, pass, node id: u64 each | is paused u8 | definition | report, to the end
//! sink    as a job, with its queue in place of the database
//! source  as a job, with its intake in place of the database
//! secret  key: 0x41 | name of the job; value: the header `Authorization`
//!         key: 0x41 | `sink/` | name of the sink; value: its key, token or password
//!         key: 0x41 | `source/` | name of the source; value: its password and private key
//! ```
//!
//! Secrets have a kind of their own, which the digest and backups leave out.

use bytes::Bytes;

use super::Row;
use crate::keyspace::KeyKind;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers};

/// A job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job<S = TopicName> {
    /// What it reads on this side: for a job of sync, a database.
    pub source: S,
    /// The revision that last set or started it.
    pub revision: u64,
    /// The revision at which it last had to start from the beginning.
    pub pass: u64,
    /// The node that runs it; 0 until the leader has chosen one.
    pub node_id: u64,
    /// Whether it is paused.
    pub is_paused: bool,
    /// Its settings, as JSON.
    pub definition: Bytes,
    /// Its progress as its node last reported it, as JSON; empty at the start of a pass.
    pub report: Bytes,
}

/// Key of the secret of the sink `name`. The name of a job contains no `/`.
#[must_use]
pub fn sink_secret_key(name: &str) -> Bytes {
    secret_key(&format!("sink/{name}"))
}

/// Key of the secret of the source `name`.
#[must_use]
pub fn source_secret_key(name: &str) -> Bytes {
    secret_key(&format!("source/{name}"))
}

/// Key of the secret for the login service of the issuer `name`.
#[must_use]
pub fn login_secret_key(name: &str) -> Bytes {
    secret_key(&format!("issuer/{name}"))
}

/// Key of the secret of the job `name`.
#[must_use]
pub fn secret_key(name: &str) -> Bytes {
    [&[KeyKind::Secret as u8], name.as_bytes()].concat().into()
}

impl Row for TopicName {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.as_bytes());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        reader.topic()
    }
}

impl<S: Row> Row for Job<S> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.source.encode(out);
        put_numbers(out, &[self.revision, self.pass, self.node_id]);
        out.push(self.is_paused.into());
        put_field(out, &self.definition);
        out.extend_from_slice(&self.report);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            source: S::decode(reader)?,
            revision: reader.u64()?,
            pass: reader.u64()?,
            node_id: reader.u64()?,
            is_paused: reader.flag()?,
            definition: reader.field()?,
            report: reader.rest(),
        })
    }
}
