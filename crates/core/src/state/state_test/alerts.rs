//! The rows and topics of alerts.

use super::*;
use crate::command::{AlertPlace, AlertState, ChangeAlert, ChangeJob, JobChange, Transition, Transitions};
use crate::keyspace::job::alert::AlertJob;
use crate::keyspace::job::lapse::LapseKind;
use crate::limits::OUTAGE_MIN_US;

const RAISED: AlertState = AlertState {
    since_us: 1,
    is_raised: true,
    is_unknown: false,
    causes: None,
};

fn row(node: &Harness, name: &str) -> Option<AlertJob> {
    node.state.definitions().alerts.get(name).cloned()
}

/// Unlike `run`, this allows changes that no topic shows.
fn apply(node: &mut Harness, operation: impl Into<Operation>) -> Outcome {
    node.batch(&[operation.into()]).0.remove(0)
}

fn change(node: &mut Harness, name: &str, below: &str, change: JobChange) -> Outcome {
    let place = AlertPlace {
        roots: "a/+".parse().unwrap(),
        below: below.to_owned(),
    };
    let (revision, name) = (row(node, name).map_or(0, |row| row.revision), name.to_owned());
    let job = ChangeJob { name, revision, change };
    apply(node, ChangeAlert { place, job })
}

fn set(node: &mut Harness, name: &str, below: &str) -> Outcome {
    let put = JobChange::Put {
        definition: "{}".into(),
        secret: None,
        is_paused: false,
        starts_over: true,
    };
    change(node, name, below, put)
}

/// Raises or clears the alert `x` for `a/1`.
fn transit(node: &Harness, is_raised: bool) -> Transitions {
    let row = row(node, "x").unwrap();
    Transitions {
        name: "x".to_owned(),
        revision: row.revision,
        node_id: row.node_id,
        ages_from_us: row.input.ages_from_us,
        objects: vec![Transition {
            root: "a/1".to_owned(),
            state: is_raised.then_some(RAISED),
            payload: is_raised.then(|| "{}".into()),
        }],
    }
}

fn commit(node: &mut Harness, is_raised: bool) {
    let transitions = transit(node, is_raised);
    assert_eq!(apply(node, transitions), Outcome::Counted { count: 1 });
}

#[test]
fn a_former_node_or_definition_writes_nothing() {
    let mut node = Harness::new();
    set(&mut node, "x", "alert");
    let of_former_node = transit(&node, true);
    change(&mut node, "x", "alert", JobChange::Assign(2));
    assert_eq!(node.run(of_former_node), SyncRefusal::Conflict.into());
    let of_former_definition = transit(&node, true);
    set(&mut node, "x", "alert");
    assert_eq!(node.run(of_former_definition), SyncRefusal::Conflict.into());
    assert!(node.get("a/1/alert").is_none());
    assert_eq!(set(&mut node, "y", "alert"), SyncRefusal::Conflict.into());
}

#[test]
fn a_moved_alert_takes_its_topic_along_and_a_deleted_one_stays_until_it_is_cleared() {
    let mut node = Harness::new();
    set(&mut node, "x", "old");
    node.run(put_at("a/1/old", "forged", node.state.log_time_us() + 1_000_000));
    commit(&mut node, true);
    assert_eq!(node.get("a/1/old").unwrap().alert(), Some("x"));
    set(&mut node, "x", "new");
    node.restore();
    commit(&mut node, true);
    assert_eq!(
        (node.get("a/1/old").is_some(), node.get("a/1/new").is_some()),
        (false, true)
    );
    change(&mut node, "x", "new", JobChange::Delete);
    assert_eq!(
        row(&node, "x").map(|row| (row.input.raised, row.input.is_deleted)),
        Some((1, true))
    );
    // The topic is no longer that of an alert.
    node.run(put("a/1/new", "of a client"));
    commit(&mut node, false);
    assert_eq!((row(&node, "x"), node.get("a/1/new").is_some()), (None, true));
}

