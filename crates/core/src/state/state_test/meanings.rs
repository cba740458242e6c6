//! Definitions keep the meaning of the version that has stored them.

use super::*;
use crate::command::{ChangeGroup, ChangeJob, ChangeSink, GroupPolicy, JobChange, SinkHold};
use crate::feature::FeatureLevel;
use crate::meaning::Meaning;
use crate::state::former;
use crate::state::former::{CHANGES_MEANINGS, MARKS_MEANINGS};

const GROUP: &str = "$share/g/a";

fn set_policy(h: &mut Harness, meaning: Option<Meaning>) {
    let policy = Some(GroupPolicy {
        meaning,
        ..GroupPolicy::default()
    });
    let scope = "g".to_owned();
    h.batch(&[ChangeGroup::SetPolicy { scope, policy }.into()]);
}

fn set_both(h: &mut Harness) {
    set_policy(h, None);
    let job = ChangeJob {
        name: "s".to_owned(),
        revision: h.state.definitions().sinks.get("s").map_or(0, |sink| sink.revision),
        change: JobChange::Put {
            definition: "{}".into(),
            secret: None,
            is_paused: true,
            starts_over: false,
        },
    };
    let (outcomes, _) = h.batch(&[ChangeSink::new(job, SinkHold::default()).into()]);
    assert_eq!(outcomes, [Outcome::Done]);
}

/// The marks of the policy and of the sink.
fn marks(h: &mut Harness) -> (Option<Meaning>, bool) {
    let snapshot = h.state.snapshot();
    let (_, policy) = snapshot.group_policies().next().unwrap();
    (policy.meaning, snapshot.sinks()["s"].is_of_0_4)
}

fn defined_at(level: FeatureLevel) -> Harness {
    let mut h = Harness::at(level);
    set_both(&mut h);
    h
}

#[test]
fn the_raise_past_level_6_marks_definitions_and_changes_keep_the_mark() {
    let mut h = defined_at(former::level(5));
    let worker = h.connect("worker", true, 0);
    h.subscribe(worker, GROUP, 1);
    assert_eq!(marks(&mut h), (None, false));
    h.items(&[Item::RaiseLevel(MARKS_MEANINGS)]);
    h.leave(worker);
    assert!(h.state.snapshot().group(GROUP).is_none());
    h.checkpoint();
    h.state = open(&h.store);
    assert_eq!(marks(&mut h), (Some(Meaning::V0_4), true));
    set_both(&mut h);
    assert_eq!(marks(&mut h), (Some(Meaning::V0_4), true));

    set_policy(&mut h, Some(Meaning::V0_5));
    let worker = h.connect("worker", true, 0);
    h.subscribe(worker, GROUP, 1);
    h.leave(worker);
    assert!(h.state.snapshot().group(GROUP).is_some());
}

#[test]
fn definitions_that_have_been_at_level_6_get_no_mark() {
    let mut h = defined_at(former::level(5));
    for level in [CHANGES_MEANINGS, MARKS_MEANINGS] {
        h.items(&[Item::RaiseLevel(level)]);
        set_both(&mut h);
        assert_eq!(marks(&mut h), (None, false));
    }
    assert_eq!(marks(&mut defined_at(MARKS_MEANINGS)), (Some(Meaning::V0_5), false));
}
