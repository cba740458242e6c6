//! Begins and ends connections.

use bytes::Bytes;

use super::Will;
use super::body::Body;
use crate::cause::Cause;
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::tenant::Qualified;
use crate::wire::{DecodeError, FieldReader, put_field, put_position};

const CLEAN_START: u8 = 0b01;
const WILL: u8 = 0b10;
const CREDENTIAL: u8 = 0b100;
const READS: u8 = 0b1000;

/// CONNECT at any node: this connection replaces the previous one of its client identifier (§3.1.4), and resumes its
/// session or creates a new one. The node is the origin of the batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connect {
    /// Client identifier, 1 to [`crate::limits::CLIENT_ID_BYTES_MAX`] bytes of UTF-8 without U+0000, and then [qualified](crate::tenant).
    pub client_id: Bytes,
    /// Whether an existing session is ended (§3.1.2.4).
    pub clean_start: bool,
    /// Time that the session outlives its connections, seconds (§3.1.2.11.2). 0: it ends with this one; [`u32::MAX`]:
    /// it never expires.
    pub expiry_s: u32,
    /// Published if the connection ends without a normal DISCONNECT (§3.1.2.5).
    pub will: Option<Will>,
    /// Who the client is, if it has proved it. The session belongs to this user.
    pub credential: Option<Credential>,
    /// A mark of what the client may read; 0: everything. A session that has another one reads its filters anew.
    pub reads: u32,
}

impl Body for Connect {
    fn encode(&self, out: &mut Vec<u8>) {
        let clean_start = if self.clean_start { CLEAN_START } else { 0 };
        let will = if self.will.is_some() { WILL } else { 0 };
        let credential = if self.credential.is_some() { CREDENTIAL } else { 0 };
        let reads = if self.reads == 0 { 0 } else { READS };
        out.push(clean_start | will | credential | reads);
        out.extend_from_slice(&self.expiry_s.to_be_bytes());
        put_field(out, &self.client_id);
        if let Some(credential) = &self.credential {
            credential.encode(out);
        }
        if self.reads != 0 {
            out.extend_from_slice(&self.reads.to_be_bytes());
        }
        if let Some(will) = &self.will {
            will.encode(out);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(CLEAN_START | WILL | CREDENTIAL | READS)?;
        let expiry_s = reader.u32()?;
        let client_id = reader.client_id()?;
        let credential = if flags & CREDENTIAL != 0 {
            Some(Credential::decode(reader)?)
        } else {
            None
        };
        let reads = reader.reads_if(flags & READS)?;
        let will = if flags & WILL != 0 {
            Some(Will::decode(reader)?)
        } else {
            None
        };
        reader.finish()?;
        Ok(Self {
            client_id,
            clean_start: flags & CLEAN_START != 0,
            expiry_s,
            will,
            credential,
            reads,
        })
    }

    fn held_bytes(&self) -> usize {
        self.client_id.len() + self.will.as_ref().map_or(0, Will::content_bytes)
    }

    fn subject(&self) -> String {
        Qualified::of_bytes(&self.client_id).to_string()
    }
}

const PUBLISHES_WILL: u8 = 0b01;
const EXPIRY: u8 = 0b10;
const CAUSE: u8 = 0b100;
const HAS_SENT: u8 = 0b1000;

/// The sender's connection has ended, with or without DISCONNECT.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disconnect {
    /// Session Expiry Interval of the DISCONNECT (§3.14.2.2.2), seconds; `None` keeps the one of CONNECT. It cannot
    /// create a session for a connection that began with 0.
    pub expiry_s: Option<u32>,
    /// Whether the will is published: always, except after a DISCONNECT with reason 0x00 [MQTT-3.14.4-3].
    pub publishes_will: bool,
    /// The cause, for presence; `None` if it is unknown.
    pub cause: Option<Cause>,
    /// The last message that it has sent unrecorded. Its last `Progress` has passed that message, unless that command was lost.
    pub sent_through: Option<MessagePosition>,
}

impl Body for Disconnect {
    fn encode(&self, out: &mut Vec<u8>) {
        let will = if self.publishes_will { PUBLISHES_WILL } else { 0 };
        let expiry = if self.expiry_s.is_some() { EXPIRY } else { 0 };
        let cause = if self.cause.is_some() { CAUSE } else { 0 };
        let has_sent = if self.sent_through.is_some() { HAS_SENT } else { 0 };
        out.push(will | expiry | cause | has_sent);
        if let Some(expiry_s) = self.expiry_s {
            out.extend_from_slice(&expiry_s.to_be_bytes());
        }
        out.extend(self.cause.map(|cause| cause as u8));
        if let Some(position) = self.sent_through {
            put_position(out, position);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(PUBLISHES_WILL | EXPIRY | CAUSE | HAS_SENT)?;
        let expiry_s = if flags & EXPIRY != 0 { Some(reader.u32()?) } else { None };
        let number = if flags & CAUSE != 0 { Some(reader.u8()?) } else { None };
        let cause = number.map(|number| Cause::of_number(number).ok_or(DecodeError::Kind(number)));
        let sent_through = (flags & HAS_SENT != 0).then(|| reader.position()).transpose()?;
        reader.finish()?;
        Ok(Self {
            expiry_s,
            publishes_will: flags & PUBLISHES_WILL != 0,
            cause: cause.transpose()?,
            sent_through,
        })
    }

    fn held_bytes(&self) -> usize {
        0
    }
}

/// The sender's node is about to redirect it. The will is discarded if the client connects again in time, also with a clean start.
///
/// This is no part of [`Disconnect`], which the client's next [`Connect`] may overtake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redirect {
    /// That time, seconds from the end of the connection.
    pub will_grace_s: u16,
}

impl Body for Redirect {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.will_grace_s.to_be_bytes());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let will_grace_s = reader.u16()?;
        reader.finish()?;
        Ok(Self { will_grace_s })
    }

    fn held_bytes(&self) -> usize {
        0
    }
}

/// Ends a session and its connection, as requested by an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kick {
    /// Client identifier of the session.
    pub client_id: Bytes,
    /// The session stays unless its connection has this fence; 0: unless it has no connection.
    pub fence: Option<u64>,
}

impl Kick {
    /// Ends the session of `client_id`, connected or not.
    #[must_use]
    pub const fn of(client_id: Bytes) -> Self {
        Self { client_id, fence: None }
    }
}

impl Body for Kick {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, &self.client_id);
        out.extend(self.fence.into_iter().flat_map(u64::to_be_bytes));
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let client_id = reader.client_id()?;
        let fence = (!reader.is_at_end()).then(|| reader.u64()).transpose()?;
        reader.finish()?;
        Ok(Self { client_id, fence })
    }

    fn held_bytes(&self) -> usize {
        0
    }

    fn subject(&self) -> String {
        Qualified::of_bytes(&self.client_id).to_string()
    }
}
