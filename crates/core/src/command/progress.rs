//! Records the progress of a session's messages, in both directions.

use super::body::{Body, PART_BYTES};
use super::subscribe::{decode_replay, encode_replay, replay_kind};
use super::{ReplayFrom, Undelivered};
use crate::gap::Gap;
use crate::limits::CAUGHT_UP_FENCES_MAX;
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::topic::SubscriptionFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_position};

const CURSOR: u8 = 0b001;
const READS: u8 = 0b010;
const CREDENTIAL: u8 = 0b100;
const WINDOW: u8 = 0b1000;
const GAP: u8 = 0b1_0000;
const NOTICED: u8 = 0b10_0000;
const UNDELIVERED: u8 = 0b100_0000;
const DELIVERED: u8 = 0b1000_0000;
const SENT_QOS: u8 = 0b011;
const SENT_SHARED: u8 = 0b100;

/// Messages that the sender's connection has finished, and those it has sent or is about to send. Their packet identifiers are
/// replicated, so that a client receives the same ones after a failover.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// Every message up to here is in flight, finished, or not for this session. It never decreases.
    pub cursor: Option<MessagePosition>,
    /// Outgoing identifiers that are free again: after PUBACK, PUBCOMP, or PUBREC with an error code. Processed first.
    pub done: Vec<u16>,
    /// Outgoing identifiers of QoS 2 for which PUBREC has arrived.
    pub received: Vec<u16>,
    /// Shared messages that are finished without being in flight: QoS 0, expired, too large; for a session that ends
    /// with its connection, also acknowledged ones.
    pub settled: Vec<MessagePosition>,
    /// Messages to put in flight, in the order of their sending.
    pub sent: Vec<Sent>,
    /// Progress of the replays of these subscriptions; `None`: finished.
    pub replayed: Vec<(SubscriptionFilter, Option<ReplayFrom>)>,
    /// What the client may read by now; see [`Connect::reads`](super::Connect::reads).
    pub reads: Option<u32>,
    /// A newer credential of the client, in place of that of CONNECT.
    pub credential: Option<Box<Credential>>,
    /// The new [`Session::window`](crate::keyspace::Session::window), which apply keeps within its limits.
    pub window: Option<u16>,
    /// A gap of which the client has acknowledged the notice. It ends a stored gap that lies within it.
    pub noticed: Option<Gap>,
    /// A gap to store in the session; processed after `noticed`.
    pub gap: Option<Gap>,
    /// The finished messages that were not delivered. All others count as delivered.
    pub undelivered: Vec<Undelivered>,
    /// Messages of the session's own subscriptions that were acknowledged without being in flight. Only those count that `cursor`
    /// passes, so several commands may name one.
    pub delivered: Vec<MessagePosition>,
}

/// A message with its packet identifier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sent {
    /// Position of the message.
    pub position: MessagePosition,
    /// The identifier, not 0.
    pub packet_id: u16,
    /// QoS with which it is sent, 1 or 2.
    pub qos: u8,
    /// Whether it was assigned to the session by a shared subscription.
    pub shared: bool,
}

impl Progress {
    /// Whether it records nothing. Much faster than comparing it with the default, which calls `memcmp` for the empty lists.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        matches!(
            self,
            Self {
                cursor: None,
                reads: None,
                credential: None,
                window: None,
                noticed: None,
                gap: None,
                done,
                received,
                settled,
                sent,
                replayed,
                undelivered,
                delivered,
            } if undelivered.is_empty() && delivered.is_empty() && done.is_empty() && received.is_empty() && settled.is_empty() && sent.is_empty() && replayed.is_empty()
        )
    }
}

