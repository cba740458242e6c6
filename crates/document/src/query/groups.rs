//! The count, sum, minimum and maximum of one group, from which objects can also be removed.

use std::cmp::{Ordering, Reverse};

use banyan_api::object::ObjectGroup;
use banyan_core::counter;
use fsum::FSum;

use super::firsts::Firsts;
use super::raw;
use crate::{Value, key, total};

/// Numbers are added at this scale, at which no sum overflows. A power of two changes no digits.
const SCALE: f64 = 1.0 / (1_u64 << 40) as f64;

#[derive(Default)]
pub(super) struct Group {
    pub count: u64,
    number_count: u64,
    /// The sum is exact, so that it does not depend on the order, or on numbers that were removed.
    sum: FSum,
    /// The extreme numbers, and how often each occurs.
    least: Firsts<Ordered, u64>,
    greatest: Firsts<Reverse<Ordered>, u64>,
}

/// The part of a [`Group`] that a client sees.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Totals {
    count: u64,
    /// Sum, minimum and maximum.
    numbers: Option<[f64; 3]>,
}

/// A number of JSON, which is never NaN.
#[derive(Clone, Copy, PartialEq)]
struct Ordered(f64);

impl Eq for Ordered {}

impl PartialOrd for Ordered {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Ordered {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.partial_cmp(&other.0).unwrap_or(Ordering::Equal)
    }
}

impl Group {
    /// Keeps at most `extremes_max` different numbers at each end.
    pub fn add(&mut self, number: Option<f64>, extremes_max: usize) {
        self.count += 1;
        if let Some(number) = number {
            self.number_count += 1;
            self.sum.add(number * SCALE);
            add_to(&mut self.least, Ordered(number), extremes_max);
            add_to(&mut self.greatest, Reverse(Ordered(number)), extremes_max);
        }
    }

    /// Takes back an [`add`](Self::add).
    pub fn remove(&mut self, number: Option<f64>) {
        self.count -= 1;
        if let Some(number) = number {
            self.number_count = counter::subtract(self.number_count, 1);
            self.sum.add(-number * SCALE);
            remove_from(&mut self.least, &Ordered(number));
            remove_from(&mut self.greatest, &Reverse(Ordered(number)));
        }
        if self.number_count == 0 {
            // Without numbers, nothing lies beyond the horizons.
            self.least = Firsts::default();
            self.greatest = Firsts::default();
        }
    }

    /// Whether it still has its minimum and maximum.
    pub fn is_exact(&self) -> bool {
        self.least.has(1) && self.greatest.has(1)
    }

    pub fn totals(&self) -> Totals {
        let extremes = self.least.held.keys().next().zip(self.greatest.held.keys().next());
        Totals {
            count: self.count,
            numbers: extremes.map(|(min, Reverse(max))| [self.sum.value() / SCALE, min.0, max.0]),
        }
    }
}

impl Totals {
    pub fn render(self, key: &[u8]) -> ObjectGroup {
        let [sum, min, max] = self.numbers.map(|numbers| numbers.map(total)).unwrap_or_default();
        ObjectGroup {
            key: raw(key::decode(key).unwrap_or(Value::Null).to_string()),
            index: None,
            count: self.count,
            sum,
            min,
            max,
        }
    }
}

fn add_to<K: Ord>(extremes: &mut Firsts<K, u64>, number: K, count_max: usize) {
    if extremes.admits(&number) {
        *extremes.held.entry(number).or_default() += 1;
    }
    if extremes.held.len() > count_max {
        extremes.evict();
    }
}

fn remove_from<K: Ord>(extremes: &mut Firsts<K, u64>, number: &K) {
    match extremes.held.get_mut(number) {
        Some(count @ 2..) => *count -= 1,
        _ => {
            extremes.held.remove(number);
        }
    }
}
