//! The encoding of keys, against a comparison that works on values.

use std::cmp::Ordering;

use banyan_document::{Value, key};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

fn compare(left: &Value, right: &Value) -> Ordering {
    let rank = |value: &Value| match value {
        Value::Null => 0,
        Value::Bool(false) => 1,
        Value::Bool(true) => 2,
        Value::Number(_) | Value::Long(_) => 3,
        Value::String(_) => 4,
        Value::Array(_) => 5,
        Value::Object(_) => 6,
    };
    match (left, right) {
        (Value::Number(a), Value::Number(b)) => a.partial_cmp(b).unwrap(),
        (Value::Long(a), Value::Long(b)) => a.cmp(b),
        (Value::Long(a), Value::Number(b)) => (**a as f64).total_cmp(b),
        (Value::Number(a), Value::Long(b)) => a.total_cmp(&(**b as f64)),
        (Value::String(a), Value::String(b)) => a.chars().cmp(b.chars()),
        (Value::Array(a), Value::Array(b)) => compare_each(a, b, compare),
        (Value::Object(a), Value::Object(b)) => {
            compare_each(a, b, |a, b| a.0.chars().cmp(b.0.chars()).then(compare(&a.1, &b.1)))
        }
        _ => rank(left).cmp(&rank(right)),
    }
}

fn compare_each<T>(left: &[T], right: &[T], compare: fn(&T, &T) -> Ordering) -> Ordering {
    let difference = left
        .iter()
        .zip(right)
        .map(|(a, b)| compare(a, b))
        .find(|order| order.is_ne());
    difference.unwrap_or(left.len().cmp(&right.len()))
}

fn group_of(key: &Value, level: usize) -> Value {
    match key {
        _ if level == 0 => Value::Null,
        Value::Array(elements) => Value::Array(elements.iter().take(level).cloned().collect()),
        _ => key.clone(),
    }
}

/// Few characters, so that equal strings and prefixes are common.
fn text() -> impl Strategy<Value = String> {
    vec(
        select(&['\0', '\u{1}', 'B', 'a', '\u{7f}', 'ÿ', '\u{ffff}', char::MAX]),
        0..3,
    )
    .prop_map(String::from_iter)
}

fn value() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        select(vec![Value::Null, Value::Bool(false), Value::Bool(true)]),
        select(&[f64::MIN, -1.0, -5e-324, -0.0, 0.0, 5e-324, 1.0, f64::MAX]).prop_map(Value::Number),
        any::<f64>()
            .prop_filter("finite, and no long integer", |number| {
                number.is_finite() && !(9e15..2e38).contains(&number.abs())
            })
            .prop_map(Value::Number),
        (
            select(&[1 << 54, 8_949_020_000_123_456_780, -89_490_200_001_234_567_890_i128]),
            -2..3_i128
        )
            .prop_map(|(near, offset)| Value::Long(Box::new(near + offset))),
        text().prop_map(Value::String),
    ]
    .boxed();
    let nested = scalar.clone().prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            3 => vec(inner.clone(), 0..4).prop_map(Value::Array),
            1 => vec((text(), inner), 0..3).prop_map(Value::Object),
        ]
    });
    prop_oneof![scalar, nested]
}

fn pairs(keys: &[Value]) -> impl Iterator<Item = (&Value, &Value)> {
    keys.iter().flat_map(move |a| keys.iter().map(move |b| (a, b)))
}

fn row(key: &Value, topic: &str) -> Vec<u8> {
    [&key::encode(key), topic.as_bytes()].concat()
}

fn is_in_range(row: &[u8], start: &[u8]) -> bool {
    start <= row && *row < *[start, &[0xFF]].concat()
}

proptest! {
    #[test]
    fn rows_sort_by_key_then_topic(keys in vec(value(), 24), first in text(), second in text()) {
        for (a, b) in pairs(&keys) {
            prop_assert_eq!(row(a, &first).cmp(&row(b, &second)), compare(a, b).then(first.cmp(&second)));
        }
    }

    #[test]
    fn key_is_recovered_from_a_row(value in value(), topic in text()) {
        let bytes = key::encode(&value);
        prop_assert_eq!(key::length(&row(&value, &topic)), Some(bytes.len()));
        prop_assert_eq!(key::decode(&bytes), Some(value));
        prop_assert!((0..bytes.len()).all(|end| key::length(&bytes[..end]).is_none()));
    }

    #[test]
    fn prefix_range_contains_exactly_the_continuations(keys in vec(value(), 24), topic in text()) {
        for (start, other) in pairs(&keys) {
            let expected = match (start, other) {
                (Value::String(start), Value::String(other)) => other.starts_with(start),
                (Value::Array(start), Value::Array(other)) => other.starts_with(start),
                _ => false,
            };
            let actual = key::prefix(start).is_some_and(|prefix| is_in_range(&row(other, &topic), &prefix));
            prop_assert_eq!(actual, expected);
        }
    }

    #[test]
    fn group_range_contains_exactly_the_group(keys in vec(value(), 24), level in select(&[0, 1, 2, usize::MAX])) {
        for (a, b) in pairs(&keys) {
            let bytes = key::encode(a);
            let group = key::group(&bytes, level);
            prop_assert_eq!(key::decode(group), Some(group_of(a, level)));
            prop_assert_eq!(is_in_range(&row(b, "\u{10ffff}"), group), group_of(a, level) == group_of(b, level));
        }
    }

    #[test]
    fn damaged_key_is_refused_or_canonical(value in value(), byte in prop_oneof![0..8_u8, any::<u8>()]) {
        for position in 0..key::encode(&value).len() {
            let mut bytes = key::encode(&value);
            bytes[position] = byte;
            prop_assert!(bytes.starts_with(key::group(&bytes, 2)));
            if let Some(decoded) = key::decode(&bytes) {
                prop_assert!(key::encode(&decoded) == bytes || key::prefix(&decoded) == Some(bytes));
            }
        }
    }
}

#[test]
fn stored_format_is_stable() {
    let value = Value::parse(r#"[null,false,true,1,{"a":""}]"#).unwrap();
    assert_eq!(
        key::encode(&value),
        b"\x06\x01\x02\x03\x04\xBF\xF0\0\0\0\0\0\0\x07\x05b\0\x05\0\0\0"
    );
}

#[test]
fn depth_limit_admits_every_parsed_value() {
    let nested = |depth| Value::parse(&("[".repeat(depth) + &"]".repeat(depth)));
    assert!(nested(128).is_err());
    let deepest = Value::Array(vec![nested(127).unwrap()]);
    assert_eq!(key::decode(&key::encode(&deepest)), Some(deepest));
    assert_eq!(key::decode(&vec![0x06; 1_000_000]), None);
}
