//! Erased values are hidden at once and dropped later, however many erasures there are.

use std::assert_matches;

use super::history_test::{define, versions};
use crate::command::{ChangeHistory, EraseHistory, HistoryDefinition, Item, Operation, Put};
use crate::keyspace::TopicRecord;
use crate::keyspace::history::History;
use crate::limits::HISTORY_ERASURES_MAX;
use crate::position::MessagePosition;
use crate::state::testing::{Harness, delete, open, put, topic, verify_image};
use crate::state::*;
use crate::store::{Direction, Store};

fn with_history(is_partitioned: bool) -> Harness {
    force_partitions(is_partitioned);
    let (mut node, history) = (Harness::new(), define("h", "a/#", &[], 1 << 20));
    let definition = history.definition.map(|small| HistoryDefinition {
        keep_bytes: 1 << 30,
        ..*small
    });
    let definition = definition.map(Box::new);
    node.batch(&[ChangeHistory { definition, ..history }.into()]);
    node
}

fn erase(filter: &str) -> Operation {
    EraseHistory(filter.parse().unwrap()).into()
}

fn history(node: &Harness) -> &History {
    node.state.histories().named("h").unwrap()
}

fn sweep(node: &mut Harness) {
    while node.state.histories().need_trim(node.now_us, true) {
        node.items(&[Item::TrimHistories]);
    }
}

/// The payloads of `name`, the current one last; `-` is a deletion.
fn payloads(node: &mut Harness, name: &str) -> String {
    let versions = versions(node, name).into_iter();
    let payloads = versions.map(|version| version.record().map_or("-".into(), TopicRecord::payload));
    String::from_utf8(Vec::from_iter(payloads).join(&b' ')).unwrap()
}

fn is_stored(node: &mut Harness, text: &str) -> bool {
    node.checkpoint();
    let store = node.store.snapshot();
    let mut values = store.range(&[], None, Direction::Ascending).map(|row| row.unwrap().1);
    values.any(|value| value.windows(text.len()).any(|part| part == text.as_bytes()))
}

#[test]
fn earlier_values_are_hidden_at_once_and_later_ones_are_kept() {
    for (is_partitioned, is_restored) in [(false, false), (true, false), (true, true)] {
        let mut node = with_history(is_partitioned);
        let write = |payload| ["a/x/gone", "a/x/stays", "a/x2"].map(|name| put(name, payload).into());
        node.batch(&[put("a/x/gone", "secret").into(), put("a/x/stays", "secret").into()]);
        let then = node.state.revision();
        node.batch(&write("1"));
        node.batch(&[delete("a/x/gone").into(), erase("a/x/#"), put("a/x/gone", "0").into()]);
        node.batch(&write("2"));
        node.checkpoint();
        match is_restored {
            true => node.restore(),
            false => node.state = open(&node.store),
        }
        for is_swept in [false, true] {
            assert_eq!(is_stored(&mut node, "secret"), !is_swept);
            assert_eq!(history(&node).erasures.is_empty(), is_swept);
            let all = ["a/x/gone", "a/x/stays", "a/x2"].map(|name| payloads(&mut node, name));
            assert_eq!(all, ["0 2", "1 2", "1 2"]);
            let past = node.state.snapshot().past(None).unwrap();
            assert_eq!(past.as_of(then).unwrap().get(&topic("a/x/stays")).unwrap(), None);
            let feed = past.changes_after(MessagePosition::end_of(past.horizon().revision), 99, 9_999, |_| true);
            let shown = feed.unwrap().into_iter().filter(|entry| entry.version.is_some());
            let topics = Vec::from_iter(shown.map(|entry| entry.change.topic.to_string()));
            assert_eq!(topics, ["a/x2", "a/x/gone", "a/x/gone", "a/x/stays", "a/x2"]);
            verify_image(&mut node.state, 200);
            sweep(&mut node);
        }
    }
}

#[test]
fn erasures_add_up_neither_in_memory_nor_as_partitions() {
    let mut node = with_history(true);
    node.verifies = false;
    for round in 0..3 * HISTORY_ERASURES_MAX {
        let name = format!("a/{round}");
        node.batch(&[put(&name, "secret").into(), delete(&name).into(), erase(&name)]);
        node.batch(&[put("a/other", "x").into()]);
        sweep(&mut node);
        assert!(history(&node).erasures.is_empty() && history(&node).partitions.list.len() <= 1);
    }
    assert_eq!(versions(&mut node, "a/other").len(), 3 * HISTORY_ERASURES_MAX);
    assert!(!is_stored(&mut node, "secret"));
    assert_eq!(node.state.snapshot().full_digest().unwrap(), node.state.digest());
}

#[test]
fn erasures_during_a_sweep_wait_for_the_next_one() {
    let mut node = with_history(true);
    node.verifies = false;
    // More than one entry can copy. The topic that is erased second is copied first.
    node.batch(&[put("a/0", "secret").into(), delete("a/0").into()]);
    (0..12).for_each(|_| drop(node.batch(&[put("a/large", &"x".repeat(1 << 20)).into()])));
    node.batch(&[erase("a/other")]);
    node.items(&[Item::TrimHistories]);
    assert!(history(&node).partitions.copy.is_some());
    let (outcomes, _) = node.batch(&vec![erase("a/0"); HISTORY_ERASURES_MAX]);
    assert_eq!(outcomes.last(), Some(&Outcome::HistoryRefused(HistoryRefusal::Erasing)));
    assert_eq!(History::parse(&history(&node).encode()).unwrap(), *history(&node));
    sweep(&mut node);
    assert!(!is_stored(&mut node, "secret") && versions(&mut node, "a/large").len() == 12);
    assert_matches!(node.batch(&[erase("#")]).0[0], Outcome::Applied { .. });
    assert_eq!(node.batch(&[erase("b/#")]).0, [Outcome::NotFound]);
}

#[test]
fn a_late_write_is_no_repetition_of_an_erased_one() {
    let mut node = with_history(false);
    let late = Operation::from(Put {
        timestamp_us: Some(5),
        ..put("a", "late")
    });
    node.batch(&[put("a", "now").into(), late.clone(), erase("a"), late]);
    assert_eq!(payloads(&mut node, "a"), "late now");
    sweep(&mut node);
    assert_eq!(payloads(&mut node, "a"), "late now");
}
