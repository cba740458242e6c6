//! Changes a job, or a sink, which is a second kind of job.
//!
//! ```text
//! job  name | revision u64 | kind u8 | body
//!      1 Put: definition | secret? | is paused u8 | starts over u8      2 Delete
//!      3 Assign: node_id u64      4 Report: node_id u64 | length u32 | report
//! ChangeSink  job | count u16 | filter* | position
//! ```

use bytes::Bytes;

use super::body::Body;
use crate::limits::JOB_NAME_BYTES_MAX;
use crate::position::MessagePosition;
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_long_field, put_option, put_position};

const PUT: u8 = 1;
const DELETE: u8 = 2;
const ASSIGN: u8 = 3;
const REPORT: u8 = 4;

/// A change of one job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeJob {
    /// Its name.
    pub name: String,
    /// Must be its current revision; 0 if it does not exist.
    pub revision: u64,
    /// The change.
    pub change: JobChange,
}

/// A step in the life of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobChange {
    /// Creates or sets it. Its node starts it again.
    Put {
        /// Its settings.
        definition: Bytes,
        /// `None` keeps the former secret; an empty one removes it.
        secret: Option<Bytes>,
        /// Whether it is paused.
        is_paused: bool,
        /// Whether its checkpoints are void.
        starts_over: bool,
    },
    /// Removes it.
    Delete,
    /// This node runs it from now on.
    Assign(u64),
    /// Stores its progress, if this node still runs it.
    Report(u64, Bytes),
}

impl ChangeJob {
    pub(super) fn bytes(&self) -> usize {
        match &self.change {
            JobChange::Put { definition: text, .. } | JobChange::Report(_, text) => text.len(),
            JobChange::Delete | JobChange::Assign(_) => 0,
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        out.extend(self.revision.to_be_bytes());
        match &self.change {
            JobChange::Put {
                definition,
                secret,
                is_paused,
                starts_over,
            } => {
                out.push(PUT);
                put_field(out, definition);
                put_option(out, secret.as_ref(), |secret, out| put_field(out, secret));
                out.extend([*is_paused, *starts_over].map(u8::from));
            }
            JobChange::Delete => out.push(DELETE),
            JobChange::Assign(node_id) => out.extend([ASSIGN].into_iter().chain(node_id.to_be_bytes())),
            JobChange::Report(node_id, report) => {
                out.extend([REPORT].into_iter().chain(node_id.to_be_bytes()));
                put_long_field(out, report);
            }
        }
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let name = Some(reader.text()?).filter(|name| name.len() <= JOB_NAME_BYTES_MAX);
        Ok(Self {
            name: name.ok_or(DecodeError::Name)?,
            revision: reader.u64()?,
            change: match reader.u8()? {
                PUT => JobChange::Put {
                    definition: reader.field()?,
                    secret: reader.option(FieldReader::field)?,
                    is_paused: reader.flag()?,
                    starts_over: reader.flag()?,
                },
                DELETE => JobChange::Delete,
                ASSIGN => JobChange::Assign(reader.u64()?),
                REPORT => JobChange::Report(reader.u64()?, reader.long_field()?),
                other => return Err(DecodeError::Kind(other)),
            },
        })
    }
}

/// The messages that are stored for a sink.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SinkHold {
    /// None if the sink needs only the latest values.
    pub filters: Vec<TopicFilter>,
    /// It needs no message up to here.
    pub cursor: MessagePosition,
}

impl SinkHold {
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        put_count(out, self.filters.len());
        self.filters.iter().for_each(|filter| put_field(out, filter.as_bytes()));
        put_position(out, self.cursor);
    }

    pub(crate) fn read(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            filters: reader.list(FieldReader::filter)?,
            cursor: reader.position()?,
        })
    }
}

/// A change of one sink.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSink {
    /// The change.
    pub job: ChangeJob,
    /// A `Put` sets these filters, and a `Report` this cursor.
    pub hold: SinkHold,
}

impl Body for ChangeSink {
    fn encode(&self, out: &mut Vec<u8>) {
        self.job.encode(out);
        self.hold.write(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (job, hold) = (ChangeJob::decode(reader)?, SinkHold::read(reader)?);
        reader.finish().map(|()| Self { job, hold })
    }

    fn held_bytes(&self) -> usize {
        self.job.bytes()
            + self
                .hold
                .filters
                .iter()
                .map(|filter| filter.as_str().len())
                .sum::<usize>()
    }

    fn subject(&self) -> String {
        self.job.name.clone()
    }
}
