//! Walks through JSON of any size in constant memory. It finds the ends of values and leaves their syntax to serde, which can neither
//! skip a value that is too large and continue, nor report where a value lies.
//!
//! Errors of the kind [`io::ErrorKind::InvalidData`] are faults of the text.

use std::io::{self, BufRead};
use std::ops::Range;

/// Longest name of a member that [`Scanner::next_name`] decodes, bytes.
const NAME_BYTES_MAX: usize = 8 * 1024;

/// A position in a JSON text.
pub struct Scanner<R> {
    reader: R,
    position: u64,
    /// Whether the last token began an object or array.
    has_entered: bool,
}

impl<R: BufRead> Scanner<R> {
    /// `position` is that of the next byte of `reader`.
    pub const fn new(reader: R, position: u64) -> Self {
        Self {
            reader,
            position,
            has_entered: false,
        }
    }

    /// The position of the next byte.
    pub const fn position(&self) -> u64 {
        self.position
    }

    /// Enters the object or array that `bracket` begins.
    pub fn enter(&mut self, bracket: u8) -> io::Result<()> {
        self.require(bracket)?;
        self.has_entered = true;
        Ok(())
    }

    /// Calls `read` for each element of the next value, which is an array.
    pub fn elements(&mut self, mut read: impl FnMut(&mut Self) -> io::Result<()>) -> io::Result<()> {
        self.enter(b'[')?;
        while self.has_element()? {
            read(self)?;
        }
        Ok(())
    }

    /// Calls `read` with the name of each member of the next value, which is an object. Skips the values that it does not read.
    pub fn members(&mut self, mut read: impl FnMut(&mut Self, &str) -> io::Result<()>) -> io::Result<()> {
        self.enter(b'{')?;
        while let Some(name) = self.next_name()? {
            let start = self.position;
            read(self, &name)?;
            if self.position == start {
                self.skip()?;
            }
        }
        Ok(())
    }

    /// Whether another element follows. If not, leaves the array.
    pub fn has_element(&mut self) -> io::Result<bool> {
        self.has_next(b']')
    }

    /// The name of the next member, or an empty one if it is too long or invalid. After the last, leaves the object.
    pub fn next_name(&mut self) -> io::Result<Option<String>> {
        let decode = |text: Option<String>| text.and_then(|text| serde_json::from_str(&text).ok());
        let spelling = self.next_spelling(NAME_BYTES_MAX)?;
        Ok(spelling.map(|text| decode(text).unwrap_or_default()))
    }

    /// As [`next_name`](Self::next_name), as [`text`](Self::text).
    pub(crate) fn next_spelling(&mut self, bytes_max: usize) -> io::Result<Option<Option<String>>> {
        if !self.has_next(b'}')? {
            return Ok(None);
        }
        if self.peek()? != Some(b'"') {
            return Err(self.expected("a name in quotes"));
        }
        let spelling = self.text(bytes_max)?;
        self.require(b':').map(|()| Some(spelling))
    }

    /// Reads the next value; `None` if it has more than `bytes_max`.
    pub fn text(&mut self, bytes_max: usize) -> io::Result<Option<String>> {
        let mut kept = Some(Vec::new());
        self.scan(|part| {
            kept.take_if(|kept| kept.len() + part.len() > bytes_max);
            kept.iter_mut().for_each(|kept| kept.extend_from_slice(part));
        })?;
        kept.map(String::from_utf8)
            .transpose()
            .map_err(|_| self.expected("UTF-8"))
    }

    /// Skips the next value, and returns where it lies.
    pub fn skip(&mut self) -> io::Result<Range<u64>> {
        self.scan(|_| {})
    }

    /// Checks that nothing follows.
    pub fn finish(&mut self) -> io::Result<()> {
        self.peek()?.map_or(Ok(()), |_| Err(self.expected("the end")))
    }

    /// The first byte of the next token.
    pub fn peek(&mut self) -> io::Result<Option<u8>> {
        loop {
            match self.reader.fill_buf()?.first().copied() {
                Some(byte) if byte.is_ascii_whitespace() => self.advance(1),
                other => return Ok(other),
            }
        }
    }

    fn has_next(&mut self, end: u8) -> io::Result<bool> {
        let is_first = std::mem::take(&mut self.has_entered);
        match self.peek()? == Some(end) {
            true => self.require(end).map(|()| false),
            false if is_first => Ok(true),
            false => self.require(b',').map(|()| true),
        }
    }

    fn scan(&mut self, mut take: impl FnMut(&[u8])) -> io::Result<Range<u64>> {
        self.peek()?;
        let (start, mut nesting) = (self.position, Nesting::default());
        loop {
            let buffer = self.reader.fill_buf()?;
            let end = nesting.end_of_value(buffer);
            let (part, _) = buffer.split_at(end.unwrap_or(buffer.len()));
            take(part);
            let length = part.len();
            self.advance(length);
            match end {
                Some(_) if self.position > start => return Ok(start..self.position),
                None if length > 0 => {}
                _ => return Err(self.expected("a complete value")),
            }
        }
    }

    fn require(&mut self, byte: u8) -> io::Result<()> {
        if self.peek()? != Some(byte) {
            return Err(self.expected(&format!("`{}`", char::from(byte))));
        }
        self.advance(1);
        Ok(())
    }

    fn advance(&mut self, bytes: usize) {
        self.reader.consume(bytes);
        self.position += bytes as u64;
    }

    fn expected(&self, what: &str) -> io::Error {
        let text = format!("invalid JSON at byte {}: expected {what}", self.position);
        io::Error::new(io::ErrorKind::InvalidData, text)
    }
}

/// Follows the brackets and strings of a text.
#[derive(Default)]
pub(crate) struct Nesting {
    depth: u64,
    is_in_string: bool,
    is_escaped: bool,
}

impl Nesting {
    pub(crate) fn depth_after(&mut self, byte: u8) -> u64 {
        match (self.is_in_string, byte) {
            _ if self.is_escaped => self.is_escaped = false,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (true, b'\\') => self.is_escaped = true,
            (false, b'{' | b'[') => self.depth += 1,
            (false, b'}' | b']') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        self.depth
    }

    /// The index of the first byte in `bytes` that follows the value.
    fn end_of_value(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        loop {
            if self.is_in_string && !self.is_escaped {
                at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
            }
            let byte = *bytes.get(at)?;
            if self.depth == 0 && !self.is_in_string && (byte.is_ascii_whitespace() || b",:}]".contains(&byte)) {
                return Some(at);
            }
            self.depth_after(byte);
            at += 1;
        }
    }
}
