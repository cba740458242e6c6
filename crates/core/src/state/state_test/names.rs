//! Each way to read a filter returns what a plain scan returns, at a cost that follows its matches.

use std::assert_matches;

use crate::state::former;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;
use crate::command::{DeleteFilter, Found, ListStep};
use crate::keyspace::name::NameList;
use crate::keyspace::{Scan, TopicRecord};
use crate::state::former::HAS_NAMES;
use crate::topic::TopicName;

type Rows = Vec<(TopicName, TopicRecord)>;

const ALL: Selection = Selection::Range {
    prefix: None,
    start: None,
    end: None,
};
/// Levels that are prefixes of each other, empty, and on both sides of `$` and `/`. `L` stands for so much that two make a long topic.
const LEVELS: [&str; 8] = ["a", "a", "a!", "ab", "", "$a", "é", "L"];

fn read(mut scan: Scan, rows_max: usize) -> Rows {
    let mut rows = Vec::new();
    while scan.next_chunk(rows_max, usize::MAX, &mut rows).unwrap() {}
    rows
}

fn count(mut scan: Scan, rows_max: usize) -> usize {
    let mut total = 0;
    loop {
        let (count, more) = scan.count_chunk(rows_max, usize::MAX).unwrap();
        total += count;
        if !more {
            return total;
        }
    }
}

fn changes(snapshot: &StateSnapshot, filters: &[TopicFilter], since: u64, rows_max: usize) -> Vec<ChangeRow> {
    let (mut scan, mut next, mut rows) = (ChangeScan::default(), Some(MessagePosition::end_of(since)), Vec::new());
    while let Some(after) = next {
        let chunk = scan.read(snapshot, filters, after, rows_max, usize::MAX).unwrap();
        rows.extend(chunk.rows);
        next = chunk.next;
    }
    rows
}

fn plain(snapshot: &StateSnapshot, filters: &[TopicFilter], direction: Direction) -> Rows {
    let mut rows = read(snapshot.scan(ALL, direction), usize::MAX);
    rows.retain(|(topic, _)| filters.iter().any(|filter| filter.matches(topic)));
    rows
}

fn searched(snapshot: &StateSnapshot, filter: &TopicFilter, limit: u32, found: Option<Box<Found>>) -> DeleteFilter {
    let delete = DeleteFilter {
        filter: filter.clone(),
        limit,
        unchanged_since: None,
        publisher: Bytes::new(),
        found,
    };
    snapshot.search_delete(delete, 0).unwrap().unwrap()
}

fn path(levels: Vec<&'static str>) -> impl Strategy<Value = String> {
    prop::collection::vec(select(levels), 1..=4).prop_map(|levels| match levels.join("/") {
        empty if empty.is_empty() => "/".to_owned(),
        path => path.replace('L', &("a/".repeat(6) + &"b".repeat(230))),
    })
}

fn any_filter() -> impl Strategy<Value = TopicFilter> {
    (path([&LEVELS[..], &["+"; 7]].concat()), select(&["", "/#"][..]))
        .prop_map(|(path, end)| (path + end).parse().unwrap())
}

fn any_writes() -> impl Strategy<Value = Vec<Operation>> {
    let write = |(name, kind): (String, u8)| match kind {
        0 => delete(&name).into(),
        _ => put(&name, "v").into(),
    };
    prop::collection::vec((path(LEVELS.to_vec()), 0..4_u8).prop_map(write), 50..200)
}

