//! Finds the history of a topic, in a time that does not depend on the number of histories.

use std::sync::OnceLock;

use crate::keyspace::history::History;
use crate::topic::{FilterTrie, TopicName};

/// Up to this many histories, it is faster to compare a topic with each.
const COMPARED_MAX: usize = 4;

/// The filters of a list of histories, indexed by the first search. It must be replaced when the list gains or loses an item.
#[derive(Default)]
pub(super) struct FilterIndex(OnceLock<FilterTrie<usize, ()>>);

impl FilterIndex {
    /// The index in `list` of the history that covers `topic`.
    #[inline]
    pub(super) fn find<T>(&self, list: &[T], history_of: impl Fn(&T) -> &History, topic: &TopicName) -> Option<usize> {
        match list.len() <= COMPARED_MAX {
            true => list.iter().position(|item| covers(history_of(item), topic)),
            false => self.search(list, history_of, topic),
        }
    }

    #[inline(never)]
    fn search<T>(&self, list: &[T], history_of: impl Fn(&T) -> &History, topic: &TopicName) -> Option<usize> {
        let filters = self.0.get_or_init(|| {
            let mut filters = FilterTrie::new();
            for (at, item) in list.iter().enumerate() {
                filters.insert(&history_of(item).definition.filter, at, ());
            }
            filters
        });
        let mut found = None;
        filters.any_match(topic, &mut |at, ()| {
            found = covers(history_of(&list[*at]), topic).then_some(*at);
            found.is_some()
        });
        found
    }
}

fn covers(history: &History, topic: &TopicName) -> bool {
    !history.is_deleted && history.definition.covers(topic)
}
