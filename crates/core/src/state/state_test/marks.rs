//! At level 7, definitions have the mark of the version that has stored them. Level 8 replaces it with settings.

use super::*;
use crate::command::{ChangeGroup, ChangeJob, ChangeSink, GroupPolicy, JobChange, PolicyMark, SinkHold};
use crate::feature::{DROPS_MARKS, FeatureLevel};
use crate::state::former;
use crate::state::former::{CHANGES_MEANINGS, MARKS_MEANINGS};

const GROUP: &str = "$share/g/a";

fn set_policy(h: &mut Harness, mark: Option<PolicyMark>) {
    let policy = Some(GroupPolicy {
        mark,
        ..GroupPolicy::default()
    });
    let scope = "g".to_owned();
    h.batch(&[ChangeGroup::SetPolicy { scope, policy }.into()]);
}

fn set_both(h: &mut Harness) {
    set_policy(h, None);
    put_sink(h, "{}");
}

fn put_sink(h: &mut Harness, definition: &str) {
    let put = JobChange::Put {
        definition: definition.to_owned().into(),
        secret: None,
        is_paused: true,
        starts_over: false,
    };
    change_sink(h, put);
}

fn revision_of_sink(h: &Harness) -> u64 {
    h.state.definitions().sinks.get("s").map_or(0, |sink| sink.revision)
}

fn change_sink(h: &mut Harness, change: JobChange) {
    let (name, revision) = ("s".to_owned(), revision_of_sink(h));
    let job = ChangeJob { name, revision, change };
    let (outcomes, _) = h.batch(&[ChangeSink::new(job, SinkHold::default()).into()]);
    assert_eq!(outcomes, [Outcome::Done]);
}

/// The definition of the sink after the raise to level 8 and a restart.
fn converted_sink(h: &mut Harness) -> String {
    h.items(&[Item::RaiseLevel(DROPS_MARKS)]);
    h.checkpoint();
    h.state = open(&h.store);
    let sink = h.state.definitions().sinks["s"].clone();
    assert!(!sink.is_of_0_4);
    assert_eq!(sink.unmarked_definition(), sink.definition);
    String::from_utf8(sink.definition.to_vec()).unwrap()
}

/// The marks of the policy and of the sink.
fn marks(h: &mut Harness) -> (Option<PolicyMark>, bool) {
    let snapshot = h.state.snapshot();
    let (_, policy) = snapshot.group_policies().next().unwrap();
    (policy.mark, snapshot.sinks()["s"].is_of_0_4)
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
    assert_eq!(marks(&mut h), (Some(PolicyMark::V0_4), true));
    set_both(&mut h);
    assert_eq!(marks(&mut h), (Some(PolicyMark::V0_4), true));

    set_policy(&mut h, Some(PolicyMark::V0_5));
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
    assert_eq!(marks(&mut defined_at(MARKS_MEANINGS)), (Some(PolicyMark::V0_5), false));
}

#[test]
fn level_8_gives_a_policy_of_0_4_the_settings_that_equal_its_mark() {
    let mut h = defined_at(former::level(5));
    let worker = h.connect("worker", true, 0);
    h.subscribe(worker, GROUP, 1);
    h.items(&[Item::RaiseLevel(DROPS_MARKS)]);
    h.leave(worker);
    assert!(h.state.snapshot().group(GROUP).is_none());
    h.checkpoint();
    h.state = open(&h.store);
    let stored = |h: &mut Harness| {
        let snapshot = h.state.snapshot();
        let (_, policy) = snapshot.group_policies().next().unwrap();
        (policy.idle_timeout_s, policy.is_shared, policy.mark)
    };
    assert_eq!(stored(&mut h), (Some(0), true, None));
    // A node has proposed it before the raise.
    set_policy(&mut h, Some(PolicyMark::V0_5));
    assert_eq!(stored(&mut h), (None, false, None));
}

#[test]
fn level_8_lets_only_sinks_of_0_4_verify_everything() {
    let definition =
        |query: &str, marks: &str| format!(r#"{{"settings":{{"to":"postgres://a@db/x?{query}"}}{marks}}}"#);
    for (level, query, marks, expected) in [
        (5, "sslmode=require", "", "sslmode=verify-full"),
        (5, "port=1&sslmode=verify-ca", "", "port=1&sslmode=verify-full"),
        (5, "ssl=true&port=1", "", "sslmode=verify-full&port=1"),
        (5, "sslmode=disable", "", "sslmode=disable"),
        (5, "sslmode=require", r#","meaning":"0.5""#, "sslmode=require"),
        (5, "sslmode=require", r#","was_run_by_0_5":true"#, "sslmode=require"),
        (6, "sslmode=require", "", "sslmode=require"),
        (7, "sslmode=require", r#","meaning":"0.4""#, "sslmode=verify-full"),
    ] {
        let mut h = Harness::at(former::level(level));
        put_sink(&mut h, &definition(query, marks));
        assert_eq!(converted_sink(&mut h), definition(expected, ""), "{level} {marks}");
    }
}

#[test]
fn level_8_stores_the_route_of_a_plain_webhook() {
    let (direct, proxy) = (r#","route":"direct""#, r#","route":"proxy""#);
    // The age of a report that names the proxy, in revisions.
    for (scheme, route, age, expected) in [
        ("http", "", None, direct),
        ("http", proxy, None, proxy),
        ("HTTP", "", Some(0), proxy),
        ("http", "", Some(1), direct),
        ("http", direct, Some(0), direct),
        ("https", proxy, Some(0), ""),
    ] {
        let definition = |route| format!(r#"{{"settings":{{"to":"{scheme}://a/?sslmode=require"}}{route}}}"#);
        let mut h = Harness::at(MARKS_MEANINGS);
        put_sink(&mut h, &definition(route));
        if let Some(age) = age {
            let revision = revision_of_sink(&h) - age;
            let report = format!(r#"{{"revision":{revision},"progress":{{"route":"proxy"}}}}"#);
            change_sink(&mut h, JobChange::Report(0, report.into()));
        }
        assert_eq!(converted_sink(&mut h), definition(expected));
    }
}
