//! The interface of the readers of files.

use std::fmt;

use banyan_api::list::ListEnd;

use super::value::Value;
use crate::error::CliError;

/// A part of a file.
pub(super) enum Item {
    Value {
        /// The value, or the reason to reject it.
        value: Result<Value, String>,
        /// Whether a node has written it, so that an end must follow.
        is_listed: bool,
    },
    /// It is valid, and stands for no value. The text names such parts, in the plural.
    Omitted(&'static str),
    End(ListEnd),
}

impl From<Result<Value, String>> for Item {
    fn from(value: Result<Value, String>) -> Self {
        Self::Value {
            value,
            is_listed: false,
        }
    }
}

/// The position after an item.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    /// The line or row in which the item begins, from 1.
    pub(super) number: u64,
    /// Increases with each item; `--resume` continues after it.
    pub(super) count: u64,
    /// Bytes read.
    pub(super) bytes: u64,
}

/// The place of an item, for messages.
#[derive(Clone, Copy)]
pub(super) enum ItemLocation {
    Line(u64),
    Row(u64),
}

impl fmt::Display for ItemLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(number) => write!(f, "line {number}"),
            Self::Row(number) => write!(f, "row {number}"),
        }
    }
}

/// Reads one format.
pub(super) trait FormatReader {
    /// `None` at the end.
    fn next(&mut self) -> Result<Option<Item>, CliError>;

    fn position(&self) -> Position;

    fn place(&self) -> ItemLocation {
        ItemLocation::Line(self.position().number)
    }

    /// The noun for [`Position::count`].
    fn unit(&self) -> &'static str;

    /// Whether the input has ended before the end of its structure.
    fn is_cut_off(&self) -> bool {
        false
    }
}

/// One line for each item, or the error that ends the source.
#[cfg(test)]
pub(super) fn transcript(source: Result<impl FormatReader, CliError>) -> String {
    let lines = source.and_then(|mut source| {
        let items = std::iter::from_fn(|| source.next().transpose()).collect::<Result<Vec<_>, _>>()?;
        Ok(Vec::from_iter(items.into_iter().map(|item| match item {
            Item::Value { value: Ok(value), .. } => {
                format!("{} {}", value.topic, String::from_utf8_lossy(&value.payload))
            }
            Item::Value { value: Err(reason), .. } => format!("rejected: {reason}"),
            Item::Omitted(_) | Item::End(_) => "omitted".to_owned(),
        })))
    });
    lines.map_or_else(|error| format!("stopped: {error}"), |lines| lines.join("\n"))
}
