//! Time zones. The program has its own copy of them, so that all nodes agree.

use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};

pub(crate) const SECOND_US: i64 = 1_000_000;
/// The start of the year 9000. Later times count as this one, so that each step has an end.
pub(crate) const LATEST_US: u64 = 221_845_392_000_000_000;

/// A time zone, or a fixed offset from UTC. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Zone(TimeZone);

impl Zone {
    /// Coordinated Universal Time.
    pub const UTC: Self = Self(TimeZone::UTC);

    /// The zone with this IANA name, such as `Europe/Berlin`.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        TimeZone::get(name).ok().filter(|zone| !zone.is_unknown()).map(Self)
    }

    /// The offset that `date` has, such as that of `2026-12-01T08:00+01:00`.
    #[must_use]
    pub fn of_date(date: &str) -> Option<Self> {
        Some(Self(TimeZone::fixed(Pieces::parse(date).ok()?.to_numeric_offset()?)))
    }

    /// The offset of a clock that is so many seconds ahead of UTC.
    pub(crate) fn ahead_by(seconds: i32) -> Option<Self> {
        Some(Self(TimeZone::fixed(Offset::from_seconds(seconds).ok()?)))
    }

    /// Parses a date without an offset, such as `2026-12-01` or `2026-12-01T08:00`. Of a time that occurs twice, it is the first.
    #[must_use]
    pub fn parse(&self, date: &str) -> Option<u64> {
        let pieces = Pieces::parse(date).ok()?;
        if pieces.offset().is_some() || pieces.time_zone_annotation().is_some() {
            return None;
        }
        let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
        self.0.to_timestamp(local).ok()?.as_microsecond().try_into().ok()
    }

    /// The local date and time with their offset, as in RFC 3339.
    #[must_use]
    pub fn format(&self, time_us: u64) -> String {
        let time = timestamp(time_us.min(LATEST_US) as i64);
        match self.0.to_offset(time) {
            offset if offset.is_zero() => time.to_string(),
            offset => time.display_with_offset(offset).to_string(),
        }
    }

    /// What the local clock is ahead of UTC at `time_us`.
    pub(crate) fn offset_us(&self, time_us: i64) -> i64 {
        i64::from(self.0.to_offset(timestamp(time_us)).seconds()) * SECOND_US
    }

    /// The last change of the offset at or before `time_us`.
    pub(crate) fn last_change_us(&self, time_us: i64) -> Option<i64> {
        // Offsets change at whole seconds.
        let next_second = timestamp(time_us - time_us.rem_euclid(SECOND_US) + SECOND_US);
        Some(self.0.preceding(next_second).next()?.timestamp().as_microsecond())
    }

    /// The first change of the offset after `time_us`.
    pub(crate) fn next_change_us(&self, time_us: i64) -> Option<i64> {
        Some(
            self.0
                .following(timestamp(time_us))
                .next()?
                .timestamp()
                .as_microsecond(),
        )
    }
}

pub(crate) fn timestamp(time_us: i64) -> Timestamp {
    Timestamp::from_microsecond(time_us).unwrap_or(Timestamp::MAX)
}
