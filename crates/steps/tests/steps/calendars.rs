//! Where steps begin.

use banyan_steps::{Calendar, Length, Zone};

use super::{DAY_US, HOUR_US, MONTH, hours, zone};

/// The starts of `count` steps, from the one that contains `date`.
fn starts(calendar: &Calendar, date: &str, count: usize) -> Vec<String> {
    let first = calendar.step_at(calendar.zone().parse(date).unwrap());
    let steps = std::iter::successors(Some(first), |step| Some(calendar.step_at(step.end)));
    steps
        .take(count)
        .map(|step| calendar.zone().format(step.start))
        .collect()
}

#[test]
fn steps_follow_the_local_clock() {
    let year = Length::Months(12.try_into().unwrap());
    for (name, length, date, expected) in [
        (
            "Europe/Berlin",
            hours(24),
            "2026-10-25T12:00",
            ["2026-10-25T00:00:00+02:00", "2026-10-26T00:00:00+01:00"],
        ),
        (
            "Europe/Berlin",
            hours(1),
            "2026-10-25T02:30",
            ["2026-10-25T02:00:00+02:00", "2026-10-25T02:00:00+01:00"],
        ),
        (
            "Europe/Berlin",
            hours(1),
            "2026-03-29T01:30",
            ["2026-03-29T01:00:00+01:00", "2026-03-29T03:00:00+02:00"],
        ),
        (
            "Europe/Berlin",
            hours(6),
            "2026-03-29T04:00",
            ["2026-03-29T00:00:00+01:00", "2026-03-29T06:00:00+02:00"],
        ),
        (
            "Europe/Berlin",
            hours(168),
            "2026-10-25",
            ["2026-10-19T00:00:00+02:00", "2026-10-26T00:00:00+01:00"],
        ),
        (
            "Europe/Berlin",
            MONTH,
            "2026-10-31T23:59",
            ["2026-10-01T00:00:00+02:00", "2026-11-01T00:00:00+01:00"],
        ),
        (
            "Asia/Kolkata",
            hours(1),
            "2026-06-01T08:59",
            ["2026-06-01T08:00:00+05:30", "2026-06-01T09:00:00+05:30"],
        ),
        (
            "Pacific/Auckland",
            year,
            "2026-06-01",
            ["2026-01-01T00:00:00+13:00", "2027-01-01T00:00:00+13:00"],
        ),
        // Midnight is skipped, or occurs twice.
        (
            "America/Havana",
            hours(24),
            "2024-03-10",
            ["2024-03-10T01:00:00-04:00", "2024-03-11T00:00:00-04:00"],
        ),
        (
            "America/Havana",
            hours(24),
            "2024-11-03T09:00",
            ["2024-11-03T00:00:00-04:00", "2024-11-04T00:00:00-05:00"],
        ),
        (
            "UTC",
            hours(336),
            "1970-01-01",
            ["1970-01-01T00:00:00Z", "1970-01-05T00:00:00Z"],
        ),
    ] {
        assert_eq!(
            starts(&Calendar::new(length, zone(name)), date, 2),
            expected,
            "{name} {length:?}"
        );
    }
}

#[test]
fn an_offset_counts_from_the_epoch() {
    let shifted = |length_s: u32, offset_s| Calendar::shifted(length_s.try_into().unwrap(), offset_s);
    assert_eq!(
        starts(&shifted(86_400, -7_200), "2026-06-01T09:00", 1),
        ["2026-06-01T00:00:00+02:00"]
    );
    assert_eq!(starts(&shifted(604_800, 0), "2026-06-01", 1), ["2026-05-28T00:00:00Z"]);
    assert_eq!(starts(&shifted(60, -45), "2026-06-01", 1), ["2026-05-31T23:59:15Z"]);
}

#[test]
fn steps_have_no_gaps_or_overlaps() {
    let seconds = |count: u32| Length::Seconds(count.try_into().unwrap());
    for name in [
        "Australia/Lord_Howe",
        "America/Santiago",
        "America/Havana",
        "Pacific/Apia",
        "America/St_Johns",
    ] {
        for length in [
            seconds(2_700),
            hours(1),
            hours(2),
            hours(24),
            hours(36),
            hours(168),
            MONTH,
        ] {
            let calendar = Calendar::new(length, zone(name));
            // Samoa has skipped 30 December 2011.
            let first_us = Zone::UTC.parse("2011-03-01").unwrap();
            let mut step = calendar.step_at(first_us);
            while step.start < first_us + 330 * DAY_US {
                for time_us in [step.start, step.start.midpoint(step.end), step.end - 1] {
                    assert_eq!(calendar.step_at(time_us), step, "{name} {length:?}");
                }
                let next = calendar.step_at(step.end);
                assert_eq!(next.start, step.end, "{name} {length:?}");
                step = next;
            }
        }
    }
    for length in [
        seconds(1),
        seconds(u32::MAX),
        Length::Months(u16::MAX.try_into().unwrap()),
    ] {
        for time_us in [0, HOUR_US, 221_845_391_999_999_999, u64::MAX - 1] {
            assert!(
                Calendar::new(length, zone("Europe/Berlin"))
                    .step_at(time_us)
                    .contains(&time_us)
            );
        }
    }
}

#[test]
fn only_a_date_without_an_offset_is_local() {
    let berlin = zone("europe/berlin");
    assert_eq!(berlin.parse("2026-12-01"), Zone::UTC.parse("2026-11-30T23:00"));
    for wrong in [
        "2026-12-01T08:00Z",
        "2026-12-01T08:00+01:00",
        "2026-13-01",
        "1969-01-01",
        "today",
    ] {
        assert_eq!(berlin.parse(wrong), None, "{wrong}");
    }
    assert_eq!(
        Zone::of_date("2026-12-01T08:00+05:45").unwrap().format(0),
        "1970-01-01T05:45:00+05:45"
    );
    assert!(Zone::of_date("2026-12-01").is_none() && Zone::named("Berlin").is_none());
    assert!(Zone::named("Etc/Unknown").is_none());
}
