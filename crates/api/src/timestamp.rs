//! Timestamps as text.

use banyan_core::timestamp::{Author, parse_json_time_us, parse_timestamp_us};
use time::OffsetDateTime;
use time::format_description::well_known::{Iso8601, Rfc3339};

use crate::duration;

/// Microseconds in a second.
const US_PER_S: u64 = 1_000_000;

/// Formats microseconds as Unix seconds, with no more fraction digits than needed: `1490347944.893743`.
#[must_use]
pub fn format_us(time_us: u64) -> String {
    let (seconds, fraction) = (time_us / US_PER_S, time_us % US_PER_S);
    if fraction == 0 {
        return seconds.to_string();
    }
    let text = format!("{seconds}.{fraction:06}");
    text.trim_end_matches('0').to_owned()
}

/// Formats microseconds as UTC date and time of ISO 8601: `2017-03-24T09:32:24.893743Z`.
#[must_use]
pub fn format_utc(time_us: u64) -> String {
    let (seconds, fraction) = (time_us / US_PER_S, time_us % US_PER_S);
    let (days, second_of_day) = (seconds / 86_400, seconds % 86_400);
    // Converts days since 1970-01-01 to a date of the proleptic Gregorian calendar, in eras of 400 years that begin on
    // 1 March.
    let shifted = days + 719_468;
    let (era, day_of_era) = (shifted / 146_097, shifted % 146_097);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 {
        month_from_march + 3
    } else {
        month_from_march - 9
    };
    let year = era * 400 + year_of_era + u64::from(month <= 2);
    let (hour, minute, second) = (second_of_day / 3_600, second_of_day / 60 % 60, second_of_day % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{fraction:06}Z")
}

/// The same in whole seconds: `2017-03-24T09:32:24Z`.
#[must_use]
pub fn format_utc_seconds(time_us: u64) -> String {
    format_utc(time_us - time_us % US_PER_S).replace(".000000", "")
}

/// Parses date, time and offset of ISO 8601, such as `2026-12-01T08:00Z`, as microseconds.
#[must_use]
pub fn parse_date(text: &str) -> Option<u64> {
    parse_signed_date(text)?.try_into().ok()
}

/// As [`parse_date`], also before 1970.
#[must_use]
pub fn parse_signed_date(text: &str) -> Option<i64> {
    let time = OffsetDateTime::parse(text, &Rfc3339).or_else(|_| OffsetDateTime::parse(text, &Iso8601::DEFAULT));
    i64::try_from(time.ok()?.unix_timestamp_nanos() / 1_000).ok()
}

/// Parses a point in time as microseconds: Unix time in any unit, a [date](parse_date), or a distance from `now_us` such as `-10m` or
/// `+1h`. This is the one parser for options, headers, parameters, fields and imports.
///
/// # Errors
/// The advice for another text.
pub fn parse_time(text: &str, now_us: u64) -> Result<u64, &'static str> {
    // Without a unit, `-10` would be a time before 1970.
    let distance_us = |length: &str| match length.ends_with(char::is_alphabetic) {
        true => u64::try_from(duration::parse(length).ok()?.as_micros()).ok(),
        false => None,
    };
    let time_us = if let Some(earlier_us) = text.strip_prefix('-').and_then(distance_us) {
        Some(now_us.saturating_sub(earlier_us))
    } else if let Some(later_us) = text.strip_prefix('+').and_then(distance_us) {
        now_us.checked_add(later_us)
    } else {
        parse_timestamp_us(text).ok().flatten().or_else(|| parse_date(text))
    };
    time_us.ok_or(
        "write Unix time such as 1490347944.893743, a date with time and offset such as 2026-12-01T08:00Z, or a distance from now \
         such as -10m or +1h",
    )
}

/// As [`parse_time`], for the JSON text of a number or a string.
///
/// # Errors
/// As that function.
pub fn parse_json_time(json: &str, author: Author, now_us: u64) -> Result<u64, &'static str> {
    match (author, parse_json_time_us(json, author)) {
        (Author::Node, Ok(time_us)) => Ok(time_us),
        // Some encoders escape the `+` of an offset.
        _ => parse_time(serde_json::from_str::<String>(json).as_deref().unwrap_or(json), now_us),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_with_the_fraction_that_is_needed() {
        for (time_us, text) in [
            (0, "0"),
            (1, "0.000001"),
            (1_500_000, "1.5"),
            (60_000_000, "60"),
            (1_490_347_944_893_740, "1490347944.89374"),
            (u64::MAX, "18446744073709.551615"),
        ] {
            assert_eq!(format_us(time_us), text);
        }
    }

    #[test]
    fn spellings_of_one_time() {
        let time_us = 1_796_112_000_000_000;
        for (text, now_us) in [
            ("1796112000", 0),
            ("1796112000000", 0),
            ("2026-12-01T08:00Z", 0),
            ("2026-12-01T09:00:00+01:00", 0),
            ("-1m30s", time_us + 90_000_000),
            ("+500ms", time_us - 500_000),
        ] {
            assert_eq!(parse_time(text, now_us), Ok(time_us), "{text}");
        }
        let escaped = r#""2026-12-01T09:00:00\u002B01:00""#;
        assert_eq!(parse_json_time(escaped, Author::Client, 0), Ok(time_us));
        for wrong in ["", "-10", "+10", "10m", "2026-12-01", "2026-12-01T08:00", "1e9"] {
            assert!(parse_time(wrong, time_us).is_err(), "{wrong}");
        }
    }

    #[test]
    fn dates() {
        assert_eq!(format_utc(0), "1970-01-01T00:00:00.000000Z");
        assert_eq!(format_utc(951_782_400_000_000), "2000-02-29T00:00:00.000000Z");
        assert_eq!(format_utc(1_490_347_944_893_743), "2017-03-24T09:32:24.893743Z");
        assert_eq!(format_utc(4_102_444_799_000_001), "2099-12-31T23:59:59.000001Z");
    }
}
