//! Steps against calendars, examples and a plain fold.

mod calendars;
mod examples;
mod plain_fold;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;

use banyan_steps::{Calendar, Change, Figures, Fold, Length, Zone};

const HOUR_US: u64 = 3_600_000_000;
const DAY_US: u64 = 24 * HOUR_US;
const MONTH: Length = Length::Months(std::num::NonZeroU16::MIN);

fn hours(count: u32) -> Length {
    Length::Seconds((count * 3_600).try_into().unwrap())
}

fn zone(name: &str) -> Zone {
    Zone::named(name).unwrap()
}

/// Reads the sorted `changes` as a node does: in pages of `page_steps`, each with only the changes that it needs.
fn report(
    calendar: &Calendar,
    changes: &[Change],
    mut times: Range<u64>,
    now_us: u64,
    page_steps: usize,
) -> BTreeMap<u64, Figures> {
    let mut all = BTreeMap::new();
    loop {
        let mut fold = Fold::new(calendar, times.clone(), now_us, page_steps);
        let (earlier, later) = changes.split_at(changes.partition_point(|change| change.at_us < times.start));
        let Ok(()) = fold.look_back(earlier.iter().rev().copied().map(Ok::<_, Infallible>));
        for change in later {
            if !fold.needs(change.at_us) {
                break;
            }
            fold.push(*change);
        }
        let (steps, next_us) = fold.finish();
        assert!(steps.len() <= page_steps);
        all.extend(steps);
        let Some(next_us) = next_us else { return all };
        times.start = next_us;
    }
}
