//! The rows of presence (kind 0x0C). Only a template with the user or its attributes needs the last two.
//!
//! | rest of the key | value | row |
//! |---|---|---|
//! | none | version 1 u8, setting?, former setting?, client identifier? | the setting |
//! | `c`, client identifier | version 1 u8, hash of the template u64, topic | the [`PresenceTopic`] of a connected client |
//! | `t`, topic | version 1 u8, count u32 | the number of connected clients with this topic |
//!
//! `x?` is a flag u8, and then x if it is 1.

use bytes::Bytes;

use super::record::read_versioned;
use super::{FormatError, KeyKind};
use crate::command::Presence;
use crate::topic::TopicName;
use crate::wire::{FieldReader, put_field, put_option};

const VERSION: u8 = 1;

/// Its key.
pub const PRESENCE_KEY: &[u8] = &[KeyKind::Presence as u8];

/// The setting, and the progress of its last change.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PresenceRow {
    /// `None`: presence is off.
    pub setting: Option<Presence>,
    /// During a sweep: the setting whose topics are deleted.
    pub former: Option<Presence>,
    /// During a sweep: the clients up to this identifier are done.
    pub swept_through: Option<String>,
}

impl PresenceRow {
    /// The stored form; the default has none.
    #[must_use]
    pub fn encode(&self) -> Option<Bytes> {
        let mut out = vec![VERSION];
        put_option(&mut out, self.setting.as_ref(), Presence::encode);
        put_option(&mut out, self.former.as_ref(), Presence::encode);
        put_option(&mut out, self.swept_through.as_ref(), |id, out| {
            put_field(out, id.as_bytes());
        });
        (*self != Self::default()).then(|| out.into())
    }

    /// # Errors
    /// The row is malformed.
    pub fn parse(value: &Bytes) -> Result<Self, FormatError> {
        read_versioned(value, VERSION, "row of presence", |reader| {
            Ok(Self {
                setting: reader.option(Presence::decode)?,
                former: reader.option(Presence::decode)?,
                swept_through: reader.option(FieldReader::text)?,
            })
        })
    }
}

/// The topic that a client got when it connected. Its user may change or be deleted before the connection ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresenceTopic {
    /// A hash of the template that has given it.
    pub template: u64,
    /// The topic.
    pub topic: TopicName,
}

impl PresenceTopic {
    /// The key of the place of a client.
    #[must_use]
    pub fn key(client_id: &[u8]) -> Vec<u8> {
        [PRESENCE_KEY, b"c", client_id].concat()
    }

    /// The key of the number of clients that have `topic`.
    #[must_use]
    pub fn count_key(topic: &TopicName) -> Vec<u8> {
        [PRESENCE_KEY, b"t", topic.as_bytes()].concat()
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = [&[VERSION][..], &self.template.to_be_bytes()].concat();
        put_field(&mut out, self.topic.as_bytes());
        out.into()
    }

    /// # Errors
    /// The row is malformed.
    pub fn parse(value: &Bytes) -> Result<Self, FormatError> {
        read_versioned(value, VERSION, "place of presence", |reader| {
            Ok(Self {
                template: reader.u64()?,
                topic: reader.topic()?.detach(),
            })
        })
    }
}

/// The stored form of a number of clients; 0 has none.
#[must_use]
pub fn encode_count(count: u32) -> Option<Bytes> {
    (count > 0).then(|| [&[VERSION][..], &count.to_be_bytes()].concat().into())
}

/// # Errors
/// The row is malformed.
#[expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the method has one lifetime too few"
)]
pub fn parse_count(value: &Bytes) -> Result<u32, FormatError> {
    read_versioned(value, VERSION, "count of presence", |reader| reader.u32())
}

/// # Errors
/// This is no row of presence.
pub fn validate(key: &[u8], value: &Bytes) -> Result<(), FormatError> {
    match key.get(1) {
        None => PresenceRow::parse(value).map(drop),
        Some(b'c') => PresenceTopic::parse(value).map(drop),
        Some(b't') => parse_count(value).map(drop),
        Some(_) => Err(FormatError::new("row of presence", "has an unknown key")),
    }
}
