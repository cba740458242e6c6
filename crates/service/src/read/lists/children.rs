//! The next level below a topic, with the number of topics beneath each.
//!
//! A branch is counted up to a bound and then skipped, so the time follows the number of children, not what lies beneath them.

use banyan_api::children::BENEATH_MAX;
use banyan_budget::Reservation;
use banyan_core::keyspace::TopicRecord;
use banyan_core::topic::TopicName;

use super::{List, ListError, PAGE_BYTES_MAX, Pages, Row};

/// Fewest and most rows that are read at a time, unless one branch needs more. Each read begins with a search, and may wait for a thread.
const CHUNK_ROWS_MIN: usize = 16;
const CHUNK_ROWS_MAX: usize = 128;
/// Rows after which a page ends with the child that is being counted. Reading them takes some tenths of a second.
const PAGE_ROWS: usize = 100 * (BENEATH_MAX + 2);

/// A topic one level below another: it holds a value, or others lie beneath it, or both.
#[derive(Debug, PartialEq, Eq)]
pub struct Child {
    /// The topic. Empty for topics that begin with `/`.
    pub topic: String,
    /// The record of the topic, if it holds a value.
    pub record: Option<TopicRecord>,
    /// Number of topics beneath it, up to the requested bound.
    pub beneath: usize,
    /// Whether there are more.
    pub is_partial: bool,
    /// The first topic of the branch: the child itself if it holds a value, or else one beneath it.
    pub first: TopicName,
}

/// Children in order, and whether more follow.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Children {
    /// The children.
    pub items: Vec<Child>,
    /// Whether the list continues after them.
    pub more: bool,
}

impl Child {
    fn new((topic, record): Row, levels: u16) -> Self {
        let name = branch(&topic, levels).to_owned();
        let is_itself = topic.as_str() == name;
        Self {
            topic: name,
            beneath: usize::from(!is_itself),
            record: is_itself.then_some(record),
            is_partial: false,
            first: topic,
        }
    }

    fn count(&mut self, beneath_max: usize) {
        if self.beneath == beneath_max {
            self.is_partial = true;
        } else {
            self.beneath += 1;
        }
    }
}

/// The first `levels` levels of `topic`.
pub(crate) fn branch(topic: &TopicName, levels: u16) -> &str {
    let text = topic.as_str();
    let mut separators = text.match_indices('/').map(|(at, _)| at);
    let end = separators.nth(usize::from(levels).saturating_sub(1));
    end.and_then(|end| text.get(..end)).unwrap_or(text)
}

/// Number of levels of the children of `parent`; without one, those of the tree's root.
fn levels_below(parent: Option<&str>) -> u16 {
    let levels = parent.map_or(0, |parent| parent.split('/').count());
    u16::try_from(levels + 1).unwrap_or(u16::MAX)
}

impl List {
    /// Returns the next children of `parent`, at most `children_max`, for an ascending list of the topics beneath it.
    ///
    /// # Errors
    /// See [`ListError`].
    pub async fn next_children(
        &mut self,
        parent: Option<&str>,
        children_max: usize,
        beneath_max: usize,
        permit: &mut Reservation,
    ) -> Result<Children, ListError> {
        let levels = levels_below(parent);
        let mut items: Vec<Child> = Vec::new();
        // A child that has more beneath it is skipped after these.
        let branch_rows = beneath_max + 2;
        if let Pages::Local(pages) = &self.pages {
            pages.limit_branches(levels, branch_rows);
        }
        let chunk_rows = children_max.clamp(CHUNK_ROWS_MIN, CHUNK_ROWS_MAX).max(branch_rows);
        let mut rows = 0;
        let mut bytes = 0;
        loop {
            let permit = items.is_empty().then_some(&mut *permit);
            let page = self.next(chunk_rows, PAGE_BYTES_MAX, permit).await?;
            rows += page.rows.len();
            for row in page.rows {
                if parent == Some(row.0.as_str()) {
                    continue;
                }
                let known = items.last_mut();
                if let Some(child) = known.filter(|child| child.topic == branch(&row.0, levels)) {
                    child.count(beneath_max);
                    continue;
                }
                if items.len() == children_max || rows > PAGE_ROWS || bytes >= PAGE_BYTES_MAX {
                    return Ok(Children { items, more: true });
                }
                let child = Child::new(row, levels);
                bytes += child.record.as_ref().map_or(0, |record| record.as_bytes().len());
                items.push(child);
            }
            if !page.more {
                return Ok(Children { items, more: false });
            }
            // The scan has used up the work of a page, so the page ends before the next child.
            if self.is_cut_short() && !items.is_empty() {
                rows += PAGE_ROWS;
            }
            if let Some(child) = items.last().filter(|child| child.is_partial) {
                self.pages.skip_branch(&child.first, levels);
            }
        }
    }

    /// Returns a cursor after `last`, a child of `parent`, and keeps the snapshot for it.
    #[must_use]
    pub fn cursor_after_child(&self, last: &Child, parent: Option<&str>) -> String {
        self.cursor(&last.first, levels_below(parent))
    }
}
