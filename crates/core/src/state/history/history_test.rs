//! Histories against the states and changes that were recorded while random operations ran.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::command::{ChangeHistory, Condition, Delete, EarlierValue, HistoryDefinition, Item, Operation, Put, Revert};
use crate::keyspace::history::{History, Stamp, Version};
use crate::keyspace::{KeyKind, Selection, TopicRecord};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::state::testing::{Harness, START_US, delete, delete_filter, put, topic};
use crate::state::*;
use crate::store::{Direction, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

const TOPICS: [&str; 8] = ["a", "a/", "a/b", "a/b/c", "a/b!", "a/skip", "a!", "z/b"];

fn filter(text: &str) -> TopicFilter {
    text.parse().unwrap()
}

pub(in crate::state) fn define(name: &str, topics: &str, skip: &[&str], keep_changes: u64) -> ChangeHistory {
    let definition = HistoryDefinition {
        filter: filter(topics),
        skip: skip.iter().copied().map(filter).collect(),
        keep_s: Some(3_600),
        keep_changes: Some(keep_changes),
        keep_bytes: 50_000,
    };
    ChangeHistory {
        name: name.to_owned(),
        condition: Condition::None,
        definition: Some(Box::new(definition)),
    }
}

fn list(snapshot: &StateSnapshot, text: &str, direction: Direction) -> Vec<(TopicName, TopicRecord)> {
    let (mut scan, mut rows) = (snapshot.scan(Selection::Filter(filter(text)), direction), Vec::new());
    while scan.next_chunk(2, usize::MAX, &mut rows).unwrap() {}
    rows
}

pub(super) fn versions(node: &mut Harness, name: &str) -> Vec<Version> {
    let (past, current) = (node.state.snapshot().past(None).unwrap(), node.get(name));
    past.versions(
        &topic(name),
        current,
        Stamp::default()..Stamp::END,
        Direction::Ascending,
    )
    .map(Result::unwrap)
    .collect()
}

fn row_count(node: &mut Harness) -> usize {
    let (lower, upper) = KeyKind::History.range();
    node.state
        .snapshot()
        .store()
        .range(&lower, Some(&upper), Direction::Ascending)
        .count()
}

/// Half of the writes are of one topic, so that reads must seek among its versions.
fn random_step(node: &mut Harness, (kind, at, back_s): (u8, usize, u64)) -> Applied {
    let name = TOPICS.get(at).unwrap_or(&"a/b");
    let timestamp_us = (back_s > 20).then(|| (node.now_us + 25_000_000).saturating_sub(back_s * 1_000_000));
    let operation: Operation = match kind {
        0 => {
            node.checkpoint();
            return node.items(&[
                Item::Expire { limit: 2 },
                Item::Compact { limit: 9 },
                Item::TrimHistories,
            ]);
        }
        1 => delete_filter("a/b/#", 9),
        2 => Delete {
            timestamp_us,
            ..delete(name)
        }
        .into(),
        _ => Put {
            timestamp_us,
            expiry_s: (kind == 3).then_some(2),
            ..put(name, &kind.to_string())
        }
        .into(),
    };
    node.batch(&[operation]).1
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_past_equals_what_was_recorded(
        steps in prop::collection::vec((0..10_u8, 0..16_usize, 0..40_u64), 150),
        keep_changes in 20..200_u64,
        partitioned_from in 0..200_usize,
    ) {
        check_past(&steps, keep_changes, &[], partitioned_from);
    }

    #[test]
    #[ignore = "slow"]
    fn the_past_survives_resets_of_the_time(
        steps in prop::collection::vec((0..10_u8, 0..16_usize, 0..40_u64), 150),
        keep_changes in 60..200_u64,
        resets in prop::collection::vec(5..150_usize, 1..4),
        partitioned_from in 0..200_usize,
    ) {
        check_past(&steps, keep_changes, &resets, partitioned_from);
    }

    #[test]
    fn every_order_of_arrival_leaves_the_same_values(order in Just(vec![1, 2, 2, 3, 4, 4, 5, 5, 6]).prop_shuffle(), is_partitioned: bool) {
        force_partitions(is_partitioned);
        let mut node = Harness::new();
        node.batch(&[define("h", "#", &[], 99).into()]);
        for time in order {
            node.batch(&[Put { timestamp_us: Some(time), ..put("a", "x") }.into()]);
        }
        let times = Vec::from_iter(versions(&mut node, "a").iter().map(|version| version.stamp.timestamp_us));
        prop_assert_eq!(times, [1, 2, 3, 4, 5, 6]);
    }
}

/// Log time is ahead for the five steps before each of `resets`. Versions go to partitions from the step `partitioned_from` on.
fn check_past(steps: &[(u8, usize, u64)], keep_changes: u64, resets: &[usize], partitioned_from: usize) {
    let mut node = Harness::new();
    node.verifies = false;
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 0,
        revisions: 0,
    });
    node.batch(&[
        put("a/b", "before").into(),
        define("a", "a/#", &["a/skip"], keep_changes).into(),
        define("z", "z/+", &[], 99).into(),
    ]);
    let is_kept = |topic: &TopicName| !["a/skip", "a!"].contains(&topic.as_str());
    let (mut states, mut log) = (BTreeMap::new(), Vec::new());
    for (at, step) in steps.iter().enumerate() {
        force_partitions(at >= partitioned_from);
        let right_us = START_US + 1_000_000 * (at as u64 + 1);
        if resets.contains(&at) {
            node.now_us = right_us - 1;
            node.items(&[Item::ResetTime]);
        }
        let is_ahead = resets.iter().any(|reset| (reset - 5..*reset).contains(&at));
        node.now_us = right_us + u64::from(is_ahead) * 1_000_000_000;
        log.extend(
            random_step(&mut node, *step)
                .changes
                .iter()
                .filter(|change| is_kept(&change.topic))
                .map(Change::position),
        );
        states.insert(right_us, node.state.snapshot());
    }
    let past = node.state.snapshot().past(None).unwrap();
    let horizon = past.horizon().revision;
    for (time_us, then) in &states {
        assert_eq!(past.as_of(then.revision).is_ok(), then.revision >= horizon);
        let Ok(earlier) = past.as_of(then.revision) else {
            continue;
        };
        let by_time = match then.log_time_us == *time_us {
            true => past.as_of(past.revision_at(*time_us).unwrap()).unwrap(),
            false => earlier.clone(),
        };
        for (text, direction, view) in [
            ("#", Direction::Ascending, &earlier),
            ("#", Direction::Descending, &by_time),
            ("+/b", Direction::Ascending, &earlier),
            ("a/b", Direction::Ascending, &earlier),
        ] {
            let mut expected = list(then, text, direction);
            expected.retain(|(topic, _)| is_kept(topic));
            assert_eq!(list(view, text, direction), expected, "{text} at {}", then.revision);
        }
    }
    let feed = past
        .changes_after(MessagePosition::end_of(horizon), usize::MAX, usize::MAX, |_| true)
        .unwrap();
    let feed = feed
        .into_iter()
        .filter_map(|entry| entry.version)
        .filter(|version| !version.is_late);
    log.retain(|position| position.revision > horizon);
    assert_eq!(Vec::from_iter(feed.map(|version| version.stamp.position)), log);
    assert_eq!(past.now().full_digest().unwrap(), past.now().digest());
    for history in past.now().histories().iter() {
        assert_eq!(History::parse(&history.encode()).unwrap(), *history);
    }
}

