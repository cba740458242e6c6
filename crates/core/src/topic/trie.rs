//! A set of topic filters, searched for those that match a topic.

use super::filter::is_separator;
use super::level_map::LevelMap;
use super::{TopicFilter, TopicName};
use crate::small_map::SmallMap;

/// Topic filters as a tree of levels, each with its subscribers (`K`) and their data (`T`).
///
/// Matching follows at most two branches per level, the level's own and `+`, so its cost depends only on filters that
/// match or share a prefix with the topic.
#[derive(Debug, Clone)]
pub struct FilterTrie<K: Ord + Clone, T> {
    root: Branch<K, T>,
    len: usize,
}

/// The subtree below one sequence of filter levels.
#[derive(Debug, Clone)]
struct Branch<K, T> {
    literals: LevelMap<Branch<K, T>>,
    /// Filters that end here.
    here: SmallMap<K, T>,
    /// `None` while there are none, as in the branches of most devices.
    wildcards: Option<Box<Wildcards<K, T>>>,
}

/// The filters that continue a branch with a wildcard.
#[derive(Debug, Clone)]
struct Wildcards<K, T> {
    /// With `+`.
    single: Branch<K, T>,
    /// With `#`.
    multi: SmallMap<K, T>,
}

impl<K, T> Branch<K, T> {
    fn new() -> Self {
        Self {
            literals: LevelMap::default(),
            here: SmallMap::default(),
            wildcards: None,
        }
    }

    fn wildcards_or_insert(&mut self) -> &mut Wildcards<K, T> {
        self.wildcards.get_or_insert_with(|| {
            Box::new(Wildcards {
                single: Self::new(),
                multi: SmallMap::default(),
            })
        })
    }

    fn is_empty(&self) -> bool {
        self.literals.is_empty() && self.here.is_empty() && self.wildcards.is_none()
    }
}

impl<K: Ord + Clone, T> FilterTrie<K, T> {
    /// An empty trie.
    pub fn new() -> Self {
        Self {
            root: Branch::new(),
            len: 0,
        }
    }

    /// Subscribes `key` to `filter`; replaces and returns its previous data for the identical filter [MQTT-3.8.4-3].
    pub fn insert(&mut self, filter: &TopicFilter, key: K, value: T) -> Option<T> {
        let mut branch = &mut self.root;
        let mut multi = false;
        for level in levels(filter) {
            match level {
                b"+" => branch = &mut branch.wildcards_or_insert().single,
                b"#" => multi = true,
                text => branch = branch.literals.get_or_insert_with(text, Branch::new),
            }
        }
        let subscribers = match multi {
            true => &mut branch.wildcards_or_insert().multi,
            false => &mut branch.here,
        };
        let replaced = subscribers.insert(key, value);
        self.len += usize::from(replaced.is_none());
        replaced
    }

    /// Removes the subscription of `key` to the identical filter [MQTT-3.10.4-1], and returns its data.
    pub fn remove(&mut self, filter: &TopicFilter, key: &K) -> Option<T> {
        let removed = remove_below(&mut self.root, &mut levels(filter), key);
        self.len -= usize::from(removed.is_some());
        removed
    }

    /// Calls `visit` for every subscription whose filter matches `topic`: several times for one key with overlapping
    /// filters. The order is deterministic but has no meaning.
    pub fn for_each_match(&self, topic: &TopicName, visit: &mut dyn FnMut(&K, &T)) {
        let mut visit_all = |key: &K, value: &T| {
            visit(key, value);
            false
        };
        any_below(&self.root, Some(topic.as_bytes()), topic.is_reserved(), &mut visit_all);
    }

    /// Whether `accept` returns true for a subscription whose filter matches `topic`. The first such result ends the
    /// search.
    pub fn any_match(&self, topic: &TopicName, accept: &mut dyn FnMut(&K, &T) -> bool) -> bool {
        any_below(&self.root, Some(topic.as_bytes()), topic.is_reserved(), accept)
    }

    /// Whether `accept` returns true for a subscription that matches every topic that `filter` matches. The first such
    /// result ends the search. `+/#` counts as narrower than `#`, although both match the same topics.
    pub fn any_covering(&self, filter: &TopicFilter, accept: &mut dyn FnMut(&K, &T) -> bool) -> bool {
        let levels: Vec<_> = levels(filter).collect();
        any_covering_below(&self.root, &levels, filter.is_reserved(), accept)
    }

