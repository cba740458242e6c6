//! Searches the values that a former rule has left, a bounded part at a time.

use banyan_core::keep::FormerRule;
use banyan_core::keyspace::Selection;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::TopicName;
use banyan_runtime::blocking;

/// One search ends after this many rows, or bytes of records.
const EXAMINED_ROWS_MAX: u64 = 200_000;
const EXAMINED_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The size of the topics that one search returns, bytes. They must fit into one command.
const NAMED_BYTES_MAX: usize = 128 * 1024;
const CHUNK_ROWS: usize = 1_000;
const CHUNK_BYTES: usize = 1024 * 1024;

/// The purpose of a search.
#[derive(Debug, Clone, Copy)]
pub enum Search {
    /// Counts the values, and returns this many of them.
    Count(usize),
    /// Ends after this many values. If it ends early, it can be continued.
    Page(usize),
}

/// The result of one search.
#[derive(Debug, Default)]
pub struct Leftovers {
    /// The topics and revisions of the first values.
    pub values: Vec<(TopicName, u64)>,
    /// The number of all that it has found.
    pub count: u64,
    /// The number of those without the mark of a rule.
    pub unmarked_count: u64,
    /// Whether it has ended early.
    pub is_partial: bool,
    /// The last topic that it has examined.
    pub last: Option<TopicName>,
}

/// Searches the topics of `snapshot` that follow `after`.
///
/// # Errors
/// The store cannot be read.
pub async fn find(
    snapshot: StateSnapshot,
    former: FormerRule,
    after: Option<TopicName>,
    search: Search,
) -> Result<Leftovers, StoreError> {
    blocking::run(move || scan(&snapshot, &former, after.as_ref(), search)).await
}

fn scan(
    snapshot: &StateSnapshot,
    former: &FormerRule,
    after: Option<&TopicName>,
    search: Search,
) -> Result<Leftovers, StoreError> {
    let rules = &snapshot.definitions().keeps.rules;
    let candidates = former.candidates(rules);
    let mut found = Leftovers::default();
    if candidates.is_empty() {
        return Ok(found);
    }
    let all = Selection::Range {
        prefix: None,
        start: None,
        end: None,
    };
    let scan = match after {
        Some(after) => snapshot.resume_scan(all, Direction::Ascending, after),
        None => snapshot.scan(all, Direction::Ascending),
    };
    let mut scan = scan.among(&candidates);
    let mut examined_bytes = 0;
    let mut named_bytes = 0;
    let (Search::Count(named_max) | Search::Page(named_max)) = search;
    let is_page = matches!(search, Search::Page(_));
    while !found.is_partial {
        let mut rows = Vec::new();
        let has_more = scan.next_chunk(CHUNK_ROWS, CHUNK_BYTES, &mut rows)?;
        for (topic, record) in rows {
            let has_room = found.values.len() < named_max && named_bytes < NAMED_BYTES_MAX;
            if is_page && !has_room {
                found.is_partial = true;
                return Ok(found);
            }
            examined_bytes += record.as_bytes().len();
            // Without marks, only QoS 0 proves that a client has retained a value.
            let may_be_unmarked = record.revision() <= former.unmarked_through && record.qos() > 0;
            if (record.is_kept() || may_be_unmarked) && former.has_abandoned(rules, &topic) {
                found.count += 1;
                found.unmarked_count += u64::from(!record.is_kept());
                if has_room {
                    named_bytes += topic.len();
                    found.values.push((topic.detach(), record.revision()));
                }
            }
            found.last = Some(topic);
        }
        if !has_more {
            break;
        }
        let is_spent = scan.rows_touched() >= EXAMINED_ROWS_MAX || examined_bytes >= EXAMINED_BYTES_MAX;
        // A page needs a topic after which the next one continues.
        found.is_partial = is_spent && (!is_page || found.last.is_some());
    }
    Ok(found)
}
