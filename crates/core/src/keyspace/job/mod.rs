//! Jobs: work that the leader gives to one node. A sync job links a database with another server, a sink sends messages to one, a
//! source receives messages from one, and an [`alert`] watches objects. Apply stores their definitions and reports without reading them.
//!
//! ```text
//! job     input | revision, pass, node id: u64 each | flags u8 | definition | report, to the end
//! flags   1: paused; 2: stored by version 0.4 or an earlier one, only at feature level 7
//! input   the database of a sync job, the queue of a sink, the offset of a source, or the place and counts of an alert
//! secret  key: 0x41 | name of the sync job; value: the header `Authorization`
//!         key: 0x41 | `sink/` | name of the sink; value: its key, token or password
//!         key: 0x41 | `source/` | name of the source; value: its password and private key
//! ```
//!
//! Secrets have a kind of their own, which the digest and backups leave out.

pub mod alert;
pub mod fingerprints;
pub mod lapse;
pub mod marks;
mod sink;
mod source;

use bytes::Bytes;

pub use self::sink::{Sink, SinkQueue, own_backlog};
pub use self::source::{SourceJob, SourceOffset};
use super::KeyKind;
use super::sync::Row;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers};

const IS_PAUSED: u8 = 1;
const IS_OF_0_4: u8 = 2;

/// The row of a job. Without a parameter, it is that of a sync job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job<S = TopicName> {
    /// What the job reads, and how far it has got: a database, a [`SinkQueue`], a [`SourceOffset`] or an [`alert::AlertInput`].
    pub input: S,
    /// The revision that last set or started the job.
    pub revision: u64,
    /// The revision at which the job last had to start from the beginning.
    pub pass: u64,
    /// The node that runs the job; 0 until the leader has chosen one.
    pub node_id: u64,
    /// Whether the job is paused.
    pub is_paused: bool,
    /// Only at feature level 7: whether it has the [mark](marks) of version 0.4. A change keeps the mark.
    pub is_of_0_4: bool,
    /// The settings, as JSON.
    pub definition: Bytes,
    /// The progress as the node last reported it, as JSON; empty at the start of a pass.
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

/// Key of the secret of the sync job `name`.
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
        self.input.encode(out);
        put_numbers(out, &[self.revision, self.pass, self.node_id]);
        out.push(u8::from(self.is_paused) * IS_PAUSED + u8::from(self.is_of_0_4) * IS_OF_0_4);
        put_field(out, &self.definition);
        out.extend_from_slice(&self.report);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (input, revision, pass, node_id) = (S::decode(reader)?, reader.u64()?, reader.u64()?, reader.u64()?);
        let flags = reader.flags(IS_PAUSED | IS_OF_0_4)?;
        Ok(Self {
            input,
            revision,
            pass,
            node_id,
            is_paused: flags & IS_PAUSED != 0,
            is_of_0_4: flags & IS_OF_0_4 != 0,
            definition: reader.field()?,
            report: reader.rest(),
        })
    }
}
