//! The input of one evaluation, and what it finds beside its result.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use banyan_core::keyspace::job::lapse::Lapse;

use super::constant::Constant;
use crate::datum::{Datum, Kind};
use crate::input::Input;
use crate::path::SingularPath;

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

/// A test or a function has met another value than its author has expected.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Mismatch<'a> {
    Type {
        text: &'a str,
        found: Kind,
        needed: Kind,
    },
    /// This path leads into text that begins like JSON.
    Broken(&'a Input),
    /// `age()` of this path counts from its write, although it holds a date. Only the author can tell whether that is wrong.
    HoldsDate(&'a Input),
}

/// See the module.
pub(crate) struct Scope<'s, 'a, S> {
    pub source: &'s S,
    pub binding: &'a Binding,
    /// The time for `age()`, microseconds since the Unix epoch.
    pub now_us: u64,
    /// The times that are no part of an age.
    pub lapses: &'s [Lapse],
    pub findings: &'s Findings<'a>,
}

impl<'a> Findings<'a> {
    /// Notes that `text` has met `found`, unless that is absent, `null` or of the `needed` type.
    pub fn expect(&self, text: &'a str, found: Datum<'_>, needed: Kind) {
        if let Some(found) = found.kind().filter(|kind| *kind != needed) {
            self.note(Mismatch::Type { text, found, needed });
        }
    }

    /// The number that `found` is or spells. Notes any other value, as [`expect`](Self::expect) does.
    #[inline]
    pub fn expect_number(&self, text: &'a str, found: Datum<'_>) -> Option<f64> {
        let number = found.as_number();
        if number.is_none() {
            self.expect(text, found, Kind::Number);
        }
        number
    }

    #[cold]
    pub(super) fn note(&self, mismatch: Mismatch<'a>) {
        if !self.has_unreadable() {
            self.mismatch.set(Some(mismatch));
        }
    }

    /// Whether a value could not be judged.
    pub fn has_unreadable(&self) -> bool {
        !matches!(self.mismatch.get(), None | Some(Mismatch::HoldsDate(_)))
    }

    pub(super) fn review_at(&self, at_us: u64) {
        let earliest_us = self.review_at_us.get().map_or(at_us, |noted_us| noted_us.min(at_us));
        self.review_at_us.set(Some(earliest_us));
    }
}

impl fmt::Display for Mismatch<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path_of = |input: &Input| match &input.path {
            SingularPath::Payload(selectors) => excerpt(
                &selectors
                    .iter()
                    .fold("$".to_owned(), |path, one| format!("{path}{one}")),
            ),
            _ => String::new(),
        };
        match *self {
            Self::Type { text, found, needed } => {
                let (text, found, needed) = (excerpt(text), found.with_article(), needed.with_article());
                write!(formatter, "`{text}` finds {found}, but needs {needed}")
            }
            Self::Broken(input) => {
                write!(
                    formatter,
                    "`{}` leads into broken JSON, or into JSON within a string",
                    path_of(input)
                )
            }
            Self::HoldsDate(input) => {
                let path = path_of(input);
                write!(
                    formatter,
                    "`{path}` holds a date, but `age()` counts from its write: write `age(date({path}))`, or `age(time({path}))` for the write"
                )
            }
        }
    }
}

/// The beginning of a part of a query, for a message.
pub(crate) fn excerpt(text: &str) -> String {
    const CHARACTERS_MAX: usize = 80;
    let cut = text.chars().nth(CHARACTERS_MAX).map_or("", |_| "…");
    format!("{text:.CHARACTERS_MAX$}{cut}")
}