    /// The data of `key` for the identical filter.
    pub fn get(&self, filter: &TopicFilter, key: &K) -> Option<&T> {
        let mut branch = &self.root;
        for level in levels(filter) {
            branch = match level {
                b"#" => return branch.wildcards.as_ref()?.multi.get(key),
                b"+" => &branch.wildcards.as_ref()?.single,
                text => branch.literals.get(text)?,
            };
        }
        branch.here.get(key)
    }

    /// As [`get`](Self::get), to change it.
    pub fn get_mut(&mut self, filter: &TopicFilter, key: &K) -> Option<&mut T> {
        let mut branch = &mut self.root;
        for level in levels(filter) {
            branch = match level {
                b"#" => return branch.wildcards.as_mut()?.multi.get_mut(key),
                b"+" => &mut branch.wildcards.as_mut()?.single,
                text => branch.literals.get_mut(text)?,
            };
        }
        branch.here.get_mut(key)
    }

    /// Whether there is no subscription.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The number of subscriptions.
    pub fn len(&self) -> usize {
        self.len
    }
}

impl<K: Ord + Clone, T> Default for FilterTrie<K, T> {
    fn default() -> Self {
        Self::new()
    }
}

/// As [`TopicFilter::levels`], without checking the text for UTF-8 again.
fn levels(filter: &TopicFilter) -> impl Iterator<Item = &[u8]> {
    filter.as_bytes().split(is_separator)
}

/// Removes a subscription, and prunes empty branches. The recursion depth is the number of filter levels, which is
/// bounded.
fn remove_below<K: Ord, T>(branch: &mut Branch<K, T>, levels: &mut dyn Iterator<Item = &[u8]>, key: &K) -> Option<T> {
    match levels.next() {
        None => branch.here.remove(key),
        Some(wildcard @ (b"#" | b"+")) => {
            let Wildcards { single, multi } = branch.wildcards.as_deref_mut()?;
            let removed = match wildcard {
                b"#" => multi.remove(key),
                _ => remove_below(single, levels, key),
            };
            if single.is_empty() && multi.is_empty() {
                branch.wildcards = None;
            }
            removed
        }
        Some(text) => {
            let next = branch.literals.get_mut(text)?;
            let removed = remove_below(next, levels, key);
            if next.is_empty() {
                branch.literals.remove(text);
            }
            removed
        }
    }
}

/// Whether `accept` returns true for a matching subscription below `branch`.
///
/// `rest` is the part of the topic below `branch`; `None` if the topic ends here. `reserved` is set only at the root,
/// for a topic that no leading wildcard matches [MQTT-4.7.2-1]. The recursion depth is the number of topic levels,
/// which is bounded.
fn any_below<K, T>(
    branch: &Branch<K, T>,
    rest: Option<&[u8]>,
    reserved: bool,
    accept: &mut dyn FnMut(&K, &T) -> bool,
) -> bool {
    let wildcards = branch.wildcards.as_deref().filter(|_| !reserved);
    // `a/#` matches `a` itself and everything below (§4.7.1.2).
    if wildcards.is_some_and(|wildcards| wildcards.multi.any(&mut *accept)) {
        return true;
    }
    let Some(rest) = rest else {
        return branch.here.any(&mut *accept);
    };
    let (level, below) = match rest.iter().position(is_separator) {
        Some(at) => (&rest[..at], Some(&rest[at + 1..])),
        None => (rest, None),
    };
    if let Some(next) = branch.literals.get(level)
        && any_below(next, below, false, accept)
    {
        return true;
    }
    wildcards.is_some_and(|wildcards| any_below(&wildcards.single, below, false, accept))
}

/// Whether `accept` returns true for a subscription below `branch` that covers `levels`, the rest of a filter. `reserved`
/// is as in [`any_below`].
fn any_covering_below<K, T>(
    branch: &Branch<K, T>,
    levels: &[&[u8]],
    reserved: bool,
    accept: &mut dyn FnMut(&K, &T) -> bool,
) -> bool {
    let wildcards = branch.wildcards.as_deref().filter(|_| !reserved);
    if wildcards.is_some_and(|wildcards| wildcards.multi.any(&mut *accept)) {
        return true;
    }
    let [level, rest @ ..] = levels else {
        return branch.here.any(&mut *accept);
    };
    if *level == b"#" {
        return false;
    }
    if let Some(next) = branch.literals.get(level)
        && any_covering_below(next, rest, false, accept)
    {
        return true;
    }
    wildcards.is_some_and(|wildcards| any_covering_below(&wildcards.single, rest, false, accept))
}

#[cfg(test)]
#[path = "trie_test.rs"]
mod trie_test;
