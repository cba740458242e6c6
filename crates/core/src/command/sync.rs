//! Changes databases and their documents.
//!
//! ```text
//! Sync      topic | kind u8 | body
//!           1 PutDatabase: condition | settings          2 DropDatabase: instance u64 | deletes topics u8
//!           3 Revise: count u16 | topic* | through u64?  4 Edit: publisher | revision
//!           5 Merge: publisher | count u16 | revision*   6 Resolve: publisher | rev | revision?
//!           7 PutPiece: SHA-256 | index u32 | length u32 | bytes
//!           8 PutLocal: user | id | version u64 | (length u32 | members)?
//!           9 Job: see `job.rs`
//!           10 as 1, with shared `_local` documents      11, 12 as 8, of a reader and shared
//! revision  rev | count u16 | id of an ancestor* | is live u8 | content
//! x?        0 u8, or: 1 u8 | x
//! ```

use bytes::Bytes;

use super::body::Body;
use super::{ChangeJob, Condition};
use crate::feature::Need;
use crate::sync::{BlobId, Content, DatabaseSettings, LocalKind, LocalName, Rev, RevId};
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_long_field, put_option};

const PUT_DATABASE: u8 = 1;
const DROP_DATABASE: u8 = 2;
const REVISE: u8 = 3;
const EDIT: u8 = 4;
const MERGE: u8 = 5;
const RESOLVE: u8 = 6;
const PUT_PIECE: u8 = 7;
const PUT_LOCAL: u8 = 8;
const JOB: u8 = 9;
const PUT_SHARING_DATABASE: u8 = 10;
const PUT_READER_LOCAL: u8 = 11;
const PUT_SHARED_LOCAL: u8 = 12;

/// Size of PouchDB's checkpoints and those of jobs, at most.
pub(crate) const CHECKPOINT_BYTES_MAX: usize = 2048;

/// A change of a database, a subtree or a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSync {
    /// The topic of the database, subtree or document.
    pub topic: TopicName,
    /// The change.
    pub change: SyncChange,
}

/// What a [`ChangeSync`] does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SyncChange {
    /// Creates the database, or replaces its settings.
    PutDatabase {
        /// Compared with the revision of its settings.
        condition: Condition,
        /// The new settings.
        settings: DatabaseSettings,
    },
    /// Removes the database. Deferred while rows remain; the leader continues if it is not repeated.
    DropDatabase {
        /// Identifies it, so that a repetition spares its successor.
        instance: u64,
        /// Whether its topics are deleted too.
        deletes_topics: bool,
    },
    /// Gives documents of the subtree a revision for the current value of their topic.
    Revise {
        /// Their topics.
        topics: Vec<TopicName>,
        /// With them, all changes of the subtree up to this revision are revised.
        through: Option<u64>,
    },
    /// Adds revisions to the document, and makes its winner the value of the topic.
    Write {
        /// The user that the record names.
        publisher: Bytes,
        /// The revisions.
        write: DocumentWrite,
    },
    /// Stores the next piece of an attachment that the document will have.
    PutPiece {
        /// The hash of all pieces.
        blob: BlobId,
        /// Position of the piece, from 0.
        index: u32,
        /// The piece.
        bytes: Bytes,
    },
    /// Changes a job of the database.
    Job(ChangeJob),
    /// Writes a `_local` document of the subtree.
    PutLocal {
        /// Its owner and id.
        name: LocalName,
        /// Must be its current version, if it exists.
        version: u64,
        /// A JSON object; `None` deletes it.
        members: Option<Bytes>,
    },
}

/// The ways in which a document gains revisions from outside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DocumentWrite {
    /// A new revision, whose parent must still be a leaf.
    Edit(IncomingRev),
    /// Revisions from another database, which are kept as they are.
    Merge(Vec<IncomingRev>),
    /// Ends all branches but one, and discards the edits that lost.
    Resolve {
        /// The leaf of the remaining branch.
        keep: Rev,
        /// A child of it, with a merged content.
        result: Option<IncomingRev>,
    },
}

