//! Determines the rows that a filter must visit: the skip-scan.
//!
//! # Algorithm
//!
//! Topics are read in key order (level by level, each by its bytes, a topic before its descendants; see
//! [`super::topic`]) or in reverse. Every visited row is *judged*: does it match, and which key is the next that can
//! match? While the next row is before that key, rows are skipped without judging them; after [`STEPS_BEFORE_SEEK`] of
//! them a new range is opened at that key. A range costs about as much as that many rows, so the cost never exceeds
//! twice that of the better choice.
//!
//! **Bounds.** The levels before the first wildcard, called `P`, bound the scan: `P <= key < P 0x01`, the subtree of
//! `P`, or all topics if the filter begins with a wildcard. A filter without a wildcard is one point read. The
//! remaining levels, the *tail*, are empty (`P/#`: everything within the bounds matches) or begin with `+`.
//!
//! **Judging.** The levels of the key below `P` are compared with the tail, one by one, until the first that decides.
//! `+` is always equal. Let `K₊` be the key truncated after the last level that matched a `+` so far: the part that
//! remains when another branch must be chosen there. `0x00` separates levels, `0x01` is above all descendants.
//!
//! | the comparison finds | matches | ascending: next key is at or above | descending: next key is below |
//! |---|---|---|---|
//! | a level below its literal | no | the key truncated before that level, the literal, *least* | `K₊` |
//! | a level above its literal | no | `K₊ 0x01` | the key truncated before that level, the literal, *greatest* |
//! | the key ends before the tail does | no | the key, *least* | `K₊`; without one: the end |
//! | the tail ends before the key does, without `#` | no | `K₊ 0x01` | the key truncated to the filter's levels, `0x00` |
//! | both end together | yes | `K₊ 0x01`, or with `#` any | `K₊`, or with `#` any |
//! | the tail ends with `#` | yes | any | any |
//!
//! *least* appends the rest of the tail as the least key that can match: `0x00` and the literal for a literal, `0x00`
//! and the empty level for a `+`. *greatest* appends the rest's literals up to its first wildcard, then the bound just
//! above the greatest match: `0x01` if a wildcard follows, which includes all descendants, `0x00` if nothing follows,
//! which includes the topic itself but not its descendants.
//!
//! **Reserved topics.** Under a leading wildcard, a key whose topic begins with `$` does not match [MQTT-4.7.2-1], and
//! the next key is the first beyond all of them: at or above `%` (the byte after `$`), or below `$`.
//!
//! # Correctness
//!
//! Each row of the table names a key such that no key between it and the judged key matches. Take the first, ascending:
//! a key above the judged one and below the target agrees with the judged key up to the level in question (or it would
//! differ in an earlier level, hence lie above the target), and its own level there is below the literal, or equal to
//! it with a rest below the least. The others follow in the same way.
//!
//! # Cost
//!
//! `regions/+/sites/7/devices/+` jumps twice for each region: from a region's first row to its site 7, and from the end
//! of that site to the next region. Rows and ranges follow the number of branches at the wildcards, never the number of
//! other topics. A wildcard over branches without a match (`+/+/x` with a million second levels and no `x`) would still
//! visit each branch; there a scan continues in the [index of names](super::name).

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::KeyKind;
use super::topic::{STORED_SEPARATOR, STORED_SUBTREE_END, put_stored};
use crate::limits::TOPIC_LEVELS_MAX;
use crate::store::Direction;
use crate::topic::{FilterLevel, TopicFilter};

/// Number of rows to skip before a new range is opened: about the cost of opening one.
pub const STEPS_BEFORE_SEEK: u32 = 32;

/// A topic filter, prepared for judging keys.
#[derive(Debug, Clone)]
pub struct FilterPlan {
    /// The kind and the levels before the first wildcard.
    prefix: Bytes,
    /// The levels from the first wildcard on, without a final `#`.
    tail: Vec<TailLevel>,
    /// Whether the filter ends with `#`.
    multi: bool,
    /// Whether the filter begins with a wildcard.
    leading_wildcard: bool,
}

