//! The verdicts of alerts, their transitions, and the value that they write.

use std::convert::Infallible;

use banyan_core::command::AlertState;
use banyan_core::keyspace::job::lapse::{Lapse, LapseKind};
use banyan_document::alert::Verdict::{Ends, Holds, Lingers, Unknown};
use banyan_document::alert::{Judgement, Loss, Moment, Rule, Verdict, Wait};
use banyan_document::{Condition, Fields, Object, Part, Reach};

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
        bytes: state.len(),
    };
    work(Object::new("a", &[part]).unwrap())
}

/// `None`: the object has no topics.
fn judgement(
    rule: &Rule,
    state: Option<(&str, u64)>,
    former: Option<AlertState>,
    lapses: &[Lapse],
    loss: Loss,
) -> Judgement {
    let parsed =
        state.map(|(state, age_s)| with_object(state, age_s, |object| object.parse(&Reach::of(rule.inputs()))));
    let moment = Moment { now_us: NOW_US, lapses };
    let Ok(judgement) = rule.judge(("a", parsed.as_ref()), former, moment, |_| Ok::<_, Infallible>(loss));
    judgement
}

/// The verdict, and the seconds until the review. Each lapse has its kind, and the seconds since its start and since its end.
fn judge(rule: &Rule, state: (&str, u64), is_raised: bool, lapses: &[(LapseKind, u64, u64)]) -> (Verdict, Option<u64>) {
    let lapses = Vec::from_iter(lapses.iter().map(|&(kind, from_s, to_s)| Lapse {
        kind,
        from_us: NOW_US - from_s * S,
        to_us: NOW_US - to_s * S,
        revision: 0,
    }));
    let former = is_raised.then(|| AlertState {
        is_raised,
        ..AlertState::default()
    });
    let judgement = judgement(rule, Some(state), former, &lapses, Loss::Unexplained);
    (
        judgement.verdict,
        judgement.review_at_us.map(|at_us| (at_us - NOW_US) / S),
    )
}

/// The alert after each of the values of `state`, which are 1,000 s old: `-` none, `R` raised, `?` unknown. The value can also be
/// `expired` or `deleted`.
fn story(raises: &str, clears: Option<&str>, values: &[&str]) -> String {
    let (rule, mut state) = (rule(raises, clears, &[]).unwrap(), None);
    String::from_iter(values.iter().map(|value| {
        let (object, loss) = match *value {
            "expired" => (None, Loss::Expired),
            "deleted" => (None, Loss::Deleted),
            value => (Some((value, 1_000)), Loss::Unexplained),
        };
        let Judgement { verdict, causes, .. } = judgement(&rule, object, state, &[], loss);
        state = banyan_document::alert::next_state(state, (verdict, causes), NOW_US, wait(0));
        state.map_or('-', |state| if state.is_unknown { '?' } else { 'R' })
    }))
}

fn next_state(state: Option<AlertState>, verdict: Verdict, now_us: u64, wait: Wait) -> Option<AlertState> {
    banyan_document::alert::next_state(state, (verdict, None), now_us, wait)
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
    let verdicts = [Holds, Lingers, Unknown, Unknown, Holds, Ends, Lingers, Unknown, Unknown];
    assert_eq!(states(0, &verdicts), ("RRRRR----".into(), None));
    assert_eq!(states(0, &verdicts[..5]).1, Some(0));
}

#[test]
fn an_unknown_verdict_neither_raises_a_pending_alert_nor_starts_it_again() {
    assert_eq!(states(1, &[Holds, Unknown, Unknown, Holds]), ("pppR".into(), Some(0)));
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
            .map(|state| judge(&rule, (state, 0), is_raised, &[]).0)
    };
    assert_eq!(verdicts(true), [Holds, Lingers, Ends, Lingers, Unknown]);
    assert_eq!(verdicts(false), [Holds, Ends, Ends, Ends, Ends]);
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
        verdicts.map(|state| judge(&fire, (state, 0), false, &[]).0),
        [Holds, Ends, Ends, Holds]
    );
    // The advice about a date keeps no alert.
    let silent = rule("age($.state) > 900", None, &[]).unwrap();
    assert_eq!(judge(&silent, ("2027-01-15T08:00Z", 1), true, &[]).0, Ends);
}

