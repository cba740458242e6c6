//! The template for the topic of a row.

use std::str::FromStr;

use banyan_core::topic::TopicName;

use crate::cell::number::{Decimal, Number};
use crate::cell::unmark;

/// Text with `{COLUMN}` in it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Template {
    /// The text before the first column.
    pub(super) beginning: String,
    /// The name of each column, and the text after it.
    pub(super) parts: Vec<(String, String)>,
}

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let advice = "name at least one column, each in one pair of braces: 'devices/{serial}/config'";
        let (beginning, rest) = text.split_once('{').ok_or(advice)?;
        let (mut parts, mut example) = (Vec::new(), beginning.to_owned());
        for part in rest.split('{') {
            let (name, after) = part
                .split_once('}')
                .filter(|(name, _)| !name.trim().is_empty())
                .ok_or(advice)?;
            parts.push((name.trim().to_owned(), after.to_owned()));
            example.extend(["x", after]);
        }
        if example.contains('}') {
            return Err(advice.to_owned());
        }
        TopicName::parse(&example).map_err(|error| error.to_string())?;
        Ok(Self {
            beginning: beginning.to_owned(),
            parts,
        })
    }
}

impl Template {
    /// The template that consists of the column `name`.
    pub(super) fn of_column(name: &str) -> Self {
        Self {
            beginning: String::new(),
            parts: vec![(name.to_owned(), String::new())],
        }
    }
}

/// The text of `cell` in a topic, or the reason to reject it.
pub(super) fn topic_part(cell: &str, may_have_levels: bool) -> Result<&str, &'static str> {
    let is_number = |decimal| Number::parse(cell, decimal).is_some();
    if cell.trim().is_empty() {
        Err("is empty, and the topic needs it: fill it in, or remove the row")
    } else if cell.contains("E+") && (is_number(Decimal::Point) || is_number(Decimal::Comma)) {
        Err("was rounded by a spreadsheet: format the column as text, and enter its digits again")
    } else if may_have_levels {
        Ok(unmark(cell))
    } else if cell.contains('/') {
        Err("would add a level to the topic: replace the slash, or name the column `topic`")
    } else {
        Ok(unmark(cell.trim()))
    }
}
