//! Any changes give the figures of a plain fold, which has all of them at hand and judges each step by itself.

use std::ops::Range;

use banyan_steps::{Calendar, Change, ChangeKind, Figures, Numbers};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::{DAY_US, HOUR_US, MONTH, hours, report, zone};

const ZONES: [&str; 5] = [
    "UTC",
    "Europe/Berlin",
    "Asia/Kolkata",
    "Australia/Lord_Howe",
    "America/St_Johns",
];

/// A change, with the number of a reading.
type Written = (Change, f64);

fn any_changes(random: &mut StdRng, first_us: u64) -> Vec<Written> {
    let (mut at_us, mut counter) = (first_us, random.random_range(-50.0..1_000.0_f64).round());
    let mut changes = Vec::new();
    for _ in 0..random.random_range(0..60) {
        at_us += match random.random_range(0..40) {
            0 => 100 * DAY_US,
            1..6 => 0,
            6..20 => HOUR_US / 2 * random.random_range(1..4),
            _ => random.random_range(1..2 * DAY_US),
        };
        counter = match random.random_range(0..12) {
            0 => f64::from(random.random_range(0..9)),
            1 => counter - 0.5,
            2 => counter,
            _ => counter + random.random_range(0.0..90.0),
        };
        let number = if random.random_bool(0.1) { 0.0 } else { counter };
        let kind = match random.random_range(0..16) {
            0 => ChangeKind::Missing,
            1 => ChangeKind::Unreadable,
            2 => ChangeKind::Expired,
            3 => ChangeKind::Deleted,
            _ => ChangeKind::Reading(Numbers::of(number)),
        };
        // They were written in any order.
        let revision = random.random();
        changes.push((Change { at_us, revision, kind }, number));
    }
    changes.sort_by_key(|(change, _)| (change.at_us, change.revision));
    changes
}

#[derive(Debug, Default)]
struct Plain {
    /// Count, sum, increase, resets, dips and unreadable.
    totals: [f64; 6],
    /// Minimum, maximum, last and average.
    held: Option<[f64; 4]>,
    has_gain: bool,
}

fn plain(all: &[Written], step: &Range<u64>, is_running: bool) -> Plain {
    let overlap = |from_us: u64, to_us: u64| to_us.min(step.end).saturating_sub(from_us.max(step.start)) as f64;
    let (expiries, mut changes): (Vec<Written>, Vec<Written>) =
        all.iter().partition(|(change, _)| change.kind == ChangeKind::Expired);
    changes.reverse();
    changes.dedup_by_key(|(change, _)| change.at_us);
    changes.reverse();
    let mut plain = Plain::default();
    let [count, sum, increase, resets, dips, unreadable] = &mut plain.totals;
    let mut held = Vec::new();
    for (at, (change, number)) in changes.iter().enumerate() {
        let is_within = step.contains(&change.at_us);
        *unreadable += f64::from(is_within && change.kind == ChangeKind::Unreadable);
        if !matches!(change.kind, ChangeKind::Reading(_)) {
            continue;
        }
        let expires = expiries.iter().map(|(expiry, _)| expiry);
        let expires = expires.filter(|expiry| expiry.at_us >= change.at_us && expiry.revision > change.revision);
        let next = changes.get(at + 1).map(|(next, _)| next);
        let until_us = expires.chain(next).map(|end| end.at_us).min();
        let length = overlap(change.at_us, until_us.unwrap_or(u64::MAX));
        if is_within || length > 0.0 {
            held.push((*number, if is_running && until_us.is_none() { 0.0 } else { length }));
        }
        if is_within {
            *count += 1.0;
            *sum += number;
        }
    }
    for life in changes.split(|(change, _)| change.kind == ChangeKind::Deleted) {
        let readings = life
            .iter()
            .filter(|(change, _)| matches!(change.kind, ChangeKind::Reading(_)));
        let readings = Vec::from_iter(readings.map(|(change, number)| (change.at_us, *number)));
        let Some(&(mut former_us, mut former)) = readings.first() else {
            continue;
        };
        for (at, &(at_us, number)) in readings.iter().enumerate().skip(1) {
            let is_low = number >= 0.0 && former - number > former / 10.0 && former > 0.0;
            if is_low && readings.get(at + 1).is_some_and(|(_, next)| *next >= former) {
                *dips += f64::from(step.contains(&at_us));
                continue;
            }
            let gain = if is_low { number } else { number - former };
            let from_us = former_us.max(at_us - 90 * DAY_US);
            *increase += gain * overlap(from_us, at_us) / (at_us - from_us) as f64;
            *resets += f64::from(is_low && step.contains(&at_us));
            plain.has_gain |= gain != 0.0 && overlap(from_us, at_us) > 0.0;
            (former_us, former) = (at_us, number);
        }
    }
    plain.held = held.last().map(|&(last, _)| {
        let numbers = held.iter().map(|(number, _)| *number);
        let length: f64 = held.iter().map(|(_, length)| length).sum();
        let weighted: f64 = held.iter().map(|(number, length)| number * length).sum();
        let average = if length > 0.0 { weighted / length } else { last };
        [
            numbers.clone().fold(last, f64::min),
            numbers.fold(last, f64::max),
            last,
            average,
        ]
    });
    plain
}

