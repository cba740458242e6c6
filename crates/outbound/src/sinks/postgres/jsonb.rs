//! Decides whether PostgreSQL accepts a payload as `jsonb`. Valid JSON can fail there, and would then stop its sink.

use serde::de::IgnoredAny;

/// The server parses recursively. With its default `max_stack_depth` it reaches several thousand levels.
const DEPTH_MAX: usize = 1_000;
/// The type `numeric` has at most so many digits before the decimal point.
const WHOLE_DIGITS_MAX: i64 = 131_072;
/// And so many after it.
const FRACTION_DIGITS_MAX: i64 = 16_383;

pub(super) fn can_hold(payload: &[u8]) -> bool {
    let Some(mut rest) = str::from_utf8(payload)
        .ok()
        .filter(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
    else {
        return false;
    };
    let mut depth = 0;
    while let Some(first) = rest.bytes().next() {
        let length = match first {
            b'"' => string_length(rest),
            b'0'..=b'9' => number_length(rest),
            b'[' | b'{' => {
                depth += 1;
                (depth <= DEPTH_MAX).then_some(1)
            }
            b']' | b'}' => {
                depth -= 1;
                Some(1)
            }
            _ => Some(1),
        };
        match length.and_then(|length| rest.get(length..)) {
            Some(after) => rest = after,
            None => return false,
        }
    }
    true
}

/// The length of the string at the start of `text`, unless it contains NUL or a lone surrogate.
fn string_length(text: &str) -> Option<usize> {
    let (mut is_escaped, mut has_escapes) = (false, false);
    let length = 2 + text.bytes().skip(1).position(|byte| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        has_escapes |= is_escaped;
        ends
    })?;
    let string = text.get(..length)?;
    let is_text = !has_escapes || serde_json::from_str::<String>(string).is_ok_and(|string| !string.contains('\0'));
    is_text.then_some(length)
}

/// The length of the number at the start of `text`, unless it has too many digits.
fn number_length(text: &str) -> Option<usize> {
    let number = text
        .split(|one: char| !one.is_ascii_digit() && !".eE+-".contains(one))
        .next()?;
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    let fits =
        whole.len() as i64 + exponent <= WHOLE_DIGITS_MAX && fraction.len() as i64 - exponent <= FRACTION_DIGITS_MAX;
    fits.then_some(number.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_json_is_held_unless_the_server_would_refuse_it() {
        for text in [
            "21.5",
            r#" {"a":[true,false,null,-1E+400,"é\"\\u0000\ud83d\ude00"]} "#,
            r#""1e999999""#,
            "1e131071",
            "1e-16383",
        ] {
            assert!(can_hold(text.as_bytes()), "{text}");
        }
        let deep = "[".repeat(DEPTH_MAX + 1) + &"]".repeat(DEPTH_MAX + 1);
        let numbers = ["1e999999", "[1e131072]", "1.5e-16383", "0e99999999999"];
        for text in [
            "",
            "on",
            "{} {}",
            r#"{"\u0000":1}"#,
            r#"["\\","\ud800"]"#,
            r#""\udc00""#,
            &deep,
        ]
        .into_iter()
        .chain(numbers)
        {
            assert!(!can_hold(text.as_bytes()), "{text}");
        }
        assert!(!can_hold(b"\"\xff\""));
    }
}
