//! Splits the input into the texts of its values: one per line, or JSON in any layout.

use std::io::{BufRead, Read};

use super::input::{BYTE_ORDER_MARK, Input, TEXT_BYTES_MAX};
use super::line;
use super::source::{FormatReader, Item, Position};
use super::stream::Stream;
use crate::error::CliError;

/// JSON objects, each with a topic.
pub(super) struct Lines {
    reader: Box<dyn BufRead>,
    /// `None` for one value per line, where a malformed value does not affect the next one.
    stream: Option<Stream>,
    line: Vec<u8>,
    position: Position,
}

impl Lines {
    pub(super) fn new(input: Input) -> Self {
        Self {
            reader: input.reader,
            stream: input.is_stream.then(Stream::default),
            line: Vec::new(),
            position: Position::default(),
        }
    }

    /// The next text, without a byte order mark and trailing white space.
    pub(super) fn next_text(&mut self) -> Result<Option<&[u8]>, CliError> {
        self.line.clear();
        let mut reader = self.reader.by_ref().take(TEXT_BYTES_MAX);
        let line = match &mut self.stream {
            Some(stream) => stream.read_value(&mut reader, &mut self.line)?,
            None => (reader.read_until(b'\n', &mut self.line)? > 0).then_some(self.position.number + 1),
        };
        let Some(line) = line else { return Ok(None) };
        self.position.number = line;
        self.position.count += 1;
        self.position.bytes += TEXT_BYTES_MAX - reader.limit();
        if reader.limit() == 0 {
            return Err(CliError::Failed(format!(
                "line {line} is longer than any value can be: write one JSON object per line, or add --depth for a tree"
            )));
        }
        let text = self.line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.line);
        Ok(Some(text.trim_ascii_end()))
    }
}

impl FormatReader for Lines {
    fn next(&mut self) -> Result<Option<Item>, CliError> {
        while let Some(text) = self.next_text()? {
            if !text.is_empty() {
                return Ok(Some(line::parse(text)));
            }
        }
        Ok(None)
    }

    fn position(&self) -> Position {
        self.position
    }

    fn unit(&self) -> &'static str {
        if self.stream.is_some() { "value" } else { "line" }
    }

    fn is_cut_off(&self) -> bool {
        self.stream.as_ref().is_some_and(Stream::is_in_array)
    }
}