fn check_reads(now: &StateSnapshot, then: &StateSnapshot, filters: &[TopicFilter], chunk: usize) {
    let (first, selection) = (&filters[..1], || Selection::Filter(filters[0].clone()));
    for direction in [Direction::Ascending, Direction::Descending] {
        let (of_first, of_any) = (plain(now, first, direction), plain(now, filters, direction));
        assert_eq!(read(now.scan(selection(), direction), chunk), of_first);
        assert_eq!(count(now.scan(selection(), direction), chunk), of_first.len());
        assert_eq!(read(now.scan(ALL, direction).among(filters), chunk), of_any);
        assert_eq!(count(now.scan(ALL, direction).among(filters), chunk), of_any.len());
        if let Some(((last, _), rest)) = of_first[of_first.len() / 2..].split_first() {
            assert_eq!(read(now.resume_scan(selection(), direction, last), chunk), rest);
        }
        let earlier = now.past(None).unwrap().as_of(then.revision).unwrap();
        let mut expected = plain(then, filters, direction);
        expected.retain(|(topic, _)| !topic.is_reserved());
        assert_eq!(read(earlier.scan(ALL, direction).among(filters), chunk), expected);
    }
    for since in [0, then.revision] {
        let mut expected = now.changes_after(MessagePosition::end_of(since), usize::MAX).unwrap();
        expected.retain(|row| filters.iter().any(|filter| filter.matches(&row.topic)));
        assert_eq!(changes(now, filters, since, chunk), expected);
        let (after, expected) = (MessagePosition::end_of(since), &expected[..expected.len().min(chunk)]);
        let by_topic = now.changes_by_topic(filters, after, chunk, usize::MAX).unwrap();
        assert_eq!(by_topic.unwrap().rows, expected);
        let waiting = now.waiting_by_topic(filters, None, after, chunk, usize::MAX).unwrap();
        assert_eq!(
            waiting.unwrap().rows,
            Vec::from_iter(expected.iter().cloned().map(WaitingRow::from))
        );
    }
}