impl Body for Progress {
    fn encode(&self, out: &mut Vec<u8>) {
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.push(
            flag(self.cursor.is_some(), CURSOR)
                | flag(self.reads.is_some(), READS)
                | flag(self.credential.is_some(), CREDENTIAL)
                | flag(self.window.is_some(), WINDOW)
                | flag(self.gap.is_some(), GAP)
                | flag(self.noticed.is_some(), NOTICED)
                | flag(!self.undelivered.is_empty(), UNDELIVERED)
                | flag(!self.delivered.is_empty(), DELIVERED),
        );
        if let Some(cursor) = self.cursor {
            put_position(out, cursor);
        }
        out.extend(self.reads.into_iter().flat_map(u32::to_be_bytes));
        if let Some(credential) = &self.credential {
            credential.encode(out);
        }
        out.extend(self.window.into_iter().flat_map(u16::to_be_bytes));
        Gap::encode(self.gap, out);
        Gap::encode(self.noticed, out);
        for packet_ids in [&self.done, &self.received] {
            put_count(out, packet_ids.len());
            for packet_id in packet_ids {
                put_packet_id(out, *packet_id);
            }
        }
        put_positions(out, &self.settled);
        put_count(out, self.sent.len());
        self.sent.iter().for_each(|sent| sent.encode(out));
        put_count(out, self.replayed.len());
        for (filter, replay) in &self.replayed {
            put_field(out, filter.as_bytes());
            out.push(replay_kind(replay.as_ref()));
            encode_replay(replay.as_ref(), out);
        }
        if !self.undelivered.is_empty() {
            put_count(out, self.undelivered.len());
            self.undelivered.iter().for_each(|undelivered| undelivered.encode(out));
        }
        if !self.delivered.is_empty() {
            put_positions(out, &self.delivered);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(CURSOR | READS | CREDENTIAL | WINDOW | GAP | NOTICED | UNDELIVERED | DELIVERED)?;
        let cursor = if flags & CURSOR != 0 {
            Some(reader.position()?)
        } else {
            None
        };
        let reads = if flags & READS != 0 { Some(reader.u32()?) } else { None };
        let credential = match flags & CREDENTIAL {
            0 => None,
            _ => Some(Box::new(Credential::decode(reader)?)),
        };
        let window = if flags & WINDOW != 0 { Some(reader.u16()?) } else { None };
        let progress = Self {
            cursor,
            reads,
            credential,
            window,
            gap: Gap::decode_if(flags & GAP, reader)?,
            noticed: Gap::decode_if(flags & NOTICED, reader)?,
            done: reader.list(FieldReader::packet_id)?,
            received: reader.list(FieldReader::packet_id)?,
            settled: reader.list(FieldReader::position)?,
            sent: reader.list(Sent::decode)?,
            replayed: reader.list(|reader| {
                let filter = reader.subscription_filter()?;
                let kind = reader.u8()?;
                Ok((filter, decode_replay(kind, reader)?))
            })?,
            undelivered: list_if(flags, UNDELIVERED, || reader.list(Undelivered::decode))?,
            delivered: list_if(flags, DELIVERED, || reader.list(FieldReader::position))?,
        };
        reader.finish()?;
        Ok(progress)
    }

    fn held_bytes(&self) -> usize {
        (self.settled.len() + self.sent.len() + self.replayed.len() + self.undelivered.len()) * PART_BYTES
            + size_of_val(&self.delivered[..])
    }
}

impl Sent {
    fn encode(&self, out: &mut Vec<u8>) {
        assert!((1..=2).contains(&self.qos), "QoS {} has no packet identifier", self.qos);
        put_position(out, self.position);
        put_packet_id(out, self.packet_id);
        out.push(self.qos | if self.shared { SENT_SHARED } else { 0 });
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let position = reader.position()?;
        let packet_id = reader.packet_id()?;
        let flags = reader.flags(SENT_QOS | SENT_SHARED)?;
        let qos = flags & SENT_QOS;
        if !(1..=2).contains(&qos) {
            return Err(DecodeError::Flags(flags));
        }
        Ok(Self {
            position,
            packet_id,
            qos,
            shared: flags & SENT_SHARED != 0,
        })
    }
}

/// The list that `read` returns, if `flag` is among the `flags`. It must not be empty then.
fn list_if<T>(flags: u8, flag: u8, read: impl FnOnce() -> Result<Vec<T>, DecodeError>) -> Result<Vec<T>, DecodeError> {
    match flags & flag {
        0 => Ok(Vec::new()),
        _ => Some(read()?)
            .filter(|list| !list.is_empty())
            .ok_or(DecodeError::Flags(flags)),
    }
}

fn put_positions(out: &mut Vec<u8>, positions: &[MessagePosition]) {
    put_count(out, positions.len());
    positions.iter().for_each(|position| put_position(out, *position));
}

fn put_packet_id(out: &mut Vec<u8>, packet_id: u16) {
    assert!(packet_id != 0, "packet identifiers begin at 1 [MQTT-2.2.1-3]");
    out.extend_from_slice(&packet_id.to_be_bytes());
}

/// Advances the cursors of a node's idle sessions, many at once, so that no messages are stored for them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaughtUp {
    /// None of the sessions waits for a message up to here.
    pub cursor: MessagePosition,
    /// Their connections, at most [`CAUGHT_UP_FENCES_MAX`]; connections that are no longer effective are ignored.
    pub fences: Vec<u64>,
}