/// One level of the tail.
#[derive(Debug, Clone, PartialEq, Eq)]
enum TailLevel {
    Literal(Bytes),
    Single,
}

/// The result of judging a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Judgement {
    /// The row's topic matches.
    pub matches: bool,
    /// Position of the next possible match.
    pub next: Next,
}

/// Position of the next possible match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The next row may match.
    Row,
    /// Not before the target: at or above it when ascending, below it when descending.
    Target,
    /// There is no further match.
    End,
}

impl Judgement {
    pub(super) const MATCH: Self = Self {
        matches: true,
        next: Next::Row,
    };
    const MATCH_AND_JUMP: Self = Self {
        matches: true,
        next: Next::Target,
    };
    const JUMP: Self = Self {
        matches: false,
        next: Next::Target,
    };
}

impl FilterPlan {
    /// Plans `filter`.
    pub fn new(filter: &TopicFilter) -> Self {
        let mut prefix = vec![KeyKind::Topic as u8];
        let mut tail = Vec::new();
        let mut multi = false;
        for (index, level) in filter.levels().enumerate() {
            match level {
                FilterLevel::Multi => multi = true,
                FilterLevel::Single => tail.push(TailLevel::Single),
                FilterLevel::Literal(text) if !tail.is_empty() => {
                    tail.push(TailLevel::Literal(Bytes::copy_from_slice(text.as_bytes())));
                }
                FilterLevel::Literal(text) => {
                    if index > 0 {
                        prefix.push(STORED_SEPARATOR);
                    }
                    put_stored(text.as_bytes(), &mut prefix);
                }
            }
        }
        Self {
            prefix: Bytes::from(prefix),
            tail,
            multi,
            leading_wildcard: filter.has_leading_wildcard(),
        }
    }

    /// The bounds `lower <= key < upper` of every key that can match.
    pub fn range(&self) -> (Bytes, Bytes) {
        let mut upper = self.prefix.to_vec();
        if self.leading_wildcard {
            let (_, end) = KeyKind::Topic.range();
            upper = end.to_vec();
        } else if self.is_exact() {
            upper.push(STORED_SEPARATOR);
        } else {
            upper.push(STORED_SUBTREE_END);
        }
        (self.prefix.clone(), Bytes::from(upper))
    }

    /// Whether the one key that can match is the lower bound.
    pub fn is_exact(&self) -> bool {
        self.tail.is_empty() && !self.multi
    }

    /// Whether every key within the bounds matches.
    pub fn is_subtree(&self) -> bool {
        self.tail.is_empty() && self.multi && !self.leading_wildcard
    }

    /// Whether the filter contains a `+`.
    pub(crate) fn has_single_wildcard(&self) -> bool {
        !self.tail.is_empty()
    }

    /// The literals after the first wildcard, with their depths from 0.
    pub(crate) fn later_literals(&self) -> impl Iterator<Item = (usize, &[u8])> {
        (self.prefix_levels()..)
            .zip(&self.tail)
            .filter_map(|(depth, level)| match level {
                TailLevel::Literal(literal) => Some((depth, &literal[..])),
                TailLevel::Single => None,
            })
    }

    /// The numbers of levels that a match can have.
    pub(crate) fn level_counts(&self) -> RangeInclusive<usize> {
        let fewest = (self.prefix_levels() + self.tail.len()).max(1);
        fewest..=if self.multi { TOPIC_LEVELS_MAX } else { fewest }
    }

    fn prefix_levels(&self) -> usize {
        match self.leading_wildcard {
            true => 0,
            false => self.prefix.split(|byte| *byte == STORED_SEPARATOR).count(),
        }
    }

    /// Whether a stored topic matches.
    pub(crate) fn matches(&self, stored_topic: &[u8]) -> bool {
        let Some(rest) = stored_topic.strip_prefix(&self.prefix[1..]) else {
            return false;
        };
        let mut levels = rest.split(|byte| *byte == STORED_SEPARATOR);
        let is_within = match self.leading_wildcard {
            true => !rest.starts_with(b"$"),
            // The last level of the prefix must end where the prefix does.
            false => levels.next().is_some_and(<[u8]>::is_empty),
        };
        let agrees = |expected: &TailLevel| match (expected, levels.next()) {
            (TailLevel::Literal(literal), Some(level)) => literal == level,
            (_, level) => level.is_some(),
        };
        is_within && self.tail.iter().all(agrees) && (self.multi || levels.next().is_none())
    }

