//! Reads all rows of a table, or of JSON, as texts: for commands that import something other than values.

use std::path::Path;

use encoding_rs::Encoding;

use super::input::Input;
use super::json_rows::{RowTexts, cell_of, members};
use super::table;
use crate::error::CliError;

/// One row.
pub(crate) struct TextRow {
    /// As a spreadsheet shows it.
    pub(crate) number: u64,
    /// The name of each column, and its cell.
    pub(crate) cells: Vec<(String, String)>,
    /// Why the row cannot be read.
    pub(crate) fault: Option<String>,
}

/// Reads `path`, or standard input. The header is the row that has one of the columns `keys`.
pub(crate) fn text_rows(
    path: Option<&Path>,
    keys: &[&str],
    encoding: Option<&'static Encoding>,
) -> Result<Vec<TextRow>, CliError> {
    let input = Input::open(path)?;
    if !input.is_json {
        return table::text_rows(input.reader, keys, encoding);
    }
    let mut texts = RowTexts::new(input, keys.iter().map(|key| (*key).to_owned()).collect());
    let mut rows = Vec::new();
    while let Some(row) = texts.next()? {
        let members = members(row.as_deref().unwrap_or_default()).into_iter();
        rows.push(TextRow {
            number: texts.count,
            cells: members.map(|(name, value)| (name, cell_of(value))).collect(),
            fault: row.err(),
        });
    }
    match texts.is_cut_off() {
        true => Err(CliError::Usage(
            "the array has no end: check that the file is complete".to_owned(),
        )),
        false => Ok(rows),
    }
}
