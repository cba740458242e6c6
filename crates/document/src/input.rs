//! What conditions and fields read of a document, and the sources that provide it: the document itself, or columns.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_64;

use crate::date::holds_date;
use crate::datum::Datum;
use crate::lookup::{Miss, Node, Shape};
use crate::object::Times;
use crate::path::{Selector, SingularPath};
use crate::query::selected_at;
use crate::{Document, Value};

/// One fact about a document. Each can be kept as a column.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Input {
    pub(crate) reading: Reading,
    pub(crate) path: SingularPath,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reading {
    Value(Shape),
    /// `true` if the path has a value.
    Presence,
    /// A string, or the text of another simple value as it is written.
    Text,
    /// The newest timestamp at the path, microseconds.
    Time,
    /// `true` if the value is a string with a date, and otherwise absent.
    HoldsDate,
    /// The text that `select` returns, as a string.
    Json,
    /// The object as `select` returns it without paths. No column has it.
    Whole,
    /// A revision at which the object was as it is now. Only columns have it.
    Revision,
}

impl Reading {
    /// Whether it needs the payload at its path.
    pub const fn needs_value(self) -> bool {
        matches!(self, Self::Value(_) | Self::Text | Self::Json | Self::Whole)
    }

    /// Whether it also needs the payloads of the topics beneath its path.
    pub const fn needs_children(self) -> bool {
        self.needs_value() && !matches!(self, Self::Value(Shape::Simple) | Self::Text)
    }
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
    /// See [`Spellings`](crate::pruning::Spellings).
    pub spellings: &'a [(u64, Box<str>)],
}

impl Input {
    /// A hash of its path, which is the same in every version.
    pub(crate) fn key(&self) -> u64 {
        let mut bytes = Vec::new();
        match &self.path {
            SingularPath::Payload(selectors) => {
                for selector in selectors {
                    match selector {
                        Selector::Name(name) => bytes.extend(name.as_bytes()),
                        Selector::Index(index) => bytes.extend(&index.to_be_bytes()),
                    }
                    bytes.extend(&[0xFF]);
                }
            }
            SingularPath::Timestamp => bytes.extend(b"timestamp"),
            _ => bytes.extend(b"field"),
        }
        xxh3_64(&bytes)
    }

    /// The input of the column that serves it. Conditions, orders and groups share the column of a path.
    #[must_use]
    pub fn into_column(mut self) -> Self {
        if self.reading == Reading::Value(Shape::Simple) {
            self.reading = Reading::Value(Shape::Own);
        }
        self
    }

    /// Whether it is the timestamp of the newest topic that it needs.
    pub(crate) const fn is_time(&self) -> bool {
        matches!(
            (self.reading, &self.path),
            (Reading::Time, _) | (Reading::Value(_), SingularPath::Timestamp)
        )
    }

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
    /// One record, which is no object.
    pub const fn of_record(document: &'a Document<'a>) -> Self {
        Self {
            document,
            times: None,
            without_alerts: None,
            spellings: &[],
        }
    }

    fn document_at(&self, selectors: &[Selector]) -> &'a Document<'a> {
        match self.without_alerts {
            Some(without_alerts) if selectors.is_empty() => without_alerts,
            _ => self.document,
        }
    }

    fn at_path(&self, reading: Reading, selectors: &[Selector]) -> Result<Datum<'a>, Miss> {
        let root = Node {
            times: self.times.filter(|_| reading == Reading::Time),
            ..Node::new(&self.document_at(selectors).payload, self.is_object())
        };
        let found = root.find(selectors)?;
        let own = || Datum::of(Some(found.shaped(Shape::Own)));
        Ok(match reading {
            Reading::Value(shape) => Datum::of(Some(found.shaped(shape))),
            Reading::Presence => Datum::Bool(true),
            Reading::Time => (found.times).map_or(Datum::Absent, |times| Datum::Number(times.newest_us as f64)),
            Reading::Text => match own() {
                text @ Datum::String(_) => text,
                Datum::Number(_) => Datum::of(self.spelled_at(selectors, Shape::Own)),
                Datum::Null => Datum::String("null"),
                Datum::Bool(value) => Datum::String(if value { "true" } else { "false" }),
                _ => Datum::Absent,
            },
            Reading::HoldsDate => match own() {
                Datum::String(text) if holds_date(text) => Datum::Bool(true),
                _ => Datum::Absent,
            },
            Reading::Json | Reading::Whole | Reading::Revision => Datum::Absent,
        })
    }

    /// The text that `select` returns for the path of `input`.
    pub fn json(&self, input: &Input) -> Option<Cow<'a, str>> {
        let SingularPath::Payload(selectors) = &input.path else {
            return None;
        };
        let found = Node::new(&self.document.payload, true).find(selectors).ok()?;
        let key = input.key();
        let mut spellings = self.spellings.iter().filter(|(other, _)| *other == key);
        match (found.value, spellings.next(), spellings.next()) {
            (Value::Array(_) | Value::Object(_), ..) => {}
            (value, Some((_, only)), None) if Value::parse(only).is_ok_and(|own| own == *value) => {
                return Some(Cow::Borrowed(only));
            }
            _ => {}
        }
        selected_at(&input.names()?, self.document.text()).map(Cow::Owned)
    }

    fn spelled_at(&self, selectors: &[Selector], shape: Shape) -> Option<&'a Value> {
        let root = Node::new(self.document_at(selectors).spelled()?, self.is_object());
        Some(root.find(selectors).ok()?.shaped(shape))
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
        match (&input.path, input.reading) {
            (SingularPath::Payload(selectors), reading) => self.at_path(reading, selectors).unwrap_or_else(Miss::datum),
            (field, reading) => match field.in_fields(&self.document.fields) {
                value if reading == Reading::Presence && !value.is_absent() => Datum::Bool(true),
                value => value,
            },
        }
    }

    fn spelled(&self, input: &Input, _: usize) -> Option<&'a Value> {
        match (&input.path, input.reading) {
            (SingularPath::Payload(selectors), Reading::Value(shape)) => self.spelled_at(selectors, shape),
            _ => None,
        }
    }
}
