//! Refuses transactions whose filters examine too many topics: every node scans them, and applies no other write meanwhile.
//!
//! The proposing node tries the scans on its own state. Apply cannot enforce the limit, because the cost of a scan may differ
//! between versions.

use banyan_api::problem::ProblemKind;
use banyan_core::command::{Operation, Step};
use banyan_core::keyspace::Selection;
use banyan_core::limits::{DELETE_FILTER_TOPICS_MAX, TRANSACTION_READ_BYTES_MAX};
use banyan_core::state::StateView;
use banyan_core::store::Direction;

use crate::request::failure::Failure;

/// Most topics that the filters of a branch may examine, besides those that it deletes.
const EXAMINED_TOPICS_MAX: usize = 50_000;

/// Tries the lists and deletes by filter of a branch.
pub(super) fn check(branch: &[Step], view: &StateView) -> Result<(), Failure> {
    let (mut examined, mut deleted) = (0, 0);
    for step in branch {
        let (mut scan, limit) = match step {
            Step::List(list) => (list.scan(view.read_view().clone()), list.limit),
            Step::Write(Operation::DeleteFilter(delete)) => (
                view.scan(Selection::Filter(delete.filter.clone()), Direction::Ascending),
                delete.limit,
            ),
            other => {
                deleted += usize::from(matches!(other, Step::Write(Operation::Delete(_))));
                continue;
            }
        };
        // Earlier steps may delete the first matches, and one further match decides `more`.
        let (mut wanted, mut rows_left) = (deleted + limit as usize + 1, true);
        while rows_left && wanted > 0 {
            let mut rows = Vec::new();
            rows_left = scan.next_chunk(wanted, TRANSACTION_READ_BYTES_MAX, &mut rows)?;
            wanted -= rows.len();
            if !step.is_read() {
                deleted = (deleted + rows.len()).min(DELETE_FILTER_TOPICS_MAX as usize);
            }
            if examined + scan.rows_touched() as usize > EXAMINED_TOPICS_MAX + deleted {
                let detail = format!(
                    "The filters examine more than {EXAMINED_TOPICS_MAX} topics. Narrow them, or send these \
                     operations outside of the transaction."
                );
                return Err(Failure::new(ProblemKind::PayloadTooLarge, detail));
            }
        }
        examined += scan.rows_touched() as usize;
    }
    Ok(())
}
