//! Topic names and topic filters (§4.7, §4.8.2): validated once on construction.
//!
//! | type | is |
//! |---|---|
//! | [`TopicName`] | a topic: no wildcards |
//! | [`TopicFilter`] | the filter of a subscription or query: levels, `+` and `#` |
//! | [`SubscriptionFilter`] | an entry of SUBSCRIBE: a filter, plain or as `$share/GROUP/FILTER` |
//! | [`ViewFilter`] | the parts of a filter that selects rows or groups of a view |
//! | [`OrdinaryRoots`] | the first levels with `$` that clients may write |
//! | [`FilterTrie`] | many filters with their subscribers, searched by topic |
//!
//! Names and filters have the same limits ([`crate::limits`]) and the same rules for characters: well-formed UTF-8
//! without U+0000 [MQTT-4.7.3-2], at least one character [MQTT-4.7.3-1], and, as §1.5.4 permits, neither control
//! characters nor Unicode non-characters. Levels may be empty: `a//b` has three, `/` has two. Case and normalisation
//! are significant [MQTT-4.7.3-4].

mod character;
mod filter;
mod level_map;
mod name;
mod reply;
mod roots;
mod shared;
mod trie;
mod view;

#[cfg(test)]
pub(crate) mod testing;

pub use filter::{FilterLevel, TopicFilter, TopicFilterError};
pub use name::{TopicName, TopicNameError};
pub use reply::{REPLY_PREFIX, is_of_replies, is_reply};
pub use roots::{OrdinaryRoots, Reserved, is_system};
pub(crate) use shared::PREFIX as SHARED_PREFIX;
pub use shared::{SharedFilter, SubscriptionFilter};
pub use trie::FilterTrie;
pub use view::{VIEW_PREFIX, ViewFilter, is_query};

/// Separates topic levels (§4.7.1.1).
pub const LEVEL_SEPARATOR: char = '/';
