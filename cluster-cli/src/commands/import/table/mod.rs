//! Reads CSV and TSV as spreadsheets save them.
//!
//! A table is read twice, from a temporary copy: the type of a column depends on all of its cells, and an ambiguous one must stop the
//! import before its first write.
//!
//! | module | responsibility |
//! |---|---|
//! | `options`, `template` | the arguments |
//! | `rows`, `header` | splitting the file, and finding the names of its columns |
//! | `survey` | the first pass: types and decimal separators |
//! | `mapping`, `column` | the second pass: a row becomes a value |

mod column;
mod header;
mod mapping;
mod options;
mod rows;
mod survey;
#[cfg(test)]
mod table_test;
mod template;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};

use csv::ByteRecord;
use encoding_rs::Encoding;

use self::header::{Header, check_width, decode, wrong_encoding};
use self::mapping::Mapping;
pub(super) use self::options::TableOptions;
pub(crate) use self::options::parse_encoding;
use self::rows::Rows;
use self::survey::Survey;
pub(super) use self::template::{Template, topic_part};
use super::source::{FormatReader, Item, ItemLocation, Position};
use super::summary::ColumnSummary;
use super::text_rows::TextRow;
use crate::cell::number::is_rounded;
use crate::cell::unmark;
use crate::complain;
use crate::error::CliError;

/// Part of the file in which the header is searched, bytes.
const SAMPLE_BYTES: u64 = 1024 * 1024;
/// Labels of a last row with sums, in lower case.
const TOTALS: [&str; 13] = [
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "ergebnis",
    "gesamtergebnis",
    "zwischensumme",
    "totale",
    "totaal",
    "итого",
];

const ROUNDED: &str = "may be an identifier that a spreadsheet has rounded: if so, format its column as text, and fill it from the source again";

/// The values of a table.
pub(super) struct Table {
    rows: Rows<BufReader<File>>,
    row: ByteRecord,
    header: Header,
    mapping: Mapping,
    encoding: Option<&'static Encoding>,
    /// Number of the last row, if it contains sums.
    totals: Option<u64>,
}

impl Table {
    /// Reads all of `input`, and determines the types of its columns.
    pub(super) fn open(mut input: impl Read, options: &TableOptions) -> Result<Self, CliError> {
        let mut sample = Vec::new();
        input.by_ref().take(SAMPLE_BYTES).read_to_end(&mut sample)?;
        let template = options.template();
        let header = match options.columns.as_slice() {
            [] => Header::find(&sample, &template, options.encoding)?,
            names => Header::given(&sample, names)?,
        };
        let mapping = Mapping::new(&header, template, options)?;
        if header.titles > 0 {
            complain(&format_args!(
                "row {} is the header; the rows above it are not imported",
                header.number
            ));
        }
        let copy = tempfile::tempfile()
            .and_then(|mut copy| io::copy(&mut sample.as_slice().chain(input), &mut copy).map(|_| copy))
            .map_err(|error| CliError::Failed(format!("cannot copy the table to a file in TMPDIR: {error}")))?;
        let mut table = Self {
            rows: rows_below(&header, copy.try_clone()?)?,
            row: ByteRecord::new(),
            header,
            mapping,
            encoding: options.encoding,
            totals: None,
        };
        table.survey(options)?;
        table.rows = rows_below(&table.header, copy)?;
        Ok(table)
    }

    pub(super) fn columns(&self) -> Vec<ColumnSummary> {
        self.mapping.summary()
    }

