//! The order in which selectors compare values: null, booleans, numbers, strings, arrays, objects. Strings follow the Unicode collation
//! algorithm with the root order of CLDR, as in CouchDB: `a` < `A` < `b`, and canonically equivalent strings are equal.

use std::cmp::Ordering;

use banyan_document::Value;
use feruca::{Collator, Locale, Tailoring};

/// Work on one document, in compared bytes.
const WORK_MAX: usize = 16 * 1024 * 1024;

/// Compares the values of one document, and counts all work that is spent on it. Once that is exhausted, results mean nothing.
pub(crate) struct Comparer {
    collator: Collator,
    work: usize,
}

impl Comparer {
    pub(crate) fn new() -> Self {
        Self {
            // Punctuation counts, and bytes break no ties.
            collator: Collator::new(Tailoring::Cldr(Locale::Root), false, false),
            work: 0,
        }
    }

    /// Returns whether the limit still holds.
    pub(crate) const fn spend(&mut self, work: usize) -> bool {
        self.work = self.work.saturating_add(work);
        self.work <= WORK_MAX
    }

    /// With `is_raw`, strings compare by their bytes.
    pub(crate) fn compare(&mut self, one: &Value, other: &Value, is_raw: bool) -> Ordering {
        match (one, other) {
            _ if !self.spend(1) => Ordering::Equal,
            (Value::Bool(one), Value::Bool(other)) => one.cmp(other),
            (Value::Number(one), Value::Number(other)) => one.partial_cmp(other).unwrap_or(Ordering::Equal),
            (Value::Long(one), Value::Long(other)) => one.cmp(other),
            (Value::Long(one), Value::Number(other)) => (**one as f64).total_cmp(other),
            (Value::Number(one), Value::Long(other)) => one.total_cmp(&(**other as f64)),
            (Value::String(one), Value::String(other)) => self.strings(one, other, is_raw),
            (Value::Array(one), Value::Array(other)) => {
                let mut orders = one
                    .iter()
                    .zip(other)
                    .map(|(one, other)| self.compare(one, other, is_raw));
                orders
                    .find(|order| order.is_ne())
                    .unwrap_or(one.len().cmp(&other.len()))
            }
            (Value::Object(one), Value::Object(other)) => {
                let mut orders = one.iter().zip(other).map(|((name, one), (other_name, other))| {
                    self.strings(name, other_name, is_raw)
                        .then_with(|| self.compare(one, other, is_raw))
                });
                orders
                    .find(|order| order.is_ne())
                    .unwrap_or(one.len().cmp(&other.len()))
            }
            _ => type_of(one).0.cmp(&type_of(other).0),
        }
    }

    fn strings(&mut self, one: &str, other: &str, is_raw: bool) -> Ordering {
        if !self.spend(one.len() + other.len()) || is_raw {
            return one.cmp(other);
        }
        // The collator normalizes in place: each character beyond ASCII can move all others.
        let moves = |text: &str| {
            text.bytes()
                .filter(|byte| *byte >= 0xC0)
                .count()
                .saturating_mul(text.len())
        };
        match self.spend(moves(one).saturating_add(moves(other)) / 4) {
            // feruca takes a string for greater than its start, even if the rest is ignorable. A tab sorts before all other characters.
            true if one.starts_with(other) || other.starts_with(one) || !(one.is_ascii() && other.is_ascii()) => {
                self.collator.collate(&format!("{one}\t"), &format!("{other}\t"))
            }
            true => self.collator.collate(one, other),
            false => Ordering::Equal,
        }
    }
}

/// Rank and name of the type of `value`.
pub(crate) const fn type_of(value: &Value) -> (u8, &'static str) {
    match value {
        Value::Null => (0, "null"),
        Value::Bool(_) => (1, "boolean"),
        Value::Number(_) | Value::Long(_) => (2, "number"),
        Value::String(_) => (3, "string"),
        Value::Array(_) => (4, "array"),
        Value::Object(_) => (5, "object"),
    }
}
