//! The template for the topic of a row.

use std::str::FromStr;

use banyan_core::topic::TopicName;

use crate::cell::number::{Decimal, Number};
use crate::cell::{TOPIC, unmark};

/// Text with `{COLUMN}` in it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Template {
    /// The text before the first column.
    beginning: String,
    /// The name of each column, and the text after it.
    pub(crate) parts: Vec<(String, String)>,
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
    /// The template that consists of these columns.
    pub(super) fn of_columns(names: &[&str]) -> Self {
        Self {
            beginning: String::new(),
            parts: Vec::from_iter(names.iter().map(|name| ((*name).to_owned(), String::new()))),
        }
    }

    /// The topic of a row. `text_of` gets the index and the name of each part, and whether its text may have several levels.
    pub(crate) fn fill<T: AsRef<str>>(
        &self,
        text_of: impl Fn(usize, &str, bool) -> Result<T, String>,
    ) -> Result<String, String> {
        let mut topic = self.beginning.clone();
        for (at, (name, after)) in self.parts.iter().enumerate() {
            let is_whole = self.beginning.is_empty() && after.is_empty() && self.parts.len() == 1;
            topic.extend([
                text_of(at, name, is_whole || name.eq_ignore_ascii_case(TOPIC))?.as_ref(),
                after,
            ]);
        }
        Ok(topic)
    }
}

/// The text of `cell` in a topic, or the reason to reject it.
pub(crate) fn topic_part(cell: &str, may_have_levels: bool) -> Result<&str, &'static str> {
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
