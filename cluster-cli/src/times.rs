//! Lengths of time and moments as arguments.

use std::time::UNIX_EPOCH;

use banyan_api::timestamp::{format_us, parse_date};

/// A moment in the past.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Moment {
    Revision(u64),
    /// As [`time`] returns it.
    Time(String),
}

/// Parses a revision, or a [`time`].
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    let time = |_| {
        time(text)
            .map(Moment::Time)
            .map_err(|advice| format!("{advice}, or a revision"))
    };
    text.parse().map(Moment::Revision).or_else(time)
}

/// Parses `-10m`, which is by the clock of this machine, or a date with time and offset. Returns Unix time in seconds.
pub(crate) fn time(text: &str) -> Result<String, String> {
    let time_us = match text
        .strip_prefix('-')
        .filter(|length| length.ends_with(char::is_alphabetic))
    {
        Some(length) => {
            let now_us = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
            seconds(length)
                .ok()
                .map(|length_s| now_us.saturating_sub(length_s.saturating_mul(1_000_000)))
        }
        None => parse_date(text),
    };
    time_us
        .map(format_us)
        .ok_or_else(|| "write a time such as -10m, -24h or 2026-12-01T08:00Z".to_owned())
}

/// Parses `90s`, `15m`, `8h`, `30d`, or a plain number of seconds.
pub(crate) fn seconds(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|character: char| !character.is_ascii_digit());
    let factor = match &text[digits.len()..] {
        "" | "s" => Some(1),
        "m" => Some(60),
        "h" => Some(3_600),
        "d" => Some(86_400),
        _ => None,
    };
    let number = digits.parse::<u64>().ok().filter(|number| *number > 0);
    let seconds = number
        .zip(factor)
        .and_then(|(number, factor)| number.checked_mul(factor));
    seconds.ok_or_else(|| "write a time such as 90s, 15m, 8h or 30d".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_revision_or_an_unambiguous_time() {
        assert_eq!(moment("12"), Ok(Moment::Revision(12)));
        assert_eq!(
            moment("2026-12-01T09:00+01:00"),
            Ok(Moment::Time(format_us(1_796_112_000_000_000)))
        );
        assert!(time("-2h").unwrap() < time("-10m").unwrap());
        for wrong in ["-10", "10m", "2026-12-01", "2026-12-01T08:00", "--yes"] {
            assert!(moment(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_have_units() {
        assert_eq!(
            ["90", "90s", "15m", "8h", "30d"].map(|text| seconds(text).unwrap()),
            [90, 90, 900, 28_800, 2_592_000]
        );
        for wrong in [
            "",
            "h",
            "0",
            "8 hours",
            "-1",
            "99999999999999999999",
            "9999999999999999999d",
        ] {
            assert!(seconds(wrong).is_err(), "{wrong}");
        }
    }
}