#[test]
fn an_alert_stays_until_a_value_shows_that_its_cause_has_ended() {
    let (hot, cold) = (r#"{"c":70}"#, r#"{"c":20}"#);
    for lost in [
        r#"{"c":null}"#,
        "{}",
        r#"{"c":"nan"}"#,
        r#"{"c":nan}"#,
        r#"{"c":[70]}"#,
        "expired",
    ] {
        for condition in [
            "$.state.c > 60",
            "60 <= number($.state.c)",
            "$.state.c > 60 || $.state.smoke",
        ] {
            assert_eq!(
                story(condition, None, &[lost, hot, lost, lost, hot, lost, cold]),
                "-R??R?-",
                "{condition}: {lost}"
            );
        }
        let values = [hot, r#"{"c":50}"#, lost, cold];
        assert_eq!(
            story("$.state.c > 60", Some("!($.state.c >= 40)"), &values),
            "RR?-",
            "{lost}"
        );
    }
    assert_eq!(story("!($.state.c <= 60)", None, &[hot, "expired", cold]), "R?-");
    assert_eq!(
        story("age($.state) > 900 || !$.state", None, &[hot, "expired", "deleted"]),
        "R?-"
    );
    assert_eq!(
        story("$.state.c > 60", Some("$.state.c < 40"), &[hot, "{}", "deleted"]),
        "R?-"
    );
}

#[test]
fn only_a_value_that_has_raised_an_alert_can_make_it_unknown() {
    let optional = "$.state.c > $.state.limit || (!$.state.limit && $.state.c > 8)";
    assert_eq!(
        story(optional, None, &[r#"{"c":9}"#, r#"{"c":null}"#, r#"{"c":4}"#]),
        "R?-"
    );
    let fire = "$.state.c > 60 || $.state.smoke == true";
    let values = [r#"{"c":20,"smoke":true}"#, r#"{"c":"nan","smoke":false}"#];
    assert_eq!(story(fire, None, &values), "R-");
    let values = [r#"{"c":70}"#, r#"{"smoke":true}"#, r#"{"smoke":false}"#, r#"{"c":20}"#];
    assert_eq!(story(fire, None, &values), "RR?-");
    // Unknown and false is false.
    let values = [
        r#"{"c":70,"on":true}"#,
        r#"{"c":"nan","on":true}"#,
        r#"{"c":"nan","on":false}"#,
    ];
    assert_eq!(story("$.state.c > 60 && $.state.on == true", None, &values), "R?-");
    assert_eq!(story("$.state && age($.state) > 60", None, &["1", "expired"]), "R-");
    let values = [r#"{"error":"E4"}"#, "{broken", r#"{"error":null}"#];
    assert_eq!(story("$.state.error == 'E4'", None, &values), "R?-");
}

#[test]
fn an_unreadable_value_is_no_text_beside_a_limit_in_a_string() {
    let values = ["unavailable", "9", "unavailable", "", "4"].map(|c| format!(r#"{{"c":"{c}","limit":"5"}}"#));
    assert_eq!(
        story(
            "$.state.c > $.state.limit",
            None,
            &values.each_ref().map(String::as_str)
        ),
        "-R??-"
    );
}

#[test]
fn the_causes_of_an_alert_outlast_a_new_condition() {
    let judge = |condition, value, former| {
        judgement(
            &rule(condition, None, &[]).unwrap(),
            Some((value, 0)),
            former,
            &[],
            Loss::Unexplained,
        )
    };
    let raised = Some(AlertState {
        is_raised: true,
        causes: judge("$.state.c > 8", r#"{"c":9}"#, None).causes,
        ..AlertState::default()
    });
    let wider = "$.state.a > 1 || $.state.c > 8 || $.state.h > 80";
    assert_eq!(
        [r#"{"h":50}"#, r#"{"c":4}"#].map(|value| judge(wider, value, raised).verdict),
        [Unknown, Ends]
    );
}

#[test]
fn a_state_without_causes_is_kept_by_what_is_unreadable_or_has_expired() {
    let raised = Some(AlertState {
        is_raised: true,
        ..AlertState::default()
    });
    let rule = rule("$.state.c > 60 || $.state.d > 60", None, &[]).unwrap();
    let verdict =
        |state: Option<&str>, loss| judgement(&rule, state.map(|state| (state, 0)), raised, &[], loss).verdict;
    assert_eq!(verdict(Some(r#"{"c":"nan"}"#), Loss::Unexplained), Unknown);
    assert_eq!(verdict(None, Loss::Expired), Unknown);
    assert_eq!(verdict(Some(r#"{"c":20}"#), Loss::Unexplained), Ends);
}

#[test]
fn an_outage_delays_an_alert_about_age_unless_the_bound_was_passed_before() {
    use LapseKind::Outage;
    let silent = rule("age($.state) > 900", None, &[]).unwrap();
    assert_eq!(
        judge(&silent, ("1", 100), false, &[(Outage, 6_000, 5_000)]),
        (Ends, Some(800))
    );
    assert_eq!(
        judge(&silent, ("1", 1_000), false, &[(Outage, 6_000, 5_000)]),
        (Holds, None)
    );
    assert_eq!(
        judge(&silent, ("1", 1_000), false, &[(Outage, 200, 10)]),
        (Ends, Some(890))
    );
    assert_eq!(judge(&silent, ("1", 1_000), false, &[(Outage, 90, 10)]), (Holds, None));
    assert_eq!(judge(&silent, ("1", 1_000), true, &[(Outage, 200, 10)]), (Holds, None));
    let twice = [(Outage, 9_000, 300), (Outage, 200, 10)];
    assert_eq!(judge(&silent, ("1", 9_100), false, &twice), (Ends, Some(890)));
    assert_eq!(judge(&silent, ("1", 10_000), false, &twice), (Holds, None));
    let active = rule("age($.state) < 60", None, &[]).unwrap();
    assert_eq!(judge(&active, ("1", 1_000), false, &[(Outage, 990, 10)]).0, Ends);
}

#[test]
fn a_jump_of_the_clock_neither_hides_silence_nor_causes_it() {
    let (silent, jump) = (
        rule("age($.state) > 900", None, &[]).unwrap(),
        [(LapseKind::Jump, 5_010, 10)],
    );
    assert_eq!(judge(&silent, ("1", 5_800), false, &jump), (Ends, Some(100)));
    assert_eq!(judge(&silent, ("1", 5_901), false, &jump), (Holds, None));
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
