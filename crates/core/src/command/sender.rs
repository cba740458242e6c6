//! Commands: operations with the connection that sent them.

use std::num::NonZeroU64;

use super::{Operation, Proposer, Step};
use crate::wire::{DecodeError, FieldReader};

/// Kind byte of the prefix that contains the sender. No operation uses it.
const SENDER: u8 = 0x20;
/// The same for the idempotency key.
const KEY: u8 = 0x21;
/// The same for a key with a number.
const NUMBERED_KEY: u8 = 0x22;
/// The same for the party of a key, which follows that key.
const PARTY: u8 = 0x23;

/// An operation, and the connection of the MQTT client that sent it.
///
/// Operations of HTTP clients and of the node itself have no sender. Operations of a session always have one, except
/// [`Operation::Connect`], which creates the connection, and [`Operation::CaughtUp`] and [`Operation::Delivered`],
/// which name several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// The connection that sent the operation.
    pub sender: Option<Sender>,
    /// The operation.
    pub operation: Operation,
    /// With a key, a repetition of the command changes nothing and gets the first outcome.
    pub key: Option<Box<RequestKey>>,
}

/// An idempotency key, as hashes that the proposing node computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestKey {
    /// Hash of the user and the key that its client has chosen.
    pub id: u128,
    /// Hash of the request: distinguishes a repetition from another request with the same key.
    pub request: u128,
    /// With a number, `id` names a writer, and the operation is one of its messages.
    pub number: Option<NonZeroU64>,
    /// The [user](crate::security::Credential::party) for whose share the receipt counts. Equal for equal `id`s.
    pub party: Option<u64>,
}

/// A connection of an MQTT client, as the replicated state identifies it. Commands of a connection that is no longer in
/// force change nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sender {
    /// The fence assigned to the connection ([`crate::state::Outcome::Connected`]), not 0.
    pub fence: u64,
    /// Packet identifier of a QoS 2 PUBLISH of a session that outlives its connection. The identifier and the message
    /// take effect together, and only once until the identifier is released.
    pub packet_id: Option<u16>,
}

impl Command {
    /// A command of the connection with `fence`.
    #[must_use]
    pub fn of(fence: u64, operation: impl Into<Operation>) -> Self {
        Self {
            sender: Some(Sender { fence, packet_id: None }),
            operation: operation.into(),
            key: None,
        }
    }

    /// Whether it may store a value, a message, or a receipt with records.
    #[must_use]
    pub fn adds_data(&self) -> bool {
        let is_message = |operation: &Operation| {
            matches!(
                operation,
                Operation::Put(_) | Operation::Event(_) | Operation::Attributed(_)
            )
        };
        let transaction = match &self.operation {
            Operation::Transaction(transaction) => transaction,
            Operation::Sync(sync) => return sync.adds_data(),
            Operation::Import(_) => return true,
            Operation::Transitions(alert) => return alert.objects.iter().any(|object| object.state.is_some()),
            Operation::Revert(revert) => return revert.topics.iter().any(|(_, value)| value.is_some()),
            other => return is_message(other),
        };
        transaction.steps().any(|step| match step {
            Step::Write(write) => is_message(write),
            Step::Patch(_) => true,
            Step::Get(_) | Step::List(_) => self.key.is_some(),
        })
    }

    /// The same command with the idempotency key `key`.
    #[must_use]
    pub fn with_key(mut self, key: Option<RequestKey>) -> Self {
        self.key = key.map(Box::new);
        self
    }