#[test]
fn skipped_and_deleted_values_are_hidden_at_once_and_then_dropped() {
    let mut node = Harness::new();
    node.batch(&[define("h", "a/#", &[], 99).into()]);
    node.batch(&["a/secret", "a/secret", "a/b"].map(|name| put(name, "x").into()));
    assert_eq!(
        node.run(define("other", "+/secret", &[], 99)),
        Outcome::HistoryRefused(HistoryRefusal::Overlaps)
    );
    node.batch(&[
        define("h", "a/#", &["a/secret"], 99).into(),
        define("other", "+/secret", &[], 99).into(),
    ]);
    assert_eq!(
        node.run(define("h", "a/#", &[], 99)),
        Outcome::HistoryRefused(HistoryRefusal::OtherTopics)
    );
    assert_eq!((versions(&mut node, "a/secret").len(), row_count(&mut node)), (1, 4));
    assert!(!node.state.snapshot().past(Some(&[filter("a/#")])).unwrap().is_partial());
    node.items(&[Item::TrimHistories]);
    assert_eq!(row_count(&mut node), 3);
    assert_eq!(node.state.definitions().histories.named("h").unwrap().changes, 1);
    node.batch(&["h", "other"].map(|name| {
        ChangeHistory {
            definition: None,
            ..define(name, "#", &[], 0)
        }
        .into()
    }));
    node.items(&[Item::TrimHistories]);
    assert!(row_count(&mut node) == 0 && !node.state.definitions().histories.need_trim(u64::MAX, true));
}

