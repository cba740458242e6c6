//! Refuses commands whose filters examine too many topics: every node scans them, and applies no other write meanwhile.
//!
//! The proposing node tries the scans on its own state. Apply cannot enforce the limit, because the cost of a scan may differ
//! between versions.

use banyan_api::problem::ProblemKind;
use banyan_core::command::{DeleteFilter, Operation, Step};
use banyan_core::keyspace::Selection;
use banyan_core::limits::{DELETE_FILTER_TOPICS_MAX, TRANSACTION_READ_BYTES_MAX};
use banyan_core::security::meet;
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;

use super::failure::Failure;

/// Most topics that the filters of a command may examine, besides those that it deletes.
const EXAMINED_TOPICS_MAX: usize = 50_000;

/// Topics that are held at a time.
const CHUNK_TOPICS: usize = 1_024;

/// Tries the lists and deletes by filter of a branch of a transaction.
pub(super) fn check_branch(branch: &[Step], snapshot: &StateSnapshot) -> Result<(), Failure> {
    let (mut examined, mut deleted, mut single_count) = (0, 0, 0);
    let mut by_filter = Vec::new();
    for step in branch {
        let (mut scan, limit, filter) = match step {
            Step::List(list) => (list.scan(snapshot.store().clone()), list.limit as usize, None),
            Step::Write(Operation::DeleteFilter(DeleteFilter { filter, limit, .. })) => (
                snapshot.scan(Selection::Filter(filter.clone()), Direction::Ascending),
                *limit as usize,
                Some(filter),
            ),
            other => {
                single_count += usize::from(matches!(other, Step::Write(Operation::Delete(_))));
                continue;
            }
        };
        let overlapping = by_filter
            .iter()
            .filter(|(earlier, _)| filter.is_none_or(|filter| meet(earlier, filter).is_some()));
        // Earlier steps may delete the first matches, and one further match decides `more`.
        let wanted = single_count + overlapping.map(|(_, count)| count).sum::<usize>() + limit + 1;
        let (mut found, mut rows_left, mut taken) = (0, true, 0);
        while rows_left && found < wanted {
            let mut rows = Vec::new();
            rows_left = scan.next_chunk(wanted - found, TRANSACTION_READ_BYTES_MAX, &mut rows)?;
            found += rows.len();
            taken = filter.map_or(0, |_| found.min(limit));
            let excused = (single_count + deleted + taken).min(DELETE_FILTER_TOPICS_MAX as usize);
            if examined + scan.rows_touched() as usize > EXAMINED_TOPICS_MAX + excused {
                let detail = format!(
                    "The filters examine more than {EXAMINED_TOPICS_MAX} topics. Narrow them, or send these \
                     operations outside of the transaction."
                );
                return Err(Failure::new(ProblemKind::PayloadTooLarge, detail));
            }
        }
        examined += scan.rows_touched() as usize;
        deleted += taken;
        by_filter.extend(filter.map(|filter| (filter.clone(), taken)));
    }
    Ok(())
}

/// Tries a delete that keeps the topics written after `since`. Those do not count towards its limit.
pub(crate) fn check_kept(delete: &DeleteFilter, since: u64, snapshot: &StateSnapshot) -> Result<(), Failure> {
    let mut scan = snapshot.scan(Selection::Filter(delete.filter.clone()), Direction::Ascending);
    let (mut kept, mut deleted, mut rows, mut rows_left) = (0, 0, Vec::new(), true);
    while rows_left && deleted <= delete.limit {
        rows_left = scan.next_chunk(CHUNK_TOPICS, TRANSACTION_READ_BYTES_MAX, &mut rows)?;
        for (_, record) in rows.drain(..) {
            match record.revision() > since {
                true => kept += usize::from(deleted <= delete.limit),
                false => deleted += 1,
            }
        }
        if kept > EXAMINED_TOPICS_MAX {
            let detail = format!(
                "More than {EXAMINED_TOPICS_MAX} of these topics have changed since revision {since}. Narrow the filter, \
                 or use a later revision."
            );
            return Err(Failure::new(ProblemKind::PayloadTooLarge, detail));
        }
    }
    Ok(())
}
