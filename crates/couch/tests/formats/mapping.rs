//! Topics and documents correspond exactly, and edits get CouchDB's revisions.

use banyan_core::metadata::MetadataBuilder;
use banyan_core::sync::{Content, Rev};
use banyan_core::topic::TopicName;
use banyan_couch::edit_rev;
use banyan_couch::id::{id_of, topic_of};
use banyan_couch::mapping::{content_of, members_of};
use proptest::option;
use proptest::prelude::*;

/// Pieces of escapes, and any other character.
const TEXT: &str = r"(%|25|2B|2b|23|00|5F|_|_design|_local|/|\+|#|\x00|\PC){1,8}";
const OBJECT: &str = r#"\{("(\$|\\u0024|_|\\u005f|mqtt|id|\\ud800){0,3}":(1\.0|1e400|12345678901234567890123|null|\{"_a":\[\]\}),){0,4}"z":0\}"#;

fn home() -> TopicName {
    "home".parse().unwrap()
}

fn contents() -> impl Strategy<Value = Content> {
    let payload = prop_oneof![
        OBJECT.prop_map(Vec::from),
        ".+".prop_map(Vec::from),
        prop::collection::vec(any::<u8>(), 1..9)
    ];
    let properties = (
        option::of(0..2_u8),
        option::of(r"\PC*"),
        option::of("[a/]{1,4}"),
        any::<Option<Vec<u8>>>(),
    );
    let pairs = prop::collection::vec((r"\PC?", r"\PC*"), 0..3);
    (payload, properties, pairs, any::<Option<u64>>()).prop_map(|(payload, properties, pairs, expires_at_us)| {
        let (mut builder, (format, content_type, topic, correlation)) = (MetadataBuilder::new(), properties);
        format.map(|format| builder.payload_format(format));
        content_type.map(|text| builder.content_type(&text));
        topic.map(|text| builder.response_topic(&text));
        correlation.map(|data| builder.correlation_data(&data));
        let builder = pairs.iter().fold(&mut builder, |builder, (name, value)| {
            builder.user_property(name, value)
        });
        Content {
            payload: payload.into(),
            metadata: builder.build().unwrap(),
            expires_at_us,
            attachments: Vec::new(),
        }
    })
}

#[test]
fn ids_are_as_documented() {
    for (topic, id) in [
        ("home/kitchen/lamp", Some("kitchen/lamp")),
        ("home/%2B%23%00%0A%0a", Some("+#\0\n%0a")),
        ("home/a%252Bb", Some("a%2Bb")),
        ("home/_x", Some("%5Fx")),
        ("home/%5Fx", Some("%255Fx")),
        ("home/_local/x", Some("%5Flocal/x")),
        ("home/_design/x", Some("_design/x")),
        ("home/100%25", Some("100%25")),
        ("home/", None),
        ("homes/x", None),
    ] {
        assert_eq!(id_of(&home(), &topic.parse().unwrap()).as_deref(), id);
    }
    for id in [
        "",
        "_x",
        "_design/",
        "_local/x",
        "%5Fdesign/x",
        "a\u{85}",
        &"a/".repeat(40),
        &"+".repeat(400),
    ] {
        assert!(topic_of(&home(), id).is_err(), "{id}");
    }
}

