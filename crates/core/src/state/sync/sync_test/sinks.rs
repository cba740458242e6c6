//! Sinks as holders of their filters.

use crate::command::{ChangeJob, ChangeSink, Item, JobChange, SinkHold};
use crate::limits::SINKS_MAX;
use crate::position::MessagePosition;
use crate::state::testing::*;
use crate::state::{Outcome, SyncRefusal};
use crate::topic::TopicFilter;

fn change(harness: &mut Harness, name: &str, change: JobChange, cursor: u64) -> Outcome {
    let (name, revision) = (
        name.to_owned(),
        harness
            .state
            .definitions()
            .sinks
            .get(name)
            .map_or(0, |sink| sink.revision),
    );
    let hold = SinkHold {
        filters: vec![TopicFilter::parse("a/#").unwrap(), TopicFilter::parse("a/+").unwrap()],
        cursor: MessagePosition::end_of(cursor),
    };
    let job = ChangeJob { name, revision, change };
    let outcome = harness.batch(&[ChangeSink::new(job, hold).into()]).0.remove(0);
    verify_interest(&mut harness.state);
    outcome
}

fn set(harness: &mut Harness, name: &str) -> Outcome {
    let put = JobChange::Put {
        definition: "{}".into(),
        secret: Some("secret".into()),
        is_paused: false,
        starts_over: false,
    };
    change(harness, name, put, 0)
}

/// Trims, and returns the revisions of the messages that are left.
fn stored(harness: &mut Harness, keep_bytes: u64) -> Vec<u64> {
    harness.items(&[Item::Trim {
        limit: 1_000,
        keep_bytes,
        keep_us: u64::MAX,
    }]);
    let waiting = harness
        .state
        .snapshot()
        .waiting_after(MessagePosition::default(), 100, usize::MAX)
        .unwrap();
    waiting.rows.iter().map(|row| row.change.revision).collect()
}

#[test]
fn messages_wait_from_the_creation_until_the_node_of_the_sink_reports_them() {
    let mut harness = Harness::new();
    harness.run(event("a/before"));
    set(&mut harness, "s");
    harness.batch(&[
        event("a/1"),
        event("b/1"),
        put("a/2", "1").into(),
        put("a/2", "2").into(),
        event("a/3"),
    ]);
    set(&mut harness, "s");
    assert_eq!(stored(&mut harness, u64::MAX), [3, 5, 6, 7]);

    change(&mut harness, "s", JobChange::Assign(1), 7);
    let of_another = change(&mut harness, "s", JobChange::Report(2, "{}".into()), 7);
    assert_eq!(of_another, SyncRefusal::Conflict.into());
    for cursor in [5, 3] {
        change(&mut harness, "s", JobChange::Report(1, "{}".into()), cursor);
        assert_eq!(stored(&mut harness, u64::MAX), [6, 7]);
    }
    change(&mut harness, "s", JobChange::Delete, 0);
    assert_eq!(stored(&mut harness, u64::MAX), [6]);
    assert_eq!(harness.state.snapshot().sink_secret("s"), Ok(None));
}

#[test]
fn a_report_from_before_the_stored_one_does_not_replace_it() {
    let mut harness = Harness::new();
    set(&mut harness, "s");
    harness.batch(&[event("a/1"), event("a/2")]);
    change(&mut harness, "s", JobChange::Assign(1), 0);
    for (report, cursor, expected) in [("two", 3, "two"), ("one", 2, "two"), ("error", 3, "error")] {
        change(&mut harness, "s", JobChange::Report(1, report.into()), cursor);
        assert_eq!(harness.state.definitions().sinks["s"].report, expected);
    }
}

#[test]
fn a_restored_sink_is_paused_and_keeps_its_messages_but_not_its_secret() {
    let mut harness = Harness::new();
    set(&mut harness, "s");
    harness.run(event("a/1"));
    assert!(harness.state.snapshot().sink_secret("s").unwrap().is_some());
    harness.restore();
    assert_eq!(stored(&mut harness, u64::MAX), [2]);
    let (sink, snapshot) = (harness.state.definitions().sinks["s"].clone(), harness.state.snapshot());
    assert!(sink.is_paused && snapshot.sink_secret("s") == Ok(None) && snapshot.dropped_of(&sink.input).is_none());
    assert!(stored(&mut harness, 0).is_empty());
    let snapshot = harness.state.snapshot();
    assert_eq!(
        snapshot.dropped_of(&snapshot.sinks()["s"].input),
        Some(MessagePosition::first_of(2))
    );
}

#[test]
fn the_number_of_sinks_is_limited() {
    let mut harness = Harness::new();
    (0..SINKS_MAX).for_each(|number| assert_eq!(set(&mut harness, &number.to_string()), Outcome::Done));
    assert_eq!(
        set(&mut harness, "more"),
        Outcome::TooMany(crate::keyspace::DefinitionKind::Sink)
    );
    assert_eq!(set(&mut harness, "0"), Outcome::Done);
}
