//! Each operator of a selector.

use banyan_couch::Selector;

const LAMP: &str = r#"{"watts":9,"room":{"name":"hall"},"tags":["a","b"],"a.b":1,"$mqtt":{"content_type":"x"}}"#;

#[test]
fn operators_select_as_in_couchdb() {
    // The field, a condition that holds, and one that does not.
    for (field, holds, fails) in [
        ("watts", "9.0", r#""9""#),
        ("watts", r#"{"$gt":null,"$lte":9}"#, r#"{"$gte":9,"$lt":9}"#),
        ("watts", r#"{"$mod":[4,1]}"#, r#"{"$ne":9}"#),
        ("watts", r#"{"$type":"number"}"#, r#"{"$not":{"$eq":9}}"#),
        ("room", r#"{"name":{"$regex":"^h.l"}}"#, "{}"),
        (
            "room",
            r#"{"$keyMapMatch":{"$eq":"name"}}"#,
            r#"{"name":{"$beginsWith":"all"}}"#,
        ),
        ("room.name", r#"{"$in":[1,"hall"]}"#, r#"{"$nin":["hall"]}"#),
        (
            "tags",
            r#"{"$all":["b"],"$size":2,"$in":["a"]}"#,
            r#"{"$all":["b","c"]}"#,
        ),
        ("tags", r#"{"$elemMatch":{"$gt":"a"}}"#, r#"{"$allMatch":{"$gt":"a"}}"#),
        ("tags.1", r#""b""#, r#""a""#),
        (r"a\\.b", "1", "2"),
        ("$mqtt.content_type", r#""x""#, r#""y""#),
        ("absent", r#"{"$exists":false}"#, r#"{"$ne":1}"#),
        ("$or", r#"[{"watts":1},{"watts":9}]"#, r#"[{"watts":1}]"#),
        ("$nor", r#"[{"watts":1}]"#, r#"[{"$and":[{"watts":9}]}]"#),
    ] {
        let matches = |condition| {
            Selector::parse(&format!(r#"{{"{field}":{condition}}}"#))
                .unwrap()
                .matches(LAMP)
        };
        assert_eq!([holds, fails].map(matches), [true, false], "{field}: {holds}, {fails}");
    }
}

#[test]
fn strings_negations_and_absent_members_are_as_in_couchdb() {
    let document = r#"{"_id":"B","name":"Zoë","n":1,"list":[{"x":1},{}]}"#;
    for (selector, expected) in [
        (r#"{"name":{"$gt":"a","$lt":"zp"}}"#, true),
        (r#"{"name":{"$gt":"zoë"}}"#, true),
        (r#"{"name":{"$in":["a","Zoe\u0308","zz"]}}"#, true),
        (r#"{"name":"zoë"}"#, false),
        (r#"{"name":{"$eq":"Zoë\u00ad","$gt":"Zo","$lt":"Zoë\t"}}"#, true),
        (r#"{"_id":{"$lt":"a"}}"#, true),
        (r#"{"$not":{"absent":1}}"#, false),
        (r#"{"absent":{"$not":{"$size":1}}}"#, false),
        (r#"{"$nor":[{"absent":1},{"n":2}]}"#, false),
        (r#"{"$not":{"absent":1,"n":2}}"#, true),
        (r#"{"$not":{"absent":{"$exists":true}}}"#, true),
        (r#"{"n.x":{"$exists":false}}"#, false),
        (r#"{"list":{"$elemMatch":{"$not":{"x":1}}}}"#, true),
        (r#"{"list":{"$all":[[{"x":1},{}]]}}"#, true),
        (r#"{"$or":[]}"#, true),
        (r#"{"$not":{"$or":[]}}"#, true),
    ] {
        assert_eq!(
            Selector::parse(selector).unwrap().matches(document),
            expected,
            "{selector}"
        );
    }
}

#[test]
fn invalid_selectors_are_refused() {
    for text in [
        "[]",
        r#"{"$near":1}"#,
        r#"{"$or":1}"#,
        r#"{"$eq":1}"#,
        r#"{"a..b":1}"#,
        r#"{"a":{"$mod":[0,0]}}"#,
        r#"{"a":{"$regex":"(a{999}){999}"}}"#,
    ] {
        assert!(Selector::parse(text).is_err(), "{text}");
    }
}

#[test]
fn document_that_takes_too_long_passes() {
    let selector = Selector::parse(r#"{"text":{"$regex":"b"}}"#).unwrap();
    let matches = |length| selector.matches(&format!(r#"{{"text":"{}"}}"#, "a".repeat(length)));
    assert_eq!([1_000, 1_000_000].map(matches), [false, true]);
}
