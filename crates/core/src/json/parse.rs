//! The grammar of RFC 8259, in one pass.

use super::{Content, Json};
use crate::limits::JSON_DEPTH_MAX;

impl<'a> Json<'a> {
    /// `None` unless `bytes` are exactly one value, nested in at most [`JSON_DEPTH_MAX`] levels.
    #[must_use]
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut parser = Parser {
            text: std::str::from_utf8(bytes).ok()?,
            at: 0,
        };
        let value = parser.value(JSON_DEPTH_MAX)?;
        (parser.at == bytes.len()).then_some(value)
    }
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Parser<'a> {
    /// Reads a value and the white space around it.
    fn value(&mut self, depth: usize) -> Option<Json<'a>> {
        self.blanks();
        let start = self.at;
        let content = if self.take(b"{").is_some() {
            let deeper = depth.checked_sub(1)?;
            Content::Object(self.elements(b"}", |parser| {
                let name = parser.value(0).filter(|name| matches!(name.content, Content::String))?;
                parser.take(b":")?;
                Some((name.text, parser.value(deeper)?))
            })?)
        } else if self.take(b"[").is_some() {
            let deeper = depth.checked_sub(1)?;
            Content::Array(self.elements(b"]", |parser| parser.value(deeper))?)
        } else if self.take(b"\"").is_some() {
            self.rest_of_string()?
        } else {
            self.literal().or_else(|| self.number())?
        };
        let text = self.text.get(start..self.at)?;
        self.blanks();
        Some(Json { text, content })
    }

    fn elements<T>(&mut self, end: &[u8], element: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        self.blanks();
        if self.take(end).is_some() {
            return Some(Vec::new());
        }
        let mut elements = vec![element(self)?];
        while self.take(b",").is_some() {
            elements.push(element(self)?);
        }
        self.take(end).map(|_| elements)
    }

    fn rest_of_string(&mut self) -> Option<Content<'a>> {
        loop {
            let byte = self.take_if(|byte| *byte >= b' ')?;
            if byte == b'"' {
                return Some(Content::String);
            }
            if byte == b'\\' && self.take(b"\"\\/bfnrtu")? == b'u' {
                for _ in 0..4 {
                    self.take_if(u8::is_ascii_hexdigit)?;
                }
            }
        }
    }

    fn literal(&mut self) -> Option<Content<'a>> {
        let rest = self.text.get(self.at..)?;
        self.at += ["true", "false", "null"]
            .into_iter()
            .find(|word| rest.starts_with(word))?
            .len();
        Some(Content::Literal)
    }

    fn number(&mut self) -> Option<Content<'a>> {
        self.take(b"-");
        if self.take(b"0").is_none() {
            self.digits()?;
        }
        if self.take(b".").is_some() {
            self.digits()?;
        }
        if self.take(b"eE").is_some() {
            self.take(b"+-");
            self.digits()?;
        }
        Some(Content::Number)
    }

    /// Reads one digit or more.
    fn digits(&mut self) -> Option<u8> {
        std::iter::from_fn(|| self.take_if(u8::is_ascii_digit)).last()
    }

    fn blanks(&mut self) {
        while self.take(b" \t\n\r").is_some() {}
    }

    fn take(&mut self, one_of: &[u8]) -> Option<u8> {
        self.take_if(|byte| one_of.contains(byte))
    }

    fn take_if(&mut self, is_wanted: impl FnOnce(&u8) -> bool) -> Option<u8> {
        let byte = self.text.as_bytes().get(self.at).copied().filter(is_wanted)?;
        self.at += 1;
        Some(byte)
    }
}
