//! Idempotency keys.

use std::assert_matches;
use std::num::NonZeroU64;
use std::time::Duration;

use super::*;
use crate::command::RequestKey;
use crate::limits::{RECEIPT_AGE_US, RECEIPT_BYTES_MAX, RECEIPTS_MAX, SEQUENCE_WINDOW};

pub(super) fn keyed(id: u128, request: u128, operation: impl Into<Operation>) -> Command {
    Command::from(operation.into()).with_key(Some(RequestKey {
        id,
        request,
        number: None,
        party: None,
    }))
}

#[test]
fn every_outcome_is_repeated_from_the_store_without_effects() {
    let mut harness = Harness::new();
    let operations = [
        put_at("a", "{}", 5).into(),
        put_at("a", "{}", 5).into(),
        put_at("a", "older", 4).into(),
        put_at("a", "ahead", u64::MAX).into(),
        Put {
            condition: Condition::Absent,
            ..put("a", "1")
        }
        .into(),
        transaction([patch("none", "1")]),
        transaction([
            patch("a", "1"),
            Step::Get(topic("a")),
            Step::Write(put("b", "2").into()),
        ]),
        delete("a").into(),
        delete("a").into(),
        delete_filter("#", 5),
        event("e"),
    ];
    let commands: Vec<_> = (0..)
        .zip(operations)
        .map(|(id, operation): (_, Operation)| keyed(id, 7, operation))
        .collect();
    let (first, _) = harness.commands(&commands);
    harness.batch(&[put("none", "{}").into()]);
    harness.checkpoint();
    harness.state = open(&harness.store);
    let (again, applied) = harness.commands(&commands);
    assert_eq!((again, applied.changes), (first, Vec::new()));
    assert_eq!(
        harness.commands(&[keyed(0, 8, put("a", "other"))]).0,
        [Outcome::KeyReused]
    );
    assert_eq!(harness.state.receipts.totals().count, commands.len() as u64);
}

#[test]
fn receipts_last_ten_minutes_and_leave_no_rows() {
    let mut harness = Harness::new();
    let (first, second) = ([keyed(9, 0, event("e"))], [keyed(1, 0, event("e"))]);
    let before = rows(&mut harness.state);
    harness.commands(&first);
    harness.now_us += 1;
    harness.commands(&second);
    harness.checkpoint();
    harness.now_us += RECEIPT_AGE_US - 1;
    let is_due = |now_us, led_for_s| harness.state.receipts_due(now_us, Duration::from_secs(led_for_s));
    assert!(is_due(harness.now_us, 600) && !is_due(harness.now_us - 1, 600));
    assert!(!is_due(u64::MAX, 599), "the clock of a new leader may be ahead");
    harness.items(&[Item::DropReceipts { limit: 10 }]);
    assert_eq!(harness.commands(&second).0, [Outcome::Published { revision: 2 }]);
    assert_eq!(harness.commands(&first).0, [Outcome::Published { revision: 3 }]);
    harness.now_us += RECEIPT_AGE_US;
    for left in [1, 0] {
        harness.items(&[Item::DropReceipts { limit: 1 }]);
        assert_eq!(harness.state.receipts.totals().count, left);
    }
    assert!(!harness.state.receipts_due(u64::MAX, Duration::MAX));
    assert_eq!(rows(&mut harness.state), before);
}

#[test]
fn at_a_limit_new_keys_are_refused_and_known_ones_answered() {
    for (count, bytes) in [(RECEIPTS_MAX, 0), (1, RECEIPT_BYTES_MAX)] {
        let mut harness = Harness::new();
        let commands = [keyed(1, 0, event("e")), keyed(2, 0, event("e"))];
        harness.commands(&commands[..1]);
        let totals = harness.state.receipts.totals_mut();
        (totals.count, totals.bytes) = (count, bytes);
        assert!(harness.state.receipts_due(u64::MAX, Duration::ZERO));
        assert_eq!(
            harness.commands(&commands).0,
            [Outcome::Published { revision: 1 }, Outcome::TooManyKeys]
        );
    }
}