/// A revision with its history and content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncomingRev {
    /// Its name.
    pub rev: Rev,
    /// The ids of its ancestors, newest first.
    pub ancestors: Vec<RevId>,
    /// `false` for a deletion.
    pub is_live: bool,
    /// A live revision has a payload.
    pub content: Content,
}

impl IncomingRev {
    /// The revision and its ancestors, newest first.
    pub fn path(&self) -> impl Iterator<Item = Rev> {
        let ids = std::iter::once(&self.rev.id).chain(&self.ancestors).cloned();
        let generations = (1..=self.rev.generation).rev();
        generations.zip(ids).map(|(generation, id)| Rev { generation, id })
    }

    /// Approximate size in a command, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.ancestors.len() * size_of::<RevId>() + self.content.bytes()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.rev.encode(out);
        put_count(out, self.ancestors.len());
        self.ancestors.iter().for_each(|id| id.encode(out));
        out.push(self.is_live.into());
        self.content.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let revision = Self {
            rev: Rev::decode(reader)?,
            ancestors: reader.list(RevId::decode)?,
            is_live: reader.flag()?,
            content: Content::decode(reader)?,
        };
        match revision.is_live && revision.content.payload.is_empty() {
            true => Err(DecodeError::EmptyPayload),
            false => Ok(revision),
        }
    }
}

impl DocumentWrite {
    /// The revisions that it contains.
    #[must_use]
    pub fn revs(&self) -> &[IncomingRev] {
        match self {
            Self::Edit(revision) => std::slice::from_ref(revision),
            Self::Merge(revisions) => revisions,
            Self::Resolve { result, .. } => result.as_slice(),
        }
    }

    const fn kind(&self) -> u8 {
        match self {
            Self::Edit(_) => EDIT,
            Self::Merge(_) => MERGE,
            Self::Resolve { .. } => RESOLVE,
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Edit(revision) => revision.encode(out),
            Self::Merge(revisions) => {
                put_count(out, revisions.len());
                revisions.iter().for_each(|revision| revision.encode(out));
            }
            Self::Resolve { keep, result } => {
                keep.encode(out);
                put_option(out, result.as_ref(), IncomingRev::encode);
            }
        }
    }

    fn decode(kind: u8, reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(match kind {
            EDIT => Self::Edit(IncomingRev::decode(reader)?),
            MERGE => Self::Merge(reader.list(IncomingRev::decode)?),
            _ => Self::Resolve {
                keep: Rev::decode(reader)?,
                result: reader.option(IncomingRev::decode)?,
            },
        })
    }
}

impl ChangeSync {
    /// Approximate size, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let of_change = match &self.change {
            SyncChange::PutDatabase { settings, .. } => settings.skip.iter().map(|skip| skip.as_str().len()).sum(),
            SyncChange::DropDatabase { .. } => 0,
            SyncChange::Job(job) => job.bytes(),
            SyncChange::Revise { topics, .. } => topics.iter().map(TopicName::len).sum(),
            SyncChange::Write { write, .. } => write.revs().iter().map(IncomingRev::bytes).sum(),
            SyncChange::PutPiece { bytes, .. } => bytes.len(),
            SyncChange::PutLocal { name, members, .. } => name.id.len() + members.as_ref().map_or(0, Bytes::len),
        };
        self.topic.len() + of_change
    }

    /// Whether it stores content, and so is refused while disk space is low.
    pub(super) fn adds_data(&self) -> bool {
        match &self.change {
            SyncChange::PutDatabase { .. } | SyncChange::Job(_) | SyncChange::DropDatabase { .. } => false,
            SyncChange::Revise { .. } | SyncChange::PutPiece { .. } => true,
            // Even a deletion can bring a history, and a document that is new here.
            SyncChange::Write {
                write: DocumentWrite::Merge(_),
                ..
            } => true,
            SyncChange::Write { write, .. } => {
                let only_ends_a_branch = |new: &IncomingRev| new.content.bytes() == 0 && !new.ancestors.is_empty();
                !write.revs().iter().all(only_ends_a_branch)
            }
            // A client cannot read on without its checkpoints, which are small and limited in number.
            SyncChange::PutLocal { .. } => self.bytes() > CHECKPOINT_BYTES_MAX,
        }
    }
}

