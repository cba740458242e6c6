//! The defaults of subtrees (kind 0x0A).
//!
//! | key | value |
//! |---|---|
//! | stored topic | version 1 u8; expiry u32, seconds, 0: none |

use bytes::Bytes;

use super::topic::{key_of_root, topic_of_stored};
use super::{DefinitionKind, DefinitionRow, FormatError, KeyKind};
use crate::command::Defaults;

const VERSION: u8 = 1;

impl DefinitionRow for Defaults {
    const KIND: DefinitionKind = DefinitionKind::Defaults;
    const PREFIX: &[u8] = &[KeyKind::Defaults as u8];

    fn key(root: &str) -> Bytes {
        key_of_root(KeyKind::Defaults, root)
    }

    fn encode(&self) -> Bytes {
        [&[VERSION], &self.to_bytes()[..]].concat().into()
    }

    fn parse(key: &[u8], value: &Bytes) -> Result<(String, Self), FormatError> {
        match (key.get(1..).and_then(topic_of_stored), <[u8; 5]>::try_from(&value[..])) {
            (Some(root), Ok([VERSION, fields @ ..])) => Ok((root.as_str().to_owned(), Self::from_bytes(fields))),
            _ => Err(FormatError::new("row of defaults", "is malformed")),
        }
    }
}
