//! Timestamps as text.

use time::OffsetDateTime;
use time::format_description::well_known::{Iso8601, Rfc3339};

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
    let time = OffsetDateTime::parse(text, &Rfc3339).or_else(|_| OffsetDateTime::parse(text, &Iso8601::DEFAULT));
    u64::try_from(time.ok()?.unix_timestamp_nanos() / 1_000).ok()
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
    fn dates() {
        assert_eq!(format_utc(0), "1970-01-01T00:00:00.000000Z");
        assert_eq!(format_utc(951_782_400_000_000), "2000-02-29T00:00:00.000000Z");
        assert_eq!(format_utc(1_490_347_944_893_743), "2017-03-24T09:32:24.893743Z");
        assert_eq!(format_utc(4_102_444_799_000_001), "2099-12-31T23:59:59.000001Z");
    }
}