#[test]
fn only_a_long_gap_without_contact_is_an_outage() {
    let mut node = Harness::new();
    set(&mut node, "x", "alert");
    let before_outage = transit(&node, true);
    let mut resume = |gap_us, contact_ago_us| {
        node.now_us = node.state.log_time_us() + gap_us;
        let contact_until_us = node.now_us - contact_ago_us;
        node.items(&[Item::Resume { contact_until_us }]);
        row(&node, "x").unwrap().input.ages_from_us == node.state.log_time_us()
    };
    assert!(!resume(10 * OUTAGE_MIN_US, OUTAGE_MIN_US / 2));
    assert!(!resume(OUTAGE_MIN_US / 2, 10 * OUTAGE_MIN_US));
    assert!(resume(OUTAGE_MIN_US, OUTAGE_MIN_US));
    assert_eq!(node.run(before_outage), SyncRefusal::Conflict.into());
    node.restore();
    set(&mut node, "later", "other");
    assert_eq!(
        row(&node, "later").unwrap().input.ages_from_us,
        row(&node, "x").unwrap().input.ages_from_us
    );
}

/// The kind of each lapse, and its start and end in minutes from `start_us`.
fn lapses(node: &Harness, start_us: u64) -> Vec<(LapseKind, u64, u64)> {
    let minutes = |time_us: u64| (time_us - start_us + OUTAGE_MIN_US / 2) / OUTAGE_MIN_US;
    let lapses = node.state.definitions().lapses.list;
    Vec::from_iter((lapses.iter()).map(|lapse| (lapse.kind, minutes(lapse.from_us), minutes(lapse.to_us))))
}

#[test]
fn a_refusal_is_an_outage_although_entries_follow_and_the_state_is_restored() {
    let mut node = Harness::new();
    set(&mut node, "x", "alert");
    let start_us = node.state.log_time_us();
    for (minute, item) in [(1, Item::Refuse), (5, Item::Refuse), (9, Item::Expire { limit: 0 })] {
        node.now_us = start_us + minute * OUTAGE_MIN_US;
        node.items(&[item]);
    }
    node.restore();
    node.items(&[Item::Resume { contact_until_us: 0 }]);
    assert_eq!(lapses(&node, start_us), [(LapseKind::Outage, 1, 9)]);
    assert_eq!(row(&node, "x").unwrap().input.ages_from_us, node.state.log_time_us());

    node.items(&[Item::Refuse]);
    node.items(&[Item::Resume { contact_until_us: 0 }]);
    assert_eq!(lapses(&node, start_us).len(), 1, "a short refusal is no outage");
    assert_eq!(node.state.definitions().lapses.refused_since_us, 0);
}

#[test]
fn a_reset_takes_back_a_jump_and_the_timestamps_that_followed_it() {
    let mut node = Harness::new();
    node.run(put("a/1/state", "before"));
    let start_us = node.state.log_time_us();
    let at = |minute: u64| start_us + minute * OUTAGE_MIN_US;
    node.now_us = at(1_001);
    node.items(&[Item::Jump { from_us: at(1) }]);
    assert_eq!(lapses(&node, start_us), [(LapseKind::Jump, 1, 1_001)]);
    node.now_us = at(1_002);
    node.run(put("a/2/state", "ahead"));
    node.now_us = at(1_010);
    node.items(&[Item::Expire { limit: 0 }]);
    node.now_us = at(10);
    node.items(&[Item::ResetTime]);
    node.restore();
    assert_eq!(lapses(&node, start_us), [(LapseKind::Reset, 1_010, 10)]);
    node.now_us = at(1_005);
    apply(&mut node, put("a/3/state", "later"));
    let corrected = ["a/1/state", "a/2/state", "a/3/state"].map(|topic| {
        let record = node.get(topic).unwrap();
        let time_us = (node.state.definitions().lapses).corrected_us(record.timestamp_us(), record.revision());
        (time_us + OUTAGE_MIN_US / 2 - start_us) / OUTAGE_MIN_US
    });
    assert_eq!(corrected, [0, 2, 1_005]);
}
