//! Many histories: their limit, and costs that do not depend on their number.

use std::assert_matches;
use std::collections::BTreeSet;
use std::ops::Range;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::history_test::{define, versions};
use crate::command::{ChangeHistory, EraseHistory, Item, Operation};
use crate::limits::HISTORIES_MAX;
use crate::position::MessagePosition;
use crate::state::former::{HAS_MANY_HISTORIES, PARTITIONS_HISTORIES};
use crate::state::testing::{Harness, delete, open, put, verify, verify_image};
use crate::state::*;
use crate::store::{PartitionId, SortedChanges};

/// The history `h7` of the topics `c/7/#`.
fn of_customer(number: usize, keep_changes: u64, keep_bytes: u64) -> ChangeHistory {
    let mut history = define(&format!("h{number}"), &format!("c/{number}/#"), &[], keep_changes);
    history.definition.as_mut().unwrap().keep_bytes = keep_bytes;
    history
}

fn removal(name: &str) -> Operation {
    ChangeHistory {
        definition: None,
        ..define(name, "#", &[], 0)
    }
    .into()
}

fn apply_all(node: &mut Harness, operations: impl Iterator<Item = Operation>, per_entry: usize) {
    for batch in Vec::from_iter(operations).chunks(per_entry) {
        node.batch(batch);
    }
}

fn with_customers(mut node: Harness, count: usize, keep_changes: u64) -> Harness {
    node.verifies = false;
    let histories = (0..count).map(|number| of_customer(number, keep_changes, 50_000).into());
    apply_all(&mut node, histories, 256);
    assert_eq!(node.state.histories().iter().count(), count);
    node
}

/// Writes once for each of the `customers`, ten in each entry.
fn write_to(node: &mut Harness, customers: Range<usize>) {
    let writes = customers.map(|number| put(&format!("c/{number}/v"), "x").into());
    apply_all(node, writes, 10);
}

/// One round of the leader's housekeeping.
fn keep_house(node: &mut Harness) {
    node.now_us += 200_000;
    let mut is_new = true;
    while node.state.histories().need_trim(node.now_us, is_new) {
        node.items(&[Item::TrimHistories]);
        is_new = false;
    }
}

fn rows_read(node: &Harness) -> u64 {
    node.state.rows.layer().settled_snapshot().rows_read()
}

fn changes(node: &Harness) -> Vec<u64> {
    node.state.histories().iter().map(|history| history.changes).collect()
}

/// The partitions to which the next checkpoint adds a table.
fn written_partitions(node: &mut Harness) -> BTreeSet<PartitionId> {
    let frozen = node.state.freeze();
    frozen.write_to(&node.store).unwrap();
    node.state.thaw();
    let rows = frozen.to_batch();
    rows.iter().filter_map(|(key, _)| PartitionId::of_key(key)).collect()
}

#[test]
fn the_limit_rises_with_the_level() {
    let mut node = with_customers(Harness::at(PARTITIONS_HISTORIES), 64, 9);
    let too_many = Outcome::HistoryRefused(HistoryRefusal::TooMany);
    assert_eq!(node.run(of_customer(64, 9, 9)), too_many);
    node.items(&[Item::RaiseLevel(HAS_MANY_HISTORIES)]);
    let mut node = with_customers(node, HISTORIES_MAX, 9);
    assert_eq!(node.run(of_customer(HISTORIES_MAX, 9, 9)), too_many);
    let (outcomes, _) = node.batch(&[
        removal("h500"),
        define("wide", "c/+/v", &[], 9).into(),
        of_customer(HISTORIES_MAX, 9, 9).into(),
    ]);
    assert_eq!(outcomes[1], Outcome::HistoryRefused(HistoryRefusal::Overlaps));
    assert_matches!(outcomes[2], Outcome::Applied { created: true, .. });
}

#[test]
fn a_write_reads_and_stores_about_as_much_with_a_thousand_full_histories_as_with_ten() {
    for is_by_age in [false, true] {
        let [few, many] = [10, HISTORIES_MAX].map(|count| {
            let keep_changes = if is_by_age { u64::MAX } else { 20_000 / count as u64 };
            let mut node = with_customers(Harness::new(), count, 0);
            let histories = (0..count).map(|number| {
                let mut history = of_customer(number, keep_changes, 1 << 30);
                history.definition.as_mut().unwrap().keep_s = is_by_age.then_some(4);
                history.into()
            });
            apply_all(&mut node, histories, 256);
            let mut thousand_writes_each = |rounds: u64| {
                let before = rows_read(&node);
                for _ in 0..rounds {
                    (0..1_000 / count).for_each(|_| write_to(&mut node, 0..count));
                    keep_house(&mut node);
                }
                let (read, frozen) = (rows_read(&node) - before, node.state.freeze());
                frozen.write_to(&node.store).unwrap();
                node.state.thaw();
                [read, frozen.bytes() as u64].map(|all| all as f64 / (1_000 * rounds) as f64)
            };
            thousand_writes_each(40);
            thousand_writes_each(20)
        });
        let is_alike = |at: usize| many[at] <= 1.25 * few[at];
        assert!(
            is_alike(0) && is_alike(1),
            "rows read and bytes stored: {few:?}, {many:?}"
        );
    }
}

