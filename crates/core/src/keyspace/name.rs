//! The index of names (kind 0x0F): finds the topics of a filter whose literals follow a wildcard.
//!
//! The index consists of *lists*. A key is the prefix of its list and a stored topic, so each list has the order of the topics. Values
//! are empty.
//!
//! | prefix after the kind | the list has the topics |
//! |---|---|
//! | row u8, 0, count u8 | with this number of levels |
//! | row u8, 0, 0 | that are too long for the lists of their levels |
//! | row u8, depth u8, level, 0x00 | with this level at this depth, from 1. The first level needs no list: it is a range of each |
//!
//! `row` is the kind of the topic's row, 0x10 or 0x11: records and tombstones have separate lists, so that deleted topics do not slow
//! down reads of values. A topic of N levels is in N lists, a long one in two. They change only when it is created or deleted.

use super::KeyKind;
use super::topic::STORED_SEPARATOR;

/// A topic is long if its bytes times its levels exceed this. The longest would otherwise take 32 KiB of keys. Part of the format.
const LISTED_BYTES_MAX: usize = 4096;

/// A list, apart from the kind of its rows.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NameList<'a> {
    /// The topics with this number of levels.
    Levels(usize),
    /// The topics that have this level at this depth, except long ones.
    Level(usize, &'a [u8]),
    /// The long topics.
    Long,
}

impl<'a> NameList<'a> {
    /// The lists that contain a stored topic.
    pub(crate) fn all_of(stored_topic: &'a [u8]) -> impl Iterator<Item = Self> {
        let levels = || stored_topic.split(|byte| *byte == STORED_SEPARATOR);
        let count = levels().count();
        let is_long = is_long(stored_topic.len(), count);
        let by_level = levels().enumerate().skip(1).take_while(move |_| !is_long);
        by_level
            .map(|(depth, level)| Self::Level(depth, level))
            .chain(is_long.then_some(Self::Long))
            .chain([Self::Levels(count)])
    }

    /// The number of lists that contain a topic of this size.
    pub(crate) const fn count_of(topic_bytes: usize, level_count: usize) -> usize {
        if is_long(topic_bytes, level_count) {
            2
        } else {
            level_count
        }
    }

    /// Passes the parts of the key of a stored topic, whose row has the kind `row`, to `take`.
    pub(crate) fn with_key<R>(self, row: KeyKind, stored_topic: &[u8], take: impl FnOnce(&[&[u8]]) -> R) -> R {
        let (kind, row) = (KeyKind::Name as u8, row as u8);
        match self {
            Self::Long => take(&[&[kind, row, 0, 0], stored_topic]),
            Self::Levels(count) => take(&[&[kind, row, 0, count as u8], stored_topic]),
            Self::Level(depth, level) => take(&[&[kind, row, depth as u8], level, &[STORED_SEPARATOR], stored_topic]),
        }
    }
}

const fn is_long(topic_bytes: usize, level_count: usize) -> bool {
    topic_bytes * level_count > LISTED_BYTES_MAX
}
