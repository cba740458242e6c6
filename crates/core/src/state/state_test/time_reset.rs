//! Log time that is set back.

use std::assert_matches;

use super::receipts::keyed;
use super::*;
use crate::limits::RECEIPT_AGE_US;

const YEAR_US: u64 = 365 * 86_400_000_000;

/// Applies `commands` a year ahead, and then returns to the right time.
fn after_reset(commands: &[Command]) -> Harness {
    let mut node = Harness::new();
    node.now_us += YEAR_US;
    node.commands(commands);
    node.now_us = START_US;
    node.items(&[Item::ResetTime]);
    assert_eq!(node.state.log_time_us(), START_US);
    node
}

fn command(operation: impl Into<Operation>) -> Command {
    operation.into().into()
}

#[test]
fn new_writes_win_against_values_and_deletions_of_the_wrong_time() {
    let mut commands = Vec::from(["a", "b", "c", "d"].map(|name| command(put(name, "ahead"))));
    commands.push(command(delete("d")));
    let mut node = after_reset(&commands);
    for write in [
        put("a", "new"),
        put_at("b", "new", START_US),
        put_at("d", "new", START_US),
    ] {
        let name = write.topic.to_string();
        node.run(write);
        assert_eq!(node.get(&name).unwrap().timestamp_us(), START_US, "{name}");
        assert_matches!(node.run(put_at(&name, "old", START_US - 1)), Outcome::Superseded { .. });
    }
    assert_matches!(node.run(delete_at("c", START_US)), Outcome::Deleted { .. });
}

#[test]
fn rows_of_the_wrong_time_hold_up_no_housekeeping() {
    let mut node = after_reset(&[keyed(1, 1, put("a", "1")), command(delete("a"))]);
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: RECEIPT_AGE_US,
        revisions: 0,
    });
    node.commands(&[keyed(2, 1, put("b", "1")), command(delete("b"))]);
    node.run(Put {
        expiry_s: Some(1),
        ..put("c", "1")
    });
    node.now_us += RECEIPT_AGE_US;
    node.items(&[
        Item::DropReceipts { limit: 9 },
        Item::Compact { limit: 9 },
        Item::Expire { limit: 9 },
    ]);
    assert_eq!(node.state.receipts.totals().count, 0);
    assert!(node.tombstone("b").is_none() && node.get("c").is_none());
}
