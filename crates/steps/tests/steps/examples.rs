//! Figures that are calculated by hand.

use banyan_steps::ChangeKind::{Deleted, Expired, Missing, Unreadable};
use banyan_steps::{Calendar, Change, ChangeKind, Figures, Numbers, Zone};

use super::{DAY_US, HOUR_US, hours, report, zone};

fn reading(number: f64) -> ChangeKind {
    ChangeKind::Reading(Numbers::of(number))
}

/// The first `count` days since the epoch. The changes are at whole hours.
fn days(count: u64, now_h: u64, changes: &[(u64, ChangeKind)]) -> Vec<Figures> {
    let changes = Vec::from_iter(changes.iter().zip(1..).map(|(&(hour, kind), revision)| Change {
        at_us: hour * HOUR_US,
        revision,
        kind,
    }));
    let calendar = Calendar::new(hours(24), Zone::UTC);
    let steps = report(&calendar, &changes, 0..count * DAY_US, now_h * HOUR_US, 1);
    steps.into_values().collect()
}

fn column<T>(steps: &[Figures], figure: impl Fn(&Figures) -> T) -> Vec<T> {
    steps.iter().map(figure).collect()
}

#[test]
fn a_meter_through_an_outage_a_dip_and_a_reset() {
    let steps = days(
        4,
        999,
        &[
            (6, reading(1_000.0)),
            (18, reading(1_012.0)),
            // 96 in 48 hours: 12 on the first day, 48 on the second, and 36 on the third.
            (66, reading(1_108.0)),
            (68, reading(0.0)),
            (70, reading(1_112.0)),
            // It has begun again at 0: 20 in 8 hours, of which 2 are on the third day.
            (78, reading(20.0)),
            (84, reading(19.0)),
            // 24 in 24 hours, of which 12 are on the fourth day.
            (108, reading(43.0)),
        ],
    );
    let increases = [12.0 + 12.0, 48.0, 36.0 + 4.0 + 5.0, 15.0 - 1.0 + 12.0];
    assert_eq!(column(&steps, |step| step.increase), increases);
    assert_eq!(
        column(&steps, |step| (step.count, step.dips, step.resets)),
        [(2, 0, 0), (0, 0, 0), (3, 1, 0), (2, 0, 1)]
    );
}

#[test]
fn a_room_holds_its_temperature() {
    let steps = days(
        9,
        4 * 24 + 20,
        &[
            (12, reading(12.0)),
            (30, reading(99.0)),
            (30, reading(4.0)),
            (54, Unreadable),
            (66, reading(20.0)),
            (78, Expired),
            (98, reading(10.0)),
            (104, reading(30.0)),
        ],
    );
    let averages = [
        12.0,
        (6.0 * 12.0 + 18.0 * 4.0) / 24.0,
        (6.0 * 4.0 + 6.0 * 20.0) / 12.0,
        20.0,
        // The running day ends with its newest reading.
        10.0,
    ];
    assert_eq!(column(&steps, Figures::average), averages.map(Some));
    assert_eq!(column(&steps, Figures::max), [12.0, 12.0, 20.0, 20.0, 30.0].map(Some));
    assert_eq!(
        column(&steps, Figures::mean),
        [Some(12.0), Some(4.0), Some(20.0), None, Some(20.0)]
    );
    assert_eq!(column(&steps, |step| step.unreadable), [0, 0, 1, 0, 0]);
}

#[test]
fn a_day_of_25_hours_has_its_share_of_a_group() {
    let calendar = Calendar::new(hours(24), zone("Europe/Berlin"));
    let at = |date| calendar.zone().parse(date).unwrap();
    let day = |readings: [(&'static str, f64); 2]| {
        let changes = readings.map(|(date, number)| Change {
            at_us: at(date),
            revision: 1,
            kind: reading(number),
        });
        let mut steps = report(&calendar, &changes, at("2026-10-25")..at("2026-10-26"), u64::MAX, 9);
        steps.remove(&at("2026-10-25")).unwrap()
    };
    // 100 in 50 hours, and 5 hours at 10 followed by 20 hours at 20.
    let mut group = day([("2026-10-24T12:00", 500.0), ("2026-10-26T13:00", 600.0)]);
    group.join(&day([("2026-10-25", 10.0), ("2026-10-25T04:00", 20.0)]));
    assert_eq!((group.topics, group.count, group.increase), (2, 2, 50.0 + 10.0));
    assert_eq!(group.average(), Some(f64::midpoint(500.0, 18.0)));
    assert_eq!([group.min(), group.max(), group.last()], [10.0, 500.0, 20.0].map(Some));
}

#[test]
fn a_counter_bridges_all_but_a_deletion() {
    for (kind, increase) in [(Missing, 8.0), (Unreadable, 8.0), (Expired, 8.0), (Deleted, 0.0)] {
        let steps = days(1, 999, &[(1, reading(100.0)), (2, kind), (9, reading(108.0))]);
        assert_eq!(steps[0].increase, increase, "{kind:?}");
    }
    let steps = days(
        200,
        9_999,
        &[(0, reading(0.0)), (1, Expired), (100 * 24, reading(180.0))],
    );
    assert_eq!(steps.iter().filter(|step| step.increase == 2.0).count(), 90);
}

#[test]
fn a_counter_below_zero_has_no_resets() {
    let steps = days(1, 999, &[(1, reading(5.0)), (2, reading(-3.0)), (3, reading(-120.0))]);
    assert_eq!((steps[0].increase, steps[0].resets), (-125.0, 0));
}

#[test]
fn the_last_value_of_a_group_does_not_depend_on_its_order() {
    let [one, other] = [10.0, 20.0].map(|number| days(1, 999, &[(1, reading(number))]).remove(0));
    for (mut group, further) in [(one.clone(), &other), (other.clone(), &one)] {
        group.join(further);
        assert_eq!(group.last(), Some(20.0));
    }
}

#[test]
fn no_figure_lies_beyond_the_extremes() {
    for number in [123_456_789.1, 0.1, f64::MAX] {
        let changes = Vec::from_iter((0..23).map(|hour| (hour, reading(number))));
        let [step] = &days(1, 999, &changes)[..] else { panic!() };
        assert_eq!([step.mean(), step.average()], [Some(number); 2]);
        assert!(step.sum.is_finite());
    }
    let steps = days(1, 999, &[(0, reading(f64::MIN)), (1, reading(f64::MAX))]);
    assert!(steps[0].increase.is_finite() && steps[0].average().unwrap().is_finite());
}
