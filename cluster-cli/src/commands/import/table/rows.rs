//! Splits a table into rows and cells.
//!
//! The `csv` crate accepts any input: after a stray quote, it reads the following rows as one cell. It also skips empty lines, which
//! would shift the numbers of rows. [`Checked`] prepares its input for both.

use std::io::{self, BufRead, Cursor, Read};

use csv::ByteRecord;
use memchr::{memchr, memchr3};

use crate::commands::import::input::{BYTE_ORDER_MARK, TEXT_BYTES_MAX};
use crate::error::CliError;

/// The rows that are not empty.
pub(super) struct Rows<R> {
    reader: csv::Reader<Checked<R>>,
    /// Number of the last row, as a spreadsheet shows it.
    pub(super) number: u64,
}

impl<R: BufRead> Rows<R> {
    pub(super) fn new(source: R, delimiter: u8) -> Self {
        let checked = Checked {
            source,
            delimiter,
            row: Cursor::default(),
        };
        let mut builder = csv::ReaderBuilder::new();
        builder.delimiter(delimiter).has_headers(false).flexible(true);
        Self {
            reader: builder.from_reader(checked),
            number: 0,
        }
    }

    /// Reads the next row into `row`; false at the end.
    pub(super) fn read(&mut self, row: &mut ByteRecord) -> Result<bool, CliError> {
        let failed = |number: u64, error| CliError::Failed(format!("row {}: {error}", number + 1));
        while self
            .reader
            .read_byte_record(row)
            .map_err(|error| failed(self.number, error))?
        {
            self.number += 1;
            if !row.as_slice().trim_ascii().is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Bytes read, approximately.
    pub(super) fn bytes(&self) -> u64 {
        self.reader.position().byte()
    }
}

/// Passes on one row at a time, with valid quotes and without the spaces around its cells.
struct Checked<R> {
    source: R,
    delimiter: u8,
    row: Cursor<Vec<u8>>,
}

/// The position within a cell.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Start,
    Plain,
    Quoted,
    /// After a quote that ends the cell, unless a second one follows.
    Quote,
    /// In the spaces after the closing quote.
    Closed,
}

impl<R: BufRead> Checked<R> {
    fn read_row(&mut self) -> io::Result<()> {
        let stray_quote = || {
            io::Error::other(
                "a cell begins with a quote and does not end with one: check that the file is complete, and write a quote \
                 within quotes twice",
            )
        };
        self.row.set_position(0);
        let row = self.row.get_mut();
        row.clear();
        let mut state = State::Start;
        loop {
            if matches!(state, State::Plain | State::Quoted) && !BYTE_ORDER_MARK.starts_with(row) {
                let buffer = self.source.fill_buf()?;
                let end = match state {
                    State::Quoted => memchr(b'"', buffer),
                    _ => memchr3(self.delimiter, b'\r', b'\n', buffer),
                };
                let count = end.unwrap_or(buffer.len());
                row.extend_from_slice(&buffer[..count]);
                self.source.consume(count);
            }
            let byte = match self.source.by_ref().bytes().next().transpose()? {
                Some(byte) => byte,
                None if row.is_empty() => return Ok(()),
                None if state == State::Quoted => return Err(stray_quote()),
                None => b'\n',
            };
            let is_line_end = matches!(byte, b'\r' | b'\n');
            state = match (state, byte) {
                (State::Quoted, b'"') => State::Quote,
                (State::Quoted, _) | (State::Start | State::Quote, b'"') => State::Quoted,
                _ if is_line_end || byte == self.delimiter => {
                    while row.pop_if(|last| *last == b' ').is_some() {}
                    State::Start
                }
                (State::Start, b' ') => continue,
                (State::Quote | State::Closed, b' ') => State::Closed,
                (State::Quote | State::Closed, _) => return Err(stray_quote()),
                (State::Start | State::Plain, _) => State::Plain,
            };
            if is_line_end && state == State::Start {
                if byte == b'\r' && self.source.fill_buf()?.starts_with(b"\n") {
                    self.source.consume(1);
                }
                row.extend_from_slice(if row.is_empty() { b" \n" } else { b"\n" });
                return Ok(());
            }
            row.push(byte);
            if row == BYTE_ORDER_MARK {
                row.clear();
                state = State::Start;
            }
            if row.len() as u64 > TEXT_BYTES_MAX {
                return Err(io::Error::other("it is longer than any value can be: check its quotes"));
            }
        }
    }
}

impl<R: BufRead> Read for Checked<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.row.fill_buf()?.is_empty() {
            self.read_row()?;
        }
        self.row.read(buffer)
    }
}
