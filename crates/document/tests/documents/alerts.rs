//! The verdicts of alerts, their transitions, and the value that they write.

use banyan_core::command::AlertState;
use banyan_document::alert::Verdict::{Doubt, Ends, Expired, Holds, Lingers};
use banyan_document::alert::{Parser, Rule, Verdict, Wait, next_state};
use banyan_document::{Condition, Fields, Object, Part};

const S: u64 = 1_000_000;
const NOW_US: u64 = 1_800_000_000 * S;

fn rule(raises: &str, clears: Option<&str>, select: &[&str]) -> Result<Rule, String> {
    let parse = |text| Condition::parse_of_query(text).unwrap();
    let select = Vec::from_iter(select.iter().map(ToString::to_string));
    Rule::new(parse(raises), clears.map(parse), &select)
}

/// The object `a`, whose topic `state` was written `age_s` ago.
fn with_object<T>(state: &str, age_s: u64, work: impl FnOnce(Object<'_>) -> T) -> T {
    let fields = Fields {
        topic: "a/state",
        timestamp_us: NOW_US - age_s * S,
        publisher: "p",
        content_type: None,
    };
    let part = Part {
        fields,
        payload: state.as_bytes(),
        is_alert: false,
    };
    work(Object::new("a", &[part]).unwrap())
}

/// The verdict, and the seconds until the review. The last outage has ended `outage_s` ago.
fn judge(rule: &Rule, (state, age_s): (&str, u64), is_raised: bool, outage_s: u64) -> (Verdict, Option<u64>) {
    let parsed = with_object(state, age_s, |object| Parser::of([rule].into_iter()).parse(object));
    let judgement = rule.judge(&parsed, is_raised, NOW_US, NOW_US - outage_s * S);
    (
        judgement.verdict,
        judgement.review_at_us.map(|at_us| (at_us - NOW_US) / S),
    )
}

fn wait(duration_s: u64) -> Wait {
    Wait {
        duration_us: duration_s * S,
        ..Wait::default()
    }
}

/// The state after each of `verdicts`, one a second: `-` none, `p` pending, `R` raised. Also returns the last `since`.
fn states(duration_s: u64, verdicts: &[Verdict]) -> (String, Option<u64>) {
    let mut state = None;
    let text = String::from_iter(verdicts.iter().zip(0..).map(|(verdict, second)| {
        state = next_state(state, *verdict, second * S, wait(duration_s));
        state.map_or('-', |state: AlertState| if state.is_raised { 'R' } else { 'p' })
    }));
    (text, state.map(|state| state.since_us / S))
}

#[test]
fn a_condition_must_hold_for_the_whole_duration() {
    assert_eq!(states(0, &[Ends, Holds, Holds]), ("-RR".into(), Some(1)));
    assert_eq!(states(2, &[Holds, Holds, Holds, Holds]), ("ppRR".into(), Some(0)));
    assert_eq!(
        states(2, &[Holds, Ends, Holds, Holds, Holds]),
        ("p-ppR".into(), Some(2))
    );
    assert_eq!(states(2, &[Holds, Lingers, Holds]), ("p-p".into(), Some(2)));
}

#[test]
fn only_an_end_clears_a_raised_alert() {
    let verdicts = [Holds, Lingers, Doubt, Expired, Holds, Ends, Lingers, Doubt, Expired];
    assert_eq!(states(0, &verdicts), ("RRRRR----".into(), None));
    assert_eq!(states(0, &verdicts[..5]).1, Some(0));
}

#[test]
fn a_doubt_neither_raises_a_pending_alert_nor_starts_it_again() {
    assert_eq!(states(1, &[Holds, Doubt, Expired, Holds]), ("pppR".into(), Some(0)));
}

#[test]
fn a_duration_starts_again_after_the_time_was_set_back() {
    let pending = next_state(None, Holds, 1_000 * S, wait(10));
    let since_s = |state, now_s| next_state(state, Holds, now_s * S, wait(10)).unwrap().since_us / S;
    assert_eq!([since_s(pending, 999), since_s(pending, 500)], [1_000, 500]);
    assert_eq!(since_s(next_state(pending, Holds, 1_010 * S, wait(10)), 500), 1_000);
}

#[test]
fn a_new_condition_starts_a_duration_again_and_an_outage_leaves_time_to_report() {
    let pending = next_state(None, Holds, 100 * S, wait(600));
    let replaced = Wait {
        pending_from_us: 200 * S,
        ..wait(600)
    };
    assert_eq!(next_state(pending, Holds, 201 * S, replaced).unwrap().since_us, 201 * S);
    let due_s = |duration_s, end_s| {
        let outage_end_us = end_s * S;
        Wait {
            outage_end_us,
            ..wait(duration_s)
        }
        .due_us(pending.unwrap())
        .unwrap()
            / S
    };
    assert_eq!(
        [due_s(600, 200), due_s(600, 900), due_s(10, 900), due_s(0, 900)],
        [700, 960, 910, 900]
    );
}

#[test]
fn until_matters_only_while_the_alert_is_raised() {
    let rule = rule("$.state.c > 8", Some("$.state.c < 6"), &[]).unwrap();
    let verdicts = |is_raised| {
        [r#"{"c":9}"#, r#"{"c":7}"#, r#"{"c":5}"#, "{}", r#"{"c":"nan"}"#]
            .map(|state| judge(&rule, (state, 0), is_raised, 1).0)
    };
    assert_eq!(verdicts(true), [Holds, Lingers, Ends, Lingers, Doubt]);
    assert_eq!(verdicts(false), [Holds, Ends, Ends, Ends, Doubt]);
}

#[test]
fn what_a_query_finds_is_raised() {
    let fire = rule("$.state.c > 60 || $.state.smoke == true", None, &[]).unwrap();
    let verdicts = [
        r#"{"c":"nan","smoke":true}"#,
        r#"{"c":"nan","smoke":false}"#,
        r#"{"c":nan,"smoke":false}"#,
        r#"{"c":"61"}"#,
    ];
    assert_eq!(
        verdicts.map(|state| judge(&fire, (state, 0), false, 1).0),
        [Holds, Doubt, Doubt, Holds]
    );
    // The advice about a date keeps no alert.
    let silent = rule("age($.state) > 900", None, &[]).unwrap();
    assert_eq!(judge(&silent, ("2027-01-15T08:00Z", 1), true, 5_000).0, Ends);
}

#[test]
fn an_outage_delays_an_alert_about_age_and_causes_none() {
    let silent = rule("age($.state) > 900", None, &[]).unwrap();
    assert_eq!(judge(&silent, ("1", 100), false, 5_000), (Ends, Some(800)));
    assert_eq!(judge(&silent, ("1", 1_000), false, 5_000), (Holds, None));
    assert_eq!(judge(&silent, ("1", 1_000), false, 10), (Ends, Some(890)));
    assert_eq!(judge(&silent, ("1", 1_000), true, 10), (Holds, None));
    let active = rule("age($.state) < 60", None, &[]).unwrap();
    assert_eq!(judge(&active, ("1", 1_000), false, 10).0, Ends);
}

#[test]
fn the_value_has_the_selected_paths_and_functions() {
    let payload = |select: &[&str], state: &str| {
        let rule = rule("$.state", None, select).unwrap();
        with_object(state, 0, |object| rule.payload(NOW_US + 999_999, Some(object)))
    };
    let (since, state) = (r#""since":"2027-01-15T08:00:00Z""#, r#"{"c":9.50,"t":"7"}"#);
    assert_eq!(payload(&[], state), format!(r#"{{{since},"values":{{}}}}"#));
    assert_eq!(
        payload(&["$.state.c", "number($.state.t)"], state),
        format!(r#"{{{since},"values":{{"state":{{"c":9.50}}}},"computed":{{"number($.state.t)":7}}}}"#)
    );
    assert_eq!(
        payload(&["$.state"], &"x".repeat(20_000)),
        format!(r#"{{{since},"values":null}}"#)
    );
}

#[test]
fn a_parameter_is_refused_with_its_member() {
    let errors = [
        rule("$.a > :x", None, &[]),
        rule("$.a", Some("$.a > :x"), &[]),
        rule("$.a", None, &["a b"]),
    ];
    let members = errors.map(|rule| rule.err().unwrap().split(':').next().unwrap().to_owned());
    assert_eq!(members, ["where", "until", "select"]);
}
