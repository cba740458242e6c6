//! The rules that all operations share: levels, sizes and the frame of the encoding. [`super::kinds`] lists the operations.

use super::body::{Body, PART_BYTES};
use super::header::{DELETE_FLAGS, Header, PUT_FLAGS};
use super::kinds::{DELETE_UNCHANGED, WRITE_ONLY};
use super::{DeleteFilter, Operation, OperationKind, Step, SyncChange};
use crate::feature::{FeatureLevel, Need};
use crate::wire::{DecodeError, FieldReader};

/// A SUBSCRIBE or UNSUBSCRIBE of this size can take milliseconds to apply, bytes.
const MANY_FILTERS_BYTES: usize = 8 * 1024;

impl Operation {
    /// The level below which this operation is refused, because [`lower_to`](Self::lower_to) cannot make it readable.
    #[must_use]
    pub fn need(&self) -> Need {
        self.kind().need().and(self.body().need())
    }

    /// The level at which every member can decode this operation, with its optional fields.
    #[must_use]
    pub fn feature_level(&self) -> FeatureLevel {
        self.need().level.max(self.body().optional_level().unwrap_or_default())
    }

    /// Removes optional fields that members of a cluster at `level` cannot decode, so that they can apply the rest.
    pub fn lower_to(&mut self, level: FeatureLevel) {
        self.body_mut().lower_to(level);
    }

    /// The topic, client or name that traces report with the operation; may be empty.
    #[must_use]
    pub fn subject(&self) -> String {
        self.body().subject()
    }

    /// Approximate memory that it takes while it waits, bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        PART_BYTES + self.body().held_bytes()
    }

    /// Size of the topics, filters, metadata and payloads of a write or event, bytes; 0 for other operations.
    #[must_use]
    pub fn written_bytes(&self) -> usize {
        match self {
            Self::Put(_)
            | Self::Delete(_)
            | Self::Event(_)
            | Self::Attributed(_)
            | Self::Import(_)
            | Self::Sync(_)
            | Self::Revert(_) => self.body().held_bytes(),
            Self::DeleteFilter(delete) => delete.filter.as_str().len(),
            Self::WriteOnly(operation) => operation.written_bytes(),
            Self::Transaction(transaction) => transaction.content_bytes(),
            _ => 0,
        }
    }

    /// The writes and their bytes that count against the [limits](crate::security::Limits) of a user. A will counts at CONNECT, and a
    /// delete by filter as one write.
    #[must_use]
    pub fn usage(&self) -> (usize, usize) {
        let of_branch = |steps: &[Step]| steps.iter().filter(|step| !step.is_read()).count();
        let writes = match self {
            Self::Put(_) | Self::Delete(_) | Self::DeleteFilter(_) | Self::Event(_) | Self::Attributed(_) => 1,
            Self::WriteOnly(operation) => return operation.usage(),
            Self::Connect(connect) if let Some(will) = &connect.will => return (1, will.content_bytes()),
            Self::Transaction(transaction) => match of_branch(&transaction.then).max(of_branch(&transaction.otherwise))
            {
                0 => return (0, 0),
                writes => writes,
            },
            Self::Revert(revert) => revert.topics.len(),
            Self::Sync(sync) => usize::from(matches!(
                sync.change,
                SyncChange::Write { .. } | SyncChange::PutLocal { .. }
            )),
            _ => 0,
        };
        (writes, self.written_bytes())
    }

    /// Whether the encoded operation with `number` is a delete by filter, a transaction, a revert, an import, about documents, or has many filters.
    pub(super) fn may_take_long(number: u8, mut reader: FieldReader<'_>) -> bool {
        use OperationKind::{DeleteFilter, Import, Revert, Subscribe, Sync, Transaction, Unsubscribe};
        let number = if number == WRITE_ONLY { reader.u8() } else { Ok(number) };
        match number.ok().and_then(OperationKind::of_number) {
            Some(DeleteFilter | Transaction | Sync | Revert | Import) => true,
            Some(Subscribe | Unsubscribe) => reader.rest().len() >= MANY_FILTERS_BYTES,
            _ => false,
        }
    }

    /// The topic of the encoded operation with `number`, unchecked, if it is a put or a delete.
    pub(super) fn peek_topic(number: u8, mut reader: FieldReader<'_>) -> Option<&[u8]> {
        let flags = match OperationKind::of_number(number)? {
            OperationKind::Put => PUT_FLAGS,
            OperationKind::Delete => DELETE_FLAGS,
            _ => return None,
        };
        Header::decode(&mut reader, flags).ok()?;
        reader.borrowed_field().ok()
    }

    /// Appends the encoding.
    ///
    /// # Panics
    /// If a put has no payload, a QoS is above 2, or a publisher is longer than 65,535 bytes. The code that creates an
    /// operation checks these.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::WriteOnly(operation) => {
                out.push(WRITE_ONLY);
                return operation.encode(out);
            }
            Self::DeleteFilter(delete) if delete.unchanged_since.is_some() => out.push(DELETE_UNCHANGED),
            _ => out.push(self.kind() as u8),
        }
        self.body().encode(out);
    }

    /// Decodes one operation with `number`, which must use all bytes of `reader`.
    pub(super) fn decode(number: u8, mut reader: FieldReader<'_>) -> Result<Self, DecodeError> {
        use OperationKind::{Attributed, Delete, Put, Transaction};
        match number {
            WRITE_ONLY => Self::decode_one_of(&[Put, Delete, Transaction, Attributed], &mut reader)
                .map(|within| Self::WriteOnly(Box::new(within))),
            DELETE_UNCHANGED => {
                let unchanged_since = Some(reader.u64()?);
                let delete = DeleteFilter::decode(&mut reader)?;
                Ok(Self::DeleteFilter(DeleteFilter {
                    unchanged_since,
                    ..delete
                }))
            }
            _ => OperationKind::of_number(number)
                .ok_or(DecodeError::Kind(number))?
                .decode(&mut reader),
        }
    }

    /// Decodes a write within a transaction.
    pub(super) fn decode_step(mut reader: FieldReader<'_>) -> Result<Self, DecodeError> {
        use OperationKind::{Delete, DeleteFilter, Event, Put};
        Self::decode_one_of(&[Put, Delete, DeleteFilter, Event], &mut reader)
    }

    /// Decodes a number, which must be that of one of `kinds`, and its operation.
    pub(super) fn decode_one_of(kinds: &[OperationKind], reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let number = reader.u8()?;
        let kind = kinds.iter().find(|kind| **kind as u8 == number);
        kind.ok_or(DecodeError::Kind(number))?.decode(reader)
    }
}
