//! The topics at which objects begin.

use banyan_core::keyspace::Selection;
use banyan_core::limits::TOPIC_BYTES_MAX;
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};

use crate::read::lists::{Cursor, Listing, branch};

/// The roots of objects.
#[derive(Debug, Clone)]
pub struct Roots {
    pub(crate) levels: u16,
    pub(crate) subtrees: TopicFilter,
}

impl Roots {
    /// The topics that match `filter`; `None` if it has a `#`, so that they would contain each other, or no room for one.
    #[must_use]
    pub fn of(filter: TopicFilter) -> Option<Self> {
        let has_room = filter.as_str().len() + "/#".len() <= TOPIC_BYTES_MAX;
        (has_room && !filter.as_str().ends_with('#')).then(|| Self {
            levels: filter.levels().count() as u16,
            // The deepest topics have nothing below them.
            subtrees: TopicFilter::parse(&format!("{filter}/#")).unwrap_or(filter),
        })
    }

    /// The list of all topics of the objects.
    #[must_use]
    pub fn listing(&self) -> Listing {
        Listing {
            selection: Selection::Filter(self.subtrees.clone()),
            direction: Direction::Ascending,
            values: true,
        }
    }

    /// The filter of the roots.
    pub(crate) fn filter(&self) -> &str {
        let subtrees = self.subtrees.as_str();
        subtrees.strip_suffix("/#").unwrap_or(subtrees)
    }

    /// The root of the object that `topic`, a topic of the list, belongs to.
    pub(crate) fn root_of<'a>(&self, topic: &'a TopicName) -> &'a str {
        branch(topic, self.levels)
    }

    /// Whether `cursor` is that of a page of these objects.
    #[must_use]
    pub fn have(&self, cursor: &Cursor) -> bool {
        *cursor.listing() == self.listing() && cursor.is_after_branch(self.levels)
    }
}