impl Body for ChangeSync {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.topic.as_bytes());
        match &self.change {
            SyncChange::PutDatabase { condition, settings } => {
                out.push(if settings.shares_locals {
                    PUT_SHARING_DATABASE
                } else {
                    PUT_DATABASE
                });
                condition.encode(out);
                settings.encode(out);
            }
            SyncChange::DropDatabase {
                instance,
                deletes_topics,
            } => {
                out.push(DROP_DATABASE);
                out.extend(instance.to_be_bytes());
                out.push(u8::from(*deletes_topics));
            }
            SyncChange::Revise { topics, through } => {
                out.push(REVISE);
                put_count(out, topics.len());
                topics.iter().for_each(|topic| put_field(out, topic.as_bytes()));
                put_option(out, *through, |through, out| out.extend(through.to_be_bytes()));
            }
            SyncChange::Write { publisher, write } => {
                out.push(write.kind());
                put_field(out, publisher);
                write.encode(out);
            }
            SyncChange::PutPiece { blob, index, bytes } => {
                out.push(PUT_PIECE);
                out.extend(blob.iter().chain(&index.to_be_bytes()));
                put_long_field(out, bytes);
            }
            SyncChange::Job(job) => {
                out.push(JOB);
                job.encode(out);
            }
            SyncChange::PutLocal { name, version, members } => {
                out.push(match name.kind {
                    LocalKind::Own => PUT_LOCAL,
                    LocalKind::Reader => PUT_READER_LOCAL,
                    LocalKind::Shared => PUT_SHARED_LOCAL,
                });
                put_field(out, name.user.as_bytes());
                put_field(out, name.id.as_bytes());
                out.extend(version.to_be_bytes());
                put_option(out, members.as_ref(), |members, out| put_long_field(out, members));
            }
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let topic = reader.topic()?;
        let change = match reader.u8()? {
            kind @ (PUT_DATABASE | PUT_SHARING_DATABASE) => SyncChange::PutDatabase {
                condition: Condition::decode(reader)?,
                settings: DatabaseSettings {
                    shares_locals: kind == PUT_SHARING_DATABASE,
                    ..DatabaseSettings::decode(reader)?
                },
            },
            DROP_DATABASE => SyncChange::DropDatabase {
                instance: reader.u64()?,
                deletes_topics: reader.flag()?,
            },
            REVISE => SyncChange::Revise {
                topics: reader.list(FieldReader::topic)?,
                through: reader.option(FieldReader::u64)?,
            },
            kind @ (EDIT | MERGE | RESOLVE) => SyncChange::Write {
                publisher: reader.publisher()?,
                write: DocumentWrite::decode(kind, reader)?,
            },
            PUT_PIECE => SyncChange::PutPiece {
                blob: reader.array()?,
                index: reader.u32()?,
                bytes: reader.long_field()?,
            },
            JOB => SyncChange::Job(ChangeJob::decode(reader)?),
            kind @ (PUT_LOCAL | PUT_READER_LOCAL | PUT_SHARED_LOCAL) => SyncChange::PutLocal {
                name: LocalName {
                    kind: match kind {
                        PUT_LOCAL => LocalKind::Own,
                        PUT_READER_LOCAL => LocalKind::Reader,
                        _ => LocalKind::Shared,
                    },
                    ..LocalName::new(reader.text()?, reader.text()?).ok_or(DecodeError::Name)?
                },
                version: reader.u64()?,
                members: reader.option(FieldReader::long_field)?,
            },
            other => return Err(DecodeError::Kind(other)),
        };
        reader.finish().map(|()| Self { topic, change })
    }

    fn held_bytes(&self) -> usize {
        self.bytes()
    }

    fn subject(&self) -> String {
        self.topic.to_string()
    }

    fn need(&self) -> Option<Need> {
        match &self.change {
            SyncChange::Job(job) => job.need_of_proxy(&["proxy"]),
            _ => None,
        }
    }
}