#[test]
fn payloads_are_as_documented() {
    for (payload, members) in [
        (&b"{}"[..], "{}"),
        (br#" { "b" : 1.0, "a" : [1, 2] } "#, r#"{"b":1.0,"a":[1, 2]}"#),
        (
            br#"{"_type":1,"$mqtt":2,"$_x":3,"$ref":4}"#,
            r#"{"$_type":1,"$$mqtt":2,"$$_x":3,"$ref":4}"#,
        ),
        (b"21.50", r#"{"$mqtt":{"payload":"21.50"}}"#),
        (br#"{"a":1,"a":2}"#, r#"{"$mqtt":{"payload":"{\"a\":1,\"a\":2}"}}"#),
        (
            br#"{"\\ud83d":"\ud83d\ude00 1e400","n":-1.7e308}"#,
            r#"{"\\ud83d":"\ud83d\ude00 1e400","n":-1.7e308}"#,
        ),
        (b"\xff", r#"{"$mqtt":{"payload_base64":"/w=="}}"#),
    ] {
        assert_eq!(
            members_of(&Content {
                payload: payload.into(),
                ..Content::default()
            }),
            members
        );
    }
}

#[test]
fn refusals_give_a_reason() {
    let deep = format!(r#"{{"a":{}{}}}"#, "[".repeat(100_000), "]".repeat(100_000));
    let long = format!(r#"{{"a":{}}}"#, "9".repeat(309));
    for (members, reason) in [
        (
            r#"{"$mqtt":{"payload":"1"},"on":true}"#,
            "either a payload or other members",
        ),
        (r#"{"$mqtt":{"payload":"{}"}}"#, "write its members"),
        (r#"{"$mqtt":{"payload":""}}"#, "delete the document"),
        (r#"{"$mqtt":{"payload":1}}"#, "expected a string"),
        (r#"{"$mqtt":{"payload_base64":"b24="}}"#, "write it as `payload`"),
        (r#"{"$mqtt":{"qos":1}}"#, "unknown field `qos`"),
        (r#"{"$mqtt":[]}"#, "write an object"),
        (r#"{"_type":1}"#, "write `$_type`"),
        (r#"{"a":1,"\u0061":2}"#, "occurs twice"),
        (&deep, "128 levels"),
        (r#"{"a":["\"\ud83d\u0041"]}"#, "surrogate"),
        (r#"{"a":{"\uDE00":1}}"#, "surrogate"),
        (r#"{"a":-1.8e308}"#, "range of a double"),
        (r#"{"a":1e-99999999999}"#, "range of a double"),
        (&long, "range of a double"),
    ] {
        let refusal = content_of(members, true).unwrap_err().to_string();
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn edits_get_the_revisions_of_couchdb() {
    let rev = |parent: Option<&Rev>, is_live, members| edit_rev(parent, is_live, members, &[]).unwrap();
    let first = rev(None, true, "{}");
    assert_eq!(first.to_string(), "1-967a00dff5e02add41819138abb3284d");
    assert_eq!(
        rev(Some(&first), true, "{}").to_string(),
        "2-7051cbe5c8faecd085a3fa619e6e6337"
    );
    assert_eq!(
        rev(Some(&first), false, "{}").to_string(),
        "2-eec205a9d413992850a6e32678485900"
    );
    assert_eq!(rev(Some(&first), false, "{}"), first.closing());
    assert_eq!(
        rev(None, true, r#"{"key":1}"#).to_string(),
        "1-c77eb5d5af83163c996ea42b61a9f0d8"
    );
    assert_eq!(
        rev(None, true, r#"{"foo":"bar"}"#).to_string(),
        "1-4c6114c65e295552ab1019e2b046b10e"
    );
    assert_ne!(rev(None, true, r#"{"key":1.0}"#), rev(None, true, r#"{"key":1}"#));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// So no two topics share an id.
    #[test]
    fn topic_returns_from_its_id(text in TEXT) {
        let topic: TopicName = format!("home/{}", text.replace(['+', '#', '\0'], "%")).parse().unwrap();
        prop_assert_eq!(topic_of(&home(), &id_of(&home(), &topic).unwrap()), Ok(topic));
    }

    #[test]
    fn id_returns_from_its_topic(id in TEXT.prop_filter("reserved", |id| !id.starts_with('_'))) {
        prop_assert_eq!(id_of(&home(), &topic_of(&home(), &id).unwrap()), Some(id));
    }

    #[test]
    fn content_returns_from_its_members(content in contents()) {
        let members = members_of(&content);
        prop_assert!(edit_rev(None, true, &members, &[]).is_ok());
        prop_assert_eq!(content_of(&members, true), Ok(content));
    }
}