fn numbered(id: u128, number: u64, operation: impl Into<Operation>) -> Command {
    Command::from(operation.into()).with_key(Some(RequestKey {
        id,
        request: 7,
        number: NonZeroU64::new(number),
        party: Some(5),
    }))
}

#[test]
fn a_writer_has_one_receipt_with_its_latest_outcomes() {
    let mut harness = Harness::new();
    let absent = Put {
        condition: Condition::Absent,
        ..put("a", "1")
    };
    let operations: [Operation; 5] = [
        put("a", "1").into(),
        absent.into(),
        put_at("a", "old", 4).into(),
        delete("a").into(),
        event("e"),
    ];
    let commands: Vec<_> = (1..=100)
        .zip(operations.into_iter().cycle())
        .map(|(number, operation)| numbered(1, 2 * number, operation))
        .collect();
    let (mut expected, _) = harness.commands(&commands);
    harness.checkpoint();
    harness.state = open(&harness.store);
    expected[..100 - SEQUENCE_WINDOW].fill(Outcome::NumberOvertaken);
    let (again, applied) = harness.commands(&commands);
    assert_eq!((again, applied.changes), (expected, Vec::new()));
    assert_eq!(
        harness.commands(&[numbered(1, 199, event("e"))]).0,
        [Outcome::NumberOvertaken]
    );
    assert_eq!(
        (
            harness.state.receipts.totals().count,
            harness.state.receipts.totals().bytes
        ),
        (1, 841)
    );

    harness.state.receipts.totals_mut().count = RECEIPTS_MAX / 2 * 3;
    let (outcomes, _) = harness.commands(&[numbered(1, 201, event("e")), numbered(2, 1, event("e"))]);
    assert_matches!(outcomes[..], [Outcome::Published { .. }, Outcome::TooManyKeys]);
}

#[test]
fn the_receipt_of_a_writer_lasts_from_its_last_use() {
    let mut harness = Harness::new();
    let before = rows(&mut harness.state);
    harness.commands(&[numbered(1, 1, event("e")), numbered(2, 1, event("e"))]);
    harness.now_us += 1;
    let last = [numbered(1, 2, event("e"))];
    harness.commands(&last);
    harness.checkpoint();
    harness.now_us += RECEIPT_AGE_US - 1;
    harness.items(&[Item::DropReceipts { limit: 10 }]);
    assert_eq!(harness.state.receipts.totals().count, 1);
    assert!(!harness.state.receipts_due(harness.now_us, Duration::MAX));
    assert_eq!(harness.commands(&last).0, [Outcome::Published { revision: 3 }]);
    harness.now_us += RECEIPT_AGE_US;
    harness.items(&[Item::DropReceipts { limit: 10 }]);
    assert_eq!(
        (harness.state.receipts.totals().bytes, rows(&mut harness.state)),
        (0, before)
    );
}

#[test]
fn at_a_limit_only_the_users_with_many_receipts_are_refused() {
    let of = |party: u64, id: u128| {
        let mut command = keyed(id, 0, event("e"));
        command.key.as_mut().unwrap().party = Some(party);
        command
    };
    for is_by_count in [true, false] {
        let mut harness = Harness::new();
        harness.commands(&Vec::from_iter((0..10).map(|id| of(2, id))));
        // The rest of the reserve has room for five receipts. These totals are not those of the rows.
        harness.verifies = false;
        let receipts = harness.state.receipts.totals_mut();
        match is_by_count {
            true => receipts.count = RECEIPTS_MAX / 2 * 3 - 5,
            false => receipts.bytes = RECEIPT_BYTES_MAX / 2 * 3 - receipts.bytes / 2,
        }
        let (outcomes, _) = harness.commands(&[of(2, 10), of(1, 11), of(1, 12), of(1, 13), of(1, 14), of(3, 15)]);
        let accepted = Vec::from_iter(outcomes.iter().map(|outcome| *outcome != Outcome::TooManyKeys));
        assert_eq!(accepted, [false, true, true, true, false, true]);
    }
}