impl Body for CaughtUp {
    fn encode(&self, out: &mut Vec<u8>) {
        assert!(self.fences.len() <= CAUGHT_UP_FENCES_MAX, "too many connections");
        put_position(out, self.cursor);
        put_count(out, self.fences.len());
        for fence in &self.fences {
            out.extend_from_slice(&fence.to_be_bytes());
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let cursor = reader.position()?;
        let fences = reader.list(FieldReader::u64)?;
        reader.finish()?;
        if fences.len() > CAUGHT_UP_FENCES_MAX {
            return Err(DecodeError::TooManyFences(fences.len()));
        }
        Ok(Self { cursor, fences })
    }

    fn held_bytes(&self) -> usize {
        size_of_val(&self.fences[..])
    }
}

/// Records the messages that sessions of a node have acknowledged without having them in flight, for many sessions at once.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Delivered(pub Vec<DeliveredTo>);

/// The part of one session in [`Delivered`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveredTo {
    /// Its connection, which is ignored if it is no longer effective.
    pub fence: u64,
    /// See [`Progress::cursor`].
    pub cursor: MessagePosition,
    /// See [`Progress::delivered`].
    pub messages: Vec<MessagePosition>,
}

impl Body for Delivered {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.0.len());
        for session in &self.0 {
            out.extend_from_slice(&session.fence.to_be_bytes());
            put_position(out, session.cursor);
            put_positions(out, &session.messages);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let sessions = reader.list(|reader| {
            Ok(DeliveredTo {
                fence: reader.u64()?,
                cursor: reader.position()?,
                messages: reader.list(FieldReader::position)?,
            })
        })?;
        reader.finish()?;
        Ok(Self(sessions))
    }

    fn held_bytes(&self) -> usize {
        let bytes_of = |session: &DeliveredTo| size_of_val(session) + size_of_val(&session.messages[..]);
        self.0.iter().map(bytes_of).sum()
    }
}

/// PUBREL: the packet identifier of the sender's PUBLISH may be used for another message (§4.3.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    /// The identifier, not 0.
    pub packet_id: u16,
}

impl Body for Release {
    fn encode(&self, out: &mut Vec<u8>) {
        assert!(self.packet_id != 0, "packet identifiers begin at 1 [MQTT-2.2.1-3]");
        out.extend_from_slice(&self.packet_id.to_be_bytes());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let packet_id = reader.packet_id()?;
        reader.finish()?;
        Ok(Self { packet_id })
    }

    fn held_bytes(&self) -> usize {
        0
    }
}