#[test]
fn an_entry_copies_only_the_history_that_it_changes() {
    let mut node = with_customers(Harness::new(), HISTORIES_MAX, 9);
    let before = node.state.snapshot();
    write_to(&mut node, 500..501);
    let pairs = before.histories().iter().zip(node.state.histories().iter());
    let copied = pairs.filter(|(old, new)| !std::ptr::eq(*old, *new));
    let changes = Vec::from_iter(copied.map(|(old, new)| (old.changes, new.changes)));
    assert!(changes == [(0, 1)], "{} copies", changes.len());
}

#[test]
fn a_trim_changes_few_histories_and_none_waits_for_long() {
    let mut node = with_customers(Harness::new(), HISTORIES_MAX, 1);
    (0..2).for_each(|_| write_to(&mut node, 0..HISTORIES_MAX));
    node.items(&[Item::TrimHistories]);
    assert_eq!(changes(&node).iter().filter(|changes| **changes == 1).count(), 64);
    // The first and the last hundred are due again in each round.
    for _ in 0..40 {
        write_to(&mut node, 0..100);
        write_to(&mut node, 900..HISTORIES_MAX);
        keep_house(&mut node);
    }
    assert_eq!(changes(&node)[100..900], [1; 800]);
    node.now_us += 3_610_000_000;
    keep_house(&mut node);
    assert_eq!(changes(&node), [0; HISTORIES_MAX]);
    verify(&mut node.state);
}

#[test]
fn an_erasure_in_all_histories_ends() {
    let mut node = with_customers(Harness::new(), HISTORIES_MAX, 9);
    (0..2).for_each(|_| write_to(&mut node, 0..HISTORIES_MAX));
    node.batch(&[EraseHistory("c/+/v".parse().unwrap()).into()]);
    write_to(&mut node, 7..8);
    keep_house(&mut node);
    assert_eq!((changes(&node).iter().sum::<u64>(), changes(&node)[7]), (1, 1));
    assert!(node.state.histories().iter().all(|history| history.erasures.is_empty()));
    verify(&mut node.state);
}

#[test]
fn each_change_reaches_the_history_of_its_topic_while_histories_come_and_go() {
    let mut node = with_customers(Harness::new(), 20, 99);
    let write = |name: &str| Operation::from(put(name, "x"));
    node.batch(&[
        write("c/3"),
        removal("h3"),
        write("c/3/a"),
        define("narrow", "c/3/+", &["c/3/skip"], 99).into(),
        define("rest", "c/3/skip", &[], 99).into(),
        define("any", "+/x/#", &["d/x/no"], 99).into(),
        removal("h0"),
    ]);
    let topics = [
        "c/3", "c/3/a", "c/3/skip", "c/x", "d/x/no", "d/x/1", "c/0", "c/1", "c/19/a", "c/190",
    ];
    let names = ["narrow", "rest", "any", "h1", "h19"];
    for round in 1..=3 {
        node.batch(&topics.map(write));
        let counts = names.map(|name| node.state.histories().named(name).unwrap().changes);
        assert_eq!(counts, [round, round, 2 * round, round, round]);
        assert_eq!(changes(&node).iter().sum::<u64>(), 6 * round);
        let past = node.state.snapshot().past(None).unwrap();
        let owners = topics.map(|name| {
            past.history_of(&name.parse().unwrap())
                .map_or("", |history| &*history.name)
        });
        assert_eq!(owners, ["", "narrow", "rest", "any", "", "any", "", "h1", "h19", ""]);
        // The deleted history goes in the first round, which moves the others.
        keep_house(&mut node);
        if round == 2 {
            node.checkpoint();
            node.state = open(&node.store);
        }
    }
    verify(&mut node.state);
}

