//! Reply topics, on which a client gets the answers to its requests (§4.10). They need no access rule.
//!
//! Each client owns one level beneath [`REPLY_PREFIX`], and reads no other. An answer is an ordinary event, so it passes between
//! nodes and waits in a persistent session like any other.

use super::{LEVEL_SEPARATOR, TopicFilter};

/// The beginning of all reply topics.
pub const REPLY_PREFIX: &str = "$db/reply/";

/// Whether `topic` is meant as a reply topic.
#[must_use]
pub fn is_reply(topic: &str) -> bool {
    topic.starts_with(REPLY_PREFIX)
}

/// Whether `filter` lies in the root of the reply topics, which has no other messages.
#[must_use]
pub fn is_of_replies(filter: &TopicFilter) -> bool {
    filter.is_reserved() && filter.as_str().split(LEVEL_SEPARATOR).next() == Some("$db")
}