    /// Appends the encoding.
    ///
    /// # Panics
    /// As [`Operation::encode`], and if the operation does not allow the sender.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        assert!(
            is_allowed(self.sender, &self.operation),
            "invalid sender of {:?}",
            self.operation
        );
        if let Some(key) = &self.key {
            out.push(key.number.map_or(KEY, |_| NUMBERED_KEY));
            out.extend_from_slice(&key.id.to_be_bytes());
            out.extend_from_slice(&key.request.to_be_bytes());
            if let Some(number) = key.number {
                assert!(is_single_message(&self.operation), "only messages have numbers");
                out.extend_from_slice(&number.get().to_be_bytes());
            }
            if let Some(party) = key.party {
                out.push(PARTY);
                out.extend_from_slice(&party.to_be_bytes());
            }
        }
        if let Some(Sender { fence, packet_id }) = self.sender {
            out.push(SENDER);
            out.extend_from_slice(&fence.to_be_bytes());
            out.extend_from_slice(&packet_id.unwrap_or(0).to_be_bytes());
        }
        self.operation.encode(out);
    }

    /// As [`Operation::may_take_long`], for an encoded command.
    pub(super) fn may_take_long(mut reader: FieldReader<'_>) -> bool {
        Prefixes::decode(&mut reader).is_ok_and(|prefixes| Operation::may_take_long(prefixes.kind, reader))
    }

    /// As [`Operation::peek_topic`], for an encoded command.
    pub(super) fn peek_topic(mut reader: FieldReader<'_>) -> Option<&[u8]> {
        let prefixes = Prefixes::decode(&mut reader).ok()?;
        Operation::peek_topic(prefixes.kind, reader)
    }

    /// Decodes one command, which must use all bytes of `reader`.
    pub(super) fn decode(mut reader: FieldReader<'_>) -> Result<Self, DecodeError> {
        let Prefixes { key, sender, kind } = Prefixes::decode(&mut reader)?;
        let operation = Operation::decode(kind, reader)?;
        if key.as_ref().is_some_and(|key| key.number.is_some()) && !is_single_message(&operation) {
            Err(DecodeError::Kind(kind))
        } else if is_allowed(sender, &operation) {
            Ok(Self { sender, operation, key })
        } else {
            Err(DecodeError::Sender)
        }
    }
}

/// The fields of a command before the body of its operation.
struct Prefixes {
    key: Option<Box<RequestKey>>,
    sender: Option<Sender>,
    kind: u8,
}

impl Prefixes {
    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (mut key, mut sender, mut kind) = (None, None, reader.u8()?);
        if matches!(kind, KEY | NUMBERED_KEY) {
            let (id, request) = (reader.u128()?, reader.u128()?);
            let number = match kind {
                KEY => None,
                _ => Some(NonZeroU64::new(reader.u64()?).ok_or(DecodeError::Kind(kind))?),
            };
            let mut party = None;
            kind = reader.u8()?;
            if kind == PARTY {
                (party, kind) = (Some(reader.u64()?), reader.u8()?);
            }
            key = Some(Box::new(RequestKey {
                id,
                request,
                number,
                party,
            }));
        }
        if kind == SENDER {
            let fence = reader.u64()?;
            let packet_id = Some(reader.u16()?).filter(|packet_id| *packet_id != 0);
            sender = Some(Sender { fence, packet_id });
            kind = reader.u8()?;
        }
        Ok(Self { key, sender, kind })
    }
}

fn is_single_message(operation: &Operation) -> bool {
    match operation {
        Operation::WriteOnly(operation) => is_single_message(operation),
        other => matches!(
            other,
            Operation::Put(_) | Operation::Delete(_) | Operation::Event(_) | Operation::Attributed(_)
        ),
    }
}

/// Whether `operation` may come from `sender`.
fn is_allowed(sender: Option<Sender>, operation: &Operation) -> bool {
    let (fence, packet_id) = match sender {
        Some(sender) => (Some(sender.fence), sender.packet_id),
        None => (None, None),
    };
    if matches!(fence, Some(0)) || matches!(packet_id, Some(0)) {
        return false;
    }
    if let Operation::WriteOnly(within) = operation {
        return matches!(
            **within,
            Operation::Put(_) | Operation::Delete(_) | Operation::Transaction(_) | Operation::Attributed(_)
        );
    }
    match operation.kind().proposer() {
        Proposer::Publisher => true,
        Proposer::Client => packet_id.is_none(),
        Proposer::Operator | Proposer::Node => fence.is_none(),
        Proposer::Connection => fence.is_some() && packet_id.is_none(),
    }
}

impl From<Operation> for Command {
    /// Without a sender.
    fn from(operation: Operation) -> Self {
        Self {
            sender: None,
            operation,
            key: None,
        }
    }
}
