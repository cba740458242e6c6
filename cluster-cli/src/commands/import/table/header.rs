//! Finds the delimiter and the header: the row that contains the columns of the topic.

use std::borrow::Cow;

use csv::ByteRecord;
use encoding_rs::Encoding;

use super::rows::Rows;
use super::template::Template;
use crate::cell::{Type, unmark};
use crate::error::CliError;
use crate::output::{printable, shorten};

/// Rows among which the header is searched.
const ROWS_MAX: usize = 50;

const DELIMITERS: [u8; 4] = *b",;\t|";

/// The row with the names of the columns.
pub(super) struct Header {
    pub(super) delimiter: u8,
    pub(super) number: u64,
    /// Number of rows above it that are not empty.
    pub(super) titles: usize,
    pub(super) row: ByteRecord,
    /// The name of each column, and its type if the cell is `NAME:TYPE`.
    pub(super) columns: Vec<(String, Option<Type>)>,
}

impl Header {
    /// Searches the beginning of a file. A title may contain the columns of `template` too, so the widest such row wins.
    pub(super) fn find(
        sample: &[u8],
        template: &Template,
        encoding: Option<&'static Encoding>,
    ) -> Result<Self, CliError> {
        let mut candidates = Vec::new();
        let mut failure = CliError::Failed("the input is empty".to_owned());
        for delimiter in DELIMITERS {
            let (mut rows, mut row) = (Rows::new(sample, delimiter), ByteRecord::new());
            for titles in 0..ROWS_MAX {
                if rows.read(&mut row).map_err(|error| failure = error) != Ok(true) {
                    break;
                }
                let columns = row.iter().map(|cell| parse_name(cell, encoding)).collect();
                candidates.push(Self {
                    delimiter,
                    number: rows.number,
                    titles,
                    row: row.clone(),
                    columns,
                });
            }
        }
        let rank = |header: &Self| {
            let found = template
                .parts
                .iter()
                .filter(|(name, _)| header.position(name).is_some());
            (found.count(), header.names().count())
        };
        // Of equal rows, `max_by_key` returns the last.
        let header = candidates.into_iter().rev().max_by_key(rank);
        refuse_json(sample, header.as_ref().is_some_and(|header| rank(header).0 > 0))?;
        let header = header.ok_or(failure)?;
        match header.row.iter().all(|cell| decode(cell, encoding).is_some()) {
            true => Ok(header),
            false => Err(wrong_encoding(header.number)),
        }
    }

    /// The header of a table that has none, as row 0. The delimiter is the one that gives most rows a cell for each of `names`.
    pub(super) fn given(sample: &[u8], names: &[String]) -> Result<Self, CliError> {
        let widths = |delimiter| {
            let (mut rows, mut row) = (Rows::new(sample, delimiter), ByteRecord::new());
            std::iter::from_fn(move || matches!(rows.read(&mut row), Ok(true)).then(|| row.len())).take(ROWS_MAX)
        };
        let fitting_rows = |delimiter: &u8| widths(*delimiter).filter(|width| *width == names.len()).count();
        // Of equal ones the last wins, and so not the comma, which may be a decimal separator.
        let best = DELIMITERS.into_iter().max_by_key(fitting_rows);
        let delimiter = best.filter(|best| fitting_rows(best) > 0).ok_or_else(|| {
            let widest = DELIMITERS.into_iter().flat_map(widths).max().unwrap_or(0);
            CliError::Usage(format!(
                "--columns has {} names, but a row has {widest} cells: name each column",
                names.len()
            ))
        })?;
        Ok(Self {
            delimiter,
            number: 0,
            titles: 0,
            row: names.iter().collect(),
            columns: names.iter().map(|name| parse_name(name.as_bytes(), None)).collect(),
        })
    }