fn is_close(one: f64, other: f64) -> bool {
    (one - other).abs() <= 1e-9
}

fn is_equal(figures: &Figures, plain: &Plain) -> bool {
    let counts = [figures.count, figures.resets, figures.dips, figures.unreadable].map(|count| count as f64);
    let totals = [
        counts[0],
        figures.sum,
        figures.increase,
        counts[1],
        counts[2],
        counts[3],
    ];
    let held = [figures.min(), figures.max(), figures.last(), figures.average()];
    held.iter().all(|figure| figure.is_some() == plain.held.is_some())
        && (totals.into_iter().chain(held.into_iter().flatten()))
            .zip(plain.totals.into_iter().chain(plain.held.into_iter().flatten()))
            .all(|(one, other)| is_close(one, other))
}

#[test]
fn each_figure_equals_a_plain_fold() {
    let mut seen = [0.0; 6];
    for seed in 0..600 {
        let mut random = StdRng::seed_from_u64(seed);
        let zone = zone(ZONES.choose(&mut random).unwrap());
        let first_us = zone
            .parse(["2026-03-01", "2026-09-28"].choose(&mut random).unwrap())
            .unwrap();
        let (length, span_us) = *[(hours(1), 9), (hours(24), 150), (hours(168), 300), (MONTH, 300)]
            .map(|(length, days)| (length, days * DAY_US))
            .choose(&mut random)
            .unwrap();
        let calendar = Calendar::new(length, zone);
        let written = any_changes(&mut random, first_us);
        let changes = Vec::from_iter(written.iter().map(|(change, _)| *change));
        let from_us = first_us - DAY_US + HOUR_US * random.random_range(0..30 * 24);
        let times = from_us..from_us + random.random_range(1..span_us);
        let now_us = from_us + random.random_range(0..2 * span_us);
        let mut steps = report(&calendar, &changes, times.clone(), now_us, random.random_range(1..40));

        let mut step = calendar.step_at(times.start);
        while step.start < times.end && step.start <= now_us {
            let part = step.start.max(times.start)..step.end.min(times.end);
            let expected = plain(&written, &part, part.contains(&now_us));
            let has_row = expected.held.is_some() || expected.has_gain || expected.totals[5] > 0.0;
            let found = steps.remove(&step.start);
            assert!(
                found
                    .as_ref()
                    .map_or(!has_row, |found| has_row && is_equal(found, &expected)),
                "seed {seed}, {step:?}: {found:?} instead of {expected:?}"
            );
            seen = std::array::from_fn(|at| seen[at] + expected.totals[at]);
            step = calendar.step_at(step.end);
        }
        assert!(steps.is_empty(), "seed {seed}: {steps:?} are outside of the range");
    }
    assert!(seen.iter().all(|total| *total > 100.0), "{seen:?}");
}

#[test]
fn days_add_up_to_their_month() {
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let zone = zone(ZONES.choose(&mut random).unwrap());
        let [first_us, from_us, to_us] =
            ["2026-09-25", "2026-10-01", "2026-11-01"].map(|date| zone.parse(date).unwrap());
        let changes = Vec::from_iter(any_changes(&mut random, first_us).iter().map(|(change, _)| *change));
        let [of_days, of_month] = [hours(24), MONTH].map(|length| {
            let steps = report(
                &Calendar::new(length, zone.clone()),
                &changes,
                from_us..to_us,
                u64::MAX,
                7,
            );
            let totals = steps
                .values()
                .map(|step| [step.increase, step.sum, (step.count + step.resets) as f64]);
            totals.fold([0.0; 3], |all, one| std::array::from_fn(|at| all[at] + one[at]))
        });
        assert!(
            (0..3).all(|at| is_close(of_days[at], of_month[at])),
            "seed {seed}: {of_days:?}, {of_month:?}"
        );
    }
}