/// The commands contain what was found in the outdated state `then`.
fn check_commands(node: &mut Harness, then: &StateSnapshot, filters: &[TopicFilter], limit: usize) {
    let now = node.state.snapshot();
    for direction in [Direction::Ascending, Direction::Descending] {
        let topics = plain(then, filters, direction)
            .into_iter()
            .map(|(topic, _)| topic)
            .collect();
        let mut found = Found {
            revision: then.revision,
            topics,
            is_complete: true,
        };
        found.fit_into(limit * 5);
        let list = ListStep {
            filters: filters.to_vec(),
            after: None,
            direction,
            limit: limit as u32,
            found: Some(Box::new(found)),
        };
        let Outcome::Transacted(done) = node.batch(&[transaction([Step::List(list)])]).0.remove(0) else {
            panic!("not run")
        };
        let mut rows = plain(&now, filters, direction);
        let more = rows.len() > limit;
        rows.truncate(limit);
        assert_eq!(done.results, [StepResult::Read { rows, more }]);
    }
    let (outdated, expected) = (
        searched(then, &filters[0], limit as u32, None),
        plain(&now, &filters[..1], Direction::Ascending),
    );
    assert_eq!(
        searched(&now, &filters[0], limit as u32, outdated.found.clone()),
        searched(&now, &filters[0], limit as u32, None)
    );
    let (outcomes, applied) = node.batch(&[outdated.into()]);
    assert_matches!(outcomes[0], Outcome::DeletedMany { more, .. } if more == (expected.len() > limit));
    assert!(
        applied
            .changes
            .iter()
            .map(|change| &change.topic)
            .eq(expected.iter().take(limit).map(|(topic, _)| topic))
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(5), ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn every_read_returns_what_a_plain_scan_returns(
        writes in [any_writes(), any_writes(), any_writes()],
        checkpoints in any::<[bool; 3]>(),
        filters in prop::collection::vec(any_filter(), 1..4),
        chunk in 1..40_usize,
    ) {
        let mut node = Harness::at(former::level(4));
        node.verifies = false;
        keep_history(&mut node);
        let mut then = node.state.snapshot();
        let items = [Item::RaiseLevel(HAS_NAMES), Item::IndexNames, Item::IndexNames];
        for ((writes, item), is_checkpointed) in writes.iter().zip(items).zip(checkpoints) {
            then = node.state.snapshot();
            node.batch(writes);
            node.items(&[item]);
            if is_checkpointed {
                node.checkpoint();
            }
        }
        let now = node.state.snapshot();
        assert!(now.has_names());
        check_reads(&now, &then, &filters, chunk);
        check_commands(&mut node, &then, &filters, chunk);
        verify_names(&node.state.snapshot());
    }
}

/// `d/N/state` for each device, and three topics that few filters match.
fn fleet(level: FeatureLevel, devices: usize) -> Harness {
    let mut node = Harness::at(level);
    node.verifies = false;
    let states = (0..devices).map(|device| format!("d/{device}/state"));
    let names = states.chain(["d/500/alarm", "d/700", "g/north/500/state"].map(str::to_owned));
    let puts: Vec<Operation> = names.map(|name| put(&name, "v").into()).collect();
    puts.chunks(256).for_each(|puts| drop(node.batch(puts)));
    node
}

#[test]
fn a_filter_with_one_match_reads_few_rows_in_every_way() {
    let mut node = fleet(HAS_NAMES, 6_000);
    for (text, is_checkpointed) in [
        ("d/+/alarm", false),
        ("d/+/alarm/#", true),
        ("+/+/500/#", true),
        ("d/+", true),
        ("+/+/+/+/#", true),
        ("+/500/state", true),
    ] {
        if is_checkpointed && node.state.checkpointed().is_none() {
            node.checkpoint();
        }
        let (state, filters) = (node.state.snapshot(), [text.parse::<TopicFilter>().unwrap()]);
        let scan = |direction| state.scan(Selection::Filter(filters[0].clone()), direction);
        let ways: [&dyn Fn() -> usize; 7] = [
            &|| read(scan(Direction::Ascending), 64).len(),
            &|| read(scan(Direction::Descending), 64).len(),
            &|| read(state.scan(ALL, Direction::Ascending).among(&filters), 64).len(),
            &|| count(scan(Direction::Ascending), 64),
            &|| changes(&state, &filters, 0, 64).len(),
            &|| {
                state
                    .waiting_by_topic(&filters, None, MessagePosition::default(), 64, usize::MAX)
                    .unwrap()
                    .unwrap()
                    .rows
                    .len()
            },
            &|| searched(&state, &filters[0], 64, None).found.unwrap().topics.len(),
        ];
        for (number, way) in ways.iter().enumerate() {
            let before = state.store().rows_read();
            assert_eq!(way(), 1, "{text} in way {number}");
            let rows = state.store().rows_read() - before;
            assert!(rows < 100, "{text} in way {number} reads {rows} rows");
        }
    }
}

#[test]
fn apply_reads_no_row_for_a_delete_that_was_searched() {
    let mut node = fleet(HAS_NAMES, 1_000);
    node.checkpoint();
    let state = node.state.snapshot();
    let delete = searched(&state, &"d/#".parse().unwrap(), 500, None);
    let before = state.store().rows_read();
    assert_eq!(node.batch(&[delete.into()]).1.changes.len(), 500);
    assert_eq!(state.store().rows_read(), before);
}

#[test]
fn the_index_is_built_in_steps_between_writes_and_restarts_and_again_after_a_restore() {
    let mut node = fleet(former::level(4), 600);
    let large = "v".repeat(3 << 20);
    for device in 1..10 {
        node.batch(&[put(&format!("d/{device}/image"), &large).into()]);
    }
    node.items(&[Item::RaiseLevel(HAS_NAMES)]);
    for round in 0..2 {
        let mut steps = 0;
        while node.state.names_due() {
            assert!(!node.state.snapshot().has_names());
            node.items(&[Item::IndexNames]);
            steps += 1;
            for device in [100, 590].map(|first| first + round * 5 + steps) {
                node.batch(&[
                    delete(&format!("d/{device}/state")).into(),
                    put(&format!("d/{device}/alarm"), "v").into(),
                ]);
            }
            node.checkpoint();
            node.state = open(&node.store);
        }
        assert_eq!(steps, 4);
        verify_names(&node.state.snapshot());
        node.restore();
    }
}

#[test]
fn longest_topic_is_stored_only_twice_in_the_index() {
    let stored = vec!["a".repeat(31); 32].join("\0");
    assert_eq!(NameList::all_of(stored.as_bytes()).count(), 2);
}
