//! The setting of presence (kind 0x0C, without a further key).
//!
//! ```text
//! version 1 u8 | setting? | former setting? | client identifier?        x?: flag u8 | x if it is 1
//! ```

use bytes::Bytes;

use super::record::read_versioned;
use super::{FormatError, KeyKind};
use crate::command::Presence;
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
