//! The numbers of a record that a report sums up: those at a path, or the result of a function.

use crate::condition::{Binding, Field, Findings, Scope};
use crate::datum::Datum;
use crate::document::alone_if_large;
use crate::input::Parsed;
use crate::{Document, Fields, Parameters, Path, Reach};

/// See the module.
pub struct Measure {
    text: Box<str>,
    kind: Kind,
}

enum Kind {
    /// With what it reads, so that the rest of a payload is only checked.
    One(Field, Binding, Reach),
    Wildcard(Path),
}

impl Measure {
    /// Parses a path with at most one wildcard, or a function as in a query.
    ///
    /// # Errors
    /// The remedy for another text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let kind = match Path::parse(text) {
            Ok(path) if path.has_wildcard() => Kind::Wildcard(path),
            _ => {
                let (field, mut inputs) = (Field::parse(text)?.for_records()?, Vec::new());
                let binding = field.bind(&Parameters::default(), &mut inputs)?;
                Kind::One(field, binding, Reach::of(&inputs))
            }
        };
        Ok(Self {
            text: text.into(),
            kind,
        })
    }

    /// Calls `each` with the numbers of a record. A string that spells a number is one.
    ///
    /// # Errors
    /// The cause, if the record has no number, but something else than `null` in its place.
    pub fn read(&self, fields: Fields<'_>, payload: &[u8], mut each: impl FnMut(f64)) -> Result<(), String> {
        let _alone = alone_if_large(payload.len());
        let document = match &self.kind {
            Kind::One(.., reach) => Document::parse_within(fields, payload, reach),
            Kind::Wildcard(_) => Document::parse(fields, payload),
        };
        let document = document.map_err(|error| error.to_string())?;
        let (findings, mut has_number) = (&Findings::default(), false);
        let mut take = |found: Datum<'_>| {
            if let Some(number) = findings.expect_number(&self.text, found) {
                has_number = true;
                each(number);
            }
        };
        match &self.kind {
            Kind::One(field, binding, _) => take(field.value(&Scope {
                source: &Parsed::of_record(&document),
                binding,
                now_us: 0,
                lapses: &[],
                findings,
            })),
            Kind::Wildcard(path) => {
                for value in path.select(&document) {
                    take(Datum::of(Some(&value)));
                }
            }
        }
        match findings.mismatch.get() {
            Some(mismatch) if !has_number => Err(mismatch.to_string()),
            _ => Ok(()),
        }
    }
}