    /// Whether `row` is a line or the footer of a table as psql, mysql and Markdown draw it.
    pub(super) fn is_decoration(&self, row: &ByteRecord) -> bool {
        let text = row.as_slice().trim_ascii();
        let has_dashes = |cell: &[u8]| cell.windows(3).any(|part| part == b"---");
        let is_line = text.iter().all(|byte| b"-+=: ".contains(byte)) && row.iter().any(has_dashes);
        let is_count = row.len() == 1 && text.starts_with(b"(") && (text.ends_with(b" rows)") || text == b"(1 row)");
        self.delimiter == b'|' && (is_line || is_count)
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.columns
            .iter()
            .map(|(name, _)| name.as_str())
            .filter(|name| !name.is_empty())
    }

    /// The index of the column `wanted`, or else of one that differs in case.
    pub(super) fn position(&self, wanted: &str) -> Option<usize> {
        let exact = self.columns.iter().position(|(name, _)| name == wanted);
        exact.or_else(|| {
            self.columns
                .iter()
                .position(|(name, _)| name.to_lowercase() == wanted.to_lowercase())
        })
    }

    /// As [`position`](Self::position); the error names `option`.
    pub(super) fn require(&self, wanted: &str, option: &str) -> Result<usize, CliError> {
        self.position(wanted).ok_or_else(|| {
            let (place, advice) = match self.number {
                0 => ("--columns".to_owned(), ""),
                number => (format!("Row {number}"), ". If it has no header, add --columns"),
            };
            let names = printable(&shorten(&Vec::from_iter(self.names()).join(", "), 300));
            CliError::Usage(format!(
                "the table has no column `{wanted}`: name one of its header in {option}. \
                 {place} contains: {names}{advice}"
            ))
        })
    }
}

/// Refuses JSON that was taken for a table because a comment or a title precedes it. A table that `has_header` may have cells of JSON.
fn refuse_json(sample: &[u8], has_header: bool) -> Result<(), CliError> {
    let lines = sample.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    for (line, number) in lines.take(ROWS_MAX).zip(1..) {
        match line {
            [b'{' | b'['] | [b'{' | b'[', b'"' | b'{' | b' ', .., b'}' | b']' | b',' | b'[']
                if !line.contains(&b'\t') =>
            {
                return Err(CliError::Usage(format!(
                    "JSON begins in line {number}, and can have no comment or title: remove the lines above it"
                )));
            }
            [] | [b'#' | b'/' | b'*', ..] | [b'-', b'-', ..] => {}
            _ if has_header => break,
            _ => {}
        }
    }
    Ok(())
}

/// Checks that a row has a cell for each column with a name, and none beyond the header.
pub(super) fn check_width<'a>(
    names: impl ExactSizeIterator<Item = &'a str>,
    cells: &[Cow<'_, str>],
) -> Result<(), String> {
    let (count, width) = (cells.len(), names.len());
    if names.skip(count).any(|name| !name.is_empty()) || cells.iter().skip(width).any(|cell| !cell.is_empty()) {
        return Err(format!(
            "the header has {width} cells, and this row {count}: complete or remove it, and put quotes around a cell that \
             contains the delimiter"
        ));
    }
    Ok(())
}

fn parse_name(cell: &[u8], encoding: Option<&'static Encoding>) -> (String, Option<Type>) {
    let cell = decode(cell, encoding).unwrap_or_else(|| String::from_utf8_lossy(cell));
    let cell = unmark(cell.trim());
    Type::split(cell, ':').map_or_else(|| (cell.to_owned(), None), |(name, kind)| (name.to_owned(), Some(kind)))
}

/// The text of a cell. Text in an encoding of single bytes is hardly ever valid UTF-8, so that has precedence.
pub(super) fn decode<'a>(cell: &'a [u8], encoding: Option<&'static Encoding>) -> Option<Cow<'a, str>> {
    match std::str::from_utf8(cell) {
        Ok(text) if encoding.is_none_or(Encoding::is_single_byte) => Some(text.into()),
        _ => encoding?.decode_without_bom_handling_and_without_replacement(cell),
    }
}

pub(super) fn wrong_encoding(row: u64) -> CliError {
    CliError::Failed(format!(
        "row {row} has another encoding than expected: save the file as CSV UTF-8, or name its encoding, such as --encoding windows-1252"
    ))
}
