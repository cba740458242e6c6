//! The messages of a [`Progress`](super::Progress) that the client has not accepted.
//!
//! ```text
//! undelivered  1 | packet identifier u16 | verdict      2 | position | verdict      3 | position | cause u8
//! verdict      1 | cause u8                             2 | text                    3
//! ```

use crate::delivery_outcome::DropCause;
use crate::limits::FAILURE_TEXT_BYTES_MAX;
use crate::position::MessagePosition;
use crate::wire::{DecodeError, FieldReader, put_field, put_position};

/// Messages that a connection has finished without delivering them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Undelivered {
    /// The message with this packet identifier, which is among those that are `done` or `received`.
    InFlight(u16, Verdict),
    /// The message of a group at this position, which is among those that are `settled`.
    Assigned(MessagePosition, Verdict),
    /// The message of the session's own subscriptions at this position, which was never in flight.
    Passed(MessagePosition, DropCause),
}

/// The treatment of a message that was not delivered. Only a group takes a message back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It is discarded.
    Dropped(DropCause),
    /// The client has failed to handle it, for the reason in this text.
    Failed(String),
    /// It was not sent, and another member may have it.
    Unsent,
}

/// The start of `text` that a command may contain as the reason of a failure, without control characters.
#[must_use]
pub fn failure_text(text: &str) -> String {
    text[..text.floor_char_boundary(FAILURE_TEXT_BYTES_MAX)].replace(char::is_control, " ")
}

pub(super) fn decode_failure_text(reader: &mut FieldReader<'_>) -> Result<String, DecodeError> {
    let text = reader.text()?;
    (failure_text(&text) == text).then_some(text).ok_or(DecodeError::Name)
}

impl Undelivered {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::InFlight(packet_id, verdict) => {
                out.push(1);
                out.extend(packet_id.to_be_bytes());
                verdict.encode(out);
            }
            Self::Assigned(position, verdict) => {
                out.push(2);
                put_position(out, *position);
                verdict.encode(out);
            }
            Self::Passed(position, cause) => {
                out.push(3);
                put_position(out, *position);
                out.push(*cause as u8);
            }
        }
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            1 => Self::InFlight(reader.packet_id()?, Verdict::decode(reader)?),
            2 => Self::Assigned(reader.position()?, Verdict::decode(reader)?),
            3 => Self::Passed(reader.position()?, DropCause::decode(reader)?),
            other => return Err(DecodeError::Kind(other)),
        })
    }
}

impl Verdict {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Dropped(cause) => out.extend([1, *cause as u8]),
            Self::Failed(text) => {
                out.push(2);
                put_field(out, text.as_bytes());
            }
            Self::Unsent => out.push(3),
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            1 => Self::Dropped(DropCause::decode(reader)?),
            2 => Self::Failed(decode_failure_text(reader)?),
            3 => Self::Unsent,
            other => return Err(DecodeError::Kind(other)),
        })
    }
}
