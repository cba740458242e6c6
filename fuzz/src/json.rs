//! The JSON of transactions, beside `serde_json`.
//!
//! Input: a value and a merge patch, separated by 0xFE.
//!
//! Invariants:
//!
//! - Every text that `serde_json` reads as a value is accepted, and every accepted text has valid syntax.
//! - Equality is reflexive and symmetric.
//! - A merge gives valid JSON with the meaning that RFC 7396 defines, and a second merge of the same patch changes nothing.

use banyan_core::json::Json;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::pair;

/// Runs the target.
pub fn run(data: &[u8]) {
    let texts = pair::split(data);
    let [Some(value), Some(patch)] = texts.map(parse) else {
        return;
    };
    assert_eq!(value.eq(&patch), patch.eq(&value));
    let text = value.merged(&patch);
    let merged = parse(text.as_bytes()).expect("a merge gives JSON");
    assert_eq!(merged.merged(&patch), text);
    if let [Ok(value), Ok(patch)] = texts.map(serde_json::from_slice) {
        assert_eq!(serde_json::from_str(&text).ok(), Some(merge(value, patch)));
    }
}

fn parse(text: &[u8]) -> Option<Json<'_>> {
    let parsed = Json::parse(text);
    assert_eq!(parsed, Json::parse(text));
    match parsed {
        Some(_) => assert!(serde_json::from_slice::<&RawValue>(text).is_ok()),
        None => assert!(serde_json::from_slice::<Value>(text).is_err()),
    }
    parsed
}

fn merge(value: Value, patch: Value) -> Value {
    let Value::Object(changes) = patch else { return patch };
    let mut members = match value {
        Value::Object(members) => members,
        _ => Map::new(),
    };
    for (name, change) in changes {
        let former = members.remove(&name).unwrap_or_default();
        if !change.is_null() {
            members.insert(name, merge(former, change));
        }
    }
    members.into()
}

/// The inputs to begin with.
pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"a":{"b":1.50,"c":[true,null]},"d":"\u00e4\n"}"#,
        r#" { "\u0061" : { "b" : null, "e" : -0e+3 }, "d": 1, "d": {} } "#,
        r#"[15e-1,1E400,"\ud83c\udf33","\ud800",false]"#,
    ];
    pair::combine(&texts, &texts)
}
