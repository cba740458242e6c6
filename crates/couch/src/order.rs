//! Lists the documents of a subtree in the order of their ids, which is that of their UTF-8.
//!
//! The store has another order: `/` sorts first there, and escapes sort by their spelling. But topics with a common start have ids with a
//! common start. So a queue, ordered by id, holds both ids and unread groups of topics; the group at its head is read if it is small, and
//! otherwise split. A page costs its rows and one split for each level of the groups above them.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::{Bound, RangeBounds};

use banyan_core::keyspace::topic::STORED_SEPARATOR;
use banyan_core::store::Direction;

use crate::id;

/// A group with more topics is split.
const GROUP_TOPICS_MAX: usize = 128;
/// Greater than every byte of UTF-8.
const ABOVE_TEXT: u8 = 0xFF;

/// The documents of a subtree. A *key* is the stored form of the levels of a topic beneath it.
pub trait Keys {
    /// Why they cannot be read.
    type Error;

    /// The first `count` keys in `direction` with `lower <= key < upper`.
    ///
    /// # Errors
    /// They cannot be read.
    fn read(&self, lower: &[u8], upper: &[u8], direction: Direction, count: usize)
    -> Result<Vec<Vec<u8>>, Self::Error>;
}

/// A position in a range of ids.
pub struct IdOrder {
    bounds: (Bound<String>, Bound<String>),
    direction: Direction,
    /// The rank of an id is its text; that of a group comes no later than any of its ids.
    queue: BTreeSet<(Vec<u8>, Entry)>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    Id(String),
    /// The keys that begin with these bytes.
    Group(Vec<u8>),
}

impl IdOrder {
    /// Begins at `start`. There are no ids if `end` comes before it in `direction`.
    #[must_use]
    pub fn new(start: Bound<String>, end: Bound<String>, direction: Direction) -> Self {
        let bounds = match direction {
            Direction::Ascending => (start, end),
            Direction::Descending => (end, start),
        };
        let queue = [(Vec::new(), Entry::Group(Vec::new()))].into();
        Self {
            bounds,
            direction,
            queue,
        }
    }

    /// Reads one group, a few hundred keys at most. Returns the next ids, possibly none; `None` at the end.
    ///
    /// # Errors
    /// Those of `keys`.
    pub fn step<K: Keys>(&mut self, keys: &K) -> Result<Option<Vec<String>>, K::Error> {
        let mut ids = None::<Vec<_>>;
        while let Some((_, entry)) = match self.direction {
            Direction::Ascending => self.queue.pop_first(),
            Direction::Descending => self.queue.pop_last(),
        } {
            let ids = ids.get_or_insert_default();
            match entry {
                Entry::Id(id) => ids.push(id),
                Entry::Group(start) => {
                    self.expand(&start, keys)?;
                    break;
                }
            }
        }
        Ok(ids)
    }

    fn expand<K: Keys>(&mut self, start: &[u8], keys: &K) -> Result<(), K::Error> {
        let upper = followed_by(start, ABOVE_TEXT);
        let lowest = keys.read(start, &upper, Direction::Ascending, GROUP_TOPICS_MAX + 1)?;
        if lowest.len() <= GROUP_TOPICS_MAX {
            lowest.iter().for_each(|key| self.add_id(key));
            return Ok(());
        }
        let last = keys
            .read(start, &upper, Direction::Descending, 1)?
            .pop()
            .unwrap_or_default();
        let mut next = lowest.into_iter().next();
        let pairs = next.iter().flatten().zip(&last);
        let common_bytes = pairs.take_while(|(one, other)| one == other).count();
        while let Some(key) = next {
            let lower = if let Some(part) = key.get(..=common_bytes) {
                self.add_group(part);
                followed_by(part, ABOVE_TEXT)
            } else {
                self.add_id(&key);
                followed_by(&key, 0)
            };
            next = keys.read(&lower, &upper, Direction::Ascending, 1)?.pop();
        }
        Ok(())
    }

    fn add_id(&mut self, key: &[u8]) {
        let id = id::id_of_levels(&String::from_utf8_lossy(&levels_of(key)));
        if !id.is_empty() && self.bounds.contains(&id) {
            self.queue.insert((id.clone().into_bytes(), Entry::Id(id)));
        }
    }

    fn add_group(&mut self, start: &[u8]) {
        let lowest = id::common_start(&levels_of(start));
        let highest = followed_by(&lowest, ABOVE_TEXT);
        let is_beyond = |bound: &Bound<String>, rank: &[u8], side| match bound {
            Bound::Included(id) | Bound::Excluded(id) => rank.cmp(id.as_bytes()) == side,
            Bound::Unbounded => false,
        };
        if is_beyond(&self.bounds.0, &highest, Ordering::Less) || is_beyond(&self.bounds.1, &lowest, Ordering::Greater)
        {
            return;
        }
        let rank = match self.direction {
            Direction::Ascending => lowest,
            Direction::Descending => highest,
        };
        self.queue.insert((rank, Entry::Group(start.to_vec())));
    }
}

fn levels_of(key: &[u8]) -> Vec<u8> {
    let restore = |&byte| if byte == STORED_SEPARATOR { b'/' } else { byte };
    key.iter().map(restore).collect()
}

fn followed_by(bytes: &[u8], last: u8) -> Vec<u8> {
    [bytes, &[last]].concat()
}