    /// Judges `key`, which is within the bounds. With [`Next::Target`], `target` contains the target; otherwise its
    /// contents are undefined.
    pub fn judge(&self, key: &[u8], direction: Direction, target: &mut Vec<u8>) -> Judgement {
        let ascending = direction == Direction::Ascending;
        target.clear();
        if self.leading_wildcard && key.get(1) == Some(&b'$') {
            target.extend([KeyKind::Topic as u8, if ascending { b'$' + 1 } else { b'$' }]);
            return Judgement::JUMP;
        }
        // `key[..end]` has been compared; `chosen` is the length of `K₊`.
        let mut end = self.prefix.len();
        let mut chosen = None;
        for (index, level) in self.tail.iter().enumerate() {
            // Every level but the very first of the topic has a separator before it.
            let start = if index == 0 && self.leading_wildcard {
                end
            } else {
                end + 1
            };
            if start > key.len() {
                if ascending {
                    target.extend_from_slice(key);
                    put_least(&self.tail[index..], target);
                    return Judgement::JUMP;
                }
                return jump_to_choice(key, chosen, direction, Judgement::JUMP, target);
            }
            end = key[start..]
                .iter()
                .position(|byte| *byte == STORED_SEPARATOR)
                .map_or(key.len(), |at| start + at);
            let TailLevel::Literal(literal) = level else {
                chosen = Some(end);
                continue;
            };
            let order = key[start..end].cmp(literal);
            if order.is_eq() {
                continue;
            }
            if order.is_lt() != ascending {
                return jump_to_choice(key, chosen, direction, Judgement::JUMP, target);
            }
            target.extend_from_slice(&key[..start]);
            target.extend_from_slice(literal);
            if ascending {
                put_least(&self.tail[index + 1..], target);
            } else {
                self.put_greatest(index + 1, target);
            }
            return Judgement::JUMP;
        }
        if self.multi {
            return Judgement::MATCH;
        }
        if end == key.len() {
            return jump_to_choice(key, chosen, direction, Judgement::MATCH_AND_JUMP, target);
        }
        if ascending {
            return jump_to_choice(key, chosen, direction, Judgement::JUMP, target);
        }
        target.extend_from_slice(&key[..end]);
        target.push(STORED_SEPARATOR);
        Judgement::JUMP
    }

    /// Appends the rest of the tail from level `from` on as the bound just above the greatest key that can match.
    fn put_greatest(&self, from: usize, target: &mut Vec<u8>) {
        for level in &self.tail[from..] {
            let TailLevel::Literal(literal) = level else {
                target.push(STORED_SUBTREE_END);
                return;
            };
            target.push(STORED_SEPARATOR);
            target.extend_from_slice(literal);
        }
        target.push(if self.multi {
            STORED_SUBTREE_END
        } else {
            STORED_SEPARATOR
        });
    }
}

/// Appends `rest` as the least key that can match.
fn put_least(rest: &[TailLevel], target: &mut Vec<u8>) {
    for level in rest {
        target.push(STORED_SEPARATOR);
        if let TailLevel::Literal(literal) = level {
            target.extend_from_slice(literal);
        }
    }
}

/// The target at which the branch chosen for the last `+` changes; the end without one.
fn jump_to_choice(
    key: &[u8],
    chosen: Option<usize>,
    direction: Direction,
    judgement: Judgement,
    target: &mut Vec<u8>,
) -> Judgement {
    let Some(chosen) = chosen else {
        // The tail begins with `+`, so nothing was compared: the key is the prefix itself, or the filter is exact.
        return Judgement {
            next: Next::End,
            ..judgement
        };
    };
    target.extend_from_slice(&key[..chosen]);
    if direction == Direction::Ascending {
        target.push(STORED_SUBTREE_END);
    }
    judgement
}

#[cfg(test)]
#[path = "plan_test.rs"]
mod plan_test;
