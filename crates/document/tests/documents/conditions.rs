//! Logical expressions and functions (§2.3.5, §2.4), with `$` for the current value.

use banyan_document::Condition;

use crate::{BLANKS, is_met};

const OPERATORS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];

/// A value is equal to those in its own group only. The groups of numbers and those of strings ascend.
const GROUPS: [&[&str]; 22] = [
    &["-12.5", "-125e-1"],
    &["0", "-0", "0.0", "0e7"],
    &["0.04", "4e-2", "4E-02"],
    &["1", "1.0"],
    &["300", "3e2", "3E+2", "0.3e3"],
    &[r#""""#],
    &[r#""300 m""#],
    &[r#""4 m""#],
    &[r#""Z""#],
    &[r#""a""#, r#""\u0061""#],
    &[r#""aa""#],
    // By scalar values; UTF-16 has the opposite order.
    &[r#""\uff5e""#],
    &[r#""🌳""#, r#""\ud83c\udf33""#],
    &["null"],
    &["false"],
    &["true"],
    &["[]"],
    &["[1,[2]]", "[1.0,[2e0]]"],
    &["[[2],1]"],
    &["{}"],
    &[r#"{"x":1,"y":{"p":[],"q":null}}"#, r#"{"y":{"q":null,"p":[]},"x":1}"#],
    &[r#"{"x":1,"z":{"p":[],"q":null}}"#],
];

#[track_caller]
fn assert_refused(condition: &str) {
    assert!(Condition::parse(condition).is_err(), "{condition:?}");
}

#[test]
fn every_operator_compares_every_pair_of_values() {
    let values = || {
        (0..)
            .zip(GROUPS)
            .flat_map(|(rank, group)| group.iter().map(move |value| (rank, *value)))
    };
    let is_ordered = |left, right| {
        [0..5, 5..13]
            .iter()
            .any(|kind| kind.contains(&left) && kind.contains(&right))
    };
    for (left_rank, left) in values() {
        for (right_rank, right) in values() {
            let equal = left_rank == right_rank;
            let less = is_ordered(left_rank, right_rank) && left_rank < right_rank;
            let greater = is_ordered(left_rank, right_rank) && left_rank > right_rank;
            let is_level = equal && is_ordered(left_rank, right_rank);
            let payload = format!("[{left},{right}]");
            let is_literal = |text: &&str| !text.starts_with(['[', '{']);
            let lefts = [Some("$[0]"), Some(left).filter(is_literal)];
            let rights = [Some("$[1]"), Some(right).filter(is_literal)];
            for (operator, expected) in
                OPERATORS
                    .iter()
                    .zip([equal, !equal, less, less || is_level, greater, greater || is_level])
            {
                for left in lefts.iter().flatten() {
                    for right in rights.iter().flatten() {
                        let condition = format!("{left}{operator}{right}");
                        assert_eq!(is_met(&condition, &payload), expected, "{condition} for {payload}");
                    }
                }
            }
        }
    }
}

#[test]
fn absent_values_are_equal_only_to_each_other() {
    for operator in OPERATORS {
        assert_eq!(
            is_met(&format!("$.x {operator} $[3]"), "{}"),
            operator == "==",
            "{operator}"
        );
        for value in GROUPS.concat() {
            for condition in [format!("$.x {operator} $"), format!("$ {operator} $[9]")] {
                let is_absent = !value.contains("\"x\"");
                assert!(
                    !is_absent || is_met(&condition, value) == (operator == "!="),
                    "{condition} for {value}"
                );
            }
        }
    }
}

#[test]
fn a_path_alone_tests_existence() {
    for value in GROUPS.concat() {
        let payload = format!(r#"{{"v":{value}}}"#);
        assert!(
            is_met("$ && $.v && !$.w && !$[0] && !($.w) && !(!$['v'])", &payload),
            "{value}"
        );
    }
}

#[test]
fn not_binds_before_and_before_or() {
    for bits in 0..8 {
        let [a, b, c] = [1, 2, 4].map(|bit| bits & bit != 0);
        let names = [("a", a), ("b", b), ("c", c)].map(|(name, is_set)| if is_set { name } else { "other" });
        let payload = format!(r#"{{"{}":0,"{}":0,"{}":0}}"#, names[0], names[1], names[2]);
        for (condition, expected) in [
            ("$.a && $.b && $.c", a && b && c),
            ("$.a || $.b || $.c", a || b || c),
            ("$.a || $.b && $.c", a || (b && c)),
            ("$.a && $.b || $.c", (a && b) || c),
            ("($.a || $.b) && $.c", (a || b) && c),
            ("!$.a && $.b", !a && b),
            ("!($.a && $.b) || (($.c))", !(a && b) || c),
            ("!($.a == 0) && $.b != 0", !a && !b),
        ] {
            assert_eq!(is_met(condition, &payload), expected, "{condition} for {payload}");
        }
    }
}

#[test]
fn length_counts_characters_elements_and_members() {
    for (payload, length) in [
        (r#""""#, 0),
        (r#""é🌳e\u0301""#, 4),
        ("[[1,2],null]", 2),
        (r#"{"a":{"b":1,"c":2}}"#, 1),
    ] {
        assert!(is_met(&format!("length($) == {length}"), payload), "{payload}");
    }
    for other in ["42", "true", "null"] {
        assert!(is_met("length($) == $.absent && !(length($) >= 0)", other), "{other}");
    }
    assert!(is_met(
        "length('°C') == length($) && length(length($)) == length($.absent)",
        "[1,2]"
    ));
}

#[test]
fn match_covers_the_whole_string_and_search_a_part() {
    for (pattern, text, whole, part) in [
        ("v[0-9]+", r#""v12""#, true, true),
        ("v[0-9]+", r#""rev12b""#, false, true),
        ("v[0-9]+", r#""V12""#, false, false),
        ("on|off", r#""only""#, false, true),
        ("(ab){2,3}c?", r#""abab""#, true, true),
        ("", r#""x""#, false, true),
        ("^b", r#""ab""#, false, false),
        ("a$", r#""ba""#, false, true),
        ("a$", r#""a\n""#, false, false),
        ("x.y", r#""x🌳y""#, true, true),
        ("x.y", r#""x\u2028y""#, true, true),
        ("x.y", r#""x\ny x\ry""#, false, false),
        (r"x\\.y", r#""x-y""#, false, false),
        ("[.][^.]", r#"".-""#, true, true),
        ("[.]", r#""x""#, false, false),
        (r"[\\].]+\\[", r#""].[""#, true, true),
        (r"\\\\.", r#""\\n""#, true, true),
        (r"\\p{Lu}\\P{Lu}", r#""Éé""#, true, true),
        (r"\\p{Lu}", r#""é1""#, false, false),
        (".*", "12", false, false),
        (".*", "null", false, false),
        (".*", r#"["a"]"#, false, false),
    ] {
        for (function, expected) in [("match", whole), ("search", part)] {
            let condition = format!("{function}($, '{pattern}')");
            assert_eq!(is_met(&condition, text), expected, "{condition} for {text}");
            assert_eq!(
                is_met(&format!("!{condition}"), text),
                !expected,
                "{condition} for {text}"
            );
        }
    }
    assert!(is_met(
        r#"!match($.absent, '.*') && search("abc", "b") && !search(1, '1')"#,
        "{}"
    ));
}

#[test]
fn white_space_may_surround_operators_and_arguments() {
    for blank in BLANKS {
        let condition = "~!~(~$~.n~<~1~||~$.n~>=~3~)~&&~length(~$.s~)~!=~0~&&~!~match(~$.s~,~'b'~)~";
        assert!(
            is_met(&condition.replace('~', blank), r#"{"n":2,"s":"a"}"#),
            "{blank:?}"
        );
        for condition in [
            "$ =~= 1",
            "$ <~= 1",
            "$ &~& $",
            "$ == -~1",
            "length~($) == 1",
            "search~($, 'a')",
        ] {
            assert_refused(&condition.replace('~', blank));
        }
    }
}

#[test]
fn malformed_literals_and_expressions_are_refused() {
    for literal in
        "+1 01 -01 1. .5 -.5 1.e1 1e 1e+ 1e1.5 --1 - 0x1 1_0 NaN Infinity True FALSE Null 'a [1] {}".split(' ')
    {
        assert_refused(&format!("$ == {literal}"));
    }
    let incomplete = ["", "()", "($", "$)", "$ ==", "== 1", "$ &&", "|| $", "!"];
    let operators = [
        "$ = 1",
        "$ === 1",
        "$ <> 1",
        "$ & $",
        "$ | $",
        "$ and $",
        "$ + 1 == 2",
        "1 < $ < 3",
    ];
    let misplaced = [
        "true",
        "null",
        "1",
        "'a'",
        "$ && true",
        "!$ == 1",
        "!!$",
        "($) == 1",
        "$ == (1)",
    ];
    [&incomplete[..], &operators, &misplaced]
        .concat()
        .into_iter()
        .for_each(assert_refused);
}

/// §2.4.3.
#[test]
fn functions_have_their_types_and_arguments() {
    let length = [
        "length($)",
        "length() == 1",
        "length($, $) == 1",
        "length($.*) == 1",
        "LENGTH($) == 1",
    ];
    length.into_iter().for_each(assert_refused);
    for function in ["match", "search"] {
        for rest in ["($)", "($, 'a', 'b')", "($, 'a') == true", "($[*], 'a')"] {
            assert_refused(&format!("{function}{rest}"));
        }
    }
}

/// They are valid in RFC 9535, and must not be read as something else.
#[test]
fn other_functions_and_paths_with_several_values_are_refused() {
    let functions = ["count($.*) == 1", "value($..a) == 1", "match($.a, $.b)", "search($, 1)"];
    functions.into_iter().for_each(assert_refused);
    for path in ["$.*", "$[*].a", "$..a", "$[0:1]", "$[0,1]", "$[?@.a].b"] {
        assert_refused(path);
        assert_refused(&format!("{path} == 1"));
    }
}

#[test]
fn filters_lists_and_functions() {
    let payload = r#"{"tags":["beta",7],"ids":[9007199254740993],"parts":{"x":{"on":true,"n":[1,2]}},"name":"Große Straße","n":" 5.50",
        "lat":52.52,"lon":13.405}"#;
    for (condition, expected) in [
        ("$.tags[?@ == 'beta']", true),
        ("$.tags[ ? @ > 7 ]", false),
        ("!$.name[?@]", true),
        ("$.parts[?@.on == true && @.n[?@ == 2]]", true),
        ("$.ids[?@ == 9007199254740993] && !$.ids[?@ == 9007199254740992]", true),
        ("$.tags[?contains(@, 'ET') && @ in ['beta']]", true),
        ("7.0 in $.tags && !(9007199254740992 in $.ids)", true),
        ("$.lat in [] || $.absent in [null] || $.lat in ['52.52 N']", false),
        ("contains($.name, 'SSE STR') && contains($.name, '')", true),
        ("contains($.lat, '52')", false),
        (
            "number($.n) == 5.5 && number($.lat) == $.lat && number($.name) == $.absent",
            true,
        ),
        // From Berlin to Paris.
        (
            "distance($.lat, $.lon, 48.8566, 2.3522) > 877000 && distance($.lat, $.lon, 48.8566, 2.3522) < 878000",
            true,
        ),
        ("distance($.lat, $.n, 0, 0) >= 0", false),
    ] {
        assert_eq!(is_met(condition, payload), expected, "{condition}");
    }
    assert!(is_met(
        "length($.in) == 1 && match($.a, 'in')",
        r#"{"in":[0],"a":"in"}"#
    ));
}

/// XXH3 with 64 bits and without a seed, modulo 100.
#[test]
fn buckets_never_change() {
    assert!(is_met("bucket('') == 38 && bucket($) == bucket('17')", "17.0"));
    let count = (0..10_000)
        .filter(|id| is_met("bucket($) < 10", &format!(r#""fleet/{id}""#)))
        .count();
    assert!((900..1_100).contains(&count), "{count}");
}

#[test]
fn nothing_that_would_be_repeated_for_each_element_is_accepted() {
    let many = format!("$.a[?{}]", ["@ == 1"; 17].join(" || "));
    let within = [
        "$.a[?@ == $.b]",
        "$.a[?topic == @]",
        "$.a[?length('a') == 1]",
        "$.a[?match('a', 'a')]",
        &many,
    ];
    let malformed = [
        "@ == 1",
        "timestamp in [1]",
        "$.a in 1",
        "$.a in [[1]]",
        "$.a in [1,]",
        "!$.a in [1]",
        "contains($.a, $.b)",
        "contains($.a, 1)",
    ];
    let functions = [
        "text(topic) == ''",
        "distance(1, 2, 3) < 1",
        "number($.a)",
        "$.a[?@] == 1",
    ];
    within
        .into_iter()
        .chain(malformed)
        .chain(functions)
        .for_each(assert_refused);
}
