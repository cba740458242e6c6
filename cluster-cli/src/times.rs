//! Lengths of time and moments as arguments. Their spellings are those of the HTTP API.

use std::num::NonZeroU32;

use banyan_api::duration::parse_seconds;
use banyan_api::list::ListPage;
use banyan_api::timestamp::{format_us, parse_time};
use banyan_core::timestamp::MICROSECONDS_FROM;
use banyan_runtime::clock::{Clock, SystemClock};

use crate::client::{Call, Client, Retrying};
use crate::error::CliError;

/// Unix time in September 2001. A smaller number is always a revision.
const UNIX_TIME_MIN: u64 = 1_000_000_000;

/// A moment in the past.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Moment {
    Revision(u64),
    /// As [`time`] returns it.
    Time(String),
}

impl Moment {
    /// Turns a whole number into a time, if it is Unix time and not a revision of the cluster.
    pub(crate) fn settle(&mut self, client: &Client) -> Result<(), CliError> {
        let Self::Revision(number @ UNIX_TIME_MIN..) = *self else {
            return Ok(());
        };
        let latest: ListPage = Retrying::new(client).fetch(&Call {
            query: vec![("limit", Some("1".to_owned())), ("values", Some("false".to_owned()))],
            ..Call::get("/v1/topics")
        })?;
        if !is_revision(number, latest.revision) {
            *self = Self::Time(time(&number.to_string()).map_err(|advice| CliError::Usage(advice.to_owned()))?);
        }
        Ok(())
    }
}

/// A restore lets the revision jump to the time in microseconds, over all Unix times in seconds and milliseconds.
fn is_revision(number: u64, latest: u64) -> bool {
    let is_skipped = (u128::from(number) + 1..=u128::from(latest)).contains(&MICROSECONDS_FROM);
    number <= latest && !is_skipped
}

/// Parses a revision, or a [`time`]. A whole number counts as a revision until it is [settled](Moment::settle).
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    let time = |_| {
        time(text)
            .map(Moment::Time)
            .map_err(|advice| format!("{advice}; or a revision"))
    };
    text.parse().map(Moment::Revision).or_else(time)
}

/// Parses a point in time; `-10m` is by the clock of this machine. Returns Unix time in seconds.
pub(crate) fn time(text: &str) -> Result<String, &'static str> {
    parse_time(text, SystemClock.now_us()).map(format_us)
}

/// Parses a duration of at least one second.
pub(crate) fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    match parse_seconds::<u64>(text)? {
        0 => Err("write at least 1s"),
        _ => parse_seconds(text),
    }
}

/// As [`seconds`], for the settings that have this type.
pub(crate) fn nonzero_seconds(text: &str) -> Result<NonZeroU32, &'static str> {
    NonZeroU32::new(parse_seconds(text)?).ok_or("write at least 1s")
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
    fn unix_time_is_no_revision_of_a_restored_cluster() {
        let (seconds, restored) = (1_796_112_000, 1_796_112_000_000_000);
        assert!(!is_revision(seconds, 7) && is_revision(seconds, seconds + 7));
        assert!(!is_revision(seconds, restored) && is_revision(restored, restored + 7));
    }
}
