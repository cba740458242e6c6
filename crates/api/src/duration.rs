//! Lengths of time as text: the one parser for options, headers, parameters and fields.

use std::fmt;
use std::time::Duration;

use serde::Deserializer;
use serde::de::{DeserializeOwned, Error, Visitor};
use serde_json::Value;

const ADVICE: &str = "write a duration such as 90s, 15m, 1h30m or 30d, or a number of seconds";

/// The units, with their milliseconds.
const UNITS: [(&str, u64); 6] = [
    ("w", 604_800_000),
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

/// Parses `500ms`, `90s`, `1.5h`, `1h30m`, `1d 2h`, `2w`, or a number of seconds.
///
/// # Errors
/// The advice for another text.
pub fn parse(text: &str) -> Result<Duration, &'static str> {
    let total_ms = milliseconds(text, 1_000).or_else(|| sum_of_parts_ms(text));
    total_ms.map(Duration::from_millis).ok_or(ADVICE)
}

/// As [`parse`], in whole seconds.
///
/// # Errors
/// Also for a fraction of a second, and for a number that `T` cannot hold.
pub fn parse_seconds<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    let duration = parse(text)?;
    if duration.subsec_nanos() > 0 {
        return Err("write whole seconds");
    }
    T::try_from(duration.as_secs()).map_err(|_| "write a shorter duration")
}

/// As [`parse_seconds`], with an optional sign.
///
/// # Errors
/// As that function.
pub fn parse_offset_s(text: &str) -> Result<i32, &'static str> {
    match text.strip_prefix('-') {
        Some(length) => parse_seconds(length).map(|seconds: i32| -seconds),
        None => parse_seconds(text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Adds up numbers with units. Each unit must be smaller than the one before it.
fn sum_of_parts_ms(mut rest: &str) -> Option<u64> {
    let (mut units, mut total_ms) = (UNITS.into_iter(), 0_u64);
    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, tail) = tail.split_at(tail.find(|next: char| !next.is_alphabetic()).unwrap_or(tail.len()));
        let (_, unit_ms) = units.find(|(name, _)| *name == unit)?;
        total_ms = total_ms.checked_add(milliseconds(number, unit_ms)?)?;
        if tail.is_empty() {
            return Some(total_ms);
        }
        rest = tail.trim_start();
    }
}

/// The decimal `number` times `unit_ms`, if that is a whole number.
fn milliseconds(number: &str, unit_ms: u64) -> Option<u64> {
    let digits = |text: &str| match text.bytes().all(|byte| byte.is_ascii_digit()) {
        true => text.parse::<u64>().ok(),
        false => None,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let scale = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
    let scaled_ms = digits(fraction)?.checked_mul(unit_ms)?;
    if !scaled_ms.is_multiple_of(scale) {
        return None;
    }
    digits(whole)?.checked_mul(unit_ms)?.checked_add(scaled_ms / scale)
}

/// Reads a field of seconds, which may also contain a duration as text.
pub(crate) fn seconds<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<T, D::Error> {
    serde_json::from_value(deserializer.deserialize_any(SecondsVisitor)?).map_err(D::Error::custom)
}

/// Returns a number or `null`.
struct SecondsVisitor;

impl Visitor<'_> for SecondsVisitor {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(r#"whole seconds, or a duration such as "15m""#)
    }

    fn visit_u64<E>(self, seconds: u64) -> Result<Value, E> {
        Ok(seconds.into())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        parse_seconds::<u64>(text).map(Value::from).map_err(E::custom)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings() {
        for (text, total_ms) in [
            ("0", 0),
            ("0.5", 500),
            ("90", 90_000),
            ("90s", 90_000),
            ("250ms", 250),
            ("1.5h", 5_400_000),
            ("1h30m", 5_400_000),
            ("1d 2h", 93_600_000),
            ("2w", 1_209_600_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(total_ms)), "{text}");
        }
        assert_eq!(["-2h", "+2h", "0"].map(parse_offset_s), [Ok(-7_200), Ok(7_200), Ok(0)]);
    }

    #[test]
    fn mistakes() {
        for wrong in "|h|-1|+1|1.|.5|1e3|1M|1h30|30m1h|1s1s|8 hours|0.0001|1µs|9999999999999999999d".split('|') {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        assert!(parse_seconds::<u64>("1500ms").is_err());
        assert!(parse_seconds::<u16>("1d").is_err());
    }
}