#[test]
fn a_feed_of_all_histories_has_their_changes_in_order_also_after_a_start() {
    let mut node = with_customers(Harness::new(), HISTORIES_MAX, 9);
    let begin = node.state.revision();
    for customers in [500..HISTORIES_MAX, 0..600] {
        node.checkpoint();
        node.state = open(&node.store);
        write_to(&mut node, customers);
    }
    let past = node.state.snapshot().past(None).unwrap();
    for after in [begin, begin + 499, begin + 505, begin + 1_099, begin + 1_100] {
        let feed = past.changes_after(MessagePosition::end_of(after), usize::MAX, usize::MAX, |_| true);
        let revisions = feed.unwrap().into_iter().map(|entry| entry.version.unwrap().revision());
        assert!(revisions.eq(after + 1..=begin + 1_100), "after {after}");
    }
}

#[test]
fn a_checkpoint_writes_to_few_partitions_however_many_histories_are_large() {
    force_partitions(true);
    let mut node = with_customers(Harness::new(), HISTORIES_MAX, 999);
    (0..3).for_each(|_| write_to(&mut node, 0..HISTORIES_MAX));
    assert_eq!(written_partitions(&mut node).len(), 16);

    // The highest bound takes the place of the latest history.
    node.batch(&[of_customer(700, 999, 60_000).into()]);
    write_to(&mut node, 700..701);
    (0..2).for_each(|_| write_to(&mut node, 0..HISTORIES_MAX));
    let first_of = |node: &Harness, number: usize| {
        let history = node.state.histories().named(&format!("h{number}"));
        PartitionId::new(history.unwrap().id, 0)
    };
    let expected = BTreeSet::from_iter((0..15).chain([700]).map(|number| first_of(&node, number)));
    assert_eq!(written_partitions(&mut node), expected);

    // A deleted history leaves its place.
    node.batch(&[removal("h0")]);
    write_to(&mut node, 0..HISTORIES_MAX);
    let expected = BTreeSet::from_iter((1..16).chain([700]).map(|number| first_of(&node, number)));
    assert_eq!(written_partitions(&mut node), expected);
    let counts = [1, 15, 16, 700].map(|number| versions(&mut node, &format!("c/{number}/v")).len());
    assert_eq!(counts, [6, 6, 6, 7]);
    verify_image(&mut node.state, 1 << 20);
}

/// Applies the same pseudo-random entries at each call, and returns a hash of the digests after each.
fn run_mixed(mut node: Harness, count: usize, is_restarted: bool) -> u64 {
    force_partitions(true);
    node.verifies = false;
    let (mut draws, mut hash) = (0_u64, 0);
    let mut draw = |below: usize| {
        draws += 1;
        (xxh3_64(&draws.to_be_bytes()) % below as u64) as usize
    };
    for entry in 0..600 {
        let operations = Vec::from_iter((0..=draw(60)).map(|_| -> Operation {
            let (number, name) = (draw(count), ["a", "b", "skip"][draw(3)]);
            let topic = format!("c/{number}/{name}");
            match draw(200) {
                0 => removal(&format!("h{number}")),
                1..8 => {
                    let mut history = of_customer(number, 5 + draw(40) as u64, 2_000 << draw(3));
                    let skip = (draw(4) == 0).then(|| format!("c/{number}/skip").parse().unwrap());
                    history.definition.as_mut().unwrap().skip.extend(skip);
                    history.into()
                }
                8..20 => delete(&topic).into(),
                _ => put(&topic, &"x".repeat(1 + draw(300))).into(),
            }
        }));
        node.now_us += 20_000_000;
        node.batch(&operations);
        match draw(40) {
            0 => drop(node.items(&[Item::ResetTime])),
            1..8 => drop(node.items(&[Item::TrimHistories])),
            _ => {}
        }
        if is_restarted && entry % 3 == 0 {
            node.checkpoint();
            node.state = open(&node.store);
        }
        hash = xxh3_64_with_seed(&node.state.position().session_digest.to_be_bytes(), hash);
    }
    assert_eq!(node.state.snapshot().full_digest().unwrap(), node.state.digest());
    hash
}

#[test]
fn a_restart_changes_no_decision() {
    let [steady, restarted] = [false, true].map(|is_restarted| run_mixed(Harness::new(), 150, is_restarted));
    assert_eq!(steady, restarted);
}

/// Nodes of 0.5 apply the same log at this level, so the hash must never change.
#[test]
fn below_the_level_the_rows_are_as_they_were() {
    assert_eq!(
        run_mixed(Harness::at(PARTITIONS_HISTORIES), 80, false),
        7_345_731_033_639_912_780
    );
}
