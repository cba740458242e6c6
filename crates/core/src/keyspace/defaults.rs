//! The defaults of subtrees (kind 0x0A).
//!
//! | key | value |
//! |---|---|
//! | stored topic | version 1 u8; expiry u32, seconds, 0: none |

use bytes::Bytes;

use super::topic::{stored_topic, topic_of_stored};
use super::{FormatError, KeyKind};
use crate::command::Defaults;
use crate::topic::TopicName;

const VERSION: u8 = 1;

/// Key of the defaults of the subtree `topic`.
#[must_use]
pub fn defaults_key(topic: &TopicName) -> Bytes {
    [&[KeyKind::Defaults as u8], &stored_topic(topic)[..]].concat().into()
}

/// The stored form.
#[must_use]
pub fn encode_defaults(defaults: Defaults) -> Bytes {
    [&[VERSION], &defaults.to_bytes()[..]].concat().into()
}

/// Decodes a row.
///
/// # Errors
/// The row is malformed.
pub fn parse_defaults(key: &[u8], value: &[u8]) -> Result<(TopicName, Defaults), FormatError> {
    match (key.get(1..).and_then(topic_of_stored), <[u8; 5]>::try_from(value)) {
        (Some(topic), Ok([VERSION, fields @ ..])) => Ok((topic, Defaults::from_bytes(fields))),
        _ => Err(FormatError::new("row of defaults", "is malformed")),
    }
}
