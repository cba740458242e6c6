//! Points in time as decimal numbers, wherever a client writes one: in user properties, headers, JSON and imports.
//!
//! The size of the number determines the unit, since the clocks of clients use different units. The ranges do not
//! overlap for any date between 1973 and 5138:
//!
//! | from | unit | example, all for the same time |
//! |---|---|---|
//! | 0 | seconds | `1490347944.893743` |
//! | 10¹¹ | milliseconds | `1490347944893.743` |
//! | 10¹⁴ | microseconds | `1490347944893743` |
//! | 10¹⁷ | nanoseconds | `1490347944893743000` |
//!
//! Parsing uses no floating point: two texts that differ by a microsecond stay different, on every machine.

use thiserror::Error;

const MICROSECONDS_PER_SECOND: u64 = 1_000_000;

/// Smallest number that is read as milliseconds.
const MILLISECONDS_FROM: u128 = 100_000_000_000;
/// Smallest number that is read as microseconds.
pub const MICROSECONDS_FROM: u128 = 1_000 * MILLISECONDS_FROM;
/// Smallest number that is read as nanoseconds.
const NANOSECONDS_FROM: u128 = 1_000 * MICROSECONDS_FROM;
/// Smallest number that is too large for every unit.
const TOO_LARGE_FROM: u128 = 1_000 * NANOSECONDS_FROM;

/// A number that is not a valid timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum TimestampError {
    /// A negative number.
    #[error("before 1970: write Unix time, such as 1490347944.893743")]
    BeforeEpoch,
    /// 10²⁰ or more.
    #[error("later than the year 5138: write Unix time, such as 1490347944.893743")]
    TooLarge,
}

/// Parses a decimal number as microseconds since the Unix epoch; `None` if `text` is not a decimal number.
///
/// A decimal number is an optional `-`, one or more digits, and optionally a point with one or more digits. Fractions
/// of a microsecond are truncated, never rounded up into the future.
///
/// # Errors
/// `BeforeEpoch`, `TooLarge`: a number, but not a valid timestamp. The response is 0x83 (HTTP: 400).
pub fn parse_timestamp_us(text: &str) -> Result<Option<u64>, TimestampError> {
    let (negative, number) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
    let (whole, fraction) = number
        .split_once('.')
        .map_or((number, None), |(whole, part)| (whole, Some(part)));
    if !is_digits(whole) || !fraction.is_none_or(is_digits) {
        return Ok(None);
    }
    let fraction = fraction.unwrap_or_default();
    if negative {
        let is_zero = whole.bytes().chain(fraction.bytes()).all(|digit| digit == b'0');
        return if is_zero {
            Ok(Some(0))
        } else {
            Err(TimestampError::BeforeEpoch)
        };
    }
    let amount: u128 = whole.parse().map_err(|_| TimestampError::TooLarge)?;
    let timestamp_us = match amount {
        TOO_LARGE_FROM.. => return Err(TimestampError::TooLarge),
        NANOSECONDS_FROM.. => amount / 1_000,
        MICROSECONDS_FROM.. => amount,
        MILLISECONDS_FROM.. => with_fraction(amount, fraction, 3),
        _ => with_fraction(amount, fraction, 6),
    };
    u64::try_from(timestamp_us)
        .map(Some)
        .map_err(|_| TimestampError::TooLarge)
}

/// The origin of a JSON member that contains a point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    /// A client, in any unit.
    Client,
    /// A node, whose records have microseconds. Their timestamps can be of any size, since clients may use counters.
    Node,
}

/// Parses the JSON text of a point in time as microseconds since the Unix epoch: a decimal number, or a string that
/// contains one, in which JavaScript keeps all digits of nanoseconds.
///
/// # Errors
/// The advice for a value that is not a valid timestamp.
pub fn parse_json_time_us(json: &str, author: Author) -> Result<u64, String> {
    let text = json.trim_matches('"');
    match (author, text.parse()) {
        (Author::Node, Ok(time_us)) if u128::from(time_us) < MICROSECONDS_FROM => Ok(time_us),
        _ => parse_timestamp_us(text)
            .map_err(|error| error.to_string())?
            .ok_or_else(|| {
                "write Unix time in seconds, milliseconds, microseconds or nanoseconds, as a decimal number without an \
             exponent, such as 1490347944.893743"
                    .to_owned()
            }),
    }
}

/// Combines `whole` and the first `digits` digits of `fraction` into one whole number.
fn with_fraction(whole: u128, fraction: &str, digits: usize) -> u128 {
    let fraction = fraction.bytes().chain(std::iter::repeat(b'0')).take(digits);
    fraction.fold(whole, |number, digit| number * 10 + u128::from(digit - b'0'))
}

/// Formats a timestamp so that [`parse_timestamp_us`] returns exactly the same one, for times before the year 5138:
/// seconds, a point, six digits.
#[must_use]
pub fn format_timestamp_us(timestamp_us: u64) -> String {
    format!(
        "{}.{:06}",
        timestamp_us / MICROSECONDS_PER_SECOND,
        timestamp_us % MICROSECONDS_PER_SECOND
    )
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn numbers() {
        for (text, timestamp_us) in [
            ("1490347944.893743", 1_490_347_944_893_743),
            ("1490347944", 1_490_347_944_000_000),
            ("1490347944.1", 1_490_347_944_100_000),
            ("1490347944.8937439", 1_490_347_944_893_743),
            ("0", 0),
            ("-0.0", 0),
            ("0000000000000000000000000000001.5", 1_500_000),
            ("99999999999.999999", 99_999_999_999_999_999),
        ] {
            assert_eq!(parse_timestamp_us(text), Ok(Some(timestamp_us)), "{text}");
        }
    }

    #[test]
    fn non_numeric_text_is_not_a_timestamp() {
        for text in [
            "", "now", ".5", "5.", "1.2.3", "+1", "1e9", " 1", "1 ", "--1", "-", "0x10", "1,5", "١٢", "NaN", "inf",
        ] {
            assert_eq!(parse_timestamp_us(text), Ok(None), "{text}");
        }
    }

    #[test]
    fn the_unit_follows_from_the_size() {
        for (text, timestamp_us) in [
            ("1700000000000", 1_700_000_000_000_000),
            ("1490347944893.7439", 1_490_347_944_893_743),
            ("1490347944893743.9", 1_490_347_944_893_743),
            ("1490347944893743999", 1_490_347_944_893_743),
            ("100000000000", 100_000_000_000_000),
            ("100000000000000", 100_000_000_000_000),
            ("100000000000000000", 100_000_000_000_000),
            ("99999999999999999999", 99_999_999_999_999_999),
        ] {
            assert_eq!(parse_timestamp_us(text), Ok(Some(timestamp_us)), "{text}");
        }
    }

    #[test]
    fn numbers_out_of_range() {
        for negative in ["-1", "-0.0000001", "-99999999999999999999999999999999999999999999"] {
            assert_eq!(parse_timestamp_us(negative), Err(TimestampError::BeforeEpoch));
        }
        for large in ["100000000000000000000", "99999999999999999999999999999999999999999999"] {
            assert_eq!(parse_timestamp_us(large), Err(TimestampError::TooLarge));
        }
    }

    proptest! {
        #[test]
        fn formatted_timestamps_parse_to_the_same_value(timestamp_us in 0..100_000_000_000_000_000_u64) {
            prop_assert_eq!(parse_timestamp_us(&format_timestamp_us(timestamp_us)), Ok(Some(timestamp_us)));
        }

        #[test]
        fn parsing_arbitrary_text_never_panics(text in ".*") {
            let _ = parse_timestamp_us(&text);
        }
    }
}