    fn survey(&mut self, options: &TableOptions) -> Result<(), CliError> {
        let mut surveys = Vec::from_iter(self.mapping.columns.iter().map(|_| Survey::default()));
        let mut rounded = BTreeSet::new();
        let (mut last, mut last_number) = (ByteRecord::new(), 0);
        while self.rows.read(&mut self.row)? {
            let cells = self.cells()?;
            if self.row == self.header.row
                || self.header.is_decoration(&self.row)
                || self.mapping.topic(&cells).is_err()
            {
                continue;
            }
            for (column, cell) in self.mapping.filled(&cells) {
                surveys[column.index].add(self.rows.number, cell);
            }
            for (column, cell) in self.mapping.columns.iter().zip(&cells) {
                if is_rounded(cell) && rounded.insert(column.index) {
                    complain(&format_args!(
                        "warning: row {}: {}",
                        self.rows.number,
                        column.explain(cell, ROUNDED)
                    ));
                }
            }
            last_number = self.rows.number;
            std::mem::swap(&mut last, &mut self.row);
        }
        let label = last
            .iter()
            .find(|cell| !cell.is_empty())
            .and_then(|cell| decode(cell, self.encoding));
        let is_totals = label.is_some_and(|label| is_total_label(&label));
        self.totals = (is_totals && options.topic.is_some()).then_some(last_number);
        survey::conclude(
            &mut self.mapping.columns,
            &surveys,
            self.header.delimiter,
            options.decimal,
        )
    }

    fn cells(&self) -> Result<Vec<Cow<'_, str>>, CliError> {
        let cells = self.row.iter().map(|cell| decode(cell, self.encoding));
        cells
            .collect::<Option<_>>()
            .ok_or_else(|| wrong_encoding(self.rows.number))
    }
}

/// Whether `cell` labels a row with sums.
pub(crate) fn is_total_label(cell: &str) -> bool {
    TOTALS.contains(&cell.to_lowercase().trim_end_matches(':'))
}

/// See [`text_rows`](super::text_rows::text_rows).
pub(super) fn text_rows(
    mut input: impl Read,
    keys: &[&str],
    encoding: Option<&'static Encoding>,
) -> Result<Vec<TextRow>, CliError> {
    let mut table = Vec::new();
    input.read_to_end(&mut table)?;
    let header = Header::find(&table, &Template::of_columns(keys), encoding)?;
    let names = || header.columns.iter().map(|(name, _)| name.as_str());
    let (mut rows, mut row, mut all) = (Rows::new(&table[..], header.delimiter), ByteRecord::new(), Vec::new());
    while rows.read(&mut row)? {
        if rows.number > header.number && row != header.row && !header.is_decoration(&row) {
            let cells = row
                .iter()
                .map(|cell| decode(cell, encoding))
                .collect::<Option<Vec<_>>>();
            let cells = cells.ok_or_else(|| wrong_encoding(rows.number))?;
            let named = names()
                .zip(&cells)
                .filter(|(name, cell)| !name.is_empty() || !cell.is_empty());
            all.push(TextRow {
                number: rows.number,
                cells: Vec::from_iter(named.map(|(name, cell)| (name.to_owned(), unmark(cell).to_owned()))),
                fault: check_width(names(), &cells).err(),
            });
        }
    }
    Ok(all)
}

fn rows_below(header: &Header, mut file: File) -> Result<Rows<BufReader<File>>, CliError> {
    file.rewind()?;
    let mut rows = Rows::new(BufReader::new(file), header.delimiter);
    while rows.number < header.number && rows.read(&mut ByteRecord::new())? {}
    Ok(rows)
}

impl FormatReader for Table {
    fn next(&mut self) -> Result<Option<Item>, CliError> {
        while self.rows.read(&mut self.row)? && self.header.is_decoration(&self.row) {}
        if self.row.is_empty() {
            return Ok(None);
        }
        Ok(Some(if self.row == self.header.row {
            Item::Omitted("rows that repeat the header")
        } else if self.totals == Some(self.rows.number) {
            Err("the last row is labelled as a total: remove it, or move it up if it is a value".to_owned()).into()
        } else {
            self.mapping.value(&self.cells()?).into()
        }))
    }

    fn position(&self) -> Position {
        Position {
            number: self.rows.number,
            count: self.rows.number,
            bytes: self.rows.bytes(),
        }
    }

    fn place(&self) -> ItemLocation {
        ItemLocation::Row(self.rows.number)
    }

    fn unit(&self) -> &'static str {
        "row"
    }
}
