//! Reads rows of JSON as other programs export them: an array of objects, an object on each line, or an object that wraps such an array.

use std::collections::VecDeque;

use banyan_core::metadata::Metadata;
use serde_json::value::RawValue;

use super::input::Input;
use super::lines::Lines;
use super::source::{FormatReader, Item, ItemLocation, Position};
use super::table::{TableOptions, Template, topic_part};
use super::value::Value;
use crate::commands::json_members::JsonMembers;
use crate::error::CliError;
use crate::output::shorten;

/// Levels of a wrapper in which its rows are searched.
const WRAPPER_DEPTH_MAX: usize = 4;

/// The texts of the rows.
pub(super) struct RowTexts {
    lines: Lines,
    /// An object with one of these members is a row, and no wrapper.
    keys: Vec<String>,
    unwrapped: VecDeque<String>,
    /// Whether it has found a row without a wrapper. Then an object that lacks the keys is a wrong row.
    has_plain_rows: bool,
    /// Of the rows that it has returned.
    pub(super) count: u64,
}

impl RowTexts {
    pub(super) fn new(input: Input, keys: Vec<String>) -> Self {
        Self {
            lines: Lines::new(input),
            keys,
            unwrapped: VecDeque::new(),
            has_plain_rows: false,
            count: 0,
        }
    }

    /// The next row, or the reason to reject it.
    pub(super) fn next(&mut self) -> Result<Option<Result<String, String>>, CliError> {
        let row = loop {
            if let Some(row) = self.unwrapped.pop_front() {
                break Ok(row);
            }
            let text = match self.lines.next_text()? {
                None => return Ok(None),
                Some([]) => continue,
                Some(text) => text,
            };
            let row = match serde_json::from_slice::<&RawValue>(text) {
                Ok(row) => row.get(),
                Err(error) => break Err(format!("it is not valid JSON: {error}")),
            };
            self.has_plain_rows |= self.keys.iter().any(|key| member(row, key).is_some());
            let depth = if self.has_plain_rows { 0 } else { WRAPPER_DEPTH_MAX };
            match &arrays_of_objects(row, depth)[..] {
                [rows] => self.unwrapped.extend(rows.iter().map(|row| row.get().to_owned())),
                _ => break Ok(row.to_owned()),
            }
        };
        self.count += 1;
        Ok(Some(row))
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.lines.is_cut_off()
    }
}

/// None if `json` is not an object.
pub(super) fn members(json: &str) -> Vec<(String, &RawValue)> {
    serde_json::from_str(json).map_or_else(|_| Vec::new(), |JsonMembers(members)| members)
}

/// The member `name`, or else one that differs in case, or else a nested one if `name` has dots.
fn member<'a>(json: &'a str, name: &str) -> Option<&'a RawValue> {
    let members = members(json);
    let named = |name: &str| {
        let exact = members.iter().rfind(|(own, _)| own == name);
        let found = exact.or_else(|| {
            members
                .iter()
                .find(|(own, _)| own.to_lowercase() == name.to_lowercase())
        });
        found.map(|(_, value)| *value)
    };
    named(name).or_else(|| {
        name.split_once('.')
            .and_then(|(first, rest)| member(named(first)?.get(), rest))
    })
}

fn arrays_of_objects(json: &str, depth: usize) -> Vec<Vec<&RawValue>> {
    let values = if depth > 0 { members(json) } else { Vec::new() }.into_iter();
    let arrays = values.flat_map(|(_, value)| match serde_json::from_str::<Vec<&RawValue>>(value.get()) {
        Ok(rows) if rows.first().is_some_and(|row| row.get().starts_with('{')) => vec![rows],
        Ok(_) => Vec::new(),
        Err(_) => arrays_of_objects(value.get(), depth - 1),
    });
    arrays.collect()
}

/// A text without its quotes, `null` as the empty text, and all else as it is written.
pub(super) fn cell_of(value: &RawValue) -> String {
    serde_json::from_str::<Option<String>>(value.get())
        .map_or_else(|_| value.get().to_owned(), Option::unwrap_or_default)
}

/// The values of the rows.
pub(super) struct JsonRows {
    rows: RowTexts,
    template: Template,
    /// The member that is the whole payload.
    value: Option<String>,
}

impl JsonRows {
    pub(super) fn open(input: Input, options: &TableOptions) -> Result<Self, CliError> {
        let (template, value) = options.for_json()?;
        let keys = template.parts.iter().map(|(name, _)| name.clone()).collect();
        let rows = RowTexts::new(input, keys);
        Ok(Self { rows, template, value })
    }

    fn value_of(&self, row: &str) -> Result<Value, String> {
        let require = |name: &str| {
            member(row, name).ok_or_else(
                || match Vec::from_iter(members(row).into_iter().map(|(name, _)| name)) {
                    names if names.is_empty() => "a row must be an object with members".to_owned(),
                    names => format!(
                        "it has no member `{name}`, only {}. For objects beneath their keys, use --depth",
                        shorten(&names.join(", "), 300)
                    ),
                },
            )
        };
        let topic = self.template.fill(|_, name, may_have_levels| {
            let value = require(name)?;
            if value.get().starts_with(['{', '[']) {
                return Err(format!(
                    "`{name}` is neither a text nor a number: name one of its members, as in {{{name}.id}}"
                ));
            }
            let cell = cell_of(value);
            let part = topic_part(&cell, may_have_levels).map(str::to_owned);
            part.map_err(|problem| format!("`{name}` {problem}"))
        })?;
        match self.value.as_deref().map(require).transpose()? {
            None => Value::json(&topic, row.into()),
            Some(value) if cell_of(value).is_empty() => {
                Err("its value is empty: fill it in, or remove the row".to_owned())
            }
            Some(text) if text.get().starts_with('"') => Value::new(&topic, cell_of(text).into(), Metadata::default()),
            Some(json) => Value::json(&topic, json.get().into()),
        }
    }
}

impl FormatReader for JsonRows {
    fn next(&mut self) -> Result<Option<Item>, CliError> {
        Ok(self
            .rows
            .next()?
            .map(|row| row.and_then(|row| self.value_of(&row)).into()))
    }

    fn position(&self) -> Position {
        Position {
            count: self.rows.count,
            ..self.rows.lines.position()
        }
    }

    fn place(&self) -> ItemLocation {
        ItemLocation::Row(self.rows.count)
    }

    fn unit(&self) -> &'static str {
        "row"
    }

    fn is_cut_off(&self) -> bool {
        self.rows.is_cut_off()
    }
}
