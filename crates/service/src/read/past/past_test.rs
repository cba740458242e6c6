use std::assert_matches;
use std::sync::Arc;

use banyan_api::past::{PastPage, PastStep, RevertAnswer};
use banyan_core::control::ControlNames;
use banyan_core::state::HistoryError;
use banyan_core::store::Direction;
use banyan_document::Measure;
use banyan_security::Access;
use banyan_steps::Calendar;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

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
        condition: None,
        direction: Direction::Ascending,
    }
}

fn pages(tree: &mut Tree, selection: Selection, rows_max: usize) -> Vec<PastPage> {
    let readable = Access::free().readable(Some(&selection.filter));
    let values = Arc::new(Values {
        past: tree.snapshot().past(readable.filters()).unwrap(),
        selection,
        readable,
        shown: Shown::brief(),
    });
    let read = |place: Option<PageStart>| match values.selection.steps.clone() {
        None => values.page(place.as_ref(), rows_max, usize::MAX).unwrap(),
        Some(steps) => {
            let mut report = Report::begin(Arc::clone(&values), steps, place, rows_max, usize::MAX).unwrap();
            while !report.work().unwrap() {}
            report.finish()
        }
    };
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

/// Steps of 10 s, which begin 3 s after the epoch, until 900 s.
fn steps(tree: &mut Tree, selection: Selection, group_by: &[i64], rows_max: usize) -> Vec<PastStep> {
    let steps = Some(Arc::new(Steps {
        calendar: Calendar::shifted(10.try_into().unwrap(), 3),
        measure: Measure::parse("$").unwrap(),
        group_by: group_by.to_vec(),
        now_us: 900 * SECOND_US,
    }));
    let pages = pages(tree, Selection { steps, ..selection }, rows_max);
    let rows = pages.into_iter().map(|page| page.steps.unwrap());
    rows.inspect(|rows| assert!(rows.len() <= rows_max)).flatten().collect()
}

#[test]
fn steps_begin_at_their_offset_and_end_with_the_last_change() {
    let mut tree = Tree::new();
    tree.now_s = 10;
    for payload in ["3", "-1", "\"2\"", "text", "5"] {
        tree.put("a/1", payload);
    }
    let steps = steps(&mut tree, everything(), &[], 1).into_iter();
    let steps = steps.map(|step| ([step.at / SECOND_US, step.count, step.mismatched], step.min, step.sum));
    assert_eq!(
        Vec::from_iter(steps),
        [([3, 3, 0], Some(-1.0), 4.0), ([13, 1, 1], Some(5.0), 5.0)]
    );
}

#[test]
fn steps_and_groups_do_not_depend_on_pages_or_order() {
    for seed in 0..40 {
        let (mut tree, mut random) = (Tree::new(), StdRng::seed_from_u64(seed));
        for _ in 0..40 {
            tree.now_s += [0, 0, 3, 40].choose(&mut random).unwrap();
            let topic = *["a/1/x", "a/1/y", "a/1-/x", "a/2/y", "a/2"]
                .choose(&mut random)
                .unwrap();
            let payloads = ["", "broken", "0", "7", "20", "21.5", "90"];
            match *payloads.choose(&mut random).unwrap() {
                "" => tree.delete(topic),
                payload => {
                    tree.put(topic, payload);
                }
            }
        }
        let from_us = random.random_range(0..300) * SECOND_US;
        let times = [0..u64::MAX, from_us..u64::MAX, from_us..from_us + 205 * SECOND_US];
        let times = times.choose(&mut random).unwrap();
        let selection = |direction| Selection {
            times: times.clone(),
            direction,
            ..everything()
        };
        let by_topic = steps(&mut tree, selection(Direction::Ascending), &[], usize::MAX);
        assert!(!by_topic.is_empty());
        for group_by in [&[][..], &[1], &[-1], &[2, 1]] {
            let whole = steps(&mut tree, selection(Direction::Ascending), group_by, usize::MAX);
            let totals = |steps: &[PastStep]| {
                let counts = steps.iter().map(|step| step.count + 1_000 * step.topics.unwrap_or(1));
                let increase: f64 = steps.iter().map(|step| step.increase).sum();
                (counts.sum::<u64>(), (increase * 1e6).round())
            };
            assert_eq!(totals(&whole), totals(&by_topic), "seed {seed}, {group_by:?}");
            let rows_max = random.random_range(1..9);
            let paged = steps(&mut tree, selection(Direction::Ascending), group_by, rows_max);
            assert_eq!(paged, whole, "seed {seed}, {group_by:?}");
            let mut reversed = steps(&mut tree, selection(Direction::Descending), group_by, rows_max);
            reversed.reverse();
            assert_eq!(reversed.len(), whole.len(), "seed {seed}, {group_by:?}");
            for (one, other) in reversed.iter().zip(&whole) {
                // A group adds its topics in another order.
                let exact = |step: &PastStep| (step.name().to_owned(), step.at, step.count, step.min, step.last);
                assert!(
                    exact(one) == exact(other) && (one.increase - other.increase).abs() < 1e-9,
                    "seed {seed}: {one:?}, {other:?}"
                );
            }
        }
    }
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
