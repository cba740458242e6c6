//! Short commands that cause much work are spread over entries.

use std::assert_matches;

use super::*;
use crate::state::former;
use crate::state::former::BOUNDS_WORK;

const MIB: usize = 1024 * 1024;

fn name(number: usize) -> String {
    format!("large/{number:02}")
}

/// A history, and 40 values of 1 MiB that expire after a minute.
fn with_large_values(level: FeatureLevel) -> Harness {
    let mut node = Harness::at(level);
    node.verifies = false;
    keep_history(&mut node);
    let value = Put {
        expiry_s: Some(60),
        ..put("large", &"v".repeat(MIB))
    };
    for number in 0..40 {
        node.batch(&[Put {
            topic: topic(&name(number)),
            ..value.clone()
        }
        .into()]);
    }
    node
}

fn overwrites(count: usize) -> Vec<Operation> {
    (0..count).map(|number| put(&name(number), "small").into()).collect()
}

fn batch_of(node_id: u64, sequence: u64, operations: &[Operation]) -> Item {
    Item::Batch(batch(
        BatchId {
            node_id,
            incarnation: 1,
            sequence,
        },
        u64::MAX,
        operations,
    ))
}

#[test]
fn an_interrupted_batch_continues_in_order_and_once_also_after_a_restart() {
    let mut node = with_large_values(BOUNDS_WORK);
    node.items(&[1, 2].map(|node_id| Item::OpenOrigin { node_id, nonce: 1 }));
    let (costly, later) = (
        batch_of(1, 1, &overwrites(20)),
        batch_of(1, 2, &[put(&name(20), "later").into()]),
    );
    let (mut changed, mut left) = (Vec::new(), Vec::new());
    for sequence in 1..=4 {
        let applied = node.items(&[costly.clone(), later.clone(), batch_of(2, sequence, &[event("other")])]);
        let (other, own) = applied.changes.split_last().unwrap();
        assert_eq!(other.topic, topic("other"), "another node does not wait");
        changed.extend(own.iter().map(|change| change.topic.to_string()));
        if let Disposition::Interrupted { outcomes, left_count } = &applied.batches[0].disposition {
            left.push((outcomes.len(), *left_count));
        }
        node.checkpoint();
        node.state = open(&node.store);
        assert_eq!(node.state.snapshot().full_digest(), Ok(node.state.digest()));
    }
    assert_eq!(left, [(8, 12), (8, 4)]);
    assert_eq!(changed, Vec::from_iter((0..=20).map(name)));
}

#[test]
fn a_delete_by_filter_ends_at_its_work_with_more() {
    let mut node = with_large_values(BOUNDS_WORK);
    for expected in [(12, true), (12, true), (12, true), (4, false)] {
        let outcome = node.batch(&[delete_filter("#", 100)]).0.remove(0);
        assert_matches!(outcome, Outcome::DeletedMany { count, more, .. } if (count, more) == expected);
    }
}

#[test]
fn a_searched_delete_is_whole_if_it_fits_and_otherwise_a_small_part() {
    let mut node = with_large_values(BOUNDS_WORK);
    let since = node.state.revision();
    node.batch(&[put(&name(15), "kept").into()]);
    for (limit, expected, found_count) in [
        (12, (12, 0, true), 13),
        (13, (3, 1, true), 5),
        (12, (12, 1, true), 14),
        (100, (12, 1, false), 13),
    ] {
        let Operation::DeleteFilter(mut delete) = delete_filter("#", limit) else {
            unreachable!()
        };
        delete.unchanged_since = Some(since);
        let delete = node.state.snapshot().search_delete(delete, 1).unwrap().unwrap();
        assert_eq!(delete.found.as_ref().unwrap().topics.len(), found_count);
        let outcome = node.batch(&[delete.into()]).0.remove(0);
        assert_matches!(outcome, Outcome::DeletedMany { count, kept, more, .. } if (count, kept, more) == expected);
    }
}

#[test]
fn expiry_ends_at_its_work() {
    let mut node = with_large_values(BOUNDS_WORK);
    node.now_us += 60_000_000;
    let counts = [(); 6].map(|()| node.items(&[Item::Expire { limit: 1_000 }]).changes.len());
    assert_eq!(counts, [8, 8, 8, 8, 8, 0]);
}

#[test]
fn a_transaction_that_would_copy_too_much_changes_nothing() {
    let mut node = with_large_values(BOUNDS_WORK);
    let mut run = |count| node.batch(&[transaction(overwrites(count).into_iter().map(Step::Write))]);
    let (outcomes, applied) = run(33);
    assert_eq!((outcomes, applied.changes), (vec![Outcome::TooCostly], Vec::new()));
    assert_eq!(run(32).1.changes.len(), 32);
}

#[test]
fn a_lower_level_applies_everything_at_once_as_its_version_does() {
    for operations in [
        overwrites(40),
        vec![delete_filter("#", 100)],
        vec![transaction(overwrites(40).into_iter().map(Step::Write))],
    ] {
        assert_eq!(
            with_large_values(former::level(4)).batch(&operations).1.changes.len(),
            40
        );
    }
}

#[test]
fn a_transaction_that_would_delete_too_many_names_changes_nothing() {
    let mut node = Harness::at(former::DELETES_WHOLE);
    node.verifies = false;
    let long = |number: usize| format!("long/{number:05}/{}", format!("{:x<30}/", "").repeat(28));
    let fitting =
        crate::limits::TRANSACTION_DELETE_WORK_MAX / crate::command::DeleteFilter::work_of_name(&topic(&long(0)));
    for numbers in Vec::from_iter(0..=fitting).chunks(100) {
        node.batch(&Vec::from_iter(
            numbers.iter().map(|number| put(&long(*number), "1").into()),
        ));
    }
    // The second delete begins where the first one ends.
    let mut run = |rest: usize| {
        node.batch(&[transaction(
            [fitting / 2, rest].map(|limit| Step::Write(delete_filter("long/#", limit as u32))),
        )])
    };
    let (outcomes, applied) = run(fitting);
    assert_eq!((outcomes, applied.changes), (vec![Outcome::TooCostly], Vec::new()));
    assert_eq!(run(fitting - fitting / 2).1.changes.len(), fitting);
}
