//! Idempotency keys.

use std::time::Duration;

use super::*;
use crate::command::RequestKey;
use crate::limits::{RECEIPT_AGE_US, RECEIPT_BYTES_MAX, RECEIPTS_MAX};

fn keyed(id: u128, request: u128, operation: impl Into<Operation>) -> Command {
    Command::from(operation.into()).with_key(Some(RequestKey { id, request }))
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
    assert_eq!(harness.state.receipts.count, commands.len() as u64);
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
        assert_eq!(harness.state.receipts.count, left);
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
        (harness.state.receipts.count, harness.state.receipts.bytes) = (count, bytes);
        assert!(harness.state.receipts_due(u64::MAX, Duration::ZERO));
        assert_eq!(
            harness.commands(&commands).0,
            [Outcome::Published { revision: 1 }, Outcome::TooManyKeys]
        );
    }
}
