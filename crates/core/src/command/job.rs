//! Changes a job of any kind.
//!
//! ```text
//! job  name | revision u64 | kind u8 | body
//!      1 Put: definition | secret? | is paused u8 | starts over u8      2 Delete
//!      3 Assign: node_id u64      4 Report: node_id u64 | length u32 | report
//! ```

use bytes::Bytes;

use crate::feature::{NAMES_PROXIES, Need};
use crate::json::Json;
use crate::limits::JOB_NAME_BYTES_MAX;
use crate::wire::{DecodeError, FieldReader, put_field, put_long_field, put_option};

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
    /// The need of a definition that has the setting `proxy` at `path`. Members of a lower level could not read that definition.
    pub(super) fn need_of_proxy(&self, path: &[&str]) -> Option<Need> {
        let JobChange::Put { definition, .. } = &self.change else {
            return None;
        };
        Json::parse(definition)?.text_at(path)?;
        Some(Need::of(NAMES_PROXIES, "the setting `proxy`"))
    }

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
