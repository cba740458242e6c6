//! Changes a source, and writes the messages that it has received from another broker.
//!
//! ```text
//! ChangeSource  job
//! Import        name | revision u64 | node_id u64 | peer u64 | count u16 | message* | if there are any: count u16 | note*
//! note          after u64 | topic u64 | fingerprint u64, or 0
//! message       flags u8 | position | fingerprint u32 | length u32 | kind u8 | body of a Put, Delete or Event
//! flags         1: it has a position, 2: it has a fingerprint, 4: it is a redelivery
//! ```

use std::num::NonZeroU64;

use super::body::Body;
use super::{ChangeJob, Operation, OperationKind};
use crate::position::MessagePosition;
use crate::wire::{DecodeError, FieldReader, put_block, put_count, put_field, put_numbers, put_position};

const HAS_POSITION: u8 = 1;
const HAS_PROOF: u8 = 2;
const IS_REDELIVERY: u8 = 4;

/// The place of a message in the log of another Banyan. One that was put back to an earlier state uses its positions again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerPosition {
    /// Its position there.
    pub position: MessagePosition,
    /// Present for a message of QoS 1. Old entries of the log lack it.
    pub proof: Option<DeliveryProof>,
}

/// Tells a repeated message from another one at the same position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliveryProof {
    /// A hash of its position, time, packet identifier, topic and payload.
    pub fingerprint: u32,
    /// The flag DUP. Banyan records a message before it sends it, so each repetition has the flag.
    pub is_redelivery: bool,
}

impl PeerPosition {
    fn encode(place: Option<Self>, out: &mut Vec<u8>) {
        let Some(Self { position, proof }) = place else {
            return out.push(0);
        };
        out.push(HAS_POSITION | proof.map_or(0, |proof| HAS_PROOF + u8::from(proof.is_redelivery) * IS_REDELIVERY));
        put_position(out, position);
        out.extend(proof.iter().flat_map(|proof| proof.fingerprint.to_be_bytes()));
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Option<Self>, DecodeError> {
        let flags = reader.u8()?;
        let is_redelivery = flags & IS_REDELIVERY != 0;
        let has_proof = match flags {
            0 => return Ok(None),
            HAS_POSITION => false,
            _ if flags & !IS_REDELIVERY == HAS_POSITION | HAS_PROOF => true,
            _ => return Err(DecodeError::Flags(flags)),
        };
        let position = reader.position()?;
        let fingerprint = has_proof.then(|| reader.u32()).transpose()?;
        let proof = fingerprint.map(|fingerprint| DeliveryProof {
            fingerprint,
            is_redelivery,
        });
        Ok(Some(Self { position, proof }))
    }
}

/// A change of one source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSource(pub ChangeJob);

/// The next messages of a source. They take effect in their order, and none does after one that is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Import {
    /// The name of the source.
    pub name: String,
    /// Must be the revision of the source.
    pub revision: u64,
    /// Must be the node that runs it, so that a former one writes nothing behind its successor.
    pub node_id: u64,
    /// The id of the other side if it is a Banyan cluster; otherwise 0.
    pub peer: u64,
    /// Puts, deletes and events, each with its position in the log of `peer`.
    pub messages: Vec<(Operation, Option<PeerPosition>)>,
    /// Changes of the source's [fingerprints](crate::keyspace::job::fingerprints).
    pub notes: Vec<FingerprintNote>,
}

/// Sets or removes the fingerprint of one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FingerprintNote {
    /// The number of messages that must have taken effect.
    pub after: usize,
    /// The hash of the topic.
    pub topic: u64,
    /// `None` removes the fingerprint.
    pub fingerprint: Option<NonZeroU64>,
}

impl Body for ChangeSource {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let job = ChangeJob::decode(reader)?;
        reader.finish().map(|()| Self(job))
    }

    fn held_bytes(&self) -> usize {
        self.0.bytes()
    }

    fn subject(&self) -> String {
        self.0.name.clone()
    }
}

impl Body for Import {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        put_numbers(out, &[self.revision, self.node_id, self.peer]);
        put_count(out, self.messages.len());
        for (message, position) in &self.messages {
            PeerPosition::encode(*position, out);
            put_block(out, |out| message.encode(out));
        }
        if !self.notes.is_empty() {
            put_count(out, self.notes.len());
        }
        for note in &self.notes {
            put_numbers(
                out,
                &[
                    note.after as u64,
                    note.topic,
                    note.fingerprint.map_or(0, NonZeroU64::get),
                ],
            );
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        use OperationKind::{Delete, Event, Put};
        let mut import = Self {
            name: reader.text()?,
            revision: reader.u64()?,
            node_id: reader.u64()?,
            peer: reader.u64()?,
            messages: reader.list(|reader| {
                let (position, block) = (PeerPosition::decode(reader)?, reader.block()?);
                Ok((
                    Operation::decode_one_of(&[Put, Delete, Event], &mut reader.within(block))?,
                    position,
                ))
            })?,
            notes: Vec::new(),
        };
        if !reader.is_at_end() {
            let notes = reader.list(|reader| {
                Ok(FingerprintNote {
                    after: reader.u64()? as usize,
                    topic: reader.u64()?,
                    fingerprint: NonZeroU64::new(reader.u64()?),
                })
            })?;
            import.notes = Some(notes)
                .filter(|notes| !notes.is_empty())
                .ok_or(DecodeError::Flags(0))?;
        }
        reader.finish().map(|()| import)
    }

    fn held_bytes(&self) -> usize {
        self.messages
            .iter()
            .map(|(message, _)| message.held_bytes())
            .sum::<usize>()
            + size_of_val(&self.notes[..])
    }

    fn subject(&self) -> String {
        self.name.clone()
    }
}
