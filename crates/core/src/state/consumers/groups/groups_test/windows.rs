//! The number of messages that a member gets at a time.

use super::*;

const GROUP: &str = "$share/g/work";

/// A member with a full window, and `count` events in all, each after `others` of another topic.
fn behind(count: usize, others: usize) -> World {
    let mut w = World::new();
    w.window_max = GROUP_WINDOW_MAX;
    w.join("a", GROUP, 1);
    w.h.verifies = false;
    let step = [vec![Operation::from(put("other", "x")); others], vec![event("work")]].concat();
    for operations in vec![step; count].concat().chunks(256) {
        let (_, applied) = w.h.batch(operations);
        w.tell(applied.assigned);
    }
    assert_eq!(w.told().len(), GROUP_WINDOW_MIN.into());
    w
}

/// Acknowledges all messages of `client`, sets its window, and returns how many messages it gets.
fn acknowledge(w: &mut World, client: &str, window: Option<u16>) -> usize {
    let session = w.session(client).unwrap();
    let progress = Progress {
        settled: session.assigned.keys().map(|(position, _)| *position).collect(),
        window,
        ..Progress::default()
    };
    w.send_command(client, progress);
    w.told().len()
}

#[test]
fn one_command_fills_the_window_that_the_node_has_set() {
    let mut w = behind(6_000, 2);
    assert_eq!(acknowledge(&mut w, "a", None), 128);
    assert_eq!(acknowledge(&mut w, "a", Some(1_000)), 1_000);
    assert_eq!(acknowledge(&mut w, "a", Some(0)), 1);
    assert_eq!(acknowledge(&mut w, "a", Some(u16::MAX)), 4_096);
}

#[test]
fn each_connection_begins_with_the_narrowest_window() {
    let mut w = behind(1_000, 0);
    assert_eq!(acknowledge(&mut w, "a", Some(512)), 512);
    w.disconnect("a");
    w.connect("a");
    assert_eq!(w.told().len(), 128);
}

#[test]
fn an_entry_assigns_a_limited_number_of_bytes() {
    let mut w = World::new();
    w.join("a", GROUP, 1);
    w.disconnect("a");
    w.h.verifies = false;
    let payload = "x".repeat(ENTRY_SERVE_ROWS_MAX * crate::limits::GROUP_SERVE_ROW_BYTES / 4);
    for _ in 0..6 {
        w.h.batch(&[put("work", &payload).into()]);
    }
    w.connect("a");
    assert_eq!(w.told().len(), 4);
    assert!(w.h.state.assign_due());
}
