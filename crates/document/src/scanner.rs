//! The tokens that paths and conditions share (RFC 9535), and errors that point into their text.

/// The longest path or condition.
const TEXT_BYTES_MAX: usize = 4096;

/// Whitespace, in JSON and in RFC 9535.
pub(crate) const BLANKS: [char; 4] = [' ', '\t', '\n', '\r'];

/// A path or a condition is malformed or exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct SyntaxError {
    /// The mistake and its remedy.
    pub message: String,
    /// Counted from 1.
    pub line: u32,
    /// In characters, counted from 1.
    pub column: u32,
}

/// A position in a text. A copy serves to look ahead, or to report an error at the start of a token.
#[derive(Clone, Copy)]
pub(crate) struct Scanner<'a> {
    text: &'a str,
    /// Invariant: a suffix of `text`.
    rest: &'a str,
}

impl<'a> Scanner<'a> {
    pub fn new(text: &'a str) -> Result<Self, SyntaxError> {
        let scanner = Self { text, rest: text };
        if text.len() > TEXT_BYTES_MAX {
            return Err(scanner.error(format!(
                "the text has {} bytes: write at most {TEXT_BYTES_MAX}",
                text.len()
            )));
        }
        Ok(scanner)
    }

    pub fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    /// Consumes `token` if it comes next.
    pub fn accept(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    /// Consumes whitespace and `token`, or nothing.
    pub fn accept_after_blanks(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start_matches(BLANKS);
        rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    /// Consumes whitespace and `token`, or fails.
    pub fn require(&mut self, token: &str) -> Result<(), SyntaxError> {
        self.skip_blanks();
        if !self.accept(token) {
            return Err(self.unexpected(&format!("`{token}`")));
        }
        Ok(())
    }

    pub fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start_matches(BLANKS);
    }

    pub fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self
            .rest
            .split_at(self.rest.find(|c| !wanted(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Consumes a name without quotes (§2.5.1.1). Empty if none comes next.
    pub fn name(&mut self) -> &'a str {
        if self.peek().is_some_and(|c| c.is_ascii_digit()) {
            return "";
        }
        self.take_while(|c| c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii())
    }

    /// Consumes a string in single or double quotes (§2.3.1.1).
    pub fn string(&mut self) -> Result<String, SyntaxError> {
        let start = *self;
        let Some(quote @ ('\'' | '"')) = self.advance() else {
            return Err(start.unexpected("a string in quotes"));
        };
        let mut string = String::new();
        loop {
            let here = *self;
            match self.advance() {
                None => return Err(start.error(format!("the string is not closed: end it with {quote}"))),
                Some(c) if c == quote => return Ok(string),
                Some('\\') => match self.escape(quote) {
                    Some(c) => string.push(c),
                    None => return Err(here.error(r"invalid escape: write `\\` for a backslash, `\u00e9` for U+00E9")),
                },
                Some(c) if c < ' ' => return Err(here.unexpected(&format!(r"`\u{:04x}`", u32::from(c)))),
                Some(c) => string.push(c),
            }
        }
    }

    /// The text that was consumed since `start`.
    pub fn since(&self, start: Scanner<'_>) -> &'a str {
        let [from, to] = [start.rest.len(), self.rest.len()].map(|left| self.text.len() - left);
        self.text.get(from..to).unwrap_or_default()
    }

    /// An error about the next character.
    pub fn unexpected(&self, expected: &str) -> SyntaxError {
        let found = match self.peek() {
            None => "end of text".to_owned(),
            Some(c) if c.is_control() => format!("U+{:04X}", u32::from(c)),
            Some(c) => format!("`{c}`"),
        };
        self.error(format!("unexpected {found}: write {expected}"))
    }

    pub fn error(&self, message: impl Into<String>) -> SyntaxError {
        let before = self.text.strip_suffix(self.rest).unwrap_or_default();
        SyntaxError {
            message: message.into(),
            line: 1 + before.matches('\n').count() as u32,
            column: 1 + before.chars().rev().take_while(|c| *c != '\n').count() as u32,
        }
    }

    fn advance(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next();
        self.rest = chars.as_str();
        next
    }

    fn escape(&mut self, quote: char) -> Option<char> {
        match self.advance()? {
            'b' => Some('\u{8}'),
            'f' => Some('\u{c}'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'u' => {
                let first = self.code_unit()?;
                let is_pair = (0xD800..0xDC00).contains(&first) && self.accept(r"\u");
                let second = if is_pair { self.code_unit() } else { None };
                char::decode_utf16([first].into_iter().chain(second)).next()?.ok()
            }
            c => ['/', '\\', quote].contains(&c).then_some(c),
        }
    }

    fn code_unit(&mut self) -> Option<u16> {
        (0..4).try_fold(0, |unit, _| Some(unit * 16 + self.advance()?.to_digit(16)? as u16))
    }
}
