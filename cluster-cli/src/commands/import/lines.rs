//! Splits a file or standard input into the texts of its values: one per line, or JSON in any layout.

use std::fs::File;
use std::io::{self, BufRead, Cursor, IsTerminal, Read};
use std::path::Path;

use banyan_core::limits::PACKET_BYTES_LIMIT;
use banyan_runtime::files::text;
use serde::de::IgnoredAny;

use super::stream::Stream;
use crate::error::CliError;

/// Longest line: JSON needs up to six bytes for one of the largest record.
const LINE_BYTES_MAX: u64 = 7 * PACKET_BYTES_LIMIT as u64;
/// Part of the input from which its layout is determined, bytes.
const SAMPLE_BYTES: u64 = 1024 * 1024;
/// It also begins later lines if files were joined.
pub(super) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The input of an import.
pub(super) struct Lines {
    reader: Box<dyn BufRead>,
    /// `None` for one value per line, where a malformed value does not affect the next one.
    stream: Option<Stream>,
    line: Vec<u8>,
    /// Number of the line in which the last text begins, from 1.
    pub(super) number: u64,
    /// Number of texts read.
    pub(super) count: u64,
    /// Bytes read.
    pub(super) bytes: u64,
    /// Whether these are not the bytes of the file, which is compressed or UTF-16.
    pub(super) is_converted: bool,
}

impl Lines {
    /// Opens a file, or standard input for `None`.
    pub(super) fn open(path: Option<&Path>) -> Result<Self, CliError> {
        let name = path.unwrap_or(Path::new("standard input")).display();
        let refused = |reason: &dyn std::fmt::Display| CliError::Usage(format!("{name}: {reason}"));
        let input = match path {
            Some(path) => File::open(path).and_then(text::open),
            None if io::stdin().is_terminal() => return Err(refused(&"it is a terminal; name a file or a broker")),
            None => text::open(io::stdin().lock()),
        };
        let mut input = input.map_err(|error| refused(&error))?;
        let mut sample = Vec::new();
        let is_stream = is_stream(&mut input.reader, &mut sample).map_err(|error| refused(&error))?;
        if sample.starts_with(b"banyan\0S") {
            return Err(refused(&"it is a snapshot; use `banyanctl snapshot restore`"));
        }
        Ok(Self {
            reader: Box::new(Cursor::new(sample).chain(input.reader)),
            stream: is_stream.then(Stream::default),
            line: Vec::new(),
            number: 0,
            count: 0,
            bytes: 0,
            is_converted: input.is_converted,
        })
    }

    /// The next text, without a byte order mark and trailing white space.
    pub(super) fn next(&mut self) -> Result<Option<&[u8]>, CliError> {
        self.line.clear();
        let mut reader = self.reader.by_ref().take(LINE_BYTES_MAX);
        let line = match &mut self.stream {
            Some(stream) => stream.read_value(&mut reader, &mut self.line)?,
            None => (reader.read_until(b'\n', &mut self.line)? > 0).then_some(self.number + 1),
        };
        let Some(line) = line else { return Ok(None) };
        self.number = line;
        self.count += 1;
        self.bytes += LINE_BYTES_MAX - reader.limit();
        if reader.limit() == 0 {
            return Err(CliError::Failed(format!(
                "line {line} is longer than any value can be: write one JSON object per line"
            )));
        }
        let text = self.line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.line);
        Ok(Some(text.trim_ascii_end()))
    }

    /// The noun for [`count`](Self::count).
    pub(super) fn unit(&self) -> &'static str {
        if self.stream.is_some() { "value" } else { "line" }
    }

    /// Whether the input has ended within an array.
    pub(super) fn is_cut_off(&self) -> bool {
        self.stream.as_ref().is_some_and(Stream::is_in_array)
    }
}

/// Whether the beginning of the input is JSON with another layout than one object per line. Appends what it reads to `sample`.
fn is_stream(reader: &mut impl BufRead, sample: &mut Vec<u8>) -> io::Result<bool> {
    let mut reader = reader.take(SAMPLE_BYTES);
    let mut next_line = || -> io::Result<Vec<u8>> {
        let start = sample.len();
        while reader.read_until(b'\n', sample)? > 0 && sample[start..].trim_ascii().is_empty() {}
        Ok(sample[start..].trim_ascii().to_vec())
    };
    let first = next_line()?;
    if !first.starts_with(b"{") {
        return Ok(first.starts_with(b"["));
    }
    let mut values = serde_json::Deserializer::from_slice(&first).into_iter::<IgnoredAny>();
    Ok(match values.next() {
        Some(Ok(_)) => matches!(first[values.byte_offset()..].trim_ascii(), [b'{' | b',', ..]),
        // An object that continues in the next line, and not a line that is cut off.
        Some(Err(error)) if error.is_eof() => matches!(next_line()?[..], [b'"' | b'}' | b',', ..]),
        _ => false,
    })
}
