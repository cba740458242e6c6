//! The rows and topics of alerts.

use super::*;
use crate::command::{AlertPlace, AlertState, ChangeAlert, ChangeJob, JobChange, Transition, Transitions};
use crate::keyspace::job::alert::AlertJob;
use crate::limits::OUTAGE_MIN_US;

const RAISED: AlertState = AlertState {
    since_us: 1,
    is_raised: true,
    has_expired: false,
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
