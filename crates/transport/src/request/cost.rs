//! Searches the filters of a transaction before it is proposed, and refuses it if they examine too many topics.
//!
//! The command contains what was found, so apply searches only if other writes have deleted those topics meanwhile.

use std::collections::BTreeSet;

use banyan_api::problem::ProblemKind;
use banyan_core::command::{DeleteFilter, Found, Operation, Step};
use banyan_core::keyspace::Scan;
use banyan_core::limits::{DELETE_WORK_MAX, FOUND_BYTES_MAX, TRANSACTION_DELETE_WORK_MAX, TRANSACTION_READ_BYTES_MAX};
use banyan_core::security::meet;
use banyan_core::state::{Search, StateSnapshot};

use super::failure::Failure;

/// Most topics that the filters of a command may examine, besides those that it deletes.
pub(crate) const EXAMINED_TOPICS_MAX: usize = 50_000;
/// Most bytes of values that a transaction deletes by filter. Apply may have to read them all, while other writes wait.
const DELETED_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The remedy for a transaction that deletes too much by filter.
pub(super) const PARTIAL_ADVICE: &str =
    r#"Add "partial":true to a delete by filter, and repeat the transaction while its result has "more":true."#;
/// Topics that are read at a time.
const CHUNK_TOPICS: usize = 1_024;

/// Searches the topics of the lists and deletes by filter of a branch. Lowers the limits of the deletes at the indexes `partial`, so
/// that the branch deletes no more by filter than one request may.
pub(super) fn search_branch(branch: &mut [Step], partial: &[usize], snapshot: &StateSnapshot) -> Result<(), Failure> {
    match search_with(branch, partial, snapshot, Search::scan) {
        // A few filters examine fewer topics without the index, such as those that skip a subtree of long names.
        Err(failure) if failure.0.kind() == Some(ProblemKind::PayloadTooLarge) => {
            search_with(branch, partial, snapshot, Search::scan_by_range)
        }
        searched => searched,
    }
}

fn search_with(
    branch: &mut [Step],
    partial: &[usize],
    snapshot: &StateSnapshot,
    open: fn(&Search, &StateSnapshot) -> Scan,
) -> Result<(), Failure> {
    let (mut examined, mut deleted, mut single_count) = (0, BTreeSet::new(), 0);
    let (mut name_work, mut value_bytes) = (0, 0);
    let (mut by_filter, mut room) = (Vec::new(), FOUND_BYTES_MAX / 2);
    for (index, step) in branch.iter_mut().enumerate() {
        let (search, limit, filter, found) = match step {
            Step::List(list) => (Search::of_list(list), &mut list.limit, None, &mut list.found),
            Step::Write(Operation::DeleteFilter(DeleteFilter {
                filter, limit, found, ..
            })) => (Search::ascending(filter, None), limit, Some(&*filter), found),
            other => {
                single_count += usize::from(matches!(other, Step::Write(Operation::Delete(_))));
                continue;
            }
        };
        let overlapping = by_filter
            .iter()
            .filter(|(earlier, _)| filter.is_none_or(|filter| meet(earlier, filter).is_some()));
        // Earlier steps may delete the first matches, and one further match decides `more`.
        let spare = single_count + overlapping.map(|(_, count)| count).sum::<usize>() + 1;
        let (mut scan, mut topics, mut rows_left, mut taken) = (open(&search, snapshot), Vec::new(), true, 0);
        while rows_left && topics.len() < spare + *limit as usize {
            let mut rows = Vec::new();
            rows_left = scan.next_chunk(
                (spare + *limit as usize - topics.len()).min(CHUNK_TOPICS),
                TRANSACTION_READ_BYTES_MAX,
                &mut rows,
            )?;
            for (topic, record) in rows {
                if filter.is_some() && taken < *limit as usize && !deleted.contains(&topic) {
                    if name_work + value_bytes >= DELETE_WORK_MAX && partial.contains(&index) {
                        *limit = taken as u32;
                    } else {
                        check_deleted(name_work, value_bytes)?;
                        deleted.insert(topic.clone());
                        name_work += DeleteFilter::work_of_name(&topic);
                        value_bytes += record.as_bytes().len();
                        taken += 1;
                    }
                }
                topics.push(topic);
            }
            if examined + scan.rows_touched() as usize > EXAMINED_TOPICS_MAX + single_count + deleted.len() {
                let detail = format!(
                    "The filters examine more than {EXAMINED_TOPICS_MAX} topics. Narrow them, or send these \
                     operations outside of the transaction."
                );
                return Err(Failure::new(ProblemKind::PayloadTooLarge, detail));
            }
        }
        examined += scan.rows_touched() as usize;
        by_filter.extend(filter.map(|filter| (filter.clone(), taken)));
        room = found
            .insert(Box::new(Found {
                revision: snapshot.revision,
                topics,
                is_complete: !rows_left,
            }))
            .fit_into(room);
    }
    Ok(())
}

/// Refuses a transaction that has deleted this much by filter, and would delete a further topic.
fn check_deleted(name_work: usize, value_bytes: usize) -> Result<(), Failure> {
    let bound = if name_work >= TRANSACTION_DELETE_WORK_MAX {
        format!("{TRANSACTION_DELETE_WORK_MAX} bytes for its names, which is about 60,000 short ones")
    } else if value_bytes >= DELETED_BYTES_MAX {
        format!("{DELETED_BYTES_MAX} bytes of values")
    } else {
        return Ok(());
    };
    let detail = format!("A transaction deletes by filter at most {bound}. Nothing was written. {PARTIAL_ADVICE}");
    Err(Failure::new(ProblemKind::PayloadTooLarge, detail))
}

/// The refusal of a delete that would keep too many topics, because they were written after `since`.
pub(crate) fn too_many_kept(since: u64) -> Failure {
    let detail = format!(
        "More than {EXAMINED_TOPICS_MAX} of these topics have changed since revision {since}. Narrow the filter, or use a \
         later revision."
    );
    Failure::new(ProblemKind::PayloadTooLarge, detail)
}
