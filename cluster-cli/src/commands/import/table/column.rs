//! A column, and the conversion of its cells to JSON.

use crate::cell::number::{Decimal, Number};
use crate::cell::{Shape, Type, is_json, unmark};
use crate::output::{printable, shorten};

/// A column of the header.
pub(super) struct Column {
    /// From 0.
    pub(super) index: usize,
    pub(super) name: String,
    /// `None` until the survey has determined it.
    pub(super) kind: Option<Type>,
    pub(super) decimal: Decimal,
}

impl Column {
    /// Its name in a spreadsheet: A to Z, then AA.
    pub(super) fn letters(&self) -> String {
        let places = std::iter::successors(Some(self.index), |index| (index / 26).checked_sub(1));
        places.fold(String::new(), |rest, index| {
            format!("{}{rest}", char::from(b'A' + (index % 26) as u8))
        })
    }

    /// A message about one of its cells; `problem` continues the sentence.
    pub(super) fn explain(&self, cell: &str, problem: &str) -> String {
        let name = if self.name.is_empty() {
            String::new()
        } else {
            format!(" ({})", shorten(&self.name, 60))
        };
        let cell = if cell.is_empty() {
            "the cell".to_owned()
        } else {
            format!("`{}`", shorten(cell, 60))
        };
        printable(&format!("column {}{name}: {cell} {problem}", self.letters()))
    }

    /// The type of `cell` in this column.
    pub(super) fn type_of(&self, cell: &str) -> Type {
        match self.kind.unwrap_or(Type::Text) {
            Type::Mixed => Type::of(Shape::of(cell)),
            kind => kind,
        }
    }

    /// Appends `cell` as JSON, or returns the reason to reject its row.
    pub(super) fn write(&self, cell: &str, json: &mut Vec<u8>) -> Result<(), String> {
        let wrong = |expected| self.explain(cell, &format!("is not {expected}: correct it, or set another --type"));
        let text = unmark(cell).trim();
        match self.type_of(cell) {
            Type::Number => match (Number::parse(text, self.decimal), self.decimal) {
                (Some(number), _) => number.write(json),
                (None, Decimal::Point) => return Err(wrong("a number such as 1234.5")),
                (None, Decimal::Comma) => return Err(wrong("a number such as 1234,5")),
            },
            Type::Boolean => match &*text.to_ascii_lowercase() {
                "true" | "yes" | "1" => json.extend_from_slice(b"true"),
                "false" | "no" | "0" => json.extend_from_slice(b"false"),
                _ => return Err(wrong("true or false")),
            },
            Type::Json if is_json(text) => json.extend_from_slice(text.as_bytes()),
            Type::Json => return Err(wrong("JSON")),
            Type::Text | Type::Mixed | Type::Skip => write_text(unmark(cell), json),
        }
        Ok(())
    }
}

pub(super) fn write_text(text: &str, json: &mut Vec<u8>) {
    serde_json::to_writer(json, text).expect("a vector accepts any string");
}
