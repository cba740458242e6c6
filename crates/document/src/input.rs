//! What conditions and fields read of a document, and the sources that provide it: the document itself, or columns.

use crate::datum::Datum;
use crate::object::Times;
use crate::path::{Selector, SingularPath, descend_in};
use crate::{Document, Value};

/// One fact about a document. Each can be kept as a column.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Input {
    pub(crate) reading: Reading,
    pub(crate) path: SingularPath,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reading {
    Value,
    /// `true` if the path has a value.
    Presence,
    /// A string, or the text of another simple value as it is written.
    Text,
    /// The newest timestamp at the path, microseconds.
    Time,
}

/// The inputs of one document. `column` is the place of `input` among those of its query.
pub(crate) trait Source<'a> {
    /// Whether it is an object, whose paths also look in `.value`.
    fn is_object(&self) -> bool;

    fn topic(&self) -> &'a str;

    fn get(&self, input: &Input, column: usize) -> Datum<'a>;

    /// The value with the text of each number in its place. It may be `None` unless one of those is a long integer.
    fn spelled(&self, input: &Input, column: usize) -> Option<&'a Value>;
}

/// A parsed record, or an object with its `times`.
pub(crate) struct Parsed<'a> {
    pub document: &'a Document<'a>,
    pub times: Option<&'a Times>,
    /// For `$` itself, if the object has topics of alerts.
    pub without_alerts: Option<&'a Document<'a>>,
}

impl Input {
    /// The names of its path into the object, before the first index; `None` for a field such as `topic`.
    pub(crate) fn names(&self) -> Option<Vec<&str>> {
        let SingularPath::Payload(selectors) = &self.path else {
            return None;
        };
        let names = selectors.iter().map_while(|selector| match selector {
            Selector::Name(name) => Some(name.as_str()),
            Selector::Index(_) => None,
        });
        Some(names.collect())
    }

    /// The approximate memory of the input, in bytes.
    pub fn bytes(&self) -> usize {
        let of_selector = |selector: &Selector| match selector {
            Selector::Name(name) => size_of::<Selector>() + name.len(),
            Selector::Index(_) => size_of::<Selector>(),
        };
        size_of::<Self>()
            + match &self.path {
                SingularPath::Payload(selectors) => selectors.iter().map(of_selector).sum(),
                _ => 0,
            }
    }
}

impl<'a> Parsed<'a> {
    fn document_at(&self, selectors: &[Selector]) -> &'a Document<'a> {
        match self.without_alerts {
            Some(without_alerts) if selectors.is_empty() => without_alerts,
            _ => self.document,
        }
    }

    fn at_path(&self, input: &Input, selectors: &[Selector]) -> Datum<'a> {
        let value = Datum::of(descend_in(
            self.is_object(),
            &self.document_at(selectors).payload,
            selectors,
        ));
        match (input.reading, value) {
            (Reading::Value | Reading::Presence, _) | (_, Datum::Absent) | (Reading::Text, Datum::String(_)) => value,
            (Reading::Text, Datum::Number(_)) => Datum::of(self.spelled_at(selectors)),
            (Reading::Text, Datum::Null) => Datum::String("null"),
            (Reading::Text, Datum::Bool(value)) => Datum::String(if value { "true" } else { "false" }),
            (Reading::Text, Datum::Compound(_)) => Datum::Absent,
            (Reading::Time, _) => {
                let newest_us = self.times.and_then(|times| times.newest_us(selectors));
                newest_us.map_or(Datum::Absent, |time_us| Datum::Number(time_us as f64))
            }
        }
    }

    fn spelled_at(&self, selectors: &[Selector]) -> Option<&'a Value> {
        descend_in(self.is_object(), self.document_at(selectors).spelled()?, selectors)
    }
}

impl<'a> Source<'a> for Parsed<'a> {
    fn is_object(&self) -> bool {
        self.times.is_some()
    }

    fn topic(&self) -> &'a str {
        self.document.fields.topic
    }

    fn get(&self, input: &Input, _: usize) -> Datum<'a> {
        let value = match &input.path {
            SingularPath::Payload(selectors) => self.at_path(input, selectors),
            field => field.in_fields(&self.document.fields),
        };
        match input.reading {
            Reading::Presence if !value.is_absent() => Datum::Bool(true),
            _ => value,
        }
    }

    fn spelled(&self, input: &Input, _: usize) -> Option<&'a Value> {
        match (&input.path, input.reading) {
            (SingularPath::Payload(selectors), Reading::Value) => self.spelled_at(selectors),
            _ => None,
        }
    }
}