#[test]
fn readers_and_the_horizon_can_be_within_the_changes_of_one_entry() {
    let mut node = Harness::new();
    node.batch(&[define("h", "#", &[], 90).into()]);
    node.batch(&Vec::from_iter(
        (2..=201).map(|revision| put("a", &revision.to_string()).into()),
    ));
    node.checkpoint();
    node.items(&[Item::TrimHistories]);
    // The definition, the versions, and the last three of four pages.
    assert_eq!(row_count(&mut node), 1 + 90 + 3);
    let past = node.state.snapshot().past(None).unwrap();
    assert_eq!(past.horizon().revision, 111);
    for revision in 111..=201 {
        let feed = past.changes_after(MessagePosition::end_of(revision), usize::MAX, usize::MAX, |_| true);
        let payloads = feed
            .unwrap()
            .into_iter()
            .map(|entry| entry.version.unwrap().record().unwrap().payload());
        assert!(
            payloads.eq((revision + 1..=201).map(|later| later.to_string())),
            "after {revision}"
        );
    }
}

#[test]
fn size_is_bounded_without_housekeeping_and_age_with_it() {
    let mut node = Harness::new();
    node.batch(&[define("h", "#", &[], u64::MAX).into()]);
    // One large value must displace hundreds of small ones.
    for small in Vec::from_iter((0..700).map(|at| put(&at.to_string(), "x").into())).chunks(256) {
        node.batch(small);
    }
    for _ in 0..5 {
        node.run(put("a", &"x".repeat(20_000)));
        assert!(node.state.definitions().histories.named("h").unwrap().bytes <= 52_000);
    }
    for (passed_us, is_empty) in [(3_599_000_000, false), (1_000_000, true)] {
        node.now_us += passed_us;
        node.items(&[Item::TrimHistories]);
        assert_eq!(row_count(&mut node) == 1, is_empty);
    }
}

#[test]
fn the_time_of_its_entry_decides_which_values_a_revert_brings_back() {
    let mut node = Harness::new();
    node.batch(&[put("a", "now").into(), put("b", "now").into()]);
    let earlier = |name, expires_at_us| {
        let value = EarlierValue {
            payload: "then".into(),
            metadata: Metadata::empty(),
            qos: 1,
            expires_at_us: Some(expires_at_us),
        };
        (topic(name), Some(value))
    };
    let revert = Revert {
        filter: filter("#"),
        unchanged_since: 2,
        publisher: "ana".into(),
        topics: vec![earlier("a", node.now_us), earlier("b", node.now_us + 1_000_000)],
    };
    let counts = Reverted {
        revision: 3,
        written: 1,
        deleted: 1,
        kept: 0,
        expired: 1,
    };
    assert_eq!(node.batch(&[revert.into()]).0, [Outcome::Reverted(counts)]);
    assert_eq!(
        ["a", "b"].map(|name| node.get(name).map(|record| record.payload())),
        [None, Some("then".into())]
    );
}
