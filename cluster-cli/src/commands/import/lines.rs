//! Splits a file or standard input into lines of limited length.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::path::Path;

use banyan_core::limits::PACKET_BYTES_LIMIT;

use crate::error::CliError;

/// Longest line: JSON needs up to six bytes for one of the largest record.
const LINE_BYTES_MAX: u64 = 7 * PACKET_BYTES_LIMIT as u64;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The input of an import.
pub(super) struct Lines {
    reader: Box<dyn BufRead>,
    line: Vec<u8>,
    /// Number of the last line that was read, from 1.
    pub(super) number: u64,
    /// Bytes read.
    pub(super) bytes: u64,
}

impl Lines {
    /// Opens a file, or standard input for `None`. Refuses other formats as a whole, rather than each of their lines.
    pub(super) fn open(path: Option<&Path>) -> Result<Self, CliError> {
        let name = path.unwrap_or(Path::new("standard input")).display();
        let refused = |reason: &dyn std::fmt::Display| CliError::Usage(format!("{name}: {reason}"));
        let mut reader: Box<dyn BufRead> = match path {
            Some(path) => Box::new(BufReader::new(File::open(path).map_err(|error| refused(&error))?)),
            None if io::stdin().is_terminal() => return Err(refused(&"it is a terminal; name a file or a broker")),
            None => Box::new(io::stdin().lock()),
        };
        if let Some(reason) = other_format(reader.fill_buf().map_err(|error| refused(&error))?) {
            return Err(refused(&reason));
        }
        Ok(Self {
            reader,
            line: Vec::new(),
            number: 0,
            bytes: 0,
        })
    }

    /// The next line, without a byte order mark and trailing white space.
    pub(super) fn next(&mut self) -> Result<Option<&[u8]>, CliError> {
        self.line.clear();
        let length = self
            .reader
            .by_ref()
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut self.line)? as u64;
        if length == 0 {
            return Ok(None);
        }
        self.number += 1;
        self.bytes += length;
        if length == LINE_BYTES_MAX {
            return Err(CliError::Failed(format!(
                "line {} is longer than any value can be: write one JSON object per line",
                self.number
            )));
        }
        Ok(Some(without_mark(&self.line).trim_ascii_end()))
    }
}

fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)
}

/// The format that the beginning of the input reveals, and how to convert it.
fn other_format(beginning: &[u8]) -> Option<&'static str> {
    match without_mark(beginning).trim_ascii_start() {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..] => {
            Some("it is UTF-16; convert it with `iconv -f UTF-16 -t UTF-8`")
        }
        [0x1f, 0x8b, ..] => Some("it is compressed; use `zcat FILE | banyanctl import`"),
        [b'[', ..] => Some("it is a JSON array; write one object per line, as `jq -c '.[]'` does"),
        [b'{', b'\r' | b'\n', ..] => Some("an object spans several lines; write one per line, as `jq -c .` does"),
        _ => None,
    }
}
