//! Finds the values in JSON of any layout: an array, or objects that span or share lines. Parsing is left to `line`.

use std::io::{self, BufRead};

use super::input::BYTE_ORDER_MARK;

/// The position between two values.
#[derive(Default)]
pub(super) struct Stream {
    /// Number of line ends that were read.
    lines: u64,
    /// Number of open arrays.
    arrays: u64,
}

impl Stream {
    pub(super) fn is_in_array(&self) -> bool {
        self.arrays > 0
    }

    /// Reads the next value into the empty `text`, and returns the line in which it begins. A value that spans lines loses the
    /// white space between its tokens, so that its layout does not become part of a payload.
    pub(super) fn read_value(&mut self, reader: &mut impl BufRead, text: &mut Vec<u8>) -> io::Result<Option<u64>> {
        let mut value = Scan::default();
        let mut first_line = None;
        let mut bytes = io::Read::bytes(reader);
        while let Some(byte) = bytes.next().transpose()? {
            self.lines += u64::from(byte == b'\n');
            if text.is_empty() {
                match byte {
                    b'[' => self.arrays += 1,
                    b']' if self.arrays > 0 => self.arrays -= 1,
                    _ if byte == b',' || byte.is_ascii_whitespace() || BYTE_ORDER_MARK.contains(&byte) => {}
                    _ => first_line = Some(self.lines + 1),
                }
                if first_line.is_none() {
                    continue;
                }
            }
            text.push(byte);
            if value.ends_with(byte) {
                break;
            }
        }
        if first_line.is_some_and(|first| first <= self.lines) {
            *text = value.tokens;
        }
        Ok(first_line)
    }
}

/// The position within a value.
#[derive(Default)]
pub(super) struct Scan {
    /// The value without white space between its tokens.
    pub(super) tokens: Vec<u8>,
    depth: u64,
    is_in_string: bool,
    is_escaped: bool,
    follows_space: bool,
}

impl Scan {
    /// Whether no string, object or array is open.
    pub(super) fn is_outside(&self) -> bool {
        self.depth == 0 && !self.is_in_string
    }

    /// Adds a byte, and returns whether it is the last of the value. Text that is not an object ends with its line or at a comma.
    pub(super) fn ends_with(&mut self, byte: u8) -> bool {
        let is_space = !self.is_in_string && byte.is_ascii_whitespace();
        if !is_space {
            // `1 2` must not become the valid `12`.
            let is_of_word = |byte: &u8| !b"{}[]:,\"".contains(byte);
            if self.follows_space && is_of_word(&byte) && self.tokens.last().is_some_and(is_of_word) {
                self.tokens.push(b' ');
            }
            self.tokens.push(byte);
        }
        self.follows_space = is_space;
        match byte {
            // No string contains a line end.
            b'\n' => return self.is_in_string || self.depth == 0,
            _ if std::mem::take(&mut self.is_escaped) => {}
            b'\\' if self.is_in_string => self.is_escaped = true,
            b'"' => self.is_in_string = !self.is_in_string,
            _ if self.is_in_string => {}
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => {
                self.depth = self.depth.saturating_sub(1);
                return self.depth == 0;
            }
            b',' => return self.depth == 0,
            _ => {}
        }
        false
    }
}
