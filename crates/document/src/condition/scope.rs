//! The input of one evaluation, and what it finds beside its result.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use super::constant::Constant;
use crate::datum::{Datum, Kind};

/// The values of the parameters of a condition or a field, and the place of its first input among those of its query.
#[derive(Default)]
pub(crate) struct Binding {
    pub(super) arguments: Vec<Arc<Constant>>,
    pub(super) first_column: usize,
}

/// The findings of the condition and the fields of a query about one document, beside their results.
#[derive(Default)]
pub(crate) struct Findings<'a> {
    /// The first one.
    pub mismatch: Cell<Option<Mismatch<'a>>>,
    /// The earliest time at which a comparison of an age may have another result, microseconds.
    pub review_at_us: Cell<Option<u64>>,
}

/// A test or a function has met a value of another type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mismatch<'a> {
    text: &'a str,
    found: Kind,
    needed: Kind,
}

/// See the module.
pub(crate) struct Scope<'s, 'a, S> {
    pub source: &'s S,
    pub binding: &'a Binding,
    /// The time for `age()`, microseconds since the Unix epoch.
    pub now_us: u64,
    /// An age counts from this time at the earliest.
    pub ages_from_us: u64,
    pub findings: &'s Findings<'a>,
}

impl<'a> Findings<'a> {
    /// Notes that `text` has met `found`, unless that is absent, `null` or of the `needed` type.
    pub fn expect(&self, text: &'a str, found: Datum<'_>, needed: Kind) {
        if let Some(found) = found.kind().filter(|kind| *kind != needed)
            && self.mismatch.get().is_none()
        {
            self.mismatch.set(Some(Mismatch { text, found, needed }));
        }
    }

    pub(super) fn review_at(&self, at_us: u64) {
        let earliest_us = self.review_at_us.get().map_or(at_us, |noted_us| noted_us.min(at_us));
        self.review_at_us.set(Some(earliest_us));
    }
}

impl fmt::Display for Mismatch<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// A longer text is cut.
        const CHARACTERS_MAX: usize = 80;
        let (found, needed) = (self.found.with_article(), self.needed.with_article());
        let text = self.text;
        let cut = if self.text.chars().nth(CHARACTERS_MAX).is_some() {
            "…"
        } else {
            ""
        };
        write!(
            formatter,
            "`{text:.CHARACTERS_MAX$}{cut}` finds {found}, but needs {needed}"
        )
    }
}
