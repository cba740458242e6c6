//! The columns of a table. [`banyan_api::cell`] has the meaning of a single cell, which reports share.

pub(crate) use banyan_api::cell::{Shape, csv_writer, is_json, mark, marked_text, number, unmark, verbatim};
use clap::ValueEnum;

use crate::error::CliError;

/// The column with the topic, in a table without a template.
pub(crate) const TOPIC: &str = "topic";
/// Its column for a whole payload.
pub(crate) const PAYLOAD: &str = "payload";
/// Its column for a binary payload.
pub(crate) const PAYLOAD_BASE64: &str = "payload_base64";

/// The type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Type {
    Text,
    Number,
    Boolean,
    Json,
    /// Each cell has the type that it resembles.
    Mixed,
    /// The column is not imported.
    Skip,
}

impl Type {
    /// The type of a column with only cells of this `shape`.
    pub(crate) fn of(shape: Shape) -> Self {
        match shape {
            Shape::Text | Shape::Code => Self::Text,
            Shape::Integer | Shape::Fraction(_) | Shape::Ambiguous => Self::Number,
            Shape::Boolean => Self::Boolean,
            Shape::Json => Self::Json,
        }
    }

    /// Splits `NAME:TYPE` or `NAME=TYPE`.
    pub(crate) fn split(text: &str, separator: char) -> Option<(&str, Self)> {
        let (name, kind) = text.rsplit_once(separator)?;
        Some((name.trim(), Self::from_str(kind, false).ok()?))
    }

    /// Its name in `--type`.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

pub(crate) fn not_written(error: csv::Error) -> CliError {
    match error.into_kind() {
        csv::ErrorKind::Io(error) => error.into(),
        other => unreachable!("all rows have the width of the header: {other:?}"),
    }
}
