//! Drops the messages that a session or a group has not acknowledged.
//!
//! ```text
//! Shed  1 u8 | client identifier; or 2 u8 | text of the group
//! ```

use bytes::Bytes;

use super::body::Body;
use crate::topic::{SharedFilter, SubscriptionFilter};
use crate::wire::{DecodeError, FieldReader, put_field};

const SESSION: u8 = 1;
const GROUP: u8 = 2;

/// The consumer that gives way because too many messages are unacknowledged. It gets a gap.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shed {
    /// A session loses the messages that it has in flight or was assigned, and its connection ends.
    Session(Bytes),
    /// A group loses the messages that members have returned.
    Group(SharedFilter),
}

impl Body for Shed {
    fn encode(&self, out: &mut Vec<u8>) {
        let (kind, name) = match self {
            Self::Session(client_id) => (SESSION, client_id),
            Self::Group(filter) => (GROUP, filter.as_bytes()),
        };
        out.push(kind);
        put_field(out, name);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let shed = match reader.u8()? {
            SESSION => Self::Session(reader.client_id()?),
            GROUP => match reader.subscription_filter()? {
                SubscriptionFilter::Shared(filter) => Self::Group(filter),
                SubscriptionFilter::Plain(_) => return Err(DecodeError::Kind(GROUP)),
            },
            other => return Err(DecodeError::Kind(other)),
        };
        reader.finish()?;
        Ok(shed)
    }

    fn held_bytes(&self) -> usize {
        0
    }
}
