//! Payloads, fields, errors and limits: the behaviour that the compliance suite does not cover.

use std::assert_matches;

use banyan_document::{Condition, Document, Fields, Path, Unreadable, Value, total};
use proptest::prelude::*;

const FIELDS: Fields = Fields {
    topic: "site//7",
    timestamp_us: 1_700_000_000_000_001,
    publisher: "ada",
    content_type: None,
};

fn document(payload: &str) -> Document<'_> {
    Document::parse(FIELDS, payload.as_bytes()).unwrap()
}

fn is_met(condition: &str, payload: &str) -> bool {
    Condition::parse(condition).expect(condition).is_met(&document(payload))
}

#[test]
fn whole_numbers_have_no_fraction() {
    assert_eq!(
        document("[1.0, -0.0, 1e15, -2.5]").payload.to_string(),
        "[1,0,1000000000000000,-2.5]"
    );
    assert_eq!([f64::NAN, f64::INFINITY].map(total), [None, None]);
    assert_eq!([2.0, 1e17].map(|sum| total(sum).unwrap().is_f64()), [false, true]);
}

#[test]
fn repeated_name_keeps_first_position_and_last_value() {
    for count in [1, 31, 32, 33, 100] {
        let members = |value| Vec::from_iter((0..count).map(|n| format!(r#""{n}":{value}"#))).join(",");
        let parsed = Value::parse(&format!(r#"{{{},"a":0,{}}}"#, members(1), members(2))).unwrap();
        assert_eq!(parsed.to_string(), format!(r#"{{{},"a":0}}"#, members(2)));
    }
}

#[test]
fn other_payloads_are_strings_or_errors() {
    for text in ["ON", "", " 21 C", "007", "1e999", "\"open"] {
        assert_eq!(*document(text).payload, Value::String(text.into()));
    }
    for text in ["{", " \n[1,]", "\u{feff}{a}"] {
        assert!(Document::parse(FIELDS, text.as_bytes()).is_err(), "{text}");
    }
    assert_eq!(*document("\u{feff}21.5\n").payload, Value::Number(21.5));
    assert_matches!(Document::parse(FIELDS, b"{\xFF"), Err(Unreadable::Binary));
}

/// In MessagePack, the byte of `5` is the number 53.
#[test]
fn a_declared_binary_type_is_never_text() {
    let is_read = |content_type| {
        Document::parse(
            Fields {
                content_type: Some(content_type),
                ..FIELDS
            },
            b"5",
        )
        .is_ok()
    };
    let binary = "application/msgpack application/x-msgpack application/vnd.msgpack Application/CBOR;v=1 application/senml+cbor \
        application/cbor-seq application/x-protobuf application/vnd.google.protobuf application/avro image/png cbor";
    let text = "application/json text/plain application/octet-stream application/senml+json image/svg+xml \
        application/vnd.protobuf+json application/x-www-form-urlencoded text/csv;note=cbor";
    assert_eq!(binary.split(' ').find(|name| is_read(name)), None);
    assert_eq!(text.split(' ').find(|name| !is_read(name)), None);
}

#[test]
fn paths_select_fields_and_elements() {
    let document = document(r#"[{"a":1},{},{"a":null}]"#);
    for (text, expected) in [
        ("topic", r#""site//7""#),
        ("topic[1]", r#""""#),
        ("topic[-1]", r#""7""#),
        ("topic[3]", ""),
        ("topic[-4]", ""),
        ("timestamp", "1700000000000001"),
        ("publisher", r#""ada""#),
        ("content_type", ""),
        ("$[*].a", "1 null"),
    ] {
        let path = Path::parse(text).unwrap();
        assert_eq!(
            Vec::from_iter(path.select(&document).iter().map(ToString::to_string)).join(" "),
            expected
        );
        assert_eq!(path.has_wildcard(), text.contains('*'));
    }
    for text in ["", "topics", "topic[*]", "topic.a", "topic[0][0]", "publisher[0]"] {
        assert!(Path::parse(text).is_err(), "{text}");
    }
    assert!(is_met("topic[0] == $ && timestamp > 1e15 && !content_type", "site"));
}

#[test]
fn absent_values_and_other_types_follow_the_rfc() {
    let payload = r#"{"a":1,"retired":false}"#;
    for condition in ["$.x != 1", "$.a != 'one'", "$.x == $.y", "$.retired"] {
        assert!(is_met(condition, payload), "{condition}");
    }
    for condition in ["$.x == null", "$.x < 1", "$.x >= 1", "$.a < 'two'", "!$.retired"] {
        assert!(!is_met(condition, payload), "{condition}");
    }
}

#[test]
fn regular_expressions_follow_i_regexp() {
    for (regexp, text, expected) in [
        ("a|ab", "ab", true),
        ("a|b", "ab", false),
        ("a", "a\n", false),
        ("", "", true),
        ("[a&&b~~]+", "&~", true),
        (".{1,64}", "é", true),
        (r"\\p{Lu}\\p{L}+", "Århus", true),
        (r"\\p{L}+ \\p{L}+", "São Paulo", true),
        ("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "x", false),
    ] {
        assert_eq!(is_met(&format!("match($, '{regexp}')"), text), expected, "{regexp}");
    }
    assert!(is_met(r"search($, '\\p{L}+ [0-9]')", "- Straße 7"));
    for regexp in [
        "(?i)a",
        "a)(b",
        "(",
        "*",
        "[]a]",
        "[[:alpha:]]",
        "[a--b]",
        r"\\b",
        r"\\p{Greek}",
    ] {
        assert!(Condition::parse(&format!("match($, '{regexp}')")).is_err(), "{regexp}");
    }
}

#[test]
fn errors_point_at_the_mistake() {
    for (text, expected) in [
        ("$.a &&\n $.é = 1", "line 2, column 6: unexpected `=`"),
        ("temp > 30", "line 1, column 1: `temp` is not a path: write `$.temp`"),
        ("$.a == 'x", "line 1, column 8: the string is not closed"),
        ("($.a", "line 1, column 5: unexpected end of text: write `)`"),
        ("!$.a == 1", "line 1, column 1: `!` precedes a comparison"),
        (r"match($, '\\d')", r"line 1, column 10: invalid escape `\d`"),
    ] {
        let error = Condition::parse(text).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn limits_are_enforced() {
    fn assert_limit(max: usize, text: impl Fn(usize) -> String) {
        Condition::parse(&text(max)).unwrap();
        let error = Condition::parse(&text(max + 1)).unwrap_err();
        assert!(error.message.ends_with(&format!("at most {max}")), "{error}");
    }
    assert_limit(4096, |n| format!("{:n$}", "$"));
    assert_limit(32, |n| format!("{}${}", "(".repeat(n), ")".repeat(n)));
    assert_limit(32, |n| format!("{}${} == 1", "length(".repeat(n), ")".repeat(n)));
    assert_limit(64, |n| vec!["($.a == 1)"; n].join("||"));
    assert_limit(4, |n| vec!["$.a == $.b"; n].join("||"));
    assert_limit(4, |n| vec!["match($, 'a')"; n].join("||"));
    let nested = "(".repeat(2000) + &")".repeat(2000);
    for regexp in [".*a.{20}", "((a{999}){999}){999}", &nested] {
        assert!(Condition::parse(&format!("match($, '{regexp}')")).is_err(), "{regexp}");
    }
}

proptest! {
    #[test]
    fn numbers_survive_printing(number in prop_oneof![-1e20..1e20, prop::num::f64::NORMAL]) {
        prop_assert_eq!(Value::parse(&Value::Number(number).to_string()).unwrap(), Value::Number(number));
    }

    #[test]
    fn damaged_text_causes_no_panic(damage in r#"[-$.*'"()\[\]\\{}!=&0é\n]{0,3}"#) {
        let valid = r"$.a[-1]['\ud83d\ude00'] || !(length(topic[0]) >= 1e1) && match($, '[a-c]\\.')";
        for position in 0..valid.len() {
            let cut = format!("{}{damage}", &valid[..position]);
            let _ = Path::parse(&cut).map(|path| path.select(&document("[]")).len());
            let _ = Condition::parse(&(cut + &valid[position + 1..])).map(|condition| condition.is_met(&document("a.")));
        }
    }
}

#[test]
fn conditions_compare_long_integers_exactly() {
    let payload = r#"{"a\"1\\":[true,-1.5e3],"id":8949020000123456781,"next":8949020000123456782,"low":-89490200001234567811,"round":1e18}"#;
    for (condition, is_met) in [
        ("$.id == 8949020000123456781", true),
        ("$.next == 8949020000123456781", false),
        ("$.id < $.next && $.id != $.next", true),
        ("$.id >= 8949020000123456782", false),
        ("$.low < -89490200001234567810 && $.low > -89490200001234567812", true),
        ("$.round == 1000000000000000000", true),
    ] {
        let parsed = banyan_document::Condition::parse(condition).unwrap();
        assert_eq!(
            parsed.is_met_by(document("1").fields, payload.as_bytes()),
            is_met,
            "{condition}"
        );
    }
}

#[test]
fn timestamp_is_compared_with_times_in_any_form() {
    let holds = |condition: &str, timestamp_us| {
        let condition = Condition::parse(condition).unwrap();
        condition.is_met_by(Fields { timestamp_us, ..FIELDS }, br#"{"due":1700000001}"#)
    };
    for time in [
        "1700000000.000001",
        "1700000000000.001",
        "1700000000000001",
        "1700000000000001999",
        "'1700000000.000001'",
        "'2023-11-14T23:13:20.000001+01:00'",
    ] {
        assert!(holds(&format!("timestamp == {time}"), FIELDS.timestamp_us), "{time}");
        assert!(holds(&format!("{time} < timestamp"), FIELDS.timestamp_us + 1), "{time}");
    }
    assert!(holds("timestamp < $.due && timestamp < 1.8e9", FIELDS.timestamp_us));
    assert!(
        holds("timestamp == 5000000 && timestamp == timestamp", 5_000_000),
        "a counter"
    );
}
