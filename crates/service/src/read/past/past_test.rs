use std::assert_matches;

use banyan_api::past::{PastPage, RevertAnswer};
use banyan_core::control::ControlNames;
use banyan_core::state::HistoryError;
use banyan_core::store::Direction;
use banyan_document::Path;
use banyan_security::Access;

use super::*;
use crate::testing::{SECOND_US, Tree};

fn everything() -> Selection {
    Selection {
        first_horizon: None,
        filter: "a/#".parse().unwrap(),
        times: 0..u64::MAX,
        since: 0,
        until: u64::MAX,
        steps: None,
        step_offset_us: 0,
        condition: None,
        direction: Direction::Ascending,
    }
}

fn pages(tree: &mut Tree, selection: Selection, rows_max: usize) -> Vec<PastPage> {
    let readable = Access::free().readable(Some(&selection.filter));
    let values = Values {
        past: tree.snapshot().past(readable.filters()).unwrap(),
        selection,
        readable,
        shown: Shown::brief(),
    };
    let read = |place| values.page(place, rows_max, usize::MAX).unwrap();
    let all = std::iter::successors(Some(read(None)), |(_, next)| next.is_some().then(|| read(next.clone())));
    all.map(|(page, _)| page).collect()
}

fn revisions(pages: &[PastPage]) -> Vec<u64> {
    pages
        .iter()
        .flat_map(|page| &page.items)
        .map(|item| item.record.revision)
        .collect()
}

#[test]
fn pages_of_any_size_have_each_version_once() {
    let mut tree = Tree::new();
    let [one, two, three, four] = ["a/1", "a/2", "a/1", "a/2"].map(|topic| tree.put(topic, "1"));
    tree.delete("a/1");
    let mut expected = [one, three, four + 1, two, four];
    for direction in [Direction::Ascending, Direction::Descending] {
        for rows_max in 1..=5 {
            let pages = pages(
                &mut tree,
                Selection {
                    direction,
                    ..everything()
                },
                rows_max,
            );
            assert_eq!(revisions(&pages), expected, "{direction:?} by {rows_max}");
            assert_eq!(pages[0].items.len(), rows_max);
        }
        expected.reverse();
    }
}

#[test]
fn a_range_begins_with_the_value_that_held_then() {
    let mut tree = Tree::new();
    let written = [10, 20, 30, 40].map(|time_s| {
        tree.now_s = time_s;
        tree.put("a/1", "1")
    });
    let times = 25 * SECOND_US..40 * SECOND_US;
    assert_eq!(
        revisions(&pages(&mut tree, Selection { times, ..everything() }, 9)),
        written[1..3]
    );
}

#[test]
fn steps_begin_at_their_offset_and_are_not_split_between_pages() {
    let mut tree = Tree::new();
    tree.now_s = 10;
    for payload in ["3", "-1", "2", "text", "5"] {
        tree.put("a/1", payload);
    }
    let selection = Selection {
        steps: Some((10 * SECOND_US, Path::parse("$").unwrap())),
        step_offset_us: 3 * SECOND_US,
        ..everything()
    };
    let steps = pages(&mut tree, selection, 1)
        .into_iter()
        .flat_map(|page| page.steps.unwrap());
    let steps = steps.map(|step| {
        (
            step.at / SECOND_US,
            step.count,
            [step.min, step.max, step.sum, step.last],
        )
    });
    assert_eq!(
        Vec::from_iter(steps),
        [(3, 3, [-1.0, 3.0, 4.0, 2.0]), (13, 1, [5.0; 4])]
    );
}

#[test]
fn a_time_selects_the_last_revision_before_it() {
    let mut tree = Tree::new();
    let first = tree.put("a/1", "1");
    tree.now_s = 20;
    tree.put("a/1", "2");
    let past = tree.snapshot().past(None).unwrap();
    let at = |time_s| Moment::Time(time_s * SECOND_US).state_in(&past, 21 * SECOND_US);
    assert_eq!(at(19).unwrap().revision, first);
    assert_matches!(at(9_999).err(), Some(HistoryError::Future(_)));
}

/// Reverts a tree with one topic of each kind. Returns the topics of each step, and the answer.
fn revert(is_dry_run: bool, bytes_max: usize) -> (Vec<Vec<String>>, RevertAnswer) {
    let mut tree = Tree::new();
    let [.., then] = ["a/changed", "a/deleted", "a/later", "a/same", "b"].map(|topic| tree.put(topic, "old"));
    tree.delete("a/deleted");
    tree.put("a/same", "old");
    let [.., seen, _] = ["a/changed", "a/created", "b", "a/later"].map(|topic| tree.put(topic, "new"));
    let target = Target {
        filter: "#".parse().unwrap(),
        moment: Moment::Revision(then),
        unchanged_since: Some(seen),
        after: None,
        is_dry_run,
    };
    let mut comparison = Comparison::begin(&tree.snapshot(), target, 0, ControlNames::default()).unwrap();
    while !comparison.is_complete() {
        comparison.compare_chunk().unwrap();
    }
    let steps = std::iter::from_fn(|| comparison.next_step(bytes_max));
    let steps = steps.map(|step| step.iter().map(|(topic, _)| topic.to_string()).collect());
    (steps.collect(), comparison.into_answer())
}

#[test]
fn a_revert_proposes_only_differences_in_steps_that_fit() {
    assert_eq!(revert(false, usize::MAX).0, [["a/changed", "a/created", "a/deleted"]]);
    assert_eq!(revert(false, 1).0, [["a/changed"], ["a/created"], ["a/deleted"]]);
}

#[test]
fn a_dry_run_counts_and_proposes_nothing() {
    let (steps, answer) = revert(true, usize::MAX);
    assert!(steps.is_empty());
    assert_eq!(
        (answer.written, answer.deleted, answer.kept, answer.partial),
        (2, 1, 1, true)
    );
}
